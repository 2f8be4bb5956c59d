-- Functions on texts, bytes and numbers with rare arguments.
select format('%*s|%-*s|', 5, 'ab', 5, 'cd'), format('%-10s|%5s|%s', 'a', 'b', 1.50);
select format('%*s|', '5', 'a');
select format('%2$*1$s|%1$s', 4, 'x'), format('%s', variadic array['a', 'b']);
select format('%s %s', 'a');
select format('%x', 1);
select unistr('\0061\+000062 d\\'), num_nulls(1, null, null), num_nonnulls(variadic array[1, null]);
select unistr('\wrong');
select quote_literal(5), quote_nullable(1.5), quote_literal(true);
select string_to_table('a,b,,', ',', ''), abs((-1.5)::real), (5::int2 | 2::int2), ~5::int2;
select sum(x::real), pg_typeof(sum(x::real)) from (values (0.5), (0.25)) v(x);
select bit_and(x), bit_or(x), bit_xor(x) from (values (b'1100'), (b'1010')) v(x);
select get_bit('\x05'::bytea, 2), set_bit('\x00'::bytea, 3, 1), btrim('\x000100'::bytea, '\x00');
select overlay('\x010203'::bytea placing '\xff' from 2 for 1), float8send(1.5), float4send(-2);
select 'abc' similar to 'a#%' escape '#', 'a%' similar to 'a#%' escape '#';
select regexp_replace('abc', 'b', 'x', 'q?');
select '"\u0000"'::jsonb;
select length(round(1.5::numeric, 20000)::text), trunc(12345.678, -3), round(2.5::float8), round(-2.5);
select rank(2) within group (order by x), dense_rank(2) within group (order by x),
  percent_rank(2) within group (order by x), cume_dist(2) within group (order by x)
  from (values (1), (1), (3), (4)) v(x);
select rank('b', 1) within group (order by a desc, b) from (values ('a', 1), ('c', 2)) v(a, b);
select d, count(*) over (order by d range between '1 month' preceding and '1 day' following)
  from (values (date '2025-01-01'), ('2025-01-31'), ('2025-02-01'), ('2025-03-15')) v(d);
select x, sum(x) over (order by x range between 1.5 preceding and current row)
  from (values (1.0), (2), (3.5), (5.5)) v(x);
select '1'::json = '1';
select '1'::json in (select '1'::json);
select '1'::json is distinct from '1'::json;
select '\101'::"char", '\377'::"char", '\377'::text::"char", '\000'::"char"::text, 'abc'::"char", '\'::"char";
