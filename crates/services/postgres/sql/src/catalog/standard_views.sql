-- information_schema.administrable_role_authorizations
select * from information_schema.applicable_roles where is_grantable = 'YES'
-- information_schema.applicable_roles
select pg_get_userbyid(member) as grantee, pg_get_userbyid(roleid) as role_name,
  case when admin_option then 'YES' else 'NO' end as is_grantable
from pg_auth_members where pg_has_role(member, 'usage')
-- information_schema.attributes
select current_database() as udt_catalog, n.nspname as udt_schema, c.relname as udt_name,
  a.attname as attribute_name, a.attnum::int4 as ordinal_position, null::text as attribute_default,
  case when not t.typnotnull then 'YES' else 'NO' end as is_nullable,
  case when t.typelem <> 0 and t.typlen = -1 then 'ARRAY' when t.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(t.oid, null) end as data_type,
  _pg_char_max_length(a.atttypid, a.atttypmod) as character_maximum_length,
  _pg_char_octet_length(a.atttypid, a.atttypmod) as character_octet_length,
  null::name as character_set_catalog, null::name as character_set_schema, null::name as character_set_name,
  case when co.oid is not null then current_database() end as collation_catalog, nc.nspname as collation_schema,
  co.collname as collation_name,
  _pg_numeric_precision(a.atttypid, a.atttypmod) as numeric_precision,
  _pg_numeric_precision_radix(a.atttypid, a.atttypmod) as numeric_precision_radix,
  _pg_numeric_scale(a.atttypid, a.atttypmod) as numeric_scale,
  _pg_datetime_precision(a.atttypid, a.atttypmod) as datetime_precision,
  _pg_interval_type(a.atttypid, a.atttypmod) as interval_type, null::int4 as interval_precision,
  current_database() as attribute_udt_catalog, nt.nspname as attribute_udt_schema, t.typname as attribute_udt_name,
  null::name as scope_catalog, null::name as scope_schema, null::name as scope_name, null::int4 as maximum_cardinality,
  a.attnum::name as dtd_identifier, 'NO' as is_derived_reference_attribute
from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_attribute a on a.attrelid = c.oid
  join pg_type t on t.oid = a.atttypid join pg_namespace nt on nt.oid = t.typnamespace
  left join pg_collation co on co.oid = nullif(a.attcollation, 100) left join pg_namespace nc on nc.oid = co.collnamespace
where c.relkind = 'c' and a.attnum > 0 and not a.attisdropped
  and (pg_has_role(c.relowner, 'usage') or has_type_privilege(c.reltype, 'usage'))
-- information_schema.character_sets
select null::name as character_set_catalog, null::name as character_set_schema, 'UTF8'::name as character_set_name,
  'UCS'::name as character_repertoire, 'UTF8'::name as form_of_use, current_database() as default_collate_catalog,
  n.nspname as default_collate_schema, c.collname as default_collate_name
from pg_database d left join pg_collation c on (c.collcollate, c.collctype) = (d.datcollate, d.datctype)
  left join pg_namespace n on n.oid = c.collnamespace
where d.datname = current_database()
order by c.collname = d.datcollate desc, c.collname limit 1
-- information_schema.check_constraint_routine_usage
select distinct current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as specific_catalog, m.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name
from pg_depend d join pg_constraint k on k.oid = d.objid join pg_namespace n on n.oid = k.connamespace
  join pg_proc p on p.oid = d.refobjid join pg_namespace m on m.oid = p.pronamespace
where d.classid = 2606 and d.refclassid = 1255 and k.contype = 'c' and pg_has_role(p.proowner, 'usage')
-- information_schema.check_constraints
select distinct current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  substring(pg_get_constraintdef(k.oid) from 7) as check_clause
from pg_constraint k join pg_namespace n on n.oid = k.connamespace
where k.contype = 'c'
union all
select current_database(), n.nspname, (n.oid || '_' || c.oid || '_' || a.attnum || '_not_null')::name,
  a.attname || ' IS NOT NULL'
from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace
where a.attnotnull and a.attnum > 0 and not a.attisdropped and c.relkind in ('r', 'p')
-- information_schema.collation_character_set_applicability
select collation_catalog, collation_schema, collation_name, null::name as character_set_catalog,
  null::name as character_set_schema, 'UTF8'::name as character_set_name
from information_schema.collations
-- information_schema.collations
select current_database() as collation_catalog, n.nspname as collation_schema, c.collname as collation_name,
  'NO PAD' as pad_attribute
