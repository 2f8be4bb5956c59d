-- Regular expressions, texts that templates make and read, and bytes.
create table log(id int primary key, line text);
insert into log values (1, '2026-03-05 ERROR disk full (code 28)'), (2, '2026-03-06 info started'), (3, 'garbage'), (4, null);
select id, line ~ 'ERROR|error', line ~* 'INFO', line !~ '^\d{4}' from log order by id;
select id, regexp_match(line, '^(\d+)-(\d+)-(\d+) (\w+)') from log order by id;
select id, substring(line from 'code (\d+)') as code from log where line like '%code%';
select regexp_replace(line, '(\d{4})-(\d\d)-(\d\d)', '\3.\2.\1') from log where id < 3 order by id;
select id, regexp_matches(line, '[aeiou]{2}', 'g') from log order by id;
select regexp_matches('a1b2', '(\w)(\d)'), regexp_matches('aBc', 'B', 'i'), regexp_matches('none', 'x');
select word, count(*) from log, regexp_split_to_table(line, '\W+') word where id = 1 group by word order by word limit 3;
select regexp_replace('aaa', 'a', 'x', 1, 3), regexp_replace('aXbX', 'x', '-', 1, 0, 'i'), regexp_replace('a.b', '.', '$1&'), regexp_replace('ab', '(a)(b)', '[\&|\2\1]');
select regexp_replace('abc', 'b', 'x', 'z');
select regexp_count('ababab', 'ab', 2), regexp_count('ABab', 'ab', 1, 'i'), regexp_count('abc', ''), regexp_like('abc', 'B'), regexp_like('abc', 'B', 'i');
select regexp_instr('abcabc', 'c'), regexp_instr('abcabc', 'c', 4), regexp_instr('abcabc', 'c', 1, 2), regexp_instr('abcabc', 'bc', 1, 1, 1), regexp_instr('abc', 'x');
select regexp_substr('a1b22', '\d+'), regexp_substr('a1b22', '\d+', 3), regexp_substr('k=v; x=y', '(\w)=(\w)', 1, 2, '', 2);
select regexp_instr('abc', 'b', 0);
select regexp_substr('abc', 'b', 1, 0);
select regexp_match('abc', 'b', 'g');
select regexp_split_to_array('a1b2c', '\d'), regexp_split_to_array('abc', ''), regexp_split_to_array('aXb', 'x', 'i'), regexp_split_to_array('', ',');
-- Dates by templates.
select to_date('5/3/26', 'DD/MM/YY'), to_date('March 5, 2026', 'Month DD, YYYY'), to_date('2026-064', 'YYYY-DDD'), to_date('05-MAR-2026', 'DD-MON-YYYY'), to_date('2026', 'YYYY');
select to_timestamp('05.03.2026 1:45 PM', 'DD.MM.YYYY HH12:MI AM') at time zone current_setting('timezone'), to_timestamp('20260305134509', 'YYYYMMDDHH24MISS') at time zone current_setting('timezone');
select to_timestamp('2026-03-05 13:45:09.123', 'YYYY-MM-DD HH24:MI:SS.MS') at time zone current_setting('timezone'), to_timestamp('2026-03-05T13:45', 'YYYY-MM-DD"T"HH24:MI') at time zone current_setting('timezone');
select to_date('2026-02-30', 'YYYY-MM-DD');
select to_date('soon', 'YYYY-MM-DD');
select to_char(d, 'FMDD.FMMM.YY'), to_char(d, 'Day, DD. Month YYYY'), to_char(d, 'FMDay, FMDDth FMMonth'), to_char(d, 'IYYY"-W"IW-ID'), to_char(d, 'Q. "quarter"') from (values (date '2026-01-01'), ('2024-12-31'), ('2026-03-22')) t(d) order by d;
select to_char(t, 'HH:MI:SS AM'), to_char(t, 'HH24:MI:SS.US'), to_char(t, 'HH12 a.m.'), to_char(t, 'SSSS') from (values (timestamp '2026-01-01 00:05:09'), ('2026-01-01 12:00'), ('2026-01-01 23:59:59.5')) t(t) order by t;
select to_char(interval '3 days 4 hours 5 minutes', 'DD HH24:MI'), to_char(interval '100 hours', 'HH24'), to_char(null::timestamp, 'YYYY'), to_char(timestamp '2026-01-01', '');
select to_char(date '0044-03-15 BC', 'YYYY BC'), to_char(date '2026-12-01', 'RM rm'), to_char(date '2026-11-11', 'DDth DDTH'), to_char(date '2026-11-21', 'DDth');
-- Bytes.
select encode('\x00ff5c41'::bytea, 'escape'), decode('a\\b\101', 'escape'), encode(decode('YWJj', 'base64'), 'hex'), encode('', 'base64') = '';
select encode(repeat('x', 60)::bytea, 'base64');
select decode('x', 'rot13');
select sha256(''), encode(sha256('abc'), 'hex'), encode(sha256(repeat('a', 119)::bytea), 'hex') = encode(sha256(repeat('a', 119)::bytea), 'hex');
select substring('\x01020304'::bytea, 2), substring('\x01020304'::bytea, 2, 2), substring('\x0102'::bytea, -1, 3), set_byte('\x0000'::bytea, 1, 300);
select get_byte('\x01', 1);
-- Texts that are built.
select format('%-10s|%5s|%s', 'left', 'right', null), format('%1$s %1$L %2$I', 'a''b', 'Mixed'), format('%%%s%%', 5), format('no arguments');
select format('%s');
select format('%y', 1);
select to_hex(16::bigint), to_hex(-1::bigint), to_hex(-255), chr(955), ascii('λ');
select substring('foobar' from 'foo|foobar'), regexp_replace('12 days left', '(d|days)', 'x'), regexp_match('abab', '(a|ab)+');
select 'abab' ~ '(ab)\1', 'foobar' ~ 'foo(?!x)', regexp_replace('price 12', '\d+(?=$)', '<\&>'), 'a|b' ~ '[|]';
select regexp_matches('one two', '(?<!o)n|t(?=w)', 'g');
select regexp_replace('aaa', 'a|aa', 'b', 'g'), regexp_replace('$1 x', 'x', '$1'), regexp_split_to_array('a, b;c', ', |,|;');
-- A wildcard takes no quantifier.
select 'a' similar to '%%*%';
select 'a' similar to p from (values ('%+%')) t (p);
select 'a+' similar to '%\+' a, '+' similar to '[%+]' b, '%%' similar to '\%*' c;
