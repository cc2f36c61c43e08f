"""Parses the body of a PL/pgSQL routine.

This parser only finds where an expression or a statement of SQL ends. Its text becomes a `Sql`, which also has the
variables that are visible there, and which the parser of SQL reads.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import ChainMap
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise, takewhile
from typing import Final

from mynode.base.limits import MAX_NESTING
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    DatatypeMismatchError,
    SqlError,
    SqlSyntaxError,
    StatementTooComplexError,
    UndefinedObjectError,
)
from mynode.relation.routines import Routine
from mynode.sql.analysis.routines.data_types import TRIGGER, DataType
from mynode.sql.analysis.routines.embedded_sql import Sql, find_variable
from mynode.sql.analysis.routines.errors import RoutineError
from mynode.sql.routines.plpgsql import nodes
from mynode.sql.routines.plpgsql.conditions import OTHERS, codes_of, ends_waits, is_sqlstate
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import TypeOf, WrittenType
from mynode.sql.syntax.parser import parse_variable_type
from mynode.sql.syntax.tokens import END, IDENTIFIER, INTEGER, PARAMETER, STRING, Token, tokenize
from mynode.values import types

_LEVELS: Final = ("debug", "log", "info", "notice", "warning", "exception")
_OPTIONS: Final = ("errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema")
_CURRENT_ITEMS: Final = ("row_count", "pg_context", "pg_routine_oid")
_STACKED_ITEMS: Final = (
    "returned_sqlstate", "message_text", "pg_exception_detail", "pg_exception_hint", "pg_exception_context",
    "column_name", "constraint_name", "pg_datatype_name", "table_name", "schema_name", "pg_context",
)  # fmt: skip
_RESERVED: Final = frozenset(
    [
        "all",
        "begin",
        "by",
        "case",
        "declare",
        "else",
        "end",
        "execute",
        "for",
        "foreach",
        "from",
        "if",
        "in",
        "into",
        "loop",
        "not",
        "null",
        "or",
        "strict",
        "then",
        "to",
        "using",
        "when",
        "while",
    ]
)
_REFCURSOR: Final = ast.TypeName("refcursor", (), 0)
_RECORD: Final = ast.TypeName("record", (), 0)
_CASE_OPERAND: Final = "case operand"
_LEVELS_PER_BLOCK: Final = 2


def parse_body(routine: Routine) -> nodes.Program:
    """The syntax tree of the routine's body. Raises `SqlError`, whose context names the line."""
    parser = None
    try:
        parser = _Parser(routine)
        return parser.program()
    except SqlError as error:
        line = parser.line if parser else routine.body.count("\n", 0, error.position or 0) + 1
        error.position, error.context = None, f'compilation of PL/pgSQL function "{routine.name}" near line {line}'
        raise


def _word(token: Token) -> str:
    """What the grammar compares: a word in lower case, or a mark. Strings and quoted names are nothing of the kind."""
    return "" if token.symbol == STRING or token.text.endswith('"') else token.value


def _is_name(token: Token) -> bool:
    return token.symbol == IDENTIFIER or token.symbol.isupper()


