set timezone = 'Asia/Tokyo';
create function zone() returns text language sql set timezone from current set search_path from current as $$ select current_setting('timezone') $$;
set timezone = 'UTC';
select zone();
create function signs(n int) returns setof text begin atomic select 1; select case when n < 0 then 'end;' else 'it''s' end; end;
select signs(1), signs(-1);
-- Transition tables have the rows of all partitions, with the columns of the table.
create table tasks (day int primary key, note text) partition by range (day);
create table early partition of tasks for values from (0) to (10);
create table late (note text, day int not null);
alter table tasks attach partition late default;
create function tell() returns trigger language plpgsql as $$ begin raise notice '% %', tg_name, (select array_agg(c order by day) from changed c); return null; end $$;
create trigger added after insert on tasks referencing new table as changed for each statement execute function tell();
create trigger was after update on tasks referencing old table as changed for each statement execute function tell();
create trigger will_be after update on tasks referencing new table as changed for each statement execute function tell();
create trigger gone after delete on tasks referencing old table as changed for each statement execute function tell();
insert into tasks values (1, 'a'), (9, 'b'), (20, 'c');
insert into early values (3, 'direct');
update tasks set day = day + 1;
insert into tasks values (2, 'x'), (30, 'y') on conflict (day) do update set note = excluded.note;
delete from tasks where day > 3;
copy tasks from stdin;
5	copied
50	copied
\.
create view noted as select * from tasks where note = 'copied';
delete from noted;
-- Optimistic locking with xmin.
create table pages (id int primary key, body text);
create table seen (id int, version text);
with added as (insert into pages values (1, 'a'), (2, 'b') returning id, xmin) insert into seen select id, xmin::text from added;
update pages set body = 'other' where id = 2;
update pages p set body = 'mine' from seen s where s.id = p.id and p.xmin = s.version::xid returning p.id, p.xmin = s.version::xid as is_same;
select count(p.xmin), count(s.xmin) from seen s left join pages p on p.id = s.id + 1;
select pg_typeof(xmin) from tasks where xmin::text::bigint < txid_current();
