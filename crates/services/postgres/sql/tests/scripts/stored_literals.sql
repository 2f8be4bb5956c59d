-- Texts in constraints, indexes and generated columns have the type of what they are compared with.
create table t (
  id int, d jsonb, a int[], ts timestamp, v varchar(5), n numeric, s smallint, k date, b bool,
  check (d ->> 'kind' <> 'x'), check (d -> 'q' = '1'), check (a[1] > '5'), check (a || 5 <> '{1}'),
  check (ts - ts < '1 day'), check (ts + '1 day' > '2020-01-01'), check (k - k < '5'),
  check (k + 1 > '2020-01-01'), check (v || 1 <> 'x'), check (n * 2 > '5.5'), check (s + 1 > '3'),
  check ((d @> '{}') = 't'), check (extract(year from ts) > '5'), check (lower(v) <> 'x'),
  check (length(v) < '9'), check (id::text <> 'y'), check (n::int > '5'),
  check (date_trunc('year', ts) >= '2020-01-01'), check (id > -n), check (-id < 0),
  check ((d ->> 'kind') in ('a', 'b')), check (a[1] in ('6', '7')), check (a[1] not in ('8')),
  check (case when b then 'x' else 'y' end = 'x'), check ('x' <> d ->> 'kind'),
  check (coalesce(k, '2020-01-01') >= '2020-01-01'), check (d ->> 'kind' is distinct from 'z'),
  check (isfinite(ts) = 'true'), check (daterange(k, '2030-01-01') @> k)
);
create unique index on t (id) where (d ->> 'kind') = 'a';
create index on t ((d ->> 'kind')) where a[1] = '6' and extract(month from ts) = '1';
alter table t add kind text generated always as (case d ->> 'kind' when 'a' then 'first' end) stored;
alter table t add more text generated always as (coalesce(d ->> 'more', 'none')) stored;
alter table t add part text generated always as (left(v, '1') || '-' || id) stored;
insert into t values
  (1, '{"kind": "a", "q": 1}', '{6}', '2025-01-01', 'a', 100, 5, '2025-01-01', true);
insert into t values
  (1, '{"kind": "a", "q": 1}', '{6}', '2025-01-01', 'a', 100, 5, '2025-01-01', true);
insert into t values
  (1, '{"kind": "x", "q": 1}', '{6}', '2025-01-01', 'a', 100, 5, '2025-01-01', true);
select id, kind, more, part from t where d ->> 'kind' = 'a';
update t set d = '{"kind": "b", "q": 1, "more": 5}' returning kind, more;