from pg_collation c join pg_namespace n on n.oid = c.collnamespace
-- information_schema.column_column_usage
select distinct current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, g.attname as dependent_column
from pg_attrdef e join pg_class c on c.oid = e.adrelid join pg_namespace n on n.oid = c.relnamespace
  join pg_attribute g on (g.attrelid, g.attnum) = (c.oid, e.adnum)
  join pg_depend d on (d.classid, d.objid, d.refclassid, d.refobjid) = (2604, e.oid, 1259, c.oid)
  join pg_attribute a on (a.attrelid, a.attnum) = (c.oid, d.refobjsubid)
where g.attgenerated <> '' and a.attnum <> g.attnum and pg_has_role(c.relowner, 'usage')
-- information_schema.column_domain_usage
select domain_catalog, domain_schema, domain_name, table_catalog, table_schema, table_name, column_name
from information_schema.columns where domain_name is not null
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
-- information_schema.column_udt_usage
select udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name, column_name
from information_schema.columns
-- information_schema.columns
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, a.attnum::int4 as ordinal_position,
  case when a.attgenerated = '' then pg_get_expr(d.adbin, d.adrelid) end as column_default,
  case when a.attnotnull or t.typnotnull then 'NO' else 'YES' end as is_nullable,
  case when b.typelem <> 0 and b.typlen = -1 then 'ARRAY' when b.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(b.oid, null) end as data_type,
  _pg_char_max_length(b.oid, greatest(a.atttypmod, t.typtypmod)) as character_maximum_length,
  _pg_char_octet_length(b.oid, greatest(a.atttypmod, t.typtypmod)) as character_octet_length,
  _pg_numeric_precision(b.oid, greatest(a.atttypmod, t.typtypmod)) as numeric_precision,
  _pg_numeric_precision_radix(b.oid, greatest(a.atttypmod, t.typtypmod)) as numeric_precision_radix,
  _pg_numeric_scale(b.oid, greatest(a.atttypmod, t.typtypmod)) as numeric_scale,
  _pg_datetime_precision(b.oid, greatest(a.atttypmod, t.typtypmod)) as datetime_precision,
  _pg_interval_type(b.oid, greatest(a.atttypmod, t.typtypmod)) as interval_type, null::int4 as interval_precision,
  null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, case when co.oid is not null then current_database() end as collation_catalog,
  nc.nspname as collation_schema, co.collname as collation_name, case when t.typtype = 'd' then current_database() end as domain_catalog,
  case when t.typtype = 'd' then nt.nspname end as domain_schema,
  case when t.typtype = 'd' then t.typname end as domain_name, current_database() as udt_catalog,
  nb.nspname as udt_schema, b.typname as udt_name, null::name as scope_catalog, null::name as scope_schema,
  null::name as scope_name, null::int4 as maximum_cardinality, a.attnum::name as dtd_identifier,
  'NO' as is_self_referencing, case when a.attidentity in ('a', 'd') then 'YES' else 'NO' end as is_identity,
  case a.attidentity when 'a' then 'ALWAYS' when 'd' then 'BY DEFAULT' end as identity_generation,
  s.seqstart::text as identity_start, s.seqincrement::text as identity_increment,
  s.seqmax::text as identity_maximum, s.seqmin::text as identity_minimum,
  case when s.seqcycle then 'YES' else 'NO' end as identity_cycle,
  case when a.attgenerated = '' then 'NEVER' else 'ALWAYS' end as is_generated,
  case when a.attgenerated <> '' then pg_get_expr(d.adbin, d.adrelid) end as generation_expression,
  case when c.relkind in ('r', 'p') or pg_column_is_updatable(c.oid, a.attnum, false) then 'YES' else 'NO' end as is_updatable
from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace
  join pg_type t on t.oid = a.atttypid join pg_namespace nt on nt.oid = t.typnamespace
  join pg_type b on b.oid = case t.typtype when 'd' then t.typbasetype else t.oid end
  join pg_namespace nb on nb.oid = b.typnamespace
  left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
  left join pg_depend p on p.refobjid = c.oid and p.refobjsubid = a.attnum and p.deptype = 'i'
    and p.classid = 1259
  left join pg_sequence s on s.seqrelid = p.objid
  left join pg_collation co on co.oid = nullif(nullif(a.attcollation, 0), 100)
  left join pg_namespace nc on nc.oid = co.collnamespace
