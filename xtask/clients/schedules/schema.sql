create table accounts (id int primary key, n int not null check (n >= 0));
create table tags (id int primary key, name text unique, n int);
create table jobs (id int primary key, state text, n int);
create index on jobs (state);
create table notes (id int primary key, job int references jobs on delete cascade);
create table orders (id int primary key, n int);
create table lines (id int primary key, parent int references orders on delete cascade on update cascade);
create index on lines (parent);
create table invoices (id int primary key, parent int references orders);
create table parcels (id int primary key, parent int references orders on delete set null deferrable initially deferred);
create table sales (shop int, n int);
create table totals (shop int primary key, n int);
create function tally() returns trigger language plpgsql as $$
begin
    insert into totals values (new.shop, new.n) on conflict (shop) do update set n = totals.n + new.n;
    return null;
end $$;
create trigger tally after insert on sales for each row execute function tally();
create function withdraw_from_accounts(account int, amount int) returns bool language plpgsql as $$
begin
    update accounts set n = n - amount where id = account;
    return found;
exception when check_violation then
    return false;
end $$;
create table items (id int primary key, expired bool, n int);
