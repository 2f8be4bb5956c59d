-- Joins, groups and DISTINCT find the values that are equal, however they are written.
create extension citext;
create type pair as (n numeric, word citext);

create table numbers as select id::int, v from unnest(array[1, 1.0, 1.00, 0, -0.0, 0.1, 0.10, 0.1000000000000000000000001, 'NaN', 'Infinity', 1e40, 1e40 + 1, 1e40 + 0.00, null]::numeric[]) with ordinality as u (v, id);
select min(id), count(*) from numbers group by v order by 1;
select count(*) from (select distinct v from numbers) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from numbers a left join numbers b on a.v = b.v;
select array_agg(id order by id) from numbers a where not exists (select from numbers b where b.v = a.v and b.id % 2 = 0);

create table floats as select id::int, v from unnest(array[0, '-0', 1, 0.1, 'NaN', '-NaN', 'Infinity', '-Infinity', 1e40, null]::float8[]) with ordinality as u (v, id);
select min(id), count(*) from floats group by v order by 1;
select count(*) from (select distinct v from floats) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from floats a left join floats b on a.v = b.v;
select array_agg(id order by id) from floats a where not exists (select from floats b where b.v = a.v and b.id % 2 = 0);

create table integers as select id::int, v from unnest(array[0, 1, 1, -1, 9007199254740992, 9007199254740993, 9007199254740993, null]::int8[]) with ordinality as u (v, id);
select min(id), count(*) from integers group by v order by 1;
select count(*) from (select distinct v from integers) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from integers a left join integers b on a.v = b.v;
select array_agg(id order by id) from integers a where not exists (select from integers b where b.v = a.v and b.id % 2 = 0);

create table names as select id::int, v from unnest(array['a', 'A', 'a ', 'Bob', 'BOB', '', null]::citext[]) with ordinality as u (v, id);
select min(id), count(*) from names group by v order by 1;
select count(*) from (select distinct v from names) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from names a left join names b on a.v = b.v;
select array_agg(id order by id) from names a where not exists (select from names b where b.v = a.v and b.id % 2 = 0);

create table padded as select id::int, v from unnest(array['a', 'a ', 'a  ', ' a', 'A', '', ' ', null]::bpchar[]) with ordinality as u (v, id);
select min(id), count(*) from padded group by v order by 1;
select count(*) from (select distinct v from padded) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from padded a left join padded b on a.v = b.v;
select array_agg(id order by id) from padded a where not exists (select from padded b where b.v = a.v and b.id % 2 = 0);

create table spans as select id::int, v from unnest(array['1 month', '30 days', '720 hours', '1 day -24 hours', '0', '1 year', '360 days', '365 days', null]::interval[]) with ordinality as u (v, id);
select min(id), count(*) from spans group by v order by 1;
select count(*) from (select distinct v from spans) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from spans a left join spans b on a.v = b.v;
select array_agg(id order by id) from spans a where not exists (select from spans b where b.v = a.v and b.id % 2 = 0);

create table documents as select id::int, v from unnest(array['1', '1.0', '1e1', '10', '"1"', 'null', '{"a": 1, "b": [2.0]}', '{"b": [2], "a": 1.00}', '[]', '{}', null]::jsonb[]) with ordinality as u (v, id);
select min(id), count(*) from documents group by v order by 1;
select count(*) from (select distinct v from documents) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from documents a left join documents b on a.v = b.v;
select array_agg(id order by id) from documents a where not exists (select from documents b where b.v = a.v and b.id % 2 = 0);

create table lists (id serial, v numeric[]);
insert into lists (v) values ('{1,2}'), ('{1.0,2.00}'), ('[0:1]={1,2}'), ('{{1,2}}'), ('{}'), ('{null}'), ('{null}'), ('{null,1}'), ('{1,null}'), (null);
select min(id), count(*) from lists group by v order by 1;
select count(*) from (select distinct v from lists) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from lists a left join lists b on a.v = b.v;
select array_agg(id order by id) from lists a where not exists (select from lists b where b.v = a.v and b.id % 2 = 0);

