-- Blocks and functions in PL/pgSQL.
create table t (id int primary key, name text, n int default 0);
insert into t values (1, 'a', 10), (2, 'b', 20), (3, 'c', 30);
do $$ begin raise notice 'hello %, %%', 1 + 1; end $$;
do $$
declare
  i int := 1;
  total int not null default 0;
  word constant text := 'x';
begin
  while i <= 3 loop
    total := total + i;
    i = i + 1;
  end loop;
  raise notice '% % %', total, i, word;
  for i in 1..3 loop
    raise notice 'up %', i;
  end loop;
  for i in reverse 6..1 by 2 loop
    raise notice 'down %', i;
  end loop;
  for k in 2..1 loop
    raise notice 'never';
  end loop;
  raise notice 'i is still %, found %', i, found;
end $$;
do $$
declare r record; x int; y text;
begin
  for r in select * from t order by id loop
    continue when r.id = 2;
    raise notice '% % %', r.id, r.name, r;
  end loop;
  for x, y in select id, name from t order by id desc loop
    exit when x = 1;
    raise notice '% %', x, y;
  end loop;
  raise notice 'found %', found;
  foreach x in array array[3, 4] loop
    raise notice 'element %', x;
  end loop;
end $$;
do $$
declare a int[] := '{1,2}'; r t; s t%rowtype; n t.name%type := 'abc';
begin
  a[3] := 9;
  a[1] := a[1] + 5;
  select * into r from t where id = 2;
  r.name := upper(r.name) || n;
  raise notice '% % %', a, r, r.name;
  select * into s from t where id = 99;
  raise notice '% % %', s is null, s.id is null, found;
end $$;
do $$
<<outside>>
declare x int := 1;
begin
  <<rows>>
  for i in 1..3 loop
    for j in 1..3 loop
      continue rows when j = 2;
      exit rows when i = 3;
      raise notice '% %', i, j;
    end loop;
  end loop;
  declare x int := 2;
  begin
    raise notice '% %', x, outside.x;
    exit outside;
  end;
  raise notice 'never';
end $$;
create function grade(points int) returns text language plpgsql as $$
begin
  if points is null then
    return null;
  elsif points > 90 then
    return 'good';
  elseif points > 50 then
    return 'fair';
  else
    case points
      when 50, 49 then return 'nearly';
      when 0 then return 'none';
      else return 'poor';
    end case;
  end if;
end $$;
select grade(95), grade(60), grade(49), grade(0), grade(1), grade(null);
create function fact(n numeric) returns numeric language plpgsql as $$
begin
  if n <= 1 then return 1; end if;
  return n * fact(n - 1);
end $$;
select fact(10);
create function numbers(most int) returns setof int language plpgsql as $$
begin
  for i in 1..most loop
    return next i * i;
  end loop;
  return query select id from t where id > 2;
  return;
end $$;
select * from numbers(3);
select sum(numbers) from numbers(4);
create function found_rows(low int) returns table(id int, label text) language plpgsql as $$
#variable_conflict use_column
begin
  return query select id, name from t where id >= low order by id;
  id := 99; label := 'last';
  return next;
end $$;
select * from found_rows(2);
create function two(out a int, inout b int) language plpgsql as $$ begin a := b * 2; b := b + 1; end $$;
select * from two(5);
select two(5);
create function fail(kind int) returns text language plpgsql as $$
declare what text; detail text; code text;
begin
  begin
    insert into t values (50 + kind, 'new');
    if kind = 1 then insert into t values (1, 'again');
    elsif kind = 2 then perform 1 / 0;
    elsif kind = 3 then raise exception 'own %', kind using errcode = 'GWBID', detail = 'more', hint = 'do';
    elsif kind = 4 then raise unique_violation using message = 'mine';
    elsif kind = 5 then raise sqlstate '22012';
    elsif kind = 6 then perform 'x'::int;
    end if;
    return 'fine';
  exception
    when unique_violation then
      get stacked diagnostics detail = pg_exception_detail;
      return 'unique ' || sqlerrm || ' ' || detail;
    when division_by_zero or sqlstate 'GWBID' then
      get stacked diagnostics what = message_text, code = returned_sqlstate, detail = pg_exception_detail;
      return what || ' ' || code || ' ' || sqlstate || ' ' || detail;
    when others then
      return 'others ' || sqlstate || ' ' || sqlerrm;
  end;
