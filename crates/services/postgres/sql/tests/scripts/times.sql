-- Dates, times, intervals and zones, as calendars and reports use them.
set timezone = 'UTC';
-- Ways to write a date.
select '2026-03-05'::date, '20260305'::date, '2026.03.05'::date, '2026/3/5'::date, 'March 5, 2026'::date;
select '5 Mar 2026'::date, 'Mar-05-2026'::date, '2026-Mar-05'::date, '2026-064'::date, 'J2461105'::date;
select '2026-13-01'::date;
select '2026-02-29'::date;
select '2024-02-29'::date + 365, '2024-02-29'::date + interval '1 year';
select 'soon'::date;
select ''::date;
select '0044-03-15 BC'::date, '0001-01-01'::date - 1, '9999-12-31'::date + 1;
select '5874897-12-31'::date;
select 'infinity'::date, '-infinity'::date < '0001-01-01'::date, 'infinity'::date > '9999-12-31';
select isfinite('infinity'::date), isfinite('2026-01-01'::date), isfinite(interval '1 day');
-- Times of day.
select '13:45'::time, '1:45 pm'::time, '12:00 am'::time, '12:30 PM'::time, '134509'::time, '13:45:09.1234567'::time;
select '24:00'::time, '23:59:60'::time, '25:00'::time;
select '23:59:59.9999999'::time, '10:20'::time + interval '14 hours', '10:20'::time - '09:00'::time;
-- Timestamps.
select '2026-03-05 13:45'::timestamp, '2026-03-05T13:45:09Z'::timestamp, '2026-03-05 13:45:09.5+02'::timestamptz;
select '2026-03-05T13:45:09.123456789'::timestamp, '2026-03-05 24:00'::timestamp, '2026-03-05'::timestamp;
select '2026-03-05 13:45 Europe/Berlin'::timestamptz, '2026-07-05 13:45 America/New_York'::timestamptz;
select '2026-03-05 13:45 PST'::timestamptz, '2026-03-05 13:45 -0330'::timestamptz, '2026-03-05 13:45 UTC'::timestamptz;
select '2026-03-05 25:00'::timestamp;
select '2026-03-05 13:61'::timestamp;
select '2026-03-05 13:45 Nowhere/City'::timestamptz;
-- Differences and sums.
select '2026-03-05'::date - '2026-01-01'::date, '2026-03-05'::date - 10, 3 + '2026-03-05'::date;
select '2026-03-05 12:00'::timestamp - '2026-03-01 18:30'::timestamp, '2026-03-01'::timestamp - '2026-03-05 01:00'::timestamp;
select '2026-01-31'::date + interval '1 month', '2026-01-31'::timestamp + interval '1 month' + interval '1 month';
select '2026-03-31'::date - interval '1 month', '2028-02-29'::date - interval '1 year', '2026-12-31'::date + interval '2 months';
select '2026-03-05'::date + '10:30'::time, '2026-03-05'::date + interval '36 hours';
select '2026-03-05'::date + 1.5;
select '2026-03-05'::date + '2026-03-05'::date;
select date '2026-03-05' = timestamp '2026-03-05 00:00', date '2026-03-05' < timestamptz '2026-03-05 00:00:01';
select age('2026-03-05'::date, '2000-02-29'::date), age('2026-03-01'::timestamp, '2026-01-31'::timestamp), age('2026-01-01'::date, '2026-03-05'::date);
select ('2026-03-01'::date, '2026-03-10'::date) overlaps ('2026-03-09'::date, '2026-03-20'::date);
select ('2026-03-01'::date, '2026-03-10'::date) overlaps ('2026-03-10'::date, interval '3 days');
-- Parts.
select extract(year from d), extract(month from d), extract(day from d), extract(hour from d), extract(minute from d), extract(second from d)
    from (select '2026-03-05 13:45:09.25'::timestamp) t(d);
select extract(dow from d), extract(isodow from d), extract(doy from d), extract(week from d), extract(isoyear from d), extract(quarter from d)
    from (values ('2026-03-08'::date), ('2027-01-01'), ('2024-12-30')) t(d);
