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
  case when has_sequence_privilege(c.oid, 'select, usage') then pg_sequence_last_value(c.oid) end as last_value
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
-- information_schema.enabled_roles
select rolname as role_name from pg_roles where pg_has_role(oid, 'usage')
-- information_schema.applicable_roles
select pg_get_userbyid(member) as grantee, pg_get_userbyid(roleid) as role_name,
  case when admin_option then 'YES' else 'NO' end as is_grantable
from pg_auth_members where pg_has_role(member, 'usage')
-- information_schema.table_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name, g.privilege_type,
  case when g.is_grantable or g.grantee = c.relowner then 'YES' else 'NO' end as is_grantable,
  case g.privilege_type when 'SELECT' then 'YES' else 'NO' end as with_hierarchy
from pg_class c join pg_namespace n on n.oid = c.relnamespace,
  lateral aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) g
where c.relkind in ('r', 'v', 'p') and g.privilege_type <> 'MAINTAIN'
  and (g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage'))
-- information_schema.role_table_grants
select * from information_schema.table_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.column_privileges
select distinct pg_get_userbyid(g.grantor) as grantor,
  case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee, current_database() as table_catalog,
  n.nspname as table_schema, c.relname as table_name, a.attname as column_name, g.privilege_type,
  case when g.is_grantable or g.grantee = c.relowner then 'YES' else 'NO' end as is_grantable
from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_attribute a on a.attrelid = c.oid,
  lateral aclexplode(coalesce(c.relacl, acldefault('r', c.relowner)) || a.attacl) g
where c.relkind in ('r', 'v', 'p') and a.attnum > 0 and not a.attisdropped
  and g.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'REFERENCES')
  and (g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage'))
-- information_schema.routine_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as specific_catalog, n.nspname as specific_schema, p.proname || '_' || p.oid as specific_name,
  current_database() as routine_catalog, n.nspname as routine_schema, p.proname as routine_name, g.privilege_type,
  case when g.is_grantable or g.grantee = p.proowner then 'YES' else 'NO' end as is_grantable
from pg_proc p join pg_namespace n on n.oid = p.pronamespace,
  lateral aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) g
where g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage')
-- information_schema.schemata
select current_database() as catalog_name, n.nspname as schema_name, pg_get_userbyid(n.nspowner) as schema_owner,
  null::name as default_character_set_catalog, null::name as default_character_set_schema,
  null::name as default_character_set_name, null::text as sql_path
from pg_namespace n
where has_schema_privilege(n.oid, 'usage, create') or pg_has_role(n.nspowner, 'usage')
-- information_schema.tables
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  case when c.relpersistence = 't' then 'LOCAL TEMPORARY' when c.relkind = 'v' then 'VIEW' else 'BASE TABLE' end
    as table_type,
  null::name as self_referencing_column_name, null::text as reference_generation,
  null::name as user_defined_type_catalog, null::name as user_defined_type_schema,
  null::name as user_defined_type_name, case c.relkind when 'v' then 'NO' else 'YES' end as is_insertable_into,
  'NO' as is_typed, case when c.relpersistence = 't' then 'PRESERVE' end as commit_action
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'v', 'p') and (has_any_column_privilege(c.oid, 'select, insert, update, references')
  or has_table_privilege(c.oid, 'delete, truncate, trigger') or pg_has_role(c.relowner, 'usage'))
-- information_schema.views
select current_database() as table_catalog, schemaname as table_schema, viewname as table_name,
  definition as view_definition, 'NONE' as check_option, 'NO' as is_updatable, 'NO' as is_insertable_into,
  'NO' as is_trigger_updatable, 'NO' as is_trigger_deletable, 'NO' as is_trigger_insertable_into
