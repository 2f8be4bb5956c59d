-- Skewed tables: the key of rank r has rows in proportion to 1 / r, and the ranks are spread over
-- the numbers. Takes the variables `posts` and `days`.
create function popular(keys int, draw bigint) returns int immutable
    return (floor(power(keys, draw % 10007 / 10007.0::float8))::int * 617 + 900) % 5003;

create table authors (id int primary key, name text, suspended_at timestamp);
insert into authors select g, 'name ' || g from generate_series(0, 5002) g;
create table posts (
    id int primary key, author int not null, at timestamptz not null, reply_to int, body text);
insert into posts
    select g, popular(5000, g * 7919::bigint), '2026-01-01'::timestamptz + g * interval '1 min',
        case when g % 3 = 0 then g - 1 end, 'post ' || g
    from generate_series(1, :posts) g;
create index on posts (author, id);
create index on posts (at);
create index on posts (reply_to);

-- Reader 1 follows busy authors among others, and reader 2 only quiet ones.
create table follows (reader int, author int, primary key (reader, author));
insert into follows
    select 1, popular(5000, g * 27) from generate_series(0, 370) g
    union select 2, popular(5000, 9000 + g * 100) from generate_series(0, 9) g
    union select 3 + g / 20, popular(5000, g * 7919) from generate_series(0, 9999) g;

create table topics (id int primary key, word text);
insert into topics select g, 'w' || g from generate_series(0, 5002) g;
create table tags (id int primary key, author int, topic int);
insert into tags select g, popular(5000, g * 3571::bigint), popular(2000, g * 104729::bigint)
    from generate_series(1, :posts / 2) g;
create index on tags (author);
create index on tags (topic);

create table visits (id int primary key, during tstzrange, place point);
insert into visits
    select id, tstzrange(at, at + interval '10 min'),
        point(id * 7919::bigint % 10007 / 100.0, id * 3571::bigint % 10009 / 100.0)
    from posts;
create index on visits using gist (during);
create index on visits using gist (place);

create table young (device int, at timestamptz, value float8, primary key (device, at))
    partition by range (at);
create table old (like young including all) partition by range (at);
select format('create table %s_%s partition of %s for values from (%L) to (%L)',
        name, day, name, date '2025-01-01' + day, date '2025-01-02' + day)
    from (values ('young', 12), ('old', :days)) tables (name, days),
        generate_series(0, days - 1) day \gexec
insert into young select g % 10, '2025-01-01'::timestamptz + g * interval '1 hour', g
    from generate_series(1, 240) g;
insert into old table young;
