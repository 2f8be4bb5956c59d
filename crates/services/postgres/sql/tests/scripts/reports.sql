-- A shop's reports and background jobs, from its tables to its monthly figures.
create table shop_user(id int generated always as identity primary key, email text not null unique, name text not null, country char(2) not null, joined timestamp not null, settings jsonb not null default '{}');
create table category(id int primary key, parent int references category, title text not null);
create table article(id int primary key, category int not null references category, sku varchar(12) not null unique, title text not null, price numeric(10, 2) not null check (price >= 0), stock int not null default 0, labels text[] not null default '{}');
create table sales_order(id int primary key, buyer int not null references shop_user, placed timestamp not null, state text not null default 'open' check (state in ('open', 'paid', 'sent', 'cancelled')), note text);
create table order_line(sales_order int references sales_order on delete cascade, line int, article int not null references article, quantity int not null check (quantity > 0), price numeric(10, 2) not null, primary key (sales_order, line));
create index on sales_order(buyer, placed desc);
create index on order_line(article);
insert into shop_user(email, name, country, joined, settings) values
    ('ann@example.com', 'Ann Lee', 'DE', '2025-01-10 09:00', '{"news": true, "theme": "dark"}'),
    ('bob@example.com', 'Bob Ray', 'FR', '2025-02-11 10:30', '{"news": false}'),
    ('cid@example.com', 'Cid Fox', 'DE', '2025-02-28 23:59', '{}'),
    ('dee@example.com', 'Dee Oak', 'AT', '2025-06-01 12:00', '{"news": true}') returning id, name;
insert into category values (1, null, 'All'), (2, 1, 'Kitchen'), (3, 1, 'Garden'), (4, 2, 'Knives'), (5, 2, 'Pots');
insert into article values (1, 4, 'KN-01', 'Bread knife', 24.90, 12, '{steel,gift}'), (2, 4, 'KN-02', 'Paring knife', 9.95, 0, '{steel}'), (3, 5, 'PT-01', 'Iron pot', 79, 3, '{iron,gift}'), (4, 3, 'GD-01', 'Spade', 32.50, 7, default), (5, 3, 'GD-02', 'Rake', 18.00, 1, '{wood}');
insert into sales_order values (1, 1, '2025-03-01 10:00', 'sent', null), (2, 1, '2025-03-20 18:15', 'sent', 'leave at door'), (3, 2, '2025-03-31 23:30', 'paid', null), (4, 3, '2025-04-02 08:00', 'cancelled', 'twice'), (5, 2, '2025-04-15 12:45', 'open', null), (6, 1, '2025-05-05 05:05', 'paid', null);
insert into order_line values (1, 1, 1, 1, 24.90), (1, 2, 2, 2, 9.95), (2, 1, 3, 1, 75.00), (3, 1, 4, 1, 32.50), (3, 2, 5, 1, 18.00), (4, 1, 3, 5, 79.00), (5, 1, 1, 2, 24.90), (6, 1, 2, 1, 9.95), (6, 2, 4, 2, 30.00);
-- Orders with their totals.
select o.id, u.name, o.state, sum(l.quantity * l.price) as total, count(*) as lines
from sales_order o
join shop_user u on u.id = o.buyer
join order_line l on l.sales_order = o.id
group by o.id, u.name
order by o.id;
-- Months without orders count, too.
select to_char(month, 'YYYY-MM') as month, coalesce(sum(l.quantity * l.price), 0) as revenue, count(distinct o.id) as orders
from generate_series(timestamp '2025-02-01', timestamp '2025-06-01', interval '1 month') month
left join sales_order o on date_trunc('month', o.placed) = month and o.state <> 'cancelled'
left join order_line l on l.sales_order = o.id
group by month
order by month;
-- Growth against the month before.
with monthly as (
    select date_trunc('month', placed)::date as month, sum(quantity * price) as revenue
    from sales_order join order_line on sales_order = id
    where state <> 'cancelled'
    group by 1
)
select month, revenue, revenue - lag(revenue) over w as change, round(100 * revenue / sum(revenue) over (), 1) as share, sum(revenue) over (order by month) as so_far
from monthly
window w as (order by month)
order by month;
-- The best customers of each country, and those who never bought.
select * from (
    select u.country, u.name, sum(l.quantity * l.price) as spent, rank() over (partition by u.country order by sum(l.quantity * l.price) desc) as place
    from shop_user u join sales_order o on o.buyer = u.id join order_line l on l.sales_order = o.id
    group by u.id
) ranked
where place = 1
order by country;
select name from shop_user u where not exists (select 1 from sales_order where buyer = u.id and state <> 'cancelled') order by name;
select name, (select max(placed) from sales_order where buyer = u.id) as last_order from shop_user u order by last_order desc nulls last, name;
-- A tree of categories with the stock below each.
with recursive tree as (
    select id, title, array[id] as path from category where parent is null
    union all
    select c.id, c.title, path || c.id from category c join tree on c.parent = tree.id
)
select repeat('  ', cardinality(t.path) - 1) || t.title as category,
    (select coalesce(sum(a.stock), 0) from article a join tree below on below.id = a.category where below.path @> array[t.id]) as stock
