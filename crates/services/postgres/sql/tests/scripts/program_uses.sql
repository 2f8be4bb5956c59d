-- What applications do with triggers and functions: audits, counters, slugs, checks.
create table audit_log (id bigserial primary key, schema_name text, table_name text, who text, action text not null check (action in ('I','D','U')), original_data jsonb, new_data jsonb, changed text[]);
create or replace function if_modified_func() returns trigger as $$
declare
  v_old_data jsonb;
  v_new_data jsonb;
begin
  if (tg_op = 'UPDATE') then
    v_old_data := to_jsonb(old.*);
    v_new_data := to_jsonb(new.*);
    insert into audit_log (schema_name, table_name, who, action, original_data, new_data, changed)
    values (tg_table_schema::text, tg_table_name::text, 'x', substring(tg_op, 1, 1), v_old_data, v_new_data,
      array(select n.key from jsonb_each(v_new_data) n join jsonb_each(v_old_data) o on o.key = n.key where n.value is distinct from o.value order by 1));
    return new;
  elsif (tg_op = 'DELETE') then
    v_old_data := row_to_json(old)::jsonb;
    insert into audit_log (schema_name, table_name, who, action, original_data)
    values (tg_table_schema::text, tg_table_name::text, 'x', substring(tg_op, 1, 1), v_old_data);
    return old;
  elsif (tg_op = 'INSERT') then
    v_new_data := to_jsonb(row(new.*));
    insert into audit_log (schema_name, table_name, who, action, new_data)
    values (tg_table_schema::text, tg_table_name::text, 'x', substring(tg_op, 1, 1), v_new_data);
    return new;
  else
    raise warning '[AUDIT.IF_MODIFIED_FUNC] - Other action occurred: %, at %', tg_op, now();
    return null;
  end if;
exception
  when data_exception then
    raise warning '[AUDIT] - UDF ERROR [DATA EXCEPTION] - SQLSTATE: %, SQLERRM: %', sqlstate, sqlerrm;
    return null;
  when unique_violation then
    raise warning 'unique %', sqlerrm;
    return null;
  when others then
    raise warning 'other % %', sqlstate, sqlerrm;
    return null;
end;
$$ language plpgsql security definer set search_path = pg_catalog, public;
create table people (id int primary key, name text, balance numeric(10,2) default 0);
create trigger people_audit after insert or update or delete on people for each row execute procedure if_modified_func();
insert into people values (1, 'Ann', 0), (2, 'Bob', 7.5);
update people set name = 'Anna', balance = 3 where id = 1;
delete from people where id = 2;
select * from audit_log order by id;

-- Full-text column, counter cache, and slugs.
create table posts (id serial primary key, title text, slug text unique, comments_count int not null default 0, updated_at timestamp);
create table comments (id serial primary key, post_id int references posts on delete cascade, body text);
create function count_comments() returns trigger language plpgsql as $$
begin
  if tg_op in ('INSERT', 'UPDATE') then
    update posts set comments_count = comments_count + 1 where id = new.post_id;
  end if;
  if tg_op in ('DELETE', 'UPDATE') then
    update posts set comments_count = comments_count - 1 where id = old.post_id;
  end if;
  return null;
end $$;
create trigger count_comments after insert or delete or update of post_id on comments for each row execute function count_comments();
create function slugify(v text) returns text language sql immutable strict parallel safe as $$
  select trim(both '-' from regexp_replace(lower(v), '[^a-z0-9]+', '-', 'gi'))
$$;
create function set_slug() returns trigger language plpgsql as $$
declare base text := slugify(new.title); n int := 1;
begin
  new.slug := base;
  while exists (select 1 from posts where slug = new.slug and id <> new.id) loop
    n := n + 1;
    new.slug := base || '-' || n;
  end loop;
  return new;
end $$;
create trigger set_slug before insert on posts for each row when (new.title is not null and new.slug is null) execute function set_slug();
insert into posts (title) values ('Hello, World!'), ('Hello World'), ('hello -- world');
insert into comments (post_id, body) values (1, 'a'), (1, 'b'), (2, 'c');
update comments set post_id = 3 where body = 'b';
delete from comments where body = 'a';
select id, slug, comments_count from posts order by id;
delete from posts where id = 3;
select count(*) from comments;

