-- Times without end, and the last and first that there are.
select date 'infinity' + interval '1 day', date '-infinity' - interval '1 month';
select date 'infinity' + time '10:00';
select date 'infinity' + 1, date '-infinity' - 1;
select timestamptz 'infinity' + interval '1 day', timestamp '-infinity' - interval '1 month';
select timestamptz 'infinity'::date, date_trunc('month', timestamptz 'infinity');
select extract(year from timestamp 'infinity'), extract(day from timestamp 'infinity');
select timestamptz 'infinity'::timetz;
select timestamp 'infinity'::time;
select extract(epoch from date '5874897-12-31'), extract(year from date '5874897-12-31');
select date '5874897-12-31' + 1;
select date '5874897-12-31'::timestamp;
select timestamp '294276-12-31 23:59:59' + interval '1 day';
select date '4713-01-01 BC', timestamp '4713-01-01 00:00:00 BC' - interval '1 year';
select interval '178000000 years' + interval '178000000 years';

-- Of several parts.
select interval '1 hour' + time '10:00', time '10:00' - interval '11 hours';
select date '2025-01-01' + timetz '10:00+02', timetz '23:30+02' + interval '1 hour';
select justify_days('65 days'), justify_interval('1 month -1 hour');
select timezone('UTC', timetz '10:00+03'), timetz '10:00+03' at time zone interval '1 hour';
