-- Needs feature level 8. Keys compare by equality, and referential actions by identity.
create table events (body jsonb);
create unique index on events ((body -> 'order'));
insert into events values ('{"order": 7}');
insert into events values ('{"order": 7.0}') on conflict do nothing;
create table series (labels jsonb primary key, hits int);
insert into series values ('{"le": 1}', 1), ('{"le": "1.0"}', 1), ('{"le": 10}', 1);
insert into series values ('{"le": 1.0}', 1);
insert into series values ('{"le": 1.0}', 1) on conflict (labels) do update set hits = series.hits + 1;
select hits from series where labels = '{"le": 1.00}';
create table points (labels jsonb references series on update cascade);
create index on points (labels desc);
insert into points values ('{"le": 1.000}');
delete from series where hits = 2;
update series set labels = '{"le": 1.0}' where hits = 2;
select * from points where labels = '{"le": 1}';

-- Within arrays and rows, in other kinds of constraints and in copies of indexes
create type tagged as (tag text, value jsonb);
create table nested (list jsonb[] unique, one tagged unique, late jsonb unique deferrable, apart jsonb, exclude (apart with =));
create index on nested using gin (list);
insert into nested values ('{1.5}', '(a,2)', '3', '4');
insert into nested (list) values ('{1.50}');
insert into nested (one) values ('(a,2.0)');
insert into nested (late) values ('3.0');
do $$ begin insert into nested (apart) values ('4.0'); exception when exclusion_violation then raise notice 'excluded'; end $$;
insert into nested (list) select array[to_jsonb(n)] from generate_series(10, 300) n;
select list from nested where list @> '{1.500}';
create table copied (like series including all);
insert into copied values ('1'), ('1.0');
create table parts (kind int, value jsonb, unique (kind, value)) partition by list (kind);
create table part partition of parts default;
insert into parts values (1, '1'), (1, '1.0');

-- Arrays with the same elements differ by their dimensions.
create table grids (cells int[] primary key);
insert into grids values ('{1,2,3,4}'), ('{{1,2},{3,4}}'), ('[0:3]={1,2,3,4}');
insert into grids values ('{{1,2},{3,4}}');
select * from grids where cells = '[0:3]={1,2,3,4}';
create table uses (cells int[] references grids);
insert into uses values ('[2:5]={1,2,3,4}');

-- A new spelling of a key is a change.
create extension citext;
create table users (name citext primary key, score numeric unique, span interval unique, level float8 unique);
create table posts (author citext references users on update cascade, score numeric references users (score) on update set null, span interval references users (span), level float8 references users (level) on update restrict);
insert into users values ('ann', 1.0, '1 day', 0);
insert into posts values ('ann', 1, '24 hours', 0);
update users set name = 'Ann', score = 1.00, span = '24 hours';
select * from posts;
update users set level = '-0';
update users set name = name, level = level;