-- Balances and errors with details.
create function transfer(a int, b int, amount numeric) returns numeric language plpgsql as $$
declare left_over people.balance%type; r people%rowtype;
begin
  select * into strict r from people where id = a for update;
  update people set balance = balance - amount where id = a returning balance into left_over;
  if not found then raise no_data_found; end if;
  if left_over < 0 then
    raise exception 'insufficient funds: %', left_over using errcode = 'check_violation', hint = 'Pay in.', detail = format('account %s', a), constraint = 'positive', table = 'people';
  end if;
  update people set balance = balance + amount where id = b;
  return left_over;
end $$;
insert into people values (5, 'E', 10), (6, 'F', 0);
select transfer(5, 6, 4);
select transfer(5, 6, 40);
select transfer(99, 6, 40);
do $$
declare s text; m text; d text; h text; c text; t text;
begin
  perform transfer(5, 6, 100);
exception when check_violation then
  get stacked diagnostics s = returned_sqlstate, m = message_text, d = pg_exception_detail, h = pg_exception_hint, c = constraint_name, t = table_name;
  raise notice '% | % | % | % | % | %', s, m, d, h, c, t;
end $$;
select id, balance from people order by id;

-- Dynamic SQL over the catalog.
do $$
declare r record; n bigint;
begin
  for r in select tablename from pg_tables where schemaname = 'public' and tablename in ('people', 'posts', 'comments') order by 1 loop
    execute format('select count(*) from %I', r.tablename) into n;
    raise notice '%: %', r.tablename, n;
  end loop;
  for r in execute 'select * from people where id > $1 order by id' using 4 loop
    raise notice '%', r;
    continue when r.id = 5;
    exit;
  end loop;
end $$;
create function paged(lim int default 2, off int default 0, out id int, out title text) returns setof record language plpgsql stable rows 10 as $$
begin
  return query select p.id, p.title from posts p order by p.id limit lim offset off;
  if not found then raise notice 'none'; end if;
end $$;
select * from paged();

select (paged(1)).title;
create function uuid_or_null(str text) returns uuid language plpgsql as $$
begin return str::uuid; exception when invalid_text_representation then return null; end $$;
select uuid_or_null('x'), uuid_or_null('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11');
create function prevent() returns trigger language plpgsql as $$ begin raise exception 'table % is append only (%)', tg_relname, tg_argv[0]; end $$;
create trigger no_change before update or delete or truncate on audit_log for each statement execute function prevent('why');
delete from audit_log;
truncate audit_log;
update audit_log set who = 'y' where false;
alter table audit_log disable trigger no_change;
delete from audit_log where id = 1;
select tgname, tgenabled, pg_get_triggerdef(oid) from pg_trigger where tgname = 'no_change';
drop function prevent();
drop function prevent() cascade;

-- Rows as arguments.
select to_jsonb(p.*), row(p.*), row(1, p.*, 2), row_to_json(p.*), row(row(p.*)) from people p order by id;
select count(p.*), array_agg(p.*) from people p;
select key, value from people p, jsonb_each(to_jsonb(p.*)) where p.id = 5;
create function name_of(p people) returns text language sql as 'select p.name';
select name_of(p.*), name_of(p) from people p order by id;
select n from people p, name_of(p.*) n order by 1;
select row(p.*) = row(q.*), row(p.*) is distinct from row(q.*), (p.*) = (q.*) from people p, people q where p.id = 5 order by q.id;
select to_jsonb(nothing.*);
create view as_json as select to_jsonb(p.*) as j from people p;
select * from as_json;
create function changes() returns trigger language plpgsql as $$
begin
  if row(new.*) is distinct from row(old.*) then raise notice '% -> %', row(old.*), to_json(new.*); end if;
  return new;
end $$;
create trigger changes before update on people for each row execute function changes();
update people set name = case id when 5 then 'new' else name end;

