-- A wholesaler as in TPC-C: :warehouses with ten districts each, :customers in each, and :items.
-- Each customer has one order of ten lines. The last third of the orders is not delivered yet.
create table warehouse (id int primary key, name text, tax numeric(4, 4), ytd numeric(12, 2));
create table district (
  w int, id int, name text, tax numeric(4, 4), ytd numeric(12, 2), next_order int, primary key (w, id));
create table buyer (
  w int, d int, id int, first_name text, last_name text, discount numeric(4, 4), balance numeric(12, 2),
  payments int, deliveries int, data text, primary key (w, d, id));
create table history (w int, d int, c int, at timestamp, amount numeric(6, 2));
create table item (id int primary key, name text, price numeric(5, 2), data text);
create table stock (w int, item int, quantity int, ytd int, orders int, data text, primary key (w, item));
create table sale (w int, d int, id int, c int, at timestamp, carrier int, lines int, primary key (w, d, id));
create table new_sale (w int, d int, sale int, primary key (w, d, sale));
create table sale_line (
  w int, d int, sale int, line int, item int, delivered timestamp, quantity int, amount numeric(6, 2),
  primary key (w, d, sale, line));

insert into warehouse select w, 'central', 0.1, 300000 from generate_series(1, :warehouses) w;
insert into district select id, d, 'district ' || d, 0.05, 30000, :customers + 1 from warehouse, generate_series(1, 10) d;
insert into buyer select id, d, c, md5(c::text), 'name ' || c % (:customers / 3), 0.1, -10, 1, 0, repeat(md5(d || '.' || c), 12)
  from warehouse, generate_series(1, 10) d, generate_series(1, :customers) c;
insert into item select i, 'item ' || i, 1 + i % 9900 / 100.0, md5(i::text) from generate_series(1, :items) i;
insert into stock select id, i, 10 + i % 91, 0, 0, repeat(md5(i::text), 8) from warehouse, generate_series(1, :items) i;
insert into sale select w, d, id, id, localtimestamp, case when id * 3 <= :customers * 2 then 1 end, 10 from buyer;
insert into new_sale select w, d, id from sale where carrier is null;
insert into sale_line select w, d, id, line, 1 + (id * 131 + d * 17 + line * 7919) % :items,
  case when carrier is not null then at end, 5, 10 from sale, generate_series(1, 10) line;
create index on buyer (w, d, last_name, first_name);
create index on sale (w, d, c, id);
