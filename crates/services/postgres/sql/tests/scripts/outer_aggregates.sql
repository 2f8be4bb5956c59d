-- An aggregate belongs to the innermost query whose columns it reads.
create table sales (id int primary key, shop text, amount int);
create table tiers (least_total int primary key, name text);
insert into sales values (1, 'a', 10), (2, 'a', 30), (3, 'b', 5), (4, 'c', null), (5, 'a', 10);
insert into tiers values (0, 'low'), (20, 'middle'), (45, 'high');
select (select max(s.amount)) from sales s;
select (select count(s.amount)) from sales s where id < 0;
select (select count(*) filter (where s.amount > 5)) from sales s;
select (select string_agg(s.shop, ',' order by s.id desc)) from sales s;
select (select sum(distinct s.amount)), count(*) from sales s;
select (select (select min(s.amount) + max(t.least_total)) from tiers t) from sales s;
select (select max((select t.name from tiers t where t.least_total = s.amount * 2))) from sales s;
select shop, (select name from tiers where least_total <= sum(s.amount) order by least_total desc limit 1) from sales s group by shop order by 1;
select shop from sales s group by shop having exists (select from tiers where least_total > sum(s.amount)) order by 1;
select shop from sales s group by shop having 20 in (select least_total from tiers where least_total < sum(s.amount));
select shop from sales s group by shop order by (select sum(s.amount));
select shop, (select count(*) + count(s.id) from tiers) from sales s group by rollup (shop) order by 1;
select shop, (select sum(least_total + max(s.amount)) from tiers) from sales s group by shop order by 1;
select shop, (select sum(x) from unnest(array_agg(s.amount)) x) from sales s group by shop order by 1;
select shop, (select max(x) from tiers t, lateral (select t.least_total + sum(s.amount) x) l) from sales s group by shop order by 1;
select shop, (with w as (select sum(s.amount) x) select (select x from w)) from sales s group by shop order by 1;
select shop, rank() over (order by (select sum(s.amount))) from sales s group by shop order by 1;
select id, shop, (select sum(s.amount) || s.shop) as both from sales s group by id order by 1;
select (select rank(20) within group (order by s.amount)) from sales s;
create view highest as select (select max(s.amount)) from sales s;
select id from sales where amount = (select * from highest);
-- These stay in the subquery.
select id, (select sum(s.amount + least_total) from tiers) from sales s order by 1;
select id, (select sum(s.amount) filter (where least_total > 0) from tiers) from sales s order by 1;
select id, (select sum(1) from tiers), (select sum(s.amount) over ()) from sales s order by 1;
create function thrice(n int) returns bigint language sql stable as 'select sum(n) from tiers';
select id, thrice(amount) from sales order by 1;
-- The outer query must allow an aggregate there.
select id, (select max(s.amount)) from sales s;
select id from sales s where amount = (select max(s.amount));
select (select max(s.amount)) from sales s group by 1;
select sum((select max(s.amount))) from sales s;
select (select sum(max(s.amount))) from sales s;
do $$ begin update sales s set amount = (select max(s.amount)); exception when grouping_error then raise notice 'rejected'; end $$;
do $$ begin perform 1 from sales s, lateral (select max(s.amount)) m; exception when grouping_error then raise notice 'rejected'; end $$;
-- The direct arguments of an ordered-set aggregate do not decide its level.
select (select rank(s.amount) within group (order by 15)) from sales s order by id;
select (select percentile_disc(s.id / 10.0) within group (order by 1) from tiers) from sales s;
select (select cume_dist(30) within group (order by least_total) filter (where s.id > 1) from tiers)
    from sales s order by id;
select (select percent_rank(20) within group (order by s.amount)) from sales s;
select (select rank(least_total) within group (order by s.amount) from tiers) from sales s;
-- `tableoid` is a column of its table.
select (select count(*) filter (where t.tableoid > s.id) from tiers t) from sales s;
select (select count(s.tableoid)) from sales s group by shop order by shop;
-- A column that is bound as a constant decides the level from within a subquery too.
create table two_rows as select generate_series(1, 2) as n;
select (select count((select tableoid))) from two_rows;
select (select count((select min(tableoid) from two_rows))) from two_rows;
