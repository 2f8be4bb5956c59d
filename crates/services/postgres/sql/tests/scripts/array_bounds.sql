-- The index behind an array's last one is an integer.
select '[2147483645:2147483645]={1}'::int[] || 2;
select '[2147483646:2147483646]={1}'::int[] || 2;
select '[2147483646:2147483646]={1}'::int[] || array[2, 3];
select array_cat('[2147483646:2147483646][1:1]={{1}}'::int[], array[2]);
select array[2] || '[2147483646:2147483646][1:1]={{1}}'::int[];
select array_append('[2147483646:2147483646]={1}'::int[], 2);
select array_fill(1, array[2], array[2147483647]);
create table lists (a int[]);
insert into lists values ('[2147483646:2147483646]={1}');
update lists set a[2147483647] = 2;
update lists set a[2147483647:2147483647] = '{2}';
do $$ declare a int[] := '[2147483643:2147483646]={1,2,3,4}'; begin a := a || 5; end $$;
