-- Statements that take a shorter way at size.
create table t (id int primary key, v int, s text, w varchar(5), n numeric, i interval, b bool);
create index on t (s);
create unique index on t (lower(w));
insert into t select g, nullif(g % 7, 0), 's' || g, 'W' || g, round(g / 3.0, g % 4), g * interval '1 hour', nullif(g % 5, 0) > 1 from generate_series(1, 24) g;
update t set n = 'NaN' where id = 9;

-- Long lists.
select id, v = any (a), v <> all (a), v < any (a), v >= all (a), v = all (a), v <> any (a) from t, (select array(select g % 3 + 2 from generate_series(1, 20) g) a) l where id < 16 order by id;
select id, v = any (a), v <> all (a), v < any (a), v >= all (a) from t, (select array(select nullif(g % 4, 0) from generate_series(1, 20) g) a) l where id < 16 order by id;
select count(*) from t where n = any (array(select generate_series(1, 20)));
select count(*) from t where s = any (string_to_array(repeat('s3,s5,x,', 9), ','));
select id, array(select v from t u where u.id < t.id) from t where id < 4 order by id;

-- Frames that move.
select id, sum(n) over w, avg(n) over w, min(n) over w, sum(i) over w, avg(i) over w, bool_and(b) over w, bit_xor(v) over w from t window w as (order by id rows between 2 preceding and 1 following) order by id;
select id, sum(v) over w, count(v) over w, var_samp(v) over w, max(s) over w, last_value(id) over w from t window w as (order by id rows between current row and unbounded following) order by id;
select id, count(*) filter (where b) over w, sum(v) over w, sum(v::float8) over w, array_agg(v) over w from t window w as (partition by id % 2 order by i range between interval '9 hours' preceding and interval '4 hours' preceding) order by id;
select id, sum(id) over (order by v groups between 1 following and 2 following) from t order by id;

-- First ranks.
select id, r from (select id, row_number() over (order by id desc) r from t) x where r <= 2 order by r;
select id, r from (select id, rank() over (order by v) r, count(*) over () c from t) x where r < 2 order by id;
select id, r, c from (select id, count(*) over () c, rank() over (order by v) r from t) x where 5 = r order by id;
select id, l from (select id, lead(id) over w l, row_number() over w r from t window w as (order by id)) x where r <= 2.5 order by id;
select id from (select id, row_number() over (order by id) r from t) x where r <= -1;
select id from (select id, row_number() over (order by id) r from t) x where r <= null;

-- Beginnings of texts.
select p, (select count(*) from t where s ~ p) from unnest(array['^s1', '^s1?', '^s1*$', '^s2{0}1', '^s1|3', '^s\d$', '^s[12]$', '^s(1)?2', '^s1+', '1$', '^s\.?1']) p;
select count(*) from t where s ~ '^s1?2';
select count(*) from t where starts_with(s, 's%') or s ^@ 's2';

-- Functions in FROM.
create function above(low int) returns setof t stable language sql as $$ select * from t where v > low and id in (select id from t where id > $1) $$;
create function halves(x int, y int) returns table (id bigint, half numeric) stable language sql as $$ select id, id / 2 from t where id between x and y $$;
create function names(x int, y int default 3) returns setof text stable language sql as $$ with w as materialized (select s, id from t where id in (x, y)) select s from w order by id desc $$;
select id from above(5) where id < 14 and id not in (select 6) order by id;
select a.id, b.id from above(5) a join above(4) b on b.id = a.id - 1 order by 1;
select * from halves(2, 3);
select * from names(1);
prepare q (int, int) as select * from names($2, $1 + 1);
execute q (1, 5);
execute q (7, 6);
select id, (select count(*) from above(v)) from t where id < 3 order by id;
create or replace function names(x int, y int default 3) returns setof text stable language sql as $$ select 'other' $$;
execute q (7, 6);

-- Arrays that change in place.
do $$
declare a int[] := '[0:3]={1,2,3,4}'; b int[]; c varchar(2)[] := '{a,b,c,d}'; m int[] := '{{1,2},{3,4}}';
begin
  b := a; a := a || 5; a := array_append(a, null); a := a || array[a[0]]; a := a || null::int[]; a := a || a;
  raise notice '% %', a, b;
  b := a; a[-2] := 7; a[14] := 8; m[2][1] := 9; m := m || array[5, 6];
  raise notice '% % %', a, b, m;
  begin c := c || 'long'::varchar; exception when others then raise notice '% %', sqlstate, c; end;
  begin m[9][1] := 0; exception when others then raise notice '% %', sqlstate, m; end;
  begin a := a || 1 / (b[0] - 1); exception when others then raise notice '% %', sqlstate, cardinality(a); end;
end $$;

-- Wider types.
alter table t alter w type varchar(8), alter s type varchar;
insert into t (id, w) values (30, 'w1234567');
insert into t (id, w) values (31, 'w12345678');
alter table t alter w type text;
select id from t where lower(w) = 'w7' or s = 's8' order by id;
alter table t alter w type varchar(3);

-- Cursors.
begin;
declare c scroll cursor for select id from t order by id;
declare d cursor for select id from t where id < 3 order by id;
fetch 2 from c;
fetch next from d;
fetch relative 3 from c;
fetch backward 2 from c;
fetch 5 from d;
close d;
move 10 in c;
delete from t where id > 10;
fetch 2 from c;
fetch last from c;
savepoint s;
declare e cursor for select id from t order by id;
rollback to s;
fetch first from c;
fetch 1 from e;
rollback;
with recursive r(n) as (select 1 union all (with w as (select * from r) select n + 1 from w where n < 4 and n = (select max(n) from w))) select * from r;
with recursive r(n) as (select 1 union all (with w as (select * from r) select n + 1 from w where n < 4 and n = any(array(select n from w)))) select * from r;
with recursive r(n) as (select 1 union all (with w as (select * from r) select n + 1 from w where n < 4 and n in (select n from w))) select * from r;
