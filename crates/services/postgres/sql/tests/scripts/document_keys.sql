-- Indexes find all documents, although the keys of documents are their texts.
create table d (id int primary key, v jsonb, n int, list jsonb[], a int[]);
create index on d (v, n);
create index on d ((v -> 'k') desc);
create index on d (list);
create index on d (a);
insert into d values (1, '9', 1, '{9}', '{1,2}'), (2, '10', 1, '{10}', '[0:1]={1,2}'), (3, '10.00', 1, '{10.0}', '{1,3}');
insert into d values (4, '"a1"', 1), (5, '{"k": 1.50, "l": 2}', 1), (6, '{"k": 1.5, "l": 2.0}', 2), (7, '100', 1), (8, '-1.0', 1);
select id from d where v > '9' order by id;
select id from d where v < '10' order by id;
select id from d where v between '9' and '100' order by id;
select id from d where v = '10.0' order by id;
select id from d where v = '10' and n = 1 order by id;
select id from d where v in ('10', '100', '-1', '"a1"') order by id;
select id from d where v = '{"k": 1.500, "l": 2}' order by id;
select id from d where v -> 'k' = '1.5' order by id;
select id from d where list > '{9}' order by id;
select id from d where list = '{10}' order by id;
select id from d where a < '{1,2}' order by id;
select id from d where a > '[0:1]={1,2}' order by id;

-- The entry follows a document that changes into an equal one.
create table u (v jsonb unique);
insert into u values ('1');
update u set v = '1.0';
delete from u;
insert into u values ('1');
