SELECT id, p::text, b::text, closes::text, zoned::text FROM spot
-- 1 | '(1,2.5)' | '(3,4),(0,0)' | '24:00:00' | '24:00:00+02'
-- 2 | None | None | '00:00:00' | None
SELECT id FROM spot WHERE closes = '24:00' AND zoned = '24:00+02'
-- 1
INSERT INTO spot (id) VALUES (3) RETURNING closes::text
-- '24:00:00'
SELECT relname, relpersistence, reloptions::text FROM pg_class WHERE relname IN ('spot', 'spot_closes', 'cache', 'cache_id_seq')
-- 'cache' | 'u' | None
-- 'cache_id_seq' | 'u' | None
-- 'spot' | 'p' | '{fillfactor=70}'
-- 'spot_closes' | 'p' | '{fillfactor=80}'
SELECT pg_get_statisticsobjdef(oid), obj_description(oid, 'pg_statistic_ext') FROM pg_statistic_ext
-- 'CREATE STATISTICS shop.together (ndistinct, mcv) ON kind, zone, (kind + zone) FROM spot' | 'they agree'
SELECT word, ts_lexize('english_stem', word)::text FROM cache WHERE to_tsvector('english', word) @@ 'add'
-- 'added' | '{add}'
SELECT indisvalid FROM pg_index WHERE indexrelid = 'event_kind'::regclass
-- False
CREATE INDEX event_rest_kind ON event_rest (kind)
ALTER INDEX event_kind ATTACH PARTITION event_rest_kind
SELECT indisvalid FROM pg_index WHERE indexrelid = 'event_kind'::regclass
-- True
SELECT n, sliding(n) OVER (ORDER BY n ROWS 1 PRECEDING) FROM generate_series(1, 3) AS n
-- 1 | 1001
-- 2 | 1003
-- 3 | 1005
SELECT jobid, jobname, schedule, command, database, username, active FROM cron.job
-- 1 | 'yearly' | '0 0 1 1 *' | 'SELECT 3' | 'mynode' | 'mynode' | True
-- 2 | 'paused' | '30 seconds' | 'SELECT 2' | 'mynode' | 'clerk' | False
SELECT current_setting('cron.timezone'), current_setting('backup_retention')
-- 'Europe/Zurich' | '30d'
SELECT * FROM account
-- 1 | 0 | None
-- 3 | 0 | None
SELECT id, v::text, hv::text, sv::text, path::text, lsn::text, iv::text FROM newest_type
-- 1 | '[1,2,3]' | '[0.5,1]' | '{2:7}/4' | 'top.science' | '16/B374D848' | 'infinity'
-- 2 | '[3,2,1]' | None | None | 'top.art' | None | '-infinity'
SELECT id, d::text, ts::text, bounded::text, grid::text, de, us, padded FROM newest_type
-- 1 | '0044-03-15 BC' | '12345-01-01 10:00:00' | '[0:1]={1,2}' | '{{a,b},{c,d}}' | 'Müller' | 'a b' | 'a  '
-- 2 | '2026-01-01' | None | None | None | 'Muffel' | 'aa' | None
SELECT id FROM newest_type ORDER BY v <-> '[3,2,2]' LIMIT 1
-- 2
SELECT id FROM newest_type WHERE path <@ 'top.art'
-- 2
SELECT id FROM newest_type WHERE lsn = '16/B374D848' AND iv = 'infinity' AND d < '0001-01-01'
-- 1
SELECT string_agg(de, ',' ORDER BY de), string_agg(us, ',' ORDER BY us), min(levenshtein(us, 'ab')) FROM newest_type
-- 'Müller,Muffel' | 'aa,a b' | 1
INSERT INTO newest_type (id, de) VALUES (3, 'MÜLLER')
-- ERROR 23505
SELECT id, n, body, doc::text, raw, parts::text FROM letter
-- 1 | 1 | md5 d9eb1f02eb8ad57b0210e5de9dacd472 | md5 83d02fc0444e6580e99b7baec67c342f | md5 7d1d6ca333cdeff30f5d6099d8c911b0 | md5 2d2d3a49f479e4346c94c60f77e6de58
-- 2 | 0 | md5 0930dd474f6054e85a89531dfc57fa0d | md5 2b996b61c556c9a5a5a0021ae0fd725d | md5 7d1d6ca333cdeff30f5d6099d8c911b0 | md5 2d2d3a49f479e4346c94c60f77e6de58
-- 3 | 0 | 'short now' | md5 11683afbaee1dedec665bc7e0d1b26ff | md5 7d1d6ca333cdeff30f5d6099d8c911b0 | md5 2d2d3a49f479e4346c94c60f77e6de58
SELECT id FROM letter WHERE md5(body) = md5(repeat('Dear writer ', 3000))
-- 2
UPDATE letter SET n = n + 1, doc = doc || '{"k": 0}' RETURNING id, n, length(body), doc ->> 'k', length(doc ->> 'text')
-- 1 | 2 | 39000 | '0' | 20000
-- 2 | 1 | 36000 | '0' | 20000
-- 3 | 1 | 9 | '0' | 20000
SELECT room::text, during::text, rent, yearly FROM lease
-- '[1,2)' | '[2026-01-01,2027-01-01)' | 500 | 6000
SELECT conname, contype, conenforced, conperiod FROM pg_constraint WHERE conrelid IN ('lease'::regclass, 'stay'::regclass)
-- 'cheap' | 'c' | False | False
-- 'has_rent' | 'n' | True | False
-- 'lease_during_not_null' | 'n' | True | False
-- 'lease_pkey' | 'p' | True | True
-- 'lease_room_not_null' | 'n' | True | False
-- 'stay_author_fkey' | 'f' | False | False
-- 'stay_room_during_fkey' | 'f' | True | True
INSERT INTO lease VALUES ('[1,2)', '[2026-12-01,2027-02-01)', 1)
-- ERROR 23P01
INSERT INTO stay VALUES ('[1,2)', '[2026-12-01,2027-02-01)')
-- ERROR 23503
INSERT INTO stay VALUES ('[1,2)', '[2026-12-01,2027-01-01)', 98)
SELECT * FROM raised()
-- 'UPDATE' | 500 | 501
INSERT INTO ticket_rest (kind) VALUES ('last') RETURNING id > (SELECT max(id) FROM ticket)
-- True
SELECT kind FROM ticket
-- 'first'
-- 'last'
-- 'with an id'
SELECT * FROM of_json
-- 1 | 1 | '{"id" : 1}' | 1 | '1'
-- 2 | 2 | '{"id" : 2}' | 1 | '2'
SELECT * FROM sampled
-- 121
SELECT admin_option, inherit_option, set_option, grantor::regrole::text FROM pg_auth_members WHERE member = 'deputy'::regrole
-- True | False | False | 'mynode'
SELECT rolreplication, rolconnlimit, rolvaliduntil::text FROM pg_roles WHERE rolname = 'copier'
-- True | 5 | '2100-01-01 00:00:00+00'
SELECT has_table_privilege('deputy', 'letter', 'MAINTAIN'), has_column_privilege('deputy', 'letter', 'n', 'UPDATE'), has_column_privilege('deputy', 'letter', 'body', 'SELECT'), has_largeobject_privilege('deputy', 4711, 'SELECT')
-- True | True | False | True
SELECT pubname, schemaname, tablename, attnames::text, rowfilter FROM pg_publication_tables
-- 'of_shop' | 'shop' | 'late' | '{id,n}' | None
-- 'of_shop' | 'shop' | 'sale' | '{id,book,m,noon,term,amount}' | None
-- 'thick_books' | 'public' | 'book' | '{id,pages}' | '(id > 10)'
-- 'thick_books' | 'public' | 'ticket' | '{id,kind}' | None
SELECT subname, subenabled, subconninfo, subslotname, subpublications::text FROM pg_subscription
-- 'later' | False | 'dbname=elsewhere' | None | '{one,two}'
SELECT datconnlimit, datlocprovider, datlocale FROM pg_database WHERE datname = 'swedish'
-- 9 | 'i' | 'sv'
SELECT id, ci, h::text, en, nc, pr::text, prs::text, hr::text, ir::text, mr::text, net::text, mac::text, bits::text, vec::text, q::text, d::text, ds::text FROM later_type
-- 1 | 'Ada' | '"a"=>"1"' | 'Zoo' | 'Émile' | '(1,x,"y  ",2)' | '{"(2,,\\"z  \\",3)"}' | '[08:00:00,09:00:00)' | '[1,5)' | '{[1,2),[4,9)}' | '10.1.0.0/16' | '08:00:2b:01:02:03' | '101' | "'cat':1 'fat':2" | "'cat' & !'dog'" | 'infinity' | '{1,2}'
-- 2 | 'bo' | None | 'apple' | 'other' | None | None | None | None | None | None | None | None | None | None | None | None
SELECT string_agg(en, ',' ORDER BY en) FROM later_type
-- 'apple,Zoo'
SELECT id FROM later_type WHERE ci = 'ADA' AND nc = 'émile'
-- 1
SELECT id FROM later_type WHERE h ? 'a'
-- 1
SELECT id FROM later_type WHERE vec @@ 'cat'
-- 1
SELECT id FROM later_type WHERE ir @> 3
-- 1
INSERT INTO later_type (id, nc) VALUES (3, 'OTHER')
-- ERROR 23505
INSERT INTO later_type (id, ci) VALUES (3, 'BO')
-- ERROR 23505
INSERT INTO later_type (id, ds) VALUES (3, '{0}')
-- ERROR 23514
SELECT * FROM note
-- 1 | 'clerk' | 'Fat cats at the café' | datetime.datetime(2026, 1, 9, 7, 30, tzinfo=datetime.timezone.utc) | ['a', 'b'] | '{"k": 1}' | 0 | UUID('00000000-0000-0000-0000-000000000000')
-- 2 | 'mynode' | 'A big dog' | datetime.datetime(2026, 7, 9, 7, 30, tzinfo=datetime.timezone.utc) | ['b'] | '{"k": 2}' | 1 | UUID('00000000-0000-0000-0000-000000000000')
-- 3 | 'clerk' | 'x-ray' | None | None | None | 1 | UUID('00000000-0000-0000-0000-000000000000')
SELECT id FROM note WHERE (at AT TIME ZONE 'America/Vancouver')::date = '2026-01-08'
-- 1
SELECT id FROM note WHERE twice(id) = 8 AND body ~ '^[a\-z]'
SELECT id FROM note WHERE substring(body FROM '(\w+) ') = 'Fat'
-- 1
SELECT id FROM note WHERE to_tsvector('mine', body) @@ 'cafe'
-- 1
SELECT id FROM note WHERE body LIKE '%cats%'
-- 1
SELECT id FROM note WHERE tags @> '{b}'
-- 1
-- 2
SELECT id FROM note WHERE doc @> '{"k": 2}'
-- 2
INSERT INTO note (id, at) VALUES (4, '2026-01-09 06:00+00')
-- ERROR 23505
INSERT INTO note (id, body) VALUES (4, repeat('x', 100))
-- ERROR 23514
INSERT INTO short_note (id) VALUES (8) RETURNING *
-- 8 | 'FROM A VIEW'
INSERT INTO short_note (id) VALUES (80)
-- ERROR 44000
UPDATE note SET body = body || '!' WHERE id = 8 RETURNING *
-- 8 | 'mynode' | 'FROM A VIEW!' | None | None | None | 4 | UUID('00000000-0000-0000-0000-000000000000')
UPDATE note SET body = body WHERE id = 8
UPDATE note SET owner = 'x' WHERE id = 3
-- ERROR 23514
DELETE FROM note WHERE id = 8
INSERT INTO counted VALUES (9)
SELECT * FROM journal
-- 'at_commit DELETE'
-- 'each_row UPDATE'
-- 'each_row UPDATE'
-- 'each_statement INSERT'
-- 'each_statement INSERT'
-- 'instead INSERT'
INSERT INTO booking VALUES (1, '[2026-01-02,2026-01-04)', 'a', 2)
-- ERROR 23P01
INSERT INTO booking VALUES (2, '[2026-01-02,2026-01-04)', NULL, 2)
-- ERROR 23505
INSERT INTO booking VALUES (2, '[2026-01-02,2026-01-04)', 'a', 1)
-- ERROR 23505
INSERT INTO event VALUES (3, '2025-01-01', 'a')
SELECT tableoid::regclass::text, * FROM event WHERE lower(kind) = 'a'
-- 'event_old' | 1 | datetime.date(2020, 1, 1) | 'A'
-- 'event_old' | 3 | datetime.date(2025, 1, 1) | 'a'
INSERT INTO word VALUES ('axe')
INSERT INTO word VALUES ('bee')
-- ERROR 23514
SELECT * FROM word
-- 'Ant'
-- 'axe'
-- None
SELECT n, (SELECT name FROM login WHERE name = ('K' || n)::citext) FROM generate_series(1, 10) AS n
-- 1 | 'k1'
-- 10 | None
-- 2 | 'k2'
-- 3 | 'k3'
-- 4 | 'k4'
-- 5 | 'k5'
-- 6 | 'k6'
-- 7 | 'k7'
-- 8 | 'k8'
-- 9 | 'k9'
INSERT INTO login SELECT 'K' || n FROM generate_series(1, 10) AS n ON CONFLICT DO NOTHING RETURNING name
-- 'K10'
SELECT * FROM of_routines
-- 1 | 'Ada' | datetime.date(1900, 1, 1) | 'ADA' | 3 | 4 | 'Ada' | 4 | True | 'ADA' | 'author'
-- 2 | 'Bo' | datetime.date(1900, 1, 1) | 'BO' | 3 | 6 | 'Bo' | 4 | True | 'BO' | 'author'
-- 4 | 'Di' | datetime.date(1900, 1, 1) | 'DI' | 3 | 10 | 'Di' | 4 | True | 'DI' | 'author'
SELECT * FROM joined
-- 1 | 'Ada' | 35 | 1 | 'one'
-- 2 | 'Bo' | 20 | 1 | 'two'
SELECT * FROM counted
-- 1
-- 2
-- 3
SELECT * FROM of_shape
-- 1 | 2 | '{"was_a":1,"a":2,"c":3}'
SELECT * FROM pages_by_author
-- 1 | Decimal('301')
-- 2 | Decimal('5000000000')
-- 3 | Decimal('1')
-- None | Decimal('5000000302')
SELECT * FROM unfilled
-- ERROR 55000
REFRESH MATERIALIZED VIEW pages_by_author
REFRESH MATERIALIZED VIEW unfilled
SELECT * FROM pages_by_author
-- 1 | Decimal('303')
-- 2 | Decimal('5000000000')
-- None | Decimal('5000000303')
SELECT * FROM unfilled
-- 'Ada'
-- 'Bo'
-- 'Di'
SELECT unbound()
-- ERROR 42P01
SELECT n, length(filling) FROM large
-- 1 | 1000
-- 2 | 1000
-- 3 | 1000
-- 4 | 1000
-- 5 | 1000
SELECT lo_get(4711)
-- b'a large object'
SELECT obj_description('twice'::regproc, 'pg_proc'), col_description('short_note'::regclass, 2)
-- 'doubles' | 'of a view'
SELECT rolbypassrls, rolconfig FROM pg_roles WHERE rolname = 'auditor'
-- True | ['work_mem=5MB']
SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'book'
-- True
DROP FUNCTION twice
-- ERROR 2BP01
DROP FUNCTION shop.halved
-- ERROR 2BP01
DROP TABLE form
-- ERROR 2BP01
DROP TYPE pair
-- ERROR 2BP01
DROP EXTENSION citext
-- ERROR 2BP01
DROP COLLATION nocase
-- ERROR 2BP01
SET ROLE clerk
SELECT id FROM note
-- 1
INSERT INTO note (id, body) VALUES (100, 'refused')
-- ERROR 42501
INSERT INTO note (id, body) VALUES (99, 'admitted') RETURNING owner, half
-- 'clerk' | 49
SELECT count(*) FROM all_authors()
-- ERROR 42501
SELECT has_table_privilege('note', 'SELECT WITH GRANT OPTION'), has_table_privilege('note', 'UPDATE')
-- True | False
SET ROLE auditor
SELECT id FROM note
-- 1
-- 2
-- 3
-- 99
RESET ROLE
SELECT * FROM every_type
-- -3 | None | None | None | Decimal('-0.001') | None | None | 0.0 | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | 7
-- 1 | True | -32768 | 1099511627776 | Decimal('1.500') | Decimal('12.35') | 0.1 | 1e+300 | 'grüß 世界' | 'short' | 'a  ' | b'\x00\xff' | datetime.date(1, 1, 1) | datetime.time(23, 59, 59, 500000) | ZonedTime(12, 0, tzinfo=datetime.timezone(datetime.timedelta(seconds=7200))) | datetime.datetime(2026, 1, 2, 3, 4, 5, 679000) | datetime.datetime(2026, 7, 2, 10, 0, tzinfo=datetime.timezone.utc) | Interval(months=1, days=2, microseconds=3000000) | UUID('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11') | Inet(size=4, network=b'\n\x00\x00\x00', bits=8, address=b'\n\x00\x00\x01') | '{"b": 1,  "a": 2}' | '{"a": [null], "b": 1.0}' | '$."a"[*]' | [1, None, 3] | ['a b', ''] | 'glad' | ['sad', 'fine'] | 5
-- 2 | None | None | None | Decimal('NaN') | None | None | -inf | '' | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | None | 'sad' | None | 7
SELECT * FROM author
-- 1 | 'Ada' | datetime.date(1900, 1, 1) | 'ADA'
-- 2 | 'Bo' | datetime.date(1900, 1, 1) | 'BO'
-- 4 | 'Di' | datetime.date(1900, 1, 1) | 'DI'
SELECT * FROM book
-- 10 | 1 | 'One' | 100 | Decimal('1.25') | 3
-- 15 | 1 | 'Two' | 203 | Decimal('2.50') | 3
-- 20 | 2 | 'Three' | 5000000000 | Decimal('3.00') | 3
SELECT * FROM heap
-- 0 | md5 cb29b1bd04f4ec3de6e99b86bd35630b
-- 1 | 'ab'
-- 10 | 'abababababababababab'
-- 100 | md5 835bfd02e3055b89d89018891f144f96
-- 101 | md5 c2945b36072b3d2da3b61baf7236af81
-- 102 | md5 b6eb60aa21f1692e12d63c725279bb92
-- 103 | md5 0e8fd173ad03023e0b09be320a8db047
-- 105 | md5 9d3abc596dc2b11aad45dfdb73e4803b
-- 106 | md5 3db14ef2a866d305c572b3983c0714be
-- 107 | md5 f1d6f062094d0022f75f36c9dfb58878
-- 108 | md5 cce1a3b39e4f5411ff812d86cffa09cc
-- 11 | 'ababababababababababab'
-- 110 | md5 6dcc032147dabdeb244ff1d0f7da2102
-- 111 | md5 baea345e84ec3a2154b2c7cc0d0c3cf4
-- 112 | md5 b99d7d1fb180f0e52a4c379431415c98
-- 113 | md5 93319d6b2e232e3993a5895a70636d46
-- 115 | md5 b194e9dbd798ced8bc8adbf4570ad641
-- 116 | md5 0bb6f784f3cc4210799af715d9b92256
-- 117 | md5 19f6dd0e2c6f16062778c170a52a40aa
-- 118 | md5 2eb0fab0a20faf81f6f9671df8fecfbd
-- 12 | 'abababababababababababab'
-- 120 | md5 fd006683283141418ad988d258a815b2
-- 121 | md5 a5632f5a0847e8fb510a4a130909b620
-- 122 | md5 4bd88fbc3d0631f8aa5c56c335b9228a
-- 123 | md5 1d06f9a820447d68e7a94c8eb66da160
-- 125 | md5 792dfba252f87882effa5a0315b7c771
-- 126 | md5 6cdb64596d31e707ddf57a1740ee4bed
-- 127 | md5 563d9795577661d2741c1f264312f9a1
-- 128 | md5 2cd79c489bb3df36bf2496ba2e60a561
-- 13 | 'ababababababababababababab'
-- 130 | md5 bdbb249104e6a8552330fdb99b611a53
-- 131 | md5 a0faab58df7cc963df7c7b8e53e132ae
-- 132 | md5 96116a11811e22157d6ab2680e6e3c72
-- 133 | md5 f64ca01d0a9dd491a5f068b96445849c
-- 135 | md5 19a0697a99c2dfcbc5f1a061ec774da0
-- 136 | md5 8d5a73c826b9a1837c0b4e47db06abd9
-- 137 | md5 b7e120bb23a57eeef29619e1e54ca970
-- 138 | md5 b8b472192e232aaf856511f3abed82d7
-- 140 | md5 508b5006e365a1d1607c9b91c8b44ef0
-- 141 | md5 74ba32f7f55d5725e7c29f495941de3e
-- 142 | md5 490fabdc188e733512eb0627ee784865
-- 143 | md5 91df40a665901be0b3be8705670a5a02
-- 145 | md5 25cd24f43bc6465b2f76aaff3e76eed0
-- 146 | md5 80804fd054b0309c62614d3ac0f64eeb
-- 147 | md5 3dbcf3e883baa9236b91f21377a010b8
-- 148 | md5 58ea55c4faff2ea49af0f9499d15ac04
-- 15 | 'ababababababababababababababab'
-- 150 | md5 1811597133003313f240e8e685d92c0f
-- 16 | 'abababababababababababababababab'
-- 17 | 'ababababababababababababababababab'
-- 18 | 'abababababababababababababababababab'
-- 2 | 'abab'
-- 20 | 'abababababababababababababababababababab'
-- 21 | 'ababababababababababababababababababababab'
-- 22 | 'abababababababababababababababababababababab'
-- 23 | 'ababababababababababababababababababababababab'
-- 25 | 'ababababababababababababababababababababababababab'
-- 26 | 'abababababababababababababababababababababababababab'
-- 27 | 'ababababababababababababababababababababababababababab'
-- 28 | 'abababababababababababababababababababababababababababab'
-- 3 | 'ababab'
-- 30 | 'abababababababababababababababababababababababababababababab'
-- 31 | 'ababababababababababababababababababababababababababababababab'
-- 32 | 'abababababababababababababababababababababababababababababababab'
-- 33 | 'ababababababababababababababababababababababababababababababababab'
-- 35 | 'ababababababababababababababababababababababababababababababababababab'
-- 36 | 'abababababababababababababababababababababababababababababababababababab'
-- 37 | 'ababababababababababababababababababababababababababababababababababababab'
-- 38 | 'abababababababababababababababababababababababababababababababababababababab'
-- 40 | 'abababababababababababababababababababababababababababababababababababababababab'
-- 41 | 'ababababababababababababababababababababababababababababababababababababababababab'
-- 42 | 'abababababababababababababababababababababababababababababababababababababababababab'
-- 43 | 'ababababababababababababababababababababababababababababababababababababababababababab'
-- 45 | 'ababababababababababababababababababababababababababababababababababababababababababababab'
-- 46 | 'abababababababababababababababababababababababababababababababababababababababababababababab'
-- 47 | 'ababababababababababababababababababababababababababababababababababababababababababababababab'
-- 48 | 'abababababababababababababababababababababababababababababababababababababababababababababababab'
-- 5 | 'ababababab'
-- 50 | md5 6d0a8e825098dace6ee430528dec573f
-- 51 | md5 ccfe28cb5858731e76a9e7ad70f41985
-- 52 | md5 43f572e913d55bfa17afb17e103e07bc
-- 53 | md5 3fb8e0708275678179a89717b6a68433
-- 55 | md5 898c11f879d3cf85bc076b0ee1455702
-- 56 | md5 0ed6f73e83b7f614515af4dfc81ef246
-- 57 | md5 f6788ffd9604c9624d92e97f95c7341c
-- 58 | md5 6f9d50f11657f9f6b6bbbd66a66bde11
-- 6 | 'abababababab'
-- 60 | md5 2617952b1867c2ad5ce64f17a4f17ff2
-- 61 | md5 87ceae3de52905c60997f1d3472c5596
-- 62 | md5 76e10acca4c140e9d9b5b167c5e34ca0
-- 63 | md5 877f6bd0f3f1044fd48bf6d118031541
-- 65 | md5 11ae89cb7841f8e04b68b29c10d85b0b
-- 66 | md5 bf4eaab8cde111d89b7eb5a670986ac5
-- 67 | md5 5738090aca76011c2f2b252a98ed6983
-- 68 | md5 0460c5354acfa594d66f735c307f7ee8
-- 7 | 'ababababababab'
-- 70 | md5 ac930627d19d2dabe381a0711c19a1f7
-- 71 | md5 4de32322caa054cc86d97465635630d5
-- 72 | md5 bb3f667bba9fbcc48da7c23943ea2a3c
-- 73 | md5 2a44899ee3b0418d3d9ea1221885c9b7
-- 75 | md5 7bafa92e0bae864e8d25be2460ffda6e
-- 76 | md5 085d3f097a573a882ad43165f9c0dd05
-- 77 | md5 8f1ab880f14d635ec2a328bb6d99d107
-- 78 | md5 ce36058b149a880a215443154c6fa206
-- 8 | 'abababababababab'
-- 80 | md5 aa8466bf8a6c1b4f5d7208b92480cef8
-- 81 | md5 7f65df5ae10537f1271c2dee4479584a
-- 82 | md5 1b25533cecb52f798a2038a93c87c9ff
-- 83 | md5 243ae30019c452c33ae030e673342231
-- 85 | md5 304b7b2677880fdb7de80369f41b106f
-- 86 | md5 49b3f3efe3bfff1b31fb6d44daa57efb
-- 87 | md5 e6b18624d1d6f9e560e79811da82a42b
-- 88 | md5 992e39610e11012ef642578528d76508
-- 90 | md5 f40e3308aae465bff8344185696c7c28
-- 91 | md5 83bd4e32ccffac02cb96df56e511693c
-- 92 | md5 5b2ea9e6a0cdcf833fb94ec445d171fa
-- 93 | md5 a37740ac4168101666cbbd612fadf1eb
-- 95 | md5 3b30b4784499747699fdfcd06ef697cf
-- 96 | md5 90d6b77925d250604e246c16c4073cd1
-- 97 | md5 4d64a926b0bd9af65c3ab2cc73fbcfca
-- 98 | md5 f37f86a1f14cf905c56ba38dfd59974a
SELECT * FROM shop.sale
-- 1000 | 20 | 'fine' | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | Interval(months=0, days=30, microseconds=0) | 7
-- 1010 | 20 | 'fine' | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | Interval(months=0, days=30, microseconds=0) | 7
-- 1020 | 20 | 'glad' | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | Interval(months=0, days=30, microseconds=0) | 7
SELECT * FROM shop.late
-- 1 | 7
SELECT * FROM totals
-- 1 | Decimal('303') | Decimal('151.5000000000000000') | 2
-- 2 | Decimal('5000000000') | Decimal('5000000000.00000000') | 2
SELECT * FROM shop.ranked
-- 'Ada' | 2 | 0.12345679 | 'glad'
-- 'Bo' | 1 | 0.12345679 | 'glad'
SELECT * FROM late_view
-- 'One' | 100
-- 'Two' | 203
SELECT * FROM dropped
-- ERROR 42P01
SELECT id FROM every_type WHERE n = 1.5
-- 1
SELECT id FROM every_type WHERE f = 1e300 AND raw = '\x00ff'
-- 1
SELECT id FROM author WHERE lower(name) = 'bo' AND born > '1800-01-01'
-- 2
SELECT 'calm'::mood BETWEEN 'fine' AND 'glad'
-- True
SELECT obj_description('book'::regclass, 'pg_class'), col_description('book'::regclass, 4)
-- 'all books' | 'with the index'
SELECT rolname, rolcanlogin, rolcreatedb FROM pg_roles WHERE rolname IN ('readers', 'clerk')
-- 'clerk' | True | True
-- 'readers' | False | False
SHOW history_retention
-- '365d'
SELECT nextval('unused') BETWEEN 42 AND 50, nextval('moved') > 5000, nextval('countdown') BETWEEN 1 AND 999999
-- True | True | True
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), id % 10, m, noon, term, amount
-- True | 0 | 'fine' | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | Interval(months=0, days=30, microseconds=0) | 7
INSERT INTO shop.sale (m) VALUES ('sad')
-- ERROR 23514
INSERT INTO shop.sale (amount) VALUES (0)
-- ERROR 23514
INSERT INTO shop.sale (amount) VALUES (NULL)
-- ERROR 23502
INSERT INTO shop.sale (book) VALUES (11)
-- ERROR 23503
INSERT INTO shop.late DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.late), n
-- True | 7
INSERT INTO shop.late (n) VALUES (100)
-- ERROR 23514
INSERT INTO shop.late (n) VALUES (0)
-- ERROR 23514
INSERT INTO author (name) VALUES ('Ed') RETURNING id > (SELECT max(id) FROM author), born, loud
-- True | datetime.date(1900, 1, 1) | 'ED'
INSERT INTO author (name, born) VALUES ('Ada', '1700-01-01')
-- ERROR 23505
INSERT INTO author (name) VALUES ('ADA')
-- ERROR 23505
INSERT INTO book (author, name) VALUES (2, 'Four') RETURNING id > 25, id % 5, stock
-- True | 0 | 3
INSERT INTO book (author, name) VALUES (2, 'X')
-- ERROR 23514
INSERT INTO book (author, name) VALUES (2, 'One')
-- ERROR 23505
INSERT INTO book (id) VALUES (77)
-- ERROR 428C9
DROP TABLE author
-- ERROR 2BP01
DROP TYPE mood
-- ERROR 2BP01
DROP ROLE clerk
-- ERROR 2BP01
CREATE TABLE shop.granted (id INTEGER)
CREATE TABLE not_granted (id INTEGER)
SET ROLE clerk
SELECT count(*) FROM shop.ranked
-- 2
SELECT count(*) FROM shop.late
-- 2
SELECT count(*) FROM shop.granted
-- 0
SELECT count(*) FROM not_granted
-- ERROR 42501
SELECT count(*) FROM book
-- ERROR 42501
DELETE FROM author
-- ERROR 42501
DROP TABLE owned
RESET ROLE
DELETE FROM author WHERE id = 1
SELECT name FROM book
-- 'Four'
-- 'Three'
\connect stemmed
SELECT ts_lexize('english_stem', 'added')::text
-- '{ad}'
\connect swedish
SELECT 'ä'::text > 'z', 'a'::text < 'B'
-- True | True
\connect second
SELECT * FROM feed
-- 2 | 1 | 'in a checkpoint' | None
-- 3 | 2 | md5 899c4a5f077cbe7473308f8acaf7bd33 | None
-- 5 | 0 | 'in the log' | 1
SELECT slot_name, plugin, database, wal_status FROM pg_replication_slots WHERE slot_name = 'feed'
-- 'feed' | 'test_decoding' | 'second' | 'reserved'
SELECT 100 + place, left(data, 80), md5(data) FROM pg_logical_slot_peek_changes('feed', NULL, NULL, 'include-xids', '0', 'skip-empty-xacts', '1') WITH ORDINALITY AS each (lsn, xid, data, place) WHERE data NOT LIKE 'table shop%' AND data NOT LIKE '%xxxxxxxx%'
-- 101 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 102 | "table public.feed: INSERT: id[integer]:2 n[integer]:0 body[text]:'in a checkpoin" | 'ac2805b11e9407b1330885e34a4a3745'
-- 103 | "table public.feed: INSERT: id[integer]:3 n[integer]:0 body[text]:'long long long" | 'a820809071175394a170b7da2afff400'
-- 104 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 105 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 106 | "table public.feed: UPDATE: old-key: id[integer]:2 n[integer]:0 body[text]:'in a " | 'a927ceebb649999690dc3bc49f098579'
-- 107 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 108 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 109 | 'table public.seat: INSERT: id[integer]:1 place[integer]:1' | '9217c3a61b5c9a8431b1edcc37aa35d8'
-- 110 | 'table public.seat: INSERT: id[integer]:2 place[integer]:2' | '776d5c3259a35cc15d44cf4f1dfc1a56'
-- 111 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 112 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 113 | 'table public.seat: DELETE: id[integer]:1' | 'a3cfc1a2effae5de869963497fe3c94a'
-- 114 | 'table public.seat: UPDATE: id[integer]:2 place[integer]:1' | 'b23a579daf1bb400767a4ae361cb9975'
-- 115 | 'table public.seat: INSERT: id[integer]:1 place[integer]:2' | '50698e85e3fba56b7a767d74b08a829b'
-- 116 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 117 | 'message: transactional: 0 prefix: alone, sz: 15 content:in a checkpoint' | '34b0e6b0b31beb3c5fbcc46921a73f98'
-- 118 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 120 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 121 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 122 | "table public.feed: UPDATE: old-key: id[integer]:3 n[integer]:0 body[text]:'long " | 'fea3e3bcec72f5873a98f0453357c413'
-- 123 | "table public.feed: DELETE: id[integer]:1 n[integer]:0 body[text]:'confirmed'" | 'bcc612b469e42715df1891060351d0aa'
-- 124 | "table public.feed: INSERT: id[integer]:4 n[integer]:0 body[text]:'in the log'" | '92926654f946358f372473c96e50422a'
-- 125 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 126 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 127 | "table public.feed: UPDATE: old-key: id[integer]:4 n[integer]:0 body[text]:'in th" | 'f19f3da673fd59f1e81d1a7852401645'
-- 128 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 129 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 130 | 'table public.seat: INSERT: id[integer]:3 place[integer]:3' | '0b190c2385f010e2cad97ed6a9ca2960'
-- 131 | 'message: transactional: 1 prefix: outbox, sz: 10 content:in the log' | '9bb9c2ca5047f3e731838f33a0cb2360'
-- 132 | 'table public.seat: DELETE: id[integer]:3' | 'ce08b73b00d6ef48b4dbb7d6acfc12e8'
-- 133 | "table public.seat: UPDATE: id[integer]:1 place[integer]:2 label[text]:'later'" | 'ce1e7fc709561780e7d3506fb85f9052'
-- 134 | 'table public.seat: TRUNCATE: (no-flags)' | 'bbd289558610b536d0dc1d3a65e773fb'
-- 135 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 136 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 2637 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
-- 2638 | 'BEGIN' | '19aad9f2fe3ce0023298ab83f7e75775'
-- 2639 | 'table public.seat: TRUNCATE: (no-flags)' | 'bbd289558610b536d0dc1d3a65e773fb'
-- 2640 | 'COMMIT' | '1d0ba376e273b9d622641124d8c59264'
SELECT string_agg(chr(get_byte(data, 0)), '' ORDER BY place) FILTER (WHERE length(data) < 1000), count(*) FROM pg_logical_slot_peek_binary_changes('seats', NULL, NULL, 'proto_version', '1', 'publication_names', 'seats', 'messages', 'true') WITH ORDINALITY AS each (lsn, xid, data, place)
-- 'BRIICBDUICMBIMDRUTCBCBTC' | 2524
SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data LIKE 'table%'
-- 2518
DELETE FROM feed WHERE id = 2
SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data LIKE 'table%'
-- "table public.feed: DELETE: id[integer]:2 n[integer]:1 body[text]:'in a checkpoint'"
SELECT * FROM shop.sale
-- 1 | 'second'
-- 2 | 'late'
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), note
-- True | 'second'
SELECT * FROM book
-- ERROR 42P01
SELECT array_remove(setconfig, 'mynode.stemmers=15') FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase <> 0 AND setconfig <> '{mynode.stemmers=15}'
-- ['timezone=Asia/Tokyo']
\connect postgres
SELECT current_database(), to_regclass('book')::text
-- 'postgres' | None
-- end
