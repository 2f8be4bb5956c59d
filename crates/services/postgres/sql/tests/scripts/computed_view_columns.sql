-- A write through a view can name the columns that the view computes or repeats.
create table items (id int primary key, gone int, amount int, tags int[], secret text);
alter table items drop gone;
create table limits (doubled int, most int);
insert into limits values (50, 30);
create view priced as
    select amount * 2 as doubled, id, id as again, amount as units, tags as list,
        (select most - amount from limits) as spare
    from items;
insert into priced (id, units, list) values (1, 10, '{1,2}'), (2, 20, null) returning *;
insert into priced as p (again, units) values (3, 5) returning p, p.doubled, to_json(p), p.*;
update priced set units = doubled + 1 where spare > 15 returning *, again;
update priced set list[2] = 9 where id = 1 returning list;
insert into priced (id, units) values (2, 1) on conflict (id) do update set units = priced.doubled
    where priced.spare = 10 returning *;
update priced p set units = 1 from limits l where p.doubled < l.doubled and id = 3 returning *;
select 1 from priced where exists (select from limits where priced.doubled > most);
delete from priced where exists (select from limits where priced.doubled > 2 * most) returning *;
with gone as (delete from priced where doubled = 2 returning *) select doubled, again from gone;
select * from items order by id;
create view relabeled as select *, twice + 1 as odd from priced p (twice);
update relabeled set units = odd returning *;
create function raise_all() returns setof priced language sql
    as 'update priced set units = units + 1 returning *';
select * from raise_all();
-- Each computed column needs its own privilege, and reading one applies the policies for SELECT.
create role view_writer;
grant update (units), select (doubled) on priced to view_writer;
set role view_writer;
update priced set units = 4 returning doubled;
update priced set units = 4 returning spare;
update priced set units = 4 where spare > 0;
update priced set units = 4 returning *;
reset role;
create view invoked with (security_invoker) as select id, amount, length(secret) as size from items;
grant select, update on invoked to view_writer;
grant update, select (id, amount) on items to view_writer;
set role view_writer;
update invoked set amount = 5 returning size;
reset role;
grant select on items to view_writer;
alter table items enable row level security;
create policy changes on items for update using (true);
create policy sees on items for select using (false);
set role view_writer;
update invoked set amount = 6 returning size;
update invoked set amount = 6 where size is null;
update invoked set amount = 6;
reset role;
drop owned by view_writer;
drop role view_writer;