-- Queues, partitions by hand, and soft deletion.
create table tasks (id bigint generated always as identity primary key, queue text not null default 'default', payload jsonb not null default '{}', state text not null default 'ready', attempts int not null default 0, run_at timestamptz not null default '2020-01-01', deleted_at timestamptz);
create function enqueue(queue text, variadic_payload jsonb, delay interval default '0') returns bigint language sql as $$
  insert into tasks (queue, payload, run_at) values (enqueue.queue, variadic_payload, '2020-01-01'::timestamptz + delay) returning id
$$;
select enqueue('mail', '{"to": "a"}'), enqueue('mail', '{"to": "b"}', '1 hour'), enqueue('other', '{}');
create function fetch_tasks(q text, n int) returns setof tasks language plpgsql as $$
begin
  return query
    with next as (select id from tasks where queue = q and state = 'ready' and deleted_at is null order by run_at, id limit n for update skip locked)
    update tasks t set state = 'active', attempts = attempts + 1 from next where t.id = next.id returning t.*;
end $$;
select id, payload, state, attempts from fetch_tasks('mail', 5) order by id;
select count(*) from fetch_tasks('mail', 5);
create function soft_delete() returns trigger language plpgsql as $$
begin
  execute format('update %I.%I set deleted_at = $1 where id = $2', tg_table_schema, tg_table_name) using '2021-01-01'::timestamptz, old.id;
  return null;
end $$;
create trigger soft_delete before delete on tasks for each row when (old.deleted_at is null) execute function soft_delete();
delete from tasks where id = 1;
select id, deleted_at is not null as deleted from tasks order by id;
delete from tasks where id = 1;
select count(*) from tasks;
create table readings_a (at date, v int); create table readings_b (like readings_a); create table readings (like readings_a);
create function route() returns trigger language plpgsql as $$
begin
  if new.at < date '2024-01-01' then insert into readings_a values (new.*); else insert into readings_b select new.*; end if;
  return null;
end $$;
create trigger route before insert on readings for each row execute function route();
insert into readings values ('2023-05-05', 1), ('2024-05-05', 2), ('2025-05-05', 3);
select (select count(*) from readings), (select count(*) from readings_a), (select count(*) from readings_b);
create function jsonb_merge(a jsonb, b jsonb) returns jsonb language sql immutable as $$
  select jsonb_object_agg(coalesce(ka, kb), case when va is null then vb when vb is null then va when jsonb_typeof(va) <> 'object' then vb else jsonb_merge(va, vb) end)
  from jsonb_each(a) e1(ka, va) full join jsonb_each(b) e2(kb, vb) on ka = kb
$$;
select jsonb_merge('{"a": {"b": 1}, "c": 1}', '{"a": {"d": 2}, "c": 3}');
do $$
begin
  if not exists (select 1 from pg_type where typname = 'mood') then create type mood as enum ('sad', 'ok'); end if;
  if not exists (select 1 from information_schema.columns where table_name = 'tasks' and column_name = 'mood') then alter table tasks add column mood mood default 'ok'; end if;
  begin alter table tasks add constraint positive check (attempts >= 0); exception when duplicate_object then null; end;
  begin alter table tasks add constraint positive check (attempts >= 0); exception when duplicate_object then raise notice 'again'; end;
end $$;
select distinct mood from tasks;
create function next_code(prefix text) returns text language plpgsql volatile as $$
declare v int; begin
  insert into counters as c (name, n) values (prefix, 1) on conflict (name) do update set n = c.n + 1 returning n into v;
  return prefix || lpad(v::text, 4, '0');
end $$;
create table counters (name text primary key, n int);
create table invoices (code text primary key default next_code('INV'), total int);
insert into invoices (total) values (1), (2);
select next_code('INV'), array_agg(code order by code) from invoices;
create function down(n int) returns int language sql as 'select case when n > 0 then 1 + down(n - 1) else nothing end';
create function down(n int) returns int language sql as 'select case when n > 0 then 1 + down(n - 1) else 0 end';
select down(7);
