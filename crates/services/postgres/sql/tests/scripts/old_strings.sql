select length('a\\b');
set standard_conforming_strings = off;
set escape_string_warning = off;
select length('a\\b'), 'it\'s', 'it''s', $$a\b$$, E'\t' = '\t';
create table t (a text);
insert into t values ('x\ny');
select length(a) from t;
set standard_conforming_strings = on;
select length('a\\b');
