-- In a write, the condition of a view reads computed and repeated columns of the views below it.
create table items (id int primary key, amount int, note text);
create table limits as select 50 as doubled, 30 as most;
insert into items values (1, 10, 'a'), (2, 20, 'b'), (3, 5, 'c');
create view priced as
    select id, id as again, note, amount as units, amount * 2 as doubled, '7' as kind,
        (select most - amount from limits) as spare, -amount as amount
    from items;
create view cheap as select id, units, note from priced
    where doubled < 30 and again < 9 and kind > '10' and priced.amount < 0;
insert into cheap values (1, 0, 'upserted') on conflict (id) do update set note = excluded.note;
insert into cheap values (2, 0, 'hidden') on conflict (id) do update set note = excluded.note;
update cheap set note = note || '!';
select * from items order by id;
-- Through a third view, column aliases and a subquery that has a column of the same name.
create view relabeled as select *, twice + 1 as odd from priced p (id, again, note, units, twice);
create view nested as select id, note from relabeled r
    where exists (select from limits where r.twice < doubled and odd > most and spare = 10);
update nested set note = 'nested' returning *;
insert into nested values (2, 'again') on conflict (id) do update set note = excluded.note;
insert into nested values (3, 'hidden') on conflict (id) do update set note = excluded.note;
create view checked as select id, units from priced where doubled < 30 with check option;
insert into checked values (4, 14);
insert into checked values (5, 15);
delete from cheap where id < 3;
select * from items order by id;
-- A whole row includes the computed columns.
create view by_row as select id, units from priced
    where to_jsonb(priced) ->> 'doubled' is distinct from '40' and (priced).again < 9
        and row(priced.*)::text like '%,7,%';
update by_row set units = units returning id;
-- The fields of a composite value are columns of their own.
create type point2 as (x int, y int);
create table shapes (id int primary key, center point2, width int, height int);
insert into shapes values (1, (7, 8), 1, 2), (2, (7, 8), 2, 1), (3, (8, 7), 1, 2);
create view flat as select id, (center).*, width, height, width + 0 as w, height + 0 as h from shapes;
create view narrow as select id from flat where w = 1 and y = 8;
delete from narrow returning id;
update flat set width = 99 where id = 2;
update flat set y = 0;
create view low as select id, height from flat where to_jsonb(flat) ->> 'h' is distinct from '9'
    with check option;
insert into low values (4, 9);
select * from shapes order by id;
-- A view's owner needs SELECT on the columns that its condition reads, if the statement reads any.
create role computed_reader;
grant create on schema public to computed_reader;
grant select (id, note), update on priced to computed_reader;
grant select (id), delete on shapes to computed_reader;
set role computed_reader;
create view wide as select id from shapes where width > 1;
delete from wide returning id;
delete from wide;
create view few as select id from priced where units < 9;
update few set id = id;
create view probing as select id, note from priced where spare = 10;
update probing set note = 'probed' returning id;
reset role;
grant select (spare) on priced to computed_reader;
set role computed_reader;
update probing set note = 'probed' returning id;
reset role;
drop owned by computed_reader;
drop role computed_reader;