from tree t
order by t.path;
-- What is bought together.
select a.title, b.title, count(*) from order_line x join order_line y on x.sales_order = y.sales_order and x.article < y.article join article a on a.id = x.article join article b on b.id = y.article group by 1, 2 order by 3 desc, 1, 2;
-- Search as a shop's page does it.
select title, price from article where title ilike '%knife%' and price between 5 and 30 order by price desc limit 10 offset 0;
select count(*) over () as hits, id, title from article where labels && array['gift', 'wood'] order by price limit 2;
select title, case when stock = 0 then 'sold out' when stock < 5 then 'few left' else 'in stock' end as availability from article order by id;
select label, count(*), min(price), string_agg(sku, ',' order by sku) from article, unnest(labels) label group by label order by 2 desc, label;
select name from shop_user where settings @> '{"news": true}' order by id;
select settings->>'theme' as theme, count(*) from shop_user group by 1 order by 1 nulls last;
select split_part(email, '@', 1) as login, initcap(lower(name)), upper(left(name, 1)) || lpad(id::text, 4, '0') as code from shop_user order by id limit 2;
-- Buying: the stock goes down, and never below zero.
begin;
update article set stock = stock - 2 where id = 1 and stock >= 2 returning stock;
insert into sales_order(id, buyer, placed) values (7, 4, '2025-06-02') returning state;
insert into order_line select 7, row_number() over (order by id), id, 2, price from article where id in (1, 4) returning line, article, price;
commit;
update article set stock = stock - 1 where id = 2 and stock >= 1 returning stock;
select state, count(*) from sales_order group by state order by count(*) desc, state;
-- Jobs.
update sales_order set state = 'cancelled', note = concat_ws('; ', note, 'too old') where state = 'open' and placed < timestamp '2025-06-01' - interval '30 days' returning id, note;
delete from sales_order where state = 'cancelled' and id = 4 returning id;
delete from sales_order where state = 'cancelled';
select count(*) from order_line where sales_order in (4, 5);
insert into article(id, category, sku, title, price, stock) values (6, 3, 'GD-01', 'Spade', 35, 5) on conflict (sku) do update set price = excluded.price, stock = article.stock + excluded.stock returning id, price, stock;
update shop_user set settings = settings || jsonb_build_object('orders', n) from (select buyer, count(*) as n from sales_order group by buyer) o where o.buyer = shop_user.id and n > 1 returning name, settings;
update article set price = round(price * 1.055, 2) where category = 5 returning sku, price;
-- Mistakes that applications make.
insert into sales_order values (8, 99, now());
insert into order_line values (1, 1, 1, 1, 1);
insert into order_line values (1, 3, 1, 0, 1);
update sales_order set state = 'lost' where id = 1;
insert into shop_user(email, name, country, joined) values ('ann@example.com', 'Ann Two', 'DE', now());
insert into shop_user(email, name, country, joined) values ('eve@example.com', 'Eve', 'DEU', now());
insert into article values (9, 3, 'a-very-long-sku', 'X', 1);
delete from article where id = 1;
delete from category where id = 2;
select o.id, sum(quantity) from sales_order o join order_line on sales_order = id where sum(quantity) > 1 group by o.id;
select name, placed from shop_user join sales_order on buyer = id;
-- Pivots and totals.
select country, count(*) filter (where joined < '2025-02-15') as early, count(*) filter (where joined >= '2025-02-15') as late from shop_user group by rollup (country) order by country;
select coalesce(c.title, 'total') as category, grouping(c.title) as is_total, sum(a.stock) as pieces, sum(a.stock * a.price) as worth from article a join category c on c.id = a.category group by rollup (c.title) order by 2, 1;
select extract(isodow from placed) as weekday, count(*), percentile_cont(0.5) within group (order by extract(hour from placed)) as hour from sales_order group by 1 order by 1;
select date_bin('12 hours', placed, timestamp '2025-01-01') as slot, count(*) from sales_order group by slot order by slot;
select u.name, json_build_object('orders', json_agg(o.id order by o.id)) from shop_user u join sales_order o on o.buyer = u.id group by u.id order by u.id;
select width_bucket(price, 0, 100, 4) as bucket, count(*), min(price), max(price) from article group by 1 order by 1;
select age(timestamp '2025-07-01', joined), extract(day from timestamp '2025-07-01' - joined) as days from shop_user order by id;
select 1 from (values (1, 2)) t(a, b) group by cube(a, b), cube(a, b), cube(a, b), cube(a, b), cube(a, b), cube(a, b), cube(a, b);
select 'a'::varchar(2147483647);
