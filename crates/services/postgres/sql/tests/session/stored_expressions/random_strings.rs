//! Random strings keep their values in every kind of stored SQL: after its creation, after renames,
//! and in a database that is loaded from what `pg_dump` reads.

use crate::memory_host::{Client, MemoryHost};

const SEEDS: u64 = 12;

/// Each string begins with one of the first `SPECIAL` ones.
const PIECES: [&str; 24] = [
    "\\",
    "'",
    "''",
    "\\'",
    "\\\\",
    "\\d",
    "$",
    "$$",
    "\"",
    "\"\"",
    "\\\"",
    "$a$",
    "$1",
    "E'",
    "--",
    "/*",
    "(",
    ")",
    "f(",
    "::character varying",
    "\n",
    "ä",
    " a ",
    ";",
];
const SPECIAL: usize = 11;

/// `§` stands for the string. The first ones need no function.
const DEFINITIONS: [&str; 16] = [
    "create type mood as enum ('other', §)",
    "create domain exact as text default § check (value = §)",
    "create table t (id int, a varchar check (a = § or a = 'other'), \
     b text check (case when b = § then true else b is null end), d text default §, \
     e text default (array[§])[1], g text generated always as (a || §) stored, o exact, \
     m mood default §, fired text)",
    "create unique index by_value on t (replace(a, §, 'other')) where id < 0",
    "create unique index partial on t (id) where a in (§)",
    "create view v as select § as x from t where a = § limit 1",
    "create materialized view w as select § as x",
    "create table parts (a text) partition by list ((§ || a))",
    "create table part partition of parts for values in (§)",
    "comment on table t is §",
    "comment on column t.d is §",
    "create function twice(x text default §) returns text language sql as $f$ select x || § $f$",
    "create function once() returns text language sql return §",
    "create function mark() returns trigger language plpgsql as \
     $f$ begin new.fired := tg_argv[0] || §; return new; end $f$",
    "create trigger marks before insert on t for each row when (new.a = §) \
     execute function mark(§)",
    "alter table t add check (length(twice(§)) > 0)",
];
const WITHOUT_FUNCTIONS: usize = 11;

/// Queries whose rows are statements, in the order in which they can run.
const DUMP: [&str; 12] = [
    "select format('create type %s as enum (%s)', enumtypid::regtype, \
     string_agg('''' || replace(enumlabel, '''', '''''') || '''', ', ' order by enumsortorder)) \
     from pg_enum group by enumtypid",
    "select format('create domain exact as text default %s %s', pg_get_expr(typdefaultbin, 0), \
     pg_get_constraintdef(c.oid, PRETTY)) from pg_type t join pg_constraint c on contypid = t.oid \
     where typname = 'exact'",
    "select pg_get_functiondef(oid) from pg_proc where proname in ('twice', 'once', 'mark')",
    "select format('create table %s (%s) %s', c.oid::regclass, string_agg(concat_ws(' ', \
     quote_ident(attname), format_type(atttypid, atttypmod), case attgenerated when 's' \
     then 'generated always as (' || pg_get_expr(adbin, adrelid, PRETTY) || ') stored' \
     else 'default ' || pg_get_expr(adbin, adrelid, PRETTY) end), ', ' order by attnum), \
     'partition by ' || pg_get_partkeydef(c.oid)) \
     from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0 \
     left join pg_attrdef on adrelid = c.oid and adnum = attnum \
     where relname in ('t', 'parts', 'part') group by c.oid",
    "select 'alter table parts attach partition part ' || pg_get_expr(relpartbound, oid) \
     from pg_class where relname = 'part'",
    "select 'alter table t add ' || pg_get_constraintdef(oid, PRETTY) from pg_constraint \
     where conrelid = 't'::regclass",
    "select pg_get_indexdef(indexrelid, 0, PRETTY) from pg_index where indrelid = 't'::regclass",
    "select 'create view v as' || pg_get_viewdef('v', PRETTY)",
    "select 'create materialized view w as' || pg_get_viewdef('w', PRETTY)",
    "select pg_get_triggerdef(oid, PRETTY) from pg_trigger",
    "select format('comment on table t is %L', obj_description('t'::regclass, 'pg_class'))",
    "select format('comment on column t.d is %L', col_description('t'::regclass, 4))",
];

