"""Reads and writes the paths of JSONPATH: `$.a[*] ? (@.b > 1).c` selects parts of a document.

A path is a tree of `Node`s. A value such as `$` is followed by the steps that are applied to it:

    $.a[*] ? (@ > 1)      Node("$", steps=(Node("key", text="a"), Node("[*]"), Node("?", (Node(">", …),))))

A JSONPATH value is a text in PostgreSQL's canonical form. `parsed` caches recent trees.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from mynode.base.caches import cached
from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_NESTING
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidTextRepresentationError,
    ProgramLimitExceededError,
    SqlSyntaxError,
    StatementTooComplexError,
)
from mynode.values.json_texts import quoted
from mynode.values.numeric import format_numeric, parse_numeric
from mynode.values.regex.matching import Pattern
from mynode.values.regex.tokens import Options

LAST: Final = -1
"""The level `last` in `**{2 to last}`."""
_MOST_ARGUMENTS: Final = {
    **dict.fromkeys(("abs", "size", "type", "floor", "double", "ceiling", "keyvalue", "datetime"), 0),
    **dict.fromkeys(("bigint", "boolean", "date", "integer", "number", "string"), 0),
    **dict.fromkeys(("time", "time_tz", "timestamp", "timestamp_tz"), 1),
    "decimal": 2,
}
"""How many integers each method can take."""
METHODS: Final = frozenset(_MOST_ARGUMENTS)
_COMPARISONS: Final = frozenset(("==", "!=", "<", "<=", ">", ">="))
_MOST_NODES: Final = 500
"""The maximum number of nodes in a path. Nodes can nest, so this must stay below Python's recursion limit."""
_LONGEST_ARGUMENT: Final = 100

_POWERS: Final = {"||": 0, "&&": 1, **dict.fromkeys((*_COMPARISONS, "starts with"), 2)} | {
    **dict.fromkeys("+-", 3),
    **dict.fromkeys("*/%", 4),
}
_POWER_OF_SIGNS: Final = 5
_PREDICATES: Final = frozenset(("||", "&&", *_COMPARISONS, "starts with", "like_regex", "!", "exists", "is unknown"))


class Node(Frozen):
    """A value, an operator, or a step.

    Attributes:
        kind: the operator; `$`, `@`, `last`, `string`, `number`, `word` or `variable`; or the step: `key`, `.*`, `[*]`,
            `[]`, `**`, `?`, or the name of a method.
        operands: an operator's operands; the condition of `?`; for `[]`, a pair for each subscript, whose parts are the
            same unless it is a range.
        text: the string, number, word, name of the variable or key; the pattern of `like_regex`; the template.
        flags: the flags of `like_regex`.
        levels: the first and the last level of `**`.
        steps: what is applied to the value.
        arguments: the precision and the scale in a call of a method.
    """

    kind: str
    operands: tuple[Node, ...] = ()
    text: str | None = None
    flags: str = ""
    levels: tuple[int, int] = (0, LAST)
    steps: tuple[Node, ...] = ()
    arguments: tuple[int, ...] = ()

    def walk(self) -> Iterator[Node]:
        """This node and all below it."""
        waiting = [self]
        while waiting:
            yield (node := waiting.pop())
            waiting += (*node.operands, *node.steps)

    @property
    def is_predicate(self) -> bool:
        """Whether this is a condition, which is true, false or unknown. With steps after it, it is a value."""
        return self.kind in _PREDICATES and not self.steps

    @property
    def literal(self) -> str | None:
        """The JSON text of a constant, before its steps."""
        if self.kind == "string":
            return quoted(self.text or "")
        return self.text if self.kind in ("number", "word") else None


class JsonPath(NamedTuple):
    """A path, and whether its mode is `strict` rather than `lax`."""

    root: Node
    strict: bool


# --- tokens ----------------------------------------------------------------------------------------------------------

