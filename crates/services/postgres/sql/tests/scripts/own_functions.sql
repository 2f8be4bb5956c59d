-- Functions that read and write the table of their own statement.
create table t (id int primary key, code int unique, n int);
insert into t values (1, 10, 0), (2, 20, 0);
create function bump(i int) returns int language plpgsql as $$
begin update t set code = code + 1 where id = i; return 5; end $$;
create function erase(i int) returns int language plpgsql as $$
begin delete from t where id = i; return 5; end $$;

-- A row that the statement has yet to write must not change under it.
update t set n = bump(id);
update t set n = 1 where bump(id) = 5;
update t set n = erase(id);
update t set n = bump(2);
delete from t where bump(id) = 5;
delete from t returning bump(2);
insert into t values (1, 0, 0) on conflict (id) do update set n = bump(1);
do $$ begin
  merge into t using (values (1)) v (id) on t.id = v.id when matched then update set n = bump(1);
exception when triggered_data_change_violation then raise notice 'refused'; end $$;
select * from t order by id;
-- One that it has written may.
update t set n = case id when 2 then bump(1) else 7 end;
select * from t where code = 11;
insert into t values (3, 11, 0);
insert into t values (3, 10, 0);

-- Of several parts of a statement, one writes a row, and the index agrees with it.
with first as (update t set code = code + 100 returning id) update t set n = 9 where id in (select id from first);
select * from t where code > 0 order by id;
with first as (delete from t where id = 3 returning id) update t set n = 9 where id in (select id from first);
select * from t order by id;

-- Volatile functions see the rows that the statement has written; its subqueries do not.
create table invoices (id int primary key, no int, before bigint);
create function next_no() returns int language sql as 'select coalesce(max(no), 0) + 1 from invoices';
insert into invoices values (1, next_no(), (select count(*) from invoices)), (2, next_no(), (select count(*) from invoices));
insert into invoices values (3, null), (4, null);
update invoices set no = next_no(), before = (select count(no) from invoices i where i.id <= invoices.id) where no is null returning *;
insert into invoices select id + 4, next_no() from invoices order by id desc limit 3;
with ids as (select generate_series(20, 21) id) insert into invoices select id, next_no() from ids;
insert into invoices select 22, next_no() union all select 23, next_no();
merge into invoices using generate_series(24, 25) new (id) on invoices.id = new.id when not matched then insert values (new.id, next_no());
alter table invoices alter no set default next_no();
insert into invoices (id) select generate_series(30, 31);
copy invoices (id) from stdin;
40
41
\.

select * from invoices order by id;
