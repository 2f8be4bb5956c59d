-- With ORDER BY, set-returning functions run after DISTINCT ON, unless a key needs one.
create table posts (id int primary key, author text, tags text[]);
insert into posts values (1, 'a', '{x}'), (2, 'a', '{y,z}'), (3, 'b', '{x,y}'), (4, 'b', '{}'), (5, 'c', '{z,x,y}');
select distinct on (author) author, id, unnest(tags) from posts order by author, id desc;
select distinct on (author) upper(unnest(tags)) || id as tag from posts order by author desc, id;
select distinct on (1) upper(author), unnest(tags), generate_series(1, 2) from posts order by 1, id limit 4 offset 1;
select distinct on (count(*)) count(*), unnest(array_agg(id order by id)) from posts group by author order by count(*), author;
select distinct on (author) author, row_number() over (order by id), unnest(tags) from posts order by author, 2 desc;
select * from (select distinct on (author) id, unnest(tags) tag from posts order by author, id desc) p where tag = 'x';
select id, array(select distinct on (author) unnest(tags) || p.id from posts where author = p.author order by author, id) from posts p order by 1;
create sequence numbers;
select distinct on (1) nextval('numbers'), generate_series(1, 2) from posts order by 1;
select distinct on (author) author, unnest(tags) tag from posts order by author, tag desc;
select distinct on (tag) unnest(tags) tag, id from posts order by tag, id;
select count(*) from (select distinct on (author) unnest(tags) from posts) p;
select distinct author, unnest(tags) from posts order by 1, 2;
select distinct on (author) unnest(tags) from posts order by id;
-- Window functions run before them.
select id, generate_series(1, count(*) over (partition by author)) from posts order by 1, 2;
