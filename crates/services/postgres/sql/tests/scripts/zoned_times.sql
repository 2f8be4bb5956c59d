-- Times of day with a zone.
set timezone = 'UTC';
select '12:00+02'::timetz, '12:00'::timetz, time with time zone '23:59:59.5-08:30', '12:00 PST'::timetz, timetz(2) '01:02:03.456+00';
select '12:00+02'::timetz < '12:00+01'::timetz, '12:00+02'::timetz = '10:00+00'::timetz, '12:00+02'::timetz::time, '12:00'::time::timetz, '2020-01-01 10:00+00'::timestamptz::timetz;
create table t (a timetz primary key, b time with time zone[]);
insert into t values ('10:00+02', '{12:00+01}'), ('09:00+00', null);
select * from t order by a;
select format_type('timetz'::regtype, -1), pg_typeof(a) from t limit 1;
select 'x'::timetz;
