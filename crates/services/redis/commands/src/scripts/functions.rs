//! FUNCTION and FCALL: libraries whose functions clients call by their names.
//!
//! A call runs the whole library first, so its variables are reset each time.

use super::digest::hexadecimal_digest;
use super::interpreter::Registered;
use super::store::Shelf;
use super::{Code, May, budget, digest_of, run};
use crate::answer::Answer;
use crate::arguments::{Arguments, is_word};
use crate::command_help::unknown_subcommand;
use crate::failure::{Result, refuse};
use crate::keys::payloads::{read_libraries, write_libraries};
use crate::numbers;
use crate::state::State;
use crate::value::LIBRARIES;
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::{get_bytes, get_string, get_u8, get_u32, put_bytes, put_count};
use store::{DecodeError, Pair, after_prefix};

/// The first byte of the names of libraries, and of those of their functions.
const LIBRARY: u8 = b'l';
const FUNCTION: u8 = b'f';

struct Library {
    functions: Vec<Registered>,
    code: Bytes,
}

impl Library {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_count(&mut out, self.functions.len());
        for Registered { name, description, flags } in &self.functions {
            put_bytes(&mut out, name.as_bytes());
            out.put_u8(description.is_some().into());
            put_bytes(&mut out, description.as_deref().unwrap_or_default().as_bytes());
            put_count(&mut out, flags.len());
            flags.iter().for_each(|flag| put_bytes(&mut out, flag.as_bytes()));
        }
        put_bytes(&mut out, &self.code);
        out.freeze()
    }

    fn decode(mut record: Bytes) -> std::result::Result<Library, DecodeError> {
        let (input, mut functions) = (&mut record, Vec::new());
        for _ in 0..get_u32(input)? {
            let (name, is_described) = (get_string(input)?, get_u8(input)? == 1);
            let description = get_string(input)?;
            let description = is_described.then_some(description);
            let flags = (0..get_u32(input)?)
                .map(|_| get_string(input))
                .collect::<std::result::Result<_, _>>()?;
            functions.push(Registered { name, description, flags });
        }
        Ok(Library { functions, code: get_bytes(input)? })
    }

    fn answer(&self, name: &[u8], has_code: bool) -> Answer {
        let text = |text: &str| Answer::Text(Bytes::copy_from_slice(text.as_bytes()));
        let functions = self.functions.iter().map(|function| {
            let description = function.description.as_deref().map_or(Answer::Null, text);
            let flags = function.flags.iter().map(|flag| text(flag)).collect();
            let name = text(&function.name);
            let parts = [text("name"), name, text("description"), description, text("flags")];
            Answer::Map(parts.into_iter().chain([Answer::Set(flags)]).collect())
        });
        let mut parts = vec![text("library_name"), Answer::Text(Bytes::copy_from_slice(name))];
        parts.extend([text("engine"), text("LUA"), text("functions")]);
        parts.push(Answer::List(functions.collect()));
        if has_code {
            parts.extend([text("library_code"), Answer::Text(self.code.clone())]);
        }
        Answer::Map(parts)
    }
}

fn key(kind: u8, name: &[u8]) -> Vec<u8> {
    [&[kind][..], name].concat()
}

fn library(state: &State<'_>, shelf: &Shelf, name: &[u8]) -> Result<Option<Library>> {
    let record = state.records.get(&shelf.element(&key(LIBRARY, name)))?;
    let library = record.map(Library::decode).transpose();
    Ok(library.map_err(|_| state.corrupt("a library"))?)
}

/// The name in the first line of a library: `#!lua name=NAME`.
fn name_in(code: &[u8]) -> Result<String> {
    let first = code.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let first = String::from_utf8_lossy(first);
    let Some(first) = first.strip_prefix("#!") else {
        return refuse("ERR Missing library metadata");
    };
    let mut words = first.split_ascii_whitespace();
    let engine = words.next().unwrap_or_default();
    if !engine.eq_ignore_ascii_case("lua") {
        return refuse(format!("ERR Engine '{engine}' not found"));
    }
    let mut name = None;
    for word in words {
        match word.strip_prefix("name=") {
            Some(given) if name.is_none() => name = Some(given.to_owned()),
            Some(_) => {
                return refuse(
                    "ERR Invalid metadata value, name argument was given multiple times",
                );
            }
            None => return refuse(format!("ERR Invalid metadata value given: {word}")),
        }
    }
    let Some(name) = name else { return refuse("ERR Library name was not given") };
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return refuse(
            "ERR Library names can only contain letters, numbers, or underscores(_) and must be at \
             least one character long",
        );
    }
    Ok(name)
}

