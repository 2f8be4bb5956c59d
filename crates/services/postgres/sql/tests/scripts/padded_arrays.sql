-- An array of `char(n)` keeps the blanks of its elements.
select array['a'::char(3), 'bc'::char(3)], array[array['a'::char(2)]], array['a'::char(3)] = '{a}';
-- Aggregates that return their inputs keep the blanks.
create table short_codes (code char(4));
insert into short_codes values ('ab'), ('c');
select min(code), max(code), array_agg(code order by code), min(code) = 'ab' from short_codes;
select array(select code from short_codes order by code), octet_length(max(code)) from short_codes;
