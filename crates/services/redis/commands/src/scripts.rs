//! Commands that run scripts.
//!
//! A script runs at the group's leader, as part of one decision: the log holds what it has changed,
//! so it may be different each time. What it has done stays if it fails, as with Redis, but not if
//! it takes too long or too much.

mod bits;
mod budget;
mod digest;
mod functions;
mod information;
mod interpreter;
mod json;
mod message_pack;
mod native_stack;
mod packed_struct;
mod patterns;
mod shape;
pub(crate) mod store;
mod values;

use crate::answer::Answer;
use crate::arguments::{Arguments, is_subcommand, is_word};
use crate::command::Access::{Read, Write};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::command_help::unknown_subcommand;
use crate::command_table::find;
use crate::decider::Clocks;
use crate::failure::{Failure, Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::SCRIPT_BYTES_MAX;
use crate::notifications::events;
use crate::program::Call;
use crate::state::State;
use crate::value::SCRIPTS;
use budget::{Allowance, Budget};
use bytes::Bytes;
use digest::hexadecimal_digest;
use functions::{call_function, call_function_reading, function};
use interpreter::{Interpreter, Script};
use store::Shelf;
use structures::limits::DECISION_BYTES;

pub use budget::Clock;

pub(crate) const COMMANDS: &[Command] = &[
    command("eval", -3, Write, Refused, evaluate).keys(Keys::Counted(2)).scripting().docs(
        "scripting",
        "2.6.0",
        "Runs a script",
    ),
    command("eval_ro", -3, Read, Refused, evaluate_reading)
        .keys(Keys::Counted(2))
        .scripting()
        .docs("scripting", "7.0.0", "Runs a script that only reads"),
    command("evalsha", -3, Write, Refused, evaluate_digest)
        .keys(Keys::Counted(2))
        .scripting()
        .docs("scripting", "2.6.0", "Runs a known script by its digest"),
    command("evalsha_ro", -3, Read, Refused, evaluate_digest_reading)
        .keys(Keys::Counted(2))
        .scripting()
        .docs("scripting", "7.0.0", "Runs a known script that only reads"),
    command("fcall", -3, Write, Refused, call_function).keys(Keys::Counted(2)).scripting().docs(
        "scripting",
        "7.0.0",
        "Calls a function of a library",
    ),
    command("fcall_ro", -3, Read, Refused, call_function_reading)
        .keys(Keys::Counted(2))
        .scripting()
        .docs("scripting", "7.0.0", "Calls a function that only reads"),
    command("function", -2, Write, Refused, function)
        .keys(Keys::NONE)
        .scripting()
        .reads_only_if(only_tells_of_functions)
        .spans_databases_if(|call| !only_tells_of_functions(call))
        .docs("scripting", "7.0.0", "Manages libraries of functions"),
    command("script", -2, Write, Refused, script)
        .keys(Keys::NONE)
        .scripting()
        .reads_only_if(|call| is_subcommand(call, &["EXISTS"]))
        .spans_databases_if(|call| is_subcommand(call, &["FLUSH"]))
        .docs("scripting", "2.6.0", "Manages scripts"),
];

/// Runs scripts, and keeps the interpreter between them.
#[derive(Default)]
pub(crate) struct ScriptRunner {
    kept: Option<Interpreter>,
    /// Without clocks, only instructions are counted.
    pub(crate) clocks: Option<Clocks>,
    /// What the scripts of this program may still do, once the first one has begun.
    allowance: Option<Allowance>,
}

/// Bytes of a first line that are looked at.
const SHOWN: usize = 1000;
const NO_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";

#[derive(Clone, Copy, PartialEq, Eq)]
enum May {
    Read,
    Write,
}

fn evaluate(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let digest = digest_of(&call[1])?;
    store::keep(state, &digest, &call[1], store::Since::Evaluated)?;
    run(state, Code::script(&digest, &call[1]), &call[2..], May::Write)
}

fn evaluate_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let digest = digest_of(&call[1])?;
    run(state, Code::script(&digest, &call[1]), &call[2..], May::Read)
}

fn evaluate_known(state: &mut State<'_>, call: &[Bytes], may: May) -> Result<Answer> {
    let digest = Bytes::from(call[1].to_ascii_lowercase());
    match store::find(state, &digest)? {
        Some(body) => run(state, Code::script(&digest, &body), &call[2..], may),
        None => refuse(NO_SCRIPT),
    }
}

fn evaluate_digest(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    evaluate_known(state, call, May::Write)
}

fn evaluate_digest_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    evaluate_known(state, call, May::Read)
}

fn digest_of(body: &Bytes) -> Result<Bytes> {
    if body.len() > SCRIPT_BYTES_MAX {
        return refuse(format!("ERR a script has at most {SCRIPT_BYTES_MAX} bytes"));
    }
    Ok(hexadecimal_digest(body))
}

