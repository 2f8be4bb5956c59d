-- In a write, the condition of a view sees no row that a security barrier below it hides.
create table notes (id int primary key, author text, body text);
create table authors as select 'ann' as name;
insert into notes values (1, 'ann', 'a'), (2, 'bob', 'secret');
create function shows(text) returns bool language plpgsql cost 0.01 as
    $$ begin raise notice 'seen %', $1; return true; end $$;
create view own with (security_barrier) as
    select * from notes where exists (select from authors where name = author);
create view casting as select * from own where body::int = 1 and id = 2;
update casting set body = 'b';
delete from casting;
create view showing with (security_barrier) as select * from own where shows(body);
update showing set body = 'b' returning *;
update showing set body = 'c' from authors where name = author and id = 1 returning body;
delete from showing where id = 2;
select * from notes order by id;
