-- Needs feature level 8.
-- Definitions that PostgreSQL rejects, because they would misplace or misread rows.
create table parted (a int) partition by range ((42));
create table parted (a int, b int) partition by list (a, b);
create table parted (a int, b int generated always as (a * 2) stored) partition by range (b);
create table parted (a int, b int generated always as (a * 2) stored) partition by range ((b + 1));
create table parted (a int) partition by range (a);
create table part partition of parted for values from (null) to (10);
create table part partition of parted for values from (a) to (10);
create table part partition of parted for values from (1, 2) to (10);
create table quoted (state text default "new");

-- Other definitions were bound for the types of a view's columns.
create table items (id int, price numeric(10, 1), twice int generated always as (id * 2) stored);
create view priced as select id, price from items;
create or replace view priced as select id::text, price from items;
create or replace view priced as select id, price::numeric(10, 2) from items;
create or replace view priced as select id, price, twice from items;

-- An option of a view that is misspelt must not leave the owner's privileges in force.
create view guarded with (security_invoke = true) as table items;
create view guarded with (security_invoker = 2) as table items;
create view guarded with (security_invoker = tru, security_barrier) as table items;
alter view guarded set (check_option = sometimes);
create role invalid_definitions_reader;
create schema hidden;
create type hidden.level as enum ('low');
grant select on guarded to invalid_definitions_reader;
set role invalid_definitions_reader;
table guarded;
select 'low'::hidden.level;
select has_language_privilege('plpgsql', 'usage'), has_tablespace_privilege('pg_default', 'create');
select has_language_privilege('cobol', 'usage');
select has_tablespace_privilege('no_such_role', 'pg_default', 'create');
reset role;
drop owned by invalid_definitions_reader;
drop role invalid_definitions_reader;

copy items (id, twice) to stdout;
copy items (id, id) to stdout;
copy items to stdout (format csv, format text);
select count(*) over w from items window w as (order by id), w as (order by price);
create type numbers as (a int, b int);
create type mixed as (a int, b text);
select (1, 2)::numbers < (1, 'x')::mixed;

-- A function's signature can borrow the type of a column.
set client_min_messages = warning;
create function price_of(items.id%type, out found public.items.price%type) language sql as 'select 1.5';
select pg_get_function_identity_arguments('price_of'::regproc);
create function price_of(items.nothing%type) returns int language sql as 'select 1';

-- A view has no rows of its own, and a computed column keeps what computes it.
alter table priced drop column twice;
alter table priced alter price set not null;
alter table items alter twice drop default;
alter table items alter twice set default 1;
alter table items alter id set not null, alter id add generated always as identity (start with 7);
alter table items alter id add generated always as identity;
alter table items alter id drop default;
alter table items alter id drop not null;
insert into items default values returning id, twice;
create temporary table short_lived (a int);
alter table parted attach partition short_lived default;

-- A column definition list must fit the records.
create function pair(anyelement) returns setof record language sql as 'select 1, $1';
select * from pair('x'::text) as t(a numeric(4, 2), b text);
select * from coalesce(row(1, 2, 3)) as t(a int, b int);
select * from coalesce(row(1, 2)) as t(a int, b point);
select * from json_to_record('{"a": 1.5, "b": [1]}') as t(a numeric(4, 2), b int[], c text);

-- Errors name the types of users.
create type mood as enum ('fine');
select 'fine'::mood + 1;
select 'fine'::mood::int;
select abs('fine'::mood);
insert into items (price) values ('fine'::mood);

-- A function that is replaced must still take the calls that definitions have stored.
create function allowed(a int, b int default 1) returns bool language sql return a = b;
create or replace function allowed(a int, b int) returns bool language sql return a = b;
create or replace function allowed(b int, a int default 1) returns bool language sql return a = b;
create or replace function allowed(a int, b int default 2, out is_allowed bool) language sql return a = b;

-- No way into a domain skips its check.
create domain positive as int check (value > 0);
create table counted (n positive) partition by range (n);
create table unchecked (n int);
alter table counted attach partition unchecked default;
create table lists (items int[]);
insert into lists values ('{-1}');
alter table lists alter items type positive[];
alter table lists add more positive[] default '{-1}';
select * from json_to_record('{"a": -1}') as t(a positive);
select pg_typeof(a) from json_to_record('{"a": 1}') as t(a positive);
