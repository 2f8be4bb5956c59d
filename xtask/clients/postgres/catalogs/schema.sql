-- One schema with each kind of object, for `with_catalogs.py`.
create schema shop;
create schema "Odd Name";
create schema extensions;
create extension citext;
create extension hstore schema extensions;
create extension ltree;
create extension pg_trgm;
create extension pgcrypto schema extensions;
create extension "uuid-ossp";
create extension btree_gist;
create extension unaccent;
create role catalog_reader;

create type shop.mood as enum ('sad', 'calm', 'glad');
create type shop.address as (street varchar(40), zip int, tags text[]);
create type shop.span as range (subtype = float8);
create domain shop.amount as numeric(12, 2) not null default 0 constraint positive check (value >= 0);
create domain shop.code as varchar(8) collate "C";
create table shop.price_lists (amounts shop.amount[], codes shop.code[]);
create collation shop.bytewise (locale = 'C');
create sequence shop.tickets as int start 10 increment 5 maxvalue 1000 cycle;

create table shop.customers (
    id serial primary key,
    email citext not null unique,
    name varchar(80) collate "C" not null default 'unknown',
    initial char(2),
    mood shop.mood default 'calm',
    home shop.address,
    marks int[] default '{1,2}',
    notes extensions.hstore,
    born date check (born > '1900-01-01'),
    seen timestamptz(3) default now(),
    wakes time(2),
    term interval day to second(1) default '30 days',
    flags bit(4),
    ratio real,
    data jsonb,
    gone int,
    unique nulls not distinct (name, initial)
);
alter table shop.customers drop column gone;

create table shop.orders (
    id bigint generated always as identity (start with 100),
    customer int not null references shop.customers on delete cascade deferrable initially deferred,
    ticket int default nextval('shop.tickets'),
    price shop.amount,
    code shop.code,
    quantity smallint not null,
    doubled int generated always as (quantity * 2) stored,
    during tstzrange,
    constraint orders_key primary key (id) include (quantity),
    constraint sensible check (quantity > 0 and quantity < ticket),
    exclude using gist (customer with =, during with &&)
);
create table "Odd Name"."Order Lines" (
    "Order" bigint,
    line int,
    parent int,
    path ltree,
    primary key ("Order", line),
    foreign key (parent, "Order") references "Odd Name"."Order Lines" (line, "Order") match full
);
alter table "Odd Name"."Order Lines" add constraint of_order foreign key ("Order")
    references shop.orders on update set null not valid;

create index customers_lower on shop.customers (lower(name) text_pattern_ops, born desc nulls last)
    where mood <> 'sad';
create index customers_data on shop.customers using gin (data jsonb_path_ops);
create index orders_sum on shop.orders ((quantity + ticket)) include (code);
create index orders_code on shop.orders using hash (code);

create table shop.events (at date not null, kind text, customer int) partition by range (at);
create table shop.events_2030 partition of shop.events for values from ('2030-01-01') to ('2031-01-01');
create table shop.events_rest partition of shop.events default;
create index events_kind on shop.events (kind);
create table shop.things (id int, weight float8 check (weight > 0));
create table shop.boxes (side int) inherits (shop.things);

create function shop.total(order_id bigint, tax numeric default 0.2) returns numeric
    language sql stable strict parallel safe as 'select 1.0';
create function shop.split(whole text, out head text, out rest text[]) language sql immutable
    as 'select whole, array[whole]';
create function shop.listed(variadic ids int[]) returns table (id int, name text) language sql
    security definer set search_path = shop cost 7 rows 3 as 'select 1, ''a''';
create function shop.is_short(text) returns bool language sql immutable as 'select length($1) < 99';
create function shop.touch() returns trigger language plpgsql as 'begin return new; end';
create procedure shop.restock(inout amount int) language plpgsql as 'begin null; end';
create aggregate shop.product(int) (sfunc = int4mul, stype = int, initcond = '1');
create trigger touched before insert or update of name, mood on shop.customers for each row
    when (new.id > 0) execute function shop.touch('a', 'b');
create trigger noted after update on shop.orders referencing old table as was new table as is_now
    for each statement execute function shop.touch();

create view shop.names as select id, name from shop.customers where id > 0 with local check option;
create view shop.totals as
    select c.id, sum(shop.total(o.id)) as total
    from shop.customers c join shop.orders o on o.customer = c.id group by c.id;
create trigger redirected instead of insert on shop.totals for each row execute function shop.touch();
create materialized view shop.moods as select mood, count(*) from shop.customers group by mood;
create unique index moods_mood on shop.moods (mood);

alter table shop.orders enable row level security;
create policy own on shop.orders for select to catalog_reader using (customer = 1);
grant usage on schema shop to catalog_reader;
grant select, update (name) on shop.customers to catalog_reader;
grant usage on sequence shop.tickets to catalog_reader;
grant usage on type shop.mood, shop.address to catalog_reader;
grant execute on function shop.total to catalog_reader with grant option;
alter default privileges in schema shop grant select on tables to catalog_reader;

comment on schema shop is 'The shop';
comment on table shop.customers is 'Who buys';
comment on column shop.customers.email is 'Unique';
comment on constraint sensible on shop.orders is 'A check';
comment on index shop.orders_sum is 'An index';
comment on type shop.mood is 'An enum';
comment on domain shop.amount is 'A domain';
comment on function shop.total is 'A function';
comment on trigger touched on shop.customers is 'A trigger';
comment on policy own on shop.orders is 'A policy';
