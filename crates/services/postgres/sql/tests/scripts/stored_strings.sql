-- Stored expressions keep backslashes, quotes and parentheses.
create function unrelated() returns int language sql as 'select 1';
create table people (
  zip text constraint digits check (zip ~ '^\d{5}$'), phone text, name text default E'it''s \\'
);
create unique index by_phone on people (regexp_replace(phone, '\D', '', 'g'));
insert into people values ('12345', '555-01') returning name;
insert into people values ('ddddd');
alter table people rename name to full_name;
insert into people values ('12345', '55501');
select pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where conname = 'digits';
select pg_get_indexdef('by_phone'::regclass);
select pg_get_expr(adbin, adrelid), pg_get_expr(adbin, adrelid, true) from pg_attrdef where adrelid = 'people'::regclass;
create view quoted as select replace('o''clock', '''', '''''') as text, '\''' as other, 1 as "a""""\""";
select * from quoted;
create domain spoken as text check (value <> 'it''s');
select 'it''s'::spoken;
-- A column may have the name of a type.
create table notes (text text check (text <> ''), zone timestamptz check (zone > '2020-01-01 00:00+00'));
alter table notes rename text to body;
alter table notes rename zone to written;
insert into notes values ('a', '2021-01-01');
insert into notes values ('', null);
-- Parentheses around forms that have none of their own.
create table flags (a bool, b bool, check (a = (b is true)), check ((a is not false) in (true)));
insert into flags values (null, true);
create table sizes (n int, small bool, check (small = (n not between 10 and 20)));
insert into sizes values (1, true), (15, false);
insert into sizes values (15, true);
-- WHEN follows a renamed column.
create function shout() returns trigger language plpgsql as $$ begin new.full_name := 'marked'; return new; end $$;
create trigger marks before insert on people for each row when (new.phone ~ '^\+') execute function shout('\');
alter table people rename phone to number;
insert into people values ('12345', '+1'), ('12345', '2') returning full_name;
select pg_get_triggerdef(oid) from pg_trigger where tgname = 'marks';
-- A label that a check holds.
create type slash as enum ('\', '/');
create table paths (s slash check (s <> '\'));
insert into paths values ('\');
