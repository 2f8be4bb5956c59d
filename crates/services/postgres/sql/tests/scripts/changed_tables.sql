-- A new type must keep foreign keys, on either side.
create table p (id int primary key);
create table c (p int references p on delete cascade);
insert into p values (1);
insert into c values (1);
alter table p alter id type uuid using md5(id::text)::uuid;
alter table p alter id type text;
alter table c alter p type text;
alter table c alter p type bigint using p + 100;
alter table p alter id type bigint using id + 100;
alter table p alter id type bigint using id::bigint;
alter table c alter p type bigint;
delete from p;
select count(*) from c;
create table amounts (n numeric primary key);
create table parts (k int, n numeric references amounts) partition by list (k);
create table parts_1 partition of parts for values in (1);
insert into amounts values (1.5);
insert into parts values (1, 1.5);
alter table parts alter n type numeric(3, 0);
create table tree (id int primary key, above int references tree);
insert into tree values (1, null), (2, 1);
alter table tree alter id type int using id + 10;
alter table tree alter id type int using id + 10, alter above type int using above + 10;
select * from tree order by id;

-- A cascade casts to the type of the referring column.
create table wide (id bigint primary key, name text unique);
create table narrow (id int references wide on update cascade, name varchar(3) references wide (name) on update cascade);
insert into wide values (1, 'a');
insert into narrow values (1, 'a');
update wide set id = 5000000000;
update wide set name = 'abcdef';
update wide set id = 2, name = 'abc';
select * from narrow;

-- Triggers and functions cannot change the table that their statement writes.
create table t (id int primary key, v int);
create table plan (command text);
create function run_plan() returns trigger language plpgsql as $$
begin execute (select command from plan); return null; end $$;
create trigger planned before insert on t for each statement execute function run_plan();
create function attempt(command text) returns text language plpgsql as $$
begin
  delete from plan;
  insert into plan values (command);
  insert into t values (1, 1), (2, 1);
  return 'done';
exception when object_in_use then return 'in use'; end $$;
select attempt('truncate t');
select attempt('create unique index on t (v)');
select attempt('alter table t add check (v > 1)');
select attempt('alter table t alter v type bigint');
select attempt('drop table t');
select attempt('create table other (v int)');
select * from t order by id;
-- They may change one that refers to it.
create table kids (t int references t on delete cascade);
insert into kids values (1);
create function refill() returns trigger language plpgsql as $$
begin truncate kids; insert into kids values (old.id); return old; end $$;
create trigger refilled before delete on t for each row execute function refill();
delete from t where id = 1;
select count(*) from kids;
create table late (t int references t deferrable initially deferred);
begin;
insert into late values (2);
alter table late alter t type bigint;
rollback;

-- A table that is attached brings its partitions, which get indexes and keys too.
create table whole (k int, v int references p) partition by range (k);
create unique index on whole (k, v);
create table middle (k int, v int) partition by list (v);
create table leaf partition of middle for values in (1, 2);
insert into middle values (1, 1), (1, 1);
create function refusal(command text) returns text language plpgsql as $$
begin execute command; return 'done'; exception when others then return sqlstate; end $$;
insert into p values (1);
select refusal('alter table whole attach partition middle for values from (0) to (10)');
truncate middle;
insert into middle values (1, 2);
select refusal('alter table whole attach partition middle for values from (0) to (10)');
update middle set v = 1;
alter table whole attach partition middle for values from (0) to (10);
select refusal('insert into whole values (1, 1)'), refusal('insert into whole values (2, 2)');
select * from whole where k = 1 and v = 1;

-- A partition keeps what it has of its table.
create table r (k int, v int not null constraint positive check (v > 0), w int, unique (k)) partition by range (k);
create table r1 partition of r for values from (0) to (10);
alter table r1 rename v to x;
alter table r1 alter v type text;
alter table r1 alter v drop not null;
alter table r1 add z int;
alter table r1 drop constraint positive;
alter table r1 drop constraint r1_k_key;
alter table r1 rename constraint positive to other;
select refusal('drop index r1_k_key');
alter table only r add z int;
alter table only r drop w;
alter table only r rename w to x;
alter table only r alter w type text;
alter table only r add check (w > 0);
alter table r alter k type text;
create index r_w on r (w);
select refusal('drop index r1_w_idx');
create table r2 (k int, v int not null constraint positive check (v > -5), w int);
alter table r attach partition r2 for values from (10) to (20);
create table sums (a int, b int) partition by range ((a + b));
create table sums_1 partition of sums for values from (0) to (10);
alter table sums drop b;
alter table sums rename b to d;
insert into sums values (1, 2);
select * from sums;

-- A sequence does not go with its table while another one takes its numbers.
create table old (id serial primary key);
create table copy (like old including all);
drop table old;
alter table old drop id;
insert into copy default values returning id;
drop table old cascade;
select refusal('insert into copy default values');

-- A statement that begins again sees the same current numbers.
create sequence s;
create sequence z;
select nextval('s');
select currval('s'), lastval(), nextval('s'), nextval('z');
