-- Needs feature level 8.
select to_json(array[[[1, 2], [3, 4]], [[5, 6], [7, null]]]), to_jsonb('[2:3][0:0]={{a},{b}}'::text[]), to_json('{}'::int[]);
select row_to_json(r), to_jsonb(r) from (select 1.50::numeric as "a""b", 1e100::float8 as f, E'x\ty\u0001' as t, '{"b":1,  "a":[]}'::json as j, '{"b":1,"a":[]}'::jsonb as k) r;
select json_build_object(1, array['a'], true, null, 'k'::varchar, row(1, 'x')), json_build_array(null, 'NaN'::float8, date '2020-01-02');
select jsonb_pretty('{"a": [1, {}, [], {"b": null}], "c": "d"}');
select json_object('{a,1,"b c",null}'), jsonb_object('{a,b}', '{1,2}');
select json_object_agg(k, v), jsonb_object_agg(k, v), json_agg(v), jsonb_agg(v), string_agg(k, '-'), string_agg(k::bytea, '-') from (values ('b', array[1]), ('a"', null), ('b', array[2])) t (k, v);
select jsonb_agg(v) over (order by v) from (values (1), (2), (3)) t (v);
select '{"a": 1, "b": 2, "c": 3}'::jsonb - array['a', null, 'c'], '["a", 1, "b", "a"]'::jsonb - 'a', '{"a": 1}'::jsonb || '{"a": 2, "b": 3}', '1'::jsonb || '[2]';
select '1'::jsonb - '{}'::text[];
create table documents (j jsonb);
insert into documents values (null), ('{"a": [0]}');
update documents set j['a'][2]['b'][1] = '"x"' returning j;
select encode(repeat('ab', 60)::bytea, 'base64'), encode('\x00ff5c41', 'escape'), length(encode(repeat('a', 200)::bytea, 'hex'));
select position('\x0203'::bytea in '\x01020203'), position(''::bytea in 'a'), btrim('\x01ff0201'::bytea, '\x0201'), overlay('abcd'::bytea placing 'x' from 2 for 2);
select jsonb_build_object(timestamp '2020-01-02 03:04', 1, false, 2), json_object_agg(b, 1), jsonb_object_agg(b, 1) from (values (true)) t (b);
select n, length(encode(repeat('a', n)::bytea, 'base64')) from unnest(array[0, 56, 57, 58, 114]) n;
