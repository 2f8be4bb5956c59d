"""Ordinary arguments for the built-in functions, and the accepted differences of their results."""

from collections.abc import Sequence

from values.known import Known, are, are_close

Texts = Sequence[str | None]


def each(names: str, texts: Texts) -> dict[str, Texts]:
    return dict.fromkeys(names.split(), texts)


SCHEMA = """
    create extension citext; create extension hstore; create extension ltree;
    create extension pg_trgm; create extension pgcrypto; create extension unaccent;
    create extension "uuid-ossp"; create extension btree_gist;
    create type mood as enum ('sad', 'calm', 'glad');
    create type pair as (a int, b text);
    create table things (id serial primary key, name text);
    create view names as select name from things;
    create sequence counter;
"""

POLYMORPHIC = {
    "any": "int4",
    "anyelement": "int4",
    "anynonarray": "int4",
    "anycompatible": "int4",
    "anyarray": "_int4",
    "anycompatiblearray": "_int4",
    "anyrange": "int4range",
    "anymultirange": "int4multirange",
    "anyenum": "mood",
    "record": "pair",
}

TEXTS = ["Fat cats sat", "at"]
INTEGERS = ["4", "2"]
# Two values of each type. The places of a call take them in turn.
VALUES: dict[str, Texts] = {
    **each("text varchar bpchar name citext", TEXTS),
    **each("int2 int4 int8 xid xid8 cid cstring", INTEGERS),
    **each("float4 float8 numeric", ["0.5", "2.25"]),
    **each("json jsonb", ['{"a": 1, "at": [2, null]}', '[1, "at", {"a": 2}]']),
    **each("bit varbit", ["1010", "0110"]),
    **each("int4range int8range numrange", ["[1,5)", "[3,9)"]),
    **each("daterange tsrange tstzrange", ["[2020-01-01,2020-03-01)"]),
    **each("_int2 _int4 _float4 _float8 _numeric", ["{1,2,3}", "{2,4}"]),
    **each("int2vector oidvector", ["23 25", "25"]),
    "_aclitem": ["{postgres=r/postgres}"],
    "_char": ["{a,b}"],
    "_lquery": ["{a.*,*.c}"],
    "_ltree": ["{a.b,c}", "{a}"],
    "_text": ["{a,at}", "{at,b}"],
    "aclitem": ["postgres=r/postgres"],
    "bool": ["t", "f"],
    "box": ["(0,0),(2,2)", "(1,1),(4,3)"],
    "bytea": ["\\x61626364", "\\x62"],
    "char": ["r", "a"],
    "cidr": ["10.1.0.0/16", "10.0.0.0/8"],
    "circle": ["<(0,0),2>", "<(1,1),3>"],
    "date": ["2020-02-29", "2021-07-04"],
    "hstore": ["a=>1, at=>2", "at=>2"],
    "inet": ["10.1.2.3/16", "10.1.0.1"],
    "int4multirange": ["{[1,3),[5,8)}", "{[2,6)}"],
    "interval": ["1 year 2 mons 3 days 04:05:06", "90 minutes"],
    "jsonpath": ["$.a", "$[*] == 1"],
    "lquery": ["a.*", "*.c"],
    "ltree": ["a.b.c.d", "a.b"],
    "ltxtquery": ["a & b", "c"],
    "macaddr": ["08:00:2b:01:02:03", "08:00:2b:01:02:04"],
    "macaddr8": ["08:00:2b:ff:fe:01:02:03", "08:00:2b:ff:fe:01:02:04"],
    "mood": ["sad", "glad"],
    "oid": ["1259", "23"],
    "pair": ["(1,a)", "(2,b)"],
    "pg_lsn": ["1/10", "0/8"],
    "point": ["(1,2)", "(3,5)"],
    "regclass": ["things", "things_pkey"],
    "regcollation": ['"C"', '"POSIX"'],
    "regconfig": ["english", "simple"],
    "regdictionary": ["english_stem", "simple"],
    "regnamespace": ["public", "pg_catalog"],
    "regoper": ["||/", "|/"],
    "regoperator": ["+(int4,int4)", "-(none,int8)"],
    "regproc": ["now", "pi"],
    "regprocedure": ["lower(text)", "abs(int4)"],
    "regrole": ["postgres"],
    "regtype": ["int4", "text"],
    "tid": ["(0,1)", "(1,2)"],
    "time": ["10:20:30.5", "23:00"],
    "timestamp": ["2020-02-29 10:20:30.5", "2021-07-04 23:00"],
    "timestamptz": ["2020-02-29 10:20:30.5+01", "2021-07-04 23:00+00"],
    "timetz": ["10:20:30.5+01", "23:00-05"],
    "tsquery": ["fat & cat", "sat"],
    "tsvector": ["fat:1 cat:2A sat:3", "rat:1"],
    "uuid": ["6ba7b810-9dad-11d1-80b4-00c04fd430c8", "6ba7b811-9dad-11d1-80b4-00c04fd430c8"],
}