where a.attnum > 0 and not a.attisdropped and c.relkind in ('r', 'v', 'p')
  and (has_column_privilege(c.oid, a.attnum, 'select, insert, update, references') or pg_has_role(c.relowner, 'usage'))
-- information_schema.constraint_column_usage
select distinct current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, current_database() as constraint_catalog, m.nspname as constraint_schema, k.conname as constraint_name
from pg_constraint k join pg_namespace m on m.oid = k.connamespace
  join pg_class c on c.oid = case when k.contype = 'f' then k.confrelid else k.conrelid end
  join pg_namespace n on n.oid = c.relnamespace
  join pg_attribute a on a.attrelid = c.oid
    and a.attnum = any (case when k.contype = 'f' then k.confkey else k.conkey end)
where k.contype <> 'x'
-- information_schema.constraint_table_usage
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  current_database() as constraint_catalog, m.nspname as constraint_schema, k.conname as constraint_name
from pg_constraint k join pg_namespace m on m.oid = k.connamespace
  join pg_class c on c.oid = case when k.contype = 'f' then k.confrelid else k.conrelid end
  join pg_namespace n on n.oid = c.relnamespace
where k.contype in ('f', 'p', 'u') and pg_has_role(c.relowner, 'usage')
-- information_schema.data_type_privileges
select current_database() as object_catalog, table_schema as object_schema, table_name as object_name,
  'TABLE' as object_type, dtd_identifier
from information_schema.columns
union all select current_database(), udt_schema, udt_name, 'USER-DEFINED TYPE', dtd_identifier
from information_schema.attributes
union all select current_database(), domain_schema, domain_name, 'DOMAIN', dtd_identifier
from information_schema.domains
union all select current_database(), specific_schema, specific_name, 'ROUTINE', dtd_identifier
from information_schema.parameters
union all select current_database(), specific_schema, specific_name, 'ROUTINE', dtd_identifier
from information_schema.routines
-- information_schema.domain_constraints
select current_database() as constraint_catalog, m.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as domain_catalog, n.nspname as domain_schema, t.typname as domain_name,
  'NO' as is_deferrable, 'NO' as initially_deferred
from pg_constraint k join pg_namespace m on m.oid = k.connamespace join pg_type t on t.oid = k.contypid
  join pg_namespace n on n.oid = t.typnamespace
where pg_has_role(t.typowner, 'usage') or has_type_privilege(t.oid, 'usage')
-- information_schema.domain_udt_usage
select udt_catalog, udt_schema, udt_name, domain_catalog, domain_schema, domain_name
from information_schema.domains
-- information_schema.domains
select current_database() as domain_catalog, n.nspname as domain_schema, t.typname as domain_name,
  case when b.typelem <> 0 and b.typlen = -1 then 'ARRAY' when b.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(b.oid, null) end as data_type,
  _pg_char_max_length(b.oid, t.typtypmod) as character_maximum_length,
  _pg_char_octet_length(b.oid, t.typtypmod) as character_octet_length,
  null::name as character_set_catalog, null::name as character_set_schema, null::name as character_set_name,
  case when co.oid is not null then current_database() end as collation_catalog, nc.nspname as collation_schema,
  co.collname as collation_name,
  _pg_numeric_precision(b.oid, t.typtypmod) as numeric_precision,
  _pg_numeric_precision_radix(b.oid, t.typtypmod) as numeric_precision_radix,
  _pg_numeric_scale(b.oid, t.typtypmod) as numeric_scale,
  _pg_datetime_precision(b.oid, t.typtypmod) as datetime_precision,
  _pg_interval_type(b.oid, t.typtypmod) as interval_type, null::int4 as interval_precision,
  pg_get_expr(t.typdefaultbin, 0) as domain_default,
  current_database() as udt_catalog, nb.nspname as udt_schema, b.typname as udt_name,
  null::name as scope_catalog, null::name as scope_schema, null::name as scope_name, null::int4 as maximum_cardinality,
  '1'::name as dtd_identifier
from pg_type t join pg_namespace n on n.oid = t.typnamespace join pg_type b on b.oid = t.typbasetype
  join pg_namespace nb on nb.oid = b.typnamespace
  left join pg_collation co on co.oid = nullif(t.typcollation, 100) left join pg_namespace nc on nc.oid = co.collnamespace
