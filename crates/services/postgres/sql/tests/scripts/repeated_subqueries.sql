-- Query builders repeat a subquery in each clause that uses its value.
create table posts (id int primary key, author int);
create table likes (id int primary key, post int, stars int);
insert into posts values (1, 1), (2, 1), (3, 2), (4, null);
insert into likes values (1, 1, 5), (2, 1, 3), (3, 3, 5);
select distinct (select max(stars) from likes where post = p.id) from posts p
    order by (select max(stars) from likes where post = p.id) desc;
select distinct (select stars + 1 from likes where id = p.id and stars > 3) from posts p
    order by (select stars + 1 from likes where id = p.id and stars > 3);
select distinct (select stars + 1 from likes where id = p.id and stars > 3) from posts p
    order by (select stars + 1 from likes where id = p.id and stars > 2);
select distinct on ((select count(*) from likes where post = p.id)) id from posts p
    order by (select count(*) from likes where post = p.id), id desc;
select exists (select from likes where post = p.id), count(*) from posts p
    group by exists (select from likes where post = p.id) order by 1;
select id in (select post from likes), sum(id) from posts
    group by id in (select post from likes) order by id in (select post from likes);
select id > all (select post from likes), count(*) from posts
    group by id > all (select post from likes) order by 1;
select array(select stars from likes where post = p.id order by 1), count(*) from posts p
    group by array(select stars from likes where post = p.id order by 1) order by 1;
select coalesce((select max(stars) from likes where post = p.id), 0) + 1, count(*),
        sum((select max(stars) from likes where post = p.id)),
        rank() over (order by (select max(stars) from likes where post = p.id))
    from posts p group by (select max(stars) from likes where post = p.id) order by 1;
select count(*) from posts p group by (select count(*) from likes where post = p.id)
    having (select count(*) from likes where post = p.id) < 2 order by 1;
select (select 1) x, (select 1) + 1 from posts group by rollup (x) order by 1;
-- One copy is computed before grouping, and one after it.
select id, (select count(*) from likes where post = p.id) + 1 from posts p
    group by (select count(*) from likes where post = p.id) + 2, id
    having (select count(*) from likes where post = p.id) > 0 order by 1;
select author, (select max(p.id)), (select max(p.id)) from posts p group by author order by 1;
select (select max(p.id)) from posts p group by (select max(p.id));
-- The same text means something else in another query, or with another operand.
select distinct (select id), (select distinct (select id) from likes where stars = 3),
        id in (select post from likes), author in (select post from likes)
    from posts order by 1;
create sequence numbers;
select distinct (select nextval('numbers')), (select nextval('numbers')) order by 1;
create view next_number as select nextval('numbers') n;
select distinct (select n from next_number), (select n from next_number);
select distinct (select random()) = (select random());
select distinct (select ''''), (select '''''') order by 1;
create view liked as select exists (select from likes where post = p.id), count(*) from posts p
    group by exists (select from likes where post = p.id);
alter table likes rename to votes;
select * from liked order by 1;
