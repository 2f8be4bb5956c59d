-- Needs feature level 8.
-- Each value that a variable of PL/pgSQL takes has the variable's type, with modifier and domain.
create domain positive as int not null check (value > 0);
create type line_item as (name text, amount positive);
do $$ declare n positive; begin raise notice 'reached'; end $$;
do $$ declare prices numeric(4, 2)[]; begin prices[1] := 1.23456; raise notice '%', prices; prices[2] := 121; end $$;
do $$ declare item line_item := ('a', 1); begin item.amount := 2; raise notice '%', item; item.amount := 0; end $$;
do $$ declare item line_item; begin select 'a', 0 into item; end $$;
do $$
declare
    name text;
    amount int;
begin
    foreach name, amount in array array[('a', 1), ('b', 2)]::line_item[] loop
        raise notice '% %', name, amount;
    end loop;
end $$;
set plpgsql.check_asserts = off;
do $$ begin assert false; end $$;
create table posts (tags text[]);
create function tag() returns trigger language plpgsql as $$ begin new.tags[2] := 'b'; return new; end $$;
create trigger tag before insert on posts for each row execute function tag();
insert into posts values ('{a}'), (null) returning tags;
create function minus_one(anyelement) returns anyelement language plpgsql as $$ begin return -1; end $$;
select minus_one(1);
select minus_one(1::positive);
create view totals as select 1::positive as amount, count(*);
create function skip() returns trigger language plpgsql as $$ begin return null; end $$;
create trigger skip instead of insert on totals for each row execute function skip();
insert into totals values (1);
insert into totals values (-1);
