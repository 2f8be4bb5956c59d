-- feed of busy authors
select * from posts where author in (select author from follows where reader = 1)
    order by id desc limit 20;
-- feed of quiet authors
select * from posts where author in (select author from follows where reader = 2)
    order by id desc limit 20;
-- joined feed of busy authors
select p.* from posts p join follows using (author) where reader = 1 order by p.id desc limit 20;
-- joined feed of busy authors by time
select p.* from posts p join follows using (author) where reader = 1 order by p.at desc limit 20;
-- joined feed of quiet authors by time
select p.* from posts p join follows using (author) where reader = 2 order by p.at desc limit 20;
-- join through a popular key
select count(*) from authors a join posts p on p.author = a.id join tags t on t.author = p.author
    join topics o on o.id = t.topic where o.word = 'w1517' and a.name like '%e 4777';
-- page of a join
select p.* from posts p join authors a on a.id = p.author
    where p.reply_to is null and a.suspended_at is null and p.id < 40000
    order by p.id desc limit 20;
-- one day of 12 partitions
select * from young where device = 7 and at >= '2025-01-05' and at < '2025-01-06'
    order by at desc limit 10;
-- one day of 730 partitions
select * from old where device = 7 and at >= '2025-01-05' and at < '2025-01-06'
    order by at desc limit 10;
-- overlapping ranges
select id from visits where during && tstzrange('2026-01-01 05:00', '2026-01-01 05:10');
-- nearest points
select id from visits order by place <-> point(50, 50) limit 10;