create table pairs (id serial, v pair);
insert into pairs (v) values ('(1,a)'), ('(1.0,A)'), ('(1,)'), ('(1.00,)'), ('(,a)'), ('(2,a)'), (null);
select min(id), count(*) from pairs group by v order by 1;
select count(*) from (select distinct v from pairs) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from pairs a left join pairs b on a.v = b.v;
select array_agg(id order by id) from pairs a where not exists (select from pairs b where b.v = a.v and b.id % 2 = 0);

create table ranges as select id::int, v from unnest(array['[1,2)', '[1.0,2.00)', '[1,2]', 'empty', '(1,1)', '(,)', null]::numrange[]) with ordinality as u (v, id);
select min(id), count(*) from ranges group by v order by 1;
select count(*) from (select distinct v from ranges) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from ranges a left join ranges b on a.v = b.v;
select array_agg(id order by id) from ranges a where not exists (select from ranges b where b.v = a.v and b.id % 2 = 0);

create table addresses as select id::int, v from unnest(array['10.0.0.1', '10.0.0.1/32', '10.0.0.1/8', '::1', null]::inet[]) with ordinality as u (v, id);
select min(id), count(*) from addresses group by v order by 1;
select count(*) from (select distinct v from addresses) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from addresses a left join addresses b on a.v = b.v;
select array_agg(id order by id) from addresses a where not exists (select from addresses b where b.v = a.v and b.id % 2 = 0);

create table clocks as select id::int, v from unnest(array['10:00+01', '09:00+00', '10:00:00+01', null]::timetz[]) with ordinality as u (v, id);
select min(id), count(*) from clocks group by v order by 1;
select count(*) from (select distinct v from clocks) s;
select string_agg(a.id || ':' || coalesce(b.id, 0), ' ' order by a.id, b.id) from clocks a left join clocks b on a.v = b.v;
select array_agg(id order by id) from clocks a where not exists (select from clocks b where b.v = a.v and b.id % 2 = 0);

-- Numbers of different kinds.
select a.id, b.id from integers a join numbers b on a.v = b.v order by 1, 2;
select a.id, b.id from integers a join floats b on a.v = b.v order by 1, 2;
select a.id, b.id from numbers a left join floats b on a.v = b.v order by 1, 2;
select a.id from floats a where exists (select from numbers b where a.v = b.v) order by 1;

-- Semi-joins and anti-joins over many rows.
create table parents (id int primary key, code int);
create table children (id int primary key, parent int, age int);
insert into parents select g, nullif(g % 90, 7) from generate_series(1, 300) g;
insert into children select g, nullif(g * 37 % 211, 5), nullif(g % 9, 0) from generate_series(1, 300) g;
create index on children (parent);
select count(*), sum(id) from parents p where not exists (select from children c where c.parent = p.code and c.age > 4);
select count(*), sum(id) from parents p where exists (select from children c where c.parent = p.id) and not exists (select 1 from children c where c.age = p.code limit 1);
select count(*), sum(p.id), count(c.age) from parents p left join children c on c.parent = p.code and c.age < p.id % 7 where c.id is null;
select count(*), sum(p.id) from parents p left join children c on c.parent = p.id where c.age is null;
select count(*), sum(p.id) from children c right join parents p on c.parent = p.id where c.parent is null;
select g, (select count(*) from parents p where not exists (select from children c where c.parent = p.id + g)) from generate_series(0, 200, 100) g;
update parents p set code = 0 where exists (select from children c where c.parent = p.code);
delete from parents p where not exists (select from children c where c.parent = p.id);
select count(*), sum(code) from parents;

-- A float equals all exact numbers that round to it.
create table near as select 9007199254740992 + g % 2 as i, 9007199254740992.0 + g % 2 as n from generate_series(1, 40) g;
create table rounded as select 9007199254740992::float8 as f from generate_series(1, 30);
select count(*) from rounded left join near on f = i;
select count(*) from rounded join near on n = f;
select count(*) from rounded where (select count(*) from near where i = f) = 40;
