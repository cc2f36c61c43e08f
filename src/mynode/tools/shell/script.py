"""Runs scripts: statements from `-c`, a file or standard input."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator

from mynode.base.sql_errors import CharacterNotInRepertoireError
from mynode.sql.syntax.tokens import ends_with_semicolon, is_complete
from mynode.tools.shell.copying import CopyData, awaits_data
from mynode.tools.shell.shell import Shell


async def run_script(shell: Shell, read: Callable[[], Awaitable[str]], *, keeps_going: bool = False) -> bool:
    """Run the statements and backslash commands of a script. Returns whether all succeeded.

    Each runs as soon as it is complete. The first failure ends the script, unless it `keeps_going`; invalid UTF-8
    always ends it. The last statement needs no semicolon.

    Args:
        read: returns the next part of the text, and an empty string at its end.
    """
    cutter = ScriptCutter()
    went_well, is_at_end = True, False
    while not is_at_end:
        try:
            text = await read()
        except CharacterNotInRepertoireError as error:
            return shell.failed(error)
        is_at_end = not text
        for piece in cutter.rest() if is_at_end else cutter.feed(text):
            went_well &= await shell.run(piece, keeps_going=keeps_going)
            if shell.is_done or not (went_well or keeps_going):
                return went_well
    return went_well


def ends_with_command(text: str) -> bool:
    """Whether the last line of `text` is a backslash command, and not inside quotes or a comment."""
    before, _, last = text.rpartition("\n")
    return last.lstrip().startswith("\\") and ends_with_semicolon(f"{before};")


class ScriptCutter:
    """Cuts a text into pieces that can run, so that a long script runs while it is being read.

    A piece ends where a statement ends at the end of a line. A backslash command takes a whole line; between the lines
    of a statement, it runs first and the statement continues. For example, these three lines give two pieces,
    `\\timing` and the SELECT:

        SELECT 1,
        \\timing
        2;

    The lines after a COPY FROM STDIN, up to `\\.`, are its data.

    Attributes:
        unfinished: the lines so far of a statement that is not complete.
    """

    def __init__(self) -> None:
        self.unfinished = ""
        self._line = ""
        self._copy = ""
        """The COPY whose data is being read."""

    def feed(self, text: str) -> Iterator[str | CopyData]:
        """Add text, and yield the pieces that it completes."""
        *lines, self._line = (self._line + text).split("\n")
        data: list[str] = []
        for line in lines:
            if self._copy:
                data.append(line + "\n")
                if line.rstrip("\r") == "\\.":
                    yield CopyData(self._copy, "".join(data), is_last=True)
                    data, self._copy = [], ""
                continue
            if ends_with_command(self.unfinished + line):
                yield line + "\n"
                continue
            self.unfinished += line + "\n"
            if ";" in line and is_complete(self.unfinished):
                yield self.unfinished
                if awaits_data(self.unfinished):
                    self._copy = self.unfinished
                self.unfinished = ""
        if data:
            yield CopyData(self._copy, "".join(data), is_last=False)

    def rest(self) -> Iterator[str | CopyData]:
        """At the end of the text, yield what follows the last complete statement."""
        if self._copy:
            yield CopyData(self._copy, self._line, is_last=True)
            return
        if ends_with_command(self.unfinished + self._line):
            yield self._line
            self._line = ""
        if (rest := self.unfinished + self._line).strip():
            yield rest
