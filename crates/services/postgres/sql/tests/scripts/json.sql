-- JSON as applications store and query it.
select '{"b": 1, "a": [1, 2,  {"c": null}], "b": 2}'::jsonb, '{"b": 1,  "a":2, "b": 3}'::json;
select '[]'::jsonb, ' {} '::jsonb, '"text"'::jsonb, '1.50'::jsonb, '1e3'::jsonb, 'null'::jsonb, 'null'::jsonb is null;
select '{"bb": 1, "a": 2, "ccc": 3, "B": 4}'::jsonb, '"\u00e9\n\t\"\\"'::jsonb, '"\u00e9"'::json;
select '{a: 1}'::jsonb;
select '[1, 2'::json;
select '{"a": 01}'::jsonb;
select ''::json;
-- Reading.
create table doc(id int primary key, body jsonb not null);
insert into doc values (1, '{"name": "Ann", "age": 41, "tags": ["a", "b"], "address": {"city": "Bonn", "zip": "53111"}}'), (2, '{"name": "Bob", "age": null, "tags": []}'), (3, '{"name": "Cid", "age": 25.5, "admin": true, "tags": ["b"]}');
select body->'name', body->>'name', body->'age', body->>'age', body->'none', body->'tags'->0, body->'tags'->>-1 from doc order by id;
select body->'address'->>'city', body #> '{address,zip}', body #>> '{tags,0}', body #> '{}' is not null from doc order by id;
select id from doc where body->>'name' = 'Ann' and (body->>'age')::int > 40;
select id, (body->>'age')::numeric + 1 from doc order by body->>'age' nulls first;
select jsonb_extract_path(body, 'address', 'city'), jsonb_extract_path_text(body, 'address', 'city') from doc where id = 1;
-- Containment and keys.
select id from doc where body @> '{"tags": ["b"]}' order by id;
select id from doc where body @> '{"address": {"city": "Bonn"}}';
select '{"a": 1, "b": 2}'::jsonb @> '{"a": 1}', '[1, 2, 3]'::jsonb @> '[3, 1]', '[1, 2]'::jsonb @> '1', '{"a": {"b": 1}}'::jsonb @> '{"b": 1}', '[1]'::jsonb <@ '[1, 2]';
select id from doc where body ? 'admin';
select '{"a": 1}'::jsonb ?| array['b', 'a'], '{"a": 1}'::jsonb ?& array['b', 'a'], '["x"]'::jsonb ? 'x';
select '{"a": 1, "b": 2}'::jsonb = '{"b": 2, "a": 1}', '1.0'::jsonb = '1', '[1, 2]'::jsonb = '[2, 1]', '{"a": 1}'::jsonb < '{"a": 2}';
-- Changing.
select '{"a": 1}'::jsonb || '{"b": 2, "a": 3}', '[1]'::jsonb || '[2]', '[1]'::jsonb || '2', '{"a": 1}'::jsonb || '[1]';
select '{"a": 1, "b": 2}'::jsonb - 'a', '{"a": 1, "b": 2}'::jsonb - array['a', 'b'], '["a", "b"]'::jsonb - 'a', '[1, 2, 3]'::jsonb - 0, '[1, 2, 3]'::jsonb - -1;
select '{"a": {"b": 1, "c": 2}}'::jsonb #- '{a,b}', '[1, [2, 3]]'::jsonb #- '{1,0}';
select jsonb_set('{"a": 1}', '{a}', '5'), jsonb_set('{"a": 1}', '{b}', '"x"'), jsonb_set('{"a": 1}', '{b}', '2', false), jsonb_set('{"a": [1, 2]}', '{a,1}', '9'), jsonb_set('{"a": 1}', '{x,y}', '1');
select jsonb_insert('{"a": [1, 2]}', '{a,1}', '"new"'), jsonb_insert('{"a": [1, 2]}', '{a,1}', '"new"', true);
update doc set body = jsonb_set(body, '{age}', to_jsonb((body->>'age')::numeric + 1)) where id = 1 returning body->'age';
update doc set body = body - 'tags' || jsonb_build_object('seen', true) where id = 2 returning body;
-- Taking apart.
select * from jsonb_each('{"a": 1, "b": [1]}') order by key;
select key, value from jsonb_each_text('{"a": null, "b": "x"}') order by key;
select jsonb_object_keys(body) from doc where id = 3 order by 1;
select id, tag from doc, jsonb_array_elements_text(body->'tags') tag order by id, tag;
select e, e->>'n' as n from jsonb_array_elements('[{"n": 1}, {"n": 2}]') e;
select value, ordinality from jsonb_array_elements('["x", 5]') with ordinality;
select jsonb_array_length('[1, [2, 3]]'), json_array_length('[]'), jsonb_typeof('1'), jsonb_typeof('null'), jsonb_typeof('"a"'), jsonb_typeof('[]'), jsonb_typeof('{}'), jsonb_typeof('true'), json_typeof('1.5');
select jsonb_array_length('{"a": 1}');
create table point(x int, y int);
-- Building.
select jsonb_build_object('a', 1, 'b', array[1, 2], 'c', null), jsonb_build_array(1, 'a', null, true, 2.50), json_build_object('a', 1, 'b', 'x'), json_build_array();
select jsonb_build_object('a');
select to_jsonb('text'::text), to_jsonb(array['a', null]), to_json(1.50), to_jsonb(true), to_jsonb('2026-03-05'::date), to_json('2026-03-05 13:45'::timestamp), to_jsonb(null::int);
select row_to_json(p), to_jsonb(p) from point p order by x nulls last;
select row_to_json(row(1, 'a')), row_to_json(t) from (select 1 as a, 'x' as b, null as c) t;
select json_agg(p), jsonb_agg(x order by x nulls last), json_object_agg(coalesce(x, 0), y) from point p;
select json_agg(x) from point where false;
select coalesce(jsonb_agg(x), '[]') from point where false;
select jsonb_object('{a,1,b,2}'), json_object('{a,b}', '{1,2}'), jsonb_pretty('{"a": [1, 2], "b": {}}');
select jsonb_build_object('people', (select jsonb_agg(jsonb_build_object('id', id, 'name', body->'name') order by id) from doc));
select array_to_json(array[1, 2]), array_to_json(array[[1, 2], [3, 4]]), to_json('say "hi"'::text);
-- Paths.
-- Grouping, sorting and subscripts.
select body->'admin' as admin, count(*) from doc group by 1 order by 1;
select ('{"a": {"b": 7}}'::jsonb)['a']['b'], ('[5, 6]'::jsonb)[1];
select count(distinct body->'seen') from doc;
select 'true'::jsonb::boolean, '12.7'::jsonb::int, '12.7'::jsonb::numeric;
select '{}'::jsonb::int;
create index on doc((body->>'name'));
select id from doc where body->>'name' = 'Cid';
create unique index on doc((body->>'name'));
select '[1, 2]'::jsonb->-1, '[[1, 2]]'::json->0->>-1, '{"a": [5, 6]}'::jsonb->'a'->-2;
select to_jsonb(array[[1, 2], [3, 4]]), array_to_json(array[['a', null], ['b', 'c']]), to_json('{}'::int[]), jsonb_build_object('grid', array[[[1], [2]]]);
select jsonb_object('{a,b}', '{1,null}'), json_object('{a,b}', '{1}');
select id from doc where body->>'name' = 'Bob' and body->'none' is null;
create table hidden(id int, data jsonb, check (data->>'kind' is not null));
insert into hidden values (1, '{"kind": "a"}');
insert into hidden values (2, '{}');
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'hidden'::regclass;
select ('{"a": 1}'::text)::json->'a';
select ('not json'::text)::json;
