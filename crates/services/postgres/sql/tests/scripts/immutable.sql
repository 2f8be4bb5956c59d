-- Indexes, generated columns and partition keys mean the same in every session.
set timezone = 'UTC';
create type mood as enum ('sad', 'glad');
create table visits (id int primary key, at timestamptz, local timestamp, day date, name text, m mood, n int);
create index on visits ((at::date));
create index on visits (date(at));
create index on visits (date_trunc('day', at));
create index on visits (extract(year from at));
create index on visits ((at + interval '1 day'));
create index on visits (to_char(at, 'YYYY-MM'));
create index on visits ((local::timestamptz));
create index on visits ((day::text));
create index on visits ((name || at));
create index on visits (concat(name, day));
create index on visits ((name::date));
create index on visits ((m::text));
create index on visits (to_jsonb(at));
create index on visits ((n + random()));
create index on visits (id) where at > now();
create index on visits (id) where day < current_date;
create index on visits (id) where at > day;
create index on visits (id) where name = current_user;
alter table visits add created date generated always as (at::date) stored;
alter table visits add age interval generated always as (now() - at) stored;
create table by_day (at timestamptz) partition by range ((at::date));

-- Functions in SQL count as what they compute.
create function day_of(at timestamptz) returns date language sql as 'select at::date';
create function visitors(n int) returns bigint language sql as 'select count(*) + $1 from visits';
create function shout(text) returns text language sql as 'select upper($1)';
create index on visits (day_of(at));
create index on visits (visitors(n));
create index on visits (shout(name));

create index on visits (((at at time zone 'UTC')::date));
create index on visits ((local::date));
create index on visits ((n::text || name));
create index on visits (id) where m = 'glad';
alter table visits alter local type timestamptz;

-- A time without a zone is read when the index is made.
create table slots (id int, at timestamptz, gone timestamptz);
set timezone = 'Europe/Berlin';
create unique index recent on slots (id) where at >= '2026-03-02';
create unique index alive on slots (at, coalesce(gone, '1970-01-01'));
insert into slots values (1, '2026-03-01 23:30+00');
insert into slots values (1, '2026-03-05') on conflict (id) where at >= '2026-03-02' do nothing;
insert into slots values (2, '2026-03-01 23:30+00') on conflict (at, coalesce(gone, '1970-01-01')) do nothing;
select pg_get_indexdef('recent'::regclass);
set timezone = 'UTC';
insert into slots values (1, '2026-03-01 23:45+00');
select count(*) from slots where id = 1 and at >= '2026-03-01 23:00+00';
delete from slots;
insert into slots values (1, '2026-03-01 23:30+00');
set datestyle = 'ISO, DMY';
alter table visits add check (day >= '02/03/2026');
set datestyle = 'ISO, MDY';
insert into visits (id, day) values (1, '2026-02-10');
