"""How the rows of each catalog are named and matched, and what their numbers refer to."""

IN_TABLE = "select oid, {1}::regclass || '.' || {2} as name from {0}"
BY_METHOD = """select o.oid, amname || '.' || {1} as name from {0} o join pg_am m on m.oid = {2}"""
# The name of each object, by the catalog that lists it.
NAMES = {
    "pg_am": "select oid, amname as name from pg_am",
    "pg_attrdef": IN_TABLE.format("pg_attrdef", "adrelid", "adnum"),
    "pg_authid": "select oid, rolname as name from pg_roles",
    "pg_cast": "select oid, castsource::regtype || '>' || casttarget::regtype as name from pg_cast",
    "pg_class": "select oid, relnamespace::regnamespace || '.' || relname as name from pg_class",
    "pg_collation": "select oid, collname as name from pg_collation",
    "pg_constraint": IN_TABLE.format("pg_constraint", "conrelid", "conname"),
    "pg_database": "select oid, datname as name from pg_database",
    "pg_default_acl": "select oid, defaclobjtype as name from pg_default_acl",
    "pg_extension": "select oid, extname as name from pg_extension",
    "pg_language": "select oid, lanname as name from pg_language",
    "pg_namespace": "select oid, nspname as name from pg_namespace",
    "pg_opclass": BY_METHOD.format("pg_opclass", "opcname", "opcmethod"),
    "pg_operator": "select oid, oid::regoperator as name from pg_operator",
    "pg_opfamily": BY_METHOD.format("pg_opfamily", "opfname", "opfmethod"),
    "pg_policy": IN_TABLE.format("pg_policy", "polrelid", "polname"),
    "pg_proc": "select oid, oid::regprocedure as name from pg_proc",
    "pg_rewrite": IN_TABLE.format("pg_rewrite", "ev_class", "rulename"),
    "pg_tablespace": "select oid, spcname as name from pg_tablespace",
    "pg_trigger": IN_TABLE.format("pg_trigger", "tgrelid", "tgname"),
    "pg_ts_config": "select oid, cfgname as name from pg_ts_config",
    "pg_ts_dict": "select oid, dictname as name from pg_ts_dict",
    "pg_ts_template": "select oid, tmplname as name from pg_ts_template",
    "pg_type": "select oid, typnamespace::regnamespace || '.' || typname as name from pg_type",
}

COLUMNS_BY_TARGET = {
    "pg_am": "relam amopmethod opcmethod opfmethod",
    "pg_authid": """relowner typowner proowner nspowner oprowner opcowner opfowner collowner
        extowner lanowner cfgowner dictowner datdba spcowner defaclrole polroles roleid member
        grantor grosysid grolist usesysid""",
    "pg_class": """attrelid adrelid conrelid conindid confrelid indexrelid indrelid inhrelid
        inhparent partrelid partdefid polrelid ev_class seqrelid tgrelid tgconstrrelid
        tgconstrindid typrelid classid refclassid classoid reltoastrelid""",
    "pg_collation": "attcollation typcollation indcollation partcollation rngcollation",
    "pg_constraint": "conparentid tgconstraint",
    "pg_language": "prolang",
    "pg_namespace": """relnamespace typnamespace pronamespace connamespace oprnamespace opcnamespace
        opfnamespace collnamespace extnamespace defaclnamespace cfgnamespace dictnamespace
        tmplnamespace""",
    "pg_opclass": "indclass partclass rngsubopc",
    "pg_operator": "oprcom oprnegate amopopr aggsortop conpfeqop conppeqop conffeqop conexclop",
    "pg_opfamily": "opcfamily amopfamily amopsortfamily amprocfamily",
    "pg_proc": "castfunc tgfoid aggfnoid lanplcallfoid laninline lanvalidator",
    "pg_ts_config": "mapcfg",
    "pg_ts_dict": "mapdict",
    "pg_ts_template": "dicttemplate",
    "pg_type": """atttypid reltype typelem typarray typbasetype prorettype proargtypes
        proallargtypes provariadic castsource casttarget oprleft oprright oprresult opcintype
        opckeytype amoplefttype amoprighttype amproclefttype amprocrighttype aggtranstype
        aggmtranstype contypid enumtypid seqtypid rngtypid rngsubtype rngmultitypid""",
}
# The catalog whose numbers a column holds.
REFERENCES = {
    column: target for target, columns in COLUMNS_BY_TARGET.items() for column in columns.split()
}

# What is compared in place of a column. Most of these hold an expression's tree in PostgreSQL.
TREES = {
    "pg_aggregate": {"aggfnoid": "aggfnoid::oid"},
    "pg_attrdef": {"adbin": "pg_get_expr(adbin, adrelid)"},
    "pg_class": {"relpartbound": "pg_get_expr(relpartbound, oid)"},
    "pg_constraint": {"conbin": "pg_get_constraintdef(oid)"},
    "pg_index": {
        "indexprs": "pg_get_expr(indexprs, indrelid)",
        "indpred": "pg_get_expr(indpred, indrelid)",
    },
    "pg_policy": {"polqual": "pg_get_expr(polqual, polrelid)"},
    "pg_proc": {
        "proargdefaults": """concat(proargdefaults is null, pg_get_function_arguments(oid), ' ',
            pg_get_function_result(oid))"""
    },
    "pg_trigger": {"tgqual": "pg_get_triggerdef(oid)"},
    "pg_type": {"typdefaultbin": "pg_get_expr(typdefaultbin, 0)"},
}

TABLE = "table_schema table_name"
# The columns by which rows are matched. The rows of other relations must be equal as a whole.
KEYS = dict.fromkeys(NAMES, "oid") | {
    "pg_aggregate": "aggfnoid",
    "pg_amop": "amopfamily amopstrategy amopopr",
    "pg_attribute": "attrelid attnum",
    "pg_authid": "rolname",
    "pg_description": "classoid objoid objsubid",
    "pg_enum": "enumtypid enumlabel",
    "pg_index": "indexrelid",
    "pg_indexes": "indexname",
    "pg_matviews": "matviewname",
    "pg_partitioned_table": "partrelid",
    "pg_range": "rngtypid",
    "pg_roles": "rolname",
    "pg_sequence": "seqrelid",
    "pg_tables": "schemaname tablename",
    "pg_views": "schemaname viewname",
    "attributes": "udt_name attribute_name",
    "check_constraints": "constraint_schema constraint_name",
    "columns": f"{TABLE} column_name",
    "domains": "domain_schema domain_name",
    "element_types": "object_schema object_name object_type collection_type_identifier",
    "key_column_usage": f"{TABLE} constraint_name column_name",
    "parameters": "specific_name ordinal_position",
    "referential_constraints": "constraint_name",
    "routines": "specific_name",
    "sequences": "sequence_name",
    "table_constraints": f"{TABLE} constraint_name",
    "tables": TABLE,
    "triggers": "trigger_name event_manipulation",
    "views": TABLE,
}
