-- Needs feature level 7.
-- Answered by PostgreSQL 17.
create table orders (id int primary key, doc jsonb);
insert into orders values (1, '{"who": "ann", "lines": [{"n": 2, "tags": ["a", "b"]}, {"n": "x"}], "notes": ["late"]}'), (2, '{"who": "bob"}'), (3, null);
select id, t.* from orders, json_table(doc, '$.lines[*]' columns (place for ordinality, n int, m int path '$.n' default -1 on error, tags jsonb, list text[] path '$.tags', has bool exists path '$.tags')) t order by id, place;
select id, t.* from orders left join json_table(doc, '$' as root columns (nested path '$.lines[*]' columns (line for ordinality, nested '$.tags[*]' columns (tag text path '$')), who text, nested '$.notes[*]' as n columns (note text path '$'))) t on true order by id, line, tag;
select id, v from orders, json_table('[1, 2, 3]', '$[*] ? (@ > $least)' passing id as least columns (n int path '$')) t (v) order by id, v;
select json_table.* from json_table('{"a b": "x", "c": [1, 2]}', '$' columns ("a b" text, quoted text format json path '$."a b"', c jsonb path '$.c[*]' with wrapper, d int default 7 on empty, e int exists));
select * from json_table('[{"a": 1}, 2]', 'strict $[*].a' columns (a int path '$'));
select * from json_table('[{"a": 1}]', 'strict $[*].b' columns (a int path '$') error on error);
select * from json_table('{"a": "x"}', '$' columns (a int) error on error);
create type pair as (x int, y int);
select * from json_table('{"p": {"x": 1, "y": 2}}', '$' columns (p pair));
create view lines as select id, n from orders, json_table(doc, '$.lines[*]' columns (n text)) t;
table lines order by n;
select * from json_table('1', '$' as a columns (a int));
select * from json_table('1', '$' columns (a for ordinality, b for ordinality));
