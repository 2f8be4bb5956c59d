-- What uses a column, sequence, function or label keeps it, goes with it, or follows it.
create table d1 (a int, b int, c int, check (a < b), constraint x check (b > 0));
create index i1 on d1 ((a + b));
create index i2 on d1 (c) where a > 0;
create unique index i3 on d1 (b, a);
alter table d1 drop column a;
select indexname from pg_indexes where tablename = 'd1';
select conname from pg_constraint where conrelid = 'd1'::regclass;
insert into d1 values (1, 2);
update d1 set b = 3;
select * from d1;

create table d2 (a int, b int, g int generated always as (a * 2) stored);
alter table d2 drop column a;
alter table d2 drop column a cascade;
insert into d2 values (1);
select * from d2;

create table d3 (a int, b int);
create function same() returns trigger language plpgsql as 'begin return new; end';
create trigger t1 before update of a on d3 for each row execute function same();
create trigger t2 before update on d3 for each row when (old.a > 1) execute function same();
alter table d3 drop column a;
alter table d3 drop column a cascade;
insert into d3 values (1);
update d3 set b = 2;
select * from d3;

create sequence sq;
create table d4 (a int default nextval('sq'), b int);
drop sequence sq;
alter sequence sq rename to sq2;
insert into d4 (b) values (1);
drop sequence sq2 cascade;
insert into d4 (b) values (2);
select * from d4;

create function nine() returns int language sql as 'select 9';
create table d5 (a int default nine(), b int);
drop function nine();
drop function nine() cascade;
insert into d5 (b) values (1);
select * from d5;

create type state as enum ('new', 'old');
create table d6 (id int, s state not null default 'new', check (s <> 'old'));
create index on d6 (id) where s = 'new';
create view v6 as select id from d6 where s = 'new';
alter type state rename value 'new' to 'fresh';
insert into d6 values (1);
select * from d6 where s = 'fresh';
select * from v6;
select * from d6 where s = 'new';
alter type state rename value 'old' to 'fresh';
alter type state add value 'mid' after 'fresh';
insert into d6 values (2, 'mid');
insert into d6 values (3, 'old');
select s from d6 order by s;

create schema s1;
create schema s2;
create table s1.t (id int primary key, v serial check (v > 0));
create view s2.v as select * from s1.t;
create table s2.u (a int default 2, b int references s1.t);
alter schema s1 rename to s2;
alter schema s1 rename to pg_s;
alter schema s1 rename to s3;
insert into s3.t values (1);
insert into s2.u (b) values (1) returning *;
select * from s2.v;
alter table s3.t set schema s2;
select * from s2.v;
insert into s2.t values (2);
alter table s2.t set schema nowhere;
alter table if exists missing set schema s2;
drop schema s3;
select * from s2.t order by id;
create table d7 (a int, b int generated always as (a + 1) stored, c int generated always as (b * 2) stored);
