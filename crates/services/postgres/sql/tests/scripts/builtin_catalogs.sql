-- Needs feature level 8.
-- What Rails asks before it compares without regard to case.
select count(*) from pg_proc where proname = 'lower' and proargtypes = array['text'::regtype]::oidvector;
select castcontext from pg_cast where castsource = 'varchar'::regtype and casttarget = 'text'::regtype;
select count(*) from pg_cast c, pg_proc p
where c.castsource = 'character varying(20)'::regtype and p.proname = 'lower' and p.proargtypes = array[c.casttarget]::oidvector;
select count(*) from pg_cast where castsource = 'integer'::regtype and casttarget = 'text'::regtype;
select array[1, 2]::int2vector, '1 2'::oidvector = array[1, 2]::oidvector;

-- Operators, their families and their functions.
select oprleft::regtype, oprright::regtype, oprresult::regtype, oprcode, oprcom::regoperator
from pg_operator where oprname = '@>' and oprleft = 'jsonb'::regtype;
select amopstrategy, amopopr::regoperator from pg_amop join pg_opfamily f on f.oid = amopfamily
where opfname = 'uuid_ops' and opfmethod = 403 order by 1;
select aggfnoid::oid::regprocedure, aggkind, aggnumdirectargs, aggsortop::regoperator from pg_aggregate
where aggfnoid in ('max(date)'::regprocedure, 'mode(anyelement)'::regprocedure, 'count("any")'::regprocedure) order by aggkind, aggsortop;
select int4pl(1, 2), texteq('a', 'b'), int4um(3), textlike('abc', 'a%'), arraycontains(array[1, 2], array[2]);
select int4in('12'), boolout(true), int4send(1), array_send(array[1]);
select int4pl('a'::text, 1);
create aggregate difference(int) (sfunc = int4mi, stype = int, initcond = '10');
select difference(n) from generate_series(1, 3) n;
create view sums as select int8pl(1, 2) as sum;
select * from sums;

-- Drivers choose codecs by these names.
select typname, typsend, typreceive, typinput, typsubscript from pg_type
where typname in ('cidr', 'macaddr', 'varbit', 'jsonpath', '_int4', 'point') order by 1;
select count(*) from pg_type where typsend::text ~ '^[0-9]' or typinput::text ~ '^[0-9]';

-- An extension brings its functions, operators and casts.
select count(*), to_regproc('uuid_generate_v4') from pg_proc where proname = 'uuid_generate_v4';
create schema tools;
create extension "uuid-ossp" schema tools;
create extension citext;
select pronamespace::regnamespace, oid::regprocedure, pg_function_is_visible(oid) from pg_proc where proname = 'uuid_generate_v4';
select pg_describe_object(classid, objid, 0) from pg_depend
where deptype = 'e' and objid in ('tools.uuid_nil'::regproc, '~~*(citext,text)'::regoperator) order by 1;
select typsend from pg_type where typname = 'citext';
select castcontext from pg_cast where castsource = 'citext'::regtype and casttarget = 'text'::regtype;
select 12::citext, true::citext, '10.0.0.1'::inet::citext;
select pg_get_function_arguments('jsonb_set'::regproc), pg_get_function_result('unnest(anyarray)'::regprocedure);

-- The function of a user still comes before one that was not listed earlier.
create function uuid_nil() returns int language sql as 'select 1';
select uuid_nil();

-- Small differences that calling every function has found.
select abbrev('10.1.0.0/16'::cidr), abbrev('0.0.0.0/0'::cidr), abbrev('2001:db8::/32'::cidr), abbrev('2001:db8:0:0:1::/80'::cidr);
select to_char(2.25::float8, '9D9'), to_char(2.675::float8, '9D99'), to_char(2.25, '9D9');
select array_position(array[1], 1, null);
select option_value is null from pg_options_to_table('{a}');
select ('2020-01-05'::date, null::date) overlaps ('2020-01-01'::date, '2020-02-01'::date),
  ('2020-03-05'::date, null::date) overlaps ('2020-01-01'::date, '2020-02-01'::date);
select format_type(0, null), format_type(999999, null), pg_table_is_visible(999999);
select pg_column_size(1), pg_column_size(1::int8), pg_column_size('abc'::text), pg_column_size(12.5), pg_column_size(null::int),
  pg_column_size(array[1, 2, 3]), pg_column_size(row(1, 'a'::text)), pg_column_size(now());
