-- A set-returning function in a subquery is not nested in the call around the subquery.
create table pairs (a int, b int, primary key (b, a));
select unnest(indkey), unnest(array(select generate_series(1, indnkeyatts))) from pg_index where indrelid = 'pairs'::regclass;
create function each_of(int[]) returns setof int language sql as 'select unnest($1)';
select each_of(array(select generate_series(1, n))) from (values (2)) t (n);
select x from (values (2)) t (n), generate_series(1, (select max(y) from generate_series(1, n) y)) x;