/// SCRIPT and its subcommands.
fn script(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (subcommand, rest) = (call[1].to_ascii_lowercase(), &call[2..]);
    match (&*subcommand, rest) {
        (b"load", [body]) => {
            let digest = digest_of(body)?;
            budget(state)?;
            let mut interpreter = state.scripts.take()?;
            let checked = interpreter.check(&digest, body);
            state.scripts.put_back(interpreter);
            checked?;
            store::keep(state, &digest, body, store::Since::Loaded)?;
            Ok(Answer::Text(digest))
        }
        (b"exists", [_, ..]) => {
            let found = rest.iter().map(|digest| {
                let found = store::find(state, &digest.to_ascii_lowercase())?;
                Ok(Answer::Integer(found.is_some().into()))
            });
            Ok(Answer::List(found.collect::<Result<_>>()?))
        }
        (b"flush", rest) => {
            let is_known = |word: &Bytes| is_word(word, "SYNC") || is_word(word, "ASYNC");
            if rest.len() > 1 || !rest.iter().all(is_known) {
                return refuse("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
            }
            if let Some(shelf) = Shelf::find(state, SCRIPTS)? {
                shelf.flush(state);
            }
            Ok(Answer::OK)
        }
        (b"kill", []) => refuse("NOTBUSY No scripts in execution right now."),
        _ => unknown_subcommand("script", &call[1], &["exists", "flush", "kill", "load"]),
    }
}

impl ScriptRunner {
    /// The next script is the first one of its program.
    pub(crate) fn begin_program(&mut self) {
        self.allowance = None;
    }

    fn take(&mut self) -> Result<Interpreter> {
        match self.kept.take() {
            Some(kept) => Ok(kept),
            None => Interpreter::new()
                .map_err(|why| Failure::Refused(format!("ERR no script can run: {why}"))),
        }
    }

    fn put_back(&mut self, interpreter: Interpreter) {
        self.kept = Some(interpreter).filter(|interpreter| !interpreter.is_worn());
    }
}

/// What a script may do. If other scripts of its program have left nothing, their client has to
/// run them one by one.
fn budget(state: &mut State<'_>) -> Result<Budget> {
    let (chance, runner) = (state.random(u64::MAX), &mut state.scripts);
    let is_first = runner.allowance.is_none();
    let clocks = runner.clocks;
    let mut allowance = runner.allowance.get_or_insert_with(|| Allowance::new(clocks)).clone();
    if !is_first && allowance.is_used_up() {
        return Err(Failure::TooLarge);
    }
    Ok(Budget::new((allowance, is_first), chance))
}

/// A script, or a function of a library.
struct Code<'a> {
    digest: &'a Bytes,
    body: &'a Bytes,
    function: Option<&'a str>,
}

impl<'a> Code<'a> {
    fn script(digest: &'a Bytes, body: &'a Bytes) -> Code<'a> {
        Code { digest, body, function: None }
    }

    /// Whether the first line of a script says that it only reads, as in `#!lua flags=no-writes`.
    fn promises_to_read(&self, state: &State<'_>) -> Result<bool> {
        const FLAGS: [&str; 5] =
            ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];
        let first = self.body.split(|byte| *byte == b'\n').next().unwrap_or_default();
        if !first.starts_with(b"#!") || self.function.is_some() {
            return Ok(false);
        }
        let first = String::from_utf8_lossy(&first[..first.len().min(SHOWN)]).into_owned();
        let mut words = first.split_ascii_whitespace();
        let engine = words.next().unwrap_or_default();
        if engine != "#!lua" {
            return refuse(format!("ERR Unexpected engine in script shebang: {engine}"));
        }
        let mut only_reads = false;
        for word in words {
            let Some(flags) = word.strip_prefix("flags=") else {
                return refuse(format!("ERR Unknown lua shebang option: {word}"));
            };
            for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
                if !FLAGS.contains(&flag) {
                    return refuse(format!("ERR Unexpected flag in script shebang: {flag}"));
                }
                if flag == "no-cluster" && state.scope.is_some() {
                    return refuse("ERR Can not run script on cluster, 'no-cluster' flag is set.");
                }
                only_reads |= flag == "no-writes";
            }
        }
        Ok(only_reads)
    }
}

