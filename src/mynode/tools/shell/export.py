"""`mynode export`: writes a database as SQL that `psql` and `mynode sql` can run, or as one CSV file for each table.

Everything is as of one version: the schema is read in one transaction, and the rows with AS OF SYSTEM TIME.

The SQL creates schemas, sequences, types, routines and tables first, then fills the tables, and adds indexes, foreign
keys, views, triggers, owners and privileges at the end. So the order of the rows does not matter, each index is built
only once, and loading fires no trigger.
"""

from __future__ import annotations

import re
import sys
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import BinaryIO, Final, Literal

import trio

from mynode.base.disk import durable
from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import KIB, MIB
from mynode.base.own_settings import STAY_SUPERUSER
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.client.limit import Limit
from mynode.client.own_sessions import own_session
from mynode.client.parameters import checked
from mynode.client.session import Session
from mynode.server.observability.logging import log_warnings_only
from mynode.session.api import ColumnInfo, Row, Value
from mynode.sql.syntax import ast
from mynode.tools.cluster.admin.progress import Progress
from mynode.tools.shell.contact import answering_nodes
from mynode.tools.shell.copying import RowWriter, copy_statement
from mynode.tools.shell.export_access import BEGINS_CLOSED, IN_EXTENSION, IS_EXPORTED_ROUTINE, access_statements
from mynode.tools.shell.spreadsheets import Formulas
from mynode.trio import connect

_COPY_BYTES: Final = 2 * MIB
"""After this much data, a new COPY begins, so that versions of MyNode without large transactions can load the file."""
_FIRST_PIECE_BYTES: Final = 8 * KIB
_PIECE_BYTES: Final = 256 * KIB
_CONTACT_S: Final = 10.0
_TIMEOUT_S: Final = 24 * 3600.0
_SETTINGS: Final = {"default_transaction_isolation": "serializable", "idle_in_transaction_session_timeout": "0"}
_NO_PATH: Final = "SET search_path = ''"
_USUAL_PATH: Final = "SET search_path = public"
"""For COPY and REFRESH. They have no names to look up, but the bodies of the functions that they call may have."""

_RELATIONS: Final = f"""SELECT c.oid::text, c.oid::regclass::text, relkind FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'v', 'm', 'S') AND relpersistence <> 't'
        AND nspname NOT IN ('pg_catalog', 'information_schema') AND c.oid NOT IN {IN_EXTENSION} ORDER BY c.oid"""
_OF_EXTENSIONS: Final = """SELECT c.oid::text, c.oid::regclass::text, relkind
    FROM pg_extension JOIN pg_class AS c ON c.oid = ANY (extconfig) ORDER BY c.oid"""
"""The tables and sequences that extensions create, but users fill."""
_STORAGE: Final = """SELECT oid::text, CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' ELSE '' END,
    coalesce((SELECT ' WITH (' || string_agg(format('%I=%L', split_part(o, '=', 1), split_part(o, '=', 2)), ', ') || ')'
        FROM unnest(reloptions) AS o), '')
    FROM pg_class WHERE relkind IN ('r', 'S') AND (relpersistence = 'u' OR reloptions IS NOT NULL)"""
"""For tables and sequences that have any: the word after CREATE, and the clause with the storage parameters."""
_COLLATE: Final = """(SELECT format(' COLLATE %s.%I', collnamespace::regnamespace, collname)
    FROM pg_collation AS own JOIN pg_type AS plain ON own.oid <> plain.typcollation
    WHERE own.oid = {} AND plain.oid = {})"""
"""The clause for a collation and a type, or NULL if the type has this collation anyway."""
_COLUMN_TYPE: Final = f"concat(format_type(atttypid, atttypmod), {_COLLATE.format('attcollation', 'atttypid')})"
_COLUMNS: Final = f"""SELECT attrelid::text, quote_ident(attname), {_COLUMN_TYPE},
    CASE WHEN attnotnull AND (attrelid, attnum) NOT IN (
        SELECT conrelid, conkey[1] FROM pg_constraint WHERE contype = 'n' AND NOT convalidated
    ) THEN ' NOT NULL' ELSE '' END, attidentity, attgenerated,
    coalesce(pg_get_expr(adbin, adrelid), '')
    FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
    WHERE attnum > 0 AND NOT attisdropped ORDER BY attrelid, attnum"""
