-- A row that an outer join lacks is NULL. A row of only NULLs is a row.
create table owners (id int primary key, name text);
create table notes (owner int, body text);
create table loose (a int);
insert into owners values (1, null), (2, 'b'), (3, null);
insert into notes values (1, null), (2, 'two');
insert into loose values (null);
select id, to_json(n) from owners, lateral (select name) n order by id;
select id, to_json(l) from owners join loose l on true order by id;
select id, to_json(n), to_json(n.*) from owners left join lateral (select body from notes where owner = id) n on true order by id;
select id, l, count(l) over (order by id) from owners left join loose l on id = 1 order by id;
select id, l from loose l right join owners on id = 1 order by id;
select l, m from loose l full join (select a from loose) m on l.a = m.a order by l is null, l::text;
select id, o, l, m from loose l join loose m on true right join owners o on id = 2 order by id;
select id, (select to_json(l)) from owners left join loose l on id = 1 order by id;
select l.*, * from owners left join loose l on id = 1 where l::text = '()';
select id, j from owners left join (loose l cross join (select null::int as b) m) j on true order by id;
with listed as (select body from notes where owner = 1) select id, listed from owners left join listed on id = 1 order by id;
create view shown as select id, to_json(l) as whole from owners left join loose l on id = 1;
select * from shown order by id;
select id, l from owners left join loose l on id = 1 order by id for update of owners;
select id, l.tableoid::regclass from owners left join loose l on id = 1 order by id;
select l.tableoid::regclass, count(*) from owners left join loose l on id = 1 group by l.tableoid order by 1;
-- As a whole document, an empty array sorts first.
select doc from (values ('1'::jsonb), ('[]'), ('null'), ('[[]]'), ('[null]'), ('{}'), ('"a"')) as docs (doc) order by doc;
