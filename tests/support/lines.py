"""`python lines.py DIRECTORY ARGUMENT …` runs `mynode ARGUMENT …`, and counts the lines that its processes run.

At each SIGUSR1, a process appends what it has counted since the last one to a file in DIRECTORY, named by its id.
All Python code counts, also that of libraries. Timers do not, because their number depends on the machine: Trio's tasks
and the wake-ups for heartbeats are left out.
"""

import json
import os
import runpy
import signal
import sys
from pathlib import Path
from sys import monitoring

OF_HEARTBEATS = {"heartbeat", "heartbeat_answered"}


class Lines:
    """`waits` has the lines that have run after each wait, as pairs of a code object and a number."""

    def __init__(self):
        self.waits, self.is_in_poller = [[]], False

    def note(self, code, line):
        if code.co_name == "unrolled_run":
            self.is_in_poller = False
        elif code.co_qualname == "EpollPoller._poll":
            self.is_in_poller = True
        elif code.co_name == "after_io_wait" and self.waits[-1]:
            self.waits.append([])
        if self.is_in_poller:
            self.waits[-1].append((code, line))

    def take(self):
        """How many lines have run, how many of them for the first time since a wait, and in how many files."""
        waits, self.waits = self.waits, [[]]
        waits = [each for each in waits if OF_HEARTBEATS.isdisjoint(code.co_name for code, _ in each)]
        waits = [[(code.co_filename, line) for code, line in each] for each in waits]
        files = {file for each in waits for file, _ in each}
        return sum(map(len, waits)), sum(len(set(each)) for each in waits), len(files)


def main():
    directory, lines = Path(sys.argv.pop(1)), Lines()

    def report(*_):
        if monitoring.get_tool(monitoring.PROFILER_ID) is None:
            monitoring.use_tool_id(monitoring.PROFILER_ID, "lines")
            monitoring.register_callback(monitoring.PROFILER_ID, monitoring.events.LINE, lines.note)
        monitoring.set_events(monitoring.PROFILER_ID, 0)
        with (directory / str(os.getpid())).open("a") as file:
            file.write(json.dumps(lines.take()) + "\n")
        monitoring.set_events(monitoring.PROFILER_ID, monitoring.events.LINE)

    signal.signal(signal.SIGUSR1, report)
    runpy.run_module("mynode", run_name="__main__")


if __name__ == "__main__":
    main()
