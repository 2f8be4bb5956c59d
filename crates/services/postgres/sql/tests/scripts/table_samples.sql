-- TABLESAMPLE. Which rows a seed selects differs from PostgreSQL, so only counts and relations are compared.
create table t(id int primary key, kind int, note text);
insert into t select g, g % 4, 'row ' || g from generate_series(1, 400) g;
create index on t (kind);
select count(*) from t tablesample bernoulli (0);
select count(*) from t tablesample system (100);
select count(*) between 140 and 260 from t tablesample bernoulli (50);
select count(*) between 10 and 80 from t as x tablesample pg_catalog.bernoulli (5 * 2) repeatable (-1.5 + 1);
select * from t tablesample "bernoulli" (100) where id = 7;
select x from t x (a) tablesample system (100) repeatable (1) where a = 7;
-- A seed selects the same rows, whatever reads them.
select count(*) from (select id from t tablesample bernoulli (30) repeatable (7) where kind = 1 except select id from t tablesample bernoulli (30) repeatable (7)) x;
select count(*) from (select id from t tablesample bernoulli (30) repeatable (7) except select id from t tablesample bernoulli (60) repeatable (7)) x;
select count(*) > 0 from (select id from t tablesample bernoulli (30) repeatable (7) except select id from t tablesample bernoulli (30) repeatable (8)) x;
select count(*) > 0 from (select id from t tablesample bernoulli (30) except select id from t tablesample bernoulli (30)) x;
-- OFFSET belongs to the query.
select count(*) from (select id from t tablesample bernoulli (100) offset 390) x;
select count(*) from (select id from t tablesample bernoulli (100) repeatable (1) offset 390 limit 4) x;
select percent, count(id) from (values (0), (100)) v (percent) left join lateral (select id from t tablesample bernoulli (percent)) x on true group by 1 order by 1;
select percent, (select count(*) from t tablesample system (percent) repeatable (percent)) from (values (0), (100)) v (percent);
select count(*), count(b.id) from t a left join t b tablesample bernoulli (0) using (id);
select count(*) from t tablesample bernoulli ((select 100));
select count(ctid) from t tablesample bernoulli (100);
select id from t tablesample bernoulli (100) where id = 3 for update;
prepare part(real, int) as select count(*) from t tablesample bernoulli ($1) repeatable ($2);
execute part(0, 1);
execute part(100, 1);
create function sampled(percent int) returns int[] language plpgsql as $$
begin
  return array(select id from t tablesample bernoulli (percent) order by id);
end $$;
select cardinality(sampled(0)), cardinality(sampled(100)), sampled(50) = sampled(50);
-- Views, materialized views, partitions, tables without a key, and the catalog.
create view none_of_t as select id from t tablesample bernoulli (0) repeatable (2 + 3);
create view some_of_t as select id from t tablesample bernoulli (30) repeatable (7);
alter table t rename to u;
alter table u rename column id to n;
select count(*) from none_of_t;
select (select sum(id) from some_of_t) = (select sum(n) from u tablesample bernoulli (30) repeatable (7));
delete from none_of_t;
create materialized view m as select n from u;
select count(*) between 140 and 260 from m tablesample bernoulli (50);
create table p(a int, b text) partition by range (a);
create table p1 partition of p for values from (0) to (1);
create table p2 partition of p default;
insert into p select g % 2, 'same' from generate_series(1, 400) g;
select tableoid::regclass, count(*) between 55 and 145 from p tablesample bernoulli (50) group by 1 order by 1;
select count(*) from only p tablesample bernoulli (100);
select count(*) from pg_class tablesample bernoulli (0);
-- Writes.
update p set b = 'other' from u tablesample bernoulli (0) where n = a;
update p set (a, b) = (select count(*), 'it''''s' from u tablesample bernoulli (0) repeatable (-1)) where a = 0;
select distinct a, b from p order by 1;
delete from p using u tablesample system (0);
merge into p using u tablesample bernoulli (0) on n = a when not matched then insert values (n, 'new');
with gone as (delete from u where n in (select n from u tablesample bernoulli (1)) returning n) select count(*) < 30 from gone;
-- Mistakes.
create table empty(a int);
select count(*) from empty tablesample bernoulli (101);
select count(*) from u tablesample system (-1);
select count(*) from u tablesample bernoulli (null);
select count(*) from u tablesample bernoulli (1) repeatable (null);
select count(*) from u tablesample bernoulli (1, 2);
select count(*) from u tablesample bernoulli (true);
select count(*) from u tablesample bernoulli (n);
select count(*) from u tablesample system_rows (1);
select count(*) from some_of_t tablesample bernoulli (1);
with w as (select 1) select * from w tablesample bernoulli (1);
select 1 as tablesample;
