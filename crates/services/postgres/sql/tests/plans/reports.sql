select l_returnflag, sum(l_quantity), sum(l_extendedprice * (1 - l_discount)), count(*) from lineitem
where l_shipdate <= date '1996-12-01' - interval '90 days' group by l_returnflag order by l_returnflag;
select s_acctbal, s_name, n_name, p_partkey from part, supplier, partsupp, nation, region
where p_partkey = ps_partkey and s_suppkey = ps_suppkey and p_size = 5 and p_type like '%BRASS'
and s_nationkey = n_nationkey and n_regionkey = r_regionkey and r_name = 'R1'
and ps_supplycost = (select min(ps_supplycost) from partsupp, supplier, nation, region
  where p_partkey = ps_partkey and s_suppkey = ps_suppkey and s_nationkey = n_nationkey and n_regionkey = r_regionkey and r_name = 'R1')
order by s_acctbal desc, n_name, s_name, p_partkey limit 5;
select l_orderkey, sum(l_extendedprice * (1 - l_discount)) as revenue, o_orderdate from customer, orders, lineitem
where c_mktsegment = 'M1' and c_custkey = o_custkey and l_orderkey = o_orderkey and o_orderdate < date '1995-03-15' and l_shipdate > date '1995-03-15'
group by l_orderkey, o_orderdate order by revenue desc, o_orderdate limit 5;
select o_orderpriority, count(*) from orders where o_orderdate >= date '1993-07-01' and o_orderdate < date '1993-10-01'
and exists (select * from lineitem where l_orderkey = o_orderkey and l_commitdate < l_receiptdate) group by 1 order by 1;
select n_name, sum(l_extendedprice * (1 - l_discount)) as revenue from customer, orders, lineitem, supplier, nation, region
where c_custkey = o_custkey and l_orderkey = o_orderkey and l_suppkey = s_suppkey and c_nationkey = s_nationkey and s_nationkey = n_nationkey
and n_regionkey = r_regionkey and r_name = 'R2' and o_orderdate >= date '1994-01-01' and o_orderdate < date '1995-01-01' group by n_name order by revenue desc;
select sum(l_extendedprice * l_discount) from lineitem
where l_shipdate >= date '1994-01-01' and l_shipdate < date '1995-01-01' and l_discount between 0.05 and 0.07 and l_quantity < 24;
select supp_nation, cust_nation, l_year, sum(volume) from (
  select n1.n_name as supp_nation, n2.n_name as cust_nation, extract(year from l_shipdate) as l_year, l_extendedprice * (1 - l_discount) as volume
  from supplier, lineitem, orders, customer, nation n1, nation n2
  where s_suppkey = l_suppkey and o_orderkey = l_orderkey and c_custkey = o_custkey and s_nationkey = n1.n_nationkey and c_nationkey = n2.n_nationkey
  and ((n1.n_name = 'N3' and n2.n_name = 'N6') or (n1.n_name = 'N6' and n2.n_name = 'N3')) and l_shipdate between date '1995-01-01' and date '1996-12-31') shipping
group by 1, 2, 3 order by 1, 2, 3;
select o_year, sum(case when nation = 'N2' then volume else 0 end), sum(volume) from (
  select extract(year from o_orderdate) as o_year, l_extendedprice * (1 - l_discount) as volume, n2.n_name as nation
  from part, supplier, lineitem, orders, customer, nation n1, nation n2, region
  where p_partkey = l_partkey and s_suppkey = l_suppkey and l_orderkey = o_orderkey and o_custkey = c_custkey and c_nationkey = n1.n_nationkey
  and n1.n_regionkey = r_regionkey and r_name = 'R1' and s_nationkey = n2.n_nationkey and o_orderdate between date '1995-01-01' and date '1996-12-31' and p_type = 'PLAIN TIN') all_nations
group by 1 order by 1;
select nation, sum(amount) from (
  select n_name as nation, l_extendedprice * (1 - l_discount) - ps_supplycost * l_quantity as amount from part, supplier, lineitem, partsupp, orders, nation
  where s_suppkey = l_suppkey and ps_suppkey = l_suppkey and ps_partkey = l_partkey and p_partkey = l_partkey and o_orderkey = l_orderkey
  and s_nationkey = n_nationkey and p_name like '%green%') profit
group by 1 order by 1;
select c_custkey, c_name, sum(l_extendedprice * (1 - l_discount)) as revenue, n_name from customer, orders, lineitem, nation
where c_custkey = o_custkey and l_orderkey = o_orderkey and o_orderdate >= date '1993-10-01' and o_orderdate < date '1994-01-01'
and l_returnflag = 'R' and c_nationkey = n_nationkey group by c_custkey, c_name, n_name order by revenue desc, 1 limit 5;
select ps_partkey, sum(ps_supplycost * ps_availqty) as value from partsupp, supplier, nation
where ps_suppkey = s_suppkey and s_nationkey = n_nationkey and n_name = 'N7' group by ps_partkey
having sum(ps_supplycost * ps_availqty) > (select sum(ps_supplycost * ps_availqty) * 0.06 from partsupp, supplier, nation
  where ps_suppkey = s_suppkey and s_nationkey = n_nationkey and n_name = 'N7') order by value desc, 1;
