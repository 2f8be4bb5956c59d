-- A read-only transaction may write temporary tables.
create table kept (n int);
create temporary table scratch (id serial, n int);
begin read only;
insert into scratch (n) values (1), (2);
update scratch set n = n + 10;
delete from scratch where id = 1;
commit;
begin isolation level serializable read only;
insert into scratch (n) select count(*) from kept;
commit;
select * from scratch order by id;
begin read only;
insert into kept values (1);
rollback;
commit and chain;
rollback and chain;
