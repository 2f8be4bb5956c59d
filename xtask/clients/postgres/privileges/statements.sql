-- What each role tries, in a transaction that is rolled back. One case a line.
select * from notes
select id, author from notes
select count(*) from notes
select notes::text from notes
select tableoid > 0 from notes
select id from notes order by secret
select id from notes where id = 2
select a.id from notes a join notes b using (secret)
select id from notes where seen(secret)
select id from notes where 1 / (level - 9) = 0
select g from generate_series(1, 4) g where exists (select from notes where id = g and author <> '')
select name, id from members left join notes on id = note
with own as (select id from notes) select * from own union select note from members
select id from notes tablesample bernoulli (100)
select id from notes for update
select id from notes, members for share of members
select id from (select id from notes) own for update
explain select secret from notes
prepare stored as select secret from notes; deallocate stored
declare reader cursor for select secret from notes; fetch all from reader
insert into notes (id, author) values (5, current_user)
insert into notes (id, author, level) values (5, 'other', 9)
insert into notes (id, author) values (5, 'other') returning id
insert into notes (id, author) values (2, current_user) on conflict do nothing
insert into notes (id, author) values (2, current_user) on conflict (id) do nothing
insert into notes (id, author) values (2, current_user) on conflict (id) do update set level = 4
insert into notes (id, author) values (3, current_user) on conflict (id) do update set author = excluded.author
update notes set level = 4
update notes set level = level + 1
update notes set author = 'other'
update notes set author = 'other' where id = 2
update notes set level = 4 returning secret
update notes set level = 4 where seen(secret)
update notes set level = 4 from members where name = 'bob'
delete from notes
delete from notes where id = 2
with gone as (delete from notes returning id) select * from gone
merge into notes using (values (2), (7)) new (id) on notes.id = new.id when matched then update set level = 4 when not matched then insert (id, author) values (new.id, current_user)
merge into notes using (values (3)) new (id) on notes.id = new.id when matched then delete
insert into remarks values (1)
truncate notes cascade
truncate app.items restart identity
lock notes in access share mode
lock notes in row exclusive mode
lock notes
copy notes to stdout
copy notes (id, author) to stdout
copy (select secret from plain) to stdout
copy notes (id, author) from stdin
copy events (id, author) from stdin
set local row_security = off; select id from notes
select * from events
select * from early
select id from events where seen(secret)
insert into events (id, author) values (3, current_user), (12, 'bob')
insert into late (id, author) values (12, 'other')
update events set id = id + 20
delete from events
truncate events
select * from people
select * from staff
update people set level = level + 1
delete from people
create table made () inherits (people)
select * from plain
select id from plain for update
select * from invoked
select * from stacked
select id from fenced where seen(secret)
select count(*) from of_app
select * from counted
select * from calling
insert into plain (id, author) values (6, current_user)
insert into invoked (id, author) values (6, current_user)
insert into of_app (id, name) values (9, 'x')
update plain set author = 'bob'
update plain set author = 'bob' where secret = 's2'
update fenced set author = current_user where seen(secret)
update stacked set author = 'bob' where id = 2
delete from invoked
refresh materialized view counted
select count_notes()
select * from all_notes()
select * from notes_of_owner()
select who(), current_user
select become()
select app.one()
call add_line()
do $$ begin perform secret from notes; execute 'delete from log'; end $$
insert into logged values (1)
insert into audited values (1)
insert into defaulted default values
insert into app.items (name) values ('x')
insert into app.items (id, name) values (1, 'x')
set local search_path = app, public; select count(*) from items
select nextval('numbers') > 0
select setval('numbers', 5)
select last_value > 0 from numbers
create table made (id int); select relacl::text from pg_class where relname = 'made'
create table app.made (id serial); select array(select unnest(relacl)::text order by 1) from pg_class where relname like 'made%'
create temporary table made (id int); insert into made values (1); select * from made
create table made (note int references notes)
create table made (like notes)
create table made (how mood, size small)
create table made as select secret from notes
create table made partition of events for values from (100) to (200)
create table made (like events); alter table events attach partition made default
create view made as select secret from notes
create view made as select secret from notes; select * from made
create view made as select * from app.items
create materialized view made as select secret from notes; select * from made
create or replace view plain as select id, author, secret from notes
create function made() returns bigint language sql as 'select count(*) from notes'; select proacl::text from pg_proc where proname = 'made'
create or replace function count_notes() returns bigint language sql as 'select 0::int8'
create sequence made owned by notes.id
create type made as enum ('a')
create schema made
create schema made authorization team
create extension citext
create index on notes (level)
create trigger made before insert on notes for each row execute function write_line()
create policy made on notes using (true)
alter table notes add made int
alter table notes rename level to rank; select id from notes
alter table members rename to made; select id from notes
alter table notes disable row level security
alter table notes disable trigger all
alter table log owner to team
alter table log set schema app
alter table events detach partition late
alter index notes_author rename to made
alter view plain set (security_invoker = true)
alter sequence numbers increment 2
alter function count_notes() security definer
alter function count_notes() owner to team
alter type mood add value 'made'
alter type mood set schema app
alter type span rename to made
alter type pair add attribute made int
alter type pair set schema app
create type made as range (subtype = int)
drop type span cascade
comment on type pair is 'made'
alter table staff no inherit people
alter domain small set not null
alter schema app owner to team
comment on column notes.id is 'made'
reindex table notes
drop table log
drop table members
drop table members cascade
drop table app.items cascade
drop index notes_author
drop view stacked
drop sequence numbers
drop function who()
drop trigger audit on audited
drop type mood
drop domain small
drop schema app cascade
grant select on notes to dan; select has_table_privilege('dan', 'notes', 'select')
grant update (level) on notes to dan; select has_column_privilege('dan', 'notes', 'level', 'update')
revoke all on notes from cat; select has_table_privilege('cat', 'notes', 'select')
grant usage on schema app to dan; select has_schema_privilege('dan', 'app', 'usage')
grant create on database matrix to dan; select has_database_privilege('dan', 'matrix', 'create')
alter default privileges for role ann grant select on tables to dan
alter database matrix set work_mem = '8MB'
alter database matrix connection limit 50
set local role team; select current_user, session_user, count(*) from notes
select set_config('role', 'ann', true)
set local session authorization ann
set local session_replication_role = replica
create role made
create role made superuser
alter role dan createdb
alter role dan password 'other'
alter role current_user password 'other'
alter role current_user bypassrls
alter role dan set work_mem = '8MB'
alter role dan rename to made
drop role dan
drop role ann
grant team to dan
grant postgres to dan
reassign owned by team to current_user
select count(*) > 0 from pg_authid
select table_name from information_schema.tables where table_schema in ('public', 'app')
select column_name from information_schema.columns where table_name = 'notes'
select grantor, grantee, privilege_type from information_schema.role_table_grants where table_name = 'notes'
select rolname, pg_has_role(oid, 'usage'), pg_has_role(rolname, 'member') from pg_roles where rolname in ('ann', 'team')
select row_security_active('notes'), has_any_column_privilege('notes', 'update'), has_sequence_privilege('numbers', 'usage')
select has_function_privilege('who()', 'execute'), has_type_privilege('mood', 'usage'), has_table_privilege('notes', 'select with grant option')
select relname, relowner::regrole::text, relacl::text from pg_class where relnamespace = 'public'::regnamespace
