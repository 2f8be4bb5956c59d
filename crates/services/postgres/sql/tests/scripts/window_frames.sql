-- Frames by values and by groups, and what they leave out.
create table sales (day int, amount int);
insert into sales values (1, 10), (2, 20), (2, 5), (4, 40), (5, 50), (8, 80);
select day, amount, sum(amount) over (order by day range between 1 preceding and current row) as near from sales order by day, amount;
select day, amount, sum(amount) over (order by day range between 2 preceding and 1 following exclude current row) as others from sales order by day, amount;
select day, amount, sum(amount) over (order by day groups between 1 preceding and 1 following) as groups from sales order by day, amount;
select day, amount, count(*) over (order by day groups between current row and unbounded following exclude ties) as left from sales order by day, amount;
select day, amount, array_agg(amount) over (order by day, amount rows between 1 preceding and 1 following exclude group) as beside from sales order by day, amount;
select day, sum(amount) over (order by day desc range between 1 preceding and current row) as down from sales order by day, amount;
select d::date, count(*) over (order by d range between '1 month' preceding and current row) as month from (values ('2026-01-01'::timestamp), ('2026-01-31'), ('2026-02-15'), ('2026-03-20')) t (d) order by d;
select sum(amount) over (order by day, amount range 1 preceding) from sales;
select sum(amount) over (order by day rows -1 preceding) from sales;
select sum(amount) over (groups 1 preceding) from sales;