_SPECIAL: Final = r"?%$.\[\]{}()|&!=<>@#,*:\-+/"
_ESCAPE: Final = r"\\(?:u\{[0-9a-fA-F]*+\}|(?s:.))"
_DIGITS: Final = "[0-9](?:_?[0-9])*+"
_NUMBER: Final = (
    r"0[xX][0-9a-fA-F](?:_?[0-9a-fA-F])*+|0[oO][0-7](?:_?[0-7])*+|0[bB][01](?:_?[01])*+|"
    rf"(?:(?:0|(?=[1-9]){_DIGITS})(?:\.(?:{_DIGITS})?+)?+|\.{_DIGITS})(?:[eE][-+]?{_DIGITS})?+"
)
_TOKEN: Final = re.compile(
    rf'(?P<number>{_NUMBER})(?P<junk>[^\s"{_SPECIAL}])?|'
    rf'(?P<variable>\$)?(?:"(?P<quoted>(?>(?:[^"\\]++|{_ESCAPE})*))"|(?P<name>(?>(?:[^\s"\\{_SPECIAL}]|{_ESCAPE})+)))|'
    rf"(?P<symbol>\*\*|&&|\|\||[=!<>]=|<>|[{_SPECIAL}])"
)
_SPACE: Final = re.compile(r"(?>(?:\s++|/\*(?>(?:[^*]++|\*(?!/))*)\*/)*)")
_ESCAPED: Final = re.compile(
    r"(?:\\u(?:\{[0-9a-fA-F]{1,6}\}|[0-9a-fA-F]{4}))+|\\x[0-9a-fA-F]{2}|\\([^ux])|\\[ux]", re.DOTALL
)
_CODE: Final = re.compile(r"\\u\{?([0-9a-fA-F]+)")
_CONTROLS: Final = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class _Token(NamedTuple):
    kind: str
    """`number`, `variable`, `quoted`, `name`, `symbol` or `end`."""
    text: str
    source: str


def _tokens(text: str) -> list[_Token]:
    found: list[_Token] = []
    start = _end_of_space(text, 0)
    while start < len(text):
        match = _TOKEN.match(text, start)
        if match is None:
            raise SqlSyntaxError("unexpected end of quoted string at end of jsonpath input")
        if match["junk"]:
            raise SqlSyntaxError(f'trailing junk after numeric literal at or near "{match[0]}" of jsonpath input')
        if len(found) > 4 * _MOST_NODES:
            raise _too_long()
        kind = "variable" if match["variable"] else match.lastgroup or ""
        plain = match[match.lastgroup or 0]
        if kind in ("variable", "quoted", "name") and "\\" in plain:
            plain = _ESCAPED.sub(_unescaped, plain)
            kind = "quoted" if kind == "name" else kind
        found.append(_Token(kind, plain, match[0]))
        start = _end_of_space(text, match.end())
    return [*found, _Token("end", "", "")]


def _end_of_space(text: str, start: int) -> int:
    spaces = _SPACE.match(text, start)
    return start if spaces is None else spaces.end()


def _unescaped(match: re.Match[str]) -> str:
    text = match[0]
    if match[1]:
        return _CONTROLS.get(match[1], match[1])
    if text.startswith("\\x") and len(text) == 4:
        return chr(int(text[2:], 16))
    try:
        units = [int(code, 16) for code in _CODE.findall(text)]
        plain = "".join(map(chr, units)).encode("utf-16", "surrogatepass").decode("utf-16")
    except ValueError, OverflowError:
        raise InvalidTextRepresentationError("invalid Unicode escape sequence in jsonpath") from None
    if not units or "\0" in plain:
        raise InvalidTextRepresentationError("invalid or unsupported escape sequence in jsonpath")
    return plain


def _too_long() -> ProgramLimitExceededError:
    return ProgramLimitExceededError(f"a JSON path has at most {_MOST_NODES} steps and operators")


# --- the parser ------------------------------------------------------------------------------------------------------


