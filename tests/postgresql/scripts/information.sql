-- The information and administration functions.
create domain short as varchar(5);
create table t(id serial primary key, a short, n numeric(8,2) check (n > 0), b bit(3));
create index ti on t(n);
create view v as select a, id + 1 as x, id from t;
create view w as select id from v;
create schema s;
create table s.u(a int);
create type mood as enum ('calm');
create function f(int, text) returns int return 1;
create operator === (leftarg = int, rightarg = text, function = f);
create function tg() returns trigger language plpgsql as 'begin return new; end';
create trigger g before insert on t for each row execute function tg();
create policy p on t using (true);
create extension pg_stat_statements;
create function named(catalog regclass, id oid, n int default 0) returns text language sql as $$select concat_ws('; ', pg_describe_object(catalog, id, n), pg_identify_object(catalog, id, n))$$;

select named('pg_class', id::regclass, n) from (values ('t', 0), ('ti', 0), ('s.u', 1), ('v', 2), ('t_id_seq', 0)) as q(id, n);
--> [column a of table s.u; ("table column",s,u,s.u.a)]
--> [column x of view v; ("view column",public,v,public.v.x)]
--> [index ti; (index,public,ti,public.ti)]
--> [sequence t_id_seq; (sequence,public,t_id_seq,public.t_id_seq)]
--> [table t; (table,public,t,public.t)]
select named('pg_type', id::regtype) from unnest('{int,text[],short,mood,timestamptz,float8,bool}'::text[]) as id;
--> [type boolean; (type,pg_catalog,bool,boolean)]
--> [type double precision; (type,pg_catalog,float8,"double precision")]
--> [type integer; (type,pg_catalog,int4,integer)]
--> [type mood; (type,public,mood,public.mood)]
--> [type short; (type,public,short,public.short)]
--> [type text[]; (type,pg_catalog,_text,pg_catalog.text[])]
--> [type timestamp with time zone; (type,pg_catalog,timestamptz,"timestamp with time zone")]
select named('pg_proc', 'f'::regproc), named('pg_class', 1), named('pg_namespace', 2200), named('pg_opclass', 1978);
--> [function f(integer,text); (function,public,,"public.f(integer,pg_catalog.text)")|(relation,,,)|schema public; (schema,,public,public)|operator class int4_ops for access method btree; ("operator class",pg_catalog,int4_ops,"pg_catalog.int4_ops USING btree")]
select named('pg_constraint', oid) from pg_constraint where conname = 't_n_check';
--> [constraint t_n_check on table t; ("table constraint",public,,"t_n_check on public.t")]
select named('pg_attrdef', oid) from pg_attrdef union all select named('pg_trigger', oid) from pg_trigger union all select named('pg_policy', oid) from pg_policy;
--> [default value for column id of table t; ("default value",,,"for public.t.id")]
--> [policy p on table t; (policy,,,"p on public.t")]
--> [trigger g on table t; (trigger,,,"g on public.t")]
select named('pg_rewrite', oid) from pg_rewrite where ev_class = 'v'::regclass union all select named('pg_operator', oid) from pg_operator where oprname = '===';
--> [operator ===(integer,text); (operator,public,,"public.===(integer,pg_catalog.text)")]
--> [rule _RETURN on view v; (rule,,,"""_RETURN"" on public.v")]
select named('pg_extension', oid) from pg_extension;
--> [extension pg_stat_statements; (extension,,pg_stat_statements,pg_stat_statements)]
--> [extension plpgsql; (extension,,plpgsql,plpgsql)]

-- What PostgREST asks.
select attname, information_schema._pg_char_max_length(information_schema._pg_truetypid(a.*, y.*), information_schema._pg_truetypmod(a.*, y.*)), information_schema._pg_numeric_scale(atttypid, atttypmod) from pg_attribute a join pg_type y on y.oid = atttypid where attrelid = 't'::regclass and attnum > 0;
--> [a|5|NULL]
--> [b|3|NULL]
--> [id|NULL|0]
--> [n|NULL|2]
select ev_class::regclass, m[1], m[2]::oid::regclass, m[3] from pg_rewrite, regexp_matches(ev_action::text, ':resno (\d+) [^{}]*:resorigtbl (\d+) :resorigcol (\d+)', 'g') as m where ev_class in ('v'::regclass, 'w'::regclass);
--> [v|1|t|2]
--> [v|2|-|0]
--> [v|3|t|1]
--> [w|1|v|3]
select 'xml'::regtype, 'point[]'::regtype, format_type(790, null), 'event_trigger'::regtype, null::pg_node_tree;
--> [xml|point[]|money|event_trigger|NULL]

select pg_basetype('short'), pg_basetype(1), to_regtypemod('numeric(5,2)'), to_regtypemod('nope'), to_regtypemod('short');
--> [character varying|NULL|327686|NULL|-1]
select to_regtypemod('numeric(5,');
--> ERROR 42601
select pg_size_bytes('1.5 kB'), pg_size_bytes(' -1e3 '), pg_size_bytes('1 PB');
--> [1536|-1000|1125899906842624]
select pg_size_bytes('1 x');
--> ERROR 22023
select pg_size_bytes('1e100');
--> ERROR 22003
select has_parameter_privilege('work_mem', 'set'), has_parameter_privilege('pg_monitor', 'work_mem', 'set, alter system'), has_tablespace_privilege('pg_default', 'create'), has_largeobject_privilege(1, 'select');
--> [t|f|t|NULL]
select has_parameter_privilege('work_mem', 'select');
--> ERROR 22023
select has_server_privilege('none', 'usage');
--> ERROR 42704
select makeaclitem(0, 3373, 'select, update', true), pg_get_acl('pg_class'::regclass, 't'::regclass, 0);
--> [=r*w*/pg_monitor|NULL]
select pg_indexam_has_property(403, 'can_order'), pg_index_has_property('ti', 'backward_scan'), pg_index_has_property('t', 'index_scan');
--> [t|t|NULL]
select pg_relation_filenode('v'), pg_filenode_relation(0, pg_relation_filenode('t')), pg_tablespace_size('pg_default') > 0;
--> [NULL|t|t]
select gin_clean_pending_list('ti');
--> ERROR 42809
select setting, vartype from pg_show_all_settings() where name in ('autovacuum_vacuum_threshold', 'autovacuum_vacuum_scale_factor');
--> [0.2|real]
--> [50|integer]
select default_version from pg_available_extensions() where name = 'citext';
--> [1.8]
select count(*) from pg_stat_get_backend_idset() as id where pg_stat_get_backend_pid(id) = pg_backend_pid();
--> [1]
set jit_optimize_above_cost = -1;
set jit_optimize_above_cost = -2;
--> ERROR 22023
explain (generic_plan, analyze) select 1;
--> ERROR 22023
explain (serialize) select 1;
--> ERROR 22023
analyze only t;

select '===(int,text)'::regoperator, '==='::regoper, '-(none,int)'::regoperator, to_regoper('+'), to_regoperator('+(text,text)'), '"C"'::regcollation, to_regcollation('nope');
--> [===(integer,text)|===|-(NONE,integer)|NULL|NULL|"C"|NULL]
select '+'::regoper;
--> ERROR 42725
select '+'::regoperator;
--> ERROR 22P02

-- Comments on what all databases share, and the role of the database's owner.
create role keeper;
comment on role keeper is 'keeps';
do $$begin execute format('comment on database %I is ''this one''', current_database()); end$$;
select shobj_description('keeper'::regrole, 'pg_authid'), shobj_description('keeper'::regrole, 'pg_database'), shobj_description(oid, 'pg_database') from pg_database where datname = current_database();
--> [keeps|NULL|this one]
grant select on t to pg_database_owner;
select has_table_privilege('keeper', 't', 'select');
--> [f]
set role keeper;
do $$begin execute format('comment on database %I is null', current_database()); end$$;
--> ERROR 42501
comment on role keeper is null;
--> ERROR 42501
reset role;
do $$begin execute format('alter database %I owner to keeper', current_database()); end$$;
select has_table_privilege('keeper', 't', 'select'), pg_has_role('keeper', 'pg_database_owner', 'member');
--> [t|t]

-- pgAdmin lists only databases with the oids of users' objects. PostgREST calls the function of a domain's cast itself.
select oid >= 16384 from pg_database where datname = current_database();
--> [t]
create function shown(short) returns json return to_json('hidden'::text);
create cast (short as json) with function shown(short) as implicit;
select castsource::regtype, castfunc::regproc from pg_cast where casttarget = 'json'::regtype and castcontext = 'i';
--> [short|shown]
select '1'::short::json, '1'::varchar::json, null::anyarray;
--> [1|1|NULL]
create function first_of(anyarray) returns anyelement language sql as 'select $1[1]';
select first_of(array[1, 2]) + 1;
--> [2]
select regexp_replace(pg_get_ruledef(oid) || pg_get_ruledef(oid, true), '\s+', ' ', 'g') from pg_rewrite where ev_class = 'w'::regclass;
--> [CREATE RULE "_RETURN" AS ON SELECT TO public.w DO INSTEAD SELECT id FROM v;CREATE RULE "_RETURN" AS ON SELECT TO w DO INSTEAD SELECT id FROM v;]
select pg_wal_lsn_diff(pg_lsn('0/10'), pg_lsn(1)), date('2027-01-02');
--> [15|2027-01-02]
