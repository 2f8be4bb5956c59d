-- A concurrent build that fails leaves an invalid index, which nothing relies on.
create table labels(id int primary key, note int, label int);
insert into labels values (1, 7, 8), (2, 7, 8), (3, 9, 1);
create unique index concurrently labels_pair on labels (note, label);
select indisvalid from pg_index where indexrelid = 'labels_pair'::regclass;
create unique index concurrently if not exists labels_pair on labels (note, label);
select id from labels where note = 9 and label = 1;
create table uses(note int, label int, foreign key (note, label) references labels (note, label));
insert into labels values (4, 9, 2) on conflict (note, label) do nothing;
alter table labels add unique using index labels_pair;
reindex index labels_pair;
reindex table concurrently labels;
delete from labels where id = 2;
create table copied(like labels including indexes);
select count(*) from pg_index where indrelid = 'copied'::regclass and indisvalid;
reindex table labels;
select indisvalid from pg_index where indexrelid = 'labels_pair'::regclass;
insert into labels values (2, 7, 8);
reindex (concurrently) index labels_pair;
reindex index labels;
reindex table labels_pair;
reindex labels;
select indexname from pg_indexes where tablename = 'labels' order by 1;
create temporary table own(n int);
insert into own values (1), (2);
create index concurrently own_n on own (n);
reindex index concurrently own_n;
select * from own where n = 2;
create unique index on copied using brin (note);
set client_min_messages = warning;
create index concurrently ranges on copied using brin (note);
reset client_min_messages;
select pg_get_indexdef(c.oid), amname from pg_class c join pg_am a on a.oid = relam where relname = 'ranges';
-- An index becomes that of a constraint.
create index plain on labels (note);
create unique index computed on labels ((id + 1));
create unique index partial on labels (id) where id > 0;
create unique index reversed on labels (note, id desc);
alter table labels add unique using index plain;
alter table labels add unique using index computed;
alter table labels add unique using index partial;
alter table labels add unique using index reversed;
alter table labels add unique using index labels_pkey;
alter table labels add unique using index copied_note_label_idx;
alter table labels add unique using index missing;
alter table labels add primary key using index labels_pair;
alter table labels add constraint plain unique using index labels_pair;
create table uses(note int, label int, foreign key (note, label) references labels (note, label));
insert into uses values (7, 8);
insert into labels values (5, 5, null);
alter table labels drop constraint labels_pkey, add primary key using index labels_pair;
delete from labels where id = 5;
alter table labels drop constraint labels_pkey, add constraint labels_key primary key using index labels_pair;
select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'labels'::regclass;
insert into labels values (6, 7, 8);
insert into labels values (6, 7, null);
insert into uses values (9, 1);
insert into uses values (9, 2);
delete from labels where id = 1;
-- A wider column widens its identity. The sequence of a serial column needs a statement of its own.
create table wide(a serial, b int generated always as identity, c smallint check (c << 15 < 0));
insert into wide (c) values (1);
alter table wide alter c type int;
alter table wide alter a type bigint, alter b type bigint;
select seqrelid::regclass, seqtypid::regtype, seqmax from pg_sequence order by 1;
alter sequence wide_a_seq as bigint;
select setval('wide_a_seq', 2147483647), setval('wide_b_seq', 2147483647);
insert into wide default values returning a, b;
-- DISABLE TRIGGER ALL includes the foreign keys that the table has, and those that refer to it.
create table parents(id int primary key);
create table children(id int, parent int references parents on delete cascade) partition by list (id);
create table all_children partition of children default;
insert into parents values (1), (2);
insert into children values (1, 1), (2, 2);
alter table children disable trigger user;
insert into children values (3, 3);
alter table children disable trigger all;
insert into children values (3, 3);
delete from parents where id = 1;
alter table children enable trigger all;
insert into children values (4, 4);
alter table parents disable trigger all;
delete from parents where id = 2;
insert into children values (4, 4);
alter table parents enable trigger all;
select * from children order by 1;
-- What pg_dump asks for --table, and an order in which pg_restore --jobs can run.
select 1 operator(pg_catalog.=) any (array[1, 2]) as one, 1 operator(pg_catalog.<) all (array[1, 2]) as none;
create index children_parent on only children (parent);
create index on children (id);
create index all_children_parent_idx on all_children (parent);
alter index children_parent attach partition all_children_parent_idx;
select indexname from pg_indexes where tablename = 'all_children' order by 1;
-- pg_restore --clean --if-exists, in an empty database.
alter table if exists only absent.orders drop constraint if exists orders_pkey;
-- What pg_restore --jobs has to wait for.
create table needy(a int unique, b int references parents, c int check (c > 0));
create index on needy (c) include (b);
select coalesce(c.relname, k.conname) as object, d.classid::regclass, coalesce(rc.relname, rk.conname) as needs, d.refclassid::regclass, refobjsubid, deptype
  from pg_depend d left join pg_class c on c.oid = objid left join pg_constraint k on k.oid = objid
  left join pg_class rc on rc.oid = refobjid left join pg_constraint rk on rk.oid = refobjid
  where coalesce(c.relname, k.conname) ~ '^(needy_|all_children_id)' and (k.contype is distinct from 'c' or deptype = 'a')
  order by 1, 3, 5, 6;
