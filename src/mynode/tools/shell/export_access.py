"""The owners and privileges in an export.

They are restored all or none, because a part of them could give more than the whole: a view or a SECURITY DEFINER
routine would have the rights of whoever loads the file, and a restrictive policy that names a missing role is not
created. So if a role is missing, everything belongs to the loader, and nobody else gets a privilege.

The objects of the first superuser always go to the loader. Each privilege is granted by the object's owner.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from itertools import groupby
from typing import Final

from mynode.sql.syntax.keywords import string_literal

type Texts = Callable[[str], Awaitable[list[tuple[str, ...]]]]
"""Runs a query that returns only texts."""

IN_EXTENSION: Final = "(SELECT objid FROM pg_depend WHERE deptype = 'e')"
_FIRST: Final = "10"
"""The oid of the first superuser."""
BEGINS_CLOSED: Final = f"""((prosecdef AND proowner <> {_FIRST})
    OR NOT EXISTS (SELECT FROM aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE grantee = 0))"""
"""The routines that PUBLIC cannot execute from their creation on."""
IS_EXPORTED_ROUTINE: Final = f"p.oid NOT IN {IN_EXTENSION} AND (prolang <> 12 OR prokind = 'a')"
_SCHEMAS: Final = "(SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema')"
_RELATIONS: Final = f"""pg_class AS c WHERE relkind IN ('r', 'p', 'v', 'm', 'S') AND relnamespace IN {_SCHEMAS}
    AND c.oid NOT IN {IN_EXTENSION}"""
_ROLE: Final = f"CASE {{0}} WHEN 0 THEN 'PUBLIC' WHEN {_FIRST} THEN 'CURRENT_USER' ELSE {{0}}::regrole::text END"
_OWNERS: Final = f"""SELECT format('ALTER %s %s OWNER TO %s', upper(type), identity, owner::regrole) FROM (
        SELECT 1, 'pg_namespace', oid, oid, nspowner FROM pg_namespace WHERE nspowner <> 'pg_database_owner'::regrole
        UNION ALL SELECT 2, 'pg_class', c.oid, relnamespace, relowner FROM {_RELATIONS} AND c.oid NOT IN (
            SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refobjsubid > 0 AND relkind = 'S')
        UNION ALL SELECT 3, 'pg_proc', oid, pronamespace, proowner FROM pg_proc AS p WHERE {IS_EXPORTED_ROUTINE}
        UNION ALL SELECT 4, 'pg_type', oid, typnamespace, typowner FROM pg_type
            WHERE typtype IN ('e', 'd', 'r') OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c')
        UNION ALL SELECT 5, 'pg_operator', oid, oprnamespace, oprowner FROM pg_operator
        UNION ALL SELECT 6, 'pg_collation', oid, collnamespace, collowner FROM pg_collation
        UNION ALL SELECT 7, 'pg_ts_dict', oid, dictnamespace, dictowner FROM pg_ts_dict
        UNION ALL SELECT 8, 'pg_ts_config', oid, cfgnamespace, cfgowner FROM pg_ts_config
        ORDER BY 1, 3) AS owned (step, catalog, id, home, owner), pg_identify_object(catalog::regclass, id, 0)
    WHERE owner <> {_FIRST} AND home IN {_SCHEMAS} AND id NOT IN {IN_EXTENSION} ORDER BY step, identity"""
_THIS_DATABASE: Final = "DATABASE"
_LISTS: Final = f"""
    SELECT '', '', 'SCHEMA ' || quote_ident(nspname), nspacl, acldefault('n', nspowner)
            || CASE nspname WHEN 'public' THEN ARRAY[makeaclitem(0, nspowner, 'USAGE', false)] END
        FROM pg_namespace WHERE oid IN {_SCHEMAS}
    UNION ALL SELECT '', '', CASE relkind WHEN 'S' THEN 'SEQUENCE ' ELSE 'TABLE ' END || c.oid::regclass, relacl,
            acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner) FROM {_RELATIONS}
    UNION ALL SELECT '', format(' (%I)', attname), 'TABLE ' || attrelid::regclass, attacl, NULL FROM pg_attribute
        WHERE attacl IS NOT NULL AND NOT attisdropped AND attrelid IN (SELECT c.oid FROM {_RELATIONS})
    UNION ALL SELECT '', '', 'ROUTINE ' || p.oid::regprocedure, coalesce(proacl, acldefault('f', proowner)),
            CASE WHEN {BEGINS_CLOSED} THEN ARRAY[makeaclitem(proowner, proowner, 'EXECUTE', false)]
                ELSE acldefault('f', proowner) END
        FROM pg_proc AS p WHERE pronamespace IN {_SCHEMAS} AND {IS_EXPORTED_ROUTINE}
    UNION ALL SELECT concat('ALTER DEFAULT PRIVILEGES FOR ROLE ', {_ROLE.format("defaclrole")},
                ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, ' '), '',
            CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS'
                WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' ELSE 'LARGE OBJECTS' END, defaclacl,
            CASE defaclnamespace WHEN 0
                THEN acldefault(translate(defaclobjtype::text, 'S', 's')::"char", defaclrole) END
        FROM pg_default_acl WHERE defaclnamespace = 0 OR defaclnamespace IN {_SCHEMAS}
    UNION ALL SELECT '', '', '{_THIS_DATABASE}', datacl, acldefault('d', {_FIRST}) FROM pg_database
        WHERE datname = current_database()"""
"""For each list of privileges: the parts of its GRANT, the list, and the list that the loaded object has at first."""
_PRIVILEGES: Final = f"""
    SELECT before, target, CASE WHEN bool_or(is_wanted) THEN 'GRANT' ELSE 'REVOKE' END, {_ROLE.format("grantee")},
        CASE WHEN bool_or(is_grantable) THEN ' WITH GRANT OPTION' ELSE '' END, privilege_type || columns
    FROM ({_LISTS}) AS lists (before, columns, target, wanted, first), LATERAL (
        SELECT true AS is_wanted, * FROM aclexplode(wanted) UNION ALL SELECT false, * FROM aclexplode(first)) AS items
    WHERE wanted IS NOT NULL AND NOT (target = '{_THIS_DATABASE}' AND grantee = {_FIRST})
    GROUP BY before, target, grantee, privilege_type, columns
    HAVING bool_or(is_wanted) = bool_and(is_wanted) OR bool_or(is_grantable) ORDER BY 1, 2, 3 DESC, 4, 5, 6"""
"""Those that only one of the two lists has. REVOKE comes first, because it also applies to a table's columns."""
_OF_POLICIES: Final = f"""SELECT DISTINCT format('PERFORM %L::text::regrole', role::regrole)
    FROM pg_policy, unnest(polroles) AS role WHERE role <> 0 AND polrelid IN (SELECT c.oid FROM {_RELATIONS})"""
