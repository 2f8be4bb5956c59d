-- Errors and `pg_context` name each running function and its line.
create function place(n int default 0, s text default '') returns text language plpgsql as $$
declare
    stack text;
begin
    get diagnostics stack = pg_context;
    return stack;
end $$;
create function tell() returns int language plpgsql as $$ begin raise notice '%', replace(place(), e'\n', ' < '); return 1; end $$;
create procedure relay() language plpgsql as $$ begin commit; perform tell(); end $$;
create function in_sql() returns int language sql as $$ select 1; select tell() $$;
create table t (n int primary key);
create function rows_of() returns setof int language plpgsql as $$
begin
    return next tell();
    return query select tell();
end $$;
select place() like 'PL/pgSQL function place(integer,text) line 5 at %';
do $$
declare
    n int := tell();
    rows cursor for select tell();
begin
    n := tell();
    n := (select tell());
    perform tell();
    select tell() into n from generate_series(1, 1);
    select tell() into n;
    insert into t values (tell());
    execute 'select tell()';
    if tell() = 0 then null; end if;
    case tell() when 1 then null; end case;
    <<counting>>
    for i in 1..tell() loop
        exit when tell() = 1;
    end loop;
    for n in select tell() loop end loop;
    for n in execute 'select tell()' loop end loop;
    for one in rows loop end loop;
    foreach n in array array[tell()] loop end loop;
    while tell() = 0 loop end loop;
    assert tell() = 1;
    perform in_sql();
    perform rows_of();
    call relay();
end $$;
create function refuse() returns trigger language plpgsql as $$
begin
    raise exception 'no';
exception when others then
    raise;
end $$;
create trigger refuse before update on t for each row execute function refuse();
create function endless() returns int language plpgsql as $$ begin end $$;
create function failure(statement text) returns text language plpgsql as $$
declare
    stack text;
begin
    execute statement;
exception when others then
    get stacked diagnostics stack = pg_exception_context;
    return '> ' || replace(stack, e'\n', ' < ');
end $$;
select failure('update t set n = 2');
select failure('insert into t values (1)');
select failure('select * from nothing');
select failure('select endless()');
create function inlined() returns int language sql as $$ select tell() $$;
select inlined();