fn load(state: &mut State<'_>, given: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::all(given);
    let replaces = arguments.takes("REPLACE");
    let code = arguments.next()?;
    arguments.end()?;
    let (digest, name) = (digest_of(code)?, name_in(code)?);
    let budget = budget(state)?;
    let mut interpreter = state.scripts.take()?;
    let functions = interpreter.functions(&digest, code, budget);
    state.scripts.put_back(interpreter);
    let functions = functions?;
    if functions.is_empty() {
        return refuse("ERR No functions registered");
    }
    let mut shelf = Shelf::find_or_new(state, LIBRARIES)?;
    if let Some(old) = library(state, &shelf, name.as_bytes())? {
        if !replaces {
            return refuse(format!("ERR Library '{name}' already exists"));
        }
        forget(state, &mut shelf, name.as_bytes(), &old);
    }
    shelf.add(code)?;
    for function in &functions {
        let function = &function.name;
        let place = shelf.element(&key(FUNCTION, function.as_bytes()));
        if state.records.get(&place)?.is_some() {
            return refuse(format!("ERR Function {function} already exists"));
        }
        state.records.put(place, Bytes::from(name.clone()));
    }
    let library = Library { functions, code: code.clone() };
    state.records.put(shelf.element(&key(LIBRARY, name.as_bytes())), library.encode());
    shelf.put(state);
    Ok(Answer::Text(name.into()))
}

fn forget(state: &mut State<'_>, shelf: &mut Shelf, name: &[u8], library: &Library) {
    shelf.subtract(&library.code);
    state.records.delete(shelf.element(&key(LIBRARY, name)));
    for function in &library.functions {
        state.records.delete(shelf.element(&key(FUNCTION, function.name.as_bytes())));
    }
}

fn list(state: &State<'_>, given: &[Bytes]) -> Result<Answer> {
    let (mut has_code, mut pattern) = (false, None);
    let mut arguments = Arguments::all(given);
    while !arguments.is_empty() {
        if !has_code && arguments.takes("WITHCODE") {
            has_code = true;
        } else if pattern.is_none() && arguments.takes("LIBRARYNAME") {
            let Ok(given) = arguments.next() else {
                return refuse("ERR library name argument was not given");
            };
            pattern = Some(given);
        } else {
            let unknown = String::from_utf8_lossy(&arguments.rest()[0]).into_owned();
            return refuse(format!("ERR Unknown argument {unknown}"));
        }
    }
    let mut found = Vec::new();
    for (name, library) in all(state)? {
        if pattern.map_or(Ok(true), |pattern| state.records.fits(pattern, &name))? {
            found.push(library.answer(&name, has_code));
        }
    }
    Ok(Answer::List(found))
}

/// All libraries, with their names.
fn all(state: &State<'_>) -> Result<Vec<(Bytes, Library)>> {
    let Some(shelf) = Shelf::find(state, LIBRARIES)? else { return Ok(Vec::new()) };
    let (from, mut found) = (shelf.element(&[LIBRARY]), Vec::new());
    for pair in state.records.scan(&from, &after_prefix(&from)) {
        let (name, record) = pair?;
        let library = Library::decode(record).map_err(|_| state.corrupt("a library"))?;
        found.push((name.slice(from.len()..), library));
    }
    Ok(found)
}

/// No function runs while another command is answered.
fn statistics(state: &State<'_>) -> Result<Answer> {
    let text = |text: &'static str| Answer::Text(Bytes::from_static(text.as_bytes()));
    let libraries = all(state)?;
    let functions = libraries.iter().map(|(_, library)| library.functions.len()).sum();
    let counts = vec![
        text("libraries_count"),
        Answer::count(libraries.len()),
        text("functions_count"),
        Answer::count(functions),
    ];
    let engines = Answer::Map(vec![text("LUA"), Answer::Map(counts)]);
    Ok(Answer::Map(vec![text("running_script"), Answer::Null, text("engines"), engines]))
}

