-- Subqueries of a statement read the rows from before it, also between its writes.
create table t (id int primary key, v int);
create index on t (v);
insert into t values (1, 1), (2, 2);
update t set v = v + 10 returning id, (select sum(v) from t), (select o.v from t o where o.id = t.id), v;
update t set v = v + 10 returning (select count(*) from t o where o.v < t.v);
insert into t values (3, 3), (4, 4) returning (select count(*) from t), exists (select from t o where o.id = t.id);
insert into t values (1, 0), (2, 0) on conflict (id) do update set v = (select sum(v) from t o where o.id <> t.id) returning v, (select v from t o where o.id = t.id);
insert into t values (3, 0), (4, 0) on conflict (id) do update set v = 0 where not exists (select from t o where o.v = excluded.v) returning id;
delete from t where id > 2 returning id, (select count(*) from t o where o.id <= t.id);
merge into t using (values (1), (2), (5), (6)) s (id) on t.id = s.id
  when matched then update set v = (select sum(v) from t o where o.id <> s.id)
  when not matched then insert values (s.id, 2);
select * from t order by id;
with gone as (delete from t where id > 2 returning (select count(*) from t) n) select * from gone;
with old as (select * from t) update t set v = 7 returning (select v from old where old.id = t.id);
-- Earlier statements of the transaction count.
begin;
update t set v = 8;
update t set v = 9 returning (select v from t o where o.id = t.id);
select * from t order by id;
commit;
-- Stable functions read as subqueries do. Volatile ones see the change.
create function stable_v(int) returns int language sql stable as 'select v from t where id = $1';
create function volatile_v(int) returns int language sql as 'select v from t where id = $1';
create function stable_sum() returns int language plpgsql stable as $$
declare total int := 0; one record;
begin
  for one in select v from t, generate_series(1, 20) loop total := total + one.v; end loop;
  return total + stable_v(1);
end $$;
update t set v = 10 where id = 1 returning stable_v(id), stable_sum();
update t set v = 11 where id = 1 returning stable_v(id), volatile_v(id);
do $$ declare before int; begin update t set v = 12 where id = 1 returning (select v from t where id = 1) into before; raise notice '% %', before, stable_v(1); end $$;
-- Keys are checked against the new rows.
create table tree (id int primary key, parent int references tree on delete cascade);
insert into tree values (1, null), (2, 1) returning (select count(*) from tree);
delete from tree where id = 1 returning (select count(*) from tree);
select count(*) from tree;