_ALL_OR_NONE: Final = """BEGIN
    {};
EXCEPTION WHEN undefined_object OR insufficient_privilege THEN
    RAISE WARNING 'no owner or privilege is restored, and SECURITY DEFINER routines are closed to others: %', SQLERRM;
END"""


async def access_statements(texts: Texts) -> list[str]:
    """The statements for a database that has all its objects and policies."""
    statements = [row[0] for row in await texts(_OWNERS)]
    statements += _grants(await texts(_PRIVILEGES))
    if not statements:
        return []
    checks = sorted(row[0] for row in await texts(_OF_POLICIES))
    block = _ALL_OR_NONE.format(";\n    ".join((*checks, *statements)))
    return [f"DO {string_literal(block)}"]


def _grants(privileges: Iterable[tuple[str, ...]]) -> Iterable[str]:
    for (before, target, verb, role, option), rows in groupby(privileges, lambda row: row[:-1]):
        what = f"{before}{verb} {', '.join(row[-1] for row in rows)} ON {target}"
        whom = f" {'TO' if verb == 'GRANT' else 'FROM'} {role}{option}"
        if target == _THIS_DATABASE:
            parts = string_literal(f"{what} "), "quote_ident(current_database())", string_literal(whom)
            yield f"EXECUTE concat({', '.join(parts)})"
        else:
            yield what + whom
