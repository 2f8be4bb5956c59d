-- Rows are written, read, changed and removed.
create table t(id int primary key, name text not null, x numeric(10,2) default 1.5);
insert into t values (1,'a'),(2,'b',3);
insert into t values (1,'a',default),(2,'b',3);
select * from t order by id;
select count(*), sum(x), avg(x), max(name) from t;
update t set x = x + 1 where id = 1 returning *;
insert into t values (1,'dup');
insert into t(id) values (7);
delete from t where id = 2;
begin;
insert into t values (5,'q');
select id from t order by id desc;
rollback;
select * from t;
select * from missing;
select nothing from t;
drop table t;
drop table if exists t;
create table t(a int, b text);
copy t from stdin;
1	one
2	\N
\.
copy t to stdout;
