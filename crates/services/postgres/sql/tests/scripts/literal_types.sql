-- A text beside a value gets the value's type, but neither its length nor its scale.
create table x (a int, b text, c char(3), d varchar(3), n numeric(5, 2));
insert into x values (1, 'b', 'ab', 'cd', 1.25);
select c = 'abcdef', d = 'abcdef', c < 'abcdef', d in ('abcdef', 'cd') from x;
select coalesce(d, 'long literal'), case when a = 2 then d else 'long literal' end from x;
select greatest(d, 'long'), nullif(c, 'abcdef'), coalesce(null, n, '1.2345') from x;
select case when a = 2 then n else '1.2345' end, n in ('1.254', '1.25') from x;
select d from x union all select 'long literal' order by 1;

create table y (
  a int,
  g text generated always as (a || 'x') stored,
  h text generated always as ('#' || a) stored,
  i numeric default (1 || '2')::numeric,
  check (a || 'q' <> '5q')
);
insert into y (a) values (1) returning *;
insert into y (a) values (5);
create index on x ((a || 'z'));
select a from x where a || 'z' = '1z';
create view xv as select a || 'k' as k from x;
select * from xv;
