-- Needs feature level 7.
-- Answered by PostgreSQL 18.
create table events (id uuid default uuidv7(), n int, twice int generated always as (n * 2) virtual, half int generated always as (n / 2), constraint has_n not null n);
insert into events (n) select generate_series(1, 50);
select count(distinct id), array_agg(n order by id) = array_agg(n order by n), sum(twice), sum(half), min(uuid_extract_version(id)) from events;
select uuid_extract_timestamp(uuidv7(interval '-1 day')) < now() - interval '23 hours', uuid_extract_version(uuidv4());
select uuid_extract_timestamp('017f22e2-79b0-7cc3-98c4-dc0c0c07398f') = '2022-02-22 19:22:22+00';
