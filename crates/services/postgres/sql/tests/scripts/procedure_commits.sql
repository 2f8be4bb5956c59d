-- COMMIT and ROLLBACK in DO and in procedures.
create table t (id int primary key, v int);
insert into t select g, 0 from generate_series(1, 130) g;
create table log (n int, line text);

-- Batches, and what an error leaves of them.
do $$ begin for i in 0..2 loop update t set v = v + 1 where id % 3 = i; commit; end loop; end $$;
select v, count(*) from t group by v;
do $$
declare total int := 0;
begin
  for i in 1..6 loop
    total := total + i;
    insert into log values (total, 'sum');
    raise notice 'step %', i;
    if i % 2 = 1 then commit; else rollback; end if;
  end loop;
  insert into log values (total, 'lost');
  perform 1 / (total - 21);
end $$;
select * from log order by n;
truncate log;

-- A loop keeps the rows of its query, whatever it changes or takes back.
do $$
declare r record; word text;
begin
  for r in select id, v from t order by id loop
    delete from t where id = r.id + 60;
    update t set v = r.v + 10 where id = r.id;
    if r.id % 25 = 0 then
      foreach word in array array['a', 'b'] loop
        insert into log values (r.id, word);
        commit;
      end loop;
    end if;
  end loop;
end $$;
select v, count(*), max(id) from t group by v;
select n, string_agg(line, '' order by line) from log group by n order by n;
truncate log;
do $$
declare c cursor for select id from t where id < 4 order by id;
begin
  for r in c loop insert into log values (r.id, 'cursor'); commit; end loop;
end $$;
do $$ declare r record; begin for r in update t set v = 0 returning id loop commit; end loop; end $$;
select count(*) from t where v = 0;

-- Procedures within each other, with their parameters.
create procedure step(inout done int, size int) language plpgsql as $$
begin
  insert into log values (done, 'before');
  commit;
  done := done + size;
  insert into log values (done, 'after');
  rollback;
end $$;
create procedure steps(times int, inout done int default 100) language plpgsql as $$
begin
  for i in 1..times loop call step(done, i); end loop;
end $$;
call steps(3);
do $$ declare n int := 200; begin call steps(2, n); raise notice 'done %', n; end $$;
do $$ begin do $inner$ begin insert into log values (300, 'inner'); commit; end $inner$; rollback; end $$;
do $$ begin call step(1, 1); end $$;
select * from log order by n;
truncate log;

-- Handlers.
create procedure fails() language plpgsql as $$
begin insert into log values (1, 'kept'); commit; insert into log values (2, 'lost'); raise 'no'; end $$;
do $$ begin call fails(); end $$;
do $$ begin commit; exception when division_by_zero then null; end $$;
do $$ begin rollback; exception when division_by_zero then null; end $$;
do $$ begin call fails(); exception when others then raise notice '%', sqlstate; end $$;
do $$
begin
  perform 1 / 0;
exception when division_by_zero then
  insert into log values (3, 'handler');
  commit;
  raise;
end $$;
select * from log order by n;

-- Where transactions cannot end.
begin;
call fails();
rollback;
begin;
do $$ begin commit; end $$;
rollback;
create function in_function() returns int language plpgsql as $$ begin call fails(); return 1; end $$;
select in_function();
do $$ begin perform in_function(); end $$;
create procedure with_setting() language plpgsql set search_path = public as $$ begin commit; end $$;
call with_setting();
create procedure as_owner() language plpgsql security definer as $$ begin commit; end $$;
call as_owner();
do $$ begin execute 'call fails()'; end $$;
select count(*) from log;

-- Settings, constraints and tables that end with a transaction.
do $$
begin
  set local application_name = 'local';
  commit;
  raise notice '%', current_setting('application_name') = 'local';
  set application_name = 'kept';
  commit;
  set application_name = 'undone';
  rollback;
  raise notice '%', current_setting('application_name');
end $$;
create table deferred (a int primary key, b int references deferred deferrable initially deferred);
do $$
begin
  insert into deferred values (1, 2);
  insert into deferred values (2, 1);
  commit;
  insert into deferred values (3, 9);
  commit;
end $$;
select * from deferred order by a;
do $$
begin
  create temp table brief (a int) on commit drop;
  create table lasting (a int);
  commit;
  create table undone (a int);
  rollback and chain;
  raise notice '% % %', to_regclass('brief'), to_regclass('lasting'), to_regclass('undone');
end $$;
