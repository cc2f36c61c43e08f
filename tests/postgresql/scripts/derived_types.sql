-- The whole types that expressions, aggregates and PL/pgSQL derive.
create extension hstore;
create extension citext;
create domain pos as int check (value>0);
create domain nm as numeric(6,2);
create domain vc as varchar(3);
create domain ts as timestamp(0);
create domain pp as pos;
create domain ia as int[];
create domain rl as real;
create domain jb as jsonb;
create domain hs as hstore;
create domain bo as bool;
create table t (id int primary key, p pos, n nm, v vc, s ts, q pp, a ia, r real, rr rl, j jb, h hs, b bo, c char(3), x numeric(5,1), y varchar(7), bt bit(3), iv interval(1), tm time(2), ci citext, cd cidr, sm smallint, o oid, na name);
insert into t values (1,1,1.5,'a','2020-01-01',2,'{1,2}',0.1,0.1,'{"a":1}','a=>1',true,'c',1,'y','101','1 s','10:00','Ci','10.0.0.0/8',1,1,'n');
create function ty(text) returns text language sql as $$ select string_agg(format_type(atttypid,atttypmod), ', ' order by attnum) from pg_attribute where attrelid=$1::regclass and attnum>0 $$;
create view v1 as select greatest(p,p) a, least(n,n) b, nullif(v,'x') c, case when b then x else x end d, coalesce(x,x) e, (select y) f, array[y] g, array[x,x] h, (array[x])[1] i, a[1] j, a[1:1] k, (select max(p) from t) l, -n m, +x n, j->'a' o, j['a'] p, not b q, y collate "C" r from t;
select ty('v1');
--> [pos, nm, text, numeric(5,1), numeric(5,1), character varying(7), character varying(7)[], numeric(5,1)[], numeric(5,1), integer, integer[], integer, numeric, numeric, jsonb, jsonb, boolean, character varying(7)]
create view v2 as select min(y) a, max(x) b, first_value(min(y)) over () c, array_agg(y) d, array_agg(p) e, mode() within group (order by p) f, percentile_disc(0.5) within group (order by x) g, max(ci) h, bit_and(bt) j, max(iv) k, max(na) l, max(v) m, max(o) n from t;
select ty('v2');
--> [text, numeric, text, character varying[], pos[], pos, numeric, citext, "bit", interval, text, text, oid]
create view v3 as select lag(p) over () a, lag(x) over () b, lag(p,1,p) over () c, lag(p,1,0) over () d, nth_value(v,1) over () e, unnest(array[p]) f, unnest(array[y]) g, unnest(a) h, (t).p i, (row(p,x)).f1 j, (row(p,x)).f2 k from t;
select ty('v3');
--> [pos, numeric, pos, integer, vc, pos, character varying, integer, pos, pos, numeric(5,1)]
create view v4 as select p,n,x,y,c,q from t union select p,n,x,y,c,p from t;
select ty('v4');
--> [pos, nm, numeric(5,1), character varying(7), character(3), integer]
create view v5 as select * from (select p,x,y,c from t) a full join (select p,x,y,c from t) b using (p,x,y,c);
select ty('v5');
--> [pos, numeric(5,1), character varying(7), character(3)]
create view v6 as with recursive r as (select p,x,y from t union select p,x,y from r) select * from r;
select ty('v6');
--> [pos, numeric(5,1), character varying(7)]
create view v7 as select * from (values (1::pos, 1::numeric(3,1), 'a'::char(2)), (2::pos, 2::numeric(3,1), 'b'::char(2))) v;
select ty('v7');
--> [pos, numeric(3,1), character(2)]
create view v8 as select * from json_to_record('{}') as x(a pos, b char(2), c numeric(3,1), d pos[]);
select ty('v8');
--> [pos, character(2), numeric(3,1), pos[]]
create table c1 as select current_timestamp(0) a, localtime(1) b, current_time(2) c, interval '1' day d, timestamp(1) '2020-01-01' e, b'10' f, 'a'::varchar g, null::char(2) h, current_schema l, bt||bt m, ~bt n, s + iv o, s at time zone 'UTC' p from t;
select ty('c1');
--> [timestamp(0) with time zone, time(1) without time zone, time(2) with time zone, interval day, timestamp(1) without time zone, "bit", character varying, character(2), name, bit varying, "bit", timestamp without time zone, timestamp with time zone]
create table c3 as select p,x,c from t group by rollup (p,x,c);
select ty('c3');
--> [pos, numeric(5,1), character(3)]
create table c4 as select distinct on (p) p,x,c from t order by p limit 1;
select ty('c4');
--> [pos, numeric(5,1), character(3)]
create table c5 as select array(select p from t) a, array_fill(p,'{1}') c, array_append(array[p],p) d, array[p]||array[p] e, a||a f, a||1 g, array_cat(array[y],array[y]) h, array_remove(a,1) i, array[p,1] k, array[p,q] l from t;
select ty('c5');
--> [pos[], pos[], pos[], pos[], integer[], integer[], character varying[], integer[], integer[], integer[]]
create table c6 as select abs(sm) a, sm+sm b, sm/sm c, r+r d, r*sm e, rr+rr f, abs(rr) g, round(r) h, coalesce(r,1) i, coalesce(r,1.5) j, greatest(r,sm) k, nullif(sm,1.5) l, sm<<1 m, sm%sm n, nullif(y,'a') o, nullif(y,c) p, nullif(c,y) q, coalesce(y,c) r, coalesce(c,y) s, coalesce(y,'a') t, coalesce(ci,y) u, coalesce(na,y) v, nullif(o,1) w, coalesce(cd,cd) y, case when b then cd else '1.1.1.1'::inet end z from t;
select ty('c6');
--> [smallint, smallint, smallint, real, double precision, real, real, double precision, real, real, real, numeric, smallint, smallint, text, bpchar, character(3), character varying, bpchar, character varying, character varying, name, oid, cidr, inet]
select r::text, array[r]::text, row(r)::text, to_json(array[r]), concat(r), format('%s %L',r,rr), r||'', quote_literal(r), quote_nullable(rr), array_to_string(array[r],','), to_jsonb(rr), json_build_array(r,rr), jsonb_build_object(r,rr), hstore(row(r)), r::numeric, r::float8, rr::numeric, string_agg(r::text,''), json_agg(r), json_object_agg(r,r), jsonb_agg(rr), jsonb_object_agg(c,c) from t group by r,rr;
--> [0.1|{0.1}|(0.1)|[0.1]|0.1|0.1 '0.1'|0.1|'0.1'|'0.1'|0.1|0.1|[0.1, 0.1]|{"0.1": 0.1}|"f1"=>"0.1"|0.1|0.10000000149011612|0.1|0.1|[0.1]|{ "0.1" : 0.1 }|[0.1]|{"c  ": "c  "}]
select cd::text, concat(cd), format('%s',cd), array['1.1.1.1/32'::cidr]::text, row('1.1.1.1/32'::cidr)::text, to_json('1.1.1.1/32'::cidr), concat('1.1.1.1/32'::cidr), '1.1.1.1/32'::cidr||'', quote_literal('1.1.1.1/32'::cidr), array_to_string(array['1.1.1.1/32'::cidr],''), '1.1.1.1'::inet||'', concat('1.1.1.1'::inet), quote_literal('1.1.1.1'::inet) from t;
--> [10.0.0.0/8|10.0.0.0/8|10.0.0.0/8|{1.1.1.1/32}|(1.1.1.1/32)|"1.1.1.1/32"|1.1.1.1/32|1.1.1.1/32|'1.1.1.1/32'|1.1.1.1/32|1.1.1.1/32|1.1.1.1|'1.1.1.1/32']
select concat(b), b||'', b::text, format('%s %L',b,b), quote_literal(b), array_to_string(array[b],''), to_json(b), to_json(j), to_json(h), to_jsonb(h), json_build_object('a',j,'b',h,'c',array[h],'d',row(j,h)), json_agg(h), jsonb_object_agg('a',h), to_json(o), to_json(bt), to_json(n), to_json(s), to_json(a), to_json(array[n]), to_json(ci) from t group by id;
--> [t|true|true|t 't'|'true'|t|true|{"a": 1}|{"a": "1"}|{"a": "1"}|{"a" : {"a": 1}, "b" : {"a": "1"}, "c" : [{"a": "1"}], "d" : {"f1":{"a": 1},"f2":{"a": "1"}}}|[{"a": "1"}]|{"a": {"a": "1"}}|"1"|"101"|1.50|"2020-01-01T00:00:00"|[1,2]|[1.50]|"Ci"]
select to_json(t), to_jsonb(t), t::text, hstore(t), array_to_json(array[t]) from t;
--> [{"id":1,"p":1,"n":1.50,"v":"a","s":"2020-01-01T00:00:00","q":2,"a":[1,2],"r":0.1,"rr":0.1,"j":{"a": 1},"h":{"a": "1"},"b":true,"c":"c  ","x":1.0,"y":"y","bt":"101","iv":"00:00:01","tm":"10:00:00","ci":"Ci","cd":"10.0.0.0/8","sm":1,"o":"1","na":"n"}|{"a": [1, 2], "b": true, "c": "c  ", "h": {"a": "1"}, "j": {"a": 1}, "n": 1.50, "o": "1", "p": 1, "q": 2, "r": 0.1, "s": "2020-01-01T00:00:00", "v": "a", "x": 1.0, "y": "y", "bt": "101", "cd": "10.0.0.0/8", "ci": "Ci", "id": 1, "iv": "00:00:01", "na": "n", "rr": 0.1, "sm": 1, "tm": "10:00:00"}|(1,1,1.50,a,"2020-01-01 00:00:00",2,"{1,2}",0.1,0.1,"{""a"": 1}","""a""=>""1""",t,"c  ",1.0,y,101,00:00:01,10:00:00,Ci,10.0.0.0/8,1,1,n)|"a"=>"{1,2}", "b"=>"t", "c"=>"c  ", "h"=>"\"a\"=>\"1\"", "j"=>"{\"a\": 1}", "n"=>"1.50", "o"=>"1", "p"=>"1", "q"=>"2", "r"=>"0.1", "s"=>"2020-01-01 00:00:00", "v"=>"a", "x"=>"1.0", "y"=>"y", "bt"=>"101", "cd"=>"10.0.0.0/8", "ci"=>"Ci", "id"=>"1", "iv"=>"00:00:01", "na"=>"n", "rr"=>"0.1", "sm"=>"1", "tm"=>"10:00:00"|[{"id":1,"p":1,"n":1.50,"v":"a","s":"2020-01-01T00:00:00","q":2,"a":[1,2],"r":0.1,"rr":0.1,"j":{"a": 1},"h":{"a": "1"},"b":true,"c":"c  ","x":1.0,"y":"y","bt":"101","iv":"00:00:01","tm":"10:00:00","ci":"Ci","cd":"10.0.0.0/8","sm":1,"o":"1","na":"n"}]]
select (t #= 'p=>0'::hstore).p from t;
--> ERROR 23514
select (populate_record(t,'v=>abcd')).v from t;
--> ERROR 22001
select (populate_record(t,'c=>z,x=>1.26')).c||'|', (populate_record(t,'x=>1.26')).x, concat((t #= 'c=>z').c,'|') from t;
--> [z||1.3|z  |]
select (jsonb_populate_record(t,'{"x":1.26,"n":1.239,"s":"2020-01-01 00:00:00.6","c":"k","tm":"10:00:00.126"}')).* from t;
--> [1|1|1.24|a|2020-01-01 00:00:01|2|{1,2}|0.1|0.1|{"a": 1}|"a"=>"1"|t|k  |1.3|y|101|00:00:01|10:00:00.13|Ci|10.0.0.0/8|1|1|n]
select * from json_to_recordset('[{"a":0}]') x(a pos);
--> ERROR 23514
select * from jsonb_to_record('{"a":[0]}') x(a pos[]);
--> ERROR 23514
select * from json_to_record('{"a":"abcd"}') x(a vc);
--> ERROR 22001
create function pe(anyelement) returns anyelement language plpgsql as $$ begin return $1 - 5; end $$;
select pe(p) from t;
--> ERROR 23514
create function pa(anyelement) returns anyarray language sql as 'select array[$1]';
select pg_typeof(pa(p)), pg_typeof(pa(y)), pg_typeof(pa(rr)), pa(r) from t;
--> [pos[]|character varying[]|rl[]|{0.1}]
create function pc(anycompatible, anycompatible) returns anycompatible language sql as 'select $1';
select pg_typeof(pc(p,p)), pg_typeof(pc(p,q)), pg_typeof(pc(p,1)), pg_typeof(pc(y,y)), pg_typeof(pc(y,'a')), pg_typeof(pc(c,y)) from t;
--> [pos|integer|integer|character varying|character varying|character]
create function tt(anyelement) returns text language plpgsql as $$ begin return pg_typeof($1)::text; end $$;
select tt(p), tt(y), tt(a), tt(na), tt(cd), tt(array[p]) from t;
--> [pos|character varying|ia|name|cidr|pos[]]
create function rs2() returns text language plpgsql as $$ declare z record; v t.p%type := 1; w t%rowtype; e pos; s text; begin select p, y into z from t; select * into w from t; s := concat_ws(',', pg_typeof(z.p), pg_typeof(z.y), pg_typeof(v), pg_typeof(w.q), pg_typeof(w)); foreach e in array array[1] loop s := s || pg_typeof(e); end loop; execute 'select pg_typeof($1)::text || $2' into s using v, s; return s; end $$;
select rs2();
--> [pospos,character varying,pos,pp,tpos]
create function ra() returns text language plpgsql as $$ declare w t; begin select * into w from t; raise exception '% % % % %|', w.r, w.cd, w.b, array[w.r], w.c; exception when others then return sqlerrm; end $$;
select ra();
--> [0.1 10.0.0.0/8 t {0.1} c  |]
create function rz() returns int language plpgsql as $$ declare z record; begin select p into z from t; z.p := -1; return z.p; end $$;
select rz();
--> ERROR 23514
create function ry() returns text language plpgsql as $$ declare z record; begin select x,c into z from t; z.x := 1.26; z.c := 'q'; return z::text; end $$;
select ry();
--> [(1.3,"q  ")]
create table tg (p pos, c char(3), r real);
create function tf() returns trigger language plpgsql as $$ begin insert into lg values (concat(pg_typeof(new.p), new.c, '|', new.r, to_json(new), new)); return new; end $$;
create table lg (s text);
create trigger a before insert on tg for each row execute function tf();
insert into tg values (1,'a',0.1);
table lg;
--> [posa  |0.1{"p":1,"c":"a  ","r":0.1}(1,"a  ",0.1)]
create function tf2() returns trigger language plpgsql as $$ begin insert into lg select concat(pg_typeof(p), c, '|', to_json(n)) from n; return null; end $$;
create trigger b after insert on tg referencing new table n for each statement execute function tf2();
delete from lg;
insert into tg values (1,'a',0.1);
table lg;
--> [posa  |0.1{"p":1,"c":"a  ","r":0.1}(1,"a  ",0.1)]
--> [posa  |{"p":1,"c":"a  ","r":0.1}]
insert into t (id,p,c) values (1,1,'e') on conflict (id) do update set y = concat(excluded.c,'|',left(pg_typeof(excluded.p)::text,3)) returning y;
--> [e  |pos]
merge into t using (select 1 i, 'm'::char(2) c, 1::pos p) s on id=i when matched then update set y=concat(s.c,'|',pg_typeof(s.p));
select y from t;
--> [m |pos]
create function pc2(anyelement, anyelement) returns anyelement strict language sql as 'select $1';
create aggregate fst(anyelement) (sfunc=pc2, stype=anyelement);
select pg_typeof(fst(p)), concat(fst(c),'|'), fst(r), pg_typeof(fst(y)) from t;
--> [pos|c  ||0.1|character varying]
select '[-1,2)'::rg;
--> ERROR 42704
create type rr as range (subtype=real);
select rr(0.1,0.2), to_json(rr(0.1,0.2)), array[rr(0.1,0.2)];
--> [[0.1,0.2)|"[0.1,0.2)"|{"[0.1,0.2)"}]
create function r1() returns text language plpgsql as $$ declare z record; a pos[] := '{1}'; begin z := (select t from t); z.x := 1.26; z.c := 'k'; raise exception '% % % %|', '1.1.1.1'::inet, z.x, z.c, z.c::text; exception when others then return sqlerrm; end $$;
select r1();
--> [1.1.1.1 1.3 k   k|]
create function r2() returns text language plpgsql as $$ declare a pos[] := '{1}'; begin a[1] := -1; return a; end $$;
select r2();
--> ERROR 23514
create function r3() returns text language plpgsql as $$ declare z record; s text := ''; begin for z in select y, x, array[x] a, a b from t loop z.y := 'abc'; z.a[1] := 1.26; z.b[2] := 7; s := z; z.y := 'abcdefghij'; end loop; return s; exception when others then return s || sqlerrm; end $$;
select r3();
--> [(abc,1.0,{1.3},"{1,7}")value too long for type character varying(7)]
create function r4(out a numeric, out b text, out c bpchar) returns setof record language plpgsql as $$ begin return query select x, y::text, t.c from t; end $$;
select r4();
--> [(1.0,"m |pos","c  ")]
create function r5() returns text language plpgsql as $$ declare a numeric; b numeric(5,1); d varchar(1); e char(3); begin select x, x, c into a, b, e from t; a := a + 0.001; select y into d from t; return concat(a,b,d,e,'|'); end $$;
select r5();
--> ERROR 22001
create aggregate fin(anyelement) (sfunc=pc2, stype=anyelement, finalfunc=pa);
select pg_typeof(fin(p)), pg_typeof(fin(id)), pg_typeof(fst(p) over ()), pg_typeof(percentile_disc(0.5) within group (order by p)) from t group by p;
--> [pos[]|integer[]|pos|pos]
