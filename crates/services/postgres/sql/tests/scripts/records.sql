-- Composite types, and rows as values.
create type spec as (identifier text, priority int, flags text[]);
create table job (id serial primary key, identifier text not null, priority smallint default 0, flags jsonb);
select row('a', 1, array['x'])::spec;
select (row('a', 1, array['x y'])::spec).flags;
select '("a b",2,"{p,q}")'::spec, ('(a,,)'::spec).priority is null;
select array[('a', 1, null), ('b', 2, '{z}')]::spec[];
select * from unnest(array[('a', 1, null), ('b', 2, '{z}')]::spec[]);
select s.identifier, s from unnest(array[('a', 1, null)]::spec[]) s;
select (s).priority from unnest(array[('a', 1, null), ('b', 3, null)]::spec[]) as s;
create function add_jobs(specs spec[]) returns setof job language plpgsql as $$
begin
  return query insert into job (identifier, priority, flags)
    select spec.identifier, coalesce(spec.priority, 5), (select jsonb_object_agg(flag, true) from unnest(spec.flags) as item(flag))
    from unnest(specs) spec
  returning *;
end $$;
select * from add_jobs(array[('a', 1, array['f']), ('b', null, null)]::spec[]);
create function add_job(identifier text, priority int default null, flags text[] default null) returns job language plpgsql as $$
declare v_job job;
begin
  select * into v_job from add_jobs(array[(identifier, priority, flags)::spec]) limit 1;
  return v_job;
end $$;
select * from add_job('c');
select (add_job('d', 7)).*;
select id, identifier from add_job(identifier => 'e', flags => '{u,v}');
select add_job('f');
select job from job order by id limit 1;
create function shown(job) returns text language sql as $$ select $1.identifier || '/' || $1.priority $$;
select shown(job) from job order by id limit 2;
select shown(j) from job j where j.id = 2;
select '(1,2)'::spec;
select 'x'::spec;
select row(1, 2)::spec;
select * from spec;
create type spec as (a int);
alter type spec add attribute extra int;
select row('a', 1, null, 4)::spec;
alter type spec drop attribute extra;
alter type spec alter attribute priority type bigint;
select (row('a', 1, null)::spec).priority;
drop type spec;
drop function add_job, add_jobs;
drop type spec;
drop table job;
drop table job cascade;
select typname, typtype, typcategory from pg_type where typname in ('spec', 'job');
-- A whole row has the type of its table or view.
create table cats (id int primary key, name text);
create table dogs (id int primary key, name text);
create view old_cats as select * from cats;
insert into cats values (1, 'Tom'), (2, 'Kit');
insert into dogs values (1, 'Rex');
create function sound(cats) returns text language sql as $$ select $1.name || ' purrs' $$;
create function sound(dogs) returns text language sql as $$ select $1.name || ' barks' $$;
select sound(c), sound(d), pg_typeof(c) a, pg_typeof(d) b, pg_typeof(o) c, pg_typeof(s) d from cats c left join dogs d using (id) join old_cats o using (id) join (select * from cats) s using (id) order by id;
select pg_typeof(array_agg(c)), array_agg(c order by id), json_agg(c order by id) ->> 1 kit from cats c;
update cats set name = 'Tim' where id = 1 returning sound(cats), cats = (1, 'Tim')::cats same, cats::text;
create view whole_cats as select c from cats c;
select (c).name, sound(c) from whole_cats order by 1;
select c = d a, c is distinct from d b, c in (select dogs from dogs) c from cats c left join dogs d using (id) order by id;
create table kept_cats as select c from cats c;
select c, (c).name from kept_cats order by 1;
-- A SQL function may select its whole record as one column.
create table spots (x int, y int);
insert into spots values (1, 2);
create function one_spot() returns record language sql as 'select spots from spots';
select one_spot();
select * from one_spot() as spot (x int, y int);
