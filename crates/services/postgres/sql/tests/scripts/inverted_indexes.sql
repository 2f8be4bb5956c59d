-- The same answers with an index as without one, and after each kind of change.
create table things (id int primary key, tags text[], data jsonb, name text, plain varchar(40));
insert into things values
    (1, '{red,blue}', '{"kind": "a", "parts": [{"n": 1}, {"n": 2}], "on": true}', 'Hello World', 'one two'),
    (2, '{blue,null}', '{"kind": "b", "parts": []}', 'hello there', 'two three'),
    (3, '{}', '["kind", "b", 7]', 'Straße', 'ΟΔΟΣ'),
    (4, null, '"kind"', null, null),
    (5, '{red,green,red}', '{"kind": 1.50, "deep": {"kind": "a"}}', '100%_sure', 'a\b');
create index on things using gin (tags);
create index things_data on things using gin (data);
create index things_paths on things using gin (data jsonb_path_ops);
create index on things using gin (name gin_trgm_ops);
create extension if not exists pg_trgm;
create extension if not exists pg_trgm;
create extension pg_trgm;
create index on things using gin (name gin_trgm_ops, plain gin_trgm_ops);
select id from things where tags @> '{red}' order by id;
select id from things where tags @> '{red,green}' order by id;
select id from things where tags @> '{}' order by id;
select id from things where tags @> '{null}' order by id;
select id from things where tags && '{red,blue}' order by id;
select id from things where tags && '{}' order by id;
select id from things where '{blue}' <@ tags order by id;
select id from things where data @> '{"kind": "a"}' order by id;
select id from things where data @> '{"kind": 1.5}' order by id;
select id from things where data @> '{"parts": [{"n": 2}]}' order by id;
select id from things where data @> '{"parts": {"n": 2}}' order by id;
select id from things where data @> '{"parts": []}' order by id;
select id from things where data @> '{}' order by id;
select id from things where data @> '7' order by id;
select id from things where data @> '["b", 7]' order by id;
select id from things where data ? 'kind' order by id;
select id from things where data ?| '{on,deep,kind}' order by id;
select id from things where data ?& '{kind,parts}' order by id;
select id from things where data ?& '{}' order by id;
select id from things where name like '%ell%' order by id;
select id from things where name ilike 'HELLO%' order by id;
select id from things where name like '%\%\_s%' order by id;
select id from things where name like '%l%o%' order by id;
select id from things where name not like '%ell%' order by id;
select id from things where name = 'hello there' order by id;
select id from things where plain like '%two%' and name like '%Hello%' order by id;
select id from things where plain like '%ΔΟΣ' order by id;
update things set tags = '{green}', data = data || '{"kind": "c"}', name = 'changed' where id = 1;
delete from things where id = 5;
insert into things values (1, '{violet}') on conflict (id) do update set tags = things.tags || excluded.tags;
select id, tags from things where tags @> '{red}' or tags @> '{violet}' order by id;
select id, tags from things where tags && '{red,green,violet}' order by id;
select id from things where data @> '{"kind": "a"}' order by id;
select id from things where data @> '{"kind": "c"}' order by id;
select id from things where name like '%ell%' order by id;
select id from things where name like '%hang%' order by id;
-- Scalars need btree_gin.
create index on things using gin (id, tags);
create extension btree_gin;
create index things_both on things using gin (id, tags);
select id from things where tags @> '{blue}' and id = 2;
-- What a GIN index cannot be.
create unique index on things using gin (tags);
create index on things using gin (tags desc);
create index on things using gin (tags nulls first);
create index on things using gin (tags) include (id);
create index on things using gin (tags jsonb_path_ops);
create index on things using gin (tags nothing_ops);
-- An expression and a condition.
create index things_deep on things using gin ((data -> 'parts')) where id > 1;
select id from things where data -> 'parts' @> '[]' and id > 1 order by id;
select indexname, indexdef from pg_indexes where tablename = 'things' order by indexname;
select amname from pg_class c join pg_am a on a.oid = c.relam where relname = 'things_data';
-- Extensions.
select extname, extversion, nspname from pg_extension e join pg_namespace n on n.oid = extnamespace order by extname;
create extension if not exists "uuid-ossp" with schema public;
create extension if not exists pgcrypto;
create extension if not exists plpgsql;
select name, installed_version from pg_available_extensions where name in ('pgcrypto', 'btree_gin', 'plpgsql') order by name;
comment on extension pgcrypto is 'secrets';
select obj_description(oid, 'pg_extension') from pg_extension where extname in ('pgcrypto', 'plpgsql') order by extname;
comment on extension nothing is 'there';
select uuid_generate_v4() is null, uuid_nil(), length(digest('a', 'sha256'));
select similarity('word', 'two words'), 'word'::text % 'words', show_trgm('Word, a');
drop extension "uuid-ossp", pgcrypto;
drop extension pgcrypto;
drop extension if exists pgcrypto;
select extname from pg_extension order by extname;
drop table things;
drop extension pg_trgm, btree_gin;
create schema apart;
create extension pg_trgm schema apart;
drop schema apart;
drop schema apart cascade;
select extname from pg_extension;
-- What migrations write.
create table jobs (id bigserial primary key, args jsonb not null default '{}', tags varchar(255)[] not null default '{}');
create index concurrently jobs_args on jobs using gin (args) with (fastupdate = off);
insert into jobs (args, tags) select jsonb_build_object('n', i % 7, 'even', i % 2 = 0), array['t' || i % 5] from generate_series(1, 500) i;
create index jobs_tags on jobs using gin (tags);
select count(*) from jobs where args @> '{"n": 3, "even": true}' and tags @> '{t1}';
select count(*) from jobs where tags && '{t1,t2,t9}';
select count(*) from jobs where tags @> array['t4']::varchar[];
update jobs set tags = tags || '{more}'::varchar[] where args @> '{"n": 3}';
select count(*), min(id), max(id) from jobs where tags @> '{more}';
select id from jobs where tags && '{more,t1}' order by id desc limit 3;
delete from jobs where tags @> '{more}';
select count(*) from jobs where args @> '{"n": 3}';
alter table jobs alter column tags type text[];
select count(*) from jobs where tags && '{t1}';
truncate jobs;
select count(*) from jobs where tags && '{t1}';
