-- Wide rows with versions, as in Bigtable (Chang et al., 2006). A cell is a row of the table.
-- `age` is minus the timestamp, so the newest version of a cell comes first.
create table cells (key text, family text, qualifier text, age bigint, value text,
                    primary key (key, family, qualifier, age));

insert into cells values
  ('com.example/a', 'contents', '', -10, 'first'),
  ('com.example/a', 'contents', '', -20, 'second'),
  ('com.example/a', 'contents', '', -30, 'third'),
  ('com.example/a', 'anchor', 'cnn.com', -10, 'CNN'),
  ('com.example/b', 'contents', '', -10, 'other'),
  ('org.example/a', 'contents', '', -10, 'elsewhere');

-- A row, with the newest version of each cell.
select distinct on (family, qualifier) family, qualifier, value from cells
  where key = 'com.example/a' order by family, qualifier, age;

-- A cell as of the time 25.
select value from cells
  where key = 'com.example/a' and family = 'contents' and qualifier = '' and age >= -25
  order by age limit 1;

-- The rows with a prefix. Only their range of the key is read.
select distinct key from cells where key like 'com.example/%' order by key limit 100;

-- Keep the two newest versions of a cell.
delete from cells where (key, family, qualifier, age) in (
  select key, family, qualifier, age from cells
    where key = 'com.example/a' and family = 'contents' and qualifier = '' order by age offset 2);
select count(*) from cells where key = 'com.example/a' and family = 'contents';
