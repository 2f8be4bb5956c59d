-- The tests of a small schema, as a product writes them with pgTAP.
begin;
create table accounts (id int primary key, name text not null unique, balance int default 0 check (balance >= 0));
create table payments (id serial primary key, account int references accounts, amount int);
create index payments_by_account on payments (account);
create view rich as select name from accounts where balance > 100;
create type state as enum ('open', 'closed');
create function book() returns trigger language plpgsql as $$
begin
    update accounts set balance = balance + new.amount where id = new.account;
    return new;
end $$;
create trigger book after insert on payments for each row execute function book();
insert into accounts values (1, 'ann', 200), (2, 'bob', 0);
prepare names as select name from accounts order by id;
prepare pay(int) as insert into payments (account, amount) values (2, $1);
prepare overdraw as update accounts set balance = -1;
declare have cursor for select name from accounts order by id;
declare want cursor for values ('ann'), ('bob');

select no_plan();

select is(balance, 200, 'a value') from accounts where id = 1;
select is(accounts.*, row(2, 'bob', 0)::accounts, 'a whole row') from accounts where id = 2;
select cmp_ok(2, '>', 1, 'an operator');
select matches('ann'::text, '^a', 'a pattern');
select isa_ok(1, 'integer', 'a type');

select lives_ok('execute pay(5)', 'a prepared statement with an argument');
select throws_ok('overdraw', '23514', null, 'a prepared statement that fails');
select throws_like('execute pay(-9)', '%check constraint%', 'an error within a trigger');
select performs_ok('names', 10000, 'a duration');

select results_eq('names', array['ann', 'bob'], 'a prepared statement and an array');
select results_eq('have'::refcursor, 'want'::refcursor, 'two cursors');
select results_ne('names', 'select name from rich', 'different results');
select set_eq('names', $$ values ('bob'), ('ann') $$, 'equal sets');
select bag_has('names', 'select name from rich', 'a part of a bag');
select is_empty('select * from payments where amount < 0', 'no rows');
select row_eq('select * from accounts where id = 2', row(2, 'bob', 5)::accounts, 'one row');

select has_table('accounts', 'a table');
select has_view('rich', 'a view');
select columns_are('payments', array['id', 'account', 'amount'], 'the columns');
select col_type_is('accounts', 'name', 'text', 'the type of a column');
select col_not_null('accounts', 'name', 'not null');
select col_default_is('accounts', 'balance', 0, 'a default');
select col_is_pk('accounts', 'id', 'a primary key');
select col_is_unique('accounts', 'name', 'a unique key');
select col_has_check('accounts', 'balance', 'a check');
select fk_ok('payments', 'account', 'accounts', 'id', 'a foreign key');
select has_index('payments', 'payments_by_account', array['account'], 'an index');
select enum_has_labels('state', array['open', 'closed'], 'an enum');
select trigger_is('payments', 'book', 'book', 'a trigger');
select function_lang_is('book', 'plpgsql', 'the language of a function');

select * from finish();
rollback;