_CONSTRAINTS: Final = """SELECT conrelid::text, quote_ident(conname), contype, pg_get_constraintdef(oid)
    FROM pg_constraint WHERE conislocal OR (contype <> 'f' AND pg_get_constraintdef(oid) NOT LIKE '% NOT VALID')
    ORDER BY contype = 'p' DESC, conname"""
_INDEXES: Final = """SELECT indrelid::text, pg_get_indexdef(indexrelid) FROM pg_index
    WHERE NOT EXISTS (SELECT 1 FROM pg_constraint WHERE conindid = indexrelid AND contype IN ('p', 'u', 'x'))
    ORDER BY indexrelid"""
_PARTITION_KEYS: Final = "SELECT partrelid::text, pg_get_partkeydef(partrelid) FROM pg_partitioned_table"
_PARTITIONS: Final = """SELECT inhrelid::text, format('ALTER TABLE %s ATTACH PARTITION %s %s', inhparent::regclass,
        inhrelid::regclass, pg_get_expr(relpartbound, oid))
    FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE relkind IN ('r', 'p') ORDER BY oid"""
_INDEX_PARTITIONS: Final = """SELECT indrelid::text,
        format('ALTER INDEX %s ATTACH PARTITION %s', inhparent::regclass, inhrelid::regclass)
    FROM pg_inherits JOIN pg_index ON indexrelid = inhrelid
    WHERE NOT EXISTS (SELECT 1 FROM pg_constraint WHERE conindid = inhparent AND contype <> 'f') ORDER BY inhrelid"""
_SCHEMAS: Final = f"""SELECT format('CREATE SCHEMA %I', nspname) FROM pg_namespace
    WHERE nspname !~ '^pg_' AND nspname NOT IN ('public', 'information_schema') AND oid NOT IN {IN_EXTENSION}
    ORDER BY 1"""
_ADDITIONS: Final = (
    """SELECT format('CREATE EXTENSION IF NOT EXISTS %I SCHEMA %s', extname, extnamespace::regnamespace)
    FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY oid""",
    f"""SELECT format('CREATE TEXT SEARCH DICTIONARY %s (TEMPLATE = %s.%I%s)', d.oid::regdictionary,
        tmplnamespace::regnamespace, tmplname, ', ' || dictinitoption)
    FROM pg_ts_dict AS d JOIN pg_ts_template AS t ON t.oid = dicttemplate
    WHERE dictnamespace <> 'pg_catalog'::regnamespace AND d.oid NOT IN {IN_EXTENSION} ORDER BY d.oid""",
    """SELECT format('CREATE TEXT SEARCH CONFIGURATION %s (PARSER = "default")', oid::regconfig)
    FROM pg_ts_config WHERE cfgnamespace <> 'pg_catalog'::regnamespace ORDER BY oid""",
    """SELECT format('ALTER TEXT SEARCH CONFIGURATION %s ADD MAPPING FOR %I WITH %s', mapcfg::regconfig, alias,
        string_agg(mapdict::regdictionary::text, ', ' ORDER BY mapseqno))
    FROM pg_ts_config_map JOIN pg_ts_config ON oid = mapcfg JOIN ts_token_type('default') ON tokid = maptokentype
    WHERE cfgnamespace <> 'pg_catalog'::regnamespace GROUP BY mapcfg, alias ORDER BY mapcfg, alias""",
)
"""Extensions and text search objects."""
_COLLATIONS: Final = """SELECT format('CREATE COLLATION %s.%I (PROVIDER = %s, %s, DETERMINISTIC = %s)',
        collnamespace::regnamespace, collname,
        CASE collprovider WHEN 'i' THEN 'icu' WHEN 'c' THEN 'libc' ELSE 'builtin' END,
        CASE WHEN collctype <> collcollate THEN format('LC_COLLATE = %L, LC_CTYPE = %L', collcollate, collctype)
            ELSE format('LOCALE = %L', coalesce(colllocale, collcollate)) END,
        collisdeterministic::text)
    FROM pg_collation WHERE collnamespace <> 'pg_catalog'::regnamespace ORDER BY oid"""
