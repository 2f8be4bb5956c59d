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