where t.typtype = 'd'
-- information_schema.element_types
select current_database() as object_catalog, n.nspname as object_schema, o.name as object_name,
  o.kind as object_type, o.place::name as collection_type_identifier,
  case when e.typelem <> 0 and e.typlen = -1 then 'ARRAY' when e.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(e.oid, null) end as data_type,
  null::int4 as character_maximum_length, null::int4 as character_octet_length,
  null::name as character_set_catalog, null::name as character_set_schema, null::name as character_set_name,
  case when co.oid is not null then current_database() end as collation_catalog, nc.nspname as collation_schema,
  co.collname as collation_name,
  null::int4 as numeric_precision, null::int4 as numeric_precision_radix, null::int4 as numeric_scale,
  null::int4 as datetime_precision, null::text as interval_type, null::int4 as interval_precision,
  null::text as domain_default, current_database() as udt_catalog, ne.nspname as udt_schema, e.typname as udt_name,
  null::name as scope_catalog, null::name as scope_schema, null::name as scope_name, null::int4 as maximum_cardinality,
  ('a' || o.place)::name as dtd_identifier
from (
  select c.relnamespace, c.relname, case c.relkind when 'c' then 'USER-DEFINED TYPE' else 'TABLE' end,
    a.attnum::int8, a.atttypid, a.attcollation
  from pg_class c join pg_attribute a on a.attrelid = c.oid
  where c.relkind in ('r', 'v', 'p', 'c') and a.attnum > 0 and not a.attisdropped
    and (c.relkind = 'c' or pg_has_role(c.relowner, 'usage')
      or has_column_privilege(c.oid, a.attnum, 'select, insert, update, references'))
  union all select typnamespace, typname, 'DOMAIN', 1, typbasetype, typcollation from pg_type where typtype = 'd'
  union all select p.pronamespace, (p.proname || '_' || p.oid)::name, 'ROUTINE', a.place - 1, a.kind, 0
  from pg_proc p,
    unnest(p.prorettype || coalesce(p.proallargtypes, p.proargtypes::oid[])) with ordinality a(kind, place)
) o(schema, name, kind, place, array_type, collation_id)
  join pg_namespace n on n.oid = o.schema join pg_type t on t.oid = o.array_type and t.typlen = -1
  join pg_type e on e.oid = t.typelem join pg_namespace ne on ne.oid = e.typnamespace
  left join pg_collation co on co.oid = nullif(o.collation_id, 100) left join pg_namespace nc on nc.oid = co.collnamespace
-- information_schema.enabled_roles
select rolname as role_name from pg_roles where pg_has_role(oid, 'usage')
-- information_schema.information_schema_catalog_name
select current_database() as catalog_name
-- information_schema.key_column_usage
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  a.attname as column_name, p.place::int4 as ordinal_position,
  case when k.contype = 'f' then
    (select array_position(indkey::int2[], k.confkey[p.place::int4]) + 1 from pg_index where indexrelid = k.conindid)
  end as position_in_unique_constraint
from pg_constraint k join pg_class c on c.oid = k.conrelid join pg_namespace n on n.oid = c.relnamespace,
  lateral unnest(k.conkey) with ordinality as p(attribute, place), pg_attribute a
where k.contype in ('p', 'u', 'f') and a.attrelid = c.oid and a.attnum = p.attribute
-- information_schema.parameters
select current_database() as specific_catalog, n.nspname as specific_schema,
  (p.proname || '_' || p.oid)::name as specific_name, a.place::int4 as ordinal_position,
  case coalesce(p.proargmodes[a.place::int4], 'i') when 'i' then 'IN' when 'v' then 'IN' when 'b' then 'INOUT' else 'OUT' end
    as parameter_mode,
  'NO' as is_result, 'NO' as as_locator, nullif(p.proargnames[a.place::int4], '')::name as parameter_name,
  case when t.typelem <> 0 and t.typlen = -1 then 'ARRAY' when t.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(t.oid, null) end as data_type,
  null::int4 as character_maximum_length, null::int4 as character_octet_length, null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, null::name as collation_catalog,
  null::name as collation_schema, null::name as collation_name, null::int4 as numeric_precision,
  null::int4 as numeric_precision_radix, null::int4 as numeric_scale, null::int4 as datetime_precision,
  null::text as interval_type, null::int4 as interval_precision, current_database() as udt_catalog,
  nt.nspname as udt_schema, t.typname as udt_name, null::name as scope_catalog, null::name as scope_schema,
  null::name as scope_name, null::int4 as maximum_cardinality, a.place::name as dtd_identifier,
  pg_get_function_arg_default(p.oid, a.place::int4) as parameter_default
