-- Statements that the tests of Django, SQLAlchemy and asyncpg send.
create table loaded (gone int, a int, b text default 'x', c int generated always as (a + 1) stored);
alter table loaded drop gone;
copy loaded (a) from stdin where a > 1 and loaded.b = 'x';
1
2
\N
\.
copy loaded from stdin (format csv) where b <> 'y';
3,y
4,z
\.
table loaded;
create table noted (id int primary key, up int constraint up references noted, constraint small check (id < 9));
comment on index noted_pkey is 'index';
comment on constraint up on noted is 'it''s a parent';
comment on constraint small on noted is 'check';
select conname, description, obj_description(oid, 'pg_constraint') from pg_constraint join pg_description on objoid = oid where conrelid = 'noted'::regclass order by 1;
comment on constraint small on noted is null;
select obj_description('noted_pkey'::regclass, 'pg_class') a, obj_description(oid, 'pg_constraint') b from pg_constraint where conname = 'small';
comment on constraint other on noted is 'missing';
