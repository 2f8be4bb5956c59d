-- Needs feature level 8. A built-in trigger leaves out updates that change nothing.
create table t (id int primary key, price numeric, note text);
insert into t values (1, 1.0, null), (2, 2, repeat('x', 20000));
create trigger z before update on t for each row execute function suppress_redundant_updates_trigger();
update t set price = price;
update t set price = 1.00 where id = 1;
update t set note = null;
select pg_get_triggerdef(oid) from pg_trigger where tgname = 'z';
create trigger wrong after insert on t for each row execute function suppress_redundant_updates_trigger();
insert into t values (3);