from pg_proc p join pg_namespace n on n.oid = p.pronamespace,
  lateral unnest(coalesce(p.proallargtypes, p.proargtypes::oid[])) with ordinality as a(kind, place),
  pg_type t join pg_namespace nt on nt.oid = t.typnamespace
where t.oid = a.kind
-- information_schema.referential_constraints
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as unique_constraint_catalog, m.nspname as unique_constraint_schema,
  u.conname as unique_constraint_name,
  case k.confmatchtype when 'f' then 'FULL' else 'NONE' end as match_option,
  case k.confupdtype when 'c' then 'CASCADE' when 'n' then 'SET NULL' when 'd' then 'SET DEFAULT'
    when 'r' then 'RESTRICT' else 'NO ACTION' end as update_rule,
  case k.confdeltype when 'c' then 'CASCADE' when 'n' then 'SET NULL' when 'd' then 'SET DEFAULT'
    when 'r' then 'RESTRICT' else 'NO ACTION' end as delete_rule
from pg_constraint k join pg_namespace n on n.oid = k.connamespace
  left join pg_constraint u on u.conindid = k.conindid and u.contype in ('p', 'u')
  left join pg_namespace m on m.oid = u.connamespace
where k.contype = 'f'
-- information_schema.role_column_grants
select * from information_schema.column_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.role_routine_grants
select * from information_schema.routine_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.role_table_grants
select * from information_schema.table_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.role_udt_grants
select * from information_schema.udt_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.role_usage_grants
select * from information_schema.usage_privileges
where grantee <> 'PUBLIC' or grantor in (select role_name from information_schema.enabled_roles)
-- information_schema.routine_column_usage
select distinct current_database() as specific_catalog, n.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name,
  current_database() as routine_catalog, n.nspname as routine_schema, p.proname as routine_name,
  current_database() as table_catalog, m.nspname as table_schema, c.relname as table_name, a.attname as column_name
from pg_depend d join pg_proc p on p.oid = d.objid join pg_namespace n on n.oid = p.pronamespace
  join pg_class c on c.oid = d.refobjid join pg_namespace m on m.oid = c.relnamespace
  join pg_attribute a on (a.attrelid, a.attnum) = (c.oid, d.refobjsubid)
where d.classid = 1255 and d.refclassid = 1259 and pg_has_role(c.relowner, 'usage')
-- information_schema.routine_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as specific_catalog, n.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name,
  current_database() as routine_catalog, n.nspname as routine_schema, p.proname as routine_name, g.privilege_type,
  case when g.is_grantable or g.grantee = p.proowner then 'YES' else 'NO' end as is_grantable
from pg_proc p join pg_namespace n on n.oid = p.pronamespace,
  lateral aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) g
where g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage')
-- information_schema.routine_routine_usage
select distinct current_database() as specific_catalog, n.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name,
  current_database() as routine_catalog, m.nspname as routine_schema, (u.proname || '_' || u.oid)::name as routine_name
from pg_depend d join pg_proc p on p.oid = d.objid join pg_namespace n on n.oid = p.pronamespace
  join pg_proc u on u.oid = d.refobjid join pg_namespace m on m.oid = u.pronamespace
where d.classid = 1255 and d.refclassid = 1255 and p.prokind in ('f', 'p') and pg_has_role(u.proowner, 'usage')
-- information_schema.routine_sequence_usage
select distinct current_database() as specific_catalog, n.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name,
  current_database() as routine_catalog, n.nspname as routine_schema, p.proname as routine_name,
  current_database() as sequence_catalog, m.nspname as sequence_schema, c.relname as sequence_name
from pg_depend d join pg_proc p on p.oid = d.objid join pg_namespace n on n.oid = p.pronamespace
  join pg_class c on c.oid = d.refobjid join pg_namespace m on m.oid = c.relnamespace
where d.classid = 1255 and d.refclassid = 1259 and pg_has_role(c.relowner, 'usage') and c.relkind = 'S'
-- information_schema.routine_table_usage
select distinct current_database() as specific_catalog, n.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name,
  current_database() as routine_catalog, n.nspname as routine_schema, p.proname as routine_name,
  current_database() as table_catalog, m.nspname as table_schema, c.relname as table_name
from pg_depend d join pg_proc p on p.oid = d.objid join pg_namespace n on n.oid = p.pronamespace
  join pg_class c on c.oid = d.refobjid join pg_namespace m on m.oid = c.relnamespace
