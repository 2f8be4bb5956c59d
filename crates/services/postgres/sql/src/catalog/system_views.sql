-- pg_catalog.pg_tables
select n.nspname as schemaname, c.relname as tablename, pg_get_userbyid(c.relowner) as tableowner,
  null::name as tablespace, c.relhasindex as hasindexes, c.relhasrules as hasrules,
  c.relhastriggers as hastriggers, c.relrowsecurity as rowsecurity
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'p')
-- pg_catalog.pg_views
select n.nspname as schemaname, c.relname as viewname, pg_get_userbyid(c.relowner) as viewowner,
  pg_get_viewdef(c.oid) as definition
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind = 'v' and c.oid >= 16384
-- pg_catalog.pg_matviews
select n.nspname as schemaname, c.relname as matviewname, pg_get_userbyid(c.relowner) as matviewowner,
  null::name as tablespace, c.relhasindex as hasindexes, c.relispopulated as ispopulated,
  pg_get_viewdef(c.oid) as definition
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind = 'm'
-- pg_catalog.pg_stat_all_tables
select * from pg_catalog.pg_stat_user_tables
-- pg_catalog.pg_statio_all_tables
select c.oid as relid, n.nspname as schemaname, c.relname as relname, 0::int8 as heap_blks_read,
  0::int8 as heap_blks_hit, 0::int8 as idx_blks_read, 0::int8 as idx_blks_hit, 0::int8 as toast_blks_read,
  0::int8 as toast_blks_hit, 0::int8 as tidx_blks_read, 0::int8 as tidx_blks_hit
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'm')
-- pg_catalog.pg_indexes
select n.nspname as schemaname, c.relname as tablename, i.relname as indexname, null::name as tablespace,
  pg_get_indexdef(i.oid) as indexdef
from pg_index x join pg_class c on c.oid = x.indrelid join pg_class i on i.oid = x.indexrelid
  join pg_namespace n on n.oid = c.relnamespace
-- pg_catalog.pg_sequences
select n.nspname as schemaname, c.relname as sequencename, pg_get_userbyid(c.relowner) as sequenceowner,
  s.seqtypid::regtype as data_type, s.seqstart as start_value, s.seqmin as min_value,
  s.seqmax as max_value, s.seqincrement as increment_by, s.seqcycle as cycle, s.seqcache as cache_size,
  case when has_sequence_privilege(s.seqrelid, 'select, usage') then pg_sequence_last_value(s.seqrelid) end as last_value
from pg_sequence s join pg_class c on c.oid = s.seqrelid join pg_namespace n on n.oid = c.relnamespace
-- pg_catalog.pg_policies
select n.nspname as schemaname, c.relname as tablename, p.polname as policyname,
  case when p.polpermissive then 'PERMISSIVE' else 'RESTRICTIVE' end as permissive,
  array(select case r when 0 then 'public'::name else pg_get_userbyid(r) end from unnest(p.polroles) r order by 1) as roles,
  case p.polcmd when 'r' then 'SELECT' when 'a' then 'INSERT' when 'w' then 'UPDATE' when 'd' then 'DELETE' else 'ALL' end as cmd,
  pg_get_expr(p.polqual, p.polrelid) as qual, pg_get_expr(p.polwithcheck, p.polrelid) as with_check
from pg_policy p join pg_class c on c.oid = p.polrelid join pg_namespace n on n.oid = c.relnamespace
-- pg_catalog.pg_group
select r.rolname as groname, r.oid as grosysid, array(select member from pg_auth_members where roleid = r.oid) as grolist
from pg_roles r where not r.rolcanlogin
