-- One function serves the triggers of many tables: `new` and `old` have the type of each one's rows.
create table items (id int, name text);
create table items_history (like items);
create table notes (name text, gone int, id numeric);
alter table notes drop gone;
create table notes_history (like notes);
create function keep() returns trigger language plpgsql as $$
declare
    value text;
begin
    execute format('insert into %I select ($1).*', tg_table_name || '_history') using coalesce(new, old);
    execute format('select $1.%I, ($2).id', tg_argv[0]) into value using new, old;
    raise notice '% % % % %', pg_typeof(new), pg_typeof(old), value, (coalesce(new, old)).id, to_jsonb(new);
    return coalesce(new, old);
end $$;
create trigger keep before insert or delete on items for each row execute function keep('name');
create trigger keep before insert or delete on notes for each row execute function keep('id');
insert into items values (1, 'nail');
insert into notes values ('first', 1.5);
delete from items;
select * from items_history;
select * from notes_history;
alter table items add price int;
alter table items_history add price int;
insert into items values (2, 'screw', 3);

-- Overloads, and assignments between row types
create function label(items) returns text language sql as $$ select 'item ' || $1.name $$;
create function label(notes) returns text language sql as $$ select 'note ' || $1.name $$;
create type brief as (first text, second text);
create function relabel() returns trigger language plpgsql as $$
declare
    short brief := new;
    copy record := new;
begin
    raise notice '%', short;
    new := jsonb_populate_record(new, jsonb_build_object('name', label(new)));
    execute 'select ($1).*' into new using new;
    new.id := copy.id + 1;
    return new;
end $$;
create trigger relabel before update on items for each row execute function relabel();
create trigger relabel before update on notes for each row execute function relabel();
update items set price = 4 returning *;
update notes set id = 2 returning *;

-- The row of a partition is also one of its table.
create table events (kind int, body text) partition by list (kind);
create table other_events (body text, kind int);
alter table events attach partition other_events default;
create table archive (event events);
create function body_of(event events) returns text language sql as $$ select event.body $$;
create function file() returns trigger language plpgsql as $$
begin
    raise notice '% % %', pg_typeof(new), body_of(new), body_of(old);
    insert into archive values (new);
    return null;
end $$;
create trigger file after insert on events for each row execute function file();
insert into events values (1, 'born');
select * from archive;

-- Transition tables and variables, in dynamic SQL and in CREATE TABLE AS
create table gone_ids (id int);
create function note() returns trigger language plpgsql as $$
declare
    step int := 10;
    one record;
begin
    execute 'insert into gone_ids select id + $1 from gone' using step;
    for one in execute 'select name from gone' loop raise notice '%', one; end loop;
    execute 'create temp table first_copy as select id + $1 as id from gone' using step;
    create temp table second_copy as select id - step as id from gone;
    return null;
end $$;
create trigger note after delete on items referencing old table as gone for each statement execute function note();
delete from items;
select * from gone_ids, first_copy, second_copy;
do $$ begin execute 'select $2' using 1; end $$;
