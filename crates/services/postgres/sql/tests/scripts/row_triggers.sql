-- What a trigger does to its own row is not overwritten.
create table t (id int primary key, total int, note text);
create function note() returns trigger language plpgsql as $$ begin update t set total = total + 1 where id = new.id and note is null; return new; end $$;
insert into t values (1, 0);
create trigger note before update of note on t for each row execute function note();
update t set note = 'x' where id = 1;
update t set total = 5 where id = 1;
select * from t;
create function leave() returns trigger language plpgsql as $$ begin update t set total = 9 where id = old.id; return old; end $$;
create trigger leave before delete on t for each row execute function leave();
delete from t;
-- Triggers of an UPDATE see what became of the rows before.
create table places (id serial, grp int, place int);
create function place() returns trigger language plpgsql as $$ begin select coalesce(max(place), 0) + 1 into new.place from places where grp = new.grp; return new; end $$;
insert into places (grp) values (1), (1), (1);
create trigger place before update on places for each row execute function place();
update places set grp = 9;
select * from places order by id;
-- Rows that move to another partition have triggers, too.
create table steps (id int, state text, changed int default 0) partition by list (state);
create table steps1 partition of steps for values in ('new');
create table steps2 partition of steps for values in ('done');
create function touch() returns trigger language plpgsql as $$ begin new.changed := old.changed + 1; return new; end $$;
create trigger touch before update on steps for each row execute function touch();
insert into steps values (1, 'new'), (2, 'done');
update steps set state = 'done';
select * from steps order by id;
select tableoid::regclass, id from steps order by id;
-- Only a function that may change its answers may write.
create function counted() returns int language plpgsql stable as $$ begin insert into places (grp) values (3); return 1; end $$;
select counted();
-- The clock goes on while a statement works.
do $$ declare t timestamptz := clock_timestamp(); begin perform count(*) from generate_series(1, 20000); assert clock_timestamp() > t; end $$;
-- A cursor that is held is gone if its transaction is.
begin;
declare held cursor with hold for select 1;
rollback;
fetch held;
-- A prepared statement keeps its columns.
prepare all_places as select * from places;
alter table places add more int;
execute all_places;
set role nobody_there;
select string_agg(data, '' order by n) from (values (1, '\xff01'::bytea), (2, '\xaa')) part (n, data);
select string_agg(data, '\x00' order by n) from (values (1, '\xff01'::bytea), (2, '\xaa')) part (n, data);
