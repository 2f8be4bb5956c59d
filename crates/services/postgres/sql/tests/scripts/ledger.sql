-- A bank's ledger: what must hold while money moves, with errors, savepoints and deferred keys.
create type direction as enum ('debit', 'credit');
create table ledger_account(id int primary key, holder text not null, currency char(3) not null default 'EUR', limit_amount numeric(12, 2) not null default 0, closed date, unique (id, currency));
create table booking(id serial primary key, account int not null, currency char(3) not null, way direction not null, amount numeric(12, 2) not null check (amount > 0), booked date not null, reference text, foreign key (account, currency) references ledger_account(id, currency) deferrable initially deferred);
create unique index one_reference on booking(reference, way) where reference is not null;
create view balance as select a.id, a.holder, a.currency, coalesce(sum(case way when 'credit' then amount else -amount end), 0) as amount from ledger_account a left join booking b on b.account = a.id group by a.id;
insert into ledger_account(id, holder, limit_amount) values (1, 'Ann', 100), (2, 'Bob', 0);
insert into ledger_account values (3, 'Cid', 'USD');
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'credit', 500, '2026-01-01', 'salary'), (2, 'EUR', 'credit', 50.50, '2026-01-02', null) returning id;
select * from balance order by id;
-- A transfer.
begin;
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'debit', 120, '2026-01-05', 'rent');
insert into booking(account, currency, way, amount, booked, reference) values (2, 'EUR', 'credit', 120, '2026-01-05', 'rent');
select sum(amount) from balance where currency = 'EUR';
commit;
-- The same reference a second time is refused, and nothing of the transfer stays.
begin;
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'debit', 5, '2026-01-06', 'coffee');
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'debit', 5, '2026-01-06', 'rent');
select 'not reached';
commit;
select count(*) from booking where reference = 'coffee';
-- A savepoint keeps the rest.
begin;
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'debit', 5, '2026-01-06', 'coffee');
savepoint fee;
insert into booking(account, currency, way, amount, booked) values (1, 'EUR', 'debit', -1, '2026-01-06');
rollback to fee;
insert into booking(account, currency, way, amount, booked, reference) values (1, 'EUR', 'debit', 0.005, '2026-01-06', 'fee');
release fee;
commit;
select reference, amount from booking where reference in ('coffee', 'fee') order by 1;
-- A currency that the account does not have is found at the end.
begin;
insert into booking(account, currency, way, amount, booked) values (3, 'EUR', 'credit', 1, '2026-01-07');
select count(*) from booking where account = 3;
update booking set currency = 'USD' where account = 3;
commit;
insert into booking(account, currency, way, amount, booked) values (3, 'EUR', 'credit', 1, '2026-01-07');
select holder, amount from balance where id = 3;
-- The statement of an account, with its balance after each line.
select booked, reference, way, amount, sum(case way when 'credit' then amount else -amount end) over (order by booked, id) as balance from booking where account = 1 order by booked, id;
select account, first_value(reference) over w as first, last_value(amount) over w as last, count(*) over w as n from booking window w as (partition by account order by id rows between unbounded preceding and unbounded following) order by account, id;
select way, count(*), sum(amount), max(booked) from booking group by way order by way desc;
select way > 'debit' as is_credit, min(way::text), array_agg(distinct account order by account) from booking group by 1 order by 1;
-- Closing.
update ledger_account set closed = '2026-02-01' where id = 2 and not exists (select 1 from balance b where b.id = ledger_account.id and b.amount <> 0);
delete from ledger_account where id = 3;
begin;
delete from ledger_account where id = 3;
delete from booking where account = 3;
commit;
select id from ledger_account order by id;
alter table booking add constraint no_future check (booked < '2027-01-01');
insert into booking(account, currency, way, amount, booked) values (1, 'EUR', 'credit', 1, '2027-01-01');
alter table booking alter column amount type numeric(14, 4);
select holder, amount from balance order by id;
drop view balance;
alter table booking alter column amount type numeric(14, 4);
select sum(amount) from booking;
insert into booking(account, currency, way, amount, booked) values (1, 'EUR', 'transfer', 1, '2026-01-01');
select 'debit'::direction < 'credit', max(way) from booking;
drop type direction;
drop table ledger_account;
drop table booking, ledger_account;
drop type direction;
