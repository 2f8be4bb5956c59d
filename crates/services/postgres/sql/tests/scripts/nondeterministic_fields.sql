-- Needs feature level 7.
-- Answered by PostgreSQL 17.
create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create type person as (name text collate ci, code text);
create table visits (id int primary key, who person, name text collate ci);
insert into visits values (1, '(ann,a)', 'ann'), (2, '(ANN,a)', 'ANN'), (3, '(ann,A)', 'bob');
create index on visits (who);
select id from visits where who = '(Ann,a)'::person order by id;
select id from visits where who in ('(Ann,A)'::person, '(cy,a)'::person) order by id;
select count(*) from visits group by who order by 1;
select count(distinct who), count(distinct (name, 1)) from visits;
select count(*) from (select distinct who from visits) t;
select count(*) from (select distinct row(name, 1) from visits) t;
select count(*) from (select who from visits union select who from visits) t;
select count(*) from visits a join visits b on a.who = b.who;