@cached(60)
def parsed(text: str) -> JsonPath:
    """The tree of a path.

    Raises `SqlSyntaxError`, `InvalidTextRepresentationError`, `ProgramLimitExceededError` or
    `StatementTooComplexError`.
    """
    if not text.strip():
        raise InvalidTextRepresentationError(f'invalid input syntax for type jsonpath: "{text}"')
    return _Parser(_tokens(text)).path()


class _Parser:
    """Parses by operator precedence.

    Attributes:
        depth: how many parentheses, brackets and signs are open.
        nodes: how many steps and operators there are so far.
        filters, subscripts: how many of them are open: `@` and `last` need one.
    """

    def __init__(self, tokens: list[_Token]) -> None:
        self._tokens = tokens
        self._cursor = 0
        self._depth = self._nodes = self._filters = self._subscripts = 0

    def path(self) -> JsonPath:
        strict = self._word("strict")
        if not strict:
            self._word("lax")
        root = self._expression(0)
        if self._token.kind != "end":
            raise self._error()
        return JsonPath(root, strict)

    @property
    def _token(self) -> _Token:
        return self._tokens[self._cursor]

    def _error(self) -> SqlSyntaxError:
        if self._token.kind == "end":
            return SqlSyntaxError("syntax error at end of jsonpath input")
        return SqlSyntaxError(f'syntax error at or near "{self._token.source}" of jsonpath input')

    def _symbol(self, *symbols: str) -> str:
        """Takes the next token if it is one of these symbols."""
        token = self._token
        if token.kind != "symbol" or token.text not in symbols:
            return ""
        self._cursor += 1
        return token.text

    def _word(self, word: str) -> bool:
        token = self._token
        found = token.kind == "name" and token.text.lower() == word
        self._cursor += found
        return found

    def _expect(self, symbol: str) -> None:
        if not self._symbol(symbol):
            raise self._error()

    def _counted(self, node: Node) -> Node:
        self._nodes += 1
        if self._nodes > _MOST_NODES:
            raise _too_long()
        return node

    def _predicate(self) -> Node:
        found = self._expression(0)
        if not found.is_predicate:
            raise self._error()
        return found

    def _value(self, power: int = 3) -> Node:
        found = self._expression(power)
        if found.is_predicate:
            raise self._error()
        return found

    def _expression(self, power: int) -> Node:
        """An expression of operators that bind at least as tightly as `power`."""
        self._depth += 1
        if self._depth > MAX_NESTING:
            raise StatementTooComplexError("stack depth limit exceeded")
        left = self._operand()
        while True:
            operator = self._operator(power)
            if not operator:
                break
            if left.is_predicate != (operator in ("&&", "||")):
                raise self._error()
            left = self._counted(self._binary(left, operator))
        self._depth -= 1
        return left

    def _operator(self, power: int) -> str:
        token = self._token
        if token.kind == "name" and token.text.lower() in ("starts", "like_regex") and power <= 2:
            self._cursor += 1
            return token.text.lower()
        operator = {"<>": "!="}.get(token.text, token.text)
        if token.kind != "symbol" or _POWERS.get(operator, -1) < power:
            return ""
        self._cursor += 1
        return operator

    def _binary(self, left: Node, operator: str) -> Node:
        if operator == "like_regex":
            pattern = self._string()
            flags = self._string() if self._word("flag") else ""
            unknown = flags.strip("ismxq")
            if unknown:
                raise SqlSyntaxError(
                    "invalid input syntax for type jsonpath",
                    detail=f'Unrecognized flag character "{unknown[0]}" in LIKE_REGEX predicate.',
                )
            if "x" in flags and "q" not in flags:
                raise FeatureNotSupportedError('XQuery "x" flag (expanded regular expressions) is not implemented')
            if "q" not in flags:
                Pattern(pattern, Options())  # A malformed one is an error even if no document reaches it.
            return Node(operator, (left,), pattern, "".join(flag for flag in "ismxq" if flag in flags))
        if operator == "starts":
            if not self._word("with") or self._token.kind not in ("quoted", "variable"):
                raise self._error()
            return Node("starts with", (left, self._operand()))
        power = _POWERS[operator]
        right = self._expression(power + 1)
        if right.is_predicate != (power < 2):
            raise self._error()
        return Node(operator, (left, right))

    def _string(self) -> str:
        token = self._token
        if token.kind != "quoted":
            raise self._error()
        self._cursor += 1
        return token.text

    def _operand(self) -> Node:
        sign = self._symbol("+", "-")
        if sign:
            return self._signed(sign, self._value(_POWER_OF_SIGNS))
        if self._symbol("!"):
            if not (self._token.text == "(" or self._token.text.lower() == "exists"):
                raise self._error()
            operand = self._operand()
            if not operand.is_predicate:
                raise self._error()
            return self._counted(Node("!", (operand,)))
        if self._token.text.lower() == "exists" and self._word("exists"):
            self._expect("(")
            found = self._counted(Node("exists", (self._value(0),)))
            self._expect(")")
            return found
        if not self._symbol("("):
            return self._with_steps(self._primary())
        found = self._expression(0)
        self._expect(")")
        if found.is_predicate and self._word("is"):
            if not self._word("unknown"):
                raise self._error()
            return self._counted(Node("is unknown", (found,)))
        return self._with_steps(found)

    def _signed(self, sign: str, operand: Node) -> Node:
        if operand.kind != "number" or operand.steps or operand.text is None:
            return self._counted(Node(f"sign {sign}", (operand,)))
        if sign == "+":
            return operand
        negated = operand.text[1:] if operand.text.startswith("-") else f"-{operand.text}"
        return replace(operand, text=negated if operand.text.strip("0.") else operand.text)

    def _primary(self) -> Node:
        token = self._token
        self._cursor += 1
        match token.kind:
            case "number":
                number = parse_numeric(token.text)
                return self._counted(Node("number", text=token.text if number is None else format_numeric(number)))
            case "quoted" if token.source.startswith('"'):
                return self._counted(Node("string", text=token.text))
            case "variable":
                return self._counted(Node("variable", text=token.text))
            case "name" if token.text in ("null", "true", "false"):
                return self._counted(Node("word", text=token.text))
            case "name" if token.text.lower() == "last":
                if not self._subscripts:
                    raise SqlSyntaxError("LAST is allowed only in array subscripts")
                return self._counted(Node("last"))
            case "symbol" if token.text == "@" and not self._filters:
                raise SqlSyntaxError("@ is not allowed in root expressions")
            case "symbol" if token.text in ("$", "@"):
                return self._counted(Node(token.text))
        self._cursor -= 1
        raise self._error()

    # --- steps --------------------------------------------------------------------------------------------------------

    def _with_steps(self, value: Node) -> Node:
        steps = list(value.steps)
        while symbol := self._symbol(".", "[", "?"):
            step = self._after_point() if symbol == "." else self._filter() if symbol == "?" else self._brackets()
            steps.append(self._counted(step))
        return replace(value, steps=tuple(steps))

    def _filter(self) -> Node:
        self._expect("(")
        self._filters += 1
        condition = self._predicate()
        self._filters -= 1
        self._expect(")")
        return Node("?", (condition,))

    def _brackets(self) -> Node:
        if self._symbol("*"):
            self._expect("]")
            return Node("[*]")
        self._subscripts += 1
        bounds: list[Node] = []
        while True:
            first = self._value()
            bounds += (first, self._value() if self._word("to") else first)
            if not self._symbol(","):
                break
        self._subscripts -= 1
        self._expect("]")
        return Node("[]", tuple(bounds))

    def _after_point(self) -> Node:
        if self._symbol("*"):
            return Node(".*")
        if self._symbol("**"):
            return Node("**", levels=self._levels())
        token = self._token
        if token.kind not in ("name", "quoted"):
            raise self._error()
        self._cursor += 1
        method = token.text.lower()
        if token.kind != "name" or method not in METHODS or not self._symbol("("):
            return Node("key", text=token.text)
        template = self._string() if method == "datetime" and self._token.kind == "quoted" else None
        arguments: list[int] = []
        while len(arguments) < _MOST_ARGUMENTS[method] and (
            self._symbol(",") if arguments else self._token.text != ")"
        ):
            sign = self._symbol("+", "-") if method == "decimal" else ""
            arguments.append(int(f"{sign}{self._integer(_LONGEST_ARGUMENT)}"))
        self._expect(")")
        return Node(method, text=template, arguments=tuple(arguments))

    def _levels(self) -> tuple[int, int]:
        if not self._symbol("{"):
            return 0, LAST
        first = self._level()
        last = self._level() if self._word("to") else first
        self._expect("}")
        return first, last

    def _level(self) -> int:
        return LAST if self._word("last") else self._integer(9)

    def _integer(self, most_digits: int) -> int:
        token = self._token
        if token.kind != "number" or not token.text.replace("_", "").isdecimal() or len(token.text) > most_digits:
            raise self._error()
        self._cursor += 1
        return int(token.text)


