-- Functions over texts with edge cases: negative counts, empty texts, letters of several bytes.
select length(''), length('naïve'), char_length('日本語'), octet_length('日本語'), bit_length('ab');
select substring('abcdef', 3), substring('abcdef', -1, 4), substring('abcdef', 0), substring('abc', 10);
select substring('abcdef' for 2), substring('日本語' from 2 for 1), substring('abc' from 2 for 0);
select substring('abc', 2, -1);
select left('abc', 0), left('abc', 10), left('abc', -5), right('abc', 0), right('日本語', 1);
select lpad('abc', 6), lpad('abc', 6, '12345'), lpad('abc', 0), lpad('abc', -1), lpad('a', 3, '');
select rpad('abc', 6, '.') || '|', rpad('日', 3, '本'), repeat('ab', 0), repeat('ab', -1);
select btrim('  both  ') || '|', ltrim('zzytest', 'xyz'), rtrim('testxxzx', 'xyz'), trim('' from ' a ');
select trim(trailing '.' from 'end...'), trim(both from '  x  '), trim(E'\t a') = E'\t a';
select position('' in 'abc'), position('c' in 'abc'), strpos('', 'a'), strpos('ababab', 'ba');
select replace('aaa', 'aa', 'b'), replace('abc', '', 'x'), replace('abc', 'b', '');
select translate('abcabc', 'abc', 'xy'), translate('abc', '', 'x'), reverse('日本語'), reverse('');
select split_part('a||b||c', '||', 3), split_part('abc', '', 1), split_part('a,b,c', ',', -2);
select split_part('a,b', ',', 0);
select overlay('Txxxxas' placing 'hom' from 2 for 4), overlay('abcdef' placing 'X' from 3);
select chr(65), chr(8364), ascii('€'), ascii('');
select chr(0);
select concat('a', null, 'b', 3, true, 1.50), concat(null), concat_ws(',', null, 'a', '', null);
select concat_ws(null, 'a', 'b'), 'a' || null, null || 'b', 'n' || 42, 42 || 'n';
select format('%s %s', 'a', 1), format('%2$s %1$s', 'a', 'b'), format('%%'), format('%s', null);
select format('[%5s] [%-5s]', 'ab', 'cd'), format('%I = %L', 'Some Col', 'it''s'), format('%L', null);
select format('%s %s', 'only one');
select format('%I', null);
select format('%x', 1);
select quote_literal('a\b'), quote_literal(null), quote_nullable('x'), quote_ident('select');
select quote_ident('lower_case1'), quote_ident('1abc'), quote_ident('a"b'), quote_ident('');
select to_hex(255), to_hex(-1), to_hex(0), to_hex(4294967296);
select md5(''), md5('quorate'), encode('quorate', 'base64'), encode('\x00ff', 'escape');
select decode('cXVvcmF0ZQ==', 'base64'), decode('00ff', 'hex'), convert_from('\xe282ac', 'UTF8');
select decode('0g', 'hex');
select decode('abc', 'hex');
select convert_to('€', 'UTF8'), encode(convert_to('€', 'UTF8'), 'hex');
select starts_with('prefix', 'pre'), starts_with('prefix', ''), 'prefix' ^@ 'fix';
-- Texts without a limit, with one, and padded.
select 'abc  '::varchar(4) || '|', 'abcdef'::varchar(3), 'ab'::char(4) || '|', 'ab'::char(4)::text || '|';
select 'ab  '::char(4) = 'ab', 'ab  '::varchar = 'ab', length('ab  '::char(4)), 'a'::char;
create table label(code char(3), name varchar(5));
insert into label values ('ab', 'short');
insert into label values ('abcd', 'x');
insert into label values ('x', 'longer');
insert into label values ('x    ', 'trail     ');
select count(*) from label where code = 'ab';
select count(*) from label where code = 'ab   ';
select count(*) from label where name like 'trail%';
drop table label;
-- LIKE and its escapes.
select 'abc' like 'abc', 'abc' like 'a', 'abc' like '%', '' like '%', '' like '_', 'a' like '_%';
select 'a_c' like 'a\_c', 'abc' like 'a\_c', '100%' like '%\%', 'a%b' like 'a!%b' escape '!';
select 'aXbXc' like 'a%X%c', 'aaab' like '%ab', 'abab' like '%ab%ab%', 'ab' like '%ab%ab%';
select 'abc' like 'ab\';
select 'a' like 'a' escape 'xx';
select null like 'a', 'a' like null;
-- Regular expressions.
select 'abc' ~ 'b', 'abc' ~ '^b', 'abc' !~ 'd', 'ABC' ~* 'b', 'ABC' !~* 'b', 'a.c' ~ 'a\.c', '' ~ '';
select 'foo1' ~ '\d', 'a b' ~ '\s', 'word here' ~ '\mhere\M', 'x' ~ '[[:alpha:]]', '5' ~ '^[^a-z]$';
select regexp_replace('a1b22c333', '\d+', '#'), regexp_replace('a1b22c333', '\d+', '#', 'g');
select regexp_replace('Hello World', '(\w+) (\w+)', '\2, \1'), regexp_replace('abc', 'B', 'x', 'i');
select regexp_replace('aaa', 'a', 'b', 2), regexp_replace('aaa', 'a', 'b', 1, 2), regexp_replace('abc', '', '-', 'g');
select regexp_match('2026-03-05', '(\d+)-(\d+)'), regexp_match('abc', 'x'), regexp_match('abc', 'b');
select regexp_matches('a1b2', '([a-z])(\d)', 'g');
select regexp_split_to_array('one, two,three', ',\s*'), regexp_split_to_table('a-b-c', '-');
select regexp_count('banana', 'an'), regexp_like('Banana', 'BAN', 'i'), regexp_instr('banana', 'n', 4);
select regexp_substr('order 66 of 99', '\d+', 1, 2), regexp_substr('abc', 'x');
select substring('price: 42 EUR' from '\d+'), substring('key=value' from '=(.*)$');
select 'abc' similar to 'abc', 'abc' similar to 'a', 'abc' similar to '(b|a)%', 'a1' similar to '[a-z][0-9]';
-- Comparison by bytes.
select 'a' < 'b', 'B' < 'a', 'a' < 'ab', '10' < '9', 'é' > 'z', '' < ' ';
select x from (values ('b'), ('A'), ('a'), ('B'), (''), ('é'), ('1')) t(x) order by x;
select max(x), min(x) from (values ('b'), ('A'), ('a'), ('B')) t(x);
-- From texts to lists and back.
select string_to_array('a,b,c', ','), string_to_array('', ','), string_to_array('a,,c', ',', '');
select string_to_array('abc', null), string_to_array('abc', ''), string_to_table('x y z', ' ');
select array_to_string(array['a', null, 'c'], '-'), array_to_string(array[1, null], ',', 'none');
select string_agg(x, ', ' order by x), string_agg(x, '') from (values ('b'), (null), ('a')) t(x) where x < 'b' or x is null;
-- Bytes.
select '\x'::bytea, 'a\\b\000c'::bytea, E'\\x41'::bytea, length('\x00ff00'::bytea);
select get_byte('\x1234'::bytea, 1), set_byte('\x1234'::bytea, 0, 255), substring('\x123456'::bytea from 2 for 1);
select '\x12'::bytea < '\x1200'::bytea, '\x12'::bytea || '\x34', position('\x34'::bytea in '\x1234'::bytea);
select '\x1'::bytea;
select '\xzz'::bytea;
select get_byte('\x12'::bytea, 5);
select sha256('quorate'), md5('\x00'::bytea);
-- Ways to write a text.
select 'two '
    'parts';
select E'tab\there', E'new\nline', E'\x41\102\u0043', 'no\tescape', $$a'b$$, $q$ $$ $q$, U&'d\0061t\+000061';
select E'\'quoted\'', 'it''s', '' = '', ' ' = '';
-- A char(n) has its blanks, though they do not count as characters.
select octet_length('a '::char(5)), octet_length('é'::char(3)), length('a'::char(5)), octet_length('a'::char);
select $1;