/// SplitMix64.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((bits ^ (bits >> 31)) % bound as u64).unwrap()
    }

    /// Short enough for a name or a label.
    fn string(&mut self) -> String {
        let mut text = PIECES[self.below(SPECIAL)].to_owned();
        for _ in 0..self.below(8) {
            let piece = PIECES[self.below(PIECES.len())];
            text.push_str(if text.len() + piece.len() < 60 { piece } else { "" });
        }
        text
    }

    fn literal(&mut self, text: &str) -> String {
        match self.below(4) {
            0 => {
                format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
            }
            1 => format!("$q${text}$q$"),
            _ => format!("'{}'", text.replace('\'', "''")),
        }
    }
}

struct Database {
    client: Client,
    text: String,
    has_functions: bool,
}

impl Database {
    fn new(text: &str, has_functions: bool) -> Self {
        Self { client: MemoryHost::default().connect(), text: text.to_owned(), has_functions }
    }

    /// The string arrives as bytes, so that no fault in quoting can hide another.
    fn answer(&mut self, statement: &str) -> String {
        let hex: String =
            self.text.bytes().flat_map(|byte| [byte >> 4, byte & 15]).map(digit).collect();
        let value = format!("convert_from(decode('{hex}', 'hex'), 'utf8')");
        self.client.query(&statement.replace('§', &value), "")
    }

    fn run(&mut self, statement: &str) -> String {
        let answer = self.answer(statement);
        assert!(!answer.contains("ERROR"), "{:?}: {statement}: {answer}", self.text);
        answer
    }

    fn refuses(&mut self, statement: &str, code: &str) {
        let answer = self.answer(statement);
        assert!(answer.contains(code), "{:?}: {statement}: {answer}", self.text);
    }

    fn shows(&mut self, query: &str, times: usize) {
        let answer = self.run(&format!("select ({query}) as x"));
        assert_eq!(answer, format!("x\n{}\n", self.text.repeat(times)), "{query}");
    }

    fn check(&mut self) {
        self.run("delete from t");
        self.run("insert into t values (1, §, §)");
        for column in ["d", "e", "o", "m"] {
            self.shows(&format!("select {column} from t"), 1);
        }
        self.shows("select g from t", 2);
        self.refuses("insert into t values (2, § || 'x')", "23514");
        self.refuses("insert into t values (2, §, § || 'x')", "23514");
        self.refuses("select (§ || 'x')::exact", "23514");
        self.refuses("insert into t values (1, §)", "23505");
        self.refuses("insert into t values (-1, §), (-2, 'other')", "23505");
        self.shows("select x from v", 1);
        self.run("refresh materialized view w");
        self.shows("select x from w", 1);
        self.run("insert into parts values ('')");
        self.refuses("insert into parts values ('x')", "23514");
        self.shows("select obj_description('t'::regclass, 'pg_class')", 1);
        self.shows("select col_description('t'::regclass, 4)", 1);
        if self.has_functions {
            self.shows("select twice()", 2);
            self.shows("select once()", 1);
            self.shows("select fired from t", 2);
        }
    }

    fn dump(&mut self, pretty: bool) -> Vec<String> {
        let mut statements = Vec::new();
        for query in DUMP {
            let query = query.replace("PRETTY", &pretty.to_string());
            let answer = self.run(&format!("select x || '¶' as x from ({query}) dumped (x)"));
            let rows = answer.strip_prefix("x\n").unwrap().split_terminator("¶\n");
            statements.extend(rows.map(str::to_owned));
        }
        statements
    }
}

fn digit(value: u8) -> char {
    char::from_digit(value.into(), 16).unwrap()
}

fn check_seed(seed: u64) {
    let mut random = Random(seed);
    let (text, has_functions) = (random.string(), seed.is_multiple_of(2));
    let mut first = Database::new(&text, has_functions);
    let count = if has_functions { DEFINITIONS.len() } else { WITHOUT_FUNCTIONS };
    for definition in &DEFINITIONS[..count] {
        first.run(&definition.replace('§', &random.literal(&text)));
    }
    first.check();

    let name = format!("\"{}\"", random.string().replace('"', "\"\""));
    for table in ["t", "parts"] {
        first.run(&format!("alter table {table} rename a to {name}"));
    }
    first.run(&format!("alter type mood rename to {name}"));
    first.run("alter table t rename to u; alter table u rename to t");
    first.run("create schema old; alter schema old rename to other");
    first.check();

    let mut second = Database::new(&text, has_functions);
    for statement in first.dump(seed % 4 >= 2) {
        second.run(&statement);
    }
    second.check();
}

#[test]
#[ignore = "slow"]
fn strings_survive_creation_renames_and_a_dump() {
    (0..SEEDS).for_each(check_seed);
}
