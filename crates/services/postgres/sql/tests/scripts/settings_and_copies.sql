-- What a savepoint brings back, and options of COPY and of foreign keys.
set timezone = 'UTC';
begin;
set local timezone = 'Asia/Tokyo';
savepoint a;
set local timezone = 'Asia/Kolkata';
rollback to a;
show timezone;
commit;
show timezone;
create table t (id int, v text);
begin;
savepoint a;
set transaction read only;
rollback to a;
insert into t values (1, 'a,b');
commit;
begin isolation level repeatable read;
show transaction_isolation;
rollback;
set timezone = '00:30';
select timestamptz '2025-01-01 00:00+00';
reset timezone;

copy t from stdin (format csv, force_null (v), force_not_null (id));
2,""
3,x
\.

copy t from stdin (format csv, force_not_null (v));
4,
\.

select id, v, v is null from t order by id;
copy t (id, v) to stdout with (format csv, header, delimiter ';', quote '''', force_quote (v));

create table a (x int, y int, unique (x, y));
create table b (x int, y int);
insert into b values (1, null);
alter table b add foreign key (x, y) references a (x, y) match full;
delete from b;
alter table b add foreign key (x, y) references a (x, y) match full;
insert into b values (1, null);
insert into b values (null, null);

create table c (k int primary key, n int);
insert into c values (1, 1), (1, 2) on conflict do nothing;
insert into c values (2, 1), (2, 2) on conflict (k) do update set n = excluded.n;
select * from c order by k;
