-- Each statement of a function sees what the ones before it have written, and not what it writes.
create table t (id int, v int default 0);

create function add_two() returns bigint language plpgsql as $$
declare n bigint;
begin
  with a as (insert into t values (1) returning *) select count(*) into n from a;
  with b as (insert into t values (2) returning *) select count(*) into n from t;
  return n;
end $$;
select add_two();
select count(*) from t;

create function raise_twice() returns text language plpgsql as $$
declare n bigint; m bigint;
begin
  with a as (update t set v = v + 1 returning *) select sum(v) into n from a;
  insert into t values (5, 100);
  with b as (update t set v = v + 1 returning v)
  select sum(b.v), (select sum(v) from t) into n, m from b;
  return n || ' ' || m;
end $$;
select raise_twice();
select * from t order by id;

do $$ begin
  with a as (delete from t where id = 1 returning *) insert into t select id + 10, v from a;
  with a as (delete from t where id > 9 returning *) insert into t select id + 10, v from a;
end $$;
select * from t order by id;

create function in_sql() returns text language sql as $$
  with a as (insert into t values (7) returning id) select id from a;
  with b as (insert into t values (8) returning id) select count(*)::text from t where id = 7
$$;
select in_sql();

create function raise_one(n int) returns int language plpgsql as $$
begin
  update t set v = v + 1 where id = n;
  return (select v from t where id = n);
end $$;
select raise_one(2), raise_one(2), (select v from t where id = 2);
select id, v, raise_one(id), v from t where id < 6 order by id;
select count(*), sum(v) from t;

with i as (insert into t values (77, 1) returning id) select count(*) from t where id = 77;
with u as (update t set v = 1000 where id = 77 returning v) select t.v, u.v from t, u where id = 77;
with recursive n as (select 1 as i union all select i + 1 from n) select i from n where i % 2 = 0 limit 3;
with recursive n as (select 1 as i union select i * 2 from n) select i from n limit 4 offset 2;
