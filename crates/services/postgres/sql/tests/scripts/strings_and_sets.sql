select translate('hello', 'el', 'ip'), translate('hello', 'lle', 'x'), ltrim('xxyabc', 'yx'), btrim('xyabcyx', 'xy'), rtrim('abcxx', 'x');
select array[1, 2, null] && array[3, 2], array[null::int] && array[null::int], array[1, 2] @> array[2, 2], array[1, null] @> array[null::int], array[1] <@ array[2, 1];
select 'aaaaab' like '%aab', 'aaaa' like '%aab', 'a_b' like 'a\_b', 'AbC' ilike '%B%';
