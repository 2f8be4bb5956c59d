//! Calls every function, aggregate and input routine with long, deep and many arguments.
//!
//! Each call has to end soon after its timeout, with a result or an error that is not internal. The
//! node must live, and stay within its memory.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use crate::ports::free_offset;
use crate::running::{Running, Scratch};
use crate::sql_session::{Answer, SqlSession};

/// A session may take half of this. One call may make the process grow by four times as much …
const CLIENTS_MIB: usize = 128;
const GROWTH_MIB_MAX: usize = 512;
/// … and the process is ended before it harms the machine.
const ADDRESSES_KIB_MAX: usize = 8 << 20;
const STATEMENT_TIMEOUT_MILLIS: u32 = 200;
/// For an unoptimised build on a busy machine.
const ANSWER_TIME: Duration = Duration::from_secs(50);
const CALLS_PER_FUNCTION: usize = 12;

const LONG: &str = "repeat('a', 300000)";
const MANY: &str = "array_fill('a'::text, array[30000])";
/// Its elements share one text, so it is small until a function copies them: 5 MB.
const SHARED: &str = "array_fill(repeat('a', 100000), array[50])";
const DEEP: &str = "(repeat('[', 255) || repeat(']', 255))";
const WIDE: &str = "('[' || repeat('\"a\",', 10000) || '1]')";

const TEXTS: &[&str] = &[LONG, "'a'::text", "repeat('%1$s ', 30000)", "repeat('(', 30000)"];
const ANYTHING: &[&str] = &[LONG, SHARED, "'a'::text"];

/// The arguments that a parameter of some type gets.
fn samples(type_name: &str) -> Vec<String> {
    let cast = |texts: &[&str]| texts.iter().map(|text| format!("({text})::{type_name}")).collect();
    let plain = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    match type_name {
        "text" | "varchar" | "bpchar" | "citext" | "name" => cast(TEXTS),
        "bytea" => cast(&[LONG, "'a'"]),
        "int2" => cast(&["32767"]),
        "int4" | "int8" | "oid" => cast(&["2000000000", "30000"]),
        "numeric" => cast(&["repeat('9', 100000)", "'1e-16000'", "30000"]),
        "float4" | "float8" => cast(&["1e38"]),
        "bool" => cast(&["true"]),
        "any" | "anyelement" | "anycompatible" | "anynonarray" => plain(ANYTHING),
        "anyarray" | "anycompatiblearray" | "_text" => plain(&[MANY, SHARED]),
        "_int4" => cast(&["array[2000000000]", "array[30000]"]),
        "_float4" | "_float8" | "_numeric" => cast(&["array_fill(0.5, array[16000])"]),
        "record" => vec![format!("row({SHARED})")],
        "json" | "jsonb" => cast(&[DEEP, WIDE, "'{\"a\":\"' || repeat('a', 100000) || '\"}'"]),
        "jsonpath" => cast(&["'$.**.**.**.**'", "'$[' || repeat('0 to last,', 3000) || '0]'"]),
        "bit" => vec!["repeat('1', 100000)::bit(100000)".to_owned()],
        "varbit" => cast(&["repeat('1', 100000)"]),
        "tsquery" => cast(&["repeat('a <-> ', 200) || 'a'", "repeat('a | ', 3000) || 'a'"]),
        "tsvector" => vec!["to_tsvector('simple', repeat('a b ', 1000))".to_owned()],
        "regconfig" => cast(&["'simple'"]),
        "hstore" => cast(&["'a=>' || repeat('a', 100000)"]),
        "ltree" => cast(&["repeat('a.', 10000) || 'a'"]),
        "lquery" => cast(&["repeat('*.a.', 100) || 'b'"]),
        "ltxtquery" => cast(&["repeat('b | ', 90) || 'b'"]),
        "_ltree" | "_lquery" => cast(&["array_fill(repeat('a.', 10) || 'b', array[1000])"]),
        "vector" | "halfvec" => cast(&["array_fill(1, array[16000])"]),
        "timestamp" | "timestamptz" | "date" => cast(&["'4000-01-01 BC'", "'200000-01-01'"]),
        "interval" => cast(&["'1 microsecond'"]),
        "anyrange" => plain(&["int4range(1, 2000000000)"]),
        "anymultirange" => vec![format!("({})::int4multirange", many_ranges())],
        // Values of the other types have a fixed size.
        _ => plain(&["null"]),
    }
}

fn many_ranges() -> String {
    let ranges: Vec<_> = (0..300).map(|at| format!("[{},{})", 2 * at, 2 * at + 1)).collect();
    format!("'{{{}}}'", ranges.join(","))
}

/// Lists of arguments that are spread over all combinations of the samples.
fn argument_lists(types: &[&str], is_variadic: bool) -> Vec<String> {
    let all: Vec<_> = types.iter().map(|name| samples(name)).collect();
    let combinations: usize = all.iter().map(Vec::len).product();
    // A step that shares no factor with the numbers of samples varies each argument.
    let step = (combinations / CALLS_PER_FUNCTION..).find(|step| step % 2 != 0 && step % 3 != 0);
    let list = |mut number: usize| {
        let mut arguments = Vec::new();
        for samples in &all {
            arguments.push(samples[number % samples.len()].clone());
            number /= samples.len();
        }
        if let Some(last) =
            arguments.last_mut().filter(|last| is_variadic && last.contains("array"))
        {
            last.insert_str(0, "variadic ");
        }
        arguments.join(", ")
    };
    (0..combinations).step_by(step.expect("there is one")).map(list).collect()
}

struct Node {
    _dev: Running,
    _scratch: Scratch,
    process_id: String,
    session: SqlSession,
}

