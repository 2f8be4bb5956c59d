-- What the matrix grants privileges on. One statement a line.
create schema app authorization ann
grant create on schema public to ann
set role ann
create table notes (id int primary key, author text, secret text, level int default 0 check (level < 100))
create index notes_author on notes (author)
insert into notes values (1, 'ann', 's1', 1), (2, 'bob', 's2', 2), (3, 'cat', 's3', 3), (4, 'bob', 's4', 9)
create table members (name text, note int)
insert into members values ('bob', 1), ('cat', 2), ('cat', 3)
create table remarks (note int references notes on delete cascade on update cascade)
insert into remarks values (2)
create table log (line text)
create table logged (id int)
create table audited (id int)
create table app.items (id serial, number int generated always as identity, name text)
create sequence numbers
create table events (id int, author text, secret text, level int) partition by range (id)
create table early partition of events for values from (0) to (10)
create table late partition of events for values from (10) to (100)
insert into events values (1, 'bob', 's1', 1), (2, 'cat', 's2', 2), (11, 'bob', 's3', 9)
create table people (id int, author text, secret text, level int)
create table staff (desk text, level int, secret text, author text, id int)
alter table staff inherit people
insert into staff values ('d', 2, 's1', 'bob', 1), ('d', 1, 's2', 'cat', 2)
create view plain as select id, author, secret from notes where level < 9
create view invoked with (security_invoker = true) as select id, author, secret from notes
create view fenced with (security_barrier = true) as select id, author, secret from notes where author::name = current_user
create view stacked as select id, author from invoked
create view of_app as select id, name from app.items
create materialized view counted as select count(*) from notes
create type mood as enum ('sad', 'glad')
create domain small as int check (value < 10)
create type pair as (a int, b int)
create type span as range (subtype = int)
create function count_notes() returns bigint language sql stable as 'select count(*) from notes'
create function all_notes() returns setof notes language sql stable as 'select * from notes'
create function notes_of_owner() returns setof notes language sql stable security definer as 'select * from notes'
create function who() returns text language plpgsql security definer as $$ begin return current_user || session_user || count_notes(); end $$
create function become() returns text language sql security definer as $$ select set_config('role', 'team', true) $$
create function app.one() returns int language plpgsql immutable as 'begin return 1; end'
create procedure add_line() language sql as $$ insert into log values ('called') $$
create function write_line() returns trigger language plpgsql as $$ begin insert into log values (current_user); return new; end $$
create function audit() returns trigger language plpgsql security definer as $$ begin insert into log values (current_user); return new; end $$
create trigger write_line before insert on logged for each row execute function write_line()
create trigger audit after insert on audited for each row execute function audit()
create view calling as select app.one()
create table defaulted (id int default app.one())
reset role
create function seen(value text) returns boolean language plpgsql stable cost 0.001 as $$ begin raise notice 'seen %', value; return true; end $$
