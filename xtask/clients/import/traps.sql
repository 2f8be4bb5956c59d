-- A schema with what logical replication makes hard, and its first rows.
create extension citext;
create schema "odd ""one""";
create type mood as enum ('sad', 'fine');
create type pair as (n int, t text);
create domain positive as int check (value > 0);

create table documents (id int primary key, title text, body text, words tsvector);
alter table documents alter body set storage external;
insert into documents select n, 'title', repeat(md5(n::text), 500), 'univers' from generate_series(1, 4) n;

create table readings (sensor int, value numeric, details json, spot point, blob text, pair pair);
alter table readings replica identity full, alter blob set storage external;
insert into readings select 1, 1.0, '{"a":  1}', '(1,2)', repeat('x', 9000), (null, null)::pair from generate_series(1, 4);
insert into readings values (1, 1.00, '{"a":  1}', '(1,2)', repeat('x', 9000), (null, null)::pair), (null, null, null, null, null, null);

create table orders (
    id bigint generated always as identity primary key,
    ticket int generated always as identity (start 100),
    price positive, doubled int generated always as (price * 2) stored);
insert into orders (price) values (1), (2), (3);
create table lines (id serial primary key, "order" bigint references orders on delete cascade on update cascade);
insert into lines ("order") values (1), (2), (2);
create table audit (id serial primary key, what text);
create function note() returns trigger language plpgsql as $$
begin
--
-- Name: decoy; Type: TABLE; Schema: public; Owner: postgres
--
    insert into public.audit (what) values (tg_op);
    return null;
end $$;
create trigger noted after insert or update or delete on orders for each row execute function note();

create table events (day date, id int, primary key (day, id)) partition by range (day);
create table events_old partition of events for values from (minvalue) to ('2026-01-01');
create table events_new partition of events default;
insert into events values ('2025-05-05', 1), ('2026-05-05', 2);
create table animals (id int primary key, name text);
create table cats (lives int, primary key (id)) inherits (animals);
alter table animals add legs int;
insert into animals values (1, 'ant', 6);
insert into cats (id, name, lives, legs) values (1, 'cat', 9, 4);

create table seats (id int primary key, place int unique deferrable);
insert into seats values (1, 1), (2, 2);
create table ranks (place int primary key deferrable, who text);
alter table ranks replica identity full;
insert into ranks values (1, 'ann'), (2, 'bob');
create table "odd ""one"""."it's; a table" ("a b" citext not null unique, "$1" text);
alter table "odd ""one"""."it's; a table" replica identity using index "it's; a table_a b_key";
insert into "odd ""one"""."it's; a table" values ('Key', e'\\.\n\t''; drop table seats; --');
create table legacy (id int primary key, amount int, dropped int);
insert into legacy values (1, -5, 0);
alter table legacy drop dropped, add check (amount > 0) not valid;
create table scratch (id int primary key);
insert into scratch values (1), (2);
create table makers (id int primary key);
create table parts (id int primary key, maker int references makers);
insert into makers values (1);
insert into parts values (1, 1);

create table kinds (
    id uuid primary key, a bool, b char(5), c varchar(7), d numeric(10, 2), e real, f float8, g bytea,
    h timestamptz(3), i timestamp, j interval, k timetz, l jsonb, m int[], n text[], o mood, p pair,
    q inet, r bit varying(9), s tstzrange, t macaddr, u date, v smallint, w mood[], x int4multirange);
insert into kinds values (
    gen_random_uuid(), true, 'a', 'é😀', 'NaN', 1.1, 0.1::float8 + 0.2, '\x00ff5c', '2026-03-04 05:06:07.891+02',
    '0044-03-15 BC', '-1 year 2 days -03:00:00.5', '01:02+03:30', '{"b": [1.50, null], "a": "\u00e9"}',
    '[0:1]={1,NULL}', '{"a,b","",NULL,"NULL"}', 'fine', (1, 'x "y"'), '10.0.0.1/8', '101', '[2026-01-01,)',
    '08:00:2b:01:02:03', 'infinity', -32768, '{sad}', '{[1,3),[7,9)}');

create sequence unused start 7;
create materialized view totals as select count(*) from orders;
create view cheap as select id from orders where price < 3;
create function one() returns int language sql begin atomic select 1; end;