_ENUMS: Final = """SELECT format('CREATE TYPE %I.%I AS ENUM (%s)', nspname, typname,
        (SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = typnamespace WHERE typtype = 'e' ORDER BY 1"""
_RANGES: Final = """SELECT format('CREATE TYPE %s AS RANGE (SUBTYPE = %s, MULTIRANGE_TYPE_NAME = %s)',
        rngtypid::regtype, rngsubtype::regtype, rngmultitypid::regtype)
    FROM pg_range WHERE rngtypid >= 16384 ORDER BY rngtypid"""
_OPERATORS: Final = """SELECT oid::text, concat(format('CREATE OPERATOR %s.%s (FUNCTION = %s, RIGHTARG = %s',
        oprnamespace::regnamespace, oprname, oprcode, oprright::regtype),
        ', LEFTARG = ' || nullif(oprleft, 0)::regtype, ')')
    FROM pg_operator WHERE oid >= 16384 ORDER BY oid"""
_CASTS: Final = """SELECT oid::text, concat(
        format('CREATE CAST (%s AS %s) WITH ', castsource::regtype, casttarget::regtype),
        CASE castmethod WHEN 'f' THEN 'FUNCTION ' || castfunc::regprocedure ELSE 'INOUT' END,
        CASE castcontext WHEN 'i' THEN ' AS IMPLICIT' WHEN 'a' THEN ' AS ASSIGNMENT' END)
    FROM pg_cast WHERE oid >= 16384 ORDER BY oid"""
_DOMAINS: Final = f"""SELECT t.oid::text, concat(format('CREATE DOMAIN %I.%I AS ', nspname, typname),
        format_type(typbasetype, typtypmod), {_COLLATE.format("t.typcollation", "t.typbasetype")},
        ' DEFAULT ' || typdefault,
        (SELECT string_agg(concat(' CONSTRAINT ' || quote_ident(nullif(conname, typname || '_not_null')), ' ',
                pg_get_constraintdef(c.oid)), '' ORDER BY contype DESC, conname)
            FROM pg_constraint AS c WHERE contypid = t.oid))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = typnamespace WHERE typtype = 'd' ORDER BY t.oid"""
_COMPOSITES: Final = f"""SELECT t.oid::text, format('CREATE TYPE %s AS (%s)', t.oid::regtype,
        (SELECT string_agg(format('%I %s', attname, {_COLUMN_TYPE}), ', ' ORDER BY attnum)
            FROM pg_attribute WHERE attrelid = typrelid AND NOT attisdropped))
    FROM pg_type AS t JOIN pg_class AS c ON c.oid = typrelid
    WHERE relkind = 'c' AND relpersistence <> 't' ORDER BY t.oid"""
_ROUTINES: Final = f"""SELECT p.oid::text, rtrim(pg_get_functiondef(p.oid), chr(10))
        || CASE WHEN {BEGINS_CLOSED}
            THEN format(';%sREVOKE ALL ON ROUTINE %s FROM PUBLIC', chr(10), p.oid::regprocedure) ELSE '' END
    FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = pronamespace
    WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' AND {IS_EXPORTED_ROUTINE} ORDER BY p.oid"""
_BOUND_BODIES: Final = "SELECT oid::text, pg_get_function_sqlbody(oid) FROM pg_proc WHERE prosqlbody IS NOT NULL"
_TRIGGERS: Final = """SELECT tgrelid::text, pg_get_triggerdef(oid) || CASE WHEN tgenabled = 'O' THEN '' ELSE
        format(';%sALTER TABLE %s %s TRIGGER %I', chr(10), tgrelid::regclass,
            CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END, tgname) END
    FROM pg_trigger WHERE tgparentid = 0 ORDER BY oid"""
_NEEDED: Final = """SELECT coalesce(adrelid, ev_class, nullif(conrelid, 0), contypid, objid)::text,
        coalesce(rows_of.oid, nullif(typelem, 0), refobjid)::text
    FROM pg_depend LEFT JOIN pg_attrdef AS d ON d.oid = objid AND classid = 'pg_attrdef'::regclass
    LEFT JOIN pg_rewrite AS r ON r.oid = objid AND classid = 'pg_rewrite'::regclass
    LEFT JOIN pg_constraint AS c ON c.oid = objid AND classid = 'pg_constraint'::regclass
    LEFT JOIN pg_type AS t ON t.oid = refobjid AND refclassid = 'pg_type'::regclass AND typtype = 'b'
    LEFT JOIN pg_class AS rows_of ON reltype = coalesce(nullif(typelem, 0), refobjid)
        AND refclassid = 'pg_type'::regclass AND relkind <> 'c'
    WHERE contype IS DISTINCT FROM 'f'"""
