"""Conditions on single tables that follow from an OR over several tables. `push_down_filters` moves them down.

    t.id = u.t_id AND t.a = 1 AND u.b = 2  OR  t.id = u.t_id AND t.a = 3 AND u.b > 4

| step                                   | result                                        |
|----------------------------------------|-----------------------------------------------|
| take out what all operands have        | `t.id = u.t_id`, by which the join can hash   |
| keep the parts about one table: `t`    | `t.a IN (1, 3)`                               |
| the same for `u`                       | `u.b = 2 OR u.b > 4`                          |

The rest of the OR is still tested after the join. Only plain comparisons and LIKE with a constant are taken out or
copied, because another part of the OR may be what keeps a computation such as `1 / u.b` from failing.
"""

from __future__ import annotations

from collections.abc import Iterator, Set

from mynode.base.pausing import with_pauses
from mynode.sql.optimizer.normalize.or_to_in import with_in_lists
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.expressions import (
    And,
    Call,
    Expression,
    InList,
    IsDistinct,
    IsNull,
    IsTruth,
    Not,
    Or,
    PlanColumn,
    children,
    columns_in,
    conjunction,
    conjuncts,
    is_volatile,
)


def compared(condition: Expression) -> Iterator[Expression]:
    """The operands of the plain comparisons and NULL tests that the condition consists of."""
    is_comparison = isinstance(condition, Call) and condition.function.is_comparison
    if is_comparison or isinstance(condition, (And, Or, Not, IsNull, IsTruth, IsDistinct, InList)):
        for part in children(condition):
            yield from compared(part)
    else:
        yield condition


def factored(condition: Expression) -> tuple[Expression, ...]:
    """Conditions that together mean the same: for an OR, those that all its operands have, and the rest."""
    if not isinstance(condition, Or) or is_volatile(condition):
        return (condition,)
    first, *others = operands = [conjuncts(operand) for operand in condition.operands]
    common = [part for part in first if is_safe(part) and all(part in other for other in with_pauses(others))]
    if not common:
        return (condition,)
    rests = [conjunction(tuple(part for part in parts if part not in common)) for parts in with_pauses(operands)]
    left = tuple(rest for rest in rests if rest is not None)
    return (*common, Or(left)) if len(left) == len(rests) else tuple(common)


def implied(condition: Expression, columns: Set[PlanColumn]) -> Expression | None:
    """A condition on only these columns that is TRUE whenever this OR is; None if there is none, or it is no OR."""
    if not isinstance(condition, Or):
        return None
    operands = []
    for operand in condition.operands:
        parts = (part if _is_about(part, columns) else implied(part, columns) for part in conjuncts(operand))
        kept = conjunction(tuple(part for part in parts if part is not None))
        if kept is None:
            return None
        operands.append(kept)
    different = tuple(dict.fromkeys(operands))
    return different[0] if len(different) == 1 else with_in_lists(Or(different))


def _is_about(condition: Expression, columns: Set[PlanColumn]) -> bool:
    used = columns_in(condition)
    return bool(used) and used <= columns and is_safe(condition)
