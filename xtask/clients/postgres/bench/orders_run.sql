-- One of five transactions in the shares of TPC-C, for pgbench. It has no loops, so one statement
-- handles all lines of an order.
\set kind random(1, 100)
\set w random(1, :warehouses)
-- The warehouse of the stock or of the paying customer.
\set other case when random(1, 100) <= 10 then random(1, :warehouses) else :w end
\set d random(1, 10)
\set c random(1, :customers)
begin;
\if :kind <= 45
  -- New order.
  \set lines random(5, 15)
  \set first random(1, :items - 15 * 13)
  select b.discount, b.last_name, w.tax from buyer b join warehouse w on w.id = b.w
    where b.w = :w and b.d = :d and b.id = :c;
  update district set next_order = next_order + 1 where w = :w and id = :d returning next_order - 1 as sale \gset
  insert into sale values (:w, :d, :sale, :c, localtimestamp, null, :lines);
  insert into new_sale values (:w, :d, :sale);
  update stock set quantity = quantity - 5 + case when quantity < 15 then 91 else 0 end, ytd = ytd + 5, orders = orders + 1
    where w = :other and item = any (array(select :first::int + 13 * line from generate_series(1, :lines::int) line));
  insert into sale_line select :w::int, :d::int, :sale::int, line, i.id, null, 5, 5 * i.price
    from generate_series(1, :lines::int) line join item i on i.id = :first::int + 13 * line;
\elif :kind <= 88
  -- Payment.
  \set amount random(1, 5000)
  update warehouse set ytd = ytd + :amount where id = :w returning name;
  update district set ytd = ytd + :amount where w = :w and id = :d returning name;
  \if :kind <= 71
    \set name :c % (:customers / 3)
    select id as c from buyer where w = :other and d = :d and last_name = 'name ' || :name::int
      order by first_name limit 1 offset 1 \gset
  \endif
  update buyer set balance = balance - :amount, payments = payments + 1 where w = :other and d = :d and id = :c
    returning first_name, last_name, balance;
  insert into history values (:w, :d, :c, localtimestamp, :amount);
\elif :kind <= 92
  -- Order status.
  select first_name, last_name, balance from buyer where w = :w and d = :d and id = :c;
  select id as sale from sale where w = :w and d = :d and c = :c order by id desc limit 1 \gset
  select item, quantity, amount, delivered from sale_line where w = :w and d = :d and sale = :sale;
\elif :kind <= 96
  -- Delivery, in one district.
  select coalesce((select sale from new_sale where w = :w and d = :d order by sale limit 1 for update skip locked), 0) as sale \gset
  \if :sale > 0
    delete from new_sale where w = :w and d = :d and sale = :sale;
    update sale set carrier = 1 where w = :w and d = :d and id = :sale returning c \gset
    update sale_line set delivered = localtimestamp where w = :w and d = :d and sale = :sale;
    update buyer set deliveries = deliveries + 1,
      balance = balance + (select sum(amount) from sale_line where w = :w and d = :d and sale = :sale)
      where w = :w and d = :d and id = :c;
  \endif
\else
  -- Stock level.
  select next_order as sale from district where w = :w and id = :d \gset
  select count(distinct s.item) from sale_line l join stock s on s.w = l.w and s.item = l.item
    where l.w = :w and l.d = :d and l.sale >= :sale::int - 20 and l.sale < :sale and s.quantity < 15;
\endif
commit;
