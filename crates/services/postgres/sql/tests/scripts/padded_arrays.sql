-- An array of `char(n)` keeps the blanks of its elements.
select array['a'::char(3), 'bc'::char(3)], array[array['a'::char(2)]], array['a'::char(3)] = '{a}';