/// Loads what FUNCTION DUMP has written, here or at Redis: everything or nothing.
fn restore(state: &mut State<'_>, payload: &Bytes, policy: Option<&Bytes>) -> Result<Answer> {
    let is = |wanted| policy.is_some_and(|policy| is_word(policy, wanted));
    if policy.is_some() && !is("FLUSH") && !is("APPEND") && !is("REPLACE") {
        return refuse(
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
        );
    }
    let codes = read_libraries(payload)?;
    if is("FLUSH")
        && let Some(shelf) = Shelf::find(state, LIBRARIES)?
    {
        shelf.flush(state);
    }
    for code in codes {
        let given = if is("REPLACE") { vec!["REPLACE".into(), code] } else { vec![code] };
        load(state, &given)?;
    }
    Ok(Answer::OK)
}

/// FUNCTION and its subcommands.
pub(crate) fn function(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (subcommand, rest) = (call[1].to_ascii_lowercase(), &call[2..]);
    match (&*subcommand, rest) {
        (b"load", [_, ..]) => load(state, rest),
        (b"list", _) => list(state, rest),
        (b"stats", []) => statistics(state),
        (b"dump", []) => {
            let codes = all(state)?.into_iter().map(|(_, library)| library.code);
            Ok(Answer::Text(write_libraries(&codes.collect::<Vec<_>>())))
        }
        (b"restore", [payload]) => restore(state, payload, None),
        (b"restore", [payload, policy]) => restore(state, payload, Some(policy)),
        (b"delete", [name]) => {
            let shelf = Shelf::find(state, LIBRARIES)?;
            let found = match &shelf {
                Some(shelf) => library(state, shelf, name)?,
                None => None,
            };
            let Some((mut shelf, found)) = shelf.zip(found) else {
                return refuse("ERR Library not found");
            };
            forget(state, &mut shelf, name, &found);
            shelf.put(state);
            Ok(Answer::OK)
        }
        (b"flush", [] | [_]) => {
            if !rest.iter().all(|word| is_word(word, "SYNC") || is_word(word, "ASYNC")) {
                return refuse("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
            }
            if let Some(shelf) = Shelf::find(state, LIBRARIES)? {
                shelf.flush(state);
            }
            Ok(Answer::OK)
        }
        (b"kill", []) => refuse("NOTBUSY No scripts in execution right now."),
        _ => unknown_subcommand("function", &call[1], &SUBCOMMANDS),
    }
}

const SUBCOMMANDS: [&str; 8] =
    ["delete", "dump", "flush", "kill", "list", "load", "restore", "stats"];

/// The registered name of a function, and its library. Case counts only if several names differ in
/// nothing else.
fn find_function(state: &State<'_>, shelf: &Shelf, name: &Bytes) -> Result<Option<Pair>> {
    if let Some(library) = state.records.get(&shelf.element(&key(FUNCTION, name)))? {
        return Ok(Some((name.clone(), library)));
    }
    let from = shelf.element(&[FUNCTION]);
    for pair in state.records.scan(&from, &after_prefix(&from)) {
        let (registered, library) = pair?;
        if registered[from.len()..].eq_ignore_ascii_case(name) {
            return Ok(Some((registered.slice(from.len()..), library)));
        }
    }
    Ok(None)
}

fn call_registered(state: &mut State<'_>, call: &[Bytes], may: May) -> Result<Answer> {
    const NOT_FOUND: &str = "ERR Function not found";
    let Some(shelf) = Shelf::find(state, LIBRARIES)? else { return refuse(NOT_FOUND) };
    let Some((name, of)) = find_function(state, &shelf, &call[1])? else {
        return refuse(NOT_FOUND);
    };
    let name = String::from_utf8_lossy(&name).into_owned();
    let Some(library) = library(state, &shelf, &of)? else { return refuse(NOT_FOUND) };
    let function = library.functions.iter().find(|function| function.name == name);
    let only_reads =
        function.is_some_and(|function| function.flags.iter().any(|f| f == "no-writes"));
    if may == May::Read && !only_reads {
        return refuse("ERR Can not execute a script with write flag using *_ro command.");
    }
    if numbers::integer(&call[2]).is_none() {
        return refuse("ERR Bad number of keys provided");
    }
    let digest = hexadecimal_digest(&library.code);
    let code = Code { digest: &digest, body: &library.code, function: Some(&name) };
    run(state, code, &call[2..], if only_reads { May::Read } else { may })
}

pub(crate) fn call_function(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    call_registered(state, call, May::Write)
}

pub(crate) fn call_function_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    call_registered(state, call, May::Read)
}
