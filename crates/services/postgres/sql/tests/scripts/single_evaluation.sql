-- A construct that uses an operand several times computes it once.
create sequence s;
select count(*) - count(v) as nulls from (select case floor(random() * 3) when 0 then 'a' when 1 then 'b' when 2 then 'c' end v from generate_series(1, 300)) s;
select nullif(nextval('s'), 0), nullif(nextval('s'), 2), currval('s');
select case nextval('s') when 1 then 'a' when 2 then 'b' when 3 then 'c' else 'd' end, currval('s');
select case nextval('s') when 1 then 'a' when case nextval('s') when 4 then 0 when 5 then 4 end then 'b' end, currval('s');
select nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(nullif(v, 'a'), 'b'), 'c'), 'd'), 'e'), 'f'), 'g'), 'h'), 'i'), 'j'), 'k'), 'l'), 'm'), 'n'), 'o'), 'p'), 'q'), 'r'), 's'), 't'), 'u'), 'v'), 'w'), 'x') from (values ('ok'), ('m')) t(v);
select nextval('s') in (1.5::float8, 2, 6), currval('s');
select (nextval('s'), 1) < (7, 2), currval('s');
select (1, nextval('s'), 1) < (2, 0, 0), currval('s');
select (1, nextval('s'), 1) >= (1, 8, 1), currval('s');
select (nextval('s'), null, 1) < (9, 1, 2), (nextval('s'), null) > (11, 1), currval('s');
select (date '2020-01-01' + nextval('s')::int, interval '1 day') overlaps (date '2020-01-12', date '2020-01-13'), currval('s');

-- Within groups, subqueries, sets of rows and indexes
create table t (id int primary key, name text, a int, b int);
insert into t values (1, 'Ann', 1, 1), (2, 'ANN', 2, 2), (3, '', 3, 3);
select nullif(lower(name), '') as name, count(*) from t group by nullif(lower(name), '') order by 1;
select case lower(name) when 'ann' then max(id) when '' then 0 end from t group by lower(name) order by 1;
select case abs(sum(a)) when 6 then 'six' end from t;
select id, case (select max(o.id) from t o where o.id < t.id) when 1 then (select nullif(abs(t.a), 3)) when 2 then 0 end from t order by id;
select nullif(abs(generate_series(-1, 1)), 0);
select id from t where id = nullif(length(current_schema()), 0) - 4;
select id from t where case abs(a) when 1 then false when abs(-2) then true end;
create unique index on t (nullif(lower(name), 'ann'));
insert into t values (4, '', 4, 4) on conflict (nullif(lower(name), 'ann')) do nothing;
prepare p as select $1 between date '2020-01-01' and '2020-10-01';
execute p('2020-9-1');

-- The subquery of a multiple assignment
update t set (a, b) = (select n, n from nextval('s') n) where id < 3;
select a, b from t order by id;
update t set name = nullif(upper(name), ''), (a, b) = (select n, -n from (select nextval('s') + 0 * t.id) q(n)) where id = 3;
select a, b, name, currval('s') from t where id = 3;
update t set (a, b) = (select 1, 2, 3);
update t set (a, b) = (select 1, 2 where false) where id = 1 returning a, b;
select (id, id) = (select id, nextval('s')::int * 0 + id), currval('s') from t where id = 1;

-- The subscript of an element whose field is assigned
create type pair as (x int, y int);
create table lists (pairs pair[]);
insert into lists values (array[(1, 2), (3, 4)]::pair[]);
update lists set pairs[abs(-1)].x = 5, pairs[abs(2)].y = abs(6) returning pairs;

-- PL/pgSQL
create function pick() returns text language plpgsql as $$
begin
    case nextval('s') % 3 when 0 then return 'a'; when 1 then return 'b'; when 2 then return 'c'; end case;
end $$;
select pick(), pick(), pick(), currval('s');

-- A function whose fields are expanded runs once for each field.
create function numbered() returns pair language sql as $$ select nextval('s')::int, currval('s')::int $$;
select (numbered()).*;
