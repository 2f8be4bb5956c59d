//! Interpreter: runs Lua scripts, within limits of instructions, time and memory.
//!
//! It is kept from one script to the next, with the scripts that it has compiled. No script finds
//! anything that another one has left (`prelude.lua`).

use super::budget::{Budget, Ended};
use super::{bits, json, message_pack, packed_struct, patterns, shape, values};
use crate::answer::Answer;
use crate::failure::{Failure, Result, refuse};
use crate::limits::{COMPILED_MAX, SCRIPT_KEPT_BYTES, SCRIPT_MEMORY_BYTES};
use bytes::Bytes;
use mlua::{Error, Function, Lua, LuaOptions, MultiValue, StdLib, Table, Value};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

/// The names of scripts and libraries in errors.
const SCRIPT: &str = "user_script";
const LIBRARY: &str = "user_function";

pub(crate) struct Interpreter {
    lua: Lua,
    /// Makes the globals of a run.
    begin: Function,
    run: Function,
    /// Lets a library register functions.
    enroll: Function,
    /// Gives them their commands afterwards.
    open: Function,
    /// By their digests.
    compiled: BTreeMap<Bytes, Function>,
}

/// Runs a command of a script. `None` ends the script.
pub(crate) type Call<'c> = dyn FnMut(Vec<Bytes>) -> Option<Answer> + 'c;

pub(crate) struct Script<'a> {
    pub(crate) digest: &'a Bytes,
    pub(crate) body: &'a [u8],
    /// The body is that of a library, of which only this function runs.
    pub(crate) function: Option<&'a str>,
    pub(crate) keys: &'a [Bytes],
    pub(crate) arguments: &'a [Bytes],
}

/// A function of a library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Registered {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) flags: Vec<String>,
}

