-- FOREACH over parts of arrays.
create function shown(a int[], n int) returns text language plpgsql as $$
declare x int[]; y int; found_parts text := '';
begin
  if n = 0 then
    foreach y in array a loop found_parts := found_parts || y || ' '; end loop;
  elsif n = 1 then
    foreach x slice 1 in array a loop found_parts := found_parts || x::text || ' '; end loop;
  else
    foreach x slice 2 in array a loop found_parts := found_parts || x::text || ' '; end loop;
  end if;
  return found_parts;
end $$;
select n, shown('{{1,2},{3,4}}', n) from generate_series(0, 2) n;
select shown('{1,2}', 1), shown('{{{1,2}},{{3,4}}}', 2), shown('{{{1,2}},{{3,4}}}', 1);
select shown('[3:4][0:1]={{1,2},{3,4}}', 1);
select shown('{1,2}', 2);
select shown('{}', 1);