where d.classid = 1255 and d.refclassid = 1259 and pg_has_role(c.relowner, 'usage') and c.relkind in ('r', 'v', 'p')
-- information_schema.routines
select current_database() as specific_catalog, n.nspname as specific_schema,
  (p.proname || '_' || p.oid)::name as specific_name, current_database() as routine_catalog, n.nspname as routine_schema,
  p.proname as routine_name, case p.prokind when 'f' then 'FUNCTION' when 'p' then 'PROCEDURE' end as routine_type,
  null::name as module_catalog, null::name as module_schema, null::name as module_name, null::name as udt_catalog,
  null::name as udt_schema, null::name as udt_name,
  case when p.prokind = 'p' then null
    when t.typelem <> 0 and t.typlen = -1 then 'ARRAY' when t.typnamespace <> 11 then 'USER-DEFINED'
    else format_type(t.oid, null) end as data_type,
  null::int4 as character_maximum_length, null::int4 as character_octet_length, null::name as character_set_catalog,
  null::name as character_set_schema, null::name as character_set_name, null::name as collation_catalog,
  null::name as collation_schema, null::name as collation_name, null::int4 as numeric_precision,
  null::int4 as numeric_precision_radix, null::int4 as numeric_scale, null::int4 as datetime_precision,
  null::text as interval_type, null::int4 as interval_precision,
  case when p.prokind <> 'p' then current_database() end as type_udt_catalog,
  case when p.prokind <> 'p' then nt.nspname end as type_udt_schema,
  case when p.prokind <> 'p' then t.typname end as type_udt_name, null::name as scope_catalog,
  null::name as scope_schema, null::name as scope_name, null::int4 as maximum_cardinality,
  case when p.prokind <> 'p' then '0'::name end as dtd_identifier,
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
-- information_schema.schemata
select current_database() as catalog_name, n.nspname as schema_name, pg_get_userbyid(n.nspowner) as schema_owner,
  null::name as default_character_set_catalog, null::name as default_character_set_schema,
  null::name as default_character_set_name, null::text as sql_path
from pg_namespace n
where has_schema_privilege(n.oid, 'usage, create') or pg_has_role(n.nspowner, 'usage')
-- information_schema.sequences
select current_database() as sequence_catalog, n.nspname as sequence_schema, c.relname as sequence_name,
  format_type(s.seqtypid, null) as data_type, _pg_numeric_precision(s.seqtypid, -1) as numeric_precision,
  2 as numeric_precision_radix, 0 as numeric_scale, s.seqstart::text as start_value, s.seqmin::text as minimum_value,
  s.seqmax::text as maximum_value, s.seqincrement::text as increment,
  case when s.seqcycle then 'YES' else 'NO' end as cycle_option
from pg_sequence s join pg_class c on c.oid = s.seqrelid join pg_namespace n on n.oid = c.relnamespace
where c.oid not in (select objid from pg_depend where classid = 1259 and deptype = 'i')
-- information_schema.table_constraints
select current_database() as constraint_catalog, n.nspname as constraint_schema, k.conname as constraint_name,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  case k.contype when 'c' then 'CHECK' when 'f' then 'FOREIGN KEY' when 'p' then 'PRIMARY KEY'
    when 'u' then 'UNIQUE' end as constraint_type,
  case when k.condeferrable then 'YES' else 'NO' end as is_deferrable,
  case when k.condeferred then 'YES' else 'NO' end as initially_deferred, 'YES' as enforced,
  case when k.contype = 'u' then
    (select case when not indnullsnotdistinct then 'YES' else 'NO' end from pg_index where indexrelid = k.conindid)
  end as nulls_distinct
from pg_constraint k join pg_class c on c.oid = k.conrelid join pg_namespace n on n.oid = c.relnamespace
where k.contype not in ('t', 'x')
union all
select current_database(), n.nspname, (n.oid || '_' || c.oid || '_' || a.attnum || '_not_null')::name,
  current_database(), n.nspname, c.relname, 'CHECK', 'NO', 'NO', 'YES', null
from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace
where a.attnotnull and a.attnum > 0 and not a.attisdropped and c.relkind in ('r', 'p')
-- information_schema.table_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name, g.privilege_type,
  case when g.is_grantable or g.grantee = c.relowner then 'YES' else 'NO' end as is_grantable,
  case g.privilege_type when 'SELECT' then 'YES' else 'NO' end as with_hierarchy
from pg_class c join pg_namespace n on n.oid = c.relnamespace,
  lateral aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) g