"""Pairs of oids: the CREATE of the first object names the second. A table or view stands for its row type."""
_VIEW: Final = """SELECT concat('WITH (' || array_to_string(reloptions, ', ') || ') ', 'AS', pg_get_viewdef(oid))
    FROM pg_class WHERE oid = ?::oid"""
_POPULATED: Final = "SELECT oid::text FROM pg_class WHERE relkind = 'm' AND relispopulated"
_VIEW_DEFAULTS: Final = """SELECT adrelid::text, format('ALTER VIEW %s ALTER COLUMN %I SET DEFAULT %s',
        adrelid::regclass,
        attname, pg_get_expr(adbin, adrelid))
    FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum JOIN pg_class AS c ON c.oid = adrelid
    WHERE relkind = 'v' ORDER BY 2"""
_POLICIES: Final = """SELECT format('%I.%I', schemaname, tablename)::regclass::oid::text,
        concat(format('CREATE POLICY %I ON %I.%I AS %s FOR %s TO ', policyname, schemaname, tablename, permissive, cmd),
            (SELECT string_agg(quote_ident(role), ', ') FROM unnest(roles) AS role),
            ' USING (' || qual || ')', ' WITH CHECK (' || with_check || ')')
    FROM pg_policies ORDER BY 2"""
_ROW_SECURITY: Final = """SELECT oid::text, format('ALTER TABLE %s %s ROW LEVEL SECURITY', oid::regclass, word)
    FROM pg_class, (VALUES ('ENABLE'), ('FORCE')) AS words (word)
    WHERE CASE word WHEN 'ENABLE' THEN relrowsecurity ELSE relforcerowsecurity END ORDER BY 2"""
_COMMENTS: Final = f"""SELECT format('COMMENT ON %s %s IS %L',
        upper(regexp_replace(type, '.* (column|constraint)', '\\1')),
        CASE type WHEN 'domain constraint' THEN regexp_replace(identity, '^(("[^"]*")+|\\S+) on ', '\\1 ON DOMAIN ')
            ELSE identity END, description)
    FROM (SELECT * FROM pg_description WHERE objoid >= 16384 AND objoid NOT IN {IN_EXTENSION}
        AND classoid::regclass::text !~ 'largeobject|statistic|publication|subscription|extension' OFFSET 0
    ) AS exported, pg_identify_object(classoid, objoid, objsubid)
    WHERE identity !~ '(^| on )pg_temp' ORDER BY 1"""
_SEQUENCES: Final = """SELECT seqrelid::text, format_type(seqtypid, NULL),
        format('START %s INCREMENT %s MINVALUE %s MAXVALUE %s%s', seqstart, seqincrement, seqmin, seqmax,
            CASE WHEN seqcycle THEN ' CYCLE' END),
        coalesce(deptype, ''), refobjid::regclass::text || '.' || quote_ident(attname)
    FROM pg_sequence LEFT JOIN pg_depend ON objid = seqrelid AND classid = 'pg_class'::regclass AND refobjsubid > 0
    LEFT JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid ORDER BY seqrelid::regclass::text"""
_DEFAULTS: Final = """SELECT format('ALTER DATABASE %I SET %I = %s', datname, name,
        CASE WHEN name = 'search_path' THEN value ELSE quote_literal(value) END)
    FROM pg_db_role_setting JOIN pg_database AS d ON d.oid = setdatabase, unnest(setconfig) AS entry,
        split_part(entry, '=', 1) AS name, substr(entry, length(name) + 2) AS value
    WHERE setrole = 0 AND datname = current_database() AND name <> 'mynode.stemmers'"""
