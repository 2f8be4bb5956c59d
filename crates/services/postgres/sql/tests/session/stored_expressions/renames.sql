-- Each kind of stored definition, changes around it, and what must hold afterwards.
-- `renames.rs` and `xtask/clients/postgres/with_pg_dump.py` read this file: one statement a line.
-- `$orders` is the name that `orders` has by now, and `'$open'` that of a label.

-- DEFINITIONS
create schema shop; create schema rival;
create sequence rival.numbers start 900; create type rival.state as enum ('closed');
create function rival.doubled(n int) returns int language sql immutable as 'select 0';
set search_path = shop; set timezone = 'Asia/Tokyo'; set datestyle = 'ISO, DMY';
create sequence numbers start 100;
create type state as enum ('open', 'paid');
create type pair as (low int, high int);
create type span as range (subtype = int4);
create collation bytewise from "C";
create function doubled(n int) returns int language sql immutable as 'select 2 * n';
create function is_open(given state default 'open') returns boolean language sql immutable as 'select given = enum_first(given)';
create function refuse() returns trigger language plpgsql as 'begin raise division_by_zero; end';
create domain price as int default doubled(2) check (doubled(value) < 100);
create table orders (id serial primary key, ticket bigint default nextval('numbers'), status state default 'open', history state[] default '{open}', cost price, days int check (days between symmetric 9 and 1), placed timestamptz default '02/01/2026 09:00', note text check (note collate bytewise < 'z'), limits pair check ((limits).low <= (limits).high));
alter table orders add due timestamp generated always as (timestamp '03/01/2026' + make_interval(days => days)) stored;
alter table orders add check (CASE WHEN STATUS = 'paid' THEN DAYS > 1 ELSE TRUE END), add check (placed >= '01/01/2026'), add check (span(0, 50) @> id);
create unique index on orders (doubled(days)) where status in ('open') and placed < '01/02/2026';
create trigger guard before update on orders for each row when (new.status = 'open' and old.status = 'paid' and doubled(new.days) > 0) execute function refuse();
create table visits (minutes int) partition by list (doubled(minutes));
create table short_visits partition of visits for values in (2);
create function all_orders() returns setof orders language plpgsql as 'begin return; end';
create view recent as select * from orders where placed >= '02/01/2026 09:00' and status = 'open';
create view figures (twice, least) as select doubled, low from (select doubled(days), (limits).* from shop.orders where shop.orders.id = 1) s;
create view returned as select days, status from all_orders();
create view numbered as select nextval('numbers') as next, concat_ws(',', variadic array['a', 'b']) as joined, 'paid'::state;
create type entry as (state state, at timestamptz);
create view entries as select row('paid', '02/01/2026 09:00')::entry as entry, null::state as state union all select null, 'open';
create materialized view totals as select count(*) as total from orders where placed::timestamptz <= '02/01/2026 09:00' and is_open(status);
alter table orders enable row level security;
create policy visible on orders using (status = 'open' and placed >= '02/01/2026 09:00' and exists (select from visits where minutes = days - 1));
grant usage on schema shop to reader; grant select on orders, visits to reader;
insert into orders (days, limits) values (2, (3, 4)); insert into orders (days, status) values (3, 'paid');
insert into orders (days, placed) values (4, '02/01/2026 08:59'); insert into visits values (1), (1);
refresh materialized view totals;

-- BODIES
create function total_days(wanted state default 'open') returns bigint language sql begin atomic select sum(doubled(days)) from orders where status = wanted and placed >= '02/01/2026 09:00'; end;
create function lowest(given pair) returns int language sql return given.low + doubled(0);
create function visit(minutes int) returns int language sql begin atomic insert into visits (minutes) values (visit.minutes); update orders set days = days + visit.minutes where status = 'paid' returning days; end;

-- SHADOWS
-- Each would change a definition that found its objects by their names.
create function $shop.$doubled(bigint) returns int language sql immutable as 'select -1';
create function $shop.$doubled(int, int default 0) returns int language sql immutable as 'select -1';
create function $shop.$is_open() returns boolean language sql immutable as 'select false';
create function $shop.$all_orders(int default 0) returns setof int language sql as 'select 1';
create function public.$doubled(int) returns int language sql immutable as 'select -1';
create table public.$orders (id int);
create temp table $visits (minutes int);
create table public.$numbers (id int);
alter table $shop.$visits add wanted int, add given int;
alter table $shop.$orders add wanted int, add given int;