where c.relkind in ('r', 'v', 'p') and g.privilege_type <> 'MAINTAIN'
  and (g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage'))
-- information_schema.tables
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  case when c.relpersistence = 't' then 'LOCAL TEMPORARY' when c.relkind = 'v' then 'VIEW' else 'BASE TABLE' end
    as table_type,
  null::name as self_referencing_column_name, null::text as reference_generation,
  null::name as user_defined_type_catalog, null::name as user_defined_type_schema,
  null::name as user_defined_type_name,
  case when c.relkind <> 'v' or pg_relation_is_updatable(c.oid, false) & 8 = 8 then 'YES' else 'NO' end as is_insertable_into,
  'NO' as is_typed, case when c.relpersistence = 't' then 'PRESERVE' end as commit_action
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'v', 'p') and (has_any_column_privilege(c.oid, 'select, insert, update, references')
  or has_table_privilege(c.oid, 'delete, truncate, trigger') or pg_has_role(c.relowner, 'usage'))
-- information_schema.triggered_update_columns
select current_database() as trigger_catalog, n.nspname as trigger_schema, t.tgname as trigger_name,
  current_database() as event_object_catalog, n.nspname as event_object_schema, c.relname as event_object_table,
  a.attname as event_object_column
from pg_trigger t join pg_class c on c.oid = t.tgrelid join pg_namespace n on n.oid = c.relnamespace
  join pg_attribute a on a.attrelid = c.oid and a.attnum = any (t.tgattr)
-- information_schema.triggers
select current_database() as trigger_catalog, n.nspname as trigger_schema, t.tgname as trigger_name,
  e.name as event_manipulation, current_database() as event_object_catalog, n.nspname as event_object_schema,
  c.relname as event_object_table,
  (rank() over (partition by n.oid, c.oid, e.bit, t.tgtype & 1, t.tgtype & 66 order by t.tgname))::int4 as action_order,
  (regexp_match(pg_get_triggerdef(t.oid), 'WHEN \((.*)\) EXECUTE FUNCTION'))[1] as action_condition,
  substring(pg_get_triggerdef(t.oid) from position('EXECUTE FUNCTION' in substring(pg_get_triggerdef(t.oid) from 48)) + 47) as action_statement,
  case t.tgtype & 1 when 1 then 'ROW' else 'STATEMENT' end as action_orientation,
  case t.tgtype & 66 when 2 then 'BEFORE' when 64 then 'INSTEAD OF' else 'AFTER' end as action_timing,
  t.tgoldtable as action_reference_old_table, t.tgnewtable as action_reference_new_table,
  null::name as action_reference_old_row, null::name as action_reference_new_row, null::timestamptz as created
