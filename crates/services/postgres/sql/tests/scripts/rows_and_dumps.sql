-- Needs feature level 8. What pg_dump reads of arrays of domains, and the order that it writes.
create domain positive as int check (value > 0);
create table lists (id int not null, items positive[], note text);
select t.typname, e.typarray = t.oid from pg_attribute a join pg_type t on t.oid = atttypid join pg_type e on e.oid = t.typelem
where attrelid = 'lists'::regclass and attnum > 0;
select column_name, udt_name from information_schema.columns where table_name = 'lists' order by 1;
create function store(i int) returns int language sql return i;
create function upsert(i int) returns int language sql begin atomic insert into lists values (i) on conflict (id) do nothing returning id; end;
select upsert(1);
alter table lists add constraint lists_key primary key (id);
select upsert(1);
create function by_name() returns void language sql begin atomic insert into lists values (1) on conflict on constraint lists_key do nothing; end;
select conname from pg_depend join pg_constraint c on c.oid = refobjid and refclassid = 'pg_constraint'::regclass where objid = 'by_name'::regproc;
drop function upsert, by_name;

-- A whole row follows its table.
create view documents as select to_jsonb(lists) as document from lists;
alter table lists drop column note;
table documents;
create extension hstore;
select hstore(null::lists) -> array['id', 'items'], (hstore(lists) - hstore(null::lists)) -> 'id' from lists;

-- A function of a row can be written as its column.
create function doubled(lists) returns int language sql return $1.id * 2;
select l.doubled from lists l;
select id from lists group by id order by lists.count;
select l.store from lists l;

-- pg_depend finds the users of a function, whether its number is even or odd.
create function one() returns int language sql return 1;
create function two() returns int language sql return 2;
create view sum as select one() + two();
select (select count(*) from pg_depend where refobjid = 'one'::regproc) as one, (select count(*) from pg_depend where refobjid = 'two'::regproc) as two;
