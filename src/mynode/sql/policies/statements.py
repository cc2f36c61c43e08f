"""CREATE, ALTER, DROP and COMMENT ON POLICY."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from mynode.base.sql_errors import DuplicateObjectError, SqlSyntaxError, UndefinedObjectError
from mynode.relation.catalog import current_table, new_id, put_table, read_catalog
from mynode.relation.roles import EVERYBODY, OWNERSHIP
from mynode.relation.schema import Policy, Table, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.privileges import Needs, role_named
from mynode.sql.ddl.dependents import finish
from mynode.sql.execution.context import ExecutionContext, without_rows
from mynode.sql.plan.result import Completion
from mynode.sql.schema.views import define_view
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.indexes import parse_stored_expression
from mynode.sql.syntax.parser.names import parse_cascade, parse_table
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.parser.roles import parse_role
from mynode.sql.syntax.tokens import END, STRING


def plan_statement(text: str) -> plan.Compiled:
    """The plan of an `ast.PolicyStatement`. It looks up its names when it runs."""
    cursor = Cursor(text, parse_query, parse_expression)
    verb = cursor.expect_word("CREATE", "ALTER", "DROP", "COMMENT")
    if verb == "COMMENT":
        cursor.expect("ON")
    cursor.expect_word("POLICY")
    if_exists = verb == "DROP" and cursor.accept_words("IF", "EXISTS")
    name = cursor.name("a policy name").value
    cursor.expect("ON")
    table_name, fields = parse_table(cursor), _parse_fields(cursor, verb)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    tag = verb if verb == "COMMENT" else f"{verb} POLICY"

    def run(context: ExecutionContext) -> Completion:
        transaction, tables = context.transaction, TableNames(context.unrecorded_catalog())
        transaction.check_writable(tag)
        found = tables.look_up(table_name)
        old = next((each for each in found.policies if each.name == name), None) if found else None
        if if_exists and old is None:
            read_catalog(transaction)
            tables.skip(f'policy "{name}" for relation "{table_name}" does not exist')
            return Completion(tag, -1, notices=tuple(tables.notices))
        table = tables.find(table_name)
        tables.need(OWNERSHIP, table)
        Needs(tuple(tables.needs.values())).check(tables.catalog)
        current_table(transaction, table.key)  # adds the record to the read set
        if verb == "CREATE":
            old = Policy(new_id(transaction), name, "ALL", True, (EVERYBODY,))
        elif old is None:
            raise UndefinedObjectError(f'policy "{name}" for table "{table.name}" does not exist')
        policies = [each for each in table.policies if each.id != old.id]
        if verb != "DROP":
            new = _changed(old, fields, table, tables)
            if any(each.name == new.name for each in policies):
                raise DuplicateObjectError(f'policy "{new.name}" for table "{table.name}" already exists')
            policies.append(new)
        put_table(transaction, replace(table, policies=tuple(sorted(policies, key=lambda each: each.name))))
        finish(tables.catalog, context)
        return Completion(tag, -1)

    return plan.Compiled(without_rows(run))


def _parse_fields(cursor: Cursor, verb: str) -> dict[str, Any]:
    """The clauses after the table, by the fields of `Policy` that they set."""
    fields: dict[str, Any] = {}
    if verb == "DROP":
        parse_cascade(cursor)
        return fields
    if verb == "COMMENT":
        cursor.expect("IS")
        return {"comment": None if cursor.accept("NULL") else cursor.expect(STRING).value or None}
    if verb == "ALTER" and cursor.accept_words("RENAME", "TO"):
        return {"name": cursor.name("a policy name").value}
    if verb == "CREATE" and cursor.accept("AS"):
        fields["is_permissive"] = cursor.expect_word("PERMISSIVE", "RESTRICTIVE") == "PERMISSIVE"
    if verb == "CREATE" and cursor.accept("FOR"):
        fields["command"] = cursor.expect_word("ALL", "SELECT", "INSERT", "UPDATE", "DELETE")
    if cursor.accept("TO"):
        fields["roles"] = [parse_role(cursor)]
        while cursor.accept(","):
            fields["roles"].append(parse_role(cursor))
    for field, words in (("using", ("USING",)), ("check", ("WITH", "CHECK"))):
        if cursor.accept_words(*words):
            cursor.expect("(")
            fields[field] = parse_stored_expression(cursor)
            cursor.expect(")")
    return fields


def _changed(old: Policy, written: dict[str, Any], table: Table, tables: TableNames) -> Policy:
    fields, command = dict(written), written.get("command", old.command)
    if "check" in fields and command in ("SELECT", "DELETE"):
        raise SqlSyntaxError("WITH CHECK cannot be applied to SELECT or DELETE")
    if "using" in fields and command == "INSERT":
        raise SqlSyntaxError("only WITH CHECK expression allowed for INSERT")
    if "roles" in fields:
        ids = {EVERYBODY if each.name == "public" else role_named(tables.catalog, each).id for each in fields["roles"]}
        fields["roles"] = (EVERYBODY,) if EVERYBODY in ids else tuple(sorted(ids))
    for field in fields.keys() & {"using", "check"}:
        fields[field] = _stored(fields[field], table, tables)
    return replace(old, **fields)


def _stored(condition: ast.StoredExpression, table: Table, tables: TableNames) -> View:
    name = ast.TableName(table.schema, table.name, 0)
    select = ast.Select((), (ast.NamedTable(name, None, (), 0),), condition.expression, (), None, False, 0)
    written = ast.CreateView(name, False, (), ast.Query(select, (), None, None, (), 0), 0)
    return define_view(written, table.schema, tables.catalog)