from pg_trigger t join pg_class c on c.oid = t.tgrelid join pg_namespace n on n.oid = c.relnamespace
  join (values (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) e(bit, name) on t.tgtype & e.bit <> 0
-- information_schema.udt_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as udt_catalog, n.nspname as udt_schema, t.typname as udt_name, 'TYPE USAGE' as privilege_type,
  case when g.is_grantable or g.grantee = t.typowner then 'YES' else 'NO' end as is_grantable
from pg_type t join pg_namespace n on n.oid = t.typnamespace,
  lateral aclexplode(coalesce(t.typacl, acldefault('T', t.typowner))) g
where t.typtype = 'c' and (g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage'))
-- information_schema.usage_privileges
select pg_get_userbyid(g.grantor) as grantor, case g.grantee when 0 then 'PUBLIC' else pg_get_userbyid(g.grantee) end as grantee,
  current_database() as object_catalog, n.nspname as object_schema, o.name as object_name, o.kind as object_type,
  g.privilege_type, case when o.kind <> 'COLLATION' and (g.is_grantable or g.grantee = o.owner) then 'YES' else 'NO' end
    as is_grantable
from (
  select typnamespace, typname, 'DOMAIN', typowner, coalesce(typacl, acldefault('T', typowner))
  from pg_type where typtype = 'd'
  union all select relnamespace, relname, 'SEQUENCE', relowner, coalesce(relacl, acldefault('s', relowner))
  from pg_class where relkind = 'S'
  union all select collnamespace, collname, 'COLLATION', collowner, acldefault('T', collowner) from pg_collation
) o(schema, name, kind, owner, acl) join pg_namespace n on n.oid = o.schema, lateral aclexplode(o.acl) g
where g.privilege_type = 'USAGE' and (o.kind <> 'COLLATION' or g.grantee = 0)
  and (g.grantee = 0 or pg_has_role(g.grantee, 'usage') or pg_has_role(g.grantor, 'usage'))
-- information_schema.user_defined_types
select current_database() as user_defined_type_catalog, n.nspname as user_defined_type_schema,
  c.relname as user_defined_type_name, 'STRUCTURED' as user_defined_type_category, 'YES' as is_instantiable,
  null::text as is_final, null::text as ordering_form, null::text as ordering_category,
  null::name as ordering_routine_catalog, null::name as ordering_routine_schema, null::name as ordering_routine_name,
  null::text as reference_type, null::text as data_type, null::int4 as character_maximum_length,
  null::int4 as character_octet_length,
  null::name as character_set_catalog, null::name as character_set_schema, null::name as character_set_name,
  null::name as collation_catalog, null::name as collation_schema, null::name as collation_name,
  null::int4 as numeric_precision, null::int4 as numeric_precision_radix, null::int4 as numeric_scale,
  null::int4 as datetime_precision, null::text as interval_type, null::int4 as interval_precision,
  null::name as source_dtd_identifier, null::name as ref_dtd_identifier
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind = 'c' and (pg_has_role(c.relowner, 'usage') or has_type_privilege(c.reltype, 'usage'))
-- information_schema.view_column_usage
select distinct current_database() as view_catalog, n.nspname as view_schema, v.relname as view_name,
  current_database() as table_catalog, m.nspname as table_schema, c.relname as table_name, a.attname as column_name
from pg_depend d join pg_rewrite r on r.oid = d.objid join pg_class v on v.oid = r.ev_class
  join pg_namespace n on n.oid = v.relnamespace
  join pg_class c on c.oid = d.refobjid join pg_namespace m on m.oid = c.relnamespace
  join pg_attribute a on (a.attrelid, a.attnum) = (c.oid, d.refobjsubid)
where d.classid = 2618 and d.refclassid = 1259 and v.relkind = 'v' and c.relkind in ('r', 'v', 'p')
  and c.oid <> v.oid and pg_has_role(c.relowner, 'usage')
-- information_schema.view_routine_usage
select distinct current_database() as table_catalog, n.nspname as table_schema, v.relname as table_name,
  current_database() as specific_catalog, m.nspname as specific_schema, (p.proname || '_' || p.oid)::name as specific_name
from pg_depend d join pg_rewrite r on r.oid = d.objid join pg_class v on v.oid = r.ev_class
  join pg_namespace n on n.oid = v.relnamespace
  join pg_proc p on p.oid = d.refobjid join pg_namespace m on m.oid = p.pronamespace
where d.classid = 2618 and d.refclassid = 1255 and v.relkind = 'v' and pg_has_role(p.proowner, 'usage')
-- information_schema.view_table_usage
select distinct current_database() as view_catalog, n.nspname as view_schema, v.relname as view_name,
  current_database() as table_catalog, m.nspname as table_schema, c.relname as table_name
from pg_depend d join pg_rewrite r on r.oid = d.objid join pg_class v on v.oid = r.ev_class
  join pg_namespace n on n.oid = v.relnamespace
  join pg_class c on c.oid = d.refobjid join pg_namespace m on m.oid = c.relnamespace
where d.classid = 2618 and d.refclassid = 1259 and v.relkind = 'v' and c.relkind in ('r', 'v', 'p')
  and c.oid <> v.oid and pg_has_role(c.relowner, 'usage')
-- information_schema.views
select current_database() as table_catalog, n.nspname as table_schema, c.relname as table_name,
  case when pg_has_role(c.relowner, 'usage') then pg_get_viewdef(c.oid) end as view_definition,
  case when 'check_option=cascaded' = any (c.reloptions) then 'CASCADED'
    when 'check_option=local' = any (c.reloptions) then 'LOCAL' else 'NONE' end as check_option,
  case when pg_relation_is_updatable(c.oid, false) & 20 = 20 then 'YES' else 'NO' end as is_updatable,
  case when pg_relation_is_updatable(c.oid, false) & 8 = 8 then 'YES' else 'NO' end as is_insertable_into,
  case when exists (select from pg_trigger where tgrelid = c.oid and tgtype & 81 = 81) then 'YES' else 'NO' end
    as is_trigger_updatable,
  case when exists (select from pg_trigger where tgrelid = c.oid and tgtype & 73 = 73) then 'YES' else 'NO' end
    as is_trigger_deletable,
  case when exists (select from pg_trigger where tgrelid = c.oid and tgtype & 69 = 69) then 'YES' else 'NO' end
    as is_trigger_insertable_into
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind = 'v'