class _Parser:
    def __init__(self, routine: Routine) -> None:
        self._routine = routine
        self._text = routine.body
        self._tokens = list(tokenize(routine.body))
        self._at = 0
        self._line_ends = [offset for offset, character in enumerate(with_pauses(routine.body)) if character == "\n"]
        self._on_conflict = "error"
        self._has_current_of = ("current", "of") in pairwise(token.text.lower() for token in self._tokens)
        self._variables: list[nodes.Variable] = []
        outermost: dict[str, int] = {}
        self._scope = ChainMap(outermost)
        self._labels: list[tuple[str | None, bool, dict[str, int]]] = [(routine.name, False, outermost)]
        """The blocks and loops around the current token: the label, whether it is a loop, and its variables."""
        self._cursors: dict[int, tuple[Sql, dict[str, int]]] = {}
        """The query and the parameters of each declared cursor."""
        self._depth = 0
        self._shadowing: list[str] = []
        is_trigger = routine.result == TRIGGER
        for name in nodes.TRIGGER_VARIABLES if is_trigger else [each.name for each in routine.parameters]:
            self._declare(nodes.Variable(name))
        self._parameters = 0 if is_trigger else len(self._variables)
        self._found = self._declare(nodes.Variable("found"))

    def program(self) -> nodes.Program:
        while self._accept("#"):
            option, value = self._name(), _word(self._advance())
            if option == "variable_conflict":
                if value not in ("error", "use_variable", "use_column"):
                    raise self._error()
                self._on_conflict = value
        block = self._block(self._label())
        self._accept(";")
        if self._token.symbol != END:
            raise self._error()
        return nodes.Program(tuple(self._variables), self._found, block, tuple(self._shadowing))

    # --- tokens -------------------------------------------------------------------------------------------------------

    @property
    def _token(self) -> Token:
        return self._tokens[self._at]

    @property
    def line(self) -> int:
        return bisect_left(self._line_ends, self._token.position - 1) + 1

    def _peek(self, ahead: int = 0) -> str:
        return _word(self._tokens[min(self._at + ahead, len(self._tokens) - 1)])

    def _advance(self) -> Token:
        token = self._token
        if token.symbol == END:
            raise self._error()
        self._at += 1
        return token

    def _accept(self, *words: str) -> str:
        """Take the current token if it is one of these, and return it."""
        return _word(self._advance()) if self._peek() in words else ""

    def _expect(self, *words: str) -> str:
        found = self._accept(*words)
        if not found:
            raise self._error(f"Expected {' or '.join(word.upper() for word in words)}.")
        return found

    def _name(self) -> str:
        if not _is_name(self._token) or self._peek() in _RESERVED:
            raise self._error("Expected a name.")
        return self._advance().value

    def _error(self, hint: str | None = None) -> SqlSyntaxError:
        near = "at end of input" if self._token.symbol == END else f'at or near "{self._token.text[:40]}"'
        return SqlSyntaxError(f"syntax error {near}", hint=hint)

    def _skip_to(self, ends: Container[str]) -> list[Token]:
        """Take the tokens before one of `ends` that is not in parentheses, brackets or a CASE."""
        start, depth = self._at, 0
        while depth or self._peek() not in ends:
            pause_if_due()
            word = self._peek()
            if self._at and _word(self._tokens[self._at - 1]) in (".", "as") and word.isalpha():
                word = ""
            depth += (word in ("(", "[", "case")) - (word in (")", "]") or (word == "end" and depth > 0))
            if word == ";" or depth < 0:
                raise self._error()
            self._advance()
        return self._tokens[start : self._at]

    def _text_of(self, tokens: list[Token]) -> str:
        if not tokens:
            raise SqlSyntaxError(self._error().message.replace("syntax error", "missing expression"))
        return self._text[tokens[0].position - 1 : tokens[-1].position - 1 + len(tokens[-1].text)]

    # --- SQL ----------------------------------------------------------------------------------------------------------

    def _sql(
        self, tokens: list[Token], text: str | None = None, *, is_expression: bool = False, is_cursor: bool = False
    ) -> Sql:
        words = {token.value for token in tokens if _is_name(token)}
        names: dict[tuple[str, ...], int] = {(word,): self._scope[word] for word in words if word in self._scope}
        for label, _, variables in self._labels:
            if label in words:
                names.update({(label, word): variables[word] for word in words if word in variables})
        text = text or self._text_of(tokens)
        sql = Sql(text, names, self._parameters, is_expression=is_expression, on_conflict=self._on_conflict)
        sql.wants_keys = is_cursor and self._has_current_of
        sql.check_syntax()
        return sql

    def _expression(self, *ends: str) -> Sql:
        return self._sql(self._skip_to(ends), is_expression=True)

    def _expressions(self, *ends: str) -> tuple[Sql, ...]:
        found = [self._expression(",", *ends)]
        while self._accept(","):
            found.append(self._expression(",", *ends))
        return tuple(found)

    def _query(self, end: str, *, is_cursor: bool = False) -> nodes.Query:
        """A query, or `EXECUTE text [USING arguments]`."""
        if not self._accept("execute"):
            return self._sql(self._skip_to((end,)), is_cursor=is_cursor)
        text = self._expression("using", end)
        return nodes.Dynamic(text, self._expressions(end) if self._accept("using") else ())

    # --- variables ----------------------------------------------------------------------------------------------------

    def _declare(self, variable: nodes.Variable) -> int:
        self._scope[variable.name] = len(self._variables)
        self._variables.append(variable)
        return len(self._variables) - 1

    @contextmanager
    def _inside(self, label: str | None, *, is_loop: bool = False) -> Iterator[dict[str, int]]:
        """A new scope."""
        variables: dict[str, int] = {}
        self._scope = self._scope.new_child(variables)
        self._labels.append((label, is_loop, variables))
        yield variables
        self._labels.pop()
        self._scope = self._scope.parents

    def _variable(self, parts: list[str]) -> tuple[int, tuple[str, ...]] | None:
        names: dict[tuple[str, ...], int] = {}
        if parts[0] in self._scope:
            names[(parts[0],)] = self._scope[parts[0]]
        for label, _, variables in self._labels:
            if label == parts[0] and len(parts) > 1 and parts[1] in variables:
                names[label, parts[1]] = variables[parts[1]]
        found = find_variable(parts, names, lambda _: len(names) == 1)
        return found and (found[0], tuple(found[1]))

    def _reference(self) -> tuple[int, tuple[str, ...]]:
        """`[label.]variable[.field ...]` or `$1`."""
        first = self._token
        parts = [self._advance().value]
        while self._accept("."):
            parts.append(self._advance().value)
        found = self._variable(parts) if _is_name(first) else None
        if first.symbol == PARAMETER and 0 < int(first.value[:6] or 0) <= self._parameters:
            found = int(first.value) - 1, tuple(parts[1:])
        if found is None:
            raise SqlSyntaxError(f'"{".".join((first.text, *parts[1:]))}" is not a known variable')
        return found

    def _target(self) -> nodes.Target:
        slot, fields = self._reference()
        steps: list[str | Sql | nodes.Slice] = [*fields]
        while mark := self._accept("[", "."):
            steps.append(self._advance().value if mark == "." else self._subscript())
        if self._variables[slot].is_constant:
            raise RoutineError("22005", f'variable "{self._variables[slot].name}" is declared CONSTANT')
        return nodes.Target(slot, tuple(steps))

    def _subscript(self) -> Sql | nodes.Slice:
        """What follows a `[`, with its `]`."""
        step: Sql | nodes.Slice
        if self._accept(":"):
            step = nodes.Slice(None, self._upper_bound())
        else:
            low = self._expression(":", "]")
            step = nodes.Slice(low, self._upper_bound()) if self._accept(":") else low
        self._expect("]")
        return step

    def _upper_bound(self) -> Sql | None:
        return None if self._peek() == "]" else self._expression("]")

    def _targets(self) -> tuple[nodes.Target, ...]:
        targets = [self._target()]
        while self._accept(","):
            targets.append(self._target())
        return tuple(targets)

    def _type(self, *ends: str) -> WrittenType | nodes.TypeOfVariable:
        written = parse_variable_type(self._text_of(self._skip_to(ends)))
        if isinstance(written, TypeOf) and not written.is_row and (found := self._variable(list(written.names))):
            return *found, written.is_array
        return written

    def _declaration(self, scope: Container[str]) -> list[int]:
        """One declaration. Returns the slots that the block initializes."""
        line, name = self.line, self._name()
        if name in scope:
            raise SqlSyntaxError(f'duplicate declaration at or near "{name}"')
        if name in self._scope:
            self._shadowing.append(name)
        if self._accept("alias"):
            self._expect("for")
            self._scope[name] = self._reference()[0]
            return []
        if self._peek() in ("cursor", "scroll", "no") and self._peek(1) not in (";", ":=", "%"):
            return self._cursor_declaration(name, line)
        is_constant = bool(self._accept("constant"))
        type_ = self._type(";", ":=", "=", "default", "not", "collate")
        collation = None
        if self._accept("collate"):
            first, last = self._name(), self._name() if self._accept(".") else None
            collation = ast.CollationName(last and first, last or first, 0)
        not_null = bool(self._accept("not") and self._expect("null"))
        default = self._expression(";") if self._accept(":=", "=", "default") else None
        if not_null and default is None:
            raise RoutineError("22004", f'variable "{name}" must have a default value, since it\'s declared NOT NULL')
        return [self._declare(nodes.Variable(name, type_, default, is_constant, not_null, line, collation))]

    def _cursor_declaration(self, name: str, line: int) -> list[int]:
        """`[[NO] SCROLL] CURSOR [(parameter type, ...)] FOR query`."""
        self._accept("no")
        self._accept("scroll")
        self._expect("cursor")
        with self._inside(name) as parameters:
            while self._accept("," if parameters else "("):
                parameter = self._name()
                self._declare(nodes.Variable(parameter, self._type(",", ")"), line=line))
            if parameters:
                self._expect(")")
            self._expect("for", "is")
            query = self._sql(self._skip_to((";",)), is_cursor=True)
        slot = self._declare(nodes.Variable(name, _REFCURSOR, line=line))
        self._cursors[slot] = query, parameters
        return [*parameters.values(), slot]

    # --- blocks and loops ---------------------------------------------------------------------------------------------

    def _label(self) -> str | None:
        if not self._accept("<<"):
            return None
        label = self._name()
        self._expect(">>")
        return label

    def _end_label(self, label: str | None) -> None:
        if _is_name(self._token) and (written := self._name()) != label:
            why = f'differs from block\'s label "{label}"' if label else "specified for unlabeled block"
            raise SqlSyntaxError(f'end label "{written}" {why}')

    def _block(self, label: str | None) -> nodes.Block:
        declared: list[int] = []
        handlers: list[nodes.Handler] = []
        with self._inside(label) as variables:
            if self._accept("declare"):
                while self._peek() != "begin":
                    if not self._accept("declare"):
                        declared += self._declaration(variables)
                        self._expect(";")
            line = self.line
            self._expect("begin")
            body = self._statements("end", "exception")
            error_slot = len(self._variables)
            if self._accept("exception"):
                for name in ("sqlstate", "sqlerrm"):
                    self._declare(nodes.Variable(name, DataType(types.TEXT), is_constant=True))
                while not handlers or self._peek() == "when":
                    handlers.append(self._handler())
        self._expect("end")
        self._end_label(label)
        catches_waits = any(ends_waits(condition) for each in handlers for condition in each.conditions)
        return nodes.Block(label, tuple(declared), body, tuple(handlers), error_slot, catches_waits, line=line)

    def _handler(self) -> nodes.Handler:
        self._expect("when")
        conditions: list[str] = []
        while not conditions or self._accept("or"):
            conditions += [OTHERS] if self._accept(OTHERS) else self._condition()[1]
        self._expect("then")
        return nodes.Handler(tuple(conditions), self._statements("when", "end"))

    def _condition(self) -> tuple[str, list[str]]:
        """The name of an error condition or `SQLSTATE 'code'`, and its codes."""
        if self._accept("sqlstate"):
            if self._token.symbol != STRING or not is_sqlstate(self._token.value):
                raise SqlSyntaxError(f'invalid SQLSTATE code at or near "{self._token.text[:40]}"')
            code = self._advance().value
            return code, [code]
        name = self._name()
        if not codes_of(name):
            raise UndefinedObjectError(f'unrecognized exception condition "{name}"')
        return name, codes_of(name)

    def _statements(self, *ends: str) -> nodes.Statements:
        self._depth += _LEVELS_PER_BLOCK
        if self._depth > MAX_NESTING:
            raise StatementTooComplexError(f"statements are nested more than {MAX_NESTING // _LEVELS_PER_BLOCK} deep")
        found: list[nodes.Statement] = []
        while self._peek() not in ends:
            if not self._accept("null"):
                found.append(self._statement())
            self._expect(";")
        self._depth -= _LEVELS_PER_BLOCK
        return tuple(found)

    def _statement(self) -> nodes.Statement:
        label = self._label()
        line, word = self.line, self._peek()
        if word in ("declare", "begin"):
            return self._block(label)
        if word in ("loop", "while", "for", "foreach"):
            with self._inside(label, is_loop=True):
                return self._loop(label, line)
        if label is not None:
            raise self._error("A label belongs to a block or a loop.")
        if self._peek(1) in (":=", "=", "[", ".") and word not in _RESERVED and not self._is_statement_word(word):
            target = self._target()
            self._expect(":=", "=")
            return nodes.Assign(target, self._expression(";"), line=line)
        parse = _STATEMENTS.get(word)
        if parse is None:
            return self._run(line)
        self._advance()
        return parse(self, line)

    def end_of_transaction(self, line: int, *, rolls_back: bool) -> nodes.Statement:
        """`[AND [NO] CHAIN]` after COMMIT or ROLLBACK. The next transaction has the session's defaults in any case."""
        if self._accept("and"):
            self._accept("no")
            self._expect("chain")
        return nodes.End(rolls_back, line=line)

    def _is_statement_word(self, word: str) -> bool:
        return word in _STATEMENTS and word not in self._scope

    def _loop_body(self, label: str | None) -> nodes.Statements:
        self._expect("loop")
        body = self._statements("end")
        self._advance()
        self._expect("loop")
        self._end_label(label)
        return body

    def _loop(self, label: str | None, line: int) -> nodes.Statement:
        if self._accept("for"):
            return self._for(label, line)
        if self._accept("foreach"):
            targets, slice_ = self._targets(), 0
            if self._accept("slice"):
                if self._token.symbol != INTEGER:
                    raise self._error()
                slice_ = int(self._advance().value[:9])
            self._expect("in")
            self._expect("array")
            return nodes.ForEach(label, targets, slice_, self._expression("loop"), self._loop_body(label), line=line)
        condition = self._expression("loop") if self._accept("while") else None
        return nodes.Loop(label, condition, self._loop_body(label), line=line)

    def _for(self, label: str | None, line: int) -> nodes.Statement:
        start = self._at
        variables = self._skip_to(("in",))
        self._advance()
        source = self._at
        is_cursor = _is_name(self._token) and self._scope.get(self._token.value) in self._cursors
        if is_cursor and self._peek(1) in ("loop", "(") and len(variables) == 1:
            opening = self._open(line)
            slot = self._declare(nodes.Variable(variables[0].value, _RECORD))
            return nodes.ForRows(label, (nodes.Target(slot),), opening, self._loop_body(label), line=line)
        is_reverse = self._peek(1) != "(" and bool(self._accept("reverse"))
        first = self._skip_to(("..", "loop"))
        if self._accept(".."):
            if len(variables) != 1:
                raise SqlSyntaxError("integer FOR loop must have only one target variable")
            bounds = self._sql(first, is_expression=True), self._expression("by", "loop")
            step = self._expression("loop") if self._accept("by") else None
            slot = self._declare(nodes.Variable(variables[0].value, DataType(types.INTEGER)))
            return nodes.ForNumbers(label, slot, *bounds, step, is_reverse, self._loop_body(label), line=line)
        self._at = start
        targets = self._targets()
        self._expect("in")
        self._at = source
        return nodes.ForRows(label, targets, self._query("loop"), self._loop_body(label), line=line)

    def _exit(self, line: int) -> nodes.Exit:
        word = _word(self._tokens[self._at - 1])
        label = None if self._peek() in ("when", ";") else self._name()
        around = [is_loop for name, is_loop, _ in self._labels if (name == label if label else is_loop)]
        if not around and label:
            raise SqlSyntaxError(f'there is no label "{label}" attached to any block or loop enclosing this statement')
        if not around:
            raise SqlSyntaxError(f"{word.upper()} cannot be used outside a loop")
        if word == "continue" and not around[-1]:
            raise SqlSyntaxError(f'block label "{label}" cannot be used in CONTINUE')
        return nodes.Exit(word == "continue", label, self._expression(";") if self._accept("when") else None, line=line)

    # --- other statements, each after its first word ------------------------------------------------------------------

    def _if(self, line: int) -> nodes.If:
        branches: list[tuple[Sql, nodes.Statements]] = []
        while not branches or self._accept("elsif", "elseif"):
            condition = self._expression("then")
            self._advance()
            branches.append((condition, self._statements("elsif", "elseif", "else", "end")))
        otherwise = self._statements("end") if self._accept("else") else ()
        self._expect("end")
        self._expect("if")
        return nodes.If(tuple(branches), otherwise, line=line)

    def _case(self, line: int) -> nodes.If:
        subject = [] if self._peek() == "when" else self._skip_to(("when",))
        value = self._sql(subject, is_expression=True) if subject else None
        is_type = _is_type_of(subject)  # It gets no variable: only the call itself can be compared with a `regtype`.
        branches: list[tuple[Sql, nodes.Statements]] = []
        with self._inside(None):
            operand = None if value is None or is_type else (self._declare(nodes.Variable(_CASE_OPERAND)), value)
            while self._accept("when"):
                tokens = self._skip_to(("then",))
                text = self._text_of(tokens)
                if operand is not None:
                    tokens.append(Token(IDENTIFIER, "", _CASE_OPERAND, 0))
                    text = f'"{_CASE_OPERAND}" IN ({text})'
                elif is_type:
                    tokens, text = tokens + subject, f"{self._text_of(subject)} IN ({text})"
                condition = self._sql(tokens, text, is_expression=True)
                self._advance()
                branches.append((condition, self._statements("when", "else", "end")))
        otherwise = self._statements("end") if self._accept("else") else None
        self._expect("end")
        self._expect("case")
        return nodes.If(tuple(branches), otherwise, operand, line=line)

    def _return(self, line: int) -> nodes.Statement:
        routine = self._routine
        form = self._accept("next", "query") if routine.returns_set or self._token.value not in self._scope else ""
        if form and not routine.returns_set:
            raise DatatypeMismatchError(f"cannot use RETURN {form.upper()} in a non-SETOF function")
        if form == "query":
            return nodes.ReturnQuery(self._query(";"), line=line)
        if routine.kind == "procedure":
            without_value = "in a procedure"
        elif routine.returns_set and not form:
            without_value = "in function returning set"
        elif routine.outputs:
            without_value = "in function with OUT parameters"
        elif routine.result == types.VOID.oid:
            without_value = "in function returning void"
        else:
            value = self._expression(";")
            return nodes.ReturnNext(value, line=line) if form else nodes.Return(value, line=line)
        if self._peek() != ";":
            error = SqlSyntaxError if routine.kind == "procedure" else DatatypeMismatchError
            raise error(f"RETURN {'NEXT ' if form else ''}cannot have a parameter {without_value}")
        return nodes.ReturnNext(None, line=line) if form else nodes.Return(None, line=line)

    def _raise(self, line: int) -> nodes.Raise:
        level = self._accept(*_LEVELS)
        condition: tuple[str, str] | None = None
        message: list[str] = []
        arguments: tuple[Sql, ...] = ()
        if self._token.symbol == STRING:
            marked = self._advance().value.replace("%%", "\0")  # No text contains this character.
            message = [part.replace("\0", "%") for part in marked.split("%")]
            arguments = self._expressions("using", ";") if self._accept(",") else ()
            if len(arguments) != len(message) - 1:
                raise SqlSyntaxError(
                    f"too {'few' if len(arguments) < len(message) else 'many'} parameters specified for RAISE"
                )
        elif self._peek() != "using" and (level or self._peek() != ";"):
            name, codes = self._condition()
            condition = name, codes[0]
        options: list[tuple[str, Sql]] = []
        while self._accept("," if options else "using"):
            option = self._expect(*_OPTIONS)
            self._expect("=", ":=")
            options.append((option, self._expression(",", ";")))
        return nodes.Raise(level or "exception", condition, tuple(message), arguments, tuple(options), line=line)

    def _assert(self, line: int) -> nodes.Assert:
        return nodes.Assert(self._expression(",", ";"), self._expression(";") if self._accept(",") else None, line=line)

    def _perform(self, line: int) -> nodes.Perform:
        tokens = self._skip_to((";",))
        return nodes.Perform(self._sql(tokens, f"SELECT {self._text_of(tokens) if tokens else ''}"), line=line)

    def _run(self, line: int) -> nodes.Run:
        """A statement of SQL. Its INTO is for PL/pgSQL, unless it follows INSERT or MERGE."""
        tokens = self._skip_to((";", "into"))
        while tokens and _word(tokens[-1]) in ("insert", "merge") and self._peek() == "into":
            tokens += [self._advance(), *self._skip_to((";", "into"))]
        if not tokens:
            raise self._error()
        text, is_strict, targets = self._text_of(tokens), False, tuple[nodes.Target, ...]()
        if self._accept("into"):
            is_strict, targets = bool(self._accept("strict")), self._targets()
            if rest := self._skip_to((";",)):
                text, tokens = f"{text} {self._text_of(rest)}", tokens + rest
        return nodes.Run(self._sql(tokens, text), targets, is_strict, line=line)

    def _execute(self, line: int) -> nodes.Run:
        text = self._expression("into", "using", ";")
        is_strict, targets, arguments = False, tuple[nodes.Target, ...](), tuple[Sql, ...]()
        while word := self._accept(*() if targets else ("into",), *() if arguments else ("using",)):
            if word == "into":
                is_strict, targets = bool(self._accept("strict")), self._targets()
            else:
                arguments = self._expressions("into", ";")
        return nodes.Run(nodes.Dynamic(text, arguments), targets, is_strict, line=line)

    def _call(self, line: int) -> nodes.Call:
        self._at -= 1
        sql = self._sql(self._skip_to((";",)))
        targets: list[nodes.Target | None] = []
        call = sql.parsed.ast
        assert isinstance(call, ast.Call)
        for argument in call.procedure.arguments:
            found = None
            if isinstance(argument, ast.ColumnReference):
                found = self._variable([*(argument.table.split("\0") if argument.table else ()), argument.column])
            elif isinstance(argument, ast.Parameter) and argument.number <= self._parameters:
                found = argument.number - 1, ()
            targets.append(nodes.Target(*found) if found and not self._variables[found[0]].is_constant else None)
        return nodes.Call(sql, tuple(targets), line=line)

    def _get(self, line: int) -> nodes.Diagnostics:
        is_stacked = self._accept("current", "stacked") == "stacked"
        self._expect("diagnostics")
        items: list[tuple[nodes.Target, str]] = []
        while not items or self._accept(","):
            target = self._target()
            self._expect("=", ":=")
            items.append((target, self._expect(*(_STACKED_ITEMS if is_stacked else _CURRENT_ITEMS))))
        return nodes.Diagnostics(is_stacked, tuple(items), line=line)

    # --- cursors ------------------------------------------------------------------------------------------------------

    def _open(self, line: int) -> nodes.Open:
        cursor = self._reference()[0]
        if cursor not in self._cursors:
            self._accept("no")
            self._accept("scroll")
            self._expect("for")
            return nodes.Open(cursor, self._query(";", is_cursor=True), line=line)
        query, parameters = self._cursors[cursor]
        name, slots = self._variables[cursor].name, list(parameters.values())
        arguments: dict[int, Sql] = {}
        while self._accept("," if arguments else "("):
            slot = slots[len(arguments)] if len(arguments) < len(slots) else None
            if self._peek(1) in (":=", "=>"):
                slot = parameters.get(self._name())
                self._advance()
            if slot is None or slot in arguments:
                raise SqlSyntaxError(f'wrong arguments for cursor "{name}"')
            arguments[slot] = self._expression(",", ")")
        if arguments:
            self._expect(")")
        if len(arguments) < len(slots):
            raise SqlSyntaxError(f'not enough arguments for cursor "{name}"')
        return nodes.Open(cursor, query, tuple(arguments.items()), line=line)

    def _fetch(self, line: int) -> nodes.Fetch:
        is_move = _word(self._tokens[self._at - 1]) == "move"
        word = self._accept("next", "prior", "first", "last", "absolute", "relative", "forward", "backward")
        count: Sql | int | None
        direction, count = _DIRECTIONS.get(word, (word, 1))
        if self._accept("all"):
            count = None
        elif word in ("absolute", "relative") or (
            word in ("", "forward", "backward")
            and self._peek() not in ("from", "in")
            and self._peek(1) not in ("into", ";")
        ):
            count = self._expression("from", "in")
        self._accept("from", "in")
        cursor = self._reference()[0]
        if is_move:
            return nodes.Fetch(cursor, direction, count, (), line=line)
        if direction in ("forward", "backward") and count != 1:
            raise RoutineError("0A000", "FETCH statement cannot return multiple rows")
        self._expect("into")
        return nodes.Fetch(cursor, direction, count, self._targets(), line=line)

    def _close(self, line: int) -> nodes.Close:
        return nodes.Close(self._reference()[0], line=line)


