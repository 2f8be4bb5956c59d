-- Rails loads fixtures without triggers, marks each foreign key as not validated, and validates it.
create table users (id int primary key);
create table posts (author int constraint written_by references users, score int constraint scored check (score > 0));
create function check_keys() returns void language plpgsql as $$
begin
  update pg_catalog.pg_constraint set convalidated = false where conname = 'written_by'
    and connamespace::regnamespace = 'public'::regnamespace and conrelid::regclass = 'posts'::regclass;
  execute 'update pg_constraint set convalidated = false where contype = ''f''; alter table posts validate constraint written_by';
end $$;
alter table posts disable trigger all;
insert into posts values (1);
insert into users values (1);
alter table posts enable trigger all;
select check_keys();
select convalidated from pg_constraint where conname = 'written_by';
alter table posts disable trigger all;
insert into posts values (2);
alter table posts enable trigger all;
select check_keys();
select convalidated from pg_constraint where conname = 'written_by';

-- Any condition selects the constraints, and a rollback takes the mark back.
begin;
update pg_constraint k set convalidated = 'f' from pg_class c where c.oid = k.conrelid and c.relname = 'posts';
select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'posts'::regclass order by 1;
rollback;
update pg_constraint set convalidated = false where conname = 'missing';
do $$
declare one record; changed int;
begin
  for one in select oid from pg_constraint where conname = 'scored' loop
    update pg_constraint set convalidated = not convalidated where oid = one.oid;
    get diagnostics changed = row_count;
    raise notice '%', changed;
  end loop;
end $$;
select conname, convalidated from pg_constraint where conrelid = 'posts'::regclass order by 1;
alter table posts validate constraint scored;

-- The keys of partitioned tables.
create table events (author int constraint sent_by references users, day int) partition by list (day);
create table events_1 partition of events for values in (1);
update pg_constraint set convalidated = false where conname = 'sent_by' and conrelid = 'events_1'::regclass;
alter table events_1 validate constraint sent_by;
select conrelid::regclass, convalidated from pg_constraint where conname = 'sent_by' order by conrelid::regclass::text;

-- The size is that of the database that is named.
select pg_database_size('missing');
select pg_database_size(999999::oid), pg_database_size(current_database()) > 0;
-- A domain's check stays not valid until it is validated.
create domain checked_later as int;
alter domain checked_later add constraint positive check (value > 0) not valid;
select convalidated, pg_get_constraintdef(oid) from pg_constraint where contypid = 'checked_later'::regtype;
alter domain checked_later validate constraint positive;
select convalidated, pg_get_constraintdef(oid) from pg_constraint where contypid = 'checked_later'::regtype;
