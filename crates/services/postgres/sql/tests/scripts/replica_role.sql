-- A session that loads rows as a replica fires no triggers and checks no foreign keys.
create table parents (id int primary key);
create table t (id int primary key, parent int references parents on delete cascade, note text check (note <> ''));
create table log (what text);
create function note() returns trigger language plpgsql as $$
begin insert into log values (tg_op || ' ' || tg_level); new.note := 'touched'; return new; end $$;
create trigger a before insert or update on t for each row execute function note();
create trigger b after insert or update or delete or truncate on t for each statement execute function note();
insert into parents values (1);
prepare add (int, int) as insert into t values ($1, $2, 'given') returning *;
execute add (1, 1);

set session_replication_role = 'Replica';
show session_replication_role;
execute add (2, 7);
update t set note = 'changed' where id = 1 returning *;
copy t from stdin;
3	8	copied
\.

delete from parents;
insert into t values (3, 1, 'twice');
insert into t values (4, 1, '');
alter table t add foreign key (id) references parents not valid;
select * from t order by id;
truncate t;
select * from log;

reset session_replication_role;
execute add (5, 7);
begin;
set local session_replication_role = replica;
execute add (5, 7);
commit;
execute add (6, null);
set session_replication_role = other;