/// Runs a script with the arguments behind it: the number of keys, the keys, and others.
fn run(state: &mut State<'_>, code: Code<'_>, given: &[Bytes], may: May) -> Result<Answer> {
    let may = if code.promises_to_read(state)? { May::Read } else { may };
    let mut arguments = Arguments::all(given);
    let Ok(count) = usize::try_from(arguments.integer()?) else {
        return refuse("ERR Number of keys can't be negative");
    };
    if count > arguments.rest().len() {
        return refuse("ERR Number of keys can't be greater than number of args");
    }
    let (keys, arguments) = (arguments.several(count)?, arguments.rest());
    let Code { digest, body, function } = code;
    let script = Script { digest, body, function, keys, arguments };
    let budget = budget(state)?;
    let mut interpreter = state.scripts.take()?;
    let mut failure = None;
    let ended = interpreter.run(&script, budget, &mut |arguments| match run_command(
        state, arguments, may,
    ) {
        Ok(answer) => Some(answer),
        Err(Failure::Refused(why)) => Some(Answer::Error(why)),
        Err(other) => {
            failure = Some(other);
            None
        }
    });
    state.scripts.put_back(interpreter);
    match failure {
        Some(failure) => Err(failure),
        None => ended,
    }
}

/// Runs a command of a script. If it is refused, it has changed nothing.
fn run_command(state: &mut State<'_>, arguments: Vec<Bytes>, may: May) -> Result<Answer> {
    let whole = Call { database: state.index, arguments };
    let call = &whole.arguments[..];
    if let Some(answer) = run_own(state, call) {
        return answer;
    }
    let command = allowed(state, call, may)?;
    let (index, step) = (state.index, state.records.step());
    state.may_grow |= command.may_grow();
    if let Some(budgets) = &mut state.budgets {
        // Scripts also use keys that they do not declare.
        budgets.note_call(&whole);
    }
    let done = (command.run)(state, call).and_then(|answer| {
        events::tell_all(state, &command.events, call)?;
        Ok(answer)
    });
    if let Err(Failure::Refused(_)) = done {
        state.touched.clear();
        state.records.take_back(step);
    }
    if done.is_err() || command.spans_databases(call) {
        state.select(index)?;
    }
    match done {
        Ok(_) if state.records.changed_bytes() > DECISION_BYTES => Err(Failure::TooLarge),
        done => done,
    }
}

/// Finds a command that the script may run.
fn allowed(state: &State<'_>, call: &[Bytes], may: May) -> Result<&'static Command> {
    const NOT_ALLOWED: [&str; 15] = [
        "auth",
        "client",
        "config",
        "discard",
        "exec",
        "hello",
        "multi",
        "psubscribe",
        "quit",
        "reset",
        "subscribe",
        "unsubscribe",
        "unwatch",
        "wait",
        "watch",
    ];
    let Ok(command) = find(&call[0]) else {
        let is_known = NOT_ALLOWED.iter().any(|name| is_word(&call[0], name));
        return refuse(match is_known {
            true => "ERR This Redis command is not allowed from script",
            false => "ERR Unknown Redis command called from script",
        });
    };
    if command.is_scripting() || command.is_waiting(call) || command.name == "config" {
        return refuse("ERR This Redis command is not allowed from script");
    }
    if command.check(call).is_err() {
        return refuse("ERR Wrong number of args calling Redis command from script");
    }
    if may == May::Read && !command.only_reads(call) {
        return refuse("ERR Write commands are not allowed from read-only scripts.");
    }
    if let Some(scope) = &state.scope {
        scope.check_script(command, call)?;
    }
    if state.is_confined && command.spans_databases(call) {
        return refuse(CONFINED);
    }
    Ok(command)
}

const CONFINED: &str = "NOPERM this user's scripts may only use the chosen database";

/// Commands that concern a connection, as far as scripts have a use for them.
fn run_own(state: &mut State<'_>, call: &[Bytes]) -> Option<Result<Answer>> {
    let text = |text: String| Answer::Text(text.into());
    Some(match (&*call[0].to_ascii_lowercase(), &call[1..]) {
        (b"select", [_]) if state.is_confined => refuse(CONFINED),
        (b"select", [index]) => match crate::keys::index(index) {
            Ok(index) => state.select(index).map(|()| Answer::OK),
            Err(refused) => Err(refused),
        },
        // It stands still while the script runs.
        (b"time", []) => Ok(Answer::List(vec![
            text((state.wall_ms / 1000).to_string()),
            text((state.wall_ms % 1000 * 1000).to_string()),
        ])),
        (b"info", sections) => information::report(state, sections),
        (b"ping", []) => Ok(Answer::Status(Bytes::from_static(b"PONG"))),
        (b"ping" | b"echo", [said]) => Ok(Answer::Text(said.clone())),
        (b"ping", _) => refuse(SYNTAX),
        _ => return None,
    })
}

/// Other calls change a function, which runs with the rights of those who call it.
fn only_tells_of_functions(call: &[Bytes]) -> bool {
    is_subcommand(call, &["LIST", "STATS", "DUMP"])
}
