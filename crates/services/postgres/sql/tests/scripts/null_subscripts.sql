-- A bound that is NULL is not an omitted one.
create table lists (items int[], n int);
insert into lists values ('{1,2,3}', null);
select items[1:n], items[n:2], items[n:], items[:2], items[2:], items[:] from lists;
update lists set items[n:1] = '{9}';
update lists set items[:1] = '{9}', items[3:] = '{8}' returning items;