_HAS_OLDER_STEMS: Final = """WITH RECURSIVE holder (oid) AS (
        SELECT unnest(ARRAY['tsvector'::regtype::oid, 'tsquery'::regtype::oid])
        UNION SELECT t.oid FROM pg_type AS t LEFT JOIN pg_attribute ON attrelid = typrelid
        JOIN holder ON holder.oid IN (typelem, typbasetype, CASE WHEN attgenerated = '' THEN atttypid END))
    SELECT relname::text FROM pg_class JOIN holder ON holder.oid = reltype
    WHERE relkind = 'r' AND ts_lexize('pg_catalog.english_stem', 'added') <> '{add}' LIMIT 1"""
"""Generated columns and indexes are computed again, so only other values need the stemmers that they were made with."""
_KEEP_STEMMERS: Final = """DO $$BEGIN
    EXECUTE format('ALTER DATABASE %I SET mynode.stemmers = 15', current_database());
EXCEPTION WHEN object_not_in_prerequisite_state OR insufficient_privilege THEN
    RAISE WARNING 'searches may miss words until the stored tsvector values are computed again: %', SQLERRM;
END$$"""
_OBJECT_ACCESS: Final = (
    """SELECT coalesce(quote_ident(rolname), 'PUBLIC'), format('GRANT %s ON LARGE OBJECT %s TO %s%s', privilege_type,
        m.oid, coalesce(quote_ident(rolname), 'PUBLIC'), CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
    FROM pg_largeobject_metadata AS m CROSS JOIN aclexplode(lomacl) LEFT JOIN pg_roles AS r ON r.oid = grantee
    AS OF SYSTEM TIME {} WHERE grantee <> lomowner""",
    """SELECT quote_ident(rolname), format('ALTER LARGE OBJECT %s OWNER TO %I', m.oid, rolname)
    FROM pg_largeobject_metadata AS m JOIN pg_roles AS r ON r.oid = lomowner
    AS OF SYSTEM TIME {} WHERE lomowner <> 10""",
)
"""Roles, and the statements that give them large objects. Those of the first superuser go to whoever loads them."""
_IF_POSSIBLE: Final = """BEGIN
    {};
EXCEPTION WHEN undefined_object OR insufficient_privilege THEN
    RAISE WARNING 'large objects lack an owner or a privilege: %', SQLERRM;
END"""
"""The export has no roles, and must also load where they do not exist."""


class _Table(Frozen):
    name: str
    """Quoted for SQL."""
    columns: list[str]
    """The columns that are not generated."""
    create: str
    after: list[str]
    """Statements to run after all tables are filled."""


class _Schema(Frozen):
    before: list[str]
    tables: list[_Table]
    after: list[str]
    defaults: list[str]
    """ALTER DATABASE statements. The script does not run them, because it may be loaded into another database."""
    version: Version


def export(
    target: str, database: str, path: Path | None, kind: Literal["sql", "csv"], *, for_spreadsheet: bool = False
) -> int:
    """Write a database to the file `path`, or to standard output; as CSV, to a new directory. Returns the exit code.

    Raises:
        ConfigError: `path` exists already, or is missing for CSV.
        MyNodeError: the errors of the client.
    """
    log_warnings_only()
    if path is not None and path.exists():
        raise ConfigError(f"{path} exists already")
    if kind == "csv" and path is None:
        raise ConfigError("CSV needs a directory", hint="Add --output DIR.")
    formulas = Formulas(escapes=for_spreadsheet)
    if path is None:
        trio.run(_export, target, database, None, kind, formulas)
    else:
        with TemporaryDirectory(prefix=f"{path.name}.unfinished-", dir=path.parent) as draft:
            trio.run(_export, target, database, Path(draft, path.name), kind, formulas)
            durable.publish(Path(draft, path.name), path)
    if (warning := formulas.warning()) is not None:
        sys.stderr.write(f"{warning}\n")
    return EXIT_DONE


async def _export(target: str, database: str, path: Path | None, kind: str, formulas: Formulas) -> None:
    async with connect(target) as client, own_session(client, database, _SETTINGS) as session:
        await answering_nodes(client, _CONTACT_S)
        await session.execute(STAY_SUPERUSER)
        schema = await _read_schema(session)
        progress = Progress("exported")
        if kind == "csv" and path is not None:
            await trio.Path(path).mkdir(parents=True)
            for table in schema.tables:
                name = table.name.removeprefix("public.")
                file_name = name.replace('"', "").replace("/", "%2F")  # A name must not escape the directory.
                with (path / f"{file_name}.csv").open("xb") as file:
                    await _write_csv(session, table, schema.version, file, progress, formulas)
        else:
            with ExitStack() as opened:
                script: BinaryIO = sys.stdout.buffer if path is None else opened.enter_context(path.open("wb"))
                await _write_sql(session, schema, script, progress)
        progress.end()


