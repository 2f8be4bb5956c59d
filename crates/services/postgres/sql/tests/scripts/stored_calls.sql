-- Stored expressions keep their functions, whatever the path of a later session is.
create function f(int) returns int immutable language plpgsql as 'begin return $1; end';
create function "Twice"(int) returns int immutable language sql as 'select 2 * $1';
create domain small as int check (f(value) > 0);
create table t (
  v int constraint positive check (case when v is null then true else f(v) > 0 end),
  d int default f(7),
  g int generated always as ("Twice"(f(v))) stored,
  s small,
  note text constraint quoted check (note <> 'it''s f(v)')
);
create unique index t_f on t (f(v));
create view w as select f(v), x from t, f(3) x;
insert into t (v) values (1);
select pg_get_indexdef('t_f'::regclass), pg_get_indexdef('t_f'::regclass, 1, true);
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 't'::regclass order by adnum;
select pg_get_constraintdef(oid) from pg_constraint where conname = 'quoted';
create schema tenant;
create function tenant.f(int) returns int immutable language sql as 'select -$1';
set search_path = tenant, public;
do $$ begin insert into t (v) values (1); exception when unique_violation then raise notice 'there'; end $$;
insert into t (v, s) values (2, 2);
insert into t (v) values (2) on conflict (public.f(v)) do nothing;
select v, d, g from t order by v;
select * from w order by 1;
select v from t where f(v) = -2;
select pg_get_indexdef('t_f'::regclass);
create table own (v int default f(4) constraint negative check (f(v) > 0));
create view own_view as select f(5);
set search_path = '';
insert into public.t (v) values (3) returning v, d, g;
insert into tenant.own default values returning v;
select * from tenant.own_view;
reset search_path;
insert into t (v) values (3) on conflict (f(v)) do nothing;

-- They follow new names of schemas and columns.
alter schema tenant rename to renter;
insert into renter.own default values returning v;
select * from renter.own_view;
select pg_get_constraintdef(oid) from pg_constraint where conname = 'negative';
alter table t rename note to public;
alter table t rename public to remark;
insert into t (v, remark) values (4, 'it''s') returning v;
select pg_get_constraintdef(oid) from pg_constraint where conname = 'quoted';
