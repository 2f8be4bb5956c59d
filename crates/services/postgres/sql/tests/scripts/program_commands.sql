-- Programs run EXECUTE, EXPLAIN, SHOW, PREPARE and DECLARE, and use the client's cursors.
create table items (id int);
prepare add_item(int) as insert into items values ($1);
prepare ids as select id from items order by id;
do $$
declare
    n int;
    one record;
    rows refcursor;
begin
    execute 'execute add_item(1)';
    get diagnostics n = row_count;
    execute 'prepare twice(int) as select 2 * $1';
    execute 'execute twice(21)' into n;
    execute format('execute add_item(%s)', n);
    for one in execute 'execute ids' loop raise notice '%', one; end loop;
    open rows for execute 'execute ids';
    move rows;
    fetch rows into n;
    raise notice 'last %', n;
    execute 'create temp table copied (n) as execute twice(4)';
    prepare fixed as select 1;
    deallocate add_item;
end $$;
select name from pg_prepared_statements order by 1;
execute twice(2);
select * from copied;
create table kept as execute ids;
prepare writes as delete from items returning id;
create table wrong as execute writes;
do $$ begin execute 'execute nothing'; end $$;
do $$ begin execute 'execute twice($1)' using 1; end $$;

create function estimate(query text) returns bigint language plpgsql as $$
declare
    plan jsonb;
begin
    execute 'explain (format json) ' || query into plan using 1;
    return plan #>> '{0,Plan,Plan Rows}';
end $$;
select estimate('select $1'), estimate('execute twice(1)');
create function fixed_style() returns text language plpgsql stable as $$ declare s text; begin show datestyle into s; return s; end $$;
select fixed_style();
do $$
declare
    line text;
    added int := 7;
begin
    show standard_conforming_strings into line;
    raise notice '%', line;
    for line in explain analyze insert into items values (added) loop end loop;
end $$;
execute ids;

-- Cursors
create function next_of(rows refcursor) returns int language plpgsql as $$
declare
    n int;
begin
    fetch rows into n;
    if not found then close rows; end if;
    return n;
end $$;
begin;
declare own no scroll cursor for select n from generate_series(1, 4) n;
fetch own;
select next_of('own'), next_of('own');
fetch own;
select next_of('own');
select count(*) from pg_cursors;
do $$
declare
    n int;
begin
    execute 'declare made cursor for select id from items where id > $1 order by id' using 1;
    delete from items;
    execute 'fetch made' into n;
    raise notice '% %', n, (select count(*) from pg_cursors where name = 'made');
    execute 'declare gone cursor for select 1';
    execute 'close gone';
end $$;
fetch made;
fetch gone;
rollback;
do $$ begin execute 'declare held cursor with hold for select id from items order by id'; end $$;
select next_of('held');
fetch all from held;
close held;
do $$
declare
    first refcursor;
    second refcursor;
    third refcursor;
begin
    open first for select 1;
    open second for select 2;
    close first;
    open third for select 3;
    raise notice '% %', next_of(second), next_of(third);
end $$;

-- Record variables compare only as far as their fields have the same types.
create function differ(one text, other text) returns bool language plpgsql as $$
declare
    have record;
    want record;
begin
    execute one into have;
    execute other into want;
    return have is distinct from want;
end $$;
select differ('select 1, null', 'select 1, null::text'), differ('select 1, 2', 'select 2');
select differ('select 1', 'select 1::bigint');
select differ('select 1', 'select 1, 2');
