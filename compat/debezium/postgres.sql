-- Statements for PostgreSQL. `-- stage: NAME` begins a part, and `-- wait` lets all connectors catch up.
-- stage: before
CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree; CREATE EXTENSION isn;
CREATE TYPE mood AS ENUM ('sad', 'so so', 'happy');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN amount AS numeric(8, 2);
CREATE DOMAIN small AS int CHECK (VALUE < 1000);
CREATE TABLE numbers (
  id int PRIMARY KEY, b boolean, i2 smallint, i4 int, i8 bigint, f4 real, f8 double precision, o oid,
  n numeric, n5 numeric(5), n10_2 numeric(10, 2), n3__2 numeric(3, -2), m money, d amount, s small,
  bit1 bit(1), bit5 bit(5), bits varbit(12), twice int GENERATED ALWAYS AS (i4 * 2) STORED);
INSERT INTO numbers VALUES
  (1, true, 1, 2, 3, 1.5, 2.25, 26, 12.340, 12345, 99.90, 12300, 12.50, 1.25, 7, B'1', B'10101', B'1'),
  (2, false, -32768, -1073741824, -9223372036854775808, '-Infinity', 'Infinity', 4294967295, -0.000001, -99999,
   -99999999.99, -99900, -1234.50, -999999.99, -7, B'0', B'00001', B'101010101010'),
  (3, null, 32767, 1073741823, 9223372036854775807, 'NaN', 'NaN', 0, 123456789012345678901234567890.123456789, 0,
   0, 0, 0, 0, 0, null, null, B''),
  (4, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null);
CREATE TABLE texts (
  id int PRIMARY KEY, c char(4), one "char", v varchar, v10 varchar(10), t text, ci citext, by bytea, j json, jb jsonb,
  x xml, u uuid, na name, e mood, h hstore, tree ltree, isbn isbn, inet inet, cidr cidr, mac macaddr, mac8 macaddr8,
  vec tsvector, query tsquery, lsn pg_lsn, comp pair);
INSERT INTO texts VALUES
  (1, 'ab', 'x', 'größe', 'ten', '', 'CiText', '\x00ff10', '{"a": 1,  "b": [null]}', '{"b": 1.50, "a": "x"}',
   '<a>1</a>', '9f1b2c3d-0000-4000-8000-0123456789ab', 'name', 'so so', 'a=>1, b=>NULL', 'Top.Science', '978-0-393-04002-9',
   '10.1.2.3/24', '10.1.0.0/16', '08:00:2b:01:02:03', '08:00:2b:01:02:03:04:05', 'a fat cat', 'fat & cat', '16/B374D848',
   '(1,x)'),
  (2, '', '', E'line\n"quoted"\t\\ 🦀', '', repeat('long ', 20), '', '', 'null', '"text"', null,
   '00000000-0000-0000-0000-000000000000', '', 'sad', '', '', null, '::1', '::/0', null, null, '', null, '0/0', null),
  (3, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null,
   null, null, null, null, null);
CREATE TABLE times (
  id int PRIMARY KEY, d date, t time, t0 time(0), t3 time(3), tz timetz, ts timestamp, ts0 timestamp(0), ts3 timestamp(3),
  tstz timestamptz, tstz3 timestamptz(3), i interval);
INSERT INTO times VALUES
  (1, '2026-12-22', '14:10:33.021456', '14:10:33', '14:10:33.021', '14:10:33.021456+05:30', '2026-12-22 14:10:33.021456',
   '2026-12-22 14:10:33', '2026-12-22 14:10:33.021', '2026-12-22 14:10:33.021456+01', '2026-12-22 14:10:33.021+01',
   '1 year 2 months 3 days 04:05:06.7'),
  (2, '0044-03-15 BC', '24:00:00', '00:00:00', '23:59:59.999', '00:00:00-12', '1969-12-31 23:59:59.999999',
   '0001-01-01 00:00:00', '9999-12-31 23:59:59.999', '1900-01-01 00:00:00+00', '1969-12-31 23:59:59.999Z', '-1 day -00:00:01'),
  (3, 'infinity', null, null, null, null, 'infinity', '-infinity', null, 'infinity', '-infinity', '0'),
  (4, null, null, null, null, null, null, null, null, null, null, null);
