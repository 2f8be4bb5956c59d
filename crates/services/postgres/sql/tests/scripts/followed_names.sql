-- ON CONFLICT repeats the condition of a partial index.
create table jobs (k int, s text, v varchar(9), n numeric);
create unique index on jobs (k) where s in ('a', 'b');
create unique index on jobs (k) where v not in ('a', 'b');
create unique index on jobs (k) where n > 0;
insert into jobs values (1, 'a', 'c', 1);
insert into jobs (k, s) values (1, 'b') on conflict (k) where s in ('a', 'b') do nothing;
insert into jobs (k, v) values (1, 'd') on conflict (k) where v not in ('a', 'b') do nothing;
insert into jobs (k, n) values (1, 2) on conflict (k) where n > 0 do update set n = 3;
insert into jobs (k, s) values (1, 'b') on conflict (k) where s in ('a', 'c') do nothing;
-- A whole row has the present names of its columns.
create table authors (id int primary key, name text);
create table books (author int, title text);
insert into authors values (1, 'A');
insert into books values (1, 'T');
create view shelves as select a.name, (select json_agg(b) from books b where b.author = a.id) as books from authors a;
create view titles as select (b).title from books b;
alter table books add name text default 'N';
alter table books rename title to heading;
select * from shelves, titles;
select to_json(z) from authors z (p, q);
-- A star can name a table of an outer query.
select x.*, (select to_json(y) from (select a.*) y) from authors a, lateral (select a.*) x;
-- A view that groups by a primary key depends on it, so a dump creates the key first.
create view counted as select id, name, count(*) from authors group by id;
select conname from pg_depend d join pg_constraint c on c.oid = refobjid and refclassid = 'pg_constraint'::regclass
    where classid = 'pg_rewrite'::regclass and conrelid = 'authors'::regclass;
-- A default keeps its own cast when its column gets another type.
create table rounded (n int default (10.0 / 3)::int, code varchar(3) default md5('a')::varchar(3));
alter table rounded alter n type numeric, alter code type varchar(8);
insert into rounded default values returning *;
-- A table may take the name that its policy's subquery has for another table.
create role golden_member;
create table teams (org int, who name);
create table groups (id int, org int);
insert into teams values (1, 'golden_member');
insert into groups values (1, 1), (2, 2);
grant select on teams, groups to golden_member;
alter table groups enable row level security;
create policy own on groups using (exists (
    select teams.* from teams where teams.org = groups.org and teams is not null and who = current_user));
alter table teams rename to memberships;
alter table groups rename to teams;
set role golden_member;
select id from teams;
reset role;
drop owned by golden_member;
drop role golden_member;
-- A trigger's condition follows a column that it names as a field.
create table swapped (a int, b int);
create function skipped() returns trigger language plpgsql as $$ begin return null; end $$;
create trigger skip before insert on swapped for each row when ((new).a > 0) execute function skipped();
alter table swapped rename a to c;
alter table swapped rename b to a;
insert into swapped values (1, 0), (0, 1) returning *;
