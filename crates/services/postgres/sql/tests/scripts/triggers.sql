-- Triggers.
create table log (id serial, line text);
create table t (id int primary key, name text, n int default 0, updated int default 0);
create table child (id int primary key, t_id int references t on delete cascade on update cascade);
create function note() returns trigger language plpgsql as $$
begin
  insert into log (line) values (concat_ws(' ', tg_name, tg_when, tg_level, tg_op, tg_table_name, tg_nargs, tg_argv[0], old.id, new.id));
  return null;
end $$;
create function touch() returns trigger language plpgsql as $$
begin
  new.updated := coalesce(old.updated, 0) + 1;
  if new.name = 'skip' then return null; end if;
  if new.name = 'fail' then raise exception 'no %', new.name; end if;
  return new;
end $$;
create trigger touch before insert or update on t for each row execute function touch();
create trigger after_all after insert or update or delete on t for each row execute function note('first', 2);
create trigger b_statement after insert or update or delete on t execute function note();
create trigger a_statement before update of name on t for each statement execute procedure note();
insert into t values (1, 'a'), (2, 'b'), (3, 'skip');
select * from t order by id;
select line from log order by id;
truncate log;
update t set n = 5 where id = 1;
update t set name = 'c' where id = 2;
update t set name = 'x' where id = 99;
select * from t order by id;
select line from log order by id;
truncate log;
insert into t values (4, 'fail');
insert into t values (1, 'again') on conflict (id) do update set n = t.n + 1 returning *;
insert into t values (5, 'skip') returning *;
insert into t values (1, 'again') on conflict do nothing;
select line from log order by id;
truncate log;
copy t (id, name) from stdin;
10	copied
11	skip
12	copied
\.
select * from t order by id;
select line from log order by id;
truncate log;
create trigger child_gone after delete or update on child for each row execute function note('child');
insert into child values (1, 1), (2, 2), (3, 2);
delete from t where id = 2;
update t set id = 100 where id = 1;
select * from child;
select line from log order by id;
truncate log;
create function keep() returns trigger language plpgsql as $$ begin if old.n > 4 then return null; end if; return old; end $$;
create trigger keep before delete on t for each row execute function keep();
delete from t;
select id from t;
drop trigger keep on t;
drop trigger keep on t;
drop trigger if exists keep on t;
create table jobs (id serial primary key, state text default 'new', queue text);
create trigger on_state after update of state on jobs for each row when (old.state is distinct from new.state and new.state = 'done') execute function note('done');
create trigger on_any after update on jobs for each row when (old.* is distinct from new.*) execute function note('differs');
insert into jobs (queue) values ('a'), ('b');
update jobs set state = 'new';
update jobs set state = 'done' where id = 1;
update jobs set queue = 'c' where id = 1;
select line from log order by id;
truncate log;
alter table jobs disable trigger on_any;
update jobs set queue = 'd';
select count(*) from log;
alter table jobs enable trigger all;
update jobs set queue = 'e' where id = 1;
select count(*) from log;
alter trigger on_any on jobs rename to on_each;
drop function note();
create table audit (op text, id int, state text, queue text);
create function audit() returns trigger language plpgsql as $$
begin
  if tg_op = 'DELETE' then
    insert into audit select 'D', old.*;
    return old;
  end if;
  insert into audit values (left(tg_op, 1), new.*);
  return new;
end $$;
create trigger z_audit after insert or update or delete on jobs for each row execute function audit();
insert into jobs values (9, 'x', 'y');
update jobs set state = 'z' where id = 9;
delete from jobs where id = 9;
select * from audit;
create trigger twice before insert on jobs for each row execute function audit();
create trigger twice before insert on jobs for each row execute function audit();
create trigger bad before insert on jobs for each row when (old.id = 1) execute function audit();
create trigger bad before insert on jobs for each row execute function missing();
create trigger bad before insert on nothing for each row execute function audit();
create function plain() returns int language sql as 'select 1';
create trigger bad before insert on jobs for each row execute function plain();
create function endless() returns trigger language plpgsql as $$ begin update jobs set queue = queue where id = new.id; return new; end $$;
begin;
create function count_jobs() returns trigger language plpgsql as $$
declare c int;
begin
  select count(*) into c from jobs;
  raise notice '% jobs after %', c, tg_op;
  return null;
end $$;
create trigger counted after insert or delete on jobs execute function count_jobs();
insert into jobs (queue) values ('n1'), ('n2');
delete from jobs where queue like 'n%';
rollback;
insert into jobs (queue) values ('quiet');
drop function audit();
drop function audit() cascade;
insert into jobs (queue) values ('quiet');
drop table t cascade;
create table emptied (id int);
create function emptied() returns trigger language plpgsql as $$
begin
  if old is distinct from new then raise notice 'differs'; end if;
  raise notice '% % %', tg_op, tg_when, (select count(*) from emptied);
  return null;
end $$;
create trigger before_it before truncate on emptied execute function emptied();
create or replace trigger after_it after insert or update or delete or truncate on emptied execute function emptied();
insert into emptied values (1), (2);
truncate emptied;
create trigger rows before truncate on emptied for each row execute function emptied();
