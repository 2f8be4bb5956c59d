-- An infinite offset reaches all numbers, also from an infinite value.
select x, count(*) over (order by x range between 'inf' preceding and 'inf' following),
    count(*) over (order by x desc range between 'inf' preceding and 'inf' preceding)
from unnest('{-inf, 1, inf, nan}'::float8[]) x order by x;
