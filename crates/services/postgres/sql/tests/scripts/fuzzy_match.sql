-- Needs feature level 8.
-- The extensions fuzzystrmatch and tsm_system_rows.
create extension fuzzystrmatch;
select levenshtein('kitten', 'sitting'), levenshtein('', 'äb'), levenshtein('straße', 'strasse'), levenshtein('GUMBO', 'GAMBOL', 2, 3, 4), levenshtein('ab', '', 2, 3, 4), levenshtein(null, 'a');
select levenshtein_less_equal('extensive', 'exhaustive', 2), levenshtein_less_equal('extensive', 'exhaustive', 4), levenshtein_less_equal('extensive', 'exhaustive', 1, 1, 1, -1);
select levenshtein(repeat('a', 256), 'b');
select difference('Anne', 'Ann'), difference('Anne', 'Andrew'), difference('Anne', 'Margaret'), difference('', 'a'), text_soundex('1 Tymczak'), soundex('');
select metaphone('Thompson', 2), metaphone('', 0), metaphone('12', 3);
select metaphone('a', 0);
select metaphone('a', 256);
select metaphone(repeat('a', 256), 4);
select word, soundex(word), metaphone(word, 8), dmetaphone(word), dmetaphone_alt(word) from unnest(string_to_array('Smith,Schmidt,Wright,Knight,Xavier,Caesar,Chianti,Michael,Chemistry,Orchestra,McHugh,Czerny,Focaccia,Bellocchio,Accident,Bacher,Mac Gregor,Edge,Edgar,Ghislane,Laugh,Hugh,Cagney,Agnes,Tagliaro,Gerald,Danger,Biaggi,Rogier,Jose,San Jacinto,Jankelowicz,Bajador,Cabrillo,Gallegos,Thumb,Campbell,Hochmeier,Island,Sugar,Holmsheim,Asia,Szabo,School,Schenker,Science,Artois,Nation,Thomas,Van Thiel,Wasserman,Arnow,Filipowicz,Witz,Breaux,Zhao,Pizza,Mitchell,Whale,Aeon,Signed,Schwarz,Müller,O''Brien', ',')) word;
create table people (id int primary key, name text, code text generated always as (dmetaphone(name)) stored);
create index on people (soundex(name));
insert into people values (1, 'Robert'), (2, 'Rupert'), (3, 'Rubin');
select * from people where soundex(name) = soundex('Robbert') order by id;
select count(*) from people tablesample system_rows(2);
create extension tsm_system_rows;
create table many as select generate_series(1, 300) n;
select count(*), count(distinct n) from many tablesample system_rows(7);
select count(*) from many tablesample system_rows(1000) where n <= 10;
select count(*) < 10 from many tablesample system_rows(10) where n > 290;
select size, (select count(*) from many tablesample system_rows(size)) from (values (0), (3)) sizes (size);
select * from many tablesample system_rows(-1);
select * from many tablesample system_rows(null);
select * from many tablesample system_rows(1) repeatable (1);
select * from many tablesample system_rows(1, 2);
create view some_rows as select * from many tablesample system_rows(5);
select count(*) from some_rows;
