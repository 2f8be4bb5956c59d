-- IN compares whole arrays, also in stored expressions.
create table posts (id int primary key, tags text[] check (tags not in ('{}', '{x,y}')), path int[]);
create unique index on posts (path) where tags in ('{spam}', '{ham}');
insert into posts values (1, '{spam}', '{1}'), (2, '{news}', '{2}'), (3, '{news,tech}', '{2,3}'), (4, null, '{2}');
insert into posts values (5, '{x,y}', null);
insert into posts values (5, '{ham}', '{1}');
select id from posts where tags in ('{spam}') order by id;
select id from posts where path in ('{1}', '{2,3}') order by id;
select id, tags not in ('{news}', null) a, path in (array[id], '{}') b from posts order by id;
delete from posts where tags in (array['spam']) returning id;
-- A NULL in a row makes the comparison unknown, with or without the word ROW.
select row(null::int, 1) in (row(null::int, 1)) a, row(1, 1) not in (row(null::int, 1), row(2, 2)) b;
-- Blanks at the end of a varchar do not count beside a char(n).
select c in (v, 'b') a, v in (c) b, c = any (array[v]) c, v = any (array[c]) d from (values ('a'::char(3), 'a '::varchar)) t (c, v);
-- Only a list of several constants is rounded to real.
create table prices (price real, cents int, exact numeric);
create index on prices (price);
insert into prices values (4.45, 16777217, 4.45), (2, 2, 2);
select price in (4.45) a, price not in (4.45) b, price in (4.45, 1) c, price in ('4.45') d, price in (exact, 1) e, price in (exact, 4.45, null) f, price in (exact, '4.45') g from prices order by price;
select cents in (16777216::real) a, cents in (16777216::real, 1) b, exact in (price) c, exact in (4.45::real, 1) d from prices order by price;
select cents from prices where price in (2) or price in (4.45);
-- The other members compare exactly.
select n in (r, 0.10000000000000000001) a, n in (r, 0.10000000000000000001, 3) b, r in (d, 0.1, 3) c, n in (0.1::real, d) d, n in (0.1::real, 0.1) e, n in (0.1::real, '0.1') f from (values (0.1, 0.1::real, 2::float8)) t (n, r, d);
-- Several constant texts take the type of a char(n).
select c in ('a '::text, 'b'::text) a, c in ('a '::text) b, c in (t, 'b'::text) c from (values ('a'::char(3), 'a '::text)) v (c, t);
