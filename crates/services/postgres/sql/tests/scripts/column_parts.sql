-- Parts of columns as targets: elements and slices.
create table t (id int, a int[], b text[][], n int, j jsonb);
insert into t (id, a) values (1, '{1,2,3}'), (2, null);
update t set a[2:3] = '{7,8}' where id = 1 returning a;
update t set a[5] = 50 where id = 1 returning a;
update t set a[:2] = '{5,6}' where id = 1 returning a;
update t set a[2:3] = '{4}' where id = 1 returning a;
update t set a[2:3] = '{4,5}' where id = 2 returning a;
update t set a[1] = 1, a[6] = 9 where id = 2 returning a;
update t set a[1:2] = null where id = 2 returning a;
update t set a['x'] = 1;
update t set a = a, a[1] = 2;
insert into t (id, a[1], a[3]) values (3, 10, 30) returning a;
insert into t (id, b[1:2]) values (5, '{x,y}') returning b;
update t set j['a']['b'] = '1' where id = 5 returning j;
update t set j['a']['c'][1] = '"x"' where id = 5 returning j;
select (array[1,2,3,4])[2:3], (array[[1,2],[3,4]])[1:2][2:2], ('[2:4]={1,2,3}'::int[])[:3];

-- Arrays of several dimensions.
select array[[1,2]] || array[3,4], array_append(array[1], 2), array_cat(array[[1]], array[[2]]);
select array_replace('{{1,2},{3,4}}'::int[], 1, 9), array_to_string('{{1,2},{3,4}}'::int[], '-');
select array_remove('{{1,2}}'::int[], 1);
select array_position('{{1,2}}'::int[], 1);
select '{{1,2}}'::int[] || 3;
select array_fill(7, array[2,2]), array_fill(1, array[3], array[2]);
select array_agg(x) from (values (array[1,2]), (array[3,4])) v(x);
select array_agg(x) from (values (array[1,2]), (array[3])) v(x);
select array_agg(x) from (values (array[1,2]), ('{}')) v(x);
select '{"a" ,"b" }'::text[], '{ a b , c }'::text[], '{"a " , x\ , "NULL" }'::text[], '{ NULL , 5 }'::int[];
select trim_array('[10:16]={1,2,3,4,5,6,7}'::int[], 2), trim_array('{{1,10},{2,20},{3,30}}'::int[], 2);
select array_positions('[2:4]={1,2,1}'::int[], 1), array_positions(null::int[], 1);
select array_to_string(array[1,null,3], ',', null), array_to_string(array[1,null,3], null, 'x');
create table u (a int[]);
insert into u values ('{1,2}');
update u set a[2::bigint] = 7 returning a;
