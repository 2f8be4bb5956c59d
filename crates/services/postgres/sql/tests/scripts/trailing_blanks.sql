-- Needs feature level 8
-- A `char(n)` keeps its blanks wherever its type loses the length.
create table codes (id int primary key, short char(3), long char(6), free text, some_text varchar(8));
insert into codes values (1, 'a', 'bc', 'd ', 'e '), (2, null, 'a', 'a', 'a  '), (3, null, null, null, null);
create index on codes (short);
select id, coalesce(short, 'x'), coalesce(short, long), case when id = 1 then short else 'y ' end from codes order by id;
select id, coalesce(short, free), coalesce(free, short), coalesce(some_text, long), coalesce(short, some_text) from codes order by id;
select pg_typeof(coalesce(short, free)), pg_typeof(coalesce(some_text, long)), pg_typeof(coalesce(free, short)) from codes where id = 1;
select id, greatest(short, long), least(short, 'b'), nullif(short, 'z'), short::bpchar from codes order by id;
select short from codes where id = 1 union all select long from codes where id = 1 union all select 'z' order by 1;
select count(*) from (select short from codes union select long from codes) as both_sides;
select * from (values ('a'::char(2)), ('b'::char(4)), ('c')) as listed;
select id, lag(short) over (order by id), first_value(long) over (order by id) from codes order by id;
-- The blanks show in output, lengths of bytes, patterns and JSON, and nowhere else.
select octet_length(c), length(c), c || '|', concat(c, '|'), format('%s|', c), c::text, c::varchar, upper(c), c like 'a', c like 'a%', c ~ ' $', to_json(c), row(c)
  from (select coalesce(short, 'x') as c from codes where id = 1) as one;
select c = 'a', c = 'a '::text, c = 'a '::varchar, c < 'a!', c in ('a', 'b'), c = any ('{a,b}'), c::char(1), c::char(5), c::name, ('1'::char(3))::bpchar::int
  from (select coalesce(short, 'x') as c from codes where id = 1) as one;
select count(*), count(distinct coalesce(short, long)) from codes group by coalesce(short, long) order by 1;
select a.id, b.id from codes a join codes b on coalesce(a.short, 'x') = b.long order by 1;
select id from codes where short = 'a ' and short in ('a  ', 'b') and short = any (array['a '::bpchar]) and short between 'a ' and 'a';
select id, short in (free, 'a '), long in (free, some_text) from codes order by id;
-- Arrays.
select '{"a ",b}'::bpchar[], array['a'::char(2), 'b'::char(3)], array['a '::bpchar] = '{a}', ('{"a "}'::bpchar[])::text[], ('{a}'::char(3)[])::bpchar[];
select unnest(array[short, 'q']), (array[long])[1], array_append(array[short], 'r') from codes where id = 1;
select array_agg(coalesce(short, 'x') order by id), min(coalesce(long, 'x')), string_agg(coalesce(short, 'x'), '|' order by id), json_agg(short order by id) from codes;
-- Stored values.
create table kept as select id, coalesce(short, long, 'x') as code from codes;
alter table kept add column later bpchar default 'l ', add column several bpchar[] default '{"m "}';
create index on kept (code);
insert into kept values (4, 'a    ');
update kept set code = 'x ' where id = 3;
select * from kept order by id;
select code from kept where code = 'x';
create unique index on kept (code) where id > 2;
insert into kept values (5, 'x   ');
insert into codes (id, short, free, some_text) select 9, code, code, code from kept where id = 4;
select short, free, some_text, octet_length(free) from codes where id = 9;
alter table codes alter column long type bpchar;
select long from codes where id = 1;
-- Functions.
create function passed(code char) returns char language sql as 'select code';
create function assigned(code char) returns text language plpgsql as $$ declare own bpchar := code; fixed char(2) := code; begin return concat(own, '|', fixed, '|', own::text); end $$;
select passed(short), assigned(short) from codes where id = 1;
create procedure filled(inout code char(1)) language plpgsql as $$ begin code := 'y'; end $$;
do $$ declare own char(1); begin call filled(own); raise notice '%', own; end $$;
-- The type of ELSE counts first.
select case when id = 1 then short else free end, case when id = 1 then free else long end, case when id = 1 then short else some_text end from codes where id = 1;
select short::bpchar from codes group by short::bpchar having short::bpchar = 'a';
select n'abc ' = 'abc', n'abc ' || '|', n'abc ';
