-- Deferred foreign keys with savepoints: a rollback takes back what a check has found.
create table parents (id int primary key);
create table others (id int primary key);
create table children (
  id int primary key,
  parent int constraint to_parent references parents deferrable initially deferred,
  other int constraint to_other references others deferrable initially deferred
);
begin;
insert into children values (1, 5);
savepoint a;
insert into parents values (5);
set constraints all immediate;
rollback to a;
commit;
select * from children;
begin;
insert into children values (1, 5);
savepoint a;
savepoint b;
insert into parents values (5);
set constraints all immediate;
release b;
rollback to a;
commit;
begin;
insert into children values (1, 5);
do $$
begin
  insert into parents values (5);
  set constraints all immediate;
  raise exception 'taken back';
exception when raise_exception then
  null;
end $$;
commit;
select * from children;
-- What SET CONSTRAINTS says is taken back, too.
begin;
savepoint a;
set constraints all immediate;
rollback to a;
insert into children values (1, 5);
insert into parents values (5);
commit;
begin;
set constraints all immediate;
savepoint a;
set constraints to_parent deferred;
rollback to a;
insert into children values (2, 6);
rollback;
-- A referred row that goes.
begin;
delete from parents;
savepoint a;
delete from children;
set constraints all immediate;
rollback to a;
commit;
-- Checks of rows that were taken back are not made.
begin;
savepoint a;
insert into children values (2, 6);
rollback to a;
set constraints all immediate;
commit;
-- Only the constraints that are named are checked.
begin;
insert into children values (2, 5, 7);
set constraints to_parent immediate;
insert into others values (7);
commit;
begin;
insert into children values (3, 6, 7);
set constraints to_other immediate;
set constraints to_parent immediate;
rollback;
select * from children order by id;
