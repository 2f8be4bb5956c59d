-- Needs feature level 7.
-- Answered by PostgreSQL 17.
create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create table users (name text collate ci primary key);
create table posts (id int primary key, author text collate ci references users);
create index on posts (author);
create table likes (id int primary key, fan text collate ci references users on update cascade on delete cascade);
create index on likes (fan);
insert into users values ('ann'), ('bob'), ('cy');
insert into posts values (1, 'ANN');
insert into posts values (2, 'ánn');
insert into likes values (1, 'BOB'), (2, 'Bob'), (3, 'CY');
delete from users where name = 'ann';
update users set name = 'anna' where name = 'ann';
update users set name = 'Ann' where name = 'ann';
update users set name = 'rob' where name = 'bob';
delete from users where name = 'cy';
table likes order by id;
begin;
select name from users where name = 'ANN' for update;
commit;
-- Rows that are older than their constraint.
create table teams (league int, name text collate ci, unique (league, name));
create table players (id int primary key, league int, team text collate "C");
insert into teams values (1, 'red'), (2, 'red');
insert into players values (1, 1, 'RED'), (2, 2, 'Red');
alter table players add constraint member foreign key (league, team) references teams (league, name) on delete set null;
delete from teams where league = 1;
table players order by id;