impl Interpreter {
    pub(crate) fn new() -> mlua::Result<Interpreter> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::default())?;
        lua.set_memory_limit(SCRIPT_MEMORY_BYTES)?;
        Budget::install(&lua)?;
        let prelude = lua.load(include_str!("prelude.lua")).set_name("=prelude").into_function()?;
        let (begin, run, enroll, open) = prelude.call((host(&lua)?, offered(&lua)?))?;
        Ok(Interpreter { lua, begin, run, enroll, open, compiled: BTreeMap::new() })
    }

    /// Whether it takes more memory than is worth keeping.
    pub(crate) fn is_worn(&self) -> bool {
        self.lua.used_memory() > SCRIPT_KEPT_BYTES && {
            let collected = self.lua.gc_collect();
            collected.is_err() || self.lua.used_memory() > SCRIPT_KEPT_BYTES
        }
    }

    fn compile(&mut self, digest: &Bytes, body: &[u8], name: &str) -> Result<Function> {
        if let Some(known) = self.compiled.get(digest) {
            return Ok(known.clone());
        }
        shape::check(body)?;
        // The first line can name the language. The others keep their numbers.
        let code = match body.strip_prefix(b"#!") {
            Some(rest) => {
                &rest[rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len())..]
            }
            None => body,
        };
        // Lua's parser leaves a name unguarded while it works.
        self.lua.gc_stop();
        let chunk = self.lua.load(code).set_name(format!("@{name}"));
        let function = chunk.set_mode(mlua::chunk::ChunkMode::Text).into_function();
        self.lua.gc_restart();
        let what = if name == LIBRARY { "function" } else { "script (new function)" };
        let function = function.map_err(|error| {
            Failure::Refused(format!("ERR Error compiling {what}: {}", text_of(&error)))
        })?;
        if self.compiled.len() >= COMPILED_MAX {
            self.compiled.clear();
        }
        self.compiled.insert(Bytes::copy_from_slice(digest), function.clone());
        Ok(function)
    }

    /// Checks a script without running it.
    pub(crate) fn check(&mut self, digest: &Bytes, body: &[u8]) -> Result<()> {
        self.compile(digest, body, SCRIPT).map(drop)
    }

    /// Runs a script. What its commands have changed stays, also if it fails, unless it is refused.
    pub(crate) fn run(
        &mut self,
        script: &Script<'_>,
        budget: Budget,
        call: &mut Call<'_>,
    ) -> Result<Answer> {
        let name = if script.function.is_some() { LIBRARY } else { SCRIPT };
        let function = self.compile(script.digest, script.body, name)?;
        self.within(budget, |interpreter| interpreter.run_function(&function, script, call))
    }

    /// Runs something within a budget.
    fn within<T>(
        &mut self,
        budget: Budget,
        run: impl FnOnce(&Interpreter) -> mlua::Result<T>,
    ) -> Result<T> {
        self.lua.set_app_data(budget);
        values::begin(&self.lua);
        let ended = run(self);
        let why = self.lua.remove_app_data::<Budget>().and_then(|budget| budget.ended);
        match (why, ended) {
            (Some(Ended::OutOfBudget), _) => refuse(
                "ERR the script has taken too long, so it was stopped and has changed nothing",
            ),
            (Some(Ended::TooLarge | Ended::TooMuchTogether), _) => Err(Failure::TooLarge),
            (None, Ok(ended)) => Ok(ended),
            (None, Err(error)) => refuse(format!("ERR {}", text_of(&error))),
        }
    }

    /// The functions that a library registers.
    pub(crate) fn functions(
        &mut self,
        digest: &Bytes,
        body: &[u8],
        budget: Budget,
    ) -> Result<Vec<Registered>> {
        let function = self.compile(digest, body, LIBRARY)?;
        let registered = self.within(budget, |interpreter| {
            let nothing = interpreter.lua.create_table()?;
            let unused = interpreter.lua.create_function(|_, ()| Ok(()))?;
            let given = (&unused, &unused, &nothing, &nothing);
            let globals: Table = interpreter.begin.call(given)?;
            let found = match interpreter.register(&function, &globals)? {
                Ok(found) => found,
                Err((why, _)) => return Ok(Err(why)),
            };
            let mut functions = Vec::new();
            found.for_each(|name: String, function: Table| {
                let description = function.get::<Option<String>>("description")?;
                Budget::copy(name.len() + description.as_ref().map_or(0, String::len))?;
                let mut flags = Vec::new();
                for flag in function.get::<Table>("flags")?.sequence_values::<String>() {
                    flags.push(flag.and_then(|flag| Budget::copy(flag.len()).map(|()| flag))?);
                }
                functions.push(Registered { name, description, flags });
                Ok(())
            })?;
            functions.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(Ok(functions))
        })?;
        registered
            .map_err(|why| Failure::Refused(format!("ERR Error registering functions: {why}")))
    }

    /// Runs the code of a library. The inner error is the library's, with its line.
    fn register(
        &self,
        code: &Function,
        globals: &Table,
    ) -> mlua::Result<std::result::Result<Table, (String, u32)>> {
        let found: Table = self.enroll.call(globals)?;
        code.set_environment(globals.clone())?;
        let (is_right, result, line): (bool, Value, Option<u32>) = self.run.call(code)?;
        Ok(match is_right {
            true => Ok(found),
            false => Err((shown(&result), line.unwrap_or_default())),
        })
    }

    fn run_function(
        &self,
        function: &Function,
        script: &Script<'_>,
        call: &mut Call<'_>,
    ) -> mlua::Result<Answer> {
        let list = |texts: &[Bytes]| -> mlua::Result<Table> {
            // One after the other: Lua's stack holds only some thousand values.
            let list = self.lua.create_table_with_capacity(texts.len(), 0)?;
            texts.iter().try_for_each(|text| list.raw_push(self.lua.create_string(text)?))?;
            Ok(list)
        };
        let (keys, arguments) = (list(script.keys)?, list(script.arguments)?);
        let call = &RefCell::new(call);
        self.lua.scope(|scope| {
            let run = |lua: &Lua, given: &MultiValue| {
                // One command can take longer than all instructions between two looks.
                Budget::spend(lua, 0)?;
                let answer = match values::arguments(given)? {
                    Ok(arguments) => (call.borrow_mut())(arguments),
                    Err(why) => Some(Answer::Error(why.to_owned())),
                };
                answer.map_or_else(|| Budget::end(lua, Ended::TooLarge), Ok)
            };
            let raising =
                scope.create_function(move |lua: &Lua, given: MultiValue| {
                    match run(lua, &given)? {
                        Answer::Error(why) => Err(Error::external(Refused(why))),
                        answer => values::to_lua(lua, &answer),
                    }
                })?;
            let telling = scope.create_function(move |lua: &Lua, given: MultiValue| {
                values::to_lua(lua, &run(lua, &given)?)
            })?;
            let given = (&raising, &telling, &keys, &arguments);
            let globals: Table = self.begin.call(given)?;
            let ended: (bool, Value, Option<u32>) = match script.function {
                None => {
                    function.set_environment(globals)?;
                    self.run.call(function)?
                }
                Some(name) => {
                    let found = match self.register(function, &globals)? {
                        Ok(found) => found,
                        Err((why, line)) => return Ok(script.failed(&why, line)),
                    };
                    let wanted: Table = found.get(name)?;
                    let () = self.open.call((globals, raising, telling))?;
                    self.run.call((wanted.get::<Function>("callback")?, keys, arguments))?
                }
            };
            match ended {
                (true, result, _) => values::from_lua(&result),
                (false, why, line) => Ok(script.failed(&shown(&why), line.unwrap_or_default())),
            }
        })
    }
}

