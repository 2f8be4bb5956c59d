-- Needs feature level 8.
-- Names within texts follow the rules for identifiers.
create table readings (id int, marks int[]);
create schema "My Schema";
create table "My Schema"."a.""b" (id serial);
select '"public" . "readings"'::regclass, ' READINGS '::regclass, '"My Schema"."a.""b"'::regclass;
select nextval('"My Schema" . "a.""b_id_seq"'), '"My Schema"'::regnamespace;
select 'two words'::regclass;
select '"open'::regclass;
select 'public.'::regclass;
select 'a.b.c.d'::regclass;
select 'Public.Missing'::regclass;
select 'missing.readings'::regclass;
select to_regclass('missing.readings'), to_regclass('public . readings'), to_regnamespace('missing');
select 'information_schema.columns'::regclass, 'pg_stat_all_tables'::regclass;

-- Types are read by the parser.
select 'timestamp(3)  with time zone'::regtype, 'int array'::regtype, 'float(10)'::regtype, 'char'::regtype, '"char"'::regtype,
  'interval day to second'::regtype, 'pg_catalog . int4 [3]'::regtype, 'national character varying(3)'::regtype;
select 'missing[]'::regtype;
select to_regtype('missing'), to_regtype('numeric(10, 2)[]');
select 'round(numeric(10, 2), int)'::regprocedure, 'lower(text)'::regprocedure::regproc, 'pg_catalog . now'::regproc;
select 'lower(int)'::regprocedure;
select 'lower'::regproc;
select 'lower'::regprocedure;
select '+(int, int8)'::regoperator, '-(none, int)'::regoperator, '||/'::regoper, '"C"'::regcollation, to_regoper('+');
create domain amount as numeric;
create function doubled(amount) returns numeric language sql as 'select $1 * 2';
select 'doubled(amount)'::regprocedure::regproc;
create index covering on readings (id) include (marks);
select attname, pg_get_indexdef(attrelid, attnum, true) from pg_attribute where attrelid = 'covering'::regclass order by attnum;

-- The numbers of row types fit into an integer, and find their type again.
create type pair as (a int, b int);
select 'pair'::regtype::oid::int <> 0, 'pair'::regtype::int::oid::regtype;
select typname from pg_type where oid = 'pair'::regtype::int;
select typname from pg_type where oid = any (array['pair'::regtype::int]);

-- Catalogs have row types.
create function schemas() returns setof pg_namespace language sql as 'select * from pg_namespace';
select nspname from schemas() where oid = 2200;
create function sessions() returns setof pg_catalog.pg_stat_activity language sql security definer as 'select * from pg_stat_activity';
select count(*) <= 1 from sessions() where pid = pg_backend_pid();
create function kind(name) returns "char" language plpgsql as $$
declare found_row pg_class; other pg_catalog.pg_class;
begin select * into found_row from pg_class where relname = $1; other := found_row; return other.relkind; end $$;
select kind('readings'), pg_get_function_result('sessions'::regproc), 'information_schema.tables'::regtype;

-- Constants are shown in the session's style.
create table plans (term interval default '30 days', day date default '2020-02-29', data bytea default 'ab');
set intervalstyle = iso_8601;
set datestyle = german;
set bytea_output = escape;
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'plans'::regclass order by adnum;
reset all;
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'plans'::regclass order by adnum;

-- Views of the standard.
create view recent as select id from readings;
select table_name from information_schema.view_table_usage where view_name = 'recent';
select data_type from information_schema.element_types where object_name = 'readings';
select attribute_name, data_type from information_schema.attributes where udt_name = 'pair' order by 1;
select count(*) from information_schema.foreign_tables;
set search_path = information_schema, public;
select is_updatable from views where table_name = 'recent';
