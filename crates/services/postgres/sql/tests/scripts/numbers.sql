-- Arithmetic at the limits of its types, rounding, and how numbers are shown.
-- Each integer type refuses what it cannot hold.
select 32767::int2 + 1::int2;
select 32767::int2 + 1;
select (-32768)::int2 - 1::int2;
select 200::int2 * 200::int2;
select 2147483647 + 1;
select 2147483647::bigint + 1;
select 65536 * 65536;
select 65536::bigint * 65536;
select 9223372036854775807 + 1;
select -9223372036854775807 - 2;
select 4294967296 * 4294967296;
select 4294967296::numeric * 4294967296;
select (-2147483648) % -1;
select abs((-32768)::int2);
select - (-2147483648)::int;
select 40000::int2;
select 3000000000::int;
select 1e10::int;
select 1e20::bigint;
select 'NaN'::float8::int;
-- Division by zero, for every type.
select 5 / 0;
select 5 % 0;
select 5.0 / 0;
select 5.0 % 0;
select 5::float8 / 0;
select mod(5, 0);
select div(5.5, 0);
-- Integers divide towards zero, and the remainder has the sign of the dividend.
select 7 / 2, -7 / 2, 7 / -2, -7 / -2;
select 7 % 2, -7 % 2, 7 % -2, -7 % -2;
select 7.5 % 2, -7.5 % 2, mod(7.5, -2), div(-7.5, 2);
-- Numerics round half away from zero; floats round half to even.
select round(0.5), round(1.5), round(2.5), round(-0.5), round(-1.5), round(-2.5);
select round(0.5::float8), round(1.5::float8), round(2.5::float8), round(-2.5::float8);
select 0.5::int, 1.5::int, 2.5::int, -2.5::int;
select 0.5::float8::int, 1.5::float8::int, 2.5::float8::int, (-2.5)::float8::int;
select round(1234.5678, 2), round(1234.5678, 0), round(1234.5678, -2), round(1250, -2);
select round(1.005, 2), round(2.675, 2), round(-1.005, 2);
select trunc(1234.5678, 2), trunc(-1234.5678, 1), trunc(1234.5678, -2), trunc(-0.9);
select ceil(1.1), ceil(-1.1), ceiling(2.0), floor(1.9), floor(-1.1), floor(0.0);
select ceil(1.1::float8), floor(-1.1::float8), trunc(-1.9::float8), sign(-3.5::float8);
select sign(-3), sign(0), sign(12.5), abs(-12.5), abs(-3::int2), abs(-0.0);
-- The scale of a numeric result.
select 1.10 + 2.2, 1.10 - 1.1, 1.10 * 2.20, 1.0 * 3;
select 1 / 3.0, 10.0 / 3, 2.00 / 3, 100.0 / 7, 1.0 / 7000;
select 22.0 / 7, 1000000.0 / 3, 0.001 / 3, 5.5 / 1.1, 1 / 1.0;
select 1.50, 1.5000, 0.10, .5, 5., 1e2, 1.5e3, 12e-3;
select 1.50 = 1.5, 1.50::text = 1.5::text;
select 0.1 + 0.2 = 0.3, 0.1::float8 + 0.2::float8 = 0.3::float8;
select sum(x), avg(x) from (values (0.1), (0.2), (0.3)) t(x);
select avg(x), sum(x) / count(x) from (values (1), (2), (2)) t(x);
-- Declared precision and scale.
select 12.345::numeric(5, 2), 12.3::numeric(5, 2), 999.994::numeric(5, 2), 12.5::numeric(3);
select 999.995::numeric(5, 2);
select 1000::numeric(5, 2);
select 123456::numeric(5);
select '12.345'::numeric(4, 1), '  42 '::numeric, '+7'::numeric, '-.5'::numeric;
create table price(id int primary key, amount numeric(8, 2) not null, rate numeric(5, 4));
insert into price values (1, 19.999, 0.07125), (2, 0.005, 1), (3, -0.005, 9.99994);
select * from price order by id;
insert into price values (4, 999999.995, 0);
insert into price values (4, 1, 9.99995);
insert into price values (4, '12,5', 0);
update price set amount = amount * 1.19 where id = 1 returning amount, amount * rate;
select sum(amount), avg(amount), max(rate), sum(amount * rate)::numeric(10, 2) from price;
drop table price;
-- Floating point numbers are shown with the fewest digits that give the same number.
select 0.1::float8, 0.1::float4, 0.1::float4::float8, 1.0::float8, 100::float8;
select 1e15::float8, 1e16::float8, 123456789012345678::float8, 1e-4::float8, 1e-5::float8;
select 1e6::float4, 1e7::float4, 16777217::float4, 3.4e38::float4, 1.17549e-38::float4;
select 1e308::float8 * 10;
select '1e400'::float8;
select 'Infinity'::float8, '-Infinity'::float8, 'NaN'::float8, '-inf'::float4;
select 'Infinity'::float8 - 'Infinity'::float8, 'Infinity'::float8 * 0;
select 'NaN'::float8 = 'NaN'::float8, 'NaN'::float8 > 'Infinity'::float8, 'NaN'::float8 < 1;
select -0.0::float8, 0::float8 * -1, (0::float8 * -1) = 0;
select x from (values ('NaN'::float8), (1), ('-Infinity'), (null), ('Infinity')) t(x) order by x;
-- Powers, roots and logarithms.
select 2 ^ 10, 2 ^ 0.5, 2.0 ^ 0.5, 2 ^ -1, 2.0 ^ -1, (-2) ^ 3, -2 ^ 2;
select power(2, 3), power(2.5, 2), power(0, 0), power(10.0, -2);
select sqrt(-1);
select sqrt(-1.0::numeric);
select ln(0);
select ln(-1.0);
select (-8) ^ 0.5;
select 0 ^ -1;
select exp(1000::float8);
select pi(), degrees(pi()), radians(180), sin(0), cos(0), tan(0), atan2(1, 1), asin(1);
select acos(2);
select factorial(20), gcd(12, 18), lcm(4, 6), gcd(0, 5), gcd(-12, 18);
select width_bucket(5.35, 0, 10, 5), width_bucket(-1, 0, 10, 5), width_bucket(10, 0, 10, 5);
select scale(1.500), trim_scale(1.500), min_scale(1.500), scale(12::numeric);
-- Bits.
select 12 & 10, 12 | 3, 12 # 10, ~12, 1 << 10, -16 >> 2, 1 << 31, 1 << 32;
select 1::bigint << 40, 255::int2 & 15::int2, 5::int2 | 1000000;
-- Comparisons across types.
select 1 = 1.0, 1 = 1.0::float8, 1::int2 < 2::bigint, 3 > 2.5, 2 between 1.5 and 2.5;
select greatest(1, 2.5, 2), least(1::bigint, 0.5::float8), pg_typeof(greatest(1, 2.5));
select pg_typeof(1::int2 + 1::int2), pg_typeof(1 + 1::int2), pg_typeof(1 + 1::bigint);
select pg_typeof(1 + 1.0), pg_typeof(1.0 + 1::float8), pg_typeof(1::float4 + 1::float4);
select pg_typeof(1::float4 * 2), pg_typeof(2 ^ 2), pg_typeof(2.0 ^ 2), pg_typeof(sqrt(4));
select pg_typeof(sum(x::int2)), pg_typeof(sum(x)), pg_typeof(sum(x::bigint)), pg_typeof(avg(x)),
    pg_typeof(sum(x::float4)), pg_typeof(avg(x::float8)) from (values (1)) t(x);
select pg_typeof(round(1.5)), pg_typeof(round(1.5::float8)), pg_typeof(round(1)), pg_typeof(ceil(1));
-- A sign behind an operator belongs to the number.
create table t(a int);
insert into t values (-2), (-1), (0), (1);
select a from t where a>-1 order by a;
select a from t where a<-1;
select a from t where a>=-1 and a<=-1;
select a from t where a<>-1 and a=-2;
select 2*-3, 6/-2, 1+-1, 1--1
;
select -2 ^ 2, -(2 ^ 2), 2 ^ 3 ^ 2, - 2 ^ 3 ^ 2, 2 * -3 ^ 2;