async def _write_csv(
    session: Session, table: _Table, version: Version, file: BinaryIO, progress: Progress, formulas: Formulas
) -> None:
    options = _options("CSV HEADER")
    is_first = True
    async for columns, rows in _rows(session, table, version):
        writer = RowWriter(options, columns, formulas)
        data = (writer.first if is_first else b"") + writer.data(rows)
        is_first = False
        file.write(data)
        progress.add(len(rows), len(data))


async def _write_sql(session: Session, schema: _Schema, file: BinaryIO, progress: Progress) -> None:
    def write(statements: Iterable[str]) -> None:
        file.writelines(f"{statement};\n".encode() for statement in statements)

    write([_NO_PATH, *schema.before, _USUAL_PATH])
    options = _options("")
    for table in schema.tables:
        names = f" ({', '.join(table.columns)})" if table.columns else ""
        begin = f"COPY {table.name}{names} FROM stdin;\n".encode()
        size = 0
        async for columns, rows in _rows(session, table, schema.version):
            if not rows:
                continue
            data = RowWriter(options, columns, Formulas()).data(rows)
            if size > _COPY_BYTES:
                file.write(b"\\.\n")
                size = 0
            file.write(data if size else begin + data)
            size += len(data)
            progress.add(len(rows), len(data))
        if size:
            file.write(b"\\.\n")
    write([_NO_PATH])
    await _write_large_objects(session, schema.version, write)
    write([*schema.after, "RESET search_path"])
    if schema.defaults:
        file.write(b"-- The database has these stored defaults. To restore them, remove the dashes.\n")
        write("-- " + re.sub(r"\r|\n", "\n-- ", statement) for statement in schema.defaults)
    file.flush()


async def _write_large_objects(session: Session, version: Version, write: Callable[[Iterable[str]], None]) -> None:
    """Most objects are short, so the first piece of all of them comes from one query."""
    source = f"FROM pg_largeobject_metadata AS OF SYSTEM TIME {version}"
    longer: list[Value] = []
    query = checked(f"SELECT oid, encode(lo_get(oid, 0, {_FIRST_PIECE_BYTES}), 'hex') {source}", ())
    async with session.stream_within(Limit(trio.current_time() + _TIMEOUT_S), query) as batches:
        async for rows in batches:
            write(f"SELECT lo_from_bytea({oid!s}, decode('{data!s}', 'hex'))" for oid, data in rows)
            longer += [oid for oid, data in rows if len(str(data)) == 2 * _FIRST_PIECE_BYTES]
    for oid in longer:
        for offset in count(_FIRST_PIECE_BYTES, _PIECE_BYTES):
            piece = f"SELECT encode(lo_get(oid, ?, {_PIECE_BYTES}), 'hex') {source} WHERE oid = ?"
            ((data,),) = (await session.execute(piece, (offset, oid))).rows
            if not data:
                break
            write([f"SELECT lo_put({oid!s}, {offset}, decode('{data!s}', 'hex'))"])
    for access in _OBJECT_ACCESS:
        query = checked(access.format(version), ())
        async with session.stream_within(Limit(trio.current_time() + _TIMEOUT_S), query) as batches:
            async for rows in batches:
                by_role: defaultdict[str, list[str]] = defaultdict(list)
                for role, statement in rows:
                    by_role[str(role)].append(str(statement))
                write("DO " + _literal(_IF_POSSIBLE.format(";\n    ".join(each))) for each in by_role.values())


def _options(text: str) -> ast.CopyOptions:
    copy = copy_statement(f"COPY t TO STDOUT {text}")
    assert copy is not None
    return copy.options


