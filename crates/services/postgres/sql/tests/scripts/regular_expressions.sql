-- Escapes, brackets and braces.
select regexp_replace('task tasks', '\ytask\y', 'job', 'g') a, regexp_replace('cat dog', '\m', '<', 'g') b, regexp_replace('cat dog', '[[:>:]]', '>', 'g') c;
select regexp_replace('a[b]', '[][]', '', 'g') a, regexp_replace('Hi {{name}}', '{{name}}', 'Ann') b, '&' ~ '[a&&b]' c;
select 'a<b' ~ 'a\<b' a, '\m' ~ '^\\m$' b, 'a' ~ '\ba' c, '\' ~ '^\B$' d, 'aé' ~ '\141\u00e9' e, 'aa1' ~ '(a)\1[1]' f;
select '_' similar to '[[:digit:]_]' a, '%' similar to '[]%]' b;
-- Classes.
select regexp_replace('Zoë Müller!' collate "C.utf8", '[^[:alnum:] ]', '', 'g') a, '٣' collate "C.utf8" ~ '\d' b, E'\u00a0' collate "C.utf8" ~ '\s' c;
-- Flags.
select 'ab' ~ '***=a.' a, 'a b' ~ '(?x) a [ ] b # c' b, 'A' ~* '(?c)a' c, regexp_like(E'\n', '[^a]', 'n') d, regexp_like(E'\n', '.', 'ns') e;
-- The first quantifier decides between the longest and the shortest match.
select regexp_match('abc123', '(.*?)(\d+)') a, regexp_match('<a><b>', ' *<.*?>') b, regexp_match('ab', 'a?(?:ab)?') c, regexp_match('a', 'a(b){0}') d;
-- Empty matches, and a start within the text.
select regexp_replace('abc', 'b*', '-', 'g') a, regexp_split_to_array('a b', ' *') b, regexp_replace('a', 'a', '\0') c;
select regexp_count('aa', '^a', 2) a, regexp_instr('ab', '(?<=a)b', 2) b, regexp_count('a', '', 3) c, regexp_substr('ab', 'b', 1, 1, '', 1) d;
-- A lookbehind may have any length.
select regexp_replace('a:  b, c', '(?<=[:,]\s*)\w', '_', 'g') a, 'éé1' ~ '(?<=^é+)1' b, 'ab1' ~ '(?<!a\w?)1' c, substring('ké ok x', '(?<=\yk?é?\s+)\w+') d;
-- Without case, a letter matches its small and its capital form, and no other.
select t, t ~* 's' a, t ~* '[a-z]' b, t ~* '[^s]' c, t ~* 'ſ' d, t ~* 'σ' e, t ~* 'İ' f, t ~* '[à-ᾳ]' g, t ~* '***=K' h from unnest(array['s', 'S', 'ſ', U&'\212A', 'k', 'Σ', 'ς', 'i', 'İ', 'É', 'ᾼ'] collate "C.utf8") t;
select 'aA' ~* '^(a)\1$' a, 'aA' ~ '^(a)\1$' b, 'A.' ~* '(?q)a.' c, 'Ab' ~* '(?q)a.' d;
-- A pattern that backtracks takes the longest match too.
select substring('xab' from '(?<=x)(?:a|ab)'), regexp_replace('abcd abc', '(?=a)(ab|abcd|abc)', '<\1>', 'g'), substring('foobar' from '(?:f|foob)(?:oo)?\w{0,1}(?!z)'), regexp_match('aaaa', '(a|aa)\1');
select substring('Please contact customer support today or some other day.' from '(?<=Please )(?:\w+\s?)+');
