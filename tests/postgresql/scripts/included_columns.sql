-- The columns of INCLUDE belong to a primary key or a unique constraint.
CREATE VIEW keys AS SELECT conname, pg_get_constraintdef(c.oid), pg_get_indexdef(conindid) AS whole, pg_get_indexdef(conindid, 2, false) AS second, conkey, indkey, indnatts, indnkeyatts, (SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute WHERE attrelid = conindid) AS names, (SELECT relnatts FROM pg_class WHERE oid = conindid) FROM pg_constraint AS c JOIN pg_index ON indexrelid = conindid WHERE connamespace = 'public'::regnamespace AND contype IN ('p', 'u')
CREATE TABLE a (gone int, id int, x text, y json, PRIMARY KEY (id) INCLUDE (x, y), UNIQUE (id), UNIQUE (id) INCLUDE (x), UNIQUE (id) INCLUDE (x))
CREATE TABLE b (LIKE a INCLUDING INDEXES)
CREATE TABLE c (id int, x int)
ALTER TABLE c ADD PRIMARY KEY (id) INCLUDE (x)
CREATE TABLE d (id int, x int)
CREATE UNIQUE INDEX d_first ON d (id) INCLUDE (x)
CREATE UNIQUE INDEX d_second ON d (x) INCLUDE (id) NULLS NOT DISTINCT
ALTER TABLE d ADD PRIMARY KEY USING INDEX d_first, ADD UNIQUE USING INDEX d_second DEFERRABLE
INSERT INTO d VALUES (1, NULL), (2, NULL)
--> ERROR 23505
CREATE TABLE e (id int, x int, PRIMARY KEY (id) INCLUDE (x) DEFERRABLE)
CREATE TABLE f (id int, x int, PRIMARY KEY (id) INCLUDE (x)) PARTITION BY LIST (id)
CREATE TABLE f1 PARTITION OF f FOR VALUES IN (1)
CREATE TABLE f2 (x int, id int NOT NULL)
ALTER TABLE f ATTACH PARTITION f2 FOR VALUES IN (2)
CREATE TABLE f3 (x int, id int, PRIMARY KEY (id) INCLUDE (x))
ALTER TABLE f ATTACH PARTITION f3 FOR VALUES IN (3)
CREATE TABLE f4 (x int, id int PRIMARY KEY)
ALTER TABLE f ATTACH PARTITION f4 FOR VALUES IN (4)
--> ERROR 42P16
CREATE TABLE g (id int, PRIMARY KEY (id) INCLUDE (missing))
--> ERROR 42703
SELECT * FROM keys
--> [a_id_key|UNIQUE (id)|CREATE UNIQUE INDEX a_id_key ON public.a USING btree (id)||{2}|2|1|1|{id}|1]
--> [a_id_x_key|UNIQUE (id) INCLUDE (x)|CREATE UNIQUE INDEX a_id_x_key ON public.a USING btree (id) INCLUDE (x)|x|{2}|2 3|2|1|{id,x}|2]
--> [a_pkey|PRIMARY KEY (id) INCLUDE (x, y)|CREATE UNIQUE INDEX a_pkey ON public.a USING btree (id) INCLUDE (x, y)|x|{2}|2 3 4|3|1|{id,x,y}|3]
--> [b_id_key|UNIQUE (id)|CREATE UNIQUE INDEX b_id_key ON public.b USING btree (id)||{2}|2|1|1|{id}|1]
--> [b_id_x_key|UNIQUE (id) INCLUDE (x)|CREATE UNIQUE INDEX b_id_x_key ON public.b USING btree (id) INCLUDE (x)|x|{2}|2 3|2|1|{id,x}|2]
--> [b_pkey|PRIMARY KEY (id) INCLUDE (x, y)|CREATE UNIQUE INDEX b_pkey ON public.b USING btree (id) INCLUDE (x, y)|x|{2}|2 3 4|3|1|{id,x,y}|3]
--> [c_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX c_pkey ON public.c USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]
--> [d_first|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX d_first ON public.d USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]
--> [d_second|UNIQUE NULLS NOT DISTINCT (x) INCLUDE (id) DEFERRABLE|CREATE UNIQUE INDEX d_second ON public.d USING btree (x) INCLUDE (id) NULLS NOT DISTINCT|id|{2}|2 1|2|1|{x,id}|2]
--> [e_pkey|PRIMARY KEY (id) INCLUDE (x) DEFERRABLE|CREATE UNIQUE INDEX e_pkey ON public.e USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]
--> [f1_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX f1_pkey ON public.f1 USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]
--> [f2_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX f2_pkey ON public.f2 USING btree (id) INCLUDE (x)|x|{2}|2 1|2|1|{id,x}|2]
--> [f3_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX f3_pkey ON public.f3 USING btree (id) INCLUDE (x)|x|{2}|2 1|2|1|{id,x}|2]
--> [f4_pkey|PRIMARY KEY (id)|CREATE UNIQUE INDEX f4_pkey ON public.f4 USING btree (id)||{2}|2|1|1|{id}|1]
--> [f_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX f_pkey ON ONLY public.f USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]
SELECT constraint_name, column_name FROM information_schema.key_column_usage WHERE table_name = 'c'
--> [c_pkey|id]
SELECT attname, attnotnull FROM pg_attribute WHERE attrelid = 'c'::regclass AND attnum > 0
--> [id|t]
--> [x|f]
INSERT INTO c VALUES (1, NULL), (2, 1)
INSERT INTO c VALUES (1, 2)
--> ERROR 23505
ALTER TABLE a DROP gone
ALTER TABLE c ALTER x TYPE bigint
SELECT * FROM keys WHERE conname IN ('a_pkey', 'c_pkey')
--> [a_pkey|PRIMARY KEY (id) INCLUDE (x, y)|CREATE UNIQUE INDEX a_pkey ON public.a USING btree (id) INCLUDE (x, y)|x|{2}|2 3 4|3|1|{id,x,y}|3]
--> [c_pkey|PRIMARY KEY (id) INCLUDE (x)|CREATE UNIQUE INDEX c_pkey ON public.c USING btree (id) INCLUDE (x)|x|{1}|1 2|2|1|{id,x}|2]

-- The key goes with such a column.
CREATE TABLE child (c int REFERENCES c)
ALTER TABLE c DROP x
--> ERROR 2BP01
ALTER TABLE c DROP x CASCADE
INSERT INTO c VALUES (1)
SELECT * FROM c
--> [1]
--> [1]
--> [2]
ALTER TABLE a DROP y
ALTER TABLE f DROP x
SELECT conname FROM keys
--> [a_id_key]
--> [a_id_x_key]
--> [b_id_key]
--> [b_id_x_key]
--> [b_pkey]
--> [d_first]
--> [d_second]
--> [e_pkey]
--> [f4_pkey]