-- DROPS
-- PostgreSQL refuses each of them.
drop function $shop.$doubled(int);
drop function $shop.$is_open($shop.$state);
drop sequence $shop.$numbers;
drop type $shop.$state;
drop type $shop.$pair;
drop type $shop.span;
drop domain $shop.$price;
drop collation $shop.$bytewise;
drop table $shop.$visits;
alter table $shop.$orders drop $placed;

-- RENAMES
alter schema $shop rename to $new;  -- shop
alter sequence $shop.$numbers rename to $new;  -- numbers
alter type $shop.$state rename to $new;  -- state
alter type $shop.$state rename value '$open' to '$new';  -- open
alter type $shop.$state rename value '$paid' to '$new';  -- paid
alter type $shop.$pair rename to $new;  -- pair
alter type $shop.$pair rename attribute $low to $new;  -- low
alter collation $shop.$bytewise rename to $new;  -- bytewise
alter function $shop.$doubled rename to $new;  -- doubled
alter function $shop.$is_open rename to $new;  -- is_open
alter function $shop.$all_orders rename to $new;  -- all_orders
alter domain $shop.$price rename to $new;  -- price
alter table $shop.$orders rename to $new;  -- orders
alter table $shop.$orders rename $status to $new;  -- status
alter table $shop.$orders rename $days to $new;  -- days
alter table $shop.$orders rename $placed to $new;  -- placed
alter table $shop.$orders rename $note to $new;  -- note
alter table $shop.$orders rename $limits to $new;  -- limits
alter table $shop.$visits rename to $new;  -- visits
alter table $shop.$visits rename $minutes to $new;  -- minutes
alter view $shop.$figures rename to $new;  -- figures
alter view $shop.$figures rename $twice to $new;  -- twice

-- ANSWERS
-- Each line runs in a transaction that is rolled back. It returns true, or fails with its code.
insert into $shop.$orders (id) values (9) returning ticket < 900 and $status = '$open' and history = array[$status] and cost = 4 and $placed = '2026-01-02 00:00+00';
insert into $shop.$orders (id, $days) values (9, 5) returning due = '2026-01-08';
insert into $shop.$orders (id, $days) values (9, 10);  -- 23514
insert into $shop.$orders (id, $days, $status) values (9, 1, '$paid');  -- 23514
insert into $shop.$orders (id, $placed) values (9, '2025-12-31 15:00+00') returning true;
insert into $shop.$orders (id, $placed) values (9, '2025-12-31 14:59+00');  -- 23514
insert into $shop.$orders (id) values (50);  -- 23514
insert into $shop.$orders (id, $note) values (9, 'zz');  -- 23514
insert into $shop.$orders (id, $limits) values (9, (2, 1));  -- 23514
insert into $shop.$orders (id, cost) values (9, 50);  -- 23514
insert into $shop.$orders (id, $days) values (9, 2);  -- 23505
insert into $shop.$orders (id, $days, $placed) values (9, 2, '2026-01-31 15:00+00') returning true;
update $shop.$orders set $status = '$open' where id = 2;  -- 22012
insert into $shop.$visits values (1) returning true;
insert into $shop.$visits values (2);  -- 23514
select $shop.$is_open(given => '$open');
select array_agg(days) = '{2}' from $shop.recent;
select $twice = 4 and "least" = 3 from $shop.$figures;
select count(days) = 0 from $shop.returned;
select next < 900 and joined = 'a,b' and state = '$paid' from $shop.numbered;
select max(state) = '$open' and max((entry).state) = '$paid' and max((entry).at) = '2026-01-02 00:00+00' from $shop.entries;
refresh materialized view $shop.totals; select total = 2 from $shop.totals;
set local role reader; select array_agg(id) = '{1}' from $shop.$orders;

-- CALLS
select $shop.total_days() = 4 and $shop.total_days('$paid') = 6;
select $shop.lowest((3, 4)) = 3;
select $shop.visit(1) = 4;