select l_shipmode, sum(case when o_orderpriority in ('P1', 'P2') then 1 else 0 end), count(*) from orders, lineitem
where o_orderkey = l_orderkey and l_shipmode in ('MAIL', 'SHIP') and l_commitdate < l_receiptdate and l_shipdate < l_commitdate + 9
and l_receiptdate >= date '1994-01-01' and l_receiptdate < date '1995-01-01' group by 1 order by 1;
select c_count, count(*) as custdist from (select c_custkey, count(o_orderkey) from customer left outer join orders
  on c_custkey = o_custkey and o_comment not like '%special%requests%' group by c_custkey) c_orders (c_custkey, c_count)
group by c_count order by custdist desc, c_count desc;
select sum(case when p_type like 'PROMO%' then l_extendedprice * (1 - l_discount) else 0 end), sum(l_extendedprice) from lineitem, part
where l_partkey = p_partkey and l_shipdate >= date '1995-09-01' and l_shipdate < date '1995-10-01';
with revenue as (select l_suppkey as supplier_no, sum(l_extendedprice * (1 - l_discount)) as total from lineitem
  where l_shipdate >= date '1996-01-01' and l_shipdate < date '1996-04-01' group by 1)
select s_suppkey, s_name, total from supplier, revenue where s_suppkey = supplier_no and total = (select max(total) from revenue) order by 1;
select p_brand, p_type, p_size, count(distinct ps_suppkey) as suppliers from partsupp, part
where p_partkey = ps_partkey and p_brand <> 'B4' and p_type not like 'PROMO%' and p_size in (1, 4, 9)
and ps_suppkey not in (select s_suppkey from supplier where s_comment like '%Customer%Complaints%') group by 1, 2, 3 order by 4 desc, 1, 2, 3 limit 5;
select sum(l_extendedprice) from lineitem, part where p_partkey = l_partkey and p_brand = 'B2' and p_container = 'K1'
and l_quantity < (select 0.2 * avg(l_quantity) from lineitem where l_partkey = p_partkey);
select c_name, o_orderkey, o_totalprice, sum(l_quantity) from customer, orders, lineitem
where o_orderkey in (select l_orderkey from lineitem group by l_orderkey having sum(l_quantity) > 125)
and c_custkey = o_custkey and o_orderkey = l_orderkey group by 1, 2, 3 order by o_totalprice desc, 2 limit 5;
select sum(l_extendedprice * (1 - l_discount)) from lineitem, part
where (p_partkey = l_partkey and p_brand = 'B1' and p_container in ('K0', 'K1') and l_quantity between 1 and 11 and l_shipmode in ('AIR', 'FOB'))
or (p_partkey = l_partkey and p_brand = 'B2' and p_container in ('K2', 'K3') and l_quantity between 10 and 20 and l_shipmode in ('AIR', 'FOB'))
or (p_partkey = l_partkey and p_brand = 'B3' and p_size between 1 and 5 and l_quantity between 20 and 30 and l_shipmode in ('AIR', 'FOB'));
select s_name from supplier, nation where s_suppkey in (select ps_suppkey from partsupp
  where ps_partkey in (select p_partkey from part where p_name like 'forest%')
  and ps_availqty > (select 0.5 * sum(l_quantity) from lineitem where l_partkey = ps_partkey and l_suppkey = ps_suppkey
    and l_shipdate >= date '1994-01-01' and l_shipdate < date '1995-01-01'))
and s_nationkey = n_nationkey and n_name = 'N2' order by s_name;
select s_name, count(*) as numwait from supplier, lineitem l1, orders, nation
where s_suppkey = l1.l_suppkey and o_orderkey = l1.l_orderkey and o_orderstatus = 'F' and l1.l_receiptdate > l1.l_commitdate
and exists (select * from lineitem l2 where l2.l_orderkey = l1.l_orderkey and l2.l_suppkey <> l1.l_suppkey)
and not exists (select * from lineitem l3 where l3.l_orderkey = l1.l_orderkey and l3.l_suppkey <> l1.l_suppkey and l3.l_receiptdate > l3.l_commitdate)
and s_nationkey = n_nationkey and n_name in ('N2', 'N3', 'N4') group by s_name order by numwait desc, s_name limit 5;
select code, count(*), sum(c_acctbal) from (select substring(c_phone from 1 for 2) as code, c_acctbal from customer
  where substring(c_phone from 1 for 2) in ('13', '31', '23', '29', '30', '18', '17')
  and c_acctbal > (select avg(c_acctbal) from customer where c_acctbal > 0 and substring(c_phone from 1 for 2) in ('13', '31', '23', '29', '30', '18', '17'))
  and not exists (select * from orders where o_custkey = c_custkey)) custsale group by code order by code;
