create extension hstore;
create extension citext;
-- Floats: ties go to the even digit, and no text lies halfway between two floats.
select '0.408203125'::real a, '0.0009765625'::real b, '1048576.25'::real c, '3.81608e9'::real d, '1e23'::float8 e, '562949953421312.25'::float8 f;
select '1.00000005960464477539062500001'::real a, to_json(1e20::float8) b;
-- Only ASCII white space separates values or needs quotes.
select array[E'山田\u3000太郎'] a, row(E'a\u00a0b') b, length((E'{sale\u00a0}'::text[])[1]) c, E'{\013a}'::text[] d, '{\null}'::text[] e;
create type words as range (subtype = text, collation = "C");
select words(E'a\u3000b', null) a, E'\u00a0a=>b\u3000c'::hstore b, length(E'a\u00a0b'::tsvector) c;
select '::1.2.3.4'::inet a, host('::1:0') b, '::ffff'::cidr c;
select '(-infinity,infinity]'::daterange a, daterange('2020-01-01', 'infinity', '[]') @> 'infinity'::date b, '[infinity,infinity]'::daterange c;
-- Casts.
select 'a=>1'::hstore::json a, '12'::citext::int b, '{abc}'::varchar(2)[] c, '{1}'::bit(2)[] d;
select '1999-01-01 00:00:00.5'::timestamp(0) a, '2001-01-01 00:00:00.5'::timestamp(0) b;
-- JSON.
select '"a"'::jsonb ->> 0 a, '1'::jsonb -> -1 b, '1'::jsonb -> 1 c, '{}'::jsonb -> 0 d, to_jsonb('{a}'::char(2)[]) e;
set timezone = 'UTC';
set datestyle = 'German';
select to_json('2020-01-02'::date) a, to_json('2020-01-02 03:04'::timestamp) b, to_json('0044-03-15 BC'::timestamptz) c;
select sign('NaN'::float8);
-- NULL in a list of keys is no key, not even the empty one.
create table documents (j jsonb, h hstore);
create index on documents using gin (j);
create index on documents using gin (h);
insert into documents values ('{"": 1}', '""=>1'), ('{"a": 1}', 'a=>1');
select j ?| '{NULL}' a, j #> '{NULL}' b, j - '{NULL}'::text[] c, h -> '{NULL}'::text[] d from documents;
select count(*) from documents where j ?& '{a,NULL}';
select count(*) from documents where h ?& '{NULL}';
