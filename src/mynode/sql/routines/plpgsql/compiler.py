"""Compiles the control flow of a PL/pgSQL body to Python functions.

    FOR i IN 1..n LOOP              def f(x, p, items):
        CONTINUE WHEN i = 3;         for p[2] in items:
        total := total + i;           x.at = (2, 'EXIT')
    END LOOP                          if x.steps[4](x, p):
                                       continue
                                      x.at = (3, 'assignment')
                                      x.steps[5](x, p)

`x` is the `BodyFrame`, and `p` has the values of its variables. Invariants:

- The source has only numbers and words of this module. A user's names and texts stay in the syntax tree.
- It depends on nothing but the body. What depends on types, the catalog or the session is in the `steps`.
- Each loop, labelled block, guarded block and handler is a function, and so is whatever would make a function long or
  deep. So Python's limits on nesting are never reached, and it compiles for only a few milliseconds at a time.
- A function returns None at its end, or the number of the jump that leaves it: a RETURN, an EXIT or a CONTINUE.
- Whatever can change the meaning of names is followed by `Frame.follow`.
- Each function and each statement of SQL can pause, and so can a loop after every few rounds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import batched, count
from typing import Final

from mynode.base.frozen import Frozen, replace
from mynode.base.invariant import unreachable
from mynode.sql.execution.python_source import PythonSource
from mynode.sql.execution.runtime import first_branch
from mynode.sql.routines.embedded_sql import Sql
from mynode.sql.routines.plpgsql import nodes, runtime, steps
from mynode.sql.routines.plpgsql.variables import AS_BOOLEAN, AS_INTEGER

_MOST_STATEMENTS: Final = 32
_MOST_BRANCHES: Final = 16
_MOST_LINES: Final = 100
_DEEPEST: Final = 8
"""What goes beyond one of these limits becomes a function."""
_ROUNDS_PER_PAUSE: Final = 16


class CompiledBody:
    """A body with its functions, which all calls of the routine share.

    Attributes:
        unbound: the steps with which a call begins if no other call has bound them.
    """

    __slots__ = ("_numbers", "_rests", "program", "start", "unbound")

    def __init__(self, program: nodes.Program) -> None:
        self.program = program
        writer = _Writer(program, {})
        self.start = writer.entry((program.block,))
        self._numbers = {key: number for key, (number, _) in writer.sites.items()}
        self.unbound = steps.unbound([site for _, site in writer.sites.values()])
        self._rests: dict[int, runtime.Part] = {}

    def after(self, suspended: nodes.Statement) -> runtime.Part:
        """The function for the rest of the body, after a COMMIT or ROLLBACK in this statement; see `segments`."""
        if id(suspended) not in self._rests:
            rest = _rest((self.program.block,), suspended)
            assert rest is not None
            self._rests[id(suspended)] = _Writer(self.program, self._numbers).entry(rest)
        return self._rests[id(suspended)]


def _rest(statements: nodes.Statements, suspended: nodes.Statement) -> nodes.Statements | None:
    """What these statements still have to do. None if the suspended one is not among them, at any depth."""
    for ordinal, node in enumerate(statements):
        rest: nodes.Statements | None = None
        if node is suspended:
            rest = (nodes.RestOfCall(node, line=node.line),) if isinstance(node, nodes.Call) else ()
        for body in nodes.bodies_of(node):
            if (rest := _rest(body, suspended)) is not None:
                break
        if rest is None:
            continue
        if isinstance(node, nodes.Block):
            rest = (replace(node, declared=(), body=rest, handlers=()),)
        elif isinstance(node, nodes.LOOPS):
            rest = (nodes.RestOfLoop(node, rest, line=node.line),)
        return rest + statements[ordinal + 1 :]
    return None


class _Destination(Frozen):
    """A loop or a labelled block, with the numbers of the jumps that end it and that continue it."""

    label: str | None
    exit: int
    next_round: int | None


class _Function:
    """A function that is being written.

    Attributes:
        own: the Python statements for the jumps that end in it, by their numbers.
        leaving: the other jumps in it.
    """

    __slots__ = ("depth", "leaving", "lines", "own")

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.depth = 1
        self.own: dict[int, str] = {}
        self.leaving: set[int] = set()

    @property
    def is_full(self) -> bool:
        return len(self.lines) > _MOST_LINES or self.depth > _DEEPEST

    def add(self, *lines: str) -> None:
        self.lines += [" " * self.depth + line for line in lines]

    @contextmanager
    def under(self, header: str) -> Iterator[None]:
        self.add(header)
        self.depth, before = self.depth + 1, len(self.lines)
        yield
        if len(self.lines) == before:
            self.add("pass")
        self.depth -= 1

    def jump(self, number: int) -> None:
        if number not in self.own:
            self.leaving.add(number)
        self.add(self.own.get(number, f"return {number}"))

    def call(self, text: str, *called: _Function) -> None:
        """Add a call that runs these functions, and take up their jumps."""
        jumps = {number for each in called for number in each.leaving}
        if not jumps:
            self.add(text)
            return
        with self.under(f"if j := {text}:"):
            self.add(*(f"if j == {number}: {line}" for number, line in self.own.items() if number in jumps))
            if others := jumps - self.own.keys():
                self.leaving |= others
                self.add("return j")


class _Writer:
    """Writes the functions for some statements of a body.

    Args:
        numbers: those of the steps, if the whole body has been written before.

    Attributes:
        sites: otherwise the steps that it has numbered, by their expressions or by the slots that they declare.
    """

    def __init__(self, program: nodes.Program, numbers: dict[Sql | int, int]) -> None:
        self._variables = program.variables
        self._source = PythonSource()
        self._name = self._source.global_name
        self._numbers = numbers
        self.sites: dict[Sql | int, tuple[int, steps.Site]] = {}
        self._destinations: list[_Destination] = []
        self._jumps = count(runtime.RETURNS + 1)

    def entry(self, statements: nodes.Statements) -> runtime.Part:
        return self._compiled(self._part(statements))

    def _compiled(self, function: _Function, parameters: str = "x, p") -> Callable[..., int | None]:
        return self._source.function("\n".join((f"def f({parameters}):", " pause_if_due()", *function.lines)))

    def _part(self, statements: nodes.Statements) -> _Function:
        self._statements(statements, function := _Function())
        return function

    def _call(self, called: _Function, out: _Function) -> None:
        out.call(f"{self._name(self._compiled(called))}(x, p)", called)

    def _number(self, site: steps.Site) -> int:
        key = site.slot if isinstance(site, steps.Declaration) else site.sql
        if key in self._numbers:
            return self._numbers[key]
        return self.sites.setdefault(key, (len(self.sites), site))[0]

    def _step(self, site: steps.Site) -> str:
        return f"x.steps[{self._number(site)}](x, p)"

    def _is_true(self, condition: Sql) -> str:
        return self._step(steps.Conversion(condition, AS_BOOLEAN))

    # --- statements ---------------------------------------------------------------------------------------------------

    def _statements(self, statements: nodes.Statements, out: _Function) -> None:
        if len(statements) > _MOST_STATEMENTS:
            size = max(_MOST_STATEMENTS, -(-len(statements) // _MOST_STATEMENTS))
            for portion in batched(statements, size, strict=False):
                self._call(self._part(portion), out)
        elif statements and out.is_full:
            self._call(self._part(statements), out)
        else:
            for statement in statements:
                self._statement(statement, out)

    def _statement(self, node: nodes.Statement, out: _Function) -> None:
        if isinstance(node, nodes.Block):
            self._block(node, out)
            return
        if isinstance(node, nodes.If) and out.is_full:
            self._call(self._part((node,)), out)
            return
        out.add(_place(node))
        match node:
            case nodes.Declare(slot):
                out.add(self._step(steps.Declaration(slot)))
                if (default := self._variables[slot].default) is not None:
                    out.add(self._step(steps.Assignment(default, nodes.Target(slot))))
            case nodes.Assign(nodes.Target(_, (Sql() as subscript,)) as target, value):
                number = self._number(steps.Conversion(subscript, AS_INTEGER))
                out.add(self._step(steps.Assignment(value, target, number)))
            case nodes.Assign(target, value):
                out.add(self._step(steps.Assignment(value, target)))
            case nodes.If():
                self._if(node, out)
            case nodes.Loop() | nodes.ForNumbers() | nodes.ForRows() | nodes.ForEach():
                self._loop(node, None, out)
            case nodes.RestOfLoop(loop, rest):
                self._loop(loop, rest, out)
            case nodes.Exit(condition=None):
                out.jump(self._jump_of(node))
            case nodes.Exit(condition=Sql() as condition):
                with out.under(f"if {self._is_true(condition)}:"):
                    out.jump(self._jump_of(node))
            case nodes.Return(None):
                out.jump(runtime.RETURNS)
            case nodes.Return(Sql() as value):
                out.add(f"x.value = {self._step(steps.Result(value))}")
                out.jump(runtime.RETURNS_VALUE)
            case nodes.ReturnNext(value):
                text = "x.outputs()" if value is None else self._step(steps.Result(value))
                out.add(f"x.results.add((({text},),))")
            case _:
                run = runtime.STATEMENTS[type(node)]
                out.add("pause_if_due()", f"{self._name(run)}(x, {self._name(node)})", "x.follow()")

    def _jump_of(self, node: nodes.Exit) -> int:
        for each in reversed(self._destinations):
            if each.next_round is not None if node.label is None else each.label == node.label:
                return (each.next_round if node.continues else each.exit) or unreachable("only a loop continues")
        return runtime.RETURNS  # The label is the routine's name.

    def _block(self, node: nodes.Block, out: _Function) -> None:
        inner = out
        if node.label is not None:
            inner = _Function()
            self._destinations.append(destination := _Destination(node.label, next(self._jumps), None))
            inner.own[destination.exit] = "return None"
        self._statements(tuple(nodes.Declare(slot, line=self._variables[slot].line) for slot in node.declared), inner)
        if node.handlers:
            parts = [self._part(body) for body in nodes.bodies_of(node)]
            body, *handlers = map(self._compiled, parts)
            inner.add(_place(node))
            inner.call(f"{self._name(partial(runtime.guarded, node, body, handlers))}(x)", *parts)
        else:
            self._statements(node.body, inner)
        if inner is not out:
            self._destinations.pop()
            self._call(inner, out)

    def _if(self, node: nodes.If, out: _Function) -> None:
        if node.operand is not None:
            out.add(self._step(steps.Operand(node.operand[1], node.operand[0])))
        if len(node.branches) > _MOST_BRANCHES:
            groups: list[_Function] = []
            for branches in batched(node.branches, _MOST_BRANCHES, strict=False):
                groups.append(group := _Function())
                self._branches(branches, group)
                group.add("else: return no_branch")
            found = f"{self._name(first_branch)}({self._name(list(map(self._compiled, groups)))}, x, p)"
            with out.under(f"if (j := {found}) is not no_branch:"):
                out.call("j", *groups)
        elif node.branches:
            self._branches(node.branches, out)
        with out.under("else:" if node.branches else "if True:"):
            if node.otherwise is None:
                out.add(f"raise {self._name(runtime.case_not_found)}()")
            else:
                self._statements(node.otherwise, out)

    def _branches(self, branches: Sequence[tuple[Sql, nodes.Statements]], out: _Function) -> None:
        for ordinal, (condition, body) in enumerate(branches):
            with out.under(f"{'elif' if ordinal else 'if'} {self._is_true(condition)}:"):
                self._statements(body, out)

    def _loop(self, node: nodes.AnyLoop, rest: nodes.Statements | None, out: _Function) -> None:
        """Write a loop. If it was suspended, it begins with the `rest` of that round."""
        rounds, end, next_round = _Function(), next(self._jumps), next(self._jumps)
        rounds.own = {end: "break", next_round: "continue"}
        self._destinations.append(_Destination(node.label, end, next_round))
        rounds.add(f"n = {_ROUNDS_PER_PAUSE}")
        if rest is not None:
            with rounds.under("for _ in (0,):"):  # A `break` in it skips the `else`.
                self._statements(rest, rounds)
            rounds.add("else:")
            rounds.depth += 1
        header = "while True:" if isinstance(node, nodes.Loop) else "for _ in items:"
        with rounds.under(f"for p[{node.slot}] in items:" if isinstance(node, nodes.ForNumbers) else header):
            rounds.add(f"if not (n := n - 1): n = {_ROUNDS_PER_PAUSE}; pause_if_due()")
            if isinstance(node, nodes.Loop) and node.condition is not None:
                rounds.add(_place(node), f"if not {self._is_true(node.condition)}: break")
            self._statements(node.body, rounds)
        self._destinations.pop()
        if isinstance(node, nodes.Loop):
            self._call(rounds, out)
            return
        run, arguments = _FOR[type(node)] if rest is None else runtime.resume_loop, ""
        if isinstance(node, nodes.ForNumbers) and rest is None:
            for bound, what in (node.first, "lower bound"), (node.last, "upper bound"), (node.step, "BY value"):
                if bound is not None:
                    value = self._step(steps.Conversion(bound, AS_INTEGER))
                    arguments += f", {self._name(runtime.not_null)}({value}, '{what} of FOR loop')"
        function = self._name(self._compiled(rounds, "x, p, items"))
        out.call(f"{self._name(run)}(x, {self._name(node)}, {function}{arguments})", rounds)


def _place(node: nodes.Statement) -> str:
    return f"x.at = ({node.line}, '{_DOING[type(node)]}')"


_FOR: Final[dict[type, Callable[..., int | None]]] = {
    nodes.ForNumbers: runtime.for_numbers,
    nodes.ForRows: runtime.for_rows,
    nodes.ForEach: runtime.for_each,
}

_DOING: Final[dict[type, str]] = {
    nodes.Block: "statement block",
    nodes.Declare: "the declaration of a variable",
    nodes.Assign: "assignment",
    nodes.If: "IF",
    nodes.Loop: "LOOP",
    nodes.ForNumbers: "FOR with integer loop variable",
    nodes.ForRows: "FOR over SELECT rows",
    nodes.ForEach: "FOREACH over array",
    nodes.Exit: "EXIT",
    nodes.Return: "RETURN",
    nodes.ReturnNext: "RETURN NEXT",
    nodes.ReturnQuery: "RETURN QUERY",
    nodes.Raise: "RAISE",
    nodes.Assert: "ASSERT",
    nodes.Perform: "PERFORM",
    nodes.Run: "SQL statement",
    nodes.Call: "CALL",
    nodes.Diagnostics: "GET DIAGNOSTICS",
    nodes.Open: "OPEN",
    nodes.Fetch: "FETCH",
    nodes.End: "COMMIT or ROLLBACK",
    nodes.RestOfLoop: "LOOP",
    nodes.RestOfCall: "CALL",
    nodes.Close: "CLOSE",
}
"""The name of each kind of statement in the context of an error."""