select extract(century from d), extract(decade from d), extract(millennium from d), extract(julian from d) from (select '2001-01-01'::date) t(d);
select extract(epoch from '2026-03-05 00:00:00.5'::timestamp), extract(epoch from '1969-12-31'::date), extract(epoch from interval '1 day 2 hours');
select extract(milliseconds from '13:45:09.25'::time), extract(microseconds from '13:45:09.25'::time), extract(epoch from '01:00'::time);
select date_part('hour', '2026-03-05 13:45'::timestamp), date_part('epoch', interval '90 seconds'), pg_typeof(date_part('year', now())), pg_typeof(extract(year from now()));
select extract(hour from '2026-03-05'::date);
select extract(fortnight from '2026-03-05'::date);
select extract(timezone from '2026-03-05 13:45+00'::timestamptz), extract(timezone_hour from '2026-03-05 13:45+00'::timestamptz);
select extract(year from i), extract(month from i), extract(day from i), extract(hour from i), extract(epoch from i) from (select interval '14 months 40 days 30 hours') t(i);
-- Truncation.
select date_trunc(f, '2026-08-19 13:45:09.123456'::timestamp) from unnest(array['second', 'minute', 'hour', 'day', 'week', 'month', 'quarter', 'year', 'decade', 'century']) f;
select date_trunc('milliseconds', '2026-08-19 13:45:09.123456'::timestamp), date_trunc('hour', interval '3 days 4:50'), date_trunc('month', '2026-08-19'::date);
select date_trunc('day', '2026-08-19 23:30+00'::timestamptz, 'Asia/Tokyo');
select date_trunc('moon', '2026-08-19'::timestamp);
select date_bin('15 minutes', '2026-08-19 13:52:01'::timestamp, '2026-01-01'::timestamp), date_bin('1 day', '2026-08-19 13:52:01'::timestamp, '2026-01-01 06:00'::timestamp);
-- Intervals.
select interval '1 year 2 months 3 days 4 hours 5 minutes 6.789 seconds', interval '-1 year +2 days', interval '1 week', interval '2 decades';
select interval '1 day ago', interval '1.5 days', interval '0.5 months', interval '1:30', interval '3 04:05:06', interval '1-2', interval '90';
select interval 'P1Y2M10DT2H30M', interval 'PT36H', interval 'P2W', interval '@ 1 minute';
select interval '1 h 5 m 3 s', interval '5 ms', interval '7 us', interval '1 yr 1 mon', interval '2 hrs 1 min', interval '1 y';
select interval '12' hour, interval '3' month, interval '1-6' year to month, interval '5 10:20' day to minute;
select interval 'one day';
select interval '1 day' = interval '24 hours', interval '1 month' = interval '30 days', interval '1 month' > interval '31 days';
select interval '1 day' * 3, 2 * interval '90 minutes', interval '1 month' * 0.5, interval '1 day' / 3, interval '10 days' / 4, - interval '1 day 2 hours';
select interval '1 day' - interval '1 hour', interval '1 month 1 day' - interval '1 month', interval '30 hours' + interval '30 hours';
select interval '1 day' / 0;
select justify_days(interval '65 days'), justify_hours(interval '50 hours'), justify_interval(interval '1 month -1 hour');
select make_interval(1, 2, 3, 4, 5, 6, 7.5), make_interval(days => 10), make_interval(hours => 36, mins => 90);
select sum(i), avg(i), min(i), max(i) from (values (interval '1 hour'), ('30 minutes'), ('2 days')) t(i);
-- Making them.
select make_date(2026, 3, 5), make_time(13, 45, 9.5), make_timestamp(2026, 3, 5, 13, 45, 9.5), make_timestamptz(2026, 3, 5, 13, 45, 0, 'Europe/Berlin');
select make_date(2026, 2, 30);
select to_timestamp(1772718309.5), to_timestamp(0), to_timestamp(-1);
-- As texts.
select to_char(t, 'YYYY-MM-DD"T"HH24:MI:SS.MS'), to_char(t, 'yyyy/mm/dd'), to_char(t, 'Dy, DD Mon YYYY'), to_char(t, 'FMDay FMDD FMMonth'), to_char(t, 'HH12:MI pm')
    from (select '2026-03-05 13:45:09.123456'::timestamp) t(t);
select to_char(t, 'DAY|Day|day'), to_char(t, 'MONTH|Month|mon|MON'), to_char(t, 'YY Y,YYY'), to_char(t, 'DDD D ID IW WW W Q CC J')
    from (select '2026-03-05 13:45:09.123456'::timestamp) t(t);
select to_char(t, 'US SSSS'), to_char(t, 'DDth FMDDth'), to_char(t, 'HH24MISS'), to_char(t, 'IYYY-IW-ID'), to_char(t, 'AM a.m. RM')
    from (select '2026-03-05 13:45:09.123456'::timestamp) t(t);
