-- Forms of queries and commands whose meaning depends on reading PostgreSQL's own grammar.
create table t (id int primary key, a int, b text);
create table u (id int primary key, a int);
insert into t values (1, 10, 'x'), (2, 20, 'y'), (3, 20, null);
insert into u values (1, 7), (2, 8);

-- Locking clauses.
select id from t a join u b using (id) order by id for update of a, b;
select t.id from t, u where t.id = u.id order by 1 for no key update of t, u nowait for key share of u;
select 1 for update;
select 1 as one for share for key share skip locked;
select id from t for update of t, missing;
select distinct a from t for key share;
(select id from t order by id) for update limit 1;

-- TABLE.
table u order by id desc limit 1;
create table copied as table u;
insert into copied table only u;
create view shown as table u;
prepare all_rows as table shown;
execute all_rows;
select count(*) from (table copied) c where exists (table u);
with w as (table u) table w except table copied;
copy (table u) to stdout;

-- Parentheses around queries.
select ((select 1) union (select 1) limit 1);
select ((select 2 as two) union all (select 1) order by 1 limit 1) + 1 as sum;
select id from t where id in ((select 1) union (select 3)) order by id;
select id from t where id = any ((select 1) except (select 3));
((select id from t order by id desc limit 2) union all (values (0))) order by 1;
select 1 union select 2 intersect select 2 except select 1;
select * from ((select 1 as n) union (select 2)) s order by n;
select array((select 1) union (select 2) order by 1);
with recursive r (n) as ((select 1) union all (select 10) union all (select n + 1 from r where n < 2)) select * from r order by n;
with recursive r (n) as (select 1 intersect select n from r) table r;
with recursive r (n) as (select n from r union all select 1) table r;
select (values (5)), 2 = any (values (1), (2)) as found, 3 in (values (1)) as missing;
select b from t where b like any (select 'x%') or b ~ all (select 'y') order by b;
select 'a' not like all (array['b', 'c']) as unlike;

-- FETCH FIRST.
select id from t order by id fetch first (1 + 1) rows only;
select id from t order by id offset (select 1) rows fetch next row only;
select a from t order by a desc fetch first (select 1) rows with ties;
select id from t order by id limit all offset 2;

-- Grouping sets.
select a, b, count(*) from t group by distinct rollup (a, b), rollup (a) order by 1, 2, 3;
select a, count(*) from t group by all rollup (a), rollup (a) order by 1, 2;
select a, b, grouping(a, b) from t group by grouping sets (rollup (a), grouping sets ((a, b), ())) order by 1, 2, 3;
select count(*) from t group by ();

-- Rows and their fields.
update u set (id, a) = row(x.*) from (select 2 as id, 80 as a) x where u.id = x.id;
update u set (a) = row(70) where id = 1;
update u set (id, a) = row(1);
update u set (id, a) = 1;
select row((u).*, 0), (row(1, 2)).f2 from u order by 1;
select id from t where row(id, a) in (select 2, 20);
select ((1, 2) = (1, 2)) = true as same;
select default;
select -2 ^ 2 as square, - (2) as negative, (1 + 2) * 3 as product;

-- Functions in FROM.
select * from rows from (generate_series(1, 2), unnest(array['a'], array[1, 2, 3])) with ordinality;
select * from rows from (json_to_record('{"a": 1}') as (a int), json_to_record('{"b": "x"}') as (b text));
select * from coalesce(null, 1), cast(2 as text) c, make_interval(days => 3) i;
select * from generate_series(1, 2) as (n int);

-- MERGE.
create table counted (id int generated always as identity, a int);
merge into counted c using u on c.a = u.a when not matched and u.id = 1 then insert overriding system value values (50, u.a);
table counted;

-- COPY.
copy u from stdin with (format csv, header, delimiter ';') where a > 5 and id <> 5;
id;a
3;3
4;6
5;9
\.
copy u from stdin csv where id = 6;
6,1
7,1
\.
copy (table u order by id) to stdout delimiter as '|' null as '' csv header force quote a;
copy u to stdout where a > 1;
copy (select 1 into n) to stdout;
copy u to stdout (format nothing);
copy u to stdout (nothing);
copy u to stdout (delimiter 'ab');

-- Settings and cursors.
set schema 'public';
show search_path;
set application_name to Mixed;
set application_name from current;
show application_name;
set session time zone -3;
select timestamptz '2020-01-01 00:00+00';
set time zone interval '+05:30' hour to minute;
select timestamptz '2020-01-01 00:00+00';
reset time zone;
begin isolation level repeatable read, read only not deferrable;
declare next no scroll cursor without hold for (select 1 as n) union all (select 2) order by 1;
fetch next;
fetch next next;
savepoint savepoint;
release savepoint;
end and no chain;
vacuum (analyze, verbose false) t (a), u;
cluster t using t_pkey;
do language plpgsql $$ declare n int; begin case (1, 2) when (0, 0), (1, 2) then n := 1; end case; for i in n..2 loop raise notice '%', i; end loop; end $$;