CREATE TABLE shapes (
  id int PRIMARY KEY, p point, li line, ls lseg, bo box, pa path, po polygon, ci circle, r4 int4range, r8 int8range,
  rn numrange, rts tsrange, rtz tstzrange, rd daterange, multi int4multirange);
INSERT INTO shapes VALUES
  (1, '(1.5,-2)', '{1,2,3}', '[(1,2),(3,4)]', '(3,4),(1,2)', '((1,2),(3,4))', '((0,0),(1,0),(1,1))', '<(1,2),3>',
   '[1,5)', '[1,)', '(1.5,2.5]', '[2026-01-01 00:00,2026-01-02 00:00)', '[2026-01-01 00:00+00,)', '[2026-01-01,2026-02-01]',
   '{[1,3), [7,9)}'),
  (2, null, null, null, null, '[(1,2),(3,4)]', null, null, 'empty', null, null, null, null, null, '{}'),
  (3, null, null, null, null, null, null, null, null, null, null, null, null, null, null);
CREATE TABLE lists (
  id int PRIMARY KEY, b boolean[], i2 smallint[], i4 int[], i8 bigint[], f4 real[], f8 double precision[], n numeric(10, 2)[],
  v varchar(9)[], t text[], c char(2)[], d date[], ts timestamp[], tstz timestamptz[], ti time[], u uuid[], j json[],
  jb jsonb[], ip inet[], e mood[], i44 int[][], by bytea[], bit3 bit(3)[], ci citext[], r int4range[], s small[]);
INSERT INTO lists VALUES
  (1, '{t,f,null}', '{1,2}', '{1,null}', '{3}', '{1.5}', '{2.25,NaN}', '{1.25,3}', '{a,"b,c"}', '{"",null,"x\"y"}', '{a}',
   '{2026-12-22}', '{2026-12-22 14:10:33.5}', '{2026-12-22 14:10:33+00}', '{14:10:33}',
   '{9f1b2c3d-0000-4000-8000-0123456789ab}', '{"{\"a\": 1}"}', '{"{\"a\": 1}"}', '{10.0.0.1}', '{sad,happy}',
   '{{1,2},{3,4}}', '{"\\x00ff"}', '{101}', '{Ab}', '{"[1,3)"}', '{1,2}'),
  (2, '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}', '{}',
   '{}', '{}', '{}', '{}', '{}');
CREATE TABLE defaults (
  id serial PRIMARY KEY, b boolean DEFAULT true, i int NOT NULL DEFAULT 42, n numeric(6, 2) DEFAULT 12.5,
  t text DEFAULT 'it''s', v varchar(9) NOT NULL DEFAULT '', d date DEFAULT '2026-01-02', ts timestamp DEFAULT '2026-01-02 03:04:05',
  now timestamptz, u uuid DEFAULT '9f1b2c3d-0000-4000-8000-0123456789ab', e mood DEFAULT 'happy', f float8 DEFAULT 1.5,
  j jsonb DEFAULT '{}', by bytea DEFAULT '\x01', li int[] DEFAULT '{}', ti time DEFAULT '01:02:03', iv interval DEFAULT '1 day');
