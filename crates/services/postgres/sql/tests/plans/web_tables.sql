create table users (id int primary key, email text not null unique, team int not null);
create index on users (team);
create table posts (id int primary key, author int not null, at timestamptz not null,
                    state text not null, score int, title text);
create index on posts (author, at);
create index on posts (at, id);
create table comments (id int primary key, post int not null, author int not null, body text);
create index on comments (post);
create table jobs (id int primary key, state text not null, priority int not null,
                   due timestamptz not null);
create index on jobs (priority desc, due, id) where state = 'new';
create table visits (id int primary key, page int) partition by hash (id);
create table visits_0 partition of visits for values with (modulus 2, remainder 0);
create table visits_1 partition of visits for values with (modulus 2, remainder 1);
insert into users select g, 'u' || g, g / 4 from generate_series(1, 1000) g;
insert into posts select g, 1 + g % 1000, '2024-01-01 00:00+00'::timestamptz + g * interval '1 min',
    case when g % 9 = 0 then 'draft' else 'live' end, g % 997, 't' || g from generate_series(1, 5000) g;
insert into comments select g, 1 + g / 4 * 10, 1 + g * 7 % 1000, 'c' || g from generate_series(1, 2000) g;
insert into jobs select g, case when g % 2 = 0 then 'new' else 'done' end, g % 5,
    '2024-01-01 00:00+00'::timestamptz + g * interval '1 min' from generate_series(1, 2000) g;
insert into visits select g, g % 7 from generate_series(1, 2000) g;
