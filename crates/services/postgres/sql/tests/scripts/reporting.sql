-- What reports and other applications ask: groups of elements, joined rows as documents, locks by names.
create table post(id int primary key, tags text[]);
insert into post values (1, '{a,b}'), (2, '{a}');
select unnest(tags), count(*) from post group by 1 order by 2 desc;
select unnest(tags) as tag, count(*) from post group by tag order by 2 desc, 1;
select unnest(tags), count(*) from post group by unnest(tags) order by 2 desc;
select upper(unnest(tags)), sum(id) from post group by unnest(tags) order by 1;
select id, generate_series(1, 2), count(*) from post group by 1, 2 order by 1, 2;
select id, generate_series(1, 2), count(*) from post group by id order by 1, 2;
select rank() over (order by 1), count(*) from post group by 1;
select count(*) from post group by 1;
select max(id) from post for update;
select id from post group by id for share;
select distinct id from post for update;
select row_number() over (), id from post for update;
select unnest(tags) from post for update;
select '2202020-10-05'::date::timestamp;
-- Rows of outer joins.
create table customer(id int primary key, name text);
create table orders(id int primary key, customer int, item text);
insert into customer values (1, 'ada'), (2, 'bob');
insert into orders values (10, 2, 'pen');
select c.id, count(o.*), count(o) from customer c left join orders o on o.customer = c.id group by c.id order by 1;
select to_jsonb(o), row_to_json(o) from customer c left join orders o on o.customer = c.id order by c.id;
select c.id, json_agg(o) from customer c left join orders o on o.customer = c.id group by c.id order by 1;
select (o).item, o is null, o is not null from customer c left join orders o on o.customer = c.id order by c.id;
select c, o from orders o right join customer c on o.customer = c.id order by c.id;
select coalesce(row_to_json(o)::text, 'none') from customer c left join lateral (select * from orders where customer = c.id) o on true order by c.id;
-- Texts.
create table coded(code char(3) primary key, name varchar(3));
insert into coded values ('a', 'a  ');
prepare find (varchar) as select count(*) from coded where code = $1;
execute find ('a  ');
select 'a'::char(3) = 'a  '::varchar, 'a'::char(3) = 'a  '::text, code = name from coded;
select e'\xc3\xa4', E'\303\244\n' = e'ä\n', '\xc3\xa4';
select hashtext('key'), hashtext(''), hashtext('a longer text than twelve bytes'), hashtextextended('key', 0), hashtextextended('key', 42), hashtextextended('', 7);
select pg_try_advisory_xact_lock(hashtext('key'));
set timezone = 'Europe/Berlin';
select to_char(timestamptz '2026-01-01 12:00+00', 'YYYY-MM-DD"T"HH24:MI:SSTZH:TZM'), to_char(timestamp '2026-01-01 12:00', 'TZH TZM OF');
select to_char(timestamp '2026-01-01 12:00:00.256', 'SS.FF1 FF2 FF3 FF4 FF5 FF6'), to_char(timestamp '2026-01-01', 'A.D. a.d. AD'), to_char(timestamp 'infinity', 'YYYY'), to_char(date '-infinity', 'YYYY');
reset timezone;
-- Enums and programs.
create type mood as enum ('sad', 'ok', 'happy');
select enum_range(null::mood), enum_first(null::mood), enum_last('sad'::mood), enum_range('ok'::mood, null), enum_range(null, 'ok'::mood);
create table steps(n int, depth int);
create function count_down(n int) returns text language plpgsql as $$
declare steps text := '';
begin
  for i in reverse n..1 loop steps := steps || i; end loop;
  for i in 1..n loop steps := steps || i; end loop;
  return steps;
end $$;
select count_down(3);
select pg_sleep(0.001), n from generate_series(1, 2) n;
do $$ begin perform pg_sleep(0.001); insert into steps values (-1, 0); perform pg_sleep(0.002); end $$;
delete from steps returning n;
create function note() returns trigger language plpgsql as $$
begin
  new.depth := pg_trigger_depth();
  if new.n > 0 then insert into steps values (new.n - 1, 0); end if;
  return new;
end $$;
create trigger note before insert on steps for each row execute function note();
insert into steps values (2, 0);
select * from steps order by n;
select pg_trigger_depth();
-- COPY.
create table loaded(a text, b text);
copy loaded from stdin;
\xc3\xa4	\303\244
a\x4	\q\\
\.
select a, b, length(a) from loaded;
truncate loaded;
copy loaded from stdin (format csv, escape '\');
"6\" pipe",c
"a\\b",d
"two
lines",e
\.
table loaded;
copy loaded from stdin;
a\000	c
\.
-- Elements of documents.
select '[1, 2, [3, 4], {"a": 1, "b": 2}]'::jsonb @> w from (values ('[2, 1]'::jsonb), ('[[4]]'), ('[[5]]'), ('[{"b": 2}]'), ('[{"b": 3}]'), ('3'), ('1'), ('[]'), ('{}')) v(w);
select '{"a": [1, {"b": [2]}], "c": null}'::jsonb @> w from (values ('{"a": [{"b": [2]}]}'::jsonb), ('{"a": [{"b": [3]}]}'), ('{"c": null}'), ('{"d": null}'), ('{"a": []}')) v(w);
select '["a", "b", 1]'::jsonb ?| array['c', 'b'], '["a", "b", 1]'::jsonb ?& array['a', '1'], '{"a": 1}'::jsonb ?| array['c', 'a'], '"a"'::jsonb ?& array['a'];