impl Node {
    fn start(number: usize) -> Node {
        let scratch = Scratch::new(&format!("function-limits-{number}"));
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -v {ADDRESSES_KIB_MAX}; exec \"$0\" \"$@\"")]);
        command.arg(env!("CARGO_BIN_EXE_quorate")).args(["dev", "--json", "--nodes", "1"]);
        command.args(["--offset", &free_offset(1).to_string(), "--data-dir"]).arg(&scratch.0);
        let mut dev = Running::spawn(command.env("QUORATE_CLIENTS_MIB", CLIENTS_MIB.to_string()));
        let member = dev.members().remove(0);
        let session = SqlSession::open(&member.postgres).expect("it listens");
        let mut node =
            Node { _dev: dev, _scratch: scratch, process_id: member.process_id, session };
        for extension in node.rows("select name from pg_available_extensions") {
            node.rows(&format!("create extension if not exists \"{extension}\""));
        }
        node
    }

    fn rows(&mut self, query: &str) -> Vec<String> {
        self.session
            .ask(query)
            .expect("it answers")
            .unwrap_or_else(|code| panic!("{code}: {query}"))
    }

    fn limit_time(&mut self) {
        self.rows(&format!("set statement_timeout = {STATEMENT_TIMEOUT_MILLIS}"));
        self.session.wait_at_most(ANSWER_TIME).expect("it is connected");
    }

    /// The most that the process has taken since the last reset. `usize::MAX` if it has ended.
    fn peak_mib(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process_id));
        let status = status.unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        peak.map_or(usize::MAX, |kib| kib.trim().parse::<usize>().expect("it is a number") >> 10)
    }

    /// The error says what the call has done to the node.
    fn call(&mut self, call: &str) -> Result<Answer, String> {
        let reset = std::fs::write(format!("/proc/{}/clear_refs", self.process_id), "5");
        reset.map_err(|error| error.to_string())?;
        let most = self.peak_mib().saturating_add(GROWTH_MIB_MAX);
        match self.session.ask(&format!("select count(x) from (select {call} as x limit 1) one")) {
            Err(error) => Err(error.to_string()),
            Ok(_) if self.peak_mib() > most => Err(format!("{} MiB", self.peak_mib())),
            Ok(Err(code)) if code.starts_with("XX") => Err(code),
            Ok(answer) => Ok(answer),
        }
    }

    /// The calls of each function, and those that read text as each type.
    fn all_calls(&mut self) -> Vec<Vec<String>> {
        let functions = self.rows(
            "select distinct quote_ident(proname), provariadic <> 0, array_to_string(array(
                 select typname from unnest(proargtypes) with ordinality given (oid, place)
                 join pg_type using (oid) order by place), ' ')
             from pg_proc where prokind in ('f', 'a') and pronargs > 0 order by 1, 3",
        );
        let of_function = |row: &String| {
            let [name, is_variadic, types] = row.split('|').collect::<Vec<_>>()[..] else {
                panic!("{row} has three columns")
            };
            let lists = argument_lists(&types.split(' ').collect::<Vec<_>>(), is_variadic == "t");
            lists.iter().map(|list| format!("{name}({list})")).collect()
        };
        let types = self.rows(
            "select quote_ident(typname) from pg_type where typtype in ('b', 'r', 'm')
             and (typname !~ '^_' or typname = '_text') order by 1",
        );
        let of_type = |name: &String| {
            let texts = ["(", "[", "{", "!", "9", "a.", "1 "];
            texts.map(|text| format!("repeat('{text}', 100000)::{name}")).to_vec()
        };
        let of_syntax = ["(#)::text", "row(#)::text", "json_array(#)", "json_object('a': #)"]
            .map(|form| vec![form.replace('#', SHARED), form.replace('#', LONG)]);
        functions
            .iter()
            .map(of_function)
            .chain(types.iter().map(of_type))
            .chain(of_syntax)
            .collect()
    }
}

#[test]
#[ignore = "processes"]
fn no_function_ends_the_node_or_ignores_the_timeout() {
    let mut node = Node::start(0);
    let all = node.all_calls();
    node.limit_time();
    let (mut faults, mut codes) = (Vec::new(), BTreeMap::<String, usize>::new());
    for calls in &all {
        for call in calls {
            match node.call(call) {
                Ok(answer) => *codes.entry(answer.err().unwrap_or_default()).or_default() += 1,
                Err(fault) => {
                    eprintln!("{fault}: {call}");
                    faults.push(format!("{fault}: {call}"));
                    drop(Command::new("kill").args(["-KILL", &node.process_id]).output());
                    node = Node::start(faults.len());
                    node.limit_time();
                    break;
                }
            }
        }
    }
    assert_eq!(faults, [""; 0]);
    // Most calls have to reach their functions.
    let (count, total) =
        (|code| codes.get(code).copied().unwrap_or(0), codes.values().sum::<usize>());
    assert!(all.len() > 2000 && count("") > total / 3 && count("54000") > 0, "{codes:?}");
}

#[test]
#[ignore = "processes"]
fn a_document_that_outgrows_its_arguments_is_refused_while_it_is_built() {
    let mut node = Node::start(1000);
    let subscripts = "[1000000]".repeat(30);
    node.rows(&format!(
        "create table documents as select null::jsonb as j;
         create function padded() returns jsonb language sql
         as $$ update documents set j{subscripts} = '1' returning j $$"
    ));
    let indented = "repeat('[', 250) || repeat('1,', 600000) || '1' || repeat(']', 250)";
    for call in ["padded()".to_owned(), format!("jsonb_pretty(({indented})::jsonb)")] {
        assert_eq!(node.call(&call), Ok(Err("53200".to_owned())), "{call}");
    }
}
