-- Expressions of constants follow a setting that a routine changes while they are in use.
create function use(name text, value text) returns text language plpgsql as $$ begin return set_config(name, value, false); end $$;
create function use_in_sql(value text) returns text language sql as $$ select set_config('timezone', value, false) $$;
create function tokyo() returns int language plpgsql as $$ begin set timezone = 'Asia/Tokyo'; return 1; end $$;
create table zone(id int primary key, name text);
insert into zone values (1, 'Asia/Tokyo'), (2, 'America/New_York'), (3, 'UTC');
select use('timezone', 'Asia/Tokyo'), to_char(timestamptz '2030-01-01 00:00+00', 'YYYY-MM-DD HH24');
--> [Asia/Tokyo|2030-01-01 09]
select use_in_sql('UTC'), timestamptz '2030-01-01 00:00+00'::text, timestamptz '2030-01-01 00:00'::text;
--> [UTC|2030-01-01 00:00:00+00|2029-12-31 15:00:00+00]
select tokyo(), extract(hour from timestamptz '2030-01-01 00:00+00'), date '2030-01-01'::timestamptz = '2030-01-01 00:00+09', (timestamptz '2029-12-31 20:00+00')::date;
--> [1|9|t|2030-01-01]
set timezone = 'UTC';
select id, timestamptz '2030-01-01 00:00+00'::text, use('timezone', name), timestamptz '2030-01-01 00:00+00'::text from zone order by id;
--> [1|2030-01-01 00:00:00+00|Asia/Tokyo|2030-01-01 09:00:00+09]
--> [2|2030-01-01 09:00:00+09|America/New_York|2029-12-31 19:00:00-05]
--> [3|2029-12-31 19:00:00-05|UTC|2030-01-01 00:00:00+00]
select id, timestamptz '2030-01-01 00:00+00'::text, set_config('timezone', name, false) from zone order by id;
--> [1|2030-01-01 00:00:00+00|Asia/Tokyo]
--> [2|2030-01-01 09:00:00+09|America/New_York]
--> [3|2029-12-31 19:00:00-05|UTC]
select id, timestamptz '2030-01-01 00:00+00' || '', array[timestamptz '2030-01-01 00:00+00']::text, to_json(timestamptz '2030-01-01 00:00+00'), use('timezone', name) from zone order by id;
--> [1|2030-01-01 00:00:00+00|{"2030-01-01 00:00:00+00"}|"2030-01-01T00:00:00+00:00"|Asia/Tokyo]
--> [2|2030-01-01 09:00:00+09|{"2030-01-01 09:00:00+09"}|"2030-01-01T09:00:00+09:00"|America/New_York]
--> [3|2029-12-31 19:00:00-05|{"2029-12-31 19:00:00-05"}|"2029-12-31T19:00:00-05:00"|UTC]
select id, timestamp '2030-01-01' < timestamptz '2030-01-01 00:00+00', timestamp '2030-01-01' = timestamptz '2030-01-01 00:00+00', use('timezone', name) from zone order by id;
--> [1|f|t|Asia/Tokyo]
--> [2|t|f|America/New_York]
--> [3|f|f|UTC]
select id, '2030-01-01'::text::timestamptz at time zone 'UTC', date_trunc('day', timestamptz '2030-01-01 00:00+00') at time zone 'UTC', use('timezone', name) from zone order by id;
--> [1|2030-01-01 00:00:00|2030-01-01 00:00:00|Asia/Tokyo]
--> [2|2029-12-31 15:00:00|2029-12-31 15:00:00|America/New_York]
--> [3|2030-01-01 05:00:00|2029-12-31 05:00:00|UTC]
select id, concat(timestamptz '2030-01-01 00:00+00'), format('%s', timestamptz '2030-01-01 00:00+00'), quote_literal(timestamptz '2030-01-01 00:00+00'), row(timestamptz '2030-01-01 00:00+00')::text, use('timezone', name) from zone order by id;
--> [1|2030-01-01 00:00:00+00|2030-01-01 00:00:00+00|'2030-01-01 00:00:00+00'|("2030-01-01 00:00:00+00")|Asia/Tokyo]
--> [2|2030-01-01 09:00:00+09|2030-01-01 09:00:00+09|'2030-01-01 09:00:00+09'|("2030-01-01 09:00:00+09")|America/New_York]
--> [3|2029-12-31 19:00:00-05|2029-12-31 19:00:00-05|'2029-12-31 19:00:00-05'|("2029-12-31 19:00:00-05")|UTC]
select id, timestamptz '2030-01-01 00:00+00'::text from zone where use('timezone', name) is not null;
--> [1|2030-01-01 09:00:00+09]
--> [2|2029-12-31 19:00:00-05]
--> [3|2030-01-01 00:00:00+00]
select id, now()::text = timestamptz '2030-01-01 00:00+00'::text, right(now()::text, 3), use('timezone', name) from zone order by id;
--> [1|f|+00|Asia/Tokyo]
--> [2|f|+09|America/New_York]
--> [3|f|-05|UTC]
select id, (select timestamptz '2030-01-01 00:00+00'::text || zone.id), use('timezone', name) from zone order by id;
--> [1|2030-01-01 00:00:00+001|Asia/Tokyo]
--> [2|2030-01-01 09:00:00+092|America/New_York]
--> [3|2029-12-31 19:00:00-053|UTC]
select timestamptz '2030-01-01 00:00+00'::text from tokyo();
--> [2030-01-01 09:00:00+09]
with first as (select use('timezone', 'UTC')) select timestamptz '2030-01-01 00:00+00'::text from first;
--> [2030-01-01 00:00:00+00]
select timestamptz '2030-01-01 00:00+00'::text from zone order by use('timezone', 'UTC') limit 1;
--> [2030-01-01 00:00:00+00]
values (timestamptz '2030-01-01 00:00+00'::text), (use('timezone', 'Asia/Tokyo')), (timestamptz '2030-01-01 00:00+00'::text);
--> [2030-01-01 00:00:00+00]
--> [2030-01-01 09:00:00+09]
--> [Asia/Tokyo]
create view shown as select timestamptz '2030-01-01 00:00+00'::text as at;
select use('timezone', 'UTC'), at from shown;
--> [UTC|2030-01-01 00:00:00+00]
prepare later(timestamptz) as select use('timezone', 'Asia/Tokyo'), $1::text;
execute later('2030-01-01 00:00');
--> [Asia/Tokyo|2030-01-01 09:00:00+09]
set timezone = 'UTC';

