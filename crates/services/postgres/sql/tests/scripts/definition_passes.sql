-- Needs feature level 8. The parts of CREATE TABLE and ALTER TABLE may stand in any order.
create table lines (total int generated always as (price * amount) stored, price int, amount int);
insert into lines (price, amount) values (3, 4) returning total;
create table wrong (a int generated always as (b) stored, b int generated always as (1) stored);
create table wrong (a int generated always as (a) stored);
create table wrong (a int generated always as (c) stored, b int);
create table wrong (a serial default 1);
create table wrong (a int default 1 generated always as identity);
create table wrong (a int generated always as (1) stored default 1);
create table tickets (number int default nextval('tickets_id_seq'), id serial, own regclass default 'tickets', check (own = 'tickets'::regclass));
insert into tickets default values returning *;
create table base (a int default 1, b int default 2);
create table heir (twice int generated always as (2 * c) stored, b int default null, c int default 3) inherits (base);
insert into heir default values returning *;
create table liked (total2 int generated always as (price + 1) stored, like lines);

-- Drops come first.
create table nodes (id int constraint one unique, parent int constraint up references nodes (id));
do $$ begin alter table nodes drop constraint one, drop constraint up; exception when dependent_objects_still_exist then raise notice 'needed'; end $$;
alter table nodes drop constraint up, drop constraint one;
alter table nodes add foreign key (parent) references nodes (id), add primary key (id);
alter table nodes drop constraint nodes_pkey cascade;
insert into nodes values (1, 2);
alter table nodes add constraint c check (id > 0), drop constraint if exists c;
insert into nodes values (0, 0);
alter table nodes add parent text default 'new', drop parent;
alter table nodes alter parent set default 'other', alter parent drop default, alter id set not null, alter id drop not null;
insert into nodes (id) values (2) returning *;
insert into nodes (id) values (null);
alter table nodes add gone int, drop gone;
create table tree (id int primary key, parent int references tree);
alter table tree drop parent, drop id;

-- Then types, columns, and constraints.
create table t (a int, b int);
insert into t values (1, 2);
alter table t add unique (c), alter c set default 5, alter c set not null, add c int default 4 check (c < d), add d int default 9;
insert into t (a, b) values (3, 4) returning *;
insert into t (c) values (10);
alter table t add e serial, add f int default nextval('t_e_seq'), alter d set default nextval('t_e_seq');
alter table t alter a set default 'x', alter a type text using a || '!', alter b type bigint using a + b;
select a, b from t order by a;
alter table t alter b type text using a, drop a;
select b from t order by b;
alter table t alter c type bigint, alter c type int;
alter table t add g int, alter g type text;
alter table t validate constraint positive, add constraint positive check (c > 0) not valid;
alter table t add if not exists c int check (c > 100), add h int references t (i), add i int unique;
select conname, convalidated from pg_constraint where conrelid = 't'::regclass order by 1;
create table kinds (k int, v int) partition by list (k);
create table kind partition of kinds default;
alter table kinds add x int check (x < y), add y int default 1, drop v;
insert into kinds values (1, 2);
alter table base add x int check (x < y), add y int default 1;
insert into heir (x) values (2);

-- Of several violated checks, the first by name is reported.
create table checked (n int constraint z check (n > 2), constraint a check (n > 1));
insert into checked values (0);

-- A whole row
create table spans (low int, high int, note text);
create function is_valid(s spans) returns bool language sql immutable as 'select s.low <= s.high';
create function width(s spans) returns int language sql immutable as 'select s.high - s.low';
alter table spans add check (is_valid(spans));
create unique index by_width on spans (width(spans.*));
create index whole on spans ((spans)) where is_valid(spans);
insert into spans values (1, 2), (1, 5);
insert into spans values (2, 1);
insert into spans values (2, 3) on conflict do nothing;
alter table spans drop note;
alter table spans rename to ranges;
alter table ranges add extra int;
insert into ranges values (2, 1);
update ranges set high = 9 where width(ranges) = 4 returning *;
delete from ranges;
insert into ranges values (1, 2), (1, 5);
create table heirs () inherits (ranges);
create table wrong (a int, b text generated always as (wrong::text) stored);
create table filled (a int, b int, check (filled is not null));
insert into filled values (1, null);
create domain large as int constraint z check (value > 2) constraint a check (value > 1);
select 0::large;
create table nulls (a int default null, b numeric(5, 2) default null, c varchar(3) default null);
select column_name, column_default from information_schema.columns where table_name = 'nulls' order by 1;
