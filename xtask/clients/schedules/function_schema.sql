create table periods (id int primary key, n int);
create table postings (id int, amount int);
create table stock (id int primary key, n int, seen text);
create table requests (id int primary key, n int, seen text);
create table readings (source text, seen text);
create table gates (id int primary key);
insert into gates values (1);
create sequence runs;
create function posted() returns bigint language sql stable as 'select sum(amount) from postings';
create function spin() returns void language plpgsql as $$
declare
    deadline timestamptz := clock_timestamp() + interval '30 ms';
begin
    perform count(*) from postings;
    while clock_timestamp() < deadline loop
    end loop;
end $$;