-- Styles
select date '2030-02-01'::text, use('datestyle', 'SQL, DMY'), date '2030-02-01'::text, extract(month from '01/02/2030'::text::date);
--> [2030-02-01|SQL, DMY|01/02/2030|2]
reset datestyle;
select interval '1 day 2 hours'::text, use('intervalstyle', 'iso_8601'), interval '1 day 2 hours'::text;
--> [1 day 02:00:00|iso_8601|P1DT2H]
reset intervalstyle;
select bytea '\x41'::text, use('bytea_output', 'escape'), bytea '\x41'::text;
--> [\x41|escape|\x41]
reset bytea_output;
select float8 '0.123456789012345678'::text, use('extra_float_digits', '-10'), float8 '0.123456789012345678'::text;
--> [0.12345678901234568|-10|0.12345678901234568]
reset extra_float_digits;

-- Writes, defaults and triggers
create table log(id int, name text, at text default timestamptz '2030-01-01 00:00+00'::text);
insert into log(id, name) select id, use('timezone', name) from zone order by id returning *;
--> [1|Asia/Tokyo|2030-01-01 09:00:00+09]
--> [2|America/New_York|2029-12-31 19:00:00-05]
--> [3|UTC|2030-01-01 00:00:00+00]
update log set name = use('timezone', name), at = timestamptz '2031-01-01 00:00+00'::text returning *;
--> [1|Asia/Tokyo|2031-01-01 09:00:00+09]
--> [2|America/New_York|2030-12-31 19:00:00-05]
--> [3|UTC|2031-01-01 00:00:00+00]
create function enter() returns trigger language plpgsql as $$ begin perform set_config('timezone', new.name, false); return new; end $$;
create trigger enter before insert or update on log for each row execute function enter();
insert into log values (4, 'Asia/Tokyo', '') returning timestamptz '2030-01-01 00:00+00'::text;
--> [2030-01-01 09:00:00+09]

-- In routines
create function in_steps() returns text language plpgsql as $$ declare seen text := ''; z text; begin foreach z in array array['Asia/Tokyo', 'UTC'] loop z := use('timezone', z); seen := seen || timestamptz '2030-01-01 00:00+00'::text || ' '; end loop; return seen; end $$;
select in_steps();
--> [2030-01-01 09:00:00+09 2030-01-01 00:00:00+00 ]
create function at_once() returns text language plpgsql as $$ begin return use('timezone', 'Asia/Tokyo') || timestamptz '2030-01-01 00:00+00'::text; end $$;
select at_once();
--> [Asia/Tokyo2030-01-01 09:00:00+09]
create function hour() returns text stable language plpgsql as $$ begin return to_char(timestamptz '2030-01-01 00:00+00', 'HH24'); end $$;
create function hour_in_sql() returns text stable language sql as $$ select to_char(timestamptz '2030-01-01 00:00+00', 'HH24') $$;
select id, use('timezone', name), hour(), hour_in_sql() from zone order by id;
--> [1|Asia/Tokyo|09|09]
--> [2|America/New_York|19|19]
--> [3|UTC|00|00]
create function in_queries() returns text language plpgsql as $$ declare seen text := ''; z record; begin for z in select name from zone order by id loop perform use('timezone', z.name); seen := seen || (select timestamptz '2030-01-01 00:00+00'::text from zone limit 1) || ' '; end loop; return seen; end $$;
select in_queries();
--> [2030-01-01 09:00:00+09 2029-12-31 19:00:00-05 2030-01-01 00:00:00+00 ]
create function two_statements() returns text language sql as $$ select use('timezone', 'Asia/Tokyo'); select timestamptz '2030-01-01 00:00+00'::text $$;
select two_statements();
--> [2030-01-01 09:00:00+09]

-- Between the rows of a cursor
set timezone = 'UTC';
begin;
declare c cursor for select id, use('my.x', 'y'), timestamptz '2030-01-01 00:00+00'::text from zone order by id;
fetch c;
--> [1|y|2030-01-01 00:00:00+00]
set timezone = 'Asia/Tokyo';
fetch c;
--> [2|y|2030-01-01 09:00:00+09]
rollback;
