"""The accepted differences between the catalogs here and in PostgreSQL, each with its reason."""

import re
from typing import NamedTuple


class Difference(NamedTuple):
    relation: str
    key: str
    # `missing` for a row that only PostgreSQL has, and `further` for one that only Quorate has.
    column: str
    got: str
    wanted: str

    def __str__(self) -> str:
        if self.column in ("missing", "further"):
            return f"{self.column} row: {self.key}"
        return f"{self.column} of {self.key} is {self.got!r}, PostgreSQL {self.wanted!r}"


class Known(NamedTuple):
    """The patterns must match the whole relation and column, and a part of the others."""

    reason: str
    relations: str
    columns: str
    key: str = ""
    got: str = ""
    wanted: str = ""

    def covers(self, difference: Difference) -> bool:
        relation, key, column, got, wanted = difference
        return bool(
            re.fullmatch(self.relations, relation)
            and re.fullmatch(self.columns, column)
            and re.search(self.key, key)
            and re.search(self.got, got)
            and re.search(self.wanted, wanted)
        )


# Relations whose rows do not follow from the schema, with the reason.
UNCOMPARED = {
    r"pg_stat(io)?_.*|pg_locks|pg_cursors|pg_prepared_statements": "They show activity.",
    r"pg_statistic|pg_stats": "The planner samples rows, and stores no statistics.",
    r"pg_(file_)?settings|pg_config|pg_hba_file_rules|pg_ident_file_mappings": "Configuration.",
    r"pg_backend_memory_contexts|pg_shmem_allocations": "They show PostgreSQL's memory.",
    r"pg_timezone_.*": "They follow the machine's time zone database.",
    r"pg_available_extension.*": "They list what the machine has installed.",
    r"sql_.*": "They describe conformance to the standard, and give 0A000.",
}

ROWS = "missing|further"
# A row about a system relation, or about its type.
SYSTEM = r"(information_schema|pg_catalog|pg_toast)[. ]_*(pg_|quorate_)|information_schema[. ]"
# Any row that names no object of `schema.sql`.
BUILT_IN = r"^(?!.*(shop|Odd Name))"
OF_ROUTINES = "pg_proc|routines|parameters|routine_privileges|role_routine_grants"
OF_SYSTEM = """pg_(attribute|class|type|tables|views)|(column|table|udt)_privileges|tables|views
    |role_(column|table|udt)_grants|columns|column_(udt|domain)_usage|data_type_privileges
    |element_types|(table|check)_constraints""".replace("\n    ", "")
SHAPES = r"money|cash|\b_?line\b|lseg|\b_?path\b|polygon|poly_ops|xml"
# Functions whose volatility is another here. Indexes of earlier releases may call the immutable ones.
VOLATILITY = r"""^("?overlaps|acldefault|age|array_to_string|convert\w*|concat\w*|date_trunc|format|length|version
    |extensions.populate_record|generate_series|jsonb?_build_\w+|make_timestamptz|quote_\w+
    |to_date|to_number|ts_debug|ts_parse|ts_token_type|pg_\w+)"?\(""".replace("\n    ", "")

