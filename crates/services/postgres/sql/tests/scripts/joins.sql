-- Joins of all kinds, over tables with gaps on both sides.
create table customer(id int primary key, name text not null, city text);
create table purchase(id int primary key, customer int, item text, quantity int, city text);
create table item(name text primary key, price numeric(8, 2));
insert into customer values (1, 'Ann', 'Bonn'), (2, 'Bob', 'Kiel'), (3, 'Cid', null), (4, 'Dee', 'Bonn');
insert into purchase values (10, 1, 'pen', 3, 'Bonn'), (11, 1, 'ink', 1, 'Kiel'), (12, 2, 'pen', 10, null), (13, null, 'cup', 1, 'Bonn'), (14, 9, 'hat', 2, 'Ulm');
insert into item values ('pen', 1.20), ('ink', 4.50), ('cup', 7), ('mat', 3.30);
select c.name, p.item from customer c join purchase p on p.customer = c.id order by p.id;
select c.name, p.item from customer c left join purchase p on p.customer = c.id order by c.id, p.id;
select c.name, p.item from customer c right join purchase p on p.customer = c.id order by p.id;
select c.name, p.item from customer c full join purchase p on p.customer = c.id order by c.id, p.id;
select count(*) from customer cross join purchase;
select count(*) from customer, purchase, item;
select c.name, p.item, i.price * p.quantity as total from customer c join purchase p on p.customer = c.id join item i on i.name = p.item order by p.id;
select c.name, p.item, i.price from customer c left join purchase p on p.customer = c.id left join item i on i.name = p.item and i.price > 2 order by c.id, p.id;
select c.name, p.item, i.price from customer c left join (purchase p join item i on i.name = p.item) on p.customer = c.id order by c.id, p.id;
-- A condition in ON keeps the row, one in WHERE drops it.
select c.name, p.id from customer c left join purchase p on p.customer = c.id and p.quantity > 2 order by c.id;
select c.name, p.id from customer c left join purchase p on p.customer = c.id where p.quantity > 2 order by c.id;
select c.name from customer c left join purchase p on p.customer = c.id where p.id is null order by c.id;
select c.name, p.id from customer c left join purchase p on false order by c.id;
select c.name, p.id from customer c left join purchase p on c.city = 'Bonn' and p.item = 'pen' order by c.id, p.id;
select c.name, p.id from customer c full join purchase p on p.customer = c.id and p.quantity > 2 order by c.id, p.id;
-- USING and NATURAL show a shared column once.
select city, c.name, p.item from customer c join purchase p using (city) order by c.id, p.id;
select city, c.id, p.id from customer c left join purchase p using (city) order by c.id, p.id;
select city, c.id, p.id from customer c right join purchase p using (city) order by p.id, c.id;
select city, c.id, p.id from customer c full join purchase p using (city) order by c.id, p.id;
select * from customer join purchase using (id);
select * from customer c join purchase p using (city) order by c.id, p.id;
select * from customer natural join (select 'Bonn' as city, 1 as rank) r order by id;
select * from (values (1, 2)) a(x, y) natural join (values (1, 3)) b(x, z);
select * from (values (1, 2)) a(x, y) natural join (values (3)) b(z);
select c.city, p.city, city from customer c join purchase p using (city) where c.id = 2;
select id from customer join purchase using (city);
select x, b from (values (1, 'a')) t(x, a) join (values (1, 'b')) u(x, b) using (x) join (values (1, 'c')) v(x, c) using (x);
-- Other conditions than equality.
select a.name, b.name from customer a join customer b on a.id < b.id and a.city = b.city;
select a.name, b.name from customer a join customer b on a.id < b.id order by 1, 2 limit 4;
select i.name, count(p.id) from item i left join purchase p on p.item = i.name and p.quantity between 1 and 5 group by i.name order by i.name;
select p.id, i.name from purchase p join item i on i.price > p.quantity * 2 order by 1, 2;
select a.id, b.id from customer a join customer b on a.city is not distinct from b.city order by 1, 2;
-- Names.
select name from customer, item;
select c.nothing from customer c;
select * from customer c join purchase c on true;
select a.name from customer a join customer b on b.id = z.id;
select c.* from customer c where id = 1;
select p.id, c.* from purchase p join customer c on c.id = p.customer where p.id = 10;
select c from customer c where id = 2;
select t.n, t.m from (values (1, 'x'), (2, 'y')) t(n, m) where n > 1;
select t.* from customer t(number, called) where number = 1;
-- Lateral: the right side sees the rows of the left.
select c.name, last.item from customer c, lateral (select item from purchase p where p.customer = c.id order by id desc limit 1) last order by c.id;
select c.name, last.item from customer c left join lateral (select item from purchase p where p.customer = c.id order by id desc limit 1) last on true order by c.id;
select c.name, n from customer c cross join lateral generate_series(1, c.id) n where c.id < 3 order by 1, 2;
select c.name, w from customer c, unnest(string_to_array(c.name, 'n')) w where c.id = 1;
select c.name, s.total, s.total > 3 as many from customer c, lateral (select coalesce(sum(quantity), 0) as total from purchase where customer = c.id) s order by c.id;
select * from (values (1), (2)) a(x), lateral (select x * 10 as y) b, lateral (select x + y as z) c order by x;
-- Functions as tables.
select * from generate_series(1, 3) with ordinality;
select * from generate_series(1, 2) a, generate_series(1, 2) b order by 1, 2;
select n.n, n.ordinality from generate_series(5, 7) with ordinality n order by 1;
-- Joins in reports.
select c.city, sum(p.quantity * i.price) as revenue, count(distinct c.id) as customers from customer c join purchase p on p.customer = c.id join item i on i.name = p.item group by c.city having sum(p.quantity) > 1 order by revenue desc;
select coalesce(c.name, '(unknown)') as buyer, string_agg(p.item, ', ' order by p.item) from purchase p left join customer c on c.id = p.customer group by 1 order by 1;
create index on purchase(customer);
create index on purchase(city, quantity);
select c.name, p.item from customer c join purchase p on p.customer = c.id where c.id = 1 order by p.id;
select c.name, p.id from customer c join purchase p on p.city = c.city and p.quantity = 3 order by c.id;
select c.name, p.id from purchase p right join customer c on p.customer = c.id and p.city = c.city order by c.id;
select p.id from purchase p where (customer, city) = (1, 'Kiel') or (customer, city) in ((1, 'Bonn'), (2, 'Bonn')) order by 1;
-- A name stands for one table.
select 1 from customer, customer;
select 1 from customer c join purchase c on true;
select 1 from customer a, customer b where a.id = b.id limit 1;
select 1 from customer join (select 1) customer on true;
select 1 from generate_series(1, 2) x, unnest(array[1]) x;
update purchase set quantity = 1 from purchase where false;
-- The alias of a function in FROM is its result.
select n, n + 1 as next from generate_series(1, 2) n;
select u, upper(u) from unnest(array['a', 'b']) u order by 1;
select w.w, w from string_to_table('x y', ' ') w;
select t, t.n, t.i from generate_series(5, 6) with ordinality t(n, i);