async def _rows(
    session: Session, table: _Table, version: Version
) -> AsyncIterator[tuple[tuple[ColumnInfo, ...], list[Row]]]:
    """The rows of the table in batches; at least one batch, perhaps empty."""
    query = f"SELECT {', '.join(table.columns)} FROM {table.name} AS OF SYSTEM TIME {version}"
    async with session.stream_within(Limit(trio.current_time() + _TIMEOUT_S), checked(query, ())) as batches:
        yield batches.columns, []
        async for rows in batches:
            yield batches.columns, rows


# --- the schema ------------------------------------------------------------------------------------------------------


async def _read_schema(session: Session) -> _Schema:
    async with session.transaction(read_only=True):

        async def texts(query: str, *parameters: str) -> list[tuple[str, ...]]:
            """The rows of a query that returns only texts."""
            return [tuple(map(str, row)) for row in (await session.execute(query, parameters)).rows]

        version = (await session.execute("SELECT 1")).version
        relations = await texts(_RELATIONS)
        columns, constraints, indexes = [await texts(query) for query in (_COLUMNS, _CONSTRAINTS, _INDEXES)]
        before = [
            row[0] for query in (_SCHEMAS, *_ADDITIONS, _COLLATIONS, _ENUMS, _RANGES) for row in await texts(query)
        ]
        if await texts(_HAS_OLDER_STEMS):
            before.insert(0, _KEEP_STEMMERS)
        defaults = [row[0] for row in await texts(_DEFAULTS)]
        names = {oid: name for oid, name, _ in relations}
        materialized = {oid for oid, _, kind in relations if kind == "m"}
        populated = {oid for (oid,) in await texts(_POPULATED)}
        after = [create for oid, create in indexes if oid in names.keys() - materialized]
        after += [attach for oid, attach in await texts(_INDEX_PARTITIONS) if oid in names]
        partitions = [attach for oid, attach in await texts(_PARTITIONS) if oid in names]
        keys = {oid: f" PARTITION BY {key}" for oid, key in await texts(_PARTITION_KEYS)}
        storage = defaultdict(lambda: ("", ""), {oid: (word, clause) for oid, word, clause in await texts(_STORAGE)})
        identities: dict[str, str] = {}
        for oid, type_name, options, dependence, column in await texts(_SEQUENCES):
            if (name := names.get(oid)) is None:
                continue
            if dependence == "i":
                identities[column] = f"SEQUENCE NAME {name} {options}"
            else:
                before.append(f"CREATE {storage[oid][0]}SEQUENCE {name} AS {type_name} {options}")
            if dependence == "a":
                after.append(f"ALTER SEQUENCE {name} OWNED BY {column}")
        of_extensions = await texts(_OF_EXTENSIONS)
        for name in sorted(name for _, name, kind in (*relations, *of_extensions) if kind == "S"):
            ((last, is_called),) = await texts(f"SELECT last_value, is_called::text FROM {name}")
            after.append(f"SELECT setval({_literal(name)}, {last}, {is_called})")
        first = (_OPERATORS, _CASTS, _DOMAINS, _COMPOSITES)  # Quoted bodies can use them unnoticed.
        creates = {oid: create for query in first for oid, create in await texts(query)}
        if routines := {row[0]: row[1] for row in await texts(_ROUTINES)}:
            before.append("SET check_function_bodies = off")  # A body can name tables that come later.
        triggers = [create for oid, create in await texts(_TRIGGERS) if oid in names]
        last_queries = (_VIEW_DEFAULTS, _POLICIES, _ROW_SECURITY)
        triggers += [create for query in last_queries for oid, create in await texts(query) if oid in names]
        comments, access = [row[0] for row in await texts(_COMMENTS)], await access_statements(texts)
        needed: defaultdict[str, list[str]] = defaultdict(list)
        for oid, other in await texts(_NEEDED):
            needed[oid].append(other)
        for oid, body in await texts(_BOUND_BODIES):
            if oid in routines and _needs(oid, oid, needed):  # It gets an empty body first.
                whole = f"{oid} with its body"
                routines[whole], routines[oid] = routines[oid], routines[oid].replace(body, "AS ''")
                needed[whole] = [oid, *needed[oid]]
                needed[oid] = [each for each in needed[oid] if not _needs(each, oid, needed)]
        views = {
            oid: _create_view(name, kind, (await texts(_VIEW, oid))[0][0])
            for oid, name, kind in relations
            if kind in ("v", "m")
        }
    tables = [
        _table(
            name,
            storage[oid],
            identities,
            [row[1:] for row in columns if row[0] == oid],
            [row[1:] for row in constraints if row[0] == oid],
        )
        for oid, name, kind in relations
        if kind in ("r", "p")
    ]
    oids = {name: oid for oid, name in names.items()}
    creates |= routines | {oids[table.name]: table.create + keys.get(oids[table.name], "") for table in tables}
    waiting = creates | views
    before += (*_in_order(creates, waiting, needed), *partitions)
    after += [statement for table in tables for statement in table.after]
    tables = [table for table in tables if oids[table.name] not in keys]  # Their partitions have the rows.
    for oid, name, _ in (each for each in of_extensions if each[2] == "r"):
        tables.append(_Table(name, [row[1] for row in columns if row[0] == oid], "", []))
    after += _in_order(views, waiting, needed)
    after += [create for oid, create in indexes if oid in materialized]
    after += (*triggers, *comments, *access)  # A materialized view is filled by its owner, under its policies.
    refreshes = {oid: f"REFRESH MATERIALIZED VIEW {names[oid]}" if oid in populated else "" for oid in views}
    if filling := list(filter(None, _in_order(views, refreshes, needed))):
        after += (_USUAL_PATH, *filling, _NO_PATH)
    return _Schema(before, tables, after, defaults, version)