# The first arguments of a function, by its name or signature, where any value will not do.
ARGUMENTS: dict[str, Texts] = {
    **each("date_part extract date_trunc", ["'hour'", None, "'Asia/Tokyo'"]),
    **each("encode decode", ["'6162'", "'hex'"]),
    **each("convert convert_from convert_to", [None, "'UTF8'", "'UTF8'"]),
    **each("nextval currval setval pg_sequence_last_value", ["'counter'"]),
    **each("normalize is_normalized", [None, "'NFC'"]),
    **each("pg_sleep setseed", ["0"]),
    **each("to_regclass pg_get_serial_sequence", ["'things'", "'id'"]),
    **each("regexp_match regexp_matches regexp_like", [None, None, "'i'"]),
    **each("regexp_split_to_array regexp_split_to_table", [None, None, "'i'"]),
    **each("json_populate_record json_populate_recordset", ["null::pair"]),
    **each("jsonb_populate_record jsonb_populate_recordset", ["null::pair"]),
    **each("ts_parse(text,text) ts_token_type(text)", ["'default'"]),
    **each("ts_parse(oid,text) ts_token_type(oid) pg_ts_parser_is_visible", ["3722"]),
    **each("pg_tablespace_size(oid) pg_tablespace_location", ["1663"]),
    **each("pg_opclass_is_visible pg_opfamily_is_visible", ["1981"]),
    "acldefault": ["'r'", "10"],
    "aclitemin": ["'postgres=r/postgres'"],
    "crypt": [None, "'$2a$04$abcdefghijklmnopqrstuu'"],
    "hstore_in": ["'a=>1'"],
    "length(bytea,name)": [None, "'UTF8'"],
    "pg_current_logfile": ["'stderr'"],
    "pg_describe_object": ["1259", "'things'::regclass", "2"],
    "pg_encoding_to_char": ["6"],
    "pg_relation_is_publishable": ["'things'"],
    "pg_relation_size": [None, "'main'"],
    "pg_sequence_parameters": ["'counter'::regclass"],
    "pg_stat_get_progress_info": ["'VACUUM'"],
    "pg_tablespace_size(name)": ["'pg_default'"],
    "pg_ts_config_is_visible": ["3748"],
    "pg_ts_dict_is_visible": ["3765"],
    "pg_ts_template_is_visible": ["3727"],
    "regexp_count": [None, None, None, "'i'"],
    "regexp_instr": [None, None, None, None, "0", "'i'"],
    "regexp_replace": [None, None, None, None, None, "'i'"],
    "regexp_replace(text,text,text,text)": [None, None, None, "'g'"],
    "regexp_substr": [None, None, None, None, "'i'"],
    "regprocedurein": ["'lower(text)'"],
    "regprocin": ["'now'"],
    "setweight": [None, "'a'"],
    "to_regrole": ["'postgres'"],
    "unaccent(regdictionary,text)": ["'unaccent'"],
    "current_setting": ["'TimeZone'"],
    "digest": [None, "'sha256'"],
    "extract(text,date)": ["'year'"],
    "hmac": [None, None, "'sha256'"],
    "pg_size_bytes": ["'2 kB'"],
    "set_config": ["'app.name'"],
    "timezone(text,timestamp)": ["'Asia/Tokyo'"],
    "timezone(text,timestamptz)": ["'Asia/Tokyo'"],
    "timezone(text,timetz)": ["'UTC'"],
    "to_char": [None, "'HH24 999D9'"],
    "to_date": ["'2020-02-29'", "'YYYY-MM-DD'"],
    "to_number": ["'12.5'", "'99D9'"],
    "to_regproc": ["'now'"],
    "to_regprocedure": ["'lower(text)'"],
    "to_regtype": ["'varchar(3)[]'"],
    "to_timestamp(text,text)": ["'2020-02-29'", "'YYYY-MM-DD'"],
}

