-- Groups, aggregates and window functions over a table of sales.
create table sale(id int primary key, region text, product text, year int, amount numeric(10, 2), units int);
insert into sale values
    (1, 'north', 'tea', 2024, 100.50, 10), (2, 'north', 'tea', 2025, 120.00, 12), (3, 'north', 'oil', 2025, 80.25, 4),
    (4, 'south', 'tea', 2024, 60.00, 6), (5, 'south', 'oil', 2024, 200.00, 10), (6, 'south', 'oil', 2025, 210.10, null),
    (7, 'west', 'tea', 2025, null, 1), (8, null, 'jam', 2025, 15.00, 3);
select region, count(*), count(units), sum(amount), round(avg(amount), 2) as mean, min(amount), max(units) from sale group by region order by region;
select region, product, sum(amount) from sale group by region, product order by 1, 2;
select year, sum(amount) filter (where product = 'tea') as tea, sum(amount) filter (where product = 'oil') as oil from sale group by year order by year;
select year % 2 as odd, count(*) from sale group by year % 2 order by odd;
select upper(region) as r, sum(units) from sale group by r order by r nulls first;
select region, sum(amount) as total from sale group by 1 having sum(amount) > 100 order by total desc;
select count(*) from sale having count(*) > 100;
select count(*) from sale where false;
select region, count(*) from sale where false group by region;
select count(distinct region), count(distinct (region, product)), sum(distinct units) from sale;
select 'all' as what, sum(amount) from sale group by ();
select region from sale group by region, product having product = 'tea' order by region;
-- What is neither grouped nor aggregated.
select region, product from sale group by region;
select region, sum(amount) from sale;
select id, region, product from sale group by id order by id limit 2;
select sum(sum(amount)) from sale;
select region from sale where sum(amount) > 1;
select region from sale group by sum(amount);
select count(*) from sale order by region;
select sum(region) from sale;
-- Ordered and conditional aggregates.
select string_agg(product, ',' order by id), array_agg(units order by units desc nulls last), array_agg(distinct product) from sale;
select string_agg(distinct product, ',' order by product desc) from sale;
select string_agg(distinct product, ',' order by id) from sale;
select json_agg(product order by id) from sale where id < 3;
select jsonb_object_agg(id, product), json_object_agg(id, units) from sale where id < 3;
select bool_and(amount > 50), bool_or(amount > 200), every(year > 2000), bit_and(units), bit_or(units) from sale;
select stddev(x), stddev_pop(x), variance(x), var_pop(x), stddev_samp(x) from (values (2), (4), (4), (4), (5), (5), (7), (9)) t(x);
select stddev(x), var_samp(x), stddev_pop(x) from (values (1)) t(x);
select percentile_cont(0.5) within group (order by amount), percentile_disc(0.5) within group (order by amount) from sale;
select region, percentile_cont(0.5) within group (order by amount) from sale group by region order by region;
select mode() within group (order by product) from sale;
select percentile_cont(array[0.25, 0.5, 0.75]) within group (order by units) from sale;
select max(region), min(product), max(null::int), sum(null::int), avg(null::numeric) from sale;
select sum(units), pg_typeof(sum(units)), sum(units::bigint), avg(units), avg(units::float8) from sale;
select sum(x) from (values (9223372036854775807), (1)) t(x);
select sum(x) from (values (2147483647), (1)) t(x);
select max(array[x, 1]), min(x::date) from (values ('2026-01-01')) t(x), (values (1)) u(y) group by y;
select array_agg(x), array_agg(array[x, x]) from (values (1), (2)) t(x);
select array_agg(x) from (values (1)) t(x) where false;
-- Several groupings at once.
select region, product, sum(units) from sale group by grouping sets ((region), (product), ()) order by 1, 2, 3;
select year, region, count(*) from sale group by rollup (year, region) order by 1, 2;
select year, product, sum(amount) from sale group by cube (year, product) order by 1, 2;
select year, product, grouping(year, product) as g, count(*) from sale group by cube (year, product) order by 3, 1, 2;
select year, product, count(*) from sale group by year, rollup (product) order by 1, 2;
select case when grouping(region) = 1 then 'total' else coalesce(region, '?') end as region, sum(amount) from sale group by rollup (region) order by grouping(region), 1;
select region, count(*) from sale group by grouping sets ((region), (region)) order by 1, 2;
select grouping(amount) from sale group by region;
-- Window functions: numbers.
select id, row_number() over (order by amount desc nulls last, id), rank() over (order by product), dense_rank() over (order by product) from sale order by id;
select id, ntile(3) over (order by id), percent_rank() over (order by product), round(cume_dist() over (order by product)::numeric, 3) as cume from sale order by id;
select region, product, row_number() over (partition by region order by amount desc nulls last) as place from sale order by region, place;
-- Neighbours.
select id, lag(id) over w, lead(id) over w, lag(id, 2, 0) over w, lead(units, 1, -1) over w from sale window w as (order by id) order by id;
select id, first_value(id) over w, last_value(id) over w, nth_value(id, 2) over w from sale window w as (partition by region order by id) order by id;
select id, last_value(id) over (order by id rows between unbounded preceding and unbounded following) from sale order by id limit 2;
-- Frames.
select id, sum(units) over (order by id) as running, sum(units) over () as total, count(*) over (partition by year) from sale order by id;
select id, sum(id) over (order by id rows between 1 preceding and 1 following), sum(id) over (order by id rows 2 preceding), sum(id) over (order by id rows between 1 following and 2 following) from sale order by id;
select id, avg(amount) over (partition by product order by year rows between 1 preceding and current row) from sale where product = 'tea' order by id;
-- Windows over groups, and what is not allowed.
select region, sum(amount) as total, round(100 * sum(amount) / sum(sum(amount)) over (), 1) as percent, rank() over (order by sum(amount) desc nulls last) from sale group by region order by 4, 1;
select region, count(*), sum(count(*)) over (order by region) from sale group by region order by region;
select id from sale where row_number() over () = 1;
select row_number() from sale;
select sum(rank() over ()) from sale;
select id, rank() over nothing from sale;
select count(distinct id) over () from sale;
select * from (select product, amount, rank() over (partition by product order by amount desc nulls last) as r from sale) t where r = 1 order by product;
select id, sum(units) filter (where year = 2025) over (order by id) from sale order by id limit 4;
select id, sum(units) over w, avg(units) over (w rows 1 preceding) from sale window w as (order by id) order by id limit 3;
select id, rank() over (order by year desc) + 10, lag(region) over (order by id) is null from sale order by id limit 3;
select distinct product, count(*) over (partition by product) from sale order by 1;
-- Values in their order.
select product, percentile_cont(0.25) within group (order by units), percentile_disc(0.25) within group (order by units desc) from sale group by product order by product;
select percentile_disc(0.5) within group (order by product), percentile_disc(array[0, 1]) within group (order by id), mode() within group (order by year desc) from sale;
select percentile_cont(0.5) within group (order by d) from (values (interval '1 hour'), ('2 hours'), ('1 day')) t(d);
select percentile_cont(1.5) within group (order by units) from sale;
select percentile_cont(0.5) within group (order by product) from sale;
select percentile_cont(0.5) within group (order by units) from sale where false;
select year, grouping(year), grouping(product), count(*) from sale group by grouping sets ((year), (product), ()) having grouping(product) = 1 order by 1;
select count(distinct id) over () from sale;
select sum(id) over (rows between 1 following and current row) from sale;
select sum(id) over (rows unbounded following) from sale;
select sum(id) over (order by id rows -1 preceding) from sale;
select rank() from sale;
select percentile_disc(array[[0.1, 0.9], [0.5, 0.2]]) within group (order by x) from generate_series(1, 10) x;