from pg_views
-- information_schema.columns
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, a.attnum::int4 as ordinal_position,
  case when a.attgenerated = '' then pg_get_expr(d.adbin, d.adrelid) end as column_default,
  case when a.attnotnull then 'NO' else 'YES' end as is_nullable,
  case when b.typcategory = 'A' then 'ARRAY' when b.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(b.oid, null) end as data_type,
  case when b.oid in (1042, 1043) and greatest(a.atttypmod, t.typtypmod) > 0 then greatest(a.atttypmod, t.typtypmod) - 4
    when b.oid in (1560, 1562) and greatest(a.atttypmod, t.typtypmod) > 0 then greatest(a.atttypmod, t.typtypmod) end as character_maximum_length,
  case when b.oid in (1042, 1043) and greatest(a.atttypmod, t.typtypmod) > 0 then (greatest(a.atttypmod, t.typtypmod) - 4) * 4
    when b.typcategory = 'S' then 1073741824 end as character_octet_length,
  case b.oid when 21 then 16 when 23 then 32 when 20 then 64 when 700 then 24 when 701 then 53
    when 1700 then case when greatest(a.atttypmod, t.typtypmod) >= 4 then ((greatest(a.atttypmod, t.typtypmod) - 4) >> 16) & 65535 end end as numeric_precision,
  case when b.oid in (20, 21, 23, 700, 701) then 2 when b.oid = 1700 then 10 end
    as numeric_precision_radix,
  case when b.oid in (20, 21, 23) then 0
    when b.oid = 1700 and greatest(a.atttypmod, t.typtypmod) >= 4 then (greatest(a.atttypmod, t.typtypmod) - 4) & 2047 end as numeric_scale,
  case when b.oid = 1082 then 0
    when b.oid in (1083, 1114, 1184, 1186) then case when greatest(a.atttypmod, t.typtypmod) < 0 then 6 else greatest(a.atttypmod, t.typtypmod) end
    end as datetime_precision,
  null::text as interval_type, null::int4 as interval_precision, null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, case when co.oid is not null then current_database() end as collation_catalog,
  nc.nspname as collation_schema, co.collname as collation_name, case when t.typtype = 'd' then current_database() end as domain_catalog,
  case when t.typtype = 'd' then nt.nspname end as domain_schema,
  case when t.typtype = 'd' then t.typname end as domain_name, current_database() as udt_catalog,
  nb.nspname as udt_schema, b.typname as udt_name, null::name as scope_catalog, null::name as scope_schema,
  null::name as scope_name, null::int4 as maximum_cardinality, a.attnum::text as dtd_identifier,
  'NO' as is_self_referencing, case when a.attidentity in ('a', 'd') then 'YES' else 'NO' end as is_identity,
  case a.attidentity when 'a' then 'ALWAYS' when 'd' then 'BY DEFAULT' end as identity_generation,
  s.seqstart::text as identity_start, s.seqincrement::text as identity_increment,
  s.seqmax::text as identity_maximum, s.seqmin::text as identity_minimum,
  case when s.seqcycle then 'YES' else 'NO' end as identity_cycle,
  case when a.attgenerated = '' then 'NEVER' else 'ALWAYS' end as is_generated,
  case when a.attgenerated <> '' then pg_get_expr(d.adbin, d.adrelid) end as generation_expression,
  case when c.relkind in ('r', 'p') then 'YES' else 'NO' end as is_updatable
from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace
  join pg_type t on t.oid = a.atttypid join pg_namespace nt on nt.oid = t.typnamespace
  join pg_type b on b.oid = case t.typtype when 'd' then t.typbasetype else t.oid end
  join pg_namespace nb on nb.oid = b.typnamespace
  left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
  left join pg_depend p on p.refobjid = c.oid and p.refobjsubid = a.attnum and p.deptype = 'i'
  left join pg_sequence s on s.seqrelid = p.objid
  left join pg_collation co on co.oid = nullif(nullif(a.attcollation, 0), 100)
  left join pg_namespace nc on nc.oid = co.collnamespace
where a.attnum > 0 and not a.attisdropped and c.relkind in ('r', 'v', 'p')
  and (has_column_privilege(c.oid, a.attnum, 'select, insert, update, references') or pg_has_role(c.relowner, 'usage'))
-- information_schema.table_constraints
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  case k.contype when 'c' then 'CHECK' when 'f' then 'FOREIGN KEY' when 'p' then 'PRIMARY KEY'
    when 'u' then 'UNIQUE' end as constraint_type,
  case when k.condeferrable then 'YES' else 'NO' end as is_deferrable,
  case when k.condeferred then 'YES' else 'NO' end as initially_deferred, 'YES' as enforced,
  case when k.contype = 'u' then 'YES' end as nulls_distinct
from pg_constraint k join pg_class c on c.oid = k.conrelid join pg_namespace n on n.oid = c.relnamespace
where k.contype not in ('t', 'x')
-- information_schema.key_column_usage
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, p.place::int4 as ordinal_position,
  case when k.contype = 'f' then p.place::int4 end as position_in_unique_constraint
from pg_constraint k join pg_class c on c.oid = k.conrelid join pg_namespace n on n.oid = c.relnamespace,
  lateral unnest(k.conkey) with ordinality as p(attribute, place), pg_attribute a
where k.contype in ('p', 'u', 'f') and a.attrelid = c.oid and a.attnum = p.attribute
-- information_schema.constraint_column_usage
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, current_database() as constraint_catalog, n.nspname as constraint_schema,
  k.conname as constraint_name
