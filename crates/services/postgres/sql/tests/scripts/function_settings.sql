-- A SET clause restores only the setting that it names.
create function enter(t text, is_local bool) returns text language sql security definer set search_path = public as $$ select set_config('app.tenant', t, is_local) $$;
create function named(t text, is_local bool) returns text language sql set app.tenant = 'clause' as $$ select set_config('App.Tenant', t, is_local) $$;
create function both_ways() returns void language plpgsql set app.tenant = 'clause' as $$ begin set app.tenant = 'lasting'; set local app.tenant = 'local'; end $$;
create function tenant() returns text language plpgsql as $$ begin return current_setting('app.tenant', true); end $$;
select named('x', true), tenant();
set app.tenant = 'a';
select enter('b', true), tenant();
select tenant(), enter('c', false), tenant();
begin;
select named('d', true), tenant();
select tenant(), named('e', false), tenant();
select both_ways(), tenant();
commit;
select tenant();
do $$ begin begin perform enter('f', false); raise 'no'; exception when others then raise notice '%', tenant(); end; end $$;
-- NULL and DEFAULT reset.
select set_config('app.tenant', null, true), tenant();
select tenant(), set_config('app.tenant', null, null);
select tenant();
select set_config(null, 'x', false);
select set_config('nothing', null, false);
set lock_timeout = '5s';
do $$ begin set lock_timeout to default; end $$;
show lock_timeout;
set role postgres;
select set_config('role', null, false);
-- A custom setting stays known.
begin;
set local app.one = 1;
commit;
begin;
set app.two = 2;
rollback;
reset app.three;
set app.four = 4;
discard all;
select current_setting('app.one') as one, current_setting('app.two') as two, current_setting('app.three') as three;
show app.four;
show app.five;
-- But not from a run that was undone.
select current_setting('app.five', true), set_config('app.five', '5', true), pg_sleep(0.001);
-- What the trigger of a COPY sets belongs to the transaction of the COPY.
create table loaded (t text, is_local bool);
create function entering() returns trigger language plpgsql as $$ begin perform set_config('app.tenant', new.t, new.is_local); return new; end $$;
create trigger entering before insert on loaded for each row execute function entering();
copy loaded from stdin;
g	f
h	t
\.
begin;
select tenant();
commit;
-- Modes of the transaction.
begin isolation level read uncommitted read only;
select current_setting('transaction_isolation') as level, current_setting('transaction_read_only') as read_only;
commit and chain;
show transaction_isolation;
commit;
show transaction_isolation;
set default_transaction_isolation = 'read uncommitted';
show transaction_isolation;
begin isolation level serializable;
select current_setting('transaction_isolation');
commit;
create function empty() returns bool language sql as $$ $$;
create function empty() returns void language sql as $$ $$;
