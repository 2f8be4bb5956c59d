-- What psql asks about partitions.
create table t (a int, b int) partition by range (a);
create table low partition of t for values from (minvalue) to (10);
create table middle partition of t for values from (10) to (20) partition by list (b);
create table few partition of middle for values in (1, 2);
create table empty partition of middle for values in (3, null);
create table plain (a int);
create index on t (a);
select * from pg_partition_tree('t');
select * from pg_partition_tree('t_a_idx');
select * from pg_partition_tree('few');
select * from pg_partition_tree('plain');
select relid from pg_partition_ancestors('few');
select * from pg_partition_ancestors('few_a_idx');
select * from pg_partition_ancestors('plain');
select pg_partition_root('few'), pg_partition_root('few_a_idx'), pg_partition_root('plain');
select relname, pg_get_partition_constraintdef(oid) from pg_class where relname in ('t', 'low', 'middle', 'few', 'empty') order by 1;
select pg_describe_object('pg_type'::regclass, 'int4'::regtype, 0);

-- A view of a partition protects the columns of the whole table.
create table viewed (k int, a int, b int) partition by list (k);
create table viewed_1 partition of viewed for values in (1);
create view of_viewed_1 as select a from viewed_1;
do $$ begin alter table viewed drop column a;
exception when dependent_objects_still_exist then raise notice 'refused'; end $$;
alter table viewed drop column b;
select * from of_viewed_1;
alter table viewed drop column a cascade;
select * from viewed;
select to_regclass('of_viewed_1');
-- A foreign key to a partition protects the key of the whole table.
alter table viewed add constraint viewed_key unique (k);
create table refers_to_1 (k int references viewed_1 (k));
do $$ begin alter table viewed drop constraint viewed_key;
exception when dependent_objects_still_exist then raise notice 'refused'; end $$;
alter table viewed drop constraint viewed_key cascade;
insert into refers_to_1 values (1);
-- RETURNING names the partition that has the new row.
create table routed (id int, kind int, note text, primary key (id, kind)) partition by list (kind);
create table routed_1 partition of routed for values in (1);
create table routed_2 (note text, kind int not null, id int not null) partition by range (id);
create table routed_2_low partition of routed_2 for values from (0) to (10);
create table routed_2_high partition of routed_2 default;
alter table routed attach partition routed_2 for values in (2);
insert into routed values (1, 1), (2, 2), (30, 2) returning tableoid::regclass, id;
insert into routed values (2, 2) on conflict (id, kind) do update set note = 'again'
    returning routed.tableoid::regclass, note;
update routed set kind = 2, id = 40 where id = 1 returning tableoid::regclass, id;
delete from routed where id = 40 returning tableoid::regclass;
-- ONLY cannot promise what the partitions do not hold, and the parts of a key go with it.
alter table only routed alter note set not null;
alter table routed add constraint positive check (id > 0);
alter table only routed drop constraint positive;
alter table only routed drop constraint routed_pkey;
insert into routed values (2, 2);
-- Partitions end with their temporary table.
begin;
create temp table brief (id int) partition by list (id) on commit drop;
create temp table brief_1 partition of brief for values in (1);
commit;
select count(*) from pg_class where relname like 'brief%';
