-- Needs feature level 8.
-- SEARCH and CYCLE in recursive queries.
create table edges (a int, b int, label text);
insert into edges values (1, 2, 'x'), (1, 3, 'y z'), (2, 4, null), (3, 4, 'w'), (4, 1, 'back');
with recursive walk as (select * from edges where a = 1 union all select e.* from edges e, walk w where e.a = w.b and e.b <> 1) search depth first by a, b set place select * from walk order by place;
with recursive walk as (select * from edges where a = 1 union all select e.* from edges e join walk w on e.a = w.b and e.b <> 1) search breadth first by b, label set place select * from walk order by place;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) cycle n set seen using path select *, pg_typeof(path), cardinality(path) from walk order by path;
with recursive walk (n) as (select 1 union select b from edges, walk where a = n and not seen) search depth first by n set place cycle n set seen using path select n, seen from walk order by place;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) cycle n set seen to 'Y' default 'N' using path select n, seen, pg_typeof(seen) from walk order by path;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) cycle n set seen to 1 default 0.5 using path select n, seen from walk order by path;
-- Rows with NULL are equal, and a star within the query leaves the added columns out.
with recursive same (n, m) as (select 1, null::int union all select * from same) cycle n, m set seen using path select * from same;
with recursive same (n) as (select 1 union all select s.* from same s) search breadth first by n set place select * from same limit 3;
with recursive walk (n) as (select 1 union all select distinct b from edges, walk where a = n and b <> 1) search breadth first by n set place select n from walk order by place;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) search depth first by m set place select 1;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) search depth first by n, n set place select 1;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = 1) cycle n set n using path select 1;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) cycle n set path using path select 1;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) search depth first by n set path cycle n set seen using path select 1;
with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) cycle n set seen to true default 1 using path select 1;
with recursive walk (n) as (select 1 union all select n from (select n from walk) w) cycle n set seen using path select * from walk;
with recursive walk (n) as (select 1 union all select 2) cycle n set seen using path select 1;
with walk (n) as (select 1) search depth first by n set place select 1;
create view reached as with recursive walk (n) as (select 1 union all select b from edges, walk where a = n) search breadth first by n set place cycle n set seen to 'yes' default 'no' using path select n, seen, path::text from walk order by place, path;
alter table edges rename column b to target;
alter table edges rename to links;
select * from reached;
with recursive walk (n, m) as (select 1, 'a' union all select n + 1, m from walk where n < 2) search depth first by m, n set place cycle n set seen using path select to_json(place), to_json(path) from walk;
