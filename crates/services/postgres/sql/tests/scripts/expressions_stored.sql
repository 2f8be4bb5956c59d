-- Defaults, checks and index expressions as PostgreSQL shows them.
create table t(
  a int default 5, b text default 'x', c varchar(5) default 'y', d timestamptz default now(), e numeric(5,2) default 1.5,
  f bool default true, g int default -1, h date default current_date, i text default null, j jsonb default '{}', k int[] default '{}',
  l text default 'a' || 'b', m int default (1 + 2) * 3, n timestamp default current_timestamp, o bigint default 10000000000, p uuid default gen_random_uuid(),
  check (a > 0), check (b <> ''), check (c in ('a', 'b')), check (a < 10 and b is not null or f), check (length(c) > 1), check (e >= 0), check (a between 1 and 5), check (b in ('x', 'y')), check (not f), constraint named check (e > a), check (b like 'x%'));
select attname, pg_get_expr(adbin, adrelid) from pg_attrdef join pg_attribute on attrelid = adrelid and attnum = adnum where adrelid = 't'::regclass order by adnum;
select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = 't'::regclass order by oid;
create index on t (lower(b));
create index on t ((a + 1), b desc) where f;
create unique index on t (c) include (a);
select indexdef from pg_indexes where tablename = 't' order by indexname;
create view v as select a, b from t where a > 1;
select count(*) from v;
-- The pretty form leaves out parentheses that the order of operators makes superfluous.
create table p(a int default (1 + 2) * 3, b text default 'a' || 'b', c varchar(5), e numeric, f bool,
  constraint c1 check (a + 1 > 2 * a - 3), constraint c2 check (a < 10 and b is not null or f), constraint c3 check ((f or a > 1) and not f),
  constraint c4 check (c in ('a', 'b') and length(c) > 1), constraint c5 check (a - (a - 1) > 0), constraint c6 check ((a - 1) - 1 > 0), constraint c7 check ((a + 1) * 2 > 0),
  constraint c8 check (f), constraint c9 check (e > a), constraint d1 check (coalesce(a, a + 1) > 0), constraint d2 check ((a + 1) is not null), constraint d3 check (not (a > 1)),
  constraint d5 check ((a > 1) = f), constraint d6 check (b like 'x%' or b = 'y'), constraint d7 check (lower(b) = upper(b)));
select conname, pg_get_constraintdef(oid, true), pg_get_constraintdef(oid) from pg_constraint where conrelid = 'p'::regclass order by conname;
select attname, pg_get_expr(adbin, adrelid, true) from pg_attrdef join pg_attribute on attrelid = adrelid and attnum = adnum where adrelid = 'p'::regclass order by adnum;
create index p1 on p (lower(c), (a + 1), (lower(b) || upper(b))) where f and a > 1;
create index p2 on p (a) where f;
select pg_get_indexdef('p1'::regclass, 0, true), pg_get_indexdef('p1'::regclass), pg_get_indexdef('p1'::regclass, 2, true), pg_get_indexdef('p1'::regclass, 1, false), pg_get_indexdef('p2'::regclass);
-- A literal has the type of the column that it stands for.
create table runs (id int primary key, ended timestamp, name varchar(9), share int default 1);
create index runs_ended on runs (coalesce(ended, '9999-12-31 23:59:59') desc, coalesce(name, ''), greatest(share, 0));
insert into runs values (1, null, null), (2, '2020-01-01', 'two');
select id from runs order by coalesce(ended, '9999-12-31 23:59:59');
select indexdef from pg_indexes where indexname = 'runs_ended';
-- Both sides of an operator show their casts to text.
create table parties (code varchar(9), title varchar(9), note text);
create index parties_titles on parties ((code || title), (note || title)) where code <> title;
select pg_get_indexdef('parties_titles'::regclass);