KNOWN = [
    # What PostgreSQL has for its storage and planner.
    Known(
        "Rows lie in no pages or files, are never frozen, and are counted without ANALYZE.",
        "pg_class|pg_database",
        "relfilenode|relpages|reltuples|relallvisible|reltoastrelid|(rel|dat)(frozenxid|minmxid)",
    ),
    Known(
        "Large values need no TOAST tables.",
        "pg_(namespace|class|attribute|index|depend)|schemata",
        "missing",
        "pg_toast",
    ),
    Known(
        "Index methods, estimates, languages and ranges are code without functions in `pg_proc`.",
        "pg_(am|operator|proc|language|range|type)",
        "amhandler|oprrest|oprjoin|prosupport|lan(plcallfoid|inline|validator)|rng.*|typanalyze",
        got="^[-0]$",
    ),
    Known(
        "PostgreSQL 15.20 notes a version with some columns.",
        "pg_attribute",
        "attoptions",
        wanted="^{pg_attver=[0-9]+}$",
    ),
    Known("Operator classes have no support functions.", "pg_amproc", "missing"),
    Known(
        "A built-in aggregate is computed as a whole, without support functions or a state type.",
        "pg_aggregate",
        "agg(?!kind|numdirectargs|sortop).*",
        BUILT_IN,
    ),
    Known("No index serves `bool_and` or `bool_or`.", "pg_aggregate", "aggsortop", "bool"),
    Known(
        "An index has the types of its keys, and none of its own for hashes or summaries.",
        "pg_opclass|pg_attribute",
        "opckeytype|att(typid|len|byval|storage|typmod|collation|align)",
        r"^gi(n|st)\.|^shop\.(customers_data|orders_code|orders_customer_during_excl) ",
    ),
    Known(
        "Foreign keys are checked without triggers.", "pg_trigger|pg_depend", "missing", "RI_Con"
    ),
    # The system relations themselves.
    Known(
        "System relations are computed. They have no indexes, rules, grants or domains, and Quorate "
        "adds its own.",
        OF_SYSTEM,
        ".*",
        f"{BUILT_IN}.*({SYSTEM})",
    ),
    Known(
        "System relations have no keys, rules or stored queries.",
        r"pg_(index|indexes|constraint|rewrite|rules)|(key|constraint|view)_\w+_usage|domain.*"
        "|routine_routine_usage",
        "missing",
        BUILT_IN,
    ),
    Known(
        "Built-in objects have no comments, and their privileges cannot be changed.",
        "pg_(description|shdescription|init_privs|namespace|proc)|(role_)?usage_(privileges|grants)",
        "missing|nspacl|proacl",
        BUILT_IN,
    ),
    # What exists here.
    Known("The types `money`, `xml` and four shapes are missing.", "pg_.*", ".*", SHAPES),
    Known(
        "Only the functions that the binder has are listed. Some are newer than PostgreSQL 15. "
        "`with_builtins.py` checks that no other one can be called.",
        f"{OF_ROUTINES}|pg_aggregate|element_types|data_type_privileges",
        ROWS,
        BUILT_IN,
    ),
    Known(
        "PostgreSQL restricts these functions, which tell nothing about Quorate.",
        "routine_privileges|role_routine_grants",
        ROWS,
        "pg_current_logfile|pg_ls_waldir|pg_stat_reset",
    ),
    Known(
        "Built-in functions are all compiled, cost the same, and are never taken for leakproof.",
        OF_ROUTINES,
        "pro(src|bin|lang|sqlbody|cost|rows|leakproof)|routine_(body|definition)|external_.*",
        f"{BUILT_IN}|shop.product",
    ),
    Known(
        "The volatility is that of the binder's function, on which stored indexes depend.",
        OF_ROUTINES,
        "provolatile|is_deterministic",
        VOLATILITY,
    ),
    Known(
        "These take no argument that can be NULL, or only return NULL for it.",
        OF_ROUTINES,
        "proisstrict|is_null_call",
        r"\(\)$|^pg_current_logfile|hstore\(record\)",
    ),
    Known(
        "These operators are missing: on the bytes of rows and hstore, of prefixes, ACLs and LSNs.",
        "pg_operator|pg_amop",
        "missing",
        r"\*[<=>]+\(record|#[<>]=?#|%[%#]\(|\^[<?~@]|aclitem|pg_lsn,numeric|numeric,pg_lsn"
        r"|(circle|box|point)[,)]",
    ),
    Known(
        "Types for PostgreSQL's indexes, statistics, snapshots and handlers are missing.",
        "pg_type|pg_cast",
        "missing",
        "gbtreekey|ghstore|gtrgm|ltree_gist|gtsvector|_handler|snapshot|event_trigger|pg_brin|pg_ddl"
        "|pg_dependencies|pg_ndistinct|pg_mcv_list|anycompatible",
    ),
    Known("These two casts are missing.", "pg_cast", "missing", r"^xid8>xid$|^text\[\]>.*hstore"),
    Known(
        "The arguments of an ordered-set aggregate are shown as one list.",
        "pg_proc",
        "proargdefaults",
        wanted="ORDER BY",
    ),
    Known(
        "Earlier releases allowed these casts more freely, and stored definitions may rely on that.",
        "pg_cast",
        "further|castcontext",
        r"^jsonb>(oid|reg)|hstore>json|^name>char|citext",
    ),
    Known(
        "The constructors of a user's range are found by the name of the type.",
        f"{OF_ROUTINES}|pg_cast|pg_depend|element_types|data_type_privileges",
        "missing|castfunc|castmethod",
        "shop.span",
    ),
    Known(
        "Collations come from Quorate's own tables, and not from the machine's libraries.",
        "pg_collation|collation.*|(role_)?usage_(privileges|grants)",
        f"{ROWS}|collversion",
        BUILT_IN,
    ),
    Known(
        "Of several collations with the database's locale, the one of that name is shown.",
        "character_sets",
        ROWS,
        "(C|ucs_basic)$",
    ),
    Known("UTF-8 is the only encoding.", "pg_conversion", "missing"),
    Known(
        "Users cannot create dictionaries, and `unaccent` needs none in the catalog.",
        "pg_ts_(dict|template)",
        "missing",
        "ispell|synonym|thesaurus|unaccent",
    ),
    Known(
        "No statement reads files or runs programs, so the roles for that are missing.",
        "pg_(authid|roles|group)|enabled_roles",
        "missing",
        "pg_execute_server_program|pg_(read|write)_server_files",
    ),
    Known(
        "The owner of a database has the rights of `pg_database_owner` without a membership.",
        "applicable_roles",
        "missing",
        "pg_database_owner",
    ),
    Known("The templates are not listed.", "pg_database", "missing", "^template[01]$"),
    # The objects of the schema.
    Known(
        "A query is kept as text, and shown in one line without further names and parentheses.",
        "pg_(views|matviews|rewrite)|views",
        "definition|view_definition|ev_action|ev_qual",
    ),
    Known(
        "A number is shown without its implicit cast, and an interval without its fields.",
        "pg_(constraint|attrdef)|check_constraints|columns",
        "conbin|adbin|check_clause|column_default",
        wanted=r"\(0\)::double precision|::interval day to second",
    ),
    Known("The columns of a check are sorted.", "pg_constraint", "conkey", "sensible"),
    Known("`pg_get_constraintdef` alone names these operators.", "pg_constraint", "conexclop"),
    Known("A dropped column keeps no target.", "pg_attribute", "attstattarget", "customers 16"),
    Known("Indexes find their children by `pg_inherits`.", "pg_class", "relhassubclass", "_kind"),
    Known(
        "PostgreSQL 15 omits the owner's USAGE on a sequence that has no grants.",
        "(role_)?usage_(privileges|grants)",
        "further",
        "_id_seq",
    ),
    Known(
        "`pg_depend` has the rows by which dumps are ordered: none for schemas, policies or most "
        "columns, and one for each table of a view.",
        "pg_depend|view_column_usage|column_column_usage",
        ROWS,
    ),
]
