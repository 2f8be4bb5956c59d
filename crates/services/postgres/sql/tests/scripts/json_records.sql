-- Records from JSON objects.
create type spot as (x int, y text, tags text[], more jsonb);
select * from jsonb_populate_record(null::spot, '{"x": 1, "y": "a", "tags": ["p", "q r"], "more": {"b": [1]}, "z": 5}');
select jsonb_populate_record(row(7, 'kept', null, null)::spot, '{"x": 1}');
select (json_populate_record(null::spot, '{"y": 5, "x": "12"}')).x;
select x, y from json_populate_recordset(null::spot, '[{"x": 1}, {"x": null, "y": true}, {}]');
select * from jsonb_to_record('{"a": 1, "b": "text", "c": [1, 2], "d": "2020-01-02"}') as r(a int, b text, c int[], d date);
select * from json_to_recordset('[{"id": 1, "name": "a"}, {"id": 2, "other": 3}]') as x(id int, name text);
create table t (id int primary key, name text, n numeric default 5);
insert into t select * from jsonb_populate_recordset(null::t, '[{"id": 1, "name": "a"}, {"id": 2, "n": 1.5}]');
insert into t (id, name) select j.id, j.name from json_to_recordset('[{"id": 3, "name": "c"}]') as j (id int, name text) on conflict do nothing;
select * from t order by id;
select * from json_populate_record(null::spot, '[1]');
select * from json_to_record('{"a": 1}');
select * from jsonb_populate_record(null::spot, '{"x": "a"}');
select * from jsonb_to_recordset('{"a": 1}') as x(a int);
