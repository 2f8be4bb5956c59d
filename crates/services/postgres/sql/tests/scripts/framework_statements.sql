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