_DIRECTIONS: Final = {
    "": ("forward", 1),
    "next": ("forward", 1),
    "prior": ("backward", 1),
    "first": ("absolute", 1),
    "last": ("absolute", -1),
}
_STATEMENTS: Final[dict[str, Callable[[_Parser, int], nodes.Statement]]] = {
    "if": _Parser._if,
    "case": _Parser._case,
    "exit": _Parser._exit,
    "continue": _Parser._exit,
    "return": _Parser._return,
    "raise": _Parser._raise,
    "assert": _Parser._assert,
    "perform": _Parser._perform,
    "execute": _Parser._execute,
    "call": _Parser._call,
    "get": _Parser._get,
    "open": _Parser._open,
    "fetch": _Parser._fetch,
    "move": _Parser._fetch,
    "close": _Parser._close,
    "commit": lambda parser, line: parser.end_of_transaction(line, rolls_back=False),
    "rollback": lambda parser, line: parser.end_of_transaction(line, rolls_back=True),
}


def _is_type_of(tokens: Sequence[Token]) -> bool:
    """Whether they are `[pg_catalog.]pg_typeof(argument)`, with no other parentheses."""
    name = [each.value for each in takewhile(lambda each: each.symbol != "(", tokens)]
    closing = [at for at, each in enumerate(tokens, 1) if each.symbol == ")"]
    return name in (["pg_typeof"], ["pg_catalog", ".", "pg_typeof"]) and closing == [len(tokens)]
