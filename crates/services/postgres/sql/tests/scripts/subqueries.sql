-- Subqueries, common table expressions and set operations.
create table team(id int primary key, name text, lead int);
create table person(id int primary key, name text, team int, pay int, boss int);
insert into team values (1, 'core', 10), (2, 'apps', 13), (3, 'none', null);
insert into person values (10, 'Ada', 1, 900, null), (11, 'Ben', 1, 700, 10), (12, 'Cem', 1, 700, 10), (13, 'Dot', 2, 800, 10), (14, 'Eli', 2, 500, 13), (15, 'Fay', null, 400, 14);
-- One value.
select name, (select name from team where id = p.team) as team from person p order by id;
select (select 1 where false), (select null), (select count(*) from team);
select (select id from team);
select (select 1, 2);
select name from person where pay = (select max(pay) from person where team = 2);
select name from person p where pay > (select avg(pay) from person where team = p.team) order by id;
select (select max(pay) - min(pay) from person q where q.team = t.id) as range, name from team t order by id;
select (select (select t.name) || '!') from team t order by id;
-- IN, EXISTS, ANY and ALL.
select name from person where team in (select id from team where lead is not null) order by id;
select name from person where team not in (select id from team where name = 'core') order by id;
select name from team where id not in (select team from person);
select name from team t where not exists (select from person where team = t.id);
select name from team t where exists (select 1 from person p where p.team = t.id and p.pay > 800);
select name from person where pay >= all (select pay from person);
select name from person where pay > any (select pay from person where team = 1) order by id;
select name from person where pay = some (array[400, 500]) order by id;
select name from person where (team, pay) in (select team, max(pay) from person group by team) order by id;
select 1 > all (select 1 where false), 1 > any (select 1 where false), 1 in (select null::int), 1 = all (select null::int);
select name from person where team in (select id, name from team);
-- Subqueries as tables.
select t.team, t.total from (select team, sum(pay) as total from person group by team) t where t.total > 1000 order by 1;
select * from (select 1 as a) x, (select 2 as b) y;
select avg(n) from (select count(*) as n from person group by team) t;
select array(select name from person where team = 1 order by name), array(select 1 where false);
select name from person order by (select name from team where id = person.team) nulls first, person.id;
select team, count(*) from person group by team having count(*) = (select max(n) from (select count(*) n from person group by team) t);
-- WITH.
with rich as (select * from person where pay >= 700), cores as (select * from rich where team = 1) select name from cores order by name;
with a(x, y) as (select 1, 2) select y, x from a;
with a as (select 1 as x), b as (select x + 1 as x from a) select a.x, b.x from a, b;
with a as (select 1) select * from b;
with a as materialized (select id from team) select count(*) from a x join a y on x.id <= y.id;
with team as (select 'shadow' as name) select name from team;
with a as (select 1 as x) select (with b as (select x + 1 as y from a) select y from b);
with t as (values (1, 'a'), (2, 'b')) select column2 from t where column1 = 2;
-- Recursion: hierarchies, paths and series.
with recursive below(id, name, depth, path) as (
    select id, name, 0, name from person where boss is null
    union all
    select p.id, p.name, depth + 1, path || '/' || p.name from person p join below on p.boss = below.id
)
select repeat('  ', depth) || name as tree, path from below order by path;
with recursive up as (select id, name, boss from person where name = 'Fay' union all select p.id, p.name, p.boss from person p join up on up.boss = p.id) select string_agg(name, ' < ') from up;
with recursive fib(a, b) as (select 0, 1 union all select b, a + b from fib where b < 100) select array_agg(a) from fib;
with recursive r(n) as (select 1 union select n % 3 + 1 from r) select n from r order by n;
with recursive d(day) as (select date '2026-02-27' union all select day + 1 from d where day < '2026-03-02') select day from d;
with recursive edge(a, b) as (values (1, 2), (2, 3), (3, 1), (3, 4)), reach(b, path) as (
    select b, array[1, b] from edge where a = 1
    union all
    select e.b, path || e.b from edge e join reach r on r.b = e.a where e.b <> all (path)
)
select path from reach order by path;
with recursive r as (select 1 as n union all select n + 1 from r where n < 3), s as (select n * 10 as m from r) select sum(m) from s;
with recursive r(n) as (select 1 union all select 'x' from r) select * from r;
-- Set operations.
select 1 union select 1, 2;
select 1 union select 2 union all select 2 order by 1;
select 1 union all (select 2 union select 2) order by 1;
select team from person union select id from team order by 1 nulls first;
select team from person except select id from team;
select team from person intersect select id from team order by 1;
select x from (values (1), (1), (2), (2), (2)) t(x) intersect all select x from (values (1), (2), (2)) u(x) order by 1;
select x from (values (1), (1), (2), (2), (2)) t(x) except all select x from (values (1), (2)) u(x) order by 1;
select 1 as a union select 2 as b order by a desc;
select name from team union select name from person order by lower(name);
select name from team where id = 1 union (select name from person order by pay desc limit 1) order by name;
select 1 union select 2 intersect select 2 order by 1;
(select 1 union select 2) intersect select 2;
select 1 union select 'a';
select 1 union select 2.5 order by 1;
select null union select null;
select 'a' union all select null order by 1;
(select name from person order by id limit 1) union all (select name from person order by id desc limit 1);
select 1 union select 2 limit 1 offset 1;
-- LIMIT and OFFSET.
select id from person order by id limit 2;
select id from person order by id limit 2 offset 4;
select id from person order by id offset 5;
select id from person order by id limit all offset 4;
select id from person order by id limit null offset 5;
select id from person order by id limit (select count(*) - 1 from team);
select id from person order by id limit 0;
select id from person limit -1;
select id from person order by id fetch first row only;
select pay from person order by pay desc fetch first 2 rows with ties;
-- ORDER BY.
select name, pay from person order by pay desc, name desc limit 3;
select name, pay as p from person order by p, 1 limit 2;
select name, pay / 100 as pay from person order by pay limit 2;
select name from person order by pay % 300, name;
select name from person order by 2;
select name as x from person order by x || 'a' limit 1;
select distinct team from person order by pay;
select distinct team, pay > 600 as good from person order by team, good;
select distinct on (team) team, name, pay from person order by team, pay, name;
select distinct on (team) name from person order by pay;
select name from person order by case when team = 2 then 0 else 1 end, id desc;
