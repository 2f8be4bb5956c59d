-- INSTEAD OF triggers.
create table people (id int primary key, first text, last text);
create view names as select id, first || ' ' || last as name from people;
create function write_name() returns trigger language plpgsql as $$
begin
  raise notice '% %', tg_when, tg_op;
  if tg_op = 'DELETE' then
    delete from people where id = old.id;
    return old;
  end if;
  if new.name = 'skip me' then
    return null;
  end if;
  if tg_op = 'INSERT' then
    insert into people values (new.id, split_part(new.name, ' ', 1), split_part(new.name, ' ', 2));
  else
    update people set first = split_part(new.name, ' ', 1), last = split_part(new.name, ' ', 2) where id = old.id;
  end if;
  return new;
end $$;
insert into names values (1, 'Ada Byron');
create trigger writes instead of insert or update or delete on names for each row execute function write_name();
insert into names values (1, 'Ada Byron'), (2, 'Alan Turing') returning *;
insert into names values (3, 'skip me');
update names set name = 'Ada Lovelace' where id = 1 returning id, name;
select * from people order by id;
delete from names where name like 'Alan%';
select * from people order by id;
create trigger wrong instead of insert on people for each row execute function write_name();
create trigger wrong before insert on names for each row execute function write_name();
select pg_get_triggerdef(oid) from pg_trigger where tgname = 'writes';
drop trigger writes on names;
delete from names;