def _create_view(name: str, kind: str, definition: str) -> str:
    text = f"VIEW {name} {definition.rstrip(';')}"
    return f"CREATE {text}" if kind == "v" else f"CREATE MATERIALIZED {text}\n  WITH NO DATA"


def _table(
    name: str,
    storage: tuple[str, str],
    identities: dict[str, str],
    columns: list[tuple[str, ...]],
    constraints: list[tuple[str, ...]],
) -> _Table:
    parts, after = [], []
    bare = name.rpartition(".")[2].strip('"')
    usual = {(f"{bare}_{column.strip('"')}_not_null", "n", f"NOT NULL {column}") for column, *_ in columns}
    constraints = [each for each in constraints if (each[0].strip('"'), *each[1:]) not in usual]
    named = {
        text.removesuffix(" NOT VALID").removesuffix(" NO INHERIT") for _, kind, text in constraints if kind == "n"
    }
    for column, type_name, not_null, identity, generated, default in columns:
        value = f" DEFAULT {default}" if default else ""
        if generated:
            value = f" GENERATED ALWAYS AS ({default}) {'VIRTUAL' if generated == 'v' else 'STORED'}"
        if identity and f"{name}.{column}" in identities:  # A partition gets its parent's when it is attached.
            value = f" GENERATED {'ALWAYS' if identity == 'a' else 'BY DEFAULT'} AS IDENTITY"
            value += f"\n        ({identities[f'{name}.{column}']})"
        parts.append(f"{column} {type_name}{value}{'' if f'NOT NULL {column}' in named else not_null}")
    for constraint, kind, definition in constraints:
        if kind == "f" or definition.endswith(" NOT VALID"):
            after.append(f"ALTER TABLE {name} ADD CONSTRAINT {constraint} {definition}")
        elif kind in ("p", "u", "x", "c", "n"):
            parts.append(f"CONSTRAINT {constraint} {definition}")
    create = f"CREATE {storage[0]}TABLE {name} (" + ",".join(f"\n    {part}" for part in parts) + f"\n){storage[1]}"
    copied = [column for column, _, _, _, generated, _ in columns if not generated]
    return _Table(name, copied, create, after)


def _literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def _needs(first: str, other: str, needed: Mapping[str, list[str]]) -> bool:
    """Whether one object needs another, directly or not."""
    reached = list(needed.get(first, ()))
    for each in reached:  # The list grows during the loop.
        reached += [new for new in needed.get(each, ()) if new not in reached]
    return other in reached


def _in_order(oids: Iterable[str], waiting: dict[str, str], needed: Mapping[str, list[str]]) -> list[str]:
    """The CREATE statements of these objects, each after those that it needs. They are taken out of `waiting`."""
    created: list[str] = []
    for oid in oids:
        if oid in waiting:
            create = waiting.pop(oid)
            created += (*_in_order(needed.get(oid, ()), waiting, needed), create)
    return created