end $$;
select fail(0);
select fail(1);
select fail(2);
select fail(3);
select fail(4);
select fail(5);
select fail(6);
select id from t where id >= 50;
do $$ begin raise exception 'it fails: %', 5; end $$;
do $$ begin raise exception using message = 'a', detail = 'b', errcode = '23505'; end $$;
do $$ begin raise warning 'careful'; raise info 'information'; raise debug 'silent'; raise log 'silent'; end $$;
do $$ begin begin perform 1/0; exception when others then raise notice 'again'; raise; end; end $$;
do $$ declare n int; begin update t set n = t.n + 1 where id < 3; get diagnostics n = row_count; raise notice '% %', n, found; delete from t where id = 77; raise notice '%', found; end $$;
do $$ declare x int; begin select id into strict x from t where id > 1; end $$;
do $$ declare x int; begin select id into strict x from t where id = 77; end $$;
do $$ declare x int; begin select id into x from t order by id; raise notice '%', x; end $$;
do $$ declare x int; begin execute 'select $1 + n from t where id = $2' into x using 5, 1; raise notice '%', x; end $$;
do $$ begin execute format('create table %I (a int)', 'made'); execute 'insert into made values (1), (2)'; end $$;
select * from made;
do $$ begin execute null; end $$;
do $$ begin select 1; end $$;
do $$ begin case 5 when 1 then null; end case; end $$;
do $$ declare x constant int := 1; begin x := 2; end $$;
do $$ declare x int not null := 1; begin x := null; end $$;
do $$ declare x int; begin x := 'abc'; end $$;
do $$ declare id int := 1; begin perform id from t; end $$;
do $$ begin y := 1; end $$;
do $$ begin if 1 then null; end $$;
do $$ begin exit; end $$;
do $$ declare r record; begin raise notice '%', r.a; end $$;
do $$ declare r record; begin select 1 as a into r; raise notice '%', r.b; end $$;
do $$ begin assert 1 = 1; assert 1 = 2, 'sums differ'; end $$;
create function no_return(a int) returns int language plpgsql as $$ begin if a = 1 then return 1; end if; end $$;
select no_return(1);
select no_return(2);
create function bad() returns int language plpgsql as $$ begin retur 1; end $$;
create function bad() returns int language plpgsql as $$ begin return 1 end $$;
create function bad() returns void language plpgsql as $$ begin return 1; end $$;
create function bad() returns int language plpgsql as $$ declare x nothing; begin return 1; end $$;
create function upsert(wanted int, text) returns t language plpgsql as $$
declare result t;
begin
  insert into t values (wanted, $2) on conflict (id) do update set name = excluded.name, n = t.n + 1 returning * into result;
  return result;
end $$;
select * from upsert(1, 'changed');
select (upsert(60, 'made')).id;
select upsert(60, 'other');
create procedure rename_all(suffix text) language plpgsql as $$ begin update t set name = name || suffix; end $$;
call rename_all('!');
select name from t order by id;
select rename_all('!');
call upsert(1, 'x');
create function changed() returns trigger language plpgsql as $$ begin return new; end $$;
select changed();
create function convert_ts(s varchar) returns timestamp as $$
begin
  return s::timestamptz at time zone 'UTC';
end
$$ language plpgsql immutable returns null on null input;
select convert_ts('2020-01-02T03:04:05+01:00'), convert_ts(null);
create table g (a varchar, b timestamp generated always as (convert_ts(a)) stored);
insert into g values ('2021-02-03T00:00:00Z');
select * from g;
create procedure double(a int, inout b int, out c text) language plpgsql as $$ begin b := b * a; c := 'done'; end $$;
call double(2, 5, null);
call double(2, b => 7, c => null);
call double(2);
call nothing(1);
