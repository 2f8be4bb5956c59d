-- returns 1, reads at most 1
select * from posts where id = 4242;
-- returns 2, reads at most 3
select * from posts where id in (1, 2, 9999);
-- returns 19, reads at most 60
select * from comments where post in (1, 21, 41, 61, 81);
-- returns 20, reads at most 20
select * from posts order by id desc limit 20;
-- returns 20, reads at most 110
select * from posts where id > 1000 order by id limit 20;
-- returns 20, reads at most 320
select * from posts where state = 'live' order by at desc, id desc limit 20 offset 20;
-- returns 20, reads at most 140
select * from posts where (at, id) > ('2024-01-02 00:00+00', 5) order by at, id limit 20;
-- returns 20, reads at most 140
select * from posts where (at, id) < ('2024-01-02 00:00+00', 5) order by at desc, id desc limit 20;
-- returns 5, reads at most 20
select * from posts where author = 42 order by at desc limit 10;
-- returns 7, reads at most 130
select * from posts order by author desc, score limit 7;
-- returns 20, reads at most 120
select p.id, u.email from posts p left join users u on u.id = p.author order by p.id desc limit 20;
-- returns 1, reads at most 40
select min(at), max(id) from posts;
-- returns 1, reads at most 30
select max(at) from posts where author = 42;
-- returns 1, reads at most 30
select 1 from posts where state = 'draft' limit 1;
-- returns 6, reads at most 20
select id from posts where id = 5 or author = 77;
-- returns 11, reads at most 40
select id from users where email like 'u42%';
-- returns 20, reads at most 100
select id from posts where author in (select id from users where team = 7);
-- returns 5, reads at most 50
select id from posts p where exists (select from users u where u.id = p.author and u.email = 'u42');
-- returns 20, reads at most 100
select c.id from comments c join posts p on p.id = c.post join users u on u.id = p.author where u.email = 'u42';
-- returns 1, reads at most 40
select c.id from comments c right join posts p on p.id = c.post where c.id = 9;
-- returns 4, reads at most 100
select u.id, (select count(*) from posts p where p.author = u.id) from users u where team = 7;
-- returns 4, reads at most 100
select u.id, count(p.id) from users u left join posts p on p.author = u.id where u.team = 7 group by u.id;
-- returns 12, reads at most 100
select u.id, p.id from users u, lateral (select id from posts where author = u.id order by at desc limit 3) p where team = 7;
-- returns 6, reads at most 40
select id from (select id, author, rank() over (partition by author order by at desc) r from posts) x where author in (3, 4) and r <= 3;
-- returns 1, reads at most 50
select n from users u join (select author, count(*) n from posts group by author) p on p.author = u.id where email = 'u9';
-- returns 2, reads at most 2
with all_ids as (select id from posts union all select id from comments) select * from all_ids where id = 7;
-- returns 1, reads at most 70
select id from jobs where state = 'new' order by priority desc, due, id limit 1 for update skip locked;
-- returns 3, reads at most 10
update posts p set score = v.score from (values (5, 1), (6, 2)) v (id, score) where p.id = v.id returning p.id;
-- returns 21, reads at most 120
delete from comments where post in (select id from posts where author = 42) returning id;
-- returns 5, reads at most 10
select * from visits order by id desc limit 5;
-- returns 10, reads at most 5000
select id from posts order by score desc, id limit 10;
-- returns 1, reads at most 5000
select count(*) from posts;
-- returns 2, reads at most 80
update jobs set state = 'done' where id in (select id from jobs where state = 'new' order by priority desc, due limit 1 for update skip locked) returning id;
-- returns 5, reads at most 200
select u.id, u.email, count(p.id) from users u left join posts p on p.author = u.id group by u.id order by u.id desc limit 5;
-- returns 3, reads at most 1100
select id, (select count(*) from posts p where p.author = u.id) from users u order by lower(email) limit 3;
-- returns 4, reads at most 150
select u.id, p.title from users u left join posts p on p.id = (select max(id) from posts where author = u.id) where team = 7;
-- returns 0, reads at most 0
select * from posts where 1 = 0 order by score;
-- returns 0, reads at most 0
select * from posts order by score limit 0;
-- returns 1, reads at most 1
select * from posts where 5 is null or id = 5;
-- returns 5, reads at most 20
select * from posts where not (id > 5);
-- returns 1, reads at most 1
select * from posts where (id = 5) = true;
-- returns 10, reads at most 20
select id from posts union all select id from comments order by 1 desc limit 10;
-- returns 10, reads at most 130
select * from (select id, at from posts where author = 5 union select id, at from posts) x order by at limit 10;
-- returns 20, reads at most 110
select *, row_number() over (order by id), sum(score) over (order by id) from posts order by id limit 20;
-- returns 10, reads at most 130
select id, count(*) over (partition by author) from posts order by author desc limit 10;
-- returns 10, reads at most 300
select author, count(*) from posts group by author limit 10;
-- returns 20, reads at most 20
select p.id from posts p left join users u on u.id = p.author order by p.id limit 20;
-- returns 5, reads at most 30
select u.id from users u left join posts p on p.author = u.id where u.id = 42;
