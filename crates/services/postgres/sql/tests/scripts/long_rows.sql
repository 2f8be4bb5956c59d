-- Rows that are too long for one write.
create table long (id int primary key, name text, v text, b bytea);
create index on long (name);
insert into long select n, 'row ' || n, repeat(chr(96 + n), 260000 + n * 10000) from generate_series(1, 3) n;
insert into long (id, name, b) values (4, 'bytes', convert_to(repeat('é', 140000), 'UTF8'));
select id, length(v), length(b) from long order by id;
select id from long where name = 'row 3' and v like 'ccc%';
select id, length(v) from long order by v desc nulls last limit 2;
update long set v = v || '!' where id = 2 returning id, length(v), right(v, 3);
with gone as (delete from long where id = 3 returning length(v) as had)
  select had, (select sum(length(v)) from long) as still from gone;
select count(*), sum(length(v)) from long;
begin;
update long set v = 'short' where id = 1;
savepoint one;
update long set v = repeat('x', 300000) where id = 1;
select length(v) from long where id = 1;
rollback to one;
select length(v) from long where id = 1;
rollback;
insert into long values (2, 'again', repeat('z', 20000)) on conflict (id) do update set v = excluded.v || long.v
  returning length(v), left(v, 2), right(v, 2);
alter table long add column more int default 7;
alter table long alter column id type bigint;
select id, more, length(v), length(b) from long order by id;
create table copied as select * from long where id = 2;
truncate long;
select length(v) from copied;
