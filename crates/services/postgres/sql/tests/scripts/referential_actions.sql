-- Rows that refer to others follow them, each by its old value.
create table p (id int primary key);
create table c (n int primary key, pid int references p on update cascade);
create table d (pid int primary key references p on update cascade on delete cascade);
insert into p values (2), (3), (4);
insert into c values (20, 2), (30, 3), (40, 4);
insert into d values (2), (3), (4);
update p set id = id - 1;
select * from c order by n;
select * from d order by pid;
-- What is deleted on one way is no hindrance on another.
create table e (pid int references d on delete cascade, id int references p);
insert into e values (3, 3);
delete from p where id = 3;
delete from c where pid = 3;
delete from p where id = 3;
select * from e;
-- A row that moves to another partition is not gone.
create table parts (id int primary key) partition by range (id);
create table parts1 partition of parts for values from (0) to (100);
create table parts2 partition of parts for values from (100) to (200);
create table part_user (n int primary key, pid int references parts on delete cascade on update cascade);
insert into parts values (50);
insert into part_user values (1, 50);
update parts set id = 150 where id = 50;
select * from part_user;
-- WITH: constraints hold for what the statement leaves.
create table orders (id int primary key) partition by range (id);
create table orders1 partition of orders default;
create table items (id int, o int references orders on delete cascade);
create table strict_items (id int, o int references orders);
create table archive (id int);
insert into orders values (1);
insert into items values (10, 1);
with d as (delete from orders where id = 1 returning id) insert into archive select id from d;
select count(*) from items;
with o as (insert into orders values (2) returning id) insert into strict_items select 10, id from o;
do $$ begin with d as (delete from orders returning id) insert into archive select id from d; exception when foreign_key_violation then raise notice 'kept'; end $$;
-- A partition whose rows others refer to stays.
create table ranges (id int primary key) partition by range (id);
create table ranges1 partition of ranges for values from (0) to (10);
create table ranges2 partition of ranges for values from (10) to (20);
create table ranges3 partition of ranges for values from (20) to (30);
insert into ranges values (1), (11), (21);
create table range_user (id int references ranges);
insert into range_user values (1), (21);
do $$ begin alter table ranges detach partition ranges1; exception when foreign_key_violation then raise notice 'kept'; end $$;
drop table ranges2;
truncate ranges3;
select count(*) from range_user where id not in (select id from ranges);
alter table ranges detach partition ranges2;
drop table ranges2;
drop table ranges3 cascade;
-- SET DEFAULT can leave a value that is gone.
create table q (id int primary key);
create table r (id int default 0 references q on delete set default);
insert into q values (0), (1);
insert into r values (1);
delete from q where id = 1;
delete from q where id = 0;
select * from r;
-- A partition that is divided again needs those columns in its keys, too.
create table twice (id int, k int, v int, primary key (id, k)) partition by range (k);
create table twice1 partition of twice for values from (0) to (9) partition by list (v);
create table twice1 partition of twice for values from (0) to (9) partition by list (id);
-- ON CONFLICT takes a partial index only with its condition.
create table u (a int, b int);
create unique index on u (a) where b > 0;
insert into u values (1, 1) on conflict (a) do nothing;
insert into u values (1, 1) on conflict (a) where b > 0 do nothing;
insert into u values (1, 1) on conflict (a) where b > 0 do nothing;
insert into u values (1, 1) on conflict (a) where b < 1 do nothing;
-- Statement triggers fire for an action that finds no rows.
create table idle_parents (id int primary key);
create table idle_children (parent int references idle_parents on delete cascade on update cascade);
create function idle_note() returns trigger language plpgsql as $$ begin raise notice '% %', tg_when, tg_op; return null; end $$;
create trigger early before update or delete on idle_children execute function idle_note();
create trigger late after update or delete on idle_children execute function idle_note();
insert into idle_parents values (1), (2);
update idle_parents set id = id + 10;
update idle_parents set id = id;
delete from idle_parents;
delete from idle_parents;
