-- What psql and object mappers ask about tables.
create table author(id serial primary key, name varchar(80) not null, email text unique, born date, rating numeric(3, 1) default 5.0, tags text[]);
create table book(id bigint generated always as identity primary key, author_id int not null references author on delete cascade, title text not null, price float8, constraint positive check (price > 0));
create index book_title on book(lower(title));
create index book_cheap on book(price) where price < 10;
create view titles as select title, name from book join author on author.id = author_id;
create type colour as enum ('red', 'blue');
comment on column author.email is 'where to write';
-- \d of psql.
select a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod), a.attnotnull, a.attidentity, a.atthasdef, (select pg_get_expr(d.adbin, d.adrelid) from pg_attrdef d where d.adrelid = a.attrelid and d.adnum = a.attnum) from pg_attribute a where a.attrelid = 'author'::regclass and a.attnum > 0 and not a.attisdropped order by a.attnum;
select conname, conrelid::regclass from pg_constraint where confrelid = 'author'::regclass;
-- SQLAlchemy, Django and others.
select relname from pg_class where relkind = any (array['r', 'p']) and pg_table_is_visible(oid) and relnamespace = 'public'::regnamespace order by relname;
select c.relname, case when c.relispartition then 'p' when c.relkind in ('m', 'v') then 'v' else 't' end from pg_class c left join pg_namespace n on n.oid = c.relnamespace where c.relkind in ('f', 'm', 'p', 'r', 'v') and n.nspname not in ('pg_catalog', 'pg_toast') and pg_table_is_visible(c.oid) and n.nspname <> 'information_schema' order by 1;
select a.attname as column_name, not (a.attnotnull or (t.typtype = 'd' and t.typnotnull)) as is_nullable, pg_get_expr(ad.adbin, ad.adrelid) as column_default, case when collname = 'default' then null else collname end as collation, a.attidentity != '' as is_autofield, col_description(a.attrelid, a.attnum) as column_comment from pg_attribute a left join pg_attrdef ad on a.attrelid = ad.adrelid and a.attnum = ad.adnum left join pg_collation co on a.attcollation = co.oid join pg_type t on a.atttypid = t.oid join pg_class c on a.attrelid = c.oid join pg_namespace n on c.relnamespace = n.oid where c.relkind in ('f', 'm', 'p', 'r', 'v') and c.relname = 'author' and n.nspname not in ('pg_catalog', 'pg_toast') and pg_table_is_visible(c.oid) order by a.attnum;
select kcu.column_name, ccu.table_name, ccu.column_name from information_schema.table_constraints tc join information_schema.key_column_usage kcu using (constraint_schema, constraint_name) join information_schema.constraint_column_usage ccu using (constraint_schema, constraint_name) where tc.constraint_type = 'FOREIGN KEY' and tc.table_name = 'book';
select a.attname, format('%s.%s', n2.nspname, c2.relname), a2.attname from pg_constraint fk join pg_class c on fk.conrelid = c.oid join pg_class c2 on fk.confrelid = c2.oid join pg_namespace n2 on n2.oid = c2.relnamespace join pg_attribute a on c.oid = a.attrelid and fk.conkey[1] = a.attnum join pg_attribute a2 on c2.oid = a2.attrelid and fk.confkey[1] = a2.attnum where c.relname = 'book' and fk.contype = 'f';
-- The standard's views.
select table_name, table_type from information_schema.tables where table_schema = 'public' order by 1;
select column_name, ordinal_position, is_nullable, data_type, character_maximum_length, numeric_precision, numeric_scale, datetime_precision, udt_name from information_schema.columns where table_name = 'author' order by 2;
select column_name, column_default from information_schema.columns where table_schema = 'public' and column_default is not null order by 1, 2;
select constraint_name, constraint_type, is_deferrable from information_schema.table_constraints where table_schema = 'public' and constraint_name !~ '_not_null$' order by 1;
select constraint_name, unique_constraint_name, match_option, update_rule, delete_rule from information_schema.referential_constraints order by 1;
select schema_name from information_schema.schemata where schema_name !~ '^pg_' order by 1;
-- pg_tables and others.
select tablename, hasindexes from pg_tables where schemaname = 'public' order by 1;
select indexname from pg_indexes where schemaname = 'public' order by 1;
select viewname from pg_views where schemaname = 'public';
select t.typname, e.enumlabel, e.enumsortorder from pg_type t join pg_enum e on e.enumtypid = t.oid order by 3;
select typname, typlen, typtype, typcategory, typelem::regtype::text, typarray::regtype::text from pg_type where typname in ('int4', '_int4', 'text', 'colour', 'bool', 'numeric') order by 1;
select 'int4'::regtype, 'integer'::regtype::oid, 25::regtype, 'book'::regclass, 'book'::regclass::oid = (select oid from pg_class where relname = 'book'), 'public'::regnamespace;
select 'nothing'::regclass;
select 'nothing'::regtype;
select pg_get_serial_sequence('author', 'id'), pg_get_serial_sequence('book', 'id'), pg_get_serial_sequence('author', 'name');
select d.description from pg_description d join pg_class c on c.oid = d.objoid where c.relname = 'author';
select nspname from pg_namespace where nspname in ('public', 'pg_catalog', 'information_schema') order by 1;
select datname, pg_encoding_to_char(encoding), datallowconn from pg_database where datname = 'postgres';
select rolname, rolsuper, rolcanlogin from pg_roles where rolname = 'postgres';
select amname from pg_am where amtype = 'i' and amname in ('btree', 'hash') order by 1;
select count(*) from pg_proc where proname = 'now';
select name, setting, unit from pg_settings where name in ('server_encoding', 'max_identifier_length', 'block_size') order by 1;
select attrelid::regclass, attname from pg_attribute where attname = 'tags' and attrelid = 'author'::regclass;
select relname, reltuples >= -1, pg_relation_size(oid) >= 0, pg_size_pretty(10240::bigint) from pg_class where relname = 'book';
select tgname from pg_trigger where not tgisinternal;
select conname from pg_constraint c join pg_class r on r.oid = c.conrelid where r.relname = 'author' and contype = 'u';
select array_agg(attname order by k.n) from pg_index i cross join lateral unnest(i.indkey) with ordinality k(num, n) join pg_attribute a on a.attrelid = i.indrelid and a.attnum = k.num where i.indrelid = 'book'::regclass and i.indisprimary;
select column_name, collation_name from information_schema.columns where table_name = 'book' order by 1;
create table counted(a int);
select relname, schemaname, n_live_tup, last_analyze from pg_stat_all_tables where relname = 'counted';
drop table counted;