from pg_constraint k
  join pg_class c on c.oid = case when k.contype = 'f' then k.confrelid else k.conrelid end
  join pg_namespace n on n.oid = c.relnamespace
  join pg_attribute a on a.attrelid = c.oid
    and a.attnum = any (case when k.contype = 'f' then k.confkey else k.conkey end)
-- information_schema.referential_constraints
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as unique_constraint_catalog, n.nspname as unique_constraint_schema,
  u.conname as unique_constraint_name,
  case k.confmatchtype when 'f' then 'FULL' else 'NONE' end as match_option,
  case k.confupdtype when 'c' then 'CASCADE' when 'n' then 'SET NULL' when 'd' then 'SET DEFAULT'
    when 'r' then 'RESTRICT' else 'NO ACTION' end as update_rule,
  case k.confdeltype when 'c' then 'CASCADE' when 'n' then 'SET NULL' when 'd' then 'SET DEFAULT'
    when 'r' then 'RESTRICT' else 'NO ACTION' end as delete_rule
from pg_constraint k join pg_namespace n on n.oid = k.connamespace
  left join pg_constraint u on u.conindid = k.conindid and u.contype in ('p', 'u')
where k.contype = 'f'
-- information_schema.check_constraints
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  k.conbin as check_clause
from pg_constraint k join pg_namespace n on n.oid = k.connamespace
where k.contype = 'c'
-- information_schema.sequences
select current_database() as sequence_catalog, schemaname as sequence_schema, sequencename as sequence_name,
  data_type::text as data_type, 64 as numeric_precision, 2 as numeric_precision_radix, 0 as numeric_scale,
  start_value::text as start_value, min_value::text as minimum_value, max_value::text as maximum_value,
  increment_by::text as increment, case when cycle then 'YES' else 'NO' end as cycle_option
from pg_sequences
-- information_schema.collations
select current_database() as collation_catalog, n.nspname as collation_schema, c.collname as collation_name,
  'NO PAD' as pad_attribute
from pg_collation c join pg_namespace n on n.oid = c.collnamespace
-- information_schema.domains
select current_database() as domain_catalog, n.nspname as domain_schema, t.typname as domain_name,
  case when b.typcategory = 'A' then 'ARRAY' when b.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(b.oid, null) end as data_type,
  (select collname from pg_collation where oid = nullif(t.typcollation, 100)) as collation_name,
  t.typdefault as domain_default, current_database() as udt_catalog, nb.nspname as udt_schema,
  b.typname as udt_name
from pg_type t join pg_namespace n on n.oid = t.typnamespace join pg_type b on b.oid = t.typbasetype
  join pg_namespace nb on nb.oid = b.typnamespace
where t.typtype = 'd'
-- information_schema.routines
select current_database() as specific_catalog, n.nspname as specific_schema,
  p.proname || '_' || p.oid as specific_name, current_database() as routine_catalog, n.nspname as routine_schema,
  p.proname as routine_name, case p.prokind when 'f' then 'FUNCTION' when 'p' then 'PROCEDURE' end as routine_type,
  null::name as module_catalog, null::name as module_schema, null::name as module_name, null::name as udt_catalog,
  null::name as udt_schema, null::name as udt_name,
  case when p.prokind = 'p' then null when t.typcategory = 'A' then 'ARRAY' when t.typtype in ('c', 'e') then 'USER-DEFINED' else format_type(t.oid, null) end as data_type,
  null::int4 as character_maximum_length, null::int4 as character_octet_length, null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, null::name as collation_catalog,
  null::name as collation_schema, null::name as collation_name, null::int4 as numeric_precision,
  null::int4 as numeric_precision_radix, null::int4 as numeric_scale, null::int4 as datetime_precision,
  null::text as interval_type, null::int4 as interval_precision,
  case when p.prokind <> 'p' then current_database() end as type_udt_catalog,
  case when p.prokind <> 'p' then nt.nspname end as type_udt_schema,
  case when p.prokind <> 'p' then t.typname end as type_udt_name, null::name as scope_catalog,
  null::name as scope_schema, null::name as scope_name, null::int4 as maximum_cardinality,
  case when p.prokind <> 'p' then '0' end as dtd_identifier,
  case when l.lanname = 'sql' then 'SQL' else 'EXTERNAL' end as routine_body, p.prosrc as routine_definition,
  case when l.lanname = 'c' then p.prosrc end as external_name, upper(l.lanname) as external_language,
  'GENERAL' as parameter_style, case when p.provolatile = 'i' then 'YES' else 'NO' end as is_deterministic,
  'MODIFIES' as sql_data_access,
  case when p.prokind <> 'p' then case when p.proisstrict then 'YES' else 'NO' end end as is_null_call,
  null::text as sql_path, 'YES' as schema_level_routine, 0 as max_dynamic_result_sets,
  null::text as is_user_defined_cast, null::text as is_implicitly_invocable,
  case when p.prosecdef then 'DEFINER' else 'INVOKER' end as security_type, null::name as to_sql_specific_catalog,
  null::name as to_sql_specific_schema, null::name as to_sql_specific_name, 'NO' as as_locator,
  null::timestamptz as created, null::timestamptz as last_altered, null::text as new_savepoint_level,
  'NO' as is_udt_dependent, null::text as result_cast_from_data_type, null::text as result_cast_as_locator,
  null::int4 as result_cast_char_max_length, null::int4 as result_cast_char_octet_length,
  null::name as result_cast_char_set_catalog, null::name as result_cast_char_set_schema,
  null::name as result_cast_char_set_name, null::name as result_cast_collation_catalog,
  null::name as result_cast_collation_schema, null::name as result_cast_collation_name,
  null::int4 as result_cast_numeric_precision, null::int4 as result_cast_numeric_precision_radix,
  null::int4 as result_cast_numeric_scale, null::int4 as result_cast_datetime_precision,
  null::text as result_cast_interval_type, null::int4 as result_cast_interval_precision,
  null::name as result_cast_type_udt_catalog, null::name as result_cast_type_udt_schema,
  null::name as result_cast_type_udt_name, null::name as result_cast_scope_catalog,
  null::name as result_cast_scope_schema, null::name as result_cast_scope_name,
  null::int4 as result_cast_maximum_cardinality, null::name as result_cast_dtd_identifier
