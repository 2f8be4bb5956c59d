-- Functions for any type, and with any number of arguments.
create function pair(a anyelement, b anyelement) returns anyarray language sql immutable as 'select array[a, b]';
select pair(1, 2), pair('a'::text, 'b');
select pair(1, 'a'::text);
select pair('a', 'b');
create function first_of(a anyarray) returns anyelement language plpgsql as $$
begin
  return a[1];
end $$;
select first_of(array[3, 4]) + 1, first_of('{x,y}'::text[]) || '!';
create function joined(separator text, variadic parts text[]) returns text language sql as $$ select array_to_string(parts, separator) $$;
select joined('-', 'a', 'b', 'c'), joined('-', 'a');
select joined('-', variadic array['x', 'y']);
select joined('-');
create function least_of(variadic numbers int[]) returns int language plpgsql as $$
declare result int; one int;
begin
  foreach one in array numbers loop
    result := least(result, one);
  end loop;
  return result;
end $$;
select least_of(5, 3, 9), least_of(1);
create function wrong() returns anyelement language sql as 'select 1';
create function wrong(variadic a int) returns int language sql as 'select 1';
select pg_get_function_arguments(oid), provariadic::regtype from pg_proc where proname = 'joined';
