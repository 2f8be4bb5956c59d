-- Cursors in PL/pgSQL.
create table n (id int primary key, t text);
insert into n select i, 'n' || i from generate_series(1, 6) i;
do $$
declare
  c cursor for select id, t from n order by id;
  d scroll cursor (least int, most int) for select id from n where id between least and most order by id;
  r record;
  x int;
  y text;
begin
  open c;
  fetch c into x, y;
  raise notice '% %', x, y;
  fetch next from c into r;
  raise notice '% %', r.id, found;
  move forward 3 from c;
  fetch c into r;
  raise notice '%', r;
  fetch c into r;
  raise notice '%', found;
  close c;
  open d (2, 4);
  fetch last from d into x;
  fetch prior from d into x;
  raise notice '%', x;
  fetch absolute 1 from d into x;
  fetch relative 2 from d into x;
  raise notice '%', x;
  close d;
  for r in c loop
    exit when r.id > 2;
    raise notice 'row %', r.id;
  end loop;
  for r in d (least := 5, most := 6) loop
    raise notice 'row %', r.id;
  end loop;
end $$;
create function opened(refcursor) returns refcursor language plpgsql as $$
begin
  open $1 for select * from n where id < 4 order by id;
  return $1;
end $$;
begin;
select opened('mine');
fetch 2 from mine;
fetch all from mine;
commit;
fetch all from mine;
do $$
declare c refcursor;
begin
  fetch c into c;
end $$;
do $$
declare c refcursor; x int;
begin
  open c for execute 'select $1 + 1' using 4;
  loop
    fetch c into x;
    exit when not found;
    raise notice '%', x;
  end loop;
  close c;
  close c;
end $$;