# The object that a function such as `has_table_privilege` asks about, its type, and the privilege.
INQUIRIES = {
    "has_any_column_privilege": ("things", "regclass", "select"),
    "has_column_privilege": ("things", "regclass", "update"),
    "has_database_privilege": ("postgres", "", "connect"),
    "has_function_privilege": ("lower(text)", "regprocedure", "execute"),
    "has_language_privilege": ("sql", "", "usage"),
    "has_schema_privilege": ("public", "regnamespace", "usage"),
    "has_sequence_privilege": ("counter", "regclass", "usage"),
    "has_table_privilege": ("things", "regclass", "insert, delete"),
    "has_tablespace_privilege": ("pg_default", "", "create"),
    "has_type_privilege": ("mood", "regtype", "usage"),
    "pg_has_role": ("postgres", "regrole", "member"),
}
NUMBERS = {
    "postgres": "select oid from pg_database where datname = 'postgres'",
    "sql": "14",
    "pg_default": "1663",
}

# Signatures that are left out, with the reason.
NOT_CALLED = {
    r"[(,](internal|pg_node_tree|unknown|void|xml|trigger|cstring\[\])[,)]": "No value has this type.",
    r"^any(element|compatible|nonarray)?_out": "PostgreSQL has them only to fill its types' rows.",
    r"^inet_client_": "PostgreSQL is reached through a socket without an address.",
    r"^pg_node_tree_": "The catalogs hold text in place of trees.",
    r"^pg_(sleep_|cancel_backend|terminate_backend)": "They would stop the session.",
}

# pgcrypto has a copy of this built-in function. The binder finds the built-in one under any schema.
UNLISTED = ["public.gen_random_uuid()"]

# Calls of which only the type is compared, and whether the result is NULL, with the reason.
VARYING = {
    r'"(now|\w+_timestamp|timeofday|pg_postmaster_start_time)"\(\)': "They read the clock.",
    r'"(random|gen_random_\w+|gen_salt|uuid_generate_v(1|1mc|4)|pgp_sym_encrypt\w*)"': "Random.",
    r'"(pg_export_snapshot|pg_ls_waldir|regclasssend|enum_send)"': "They are local.",
    r'"pg_(available_ext\w+|lock_status|show_all_settings|timezone_\w+)"': "They list the server's.",
    r'"regclass"::"(oid|int)': "The servers give other numbers to a table.",
    r'"(age|mxid_age)"\([^,]*xid': "Rows are never frozen.",
    r'"(version|pg_backend_pid|txid_current\w*|pg_current_\w+)"': "They describe the server.",
    r'"pg_(\w+_)?(relation|table|indexes|database)_size"': "Rows are stored in another form.",
}

KNOWN = [
    Known(
        "Functions that read a value by its type's number, or apply a modifier, are only listed.",
        r'(in|out|_send|"(bit|varbit|bpchar|varchar|numeric|interval|time\w*))"\(',
        are("error 0A000", ""),
    ),
    Known("A `tid` is a row's key, and no page and line.", '"tid"', are("error 22P02", "")),
    Known(
        "An `oidvector` sorts as an array, not by its length first.", "oidvector", are("16", "16")
    ),
    Known("The last digit depends on the library.", r"cbrt|\|\|/", are_close),
    Known(
        "A NULL among several ranges gives NULL.", "multirange.*null", are(".*null", "error 22004")
    ),
    Known("A NULL row has no fields to list.", r'"hstore"\(null::"pair', are(".*null", "user:")),
    Known("The keys must be given as one array.", '"jsonb_delete"', are("error 42883", "")),
    Known("No rows lie in a tablespace.", "pg_tablespace_size", are("20:null", "20:")),
    Known("PostgreSQL sorts the operands of a rewritten query.", "ts_rewrite", are("3615", "3615")),
]