impl Script<'_> {
    fn failed(&self, why: &str, line: u32) -> Answer {
        let (name, chunk) = match self.function {
            Some(name) => (name.to_owned(), LIBRARY),
            None => (String::from_utf8_lossy(self.digest).into_owned(), SCRIPT),
        };
        Answer::Error(format!("{why} script: {name}, on @{chunk}:{line}."))
    }
}

fn shown(error: &Value) -> String {
    match error {
        Value::String(text) => text.to_string_lossy(),
        _ => "ERR".to_owned(),
    }
}

/// An error of a library for scripts, with the place where the script has called it.
pub(super) fn fail<T>(lua: &Lua, why: impl fmt::Display) -> mlua::Result<T> {
    Err(Error::runtime(match place(lua) {
        Some((chunk, line)) => format!("{chunk}:{line}: {why}"),
        None => why.to_string(),
    }))
}

/// The script or library that runs now, and its line.
fn place(lua: &Lua) -> Option<(&'static str, usize)> {
    const DEPTH: usize = 20;
    (0..DEPTH).find_map(|level| {
        let found = lua.inspect_stack(level, |place| {
            let source = place.source();
            let mut known = [SCRIPT, LIBRARY].into_iter();
            let chunk = known.find(|chunk| source.short_src.as_deref() == Some(chunk));
            chunk.zip(place.current_line())
        });
        found.flatten()
    })
}

/// The error of a command, as its client would get it.
#[derive(Debug)]
struct Refused(String);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

/// An error without what mlua adds.
fn text_of(error: &Error) -> String {
    match error {
        Error::CallbackError { cause, .. } => text_of(cause),
        Error::RuntimeError(text) => text.clone(),
        Error::SyntaxError { message, .. } => message.clone(),
        Error::MemoryError(_) => "not enough memory".to_owned(),
        Error::BadArgument { to, pos, cause, .. } => {
            let to = to.as_deref().unwrap_or("?");
            format!("bad argument #{pos} to '{to}' ({})", text_of(cause))
        }
        other => other.to_string(),
    }
}

/// What the prelude needs.
fn host(lua: &Lua) -> mlua::Result<Table> {
    let host = lua.create_table()?;
    host.set("check", lua.create_function(|lua, ()| Budget::check(lua))?)?;
    let spend = |lua: &Lua, instructions: f64| Budget::spend(lua, instructions as u64);
    host.set("spend", lua.create_function(spend)?)?;
    host.set("line", lua.create_function(|lua, ()| Ok(place(lua).map(|(_, line)| line)))?)?;
    // The errors of commands have a code already.
    let text = lua.create_function(|_, (thrown, code): (Value, String)| match thrown {
        Value::Error(error) if error.downcast_ref::<Refused>().is_some() => {
            Ok(Some(text_of(&error)))
        }
        Value::Error(error) => Ok(Some(code + &text_of(&error))),
        _ => Ok(None),
    })?;
    host.set("text", text)?;
    Ok(host)
}

/// The libraries that scripts can use, without those functions that reach beyond the script.
fn offered(lua: &Lua) -> mlua::Result<Table> {
    let copied = |name: &str, without: &[&str]| -> mlua::Result<Table> {
        let (library, copy): (Table, Table) = (lua.globals().get(name)?, lua.create_table()?);
        for pair in library.pairs::<String, Value>() {
            let (field, value) = pair?;
            if !without.contains(&&*field) {
                copy.set(field, value)?;
            }
        }
        Ok(copy)
    };
    let offered = lua.create_table()?;
    let math = copied("math", &["random", "randomseed"])?;
    Budget::add_chance(lua, &math)?;
    offered.set("math", math)?;
    let string = copied("string", &["dump", "find", "gfind", "gmatch", "gsub", "match"])?;
    patterns::add(lua, &string)?;
    offered.set("string", string)?;
    offered.set("redis", values::library(lua)?)?;
    offered.set("cjson", json::library(lua)?)?;
    offered.set("cmsgpack", message_pack::library(lua)?)?;
    offered.set("struct", packed_struct::library(lua)?)?;
    offered.set("bit", bits::library(lua)?)?;
    Ok(offered)
}
