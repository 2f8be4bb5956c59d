-- Changes to the rows of traps.sql, made while the importer follows.
update documents set title = 'long value unchanged' where id = 1;
update documents set body = null where id = 2;
update documents set id = 30 where id = 3;
update documents set id = id where id = 4;

delete from readings where ctid = (select min(ctid) from readings);
update readings set sensor = 2 where ctid = (select min(ctid) from readings);
update readings set sensor = 3 where value::text = '1.00';
update readings set value = 7 where sensor is null;

insert into orders (price) values (4);
update orders set price = 10 where id = 1;
update orders set id = default, ticket = default where id = 1;
delete from orders where id = 2;

update events set day = '2027-01-01' where id = 1;
update animals set name = upper(name);
delete from only animals;

update seats set place = 3 - place;
update ranks set place = 3 - place;
update "odd ""one"""."it's; a table" set "a b" = 'KEY', "$1" = "$1" || '$2';
insert into legacy values (2, 5);

begin;
insert into scratch values (3);
truncate scratch;
insert into scratch values (1);
savepoint undone;
insert into scratch values (4);
rollback to undone;
commit;
truncate makers cascade;
insert into makers values (2);

insert into kinds select gen_random_uuid(), a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w, x from kinds;
insert into kinds (id) values (gen_random_uuid());
alter table kinds replica identity full;
update kinds set a = not a;
insert into audit (what) select 'bulk' from generate_series(1, 3000);
