-- An upsert through a view neither reads nor changes a row that the view hides. Needs 15.20.
create table notes (id int primary key, author text, body text);
create table authors as select 'ann' as name;
insert into notes values (1, 'ann', 'a'), (2, 'bob', 'secret'), (3, null, 'c'), (11, 'ann', 'd');
create view own with (security_barrier) as
    select body, id from notes n where exists (select from authors where name = n.author);
create view early (text, number) as select * from own where id < 10;
create function shows(text) returns bool language plpgsql as
    $$ begin raise notice 'seen %', $1; return false; end $$;
insert into own values ('x', 1), ('x', 4) on conflict (id) do update set body = 'y' returning *;
insert into own values ('x', 2) on conflict (id) do update set id = 2 returning *;
insert into own values ('x', 3) on conflict (id) do update set body = 'y';
insert into own values ('x', 2) on conflict (id) do update set body = 'y' where shows(own.body);
insert into own values ('x', 2) on conflict (id) do nothing;
with authors as (select 'bob' as name)
    insert into own values ('x', 2) on conflict (id) do update set body = 'y';
insert into early values ('x', 1) on conflict (number) do update set text = 'z';
insert into early values ('x', 2) on conflict (number) do update set text = 'z';
insert into early values ('x', 11) on conflict (number) do update set text = 'z';
-- A temporary table does not replace the one that the view reads.
create temporary table authors as select 'bob' as name;
insert into own values ('x', 2) on conflict (id) do update set body = 'y';
update early set text = text || '!' returning *;
delete from own where id > 1 returning *;
select * from notes order by id;
create table events (id int primary key, is_public bool) partition by range (id);
create table first_events (is_public bool, id int not null);
alter table events attach partition first_events for values from (0) to (10);
insert into events values (1, true), (2, false), (3, null);
create view public_events as select * from events where is_public;
insert into public_events values (1, true) on conflict (id) do update set is_public = true;
insert into public_events values (2, true) on conflict (id) do update set is_public = true;
insert into public_events values (3, true) on conflict (id) do update set is_public = true;
