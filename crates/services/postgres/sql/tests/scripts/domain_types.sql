-- Needs feature level 8.
-- A domain is the type of an expression, and every value that enters one is checked.
create domain amount as int check (value > 0) default 1;
create domain code as varchar(3) not null;
create table orders (id int, pieces amount, kind code);
insert into orders values (1, 2, 'a');
create table copied as select *, pieces + 1 as more, coalesce(pieces, 5) as mixed, coalesce(pieces, pieces) as same, 3::amount as cast from orders;
select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'copied'::regclass and attnum > 0 order by attnum;
insert into copied (id, pieces, kind) values (2, -5, 'a');
insert into copied (id, kind) values (2, 'b') returning pieces, more;
create view through as with o as (select * from orders) select pieces, kind from (table o) s;
select column_name, domain_name from information_schema.columns where table_name = 'through' order by 1;
select pg_typeof(pieces), pg_typeof(-pieces), pg_typeof(+pieces), pg_typeof(pieces::int), pg_typeof(nullif(pieces, 1)), pg_typeof(greatest(pieces, pieces)), pg_typeof((select pieces)), pg_typeof((orders).kind) from orders;
select pg_typeof(max(pieces)), pg_typeof(array_agg(pieces)), pg_typeof(min(kind)) from orders;
select pg_typeof(case when id = 1 then pieces else pieces end), pg_typeof(case when id = 1 then pieces else 0 end) from orders;
select pg_typeof(pieces) from (select pieces from orders union all select pieces from orders) u limit 1;
select pg_typeof(pieces) from (select pieces from orders union all select -1) u limit 1;
select count(*) from orders where pieces > -1 and pieces in (0, 2);

-- The NULL of an outer join passes.
create table joined as select g, kind from generate_series(1, 2) g left join orders on id = g;
update joined set g = g + 10 returning *;
update joined set kind = null where g = 11;
create materialized view kept as select g, kind from generate_series(1, 2) g left join orders on id = g;
refresh materialized view kept;

-- Arrays.
create table batches (sizes amount[]);
insert into batches values ('{1,2}'), (array[3]), (null);
insert into batches values ('{1,0}');
update batches set sizes[1] = -1;
select array[1, -1]::amount[];
select '{a,NULL}'::code[];
select pg_typeof(sizes), pg_typeof(sizes[1]), pg_typeof(sizes[1:1]), pg_typeof(array[sizes[1]]) from batches limit 1;
select pg_typeof(s), s from batches, unnest(sizes) s order by 2;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'batches'::regclass and attnum = 1;
create domain amounts as amount[] check (cardinality(value) > 0);
select '{1}'::amounts;
select '{0}'::amounts;
drop domain amounts;

-- Rows.
create type item as (pieces amount, note text);
select row(1, 'a')::item;
select row(-1, 'a')::item;
select '(-1,a)'::item;
select array[row(-1, 'a')]::item[];
select jsonb_populate_record(null::item, '{"pieces": -1}');
select * from jsonb_populate_recordset(null::item, '[{"pieces": 1}, {"pieces": 2}]');
select * from jsonb_populate_recordset(null::item, '[{"pieces": 1}, {"pieces": -2}]');
create function note_of(item) returns text language sql as 'select $1::text';
select note_of(row(-1, 'a'));
select pg_typeof((row(1, 'a')::item).pieces);

-- Functions and parameters.
create function kind_of(int) returns text language sql as $$ select 'int' $$;
create function kind_of(amount) returns text language sql as $$ select 'amount' $$;
select kind_of(id), kind_of(pieces), kind_of(pieces + 0), kind_of(1::amount) from orders;
create function first_amount() returns amount language sql as 'select 1';
create function type_within(a amount) returns text language plpgsql as $$ declare b code := 'x'; begin return pg_typeof(a) || ' ' || pg_typeof(b); end $$;
select pg_typeof(first_amount()), kind_of(first_amount()), type_within(1);
select 'kind_of(amount)'::regprocedure, 'kind_of(int)'::regprocedure;
drop function kind_of(amount);
select kind_of(pieces) from orders;
prepare p(amount) as select $1, pg_typeof($1);
execute p(1);
execute p(0);
