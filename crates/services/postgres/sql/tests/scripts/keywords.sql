-- Every keyword, in each place where its class allows it. The answers list the words that fail.
create table t (a int);
insert into t values (7);
create function rejected(template text, classes text default 'UCTR', is_bare bool default false) returns text language plpgsql as $$
declare
    keyword text;
    answer int;
    words text[] := '{}';
begin
    for keyword in select word from pg_get_keywords()
        where strpos(classes, catcode::text) > 0 and (barelabel or not is_bare) order by word collate "C" loop
        begin
            execute replace(template, '@', keyword) into answer;
        exception when others then
            answer := null;
        end;
        if answer is distinct from 7 then
            words := words || keyword;
        end if;
    end loop;
    return array_to_string(words, ' ');
end $$;
select count(*), md5(string_agg(word || catcode::text || barelabel, ' ')) from pg_get_keywords();
select rejected('select x.@ from (select a as @ from t) x') as labels;
select rejected('select x."@" from (select a @ from t) x', is_bare => true) as bare_labels;
select rejected('select @ from (select @, 1 from t x (@) where @ > 0 group by @ order by @) y', 'UC') as columns;
select rejected('select @.a from t @ join t as x using (a)', 'UC') as table_aliases;
select rejected('with @ (@) as (update t as x set a = a returning a) select max(@) from @', 'UC') as queries;
do $$
declare
    words text := (select string_agg(word, ', ') from pg_get_keywords() where catcode in ('U', 'C'));
begin
    execute format('create table wide (%s int)', replace(words, ',', ' int,'));
    execute format('insert into wide (%s) values (%s)', words, regexp_replace(words, '\w+', '1', 'g'));
    execute format('update wide set %s', regexp_replace(words, '(\w+)', '\1 = \1 + 1', 'g'));
    execute format('create view summed as select (select sum(x) from unnest(array[%s]) x) from wide', words);
end $$;
table summed;