# --- the canonical text ----------------------------------------------------------------------------------------------


def parse_path(text: str) -> str:
    """The path in PostgreSQL's canonical form. Raises the errors of `parsed`."""
    path = parsed(text)
    try:
        return ("strict " if path.strict else "") + _written(path.root)
    except RecursionError:
        raise StatementTooComplexError("stack depth limit exceeded") from None


def _power(node: Node) -> int:
    return _POWER_OF_SIGNS if node.kind.startswith("sign") else _POWERS.get(node.kind, 6)


def _written(node: Node, *, in_brackets: bool = True) -> str:
    match node.kind:
        case "string":
            text = quoted(node.text or "")
        case "variable":
            text = f"${quoted(node.text or '')}"
        case "number" if node.steps:
            text = f"({node.text})"
        case "number" | "word":
            text = node.text or ""
        case "sign +" | "sign -":
            text = f"{node.kind[-1]}{_operand_text(node, 0)}"
            text = f"({text})" if in_brackets or node.steps else text
        case "!":
            text = f"!({_written(node.operands[0], in_brackets=False)})"
        case "exists":
            text = f"exists ({_written(node.operands[0], in_brackets=False)})"
        case "is unknown":
            text = f"({_written(node.operands[0], in_brackets=False)}) is unknown"
        case "like_regex":
            flags = f' flag "{node.flags}"' if node.flags else ""
            text = f"{_operand_text(node, 0)} like_regex {quoted(node.text or '')}{flags}"
            text = f"({text})" if in_brackets or node.steps else text
        case kind if kind in _POWERS:
            text = f"{_operand_text(node, 0)} {kind} {_operand_text(node, 1)}"
            text = f"({text})" if in_brackets or node.steps else text
        case _:
            text = node.kind
    return text + "".join(map(_written_step, node.steps))


def _operand_text(node: Node, ordinal: int) -> str:
    operand = node.operands[ordinal]
    return _written(operand, in_brackets=_power(operand) <= _power(node))


def _written_step(step: Node) -> str:
    match step.kind:
        case "key":
            return f".{quoted(step.text or '')}"
        case "?":
            return f"?({_written(step.operands[0], in_brackets=False)})"
        case "[]":
            parts = []
            for first, last in zip(step.operands[::2], step.operands[1::2], strict=True):
                end = "" if last is first else f" to {_written(last, in_brackets=False)}"
                parts.append(_written(first, in_brackets=False) + end)
            return f"[{','.join(parts)}]"
        case "**":
            first_level, last_level = ("last" if level == LAST else str(level) for level in step.levels)
            if step.levels == (0, LAST):
                return ".**"
            return f".**{{{first_level}{'' if first_level == last_level else f' to {last_level}'}}}"
        case ".*" | "[*]":
            return step.kind
    return f".{step.kind}({','.join(map(str, step.arguments)) if step.text is None else quoted(step.text)})"
