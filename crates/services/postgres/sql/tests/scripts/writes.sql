-- INSERT, UPDATE and DELETE with all that applications add to them.
create table account(id int primary key, owner text not null, balance numeric(10, 2) default 0 not null, note text default 'new', opened date default '2026-01-01');
insert into account values (1, 'ann', 100);
insert into account(owner, id) values ('bob', 2);
insert into account values (3, 'cid', default, default, '2025-05-05'), (4, 'dee', 7.5, null, null);
insert into account(id, owner) values (5, 'eve') returning *;
insert into account(id, owner) values (6, 'fay') returning id, upper(owner) as "OWNER", balance + 1;
insert into account values (1, 'again');
insert into account values (7, null);
insert into account(id) values (7);
insert into account(id, nothing) values (7, 1);
insert into account(id, id) values (7, 7);
insert into account(id, owner) values (7);
insert into account(id, owner) values (7, 'x', 'y');
insert into account values (7, 'x', 1, 'n', '2026-01-01', 'more');
insert into account values ('x', 'y');
insert into account(id, owner, balance) values (7, 'gil', 123456789);
insert into nothing values (1);
insert into account(id, owner) values (7, 'gil'), (7, 'hal');
select count(*) from account;
-- From a query.
insert into account(id, owner, balance) select id + 10, owner || '2', balance / 2 from account where id <= 2 returning id, balance;
insert into account(id, owner) select n, 'gen' || n from generate_series(20, 22) n;
insert into account select * from account where false;
with moved as (delete from account where id >= 20 returning *) insert into account(id, owner, note) select id + 10, owner, 'moved' from moved returning id, owner, note;
insert into account default values;
-- ON CONFLICT.
insert into account(id, owner) values (1, 'zoe') on conflict do nothing;
insert into account(id, owner) values (1, 'zoe') on conflict do nothing returning id;
insert into account(id, owner) values (1, 'zoe'), (40, 'new') on conflict (id) do nothing returning id;
insert into account(id, owner, balance) values (1, 'zoe', 5) on conflict (id) do update set balance = account.balance + excluded.balance, note = 'merged' returning *;
insert into account as a (id, owner, balance) values (1, 'zoe', 5) on conflict (id) do update set balance = a.balance + 1 where a.balance > 1000 returning id;
insert into account(id, owner) values (1, 'x') on conflict (id) do update set (owner, note) = (excluded.owner, default) returning owner, note;
insert into account(id, owner) values (2, 'a'), (2, 'b') on conflict (id) do update set owner = excluded.owner;
insert into account(id, owner) values (1, 'x') on conflict (owner) do nothing;
insert into account(id, owner) values (1, 'x') on conflict on constraint account_pkey do nothing;
insert into account(id, owner) values (1, 'x') on conflict on constraint nothing do nothing;
insert into account(id, owner) values (1, 'x') on conflict do update set owner = 'y';
insert into account(id, owner) values (1, 'ann') on conflict (id) do update set owner = (select max(owner) from account where id < 5) returning owner;
create table counter(day date, page text, hits int, primary key (day, page));
insert into counter values ('2026-01-01', '/', 1) on conflict (day, page) do update set hits = counter.hits + 1;
insert into counter values ('2026-01-01', '/', 1) on conflict (page, day) do update set hits = counter.hits + 1 returning hits;
insert into counter values ('2026-01-01', '/a', 1) on conflict (day) do nothing;
-- UPDATE.
update account set owner = 'ann' where id = 1 returning id, owner;
update account set balance = balance * 2, note = owner || '!' where id in (2, 4) returning id, balance, note;
update account set balance = default, note = default where id = 4 returning balance, note;
update account set (owner, balance) = ('dan', 9) where id = 4 returning owner, balance;
update account set balance = (select sum(balance) from account) + 1 where id = 5;
update account set owner = null where id = 1;
update account set id = 2 where id = 1;
update account set id = id + 100 where id between 5 and 6 returning id;
update account a set note = b.owner from account b where b.id = a.id - 1 and a.id = 4 returning a.id, a.note, b.balance;
update account set note = c.page from counter c where c.hits = 2 and account.id = 1 returning account.*, c.hits;
update account set nothing = 1;
update account set note = 'a', note = 'b';
update account set note = 'x' where false;
update account set balance = 'abc';
update account set balance = balance where id = 999 returning *;
update account set note = case when balance > 50 then 'rich' else 'poor' end where id < 4;
select id, note from account where id < 4 order by id;
with changed as (update account set balance = 0 where id = 105 returning id, balance) select * from changed;
-- DELETE.
delete from account where id = 105 returning id;
delete from account a using counter c where a.id = 40 and c.page = '/' returning a.id, c.hits;
delete from account where id in (select id from account where note = 'moved');
delete from account where nothing = 1;
with gone as (delete from counter returning *) select count(*), sum(hits) from gone;
select count(*) from counter;
delete from only account where id = 12;
truncate counter;
truncate nothing;
-- Rows change while they are read: every statement sees the state before it.
create table queue(id int primary key, state text);
insert into queue select n, 'new' from generate_series(1, 5) n;
update queue set state = 'taken' where id = (select min(id) from queue where state = 'new') returning id;
update queue set state = 'taken' where id = (select id from queue where state = 'new' order by id limit 1 for update skip locked) returning id;
insert into queue select id + (select max(id) from queue), state from queue where state = 'taken' returning *;
with a as (insert into queue values (51, 'x')) select 1;
select state, count(*) from queue group by state order by state;
-- TABLE, VALUES and copies of tables.
table counter;
values (1, 'a'), (2, 'b') order by 1 desc;
values (1), (2, 3);
create table rich as select id, owner from account where balance > 10;
create table shape as select * from account with no data;
select count(*) from shape;
create table if not exists rich as select 1;
select * from rich order by id;
-- COPY.
create table line(id int primary key, word text, score float8);
copy line from stdin;
1	one	1.5
2	\N	\N
3	tab\there	2
\.
copy line(id, word) from stdin with (format csv, header);
id,word
4,"quoted, with comma"
5,"say ""hi"""
6,
7,""
\.
select id, word, score, word is null from line order by id;
copy line to stdout;
copy (select id, word from line where id in (3, 4, 6, 7) order by id) to stdout with csv header;
copy line from stdin;
1	twice	0
\.
copy line from stdin;
x	letters	0
\.
copy line from stdin;
20	few
\.
copy line from stdin with (delimiter ';', null '-');
30;-;7
\.
select * from line where id >= 20;
