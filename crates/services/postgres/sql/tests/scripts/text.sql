-- Functions over texts.
select lower('ABC'), upper('abc'), initcap('hello wORLD x'), length('héllo'), octet_length('héllo'), reverse('abc');
select substring('hello' from 2 for 3), substring('hello', 2), substr('hello', 0, 3), substring('hello' from 'l+'), left('hello', 2), left('hello', -2), right('hello', 2), right('hello', -2);
select trim('  a  '), trim(both 'x' from 'xxaxx'), trim(leading 'x' from 'xxaxx'), ltrim('  a'), rtrim('a  '), btrim('xyaxy', 'xy');
select lpad('5', 3, '0'), rpad('ab', 5, 'xy'), lpad('hello', 2), repeat('ab', 3), replace('banana', 'an', 'x'), translate('12345', '143', 'ax');
select position('l' in 'hello'), strpos('hello', 'z'), split_part('a,b,c', ',', 2), split_part('a,b,c', ',', -1), split_part('a', ',', 5);
select concat('a', null, 1, true), concat_ws('-', 'a', null, 'b'), format('%s is %L and %I', 'x', 'it''s', 'My Col'), 'a' || chr(66), ascii('A');
select md5('hello'), encode('abc'::bytea, 'hex'), encode('abc'::bytea, 'base64'), decode('616263', 'hex'), to_hex(255);
select regexp_replace('foobar', 'o', 'x'), regexp_replace('foobar', 'o', 'x', 'g'), regexp_replace('John Smith', '(\w+) (\w+)', '\2 \1'), regexp_match('foobar', 'o(b)a'), regexp_split_to_array('a b  c', '\s+');
select string_to_array('a,b,,c', ','), string_to_array('abc', null), array_to_string(array[1, null, 3], ','), array_to_string(array[1, null, 3], ',', '*');
select quote_ident('My Table'), quote_ident('abc'), quote_literal('it''s'), quote_nullable(null), overlay('hello' placing 'XX' from 2 for 3);
select 'a\nb', E'a\nb', U&'\0041', 'it''s', $$dollar 'quoted'$$, $tag$x$tag$;
select 'abc' collate "C" < 'abd', starts_with('hello', 'he'), 'hello' ^@ 'he';
select '\xdeadbeef'::bytea, 'abc'::bytea, length('\x0011'::bytea), '\x01'::bytea || '\x02'::bytea;
select string_agg(x, ',' order by x desc), string_agg(distinct x, '|') from (values ('b'), ('a'), ('b')) t(x);
select 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid, 'A0EEBC999C0B4EF8BB6D6BB9BD380A11'::uuid;
select 'x'::uuid;
select length(gen_random_uuid()::text);
