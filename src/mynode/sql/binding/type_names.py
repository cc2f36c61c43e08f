"""The names of enumerated types and domains in SQL text that the catalog stores.

They are stored with their schemas, `'ok'::public.mood`, so that their meaning does not depend on a search path.
"""

from __future__ import annotations

from collections.abc import Callable

from mynode.sql.binding.names import user_type_with_schema
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_expression, parse_stored_query
from mynode.sql.syntax.tokens import tokenize


def with_type_names(text: str, new_name: Callable[[ast.TypeName], str | None], *, is_query: bool = False) -> str:
    """The expression or query with its type names replaced. `new_name` returns None to keep a name."""
    tree = parse_stored_query(text) if is_query else parse_stored_expression(text)
    names = {
        node.position: new for node in ast.walk(tree) if isinstance(node, ast.TypeName) and (new := new_name(node))
    }
    tokens = list(tokenize(text)) if names else []
    for ordinal, token in reversed(list(enumerate(tokens))):
        if token.position in names:
            first = tokens[ordinal - 2] if tokens[ordinal - 1].symbol == "." else token
            text = text[: first.position - 1] + names[token.position] + text[token.position - 1 + len(token.text) :]
    return text


def for_storing(text: str, *, is_query: bool = False) -> str:
    """The text with its type names qualified by their schemas."""

    def full_name(name: ast.TypeName) -> str | None:
        found = user_type_with_schema(name)
        return found and f"{quoted(found[0].name)}.{quoted(name.name)}"

    return with_type_names(text, full_name, is_query=is_query)
