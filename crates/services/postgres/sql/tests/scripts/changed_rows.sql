-- Triggers that read all rows which a statement has changed.
create table t (id int primary key, v int, gone text);
alter table t drop column gone;
alter table t add note text default 'n';
create table log (what text, old_sum bigint, new_sum bigint, n bigint);

create function on_insert() returns trigger language plpgsql as $$
begin
  insert into log select 'insert', null, sum(v), count(*) from added;
  return null;
end $$;
create function on_update() returns trigger language plpgsql as $$
declare pairs text;
begin
  select string_agg(format('%s:%s>%s', o.id, o.v, n.v), ' ' order by o.id) into pairs
    from before o join after n using (id);
  raise notice '% % %', tg_op, tg_level, pairs;
  insert into log
    values ('update', (select sum(v) from before), (select sum(v) from after), (select count(*) from t));
  return null;
end $$;
create function on_delete() returns trigger language plpgsql as $$
begin
  if exists (select from lost where v > 100) then
    raise exception 'too much';
  end if;
  raise notice '% %', old.id, (select array_agg(lost order by id) from lost);
  return null;
end $$;
create trigger i after insert on t referencing new table as added
  for each statement execute function on_insert();
create trigger u after update on t referencing old table as before new table after
  for each statement execute function on_update();
create trigger d after delete on t referencing old table lost
  for each row execute function on_delete();

insert into t values (1, 10), (2, 20), (3, 300);
insert into t select 9, 9 where false;
update t set v = v + 1 where id < 3;
insert into t values (1, 0), (4, 40) on conflict (id) do update set v = excluded.v;
copy t (id, v) from stdin;
5	50
6	60
\.

delete from t where id < 3;
delete from t where id = 3;
update t set v = 0 where false;
select * from log;
select * from t order by id;
select tgname, tgoldtable, tgnewtable from pg_trigger where tgrelid = 't'::regclass order by 1;
select pg_get_triggerdef(oid) from pg_trigger where tgname = 'u';
select * from added;

create trigger x before insert on t referencing new table as a execute function on_insert();
create trigger x after insert or update on t referencing new table as a execute function on_insert();
create trigger x after update of v on t referencing new table as a execute function on_insert();
create trigger x after insert on t referencing old table as a execute function on_insert();
create trigger x after delete on t referencing new table as a execute function on_insert();
create trigger x after update on t referencing new table as a old table as a
  execute function on_insert();
create trigger x after truncate on t referencing old table as a execute function on_insert();
create view w as select * from t;
create trigger x after insert on w referencing new table as a execute function on_insert();
