"""Whose rights code runs with, if they are not those of the session's current role.

| what runs                                           | as                        | restricted |
|-----------------------------------------------------|---------------------------|------------|
| a SECURITY DEFINER routine                          | its owner                 | no         |
| the query of a materialized view; other maintenance | the table's owner         | yes        |
| a COPY with the option AS_OWNER                     | the table's owner         | yes        |
| DO FOR OWNER, with which `mynode undo` writes       | the table's owner         | yes        |
| the action of a foreign key, with all its triggers  | the referring one's owner | yes        |
| an AFTER trigger, also a deferred one               | the role that queued it   | as it was  |

Such code can never change the session's role. In a *restricted operation*, the caller has not chosen to run the owner's
code, and the owner has not chosen the caller. So neither may leave traps for the other:

- Settings are restored at its end. Only an action keeps those of applications, such as `app.tenant`.
- It cannot create temporary objects, which would hide the caller's tables.
- If the caller lacks the owner's rights, the caller's own schemas and its temporary one are on no search path.
- Everything that it calls is restricted too.

The expressions of indexes need none of this: they run without tables and without a session (`routines.indexed`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

from mynode.base.invariant import unreachable
from mynode.relation.acl import lists_owner
from mynode.relation.names import for_role, is_temporary, search_path, use_search_path
from mynode.relation.references import Reference
from mynode.relation.roles import (
    DEFINER,
    DELETE,
    SUPERUSER_ID,
    UPDATE,
    Identity,
    Restriction,
    identity,
    reached,
    role_with,
    use_identity,
)
from mynode.relation.schema import Table
from mynode.sql.catalog.privileges import current_role, denied, has_privilege, is_member

if TYPE_CHECKING:
    from mynode.sql.runtime.context import ExecutionContext

CALLER: Final[ContextVar[str | None]] = ContextVar("the role before the innermost `as_definer`", default=None)


@contextmanager
def as_definer(role: str) -> Iterator[None]:
    """A block in which the owner of a routine is the current role."""
    caller, outer = identity(), CALLER.get()
    CALLER.set(caller.role)
    use_identity(caller._replace(role=role, login_id=DEFINER))
    use_search_path(for_role(search_path(), role))
    try:
        yield
    finally:
        CALLER.set(outer)
        use_identity(caller)
        use_search_path(for_role(search_path(), caller.role))  # A SET in the block may outlast it.


def as_owner(table: Table, context: ExecutionContext, *, is_action: bool = False) -> AbstractContextManager[None]:
    """A restricted operation with the rights of the table's owner. The block must not yield rows to its caller.

    Args:
        is_action: it is the action of a foreign key. That is not restricted if the owner itself has caused it.
    """
    catalog, who = context.unrecorded_catalog(), identity()
    caller = current_role(catalog)
    if is_action and caller.id == table.owner:
        return nullcontext()
    owner = role_with(catalog.roles, table.owner) or unreachable("a table has an owner")
    hidden: set[str] = set()
    if not is_member(catalog, caller, owner, by_set_role=True):
        user = catalog.roles.get(who.user, caller)  # It may have made schemas under any of its roles.
        own = reached(catalog.roles, user, by_set_role=True) | reached(catalog.roles, caller, by_set_role=True)
        own -= {owner.id, SUPERUSER_ID}
        for name in search_path():
            schema = catalog.schemas.get(name)
            if is_temporary(name) or (schema is not None and schema.owner in own and name != table.schema):
                hidden.add(name)
    return _restricted(owner.name, Restriction(is_action, frozenset(hidden)), context)


def check_action(reference: Reference, context: ExecutionContext, *, deletes: bool) -> None:
    """Raises `InsufficientPrivilegeError` if the owner has given up the privilege that a foreign key's action needs."""
    table = reference.defined_on
    if lists_owner(table.grants):
        catalog, child = context.unrecorded_catalog(), reference.child.table
        owner = role_with(catalog.roles, table.owner) or unreachable("a table has an owner")
        names = {child.columns[ordinal].name for ordinal in reference.child_columns}
        slots: list[int | None] = [None] if deletes else [each.slot for each in table.columns if each.name in names]
        if not all(has_privilege(catalog, owner, table, DELETE if deletes else UPDATE, column=each) for each in slots):
            raise denied(table, DELETE if deletes else UPDATE)


def as_before(who: Identity, context: ExecutionContext) -> AbstractContextManager[None]:
    """A block for work that was queued while `who` was the current identity."""
    if who.restriction is not None and who != identity():
        return _restricted(who.role, who.restriction, context)
    return nullcontext() if who.role == identity().role else as_definer(who.role)


@contextmanager
def _restricted(role: str, restriction: Restriction, context: ExecutionContext) -> Iterator[None]:
    caller, path, session = identity(), search_path(), context.settings
    if (outer := caller.restriction) is not None:
        restriction = Restriction(outer.is_action and restriction.is_action, outer.hidden | restriction.hidden)
    settings = None if session is None else session.saved_settings()
    use_identity(caller._replace(role=role, login_id=DEFINER, restriction=restriction))
    use_search_path(for_role(path, role))
    context.forget_results()
    try:
        yield
    finally:
        use_identity(caller)
        if session is not None and settings is not None and settings is not session.saved_settings():
            session.restore_settings(settings, keeps_custom=restriction.is_action)
            session.set_variables()
            use_identity(caller)
        use_search_path(path)
        context.forget_results()
