-- GiST indexes on ranges, multiranges and shapes, with the values that have classes of their own.
set client_min_messages = warning;
-- PostgreSQL 15 misses rows when its own index searches for `<@` of multiranges.
set enable_indexscan = off;
set enable_bitmapscan = off;
create extension btree_gist;
create table t (id int primary key, room text, r numrange, m int4multirange, p point, b box);
create index on t using gist (r);
create index on t using gist (m);
create index on t using gist (room, r);
create index on t using gist (p, b);
insert into t values
    (1, 'a', '[1,2)', '{[1,3),[7,9)}', '(0,0)', '(0,0),(1,1)'),
    (2, 'a', '(,5]', '{(,0)}', '(-1,-1.5)', '(-50,-50),(50,50)'),
    (3, 'b', '[4,)', '{}', '(1e12,3)', '(2,2),(2,2)'),
    (4, 'b', 'empty', '{[5,)}', '(0.0000001,0)', '(1e300,0),(0,1)'),
    (5, null, '(,)', null, null, null),
    (6, 'a', null, '{[3,5)}', '(Infinity,2)', '(-Infinity,3),(0,4)'),
    (7, 'a', '[2,2]', '{[100,1000000)}', '(3,4)', '(1,1),(3,3)'),
    (8, 'b', '[-1e400,NaN]', '{[0,1),[2,3),[9,10)}', '(-3,4.5)', '(-9,-9),(-8,-8)');
select q, array(select id from t where r && q order by id) as overlap,
       array(select id from t where r @> q order by id) as contain,
       array(select id from t where q @> r order by id) as within,
       array(select id from t where r -|- q order by id) as adjacent,
       array(select id from t where r = q order by id) as equal,
       array(select id from t where room = 'a' and r && q order by id) as of_room
from unnest('{"[2,4)","[1,2)","(,0)","(5,)","(,)",empty,NULL}'::numrange[]) q;
select id from t where r @> 2.0 order by id;
select id from t where 5.0 <@ r order by id;
select id from t where room = 'a' order by id;
select id from t where m @> 8 order by id;
select id from t where m && int4range(3, 7) order by id;
select id from t where m <@ '{[0,3),[7,10)}'::int4multirange order by id;
select id from t where p <@ box '(-3,-2),(0,5)' order by id;
select id from t where p <@ circle '<(0,0),5>' order by id;
select id from t where b && box '(1,1),(2,2)' order by id;
select id from t where b @> box '(-1,3),(0,4)' order by id;
select id from t order by p <-> point(2, 4) limit 3;
select id from t where id <> 1 order by p <-> point(-2, 4) limit 20;
update t set r = '[7,8)', p = '(2,4)' where id = 1;
delete from t where id = 7;
select id from t where r @> 7.5 order by id;
select id from t order by p <-> point(2, 4) limit 2;