select to_char('2026-03-05 13:45+00'::timestamptz, 'YYYY-MM-DD HH24:MI TZ OF'), to_char(interval '26 hours 5 minutes', 'HH24:MI:SS'), to_char('2026-03-05'::date, 'DD.MM.YYYY');
select to_date('05.03.2026', 'DD.MM.YYYY'), to_date('2026 Mar 5', 'YYYY Mon DD'), to_timestamp('2026-03-05 13:45', 'YYYY-MM-DD HH24:MI'), to_date('20260305', 'YYYYMMDD');
select to_date('2026-13-05', 'YYYY-MM-DD');
-- Zones: each instant has a local time, and some local times are missing or come twice.
select '2026-07-01 12:00+00'::timestamptz at time zone 'Europe/Berlin', '2026-07-01 12:00'::timestamp at time zone 'Europe/Berlin';
select '2026-01-01 12:00+00'::timestamptz at time zone 'Asia/Kolkata', '2026-01-01 12:00+00'::timestamptz at time zone 'UTC', '2026-01-01 12:00+00'::timestamptz at time zone interval '-3 hours';
select '2026-01-01 12:00'::timestamp at time zone 'Mars/Base';
set timezone = 'Europe/Berlin';
select '2026-03-29 00:30+00'::timestamptz, '2026-03-29 01:30+00'::timestamptz;
select '2026-03-29 02:30'::timestamptz, '2026-10-25 02:30'::timestamptz;
select '2026-10-25 00:30+00'::timestamptz, '2026-10-25 01:30+00'::timestamptz;
select '2026-03-28 12:00'::timestamptz + interval '1 day', '2026-03-28 12:00'::timestamptz + interval '24 hours';
select '2026-03-29 12:00'::timestamptz - '2026-03-28 12:00'::timestamptz, '2026-03-29'::date::timestamptz, '2026-10-25 00:30+00'::timestamptz::date;
select date_trunc('day', '2026-03-29 12:00'::timestamptz), date_trunc('month', '2026-03-31 23:30+00'::timestamptz), extract(hour from '2026-03-29 12:00+00'::timestamptz);
select '2026-07-01 12:00'::timestamp::timestamptz, '2026-07-01 12:00+00'::timestamptz::timestamp, '2026-07-01 12:00+00'::timestamptz::time;
select generate_series('2026-03-28 00:00'::timestamptz, '2026-03-31 00:00'::timestamptz, '1 day');
set timezone = 'America/New_York';
select '2026-11-01 05:30+00'::timestamptz, '2026-11-01 06:30+00'::timestamptz, '1900-01-01 12:00+00'::timestamptz;
set timezone = '+3';
select '2026-07-01 12:00+00'::timestamptz;
show timezone;
set time zone -5;
select '2026-07-01 12:00+00'::timestamptz;
set timezone = 'Nowhere';
set timezone to default;
select current_date = now()::date, now() = current_timestamp, now() = transaction_timestamp(), clock_timestamp() >= now(), localtimestamp = now()::timestamp;
-- In a table, with an index.
create table shift(worker text, starts timestamptz, ends timestamptz, primary key (worker, starts));
insert into shift values ('ann', '2026-03-05 08:00+00', '2026-03-05 16:30+00'), ('ann', '2026-03-06 08:00+00', '2026-03-06 12:00+00'), ('bob', '2026-03-05 22:00+00', '2026-03-06 06:00+00');
set timezone = 'UTC';
select worker, sum(ends - starts), extract(epoch from sum(ends - starts)) / 3600 as hours from shift group by worker order by worker;
select starts::date as day, count(*) from shift group by 1 order by 1;
select worker from shift where starts >= '2026-03-05' and starts < '2026-03-06' order by 1;
select worker from shift where starts between '2026-03-05 10:00' and '2026-03-05 23:00+01';
select d::date, count(worker) from generate_series('2026-03-04'::date, '2026-03-07', '1 day') d left join shift on starts::date = d group by d order by d;
drop table shift;
-- Periods.
select (date '2026-03-01', date '2026-03-05') overlaps (date '2026-03-05', date '2026-03-09'), (date '2026-03-05', date '2026-03-01') overlaps (date '2026-03-04', date '2026-03-04');
select (timestamp '2026-03-01 10:00', interval '1 hour') overlaps (timestamp '2026-03-01 10:59', interval '1 hour'), (time '10:00', time '11:00') overlaps (time '10:00', time '10:00');
select make_interval(), make_interval(days => 3, secs => 1.5), make_interval(weeks => -1), now() - make_interval(years => 1) < now();