INSERT INTO defaults DEFAULT VALUES;
CREATE TABLE "We ird.T-ä" ("a.b" int PRIMARY KEY, "select" text, "Größe" int);
INSERT INTO "We ird.T-ä" VALUES (1, 'x', 2);
CREATE TABLE no_key (a int, b text);
INSERT INTO no_key VALUES (1, 'x'), (1, 'x');
CREATE TABLE unique_key (a int NOT NULL UNIQUE, b text);
ALTER TABLE unique_key REPLICA IDENTITY USING INDEX unique_key_a_key;
INSERT INTO unique_key VALUES (1, 'x');
CREATE TABLE full_rows (id int PRIMARY KEY, a text, b text);
ALTER TABLE full_rows REPLICA IDENTITY FULL;
ALTER TABLE full_rows ALTER b SET STORAGE EXTERNAL;
CREATE TABLE moving (id int PRIMARY KEY, a text, b int);
INSERT INTO moving VALUES (1, 'first', 1);
CREATE TABLE parts (id int, day date, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE parts_2026 PARTITION OF parts FOR VALUES FROM ('2026-01-01') TO ('2027-01-01');
INSERT INTO parts VALUES (1, '2026-05-05');

-- stage: running
UPDATE numbers SET i2 = 9, f8 = 0.1, n = -7.10;
UPDATE texts SET v = 'changed', by = '\x01';
UPDATE times SET ts = '2026-07-01 00:00:00.000001', tstz = '2026-07-01 00:00:00.5+09';
UPDATE shapes SET p = '(0,0)';
UPDATE lists SET i4 = '{7}';
INSERT INTO numbers SELECT id + 10, b, i2, i4, i8, f4, f8, o, n, n5, n10_2, n3__2, m, d, s, bit1, bit5, bits FROM numbers;
INSERT INTO texts SELECT id + 10, c, one, v, v10, t, ci, by, j, jb, x, u, na, e, h, tree, isbn, inet, cidr, mac, mac8, vec, query, lsn, comp FROM texts;
INSERT INTO times SELECT id + 10, d, t, t0, t3, tz, ts, ts0, ts3, tstz, tstz3, i FROM times;
INSERT INTO shapes SELECT id + 10, p, li, ls, bo, pa, po, ci, r4, r8, rn, rts, rtz, rd, multi FROM shapes;
INSERT INTO lists SELECT id + 10, b, i2, i4, i8, f4, f8, n, v, t, c, d, ts, tstz, ti, u, j, jb, ip, e, i44, by, bit3, ci, r, s FROM lists;
INSERT INTO defaults DEFAULT VALUES;
INSERT INTO full_rows VALUES (1, 'a', repeat('b', 3000)), (2, 'c', 'd');
UPDATE full_rows SET a = 'x';
UPDATE full_rows SET id = 3 WHERE id = 2;
DELETE FROM full_rows WHERE id = 3;
INSERT INTO no_key VALUES (2, null);
UPDATE unique_key SET a = 2;
DELETE FROM unique_key;
UPDATE "We ird.T-ä" SET "select" = null;
INSERT INTO parts VALUES (2, '2026-06-06');
UPDATE parts SET id = 5 WHERE id = 1;
BEGIN; INSERT INTO moving VALUES (2, 'one transaction', 2); UPDATE moving SET b = 3 WHERE id = 2; DELETE FROM moving WHERE id = 2; COMMIT;
BEGIN; INSERT INTO moving VALUES (3, 'taken back', 2); ROLLBACK;
SELECT pg_logical_emit_message(true, 'greeting', 'hello');
TRUNCATE no_key;
-- wait
ALTER TABLE moving ADD c int DEFAULT 7;
INSERT INTO moving VALUES (4, 'with c', 1, 2);
-- wait
ALTER TABLE moving RENAME a TO first;
UPDATE moving SET c = 8 WHERE id = 1;
-- wait
ALTER TABLE moving ALTER b TYPE text;
INSERT INTO moving VALUES (5, 'b is text', 'three', null);
-- wait
ALTER TABLE moving DROP c, ADD d timestamp;
INSERT INTO moving VALUES (6, 'without c', null, '2026-01-01');
-- wait

-- stage: stopped
ALTER TABLE moving ADD e boolean;
INSERT INTO moving VALUES (7, 'while stopped', null, null, true);
UPDATE numbers SET i4 = 5 WHERE id < 3;
DELETE FROM times WHERE id > 10;

-- stage: again
INSERT INTO moving VALUES (8, 'again', null, null, false);
UPDATE texts SET t = 'again' WHERE id = 1;
-- wait
ALTER TABLE moving DROP CONSTRAINT moving_pkey, ADD PRIMARY KEY (id, first);
INSERT INTO moving VALUES (9, 'key of two', null, null, false);

-- stage: stopped again
ALTER TABLE moving RENAME e TO f;
DELETE FROM moving WHERE id = 4;
INSERT INTO moving VALUES (10, 'stopped again', null, null, false);

-- stage: back
UPDATE moving SET f = true WHERE id = 10;
DELETE FROM lists;
