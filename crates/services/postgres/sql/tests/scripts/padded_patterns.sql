-- Patterns see the blanks that fill up a char(n).
create table codes (c char(4), v varchar(4));
insert into codes values ('ab', 'ab');
select c like 'ab', c like 'ab  ', c like 'ab__', c like '%b', c like 'ab%', c not like 'ab', c like 'ab! _' escape '!' from codes;
select c ilike 'AB', c ilike 'AB__', c ~ 'b$', c ~ 'b  $', c ~* 'B$', c !~ 'b$', c !~* 'B +$' from codes;
select c similar to 'ab', c similar to 'ab *', c not similar to 'a_' from codes;
select c like any (array['ab', 'x']), c like any (array['ab__']), c ~ all (array['b ', 'a']) from codes;
select c::text like 'ab', v like 'ab', 'ab' like c, c like c, c = 'ab', lower(c) like 'ab', regexp_like(c, 'b$') from codes;
select 'ä'::char(3) like '___', null::char(3) like '%', 'ab' like 'ab', 'ab'::name like 'ab';
select x like 'ab  ' from (select c from codes) s (x);
create index on codes (c);
select count(*) from codes where c like 'ab %';
create table checked (c char(3) check (c like '__ '));
insert into checked values ('ab');
insert into checked values ('abc');