-- Functions on the right of joins that keep it.
select * from generate_series(1, 3) a full join generate_series(2, 4) b on a = b order by a, b;
select * from (values (5), (6)) p(id) right join generate_series(5, 7) n on n = p.id order by n;
select * from jsonb_each('{"a": 1}') a right join jsonb_each('{"b": 2}') b on a.key = b.key;
select count(*) from (values (5), (6)) p(id) full join unnest(array[1, 2]) u(id) using (id);

-- The merged column of a full join belongs to no table.
create table fa (id int, x int);
create table fb (id int, y int);
create table fo (id int);
insert into fa values (1, 10), (2, 20);
insert into fb values (2, 200), (3, 300);
insert into fo values (1), (3), (4);
select id, fa.id, fb.id from fa full join fb using (id) order by 1;
select fo.id from fo where exists (select from fa natural full join fb where id = fo.id) order by 1;
select nowhere.id from fa full join fb using (id);
select j.id, j.y from (fa full join fb using (id)) j order by 1;
create view fv as select id, fa.id as left_id from fa full join fb using (id);
alter table fa rename to fc;
select * from fv order by 1;
delete from fo where exists (select from fc full join fb using (id) where id = fo.id) returning *;
-- The alias of a join has each column of USING once, and first.
create table lefts (a int, id int);
create table rights (id int, b int);
insert into lefts values (2, 1);
insert into rights values (1, 3), (4, 5);
select j, to_json(j), j.id, j.* from (lefts join rights using (id)) j;
select j.*, j.k from (lefts full join rights using (id)) j (k, l) order by k;
select j from (lefts right join rights using (id)) j order by b;
