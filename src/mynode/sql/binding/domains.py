"""Checks the rules of domains. Apart from these, a value of a domain is a value of its underlying type."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

from mynode.base.sql_errors import CheckViolationError, NotNullViolationError
from mynode.relation.schema import UserType
from mynode.sql.binding.scope import ColumnIds, Scope, Source
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call, Case, CaseValue, ColumnValue, Constant, Expression, substitute
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.values.types import BOOLEAN, Value

BindCondition = Callable[[Scope, ast.Expression, ColumnIds], Expression]


def domain_rule(value: Expression, domain: UserType, ids: ColumnIds, bind: BindCondition) -> Expression:
    """A condition that is TRUE, or raises `NotNullViolationError` or `CheckViolationError`."""
    column = ids.column("value", domain.type.base, nullable=True)
    scope = Scope((Source(domain.name, (column,)),))
    conditions = [
        substitute(
            bind(scope, parse_stored_expression(check.condition), ids),
            lambda node: value if isinstance(node, ColumnValue) else None,
        )
        for each in domain.lineage()
        for check in each.checks
    ]
    return Call(_enforcing(domain), (value, *conditions))


def in_domain(value: Expression, domain: UserType | None, ids: ColumnIds, bind: BindCondition) -> Expression:
    """The value after a cast to the domain, if there is one."""
    if domain is None:
        return value
    same = CaseValue(ids.id(), value.type)
    return Case(value, same.id, ((domain_rule(same, domain, ids, bind), same),), Constant(None, value.type), value.type)


@lru_cache(1_024)
def _enforcing(domain: UserType) -> Function:
    names = [check.name for each in domain.lineage() for check in each.checks]
    not_null = any(each.not_null for each in domain.lineage())

    def enforce(value: Value, *results: bool | None) -> bool:
        if value is None and not_null:
            raise NotNullViolationError(f"domain {domain.name} does not allow null values")
        if False in results:
            name = names[results.index(False)]
            raise CheckViolationError(f'value for domain {domain.name} violates check constraint "{name}"')
        return True

    return Function(domain.name, (domain.type.base, *(BOOLEAN,) * len(names)), BOOLEAN, enforce, strict=False)