from pg_proc p join pg_namespace n on n.oid = p.pronamespace join pg_language l on l.oid = p.prolang
  left join pg_type t on t.oid = p.prorettype left join pg_namespace nt on nt.oid = t.typnamespace
-- information_schema.parameters
select current_database() as specific_catalog, n.nspname as specific_schema,
  p.proname || '_' || p.oid as specific_name, a.place::int4 as ordinal_position,
  case coalesce(p.proargmodes[a.place::int4], 'i') when 'i' then 'IN' when 'b' then 'INOUT' else 'OUT' end
    as parameter_mode,
  'NO' as is_result, 'NO' as as_locator, nullif(p.proargnames[a.place::int4], '') as parameter_name,
  case when t.typcategory = 'A' then 'ARRAY' when t.typtype in ('c', 'e') then 'USER-DEFINED' else format_type(t.oid, null) end as data_type,
  null::int4 as character_maximum_length, null::int4 as character_octet_length, null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, null::name as collation_catalog,
  null::name as collation_schema, null::name as collation_name, null::int4 as numeric_precision,
  null::int4 as numeric_precision_radix, null::int4 as numeric_scale, null::int4 as datetime_precision,
  null::text as interval_type, null::int4 as interval_precision, current_database() as udt_catalog,
  nt.nspname as udt_schema, t.typname as udt_name, null::name as scope_catalog, null::name as scope_schema,
  null::name as scope_name, null::int4 as maximum_cardinality, a.place::text as dtd_identifier,
  null::text as parameter_default
from pg_proc p join pg_namespace n on n.oid = p.pronamespace,
  lateral unnest(coalesce(p.proallargtypes, p.proargtypes::oid[])) with ordinality as a(kind, place),
  pg_type t join pg_namespace nt on nt.oid = t.typnamespace
where t.oid = a.kind
-- information_schema.triggers
select current_database() as trigger_catalog, n.nspname as trigger_schema, t.tgname as trigger_name,
  e.name as event_manipulation, current_database() as event_object_catalog, n.nspname as event_object_schema,
  c.relname as event_object_table,
  (rank() over (partition by n.oid, c.oid, e.bit, t.tgtype & 1, t.tgtype & 66 order by t.tgname))::int4 as action_order,
  (regexp_match(pg_get_triggerdef(t.oid), 'WHEN \((.*)\) EXECUTE FUNCTION'))[1] as action_condition,
  substring(pg_get_triggerdef(t.oid) from position('EXECUTE FUNCTION' in substring(pg_get_triggerdef(t.oid) from 48)) + 47) as action_statement,
  case t.tgtype & 1 when 1 then 'ROW' else 'STATEMENT' end as action_orientation,
  case t.tgtype & 66 when 2 then 'BEFORE' when 64 then 'INSTEAD OF' else 'AFTER' end as action_timing,
  null::name as action_reference_old_table, null::name as action_reference_new_table,
  null::name as action_reference_old_row, null::name as action_reference_new_row, null::timestamptz as created
from pg_trigger t join pg_class c on c.oid = t.tgrelid join pg_namespace n on n.oid = c.relnamespace
  join (values (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) e(bit, name) on t.tgtype & e.bit <> 0
