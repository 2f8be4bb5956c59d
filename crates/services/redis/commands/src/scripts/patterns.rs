//! The functions of Lua's library `string` that search for patterns.
//!
//! Lua's own ones can run for years with a short pattern, and nothing stops them. These spend from
//! the script's budget. Invariant: they find what Lua 5.1 finds.

use super::budget::Budget;
use super::interpreter::fail;
use super::native_stack;
use mlua::{Lua, LuaString, MultiValue, Table, Value};

/// Captures of a pattern, at most.
const CAPTURES_MAX: usize = 32;
/// Parts of a pattern that are tried within each other.
const DEPTH_MAX: usize = 200;
/// Steps between two looks at the budget.
const STEPS: u64 = 1000;
/// Bytes of a set that count as one step.
const SET_BYTES_PER_STEP: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Open,
    /// It stands for its place in the text.
    Place,
    At(usize),
}

struct Matcher<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<(usize, End)>,
    depth: usize,
    steps: u64,
}

impl<'a> Matcher<'a> {
    fn new(lua: &'a Lua, text: &'a [u8], pattern: &'a [u8]) -> Matcher<'a> {
        Matcher { lua, text, pattern, captures: Vec::new(), depth: 0, steps: 0 }
    }

    /// The end of a match that begins exactly here.
    fn at(&mut self, from: usize) -> mlua::Result<Option<usize>> {
        self.captures.clear();
        self.depth = 0;
        self.run(from, 0)
    }

    /// The first match from a place on.
    fn first(&mut self, from: usize, is_anchored: bool) -> mlua::Result<Option<(usize, usize)>> {
        let last = if is_anchored { from } else { self.text.len() };
        for start in from..=last {
            if let Some(end) = self.at(start)? {
                return Ok(Some((start, end)));
            }
        }
        Ok(None)
    }

    fn step(&mut self) -> mlua::Result<()> {
        self.spend(1)
    }

    /// A set is read whole for each byte that is compared with it.
    fn pass_set(&mut self, part: usize, end: usize) -> mlua::Result<()> {
        self.spend(((end - part) / SET_BYTES_PER_STEP) as u64)
    }

    fn spend(&mut self, steps: u64) -> mlua::Result<()> {
        self.steps += steps;
        if self.steps >= STEPS {
            Budget::spend(self.lua, std::mem::take(&mut self.steps))?;
        }
        Ok(())
    }

    fn run(&mut self, at: usize, part: usize) -> mlua::Result<Option<usize>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX || native_stack::is_used_up() {
            return fail(self.lua, "pattern too complex");
        }
        let end = self.parts(at, part);
        self.depth -= 1;
        end
    }

    /// Matches the pattern from one of its parts on.
    fn parts(&mut self, mut at: usize, mut part: usize) -> mlua::Result<Option<usize>> {
        loop {
            self.step()?;
            let next = self.pattern.get(part + 1).copied();
            match (self.pattern.get(part), next) {
                (None, _) => return Ok(Some(at)),
                (Some(b'('), Some(b')')) => return self.open(at, part + 2, End::Place),
                (Some(b'('), _) => return self.open(at, part + 1, End::Open),
                (Some(b')'), _) => return self.close(at, part + 1),
                (Some(b'$'), None) => return Ok((at == self.text.len()).then_some(at)),
                (Some(b'%'), Some(b'b')) => match self.balanced(at, part + 2)? {
                    Some(end) => (at, part) = (end, part + 4),
                    None => return Ok(None),
                },
                (Some(b'%'), Some(b'f')) => {
                    let set = part + 2;
                    if self.pattern.get(set) != Some(&b'[') {
                        return fail(self.lua, "missing '[' after '%f' in pattern");
                    }
                    let end = self.end_of(set)?;
                    self.pass_set(set, end)?;
                    let byte = |place: Option<usize>| {
                        place.and_then(|place| self.text.get(place)).copied().unwrap_or(0)
                    };
                    let (before, here) = (byte(at.checked_sub(1)), byte(Some(at)));
                    if self.in_set(before, set, end - 1) || !self.in_set(here, set, end - 1) {
                        return Ok(None);
                    }
                    part = end;
                }
                (Some(b'%'), Some(digit @ b'0'..=b'9')) => match self.repeated(at, digit)? {
                    Some(end) => (at, part) = (end, part + 2),
                    None => return Ok(None),
                },
                _ => match self.single(at, part)? {
                    Step::Ended(end) => return Ok(end),
                    Step::GoOn(next_at, next_part) => (at, part) = (next_at, next_part),
                },
            }
        }
    }

    /// Matches a class of bytes, with the sign of its repetition behind it.
    fn single(&mut self, at: usize, part: usize) -> mlua::Result<Step> {
        let end = self.end_of(part)?;
        self.pass_set(part, end)?;
        let fits = self.fits(at, part, end);
        Ok(match self.pattern.get(end) {
            Some(b'?') => {
                if fits && let Some(found) = self.run(at + 1, end + 1)? {
                    return Ok(Step::Ended(Some(found)));
                }
                Step::GoOn(at, end + 1)
            }
            Some(b'+') if !fits => Step::Ended(None),
            Some(b'*' | b'+') => {
                let least = usize::from(self.pattern[end] == b'+');
                let mut count = 0;
                while self.fits(at + count, part, end) {
                    self.step()?;
                    self.pass_set(part, end)?;
                    count += 1;
                }
                for count in (least..=count).rev() {
                    if let Some(found) = self.run(at + count, end + 1)? {
                        return Ok(Step::Ended(Some(found)));
                    }
                }
                Step::Ended(None)
            }
            Some(b'-') => {
                for at in at.. {
                    if let Some(found) = self.run(at, end + 1)? {
                        return Ok(Step::Ended(Some(found)));
                    }
                    self.pass_set(part, end)?;
                    if !self.fits(at, part, end) {
                        break;
                    }
                }
                Step::Ended(None)
            }
            _ if fits => Step::GoOn(at + 1, end),
            _ => Step::Ended(None),
        })
    }

    fn open(&mut self, at: usize, part: usize, end: End) -> mlua::Result<Option<usize>> {
        if self.captures.len() >= CAPTURES_MAX {
            return fail(self.lua, "too many captures");
        }
        let known = self.captures.len();
        self.captures.push((at, end));
        let found = self.run(at, part)?;
        if found.is_none() {
            self.captures.truncate(known);
        }
        Ok(found)
    }

    fn close(&mut self, at: usize, part: usize) -> mlua::Result<Option<usize>> {
        let Some(open) = self.captures.iter().rposition(|(_, end)| *end == End::Open) else {
            return fail(self.lua, "invalid pattern capture");
        };
        self.captures[open].1 = End::At(at);
        let found = self.run(at, part)?;
        if found.is_none() {
            self.captures[open].1 = End::Open;
        }
        Ok(found)
    }

    fn balanced(&mut self, at: usize, part: usize) -> mlua::Result<Option<usize>> {
        let Some([open, close]) = self.pattern.get(part..part + 2) else {
            return fail(self.lua, "unbalanced pattern");
        };
        if self.text.get(at) != Some(open) {
            return Ok(None);
        }
        let mut depth = 1;
        for place in at + 1..self.text.len() {
            self.step()?;
            let byte = self.text[place];
            if byte == *close {
                depth -= 1;
                if depth == 0 {
                    return Ok(Some(place + 1));
                }
            } else if byte == *open {
                depth += 1;
            }
        }
        Ok(None)
    }

    /// What an earlier capture has found, once more.
    fn repeated(&mut self, at: usize, digit: u8) -> mlua::Result<Option<usize>> {
        let capture = usize::from(digit).checked_sub(usize::from(b'1'));
        match capture.and_then(|capture| self.captures.get(capture)) {
            Some((start, End::At(end))) => {
                let captured = &self.text[*start..*end];
                let is_here = self.text[at..].starts_with(captured);
                Budget::spend(self.lua, captured.len() as u64 / 16)?;
                Ok(is_here.then_some(at + captured.len()))
            }
            _ => fail(self.lua, "invalid capture index"),
        }
    }

    /// Where a class ends in the pattern.
    fn end_of(&self, part: usize) -> mlua::Result<usize> {
        match self.pattern[part] {
            b'%' if part + 1 >= self.pattern.len() => {
                fail(self.lua, "malformed pattern (ends with '%')")
            }
            b'%' => Ok(part + 2),
            b'[' => {
                let mut at = part + 1;
                at += usize::from(self.pattern.get(at) == Some(&b'^'));
                let first = at;
                loop {
                    match self.pattern.get(at) {
                        None => return fail(self.lua, "malformed pattern (missing ']')"),
                        Some(b']') if at > first => return Ok(at + 1),
                        Some(b'%') => at += 2,
                        Some(_) => at += 1,
                    }
                }
            }
            _ => Ok(part + 1),
        }
    }

    /// Whether the byte at this place fits the class between two places of the pattern.
    fn fits(&self, at: usize, part: usize, end: usize) -> bool {
        let Some(&byte) = self.text.get(at) else { return false };
        match self.pattern[part] {
            b'.' => true,
            b'%' => in_class(byte, self.pattern[part + 1]),
            b'[' => self.in_set(byte, part, end - 1),
            sign => sign == byte,
        }
    }

    /// `end` is the place of the bracket that closes the set.
    fn in_set(&self, byte: u8, part: usize, end: usize) -> bool {
        let set = &self.pattern[part + 1..end];
        let (set, is_wanted) = match set.strip_prefix(b"^") {
            Some(set) => (set, false),
            None => (set, true),
        };
        let mut rest = set;
        loop {
            let is_found;
            (is_found, rest) = match rest {
                [] => return !is_wanted,
                [b'%', class, rest @ ..] => (in_class(byte, *class), rest),
                [least, b'-', greatest, rest @ ..] => ((*least..=*greatest).contains(&byte), rest),
                [sign, rest @ ..] => (*sign == byte, rest),
            };
            if is_found {
                return is_wanted;
            }
        }
    }

    fn capture(&self, number: usize, whole: (usize, usize)) -> mlua::Result<Value> {
        let text = |start, end| self.lua.create_string(&self.text[start..end]).map(Value::String);
        match self.captures.get(number) {
            None if number == 0 => text(whole.0, whole.1),
            None => fail(self.lua, "invalid capture index"),
            Some((_, End::Open)) => fail(self.lua, "unfinished capture"),
            Some((start, End::Place)) => Ok(Value::Integer(*start as i64 + 1)),
            Some((start, End::At(end))) => text(*start, *end),
        }
    }

    /// All captures, or the whole match if the pattern has none.
    fn found(&self, whole: (usize, usize)) -> mlua::Result<Vec<Value>> {
        (0..self.captures.len().max(1)).map(|number| self.capture(number, whole)).collect()
    }
}

enum Step {
    Ended(Option<usize>),
    GoOn(usize, usize),
}

/// A letter for a class of bytes. A capital stands for all others.
fn in_class(byte: u8, class: u8) -> bool {
    let is_in = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => byte.is_ascii_whitespace() || byte == 11,
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == class,
    };
    is_in != class.is_ascii_uppercase()
}

/// The place where a search begins: from the end if it is negative.
fn start(length: usize, from: Option<i64>) -> usize {
    match from.unwrap_or(1) {
        from @ 1.. => (from as usize - 1).min(length),
        0 => 0,
        from => length.saturating_sub(from.unsigned_abs() as usize),
    }
}

/// The first place of a text within another one, in time that grows with their lengths.
fn plain(text: &[u8], wanted: &[u8]) -> Option<usize> {
    let mut borders = vec![0; wanted.len()];
    let mut border = 0;
    for at in 1..wanted.len() {
        while border > 0 && wanted[at] != wanted[border] {
            border = borders[border - 1];
        }
        border += usize::from(wanted[at] == wanted[border]);
        borders[at] = border;
    }
    let mut matched = 0;
    for (at, byte) in text.iter().enumerate() {
        while matched > 0 && wanted.get(matched) != Some(byte) {
            matched = borders[matched - 1];
        }
        matched += usize::from(wanted.get(matched) == Some(byte));
        if matched == wanted.len() {
            return Some(at + 1 - matched);
        }
    }
    wanted.is_empty().then_some(0)
}

type Search = (LuaString, LuaString, Option<i64>, Option<bool>);

fn find(lua: &Lua, (text, pattern, from, is_plain): Search) -> mlua::Result<MultiValue> {
    const SPECIAL: &[u8] = b"^$*+?.([%-";
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let from = start(text.len(), from);
    if is_plain == Some(true) || !pattern.iter().any(|byte| SPECIAL.contains(byte)) {
        Budget::spend(lua, (text.len() + pattern.len()) as u64 / 4)?;
        let Some(found) = plain(&text[from..], &pattern) else { return nothing() };
        let first = (from + found) as i64;
        let places = [first + 1, first + pattern.len() as i64].map(Value::Integer);
        return Ok(MultiValue::from_vec(places.into()));
    }
    let (pattern, is_anchored) = anchored(&pattern);
    let mut matcher = Matcher::new(lua, &text, pattern);
    let Some(whole) = matcher.first(from, is_anchored)? else { return nothing() };
    let mut values = vec![Value::Integer(whole.0 as i64 + 1), Value::Integer(whole.1 as i64)];
    if !matcher.captures.is_empty() {
        values.extend(matcher.found(whole)?);
    }
    Ok(MultiValue::from_vec(values))
}

fn nothing() -> mlua::Result<MultiValue> {
    Ok(MultiValue::from_vec(vec![Value::Nil]))
}

fn anchored(pattern: &[u8]) -> (&[u8], bool) {
    match pattern.strip_prefix(b"^") {
        Some(pattern) => (pattern, true),
        None => (pattern, false),
    }
}

fn match_once(
    lua: &Lua,
    (text, pattern, from): (LuaString, LuaString, Option<i64>),
) -> mlua::Result<MultiValue> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let (pattern, is_anchored) = anchored(&pattern);
    let mut matcher = Matcher::new(lua, &text, pattern);
    match matcher.first(start(text.len(), from), is_anchored)? {
        Some(whole) => Ok(MultiValue::from_vec(matcher.found(whole)?)),
        None => nothing(),
    }
}

/// Returns a function that finds the next match each time.
fn match_all(lua: &Lua, (text, pattern): (LuaString, LuaString)) -> mlua::Result<mlua::Function> {
    let mut from = 0;
    lua.create_function_mut(move |lua, ()| {
        let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
        if from > text.len() {
            return nothing();
        }
        let mut matcher = Matcher::new(lua, &text, &pattern);
        let Some(whole) = matcher.first(from, false)? else {
            from = text.len() + 1;
            return nothing();
        };
        from = whole.1 + usize::from(whole.0 == whole.1);
        Ok(MultiValue::from_vec(matcher.found(whole)?))
    })
}

type Replacing = (LuaString, LuaString, Value, Option<i64>);

fn replace(lua: &Lua, given: Replacing) -> mlua::Result<(LuaString, i64)> {
    let (text, pattern, by, most) = given;
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let (pattern, is_anchored) = anchored(&pattern);
    let (mut out, mut at, mut count) = (Vec::new(), 0, 0);
    let mut matcher = Matcher::new(lua, &text, pattern);
    while most.is_none_or(|most| count < most) {
        let end = matcher.at(at)?;
        if let Some(end) = end {
            count += 1;
            put_replacement(&mut out, &matcher, &by, (at, end))?;
            Budget::spend(lua, 1 + (out.len() as u64 >> 20))?;
        }
        match end {
            Some(end) if end > at => at = end,
            _ if at < text.len() => {
                out.push(text[at]);
                at += 1;
            }
            _ => break,
        }
        if is_anchored {
            break;
        }
    }
    out.extend(text.get(at..).unwrap_or_default());
    Ok((lua.create_string(out)?, count))
}

fn put_replacement(
    out: &mut Vec<u8>,
    matcher: &Matcher<'_>,
    by: &Value,
    whole: (usize, usize),
) -> mlua::Result<()> {
    let replacement = match by {
        Value::Table(table) => table.get(matcher.capture(0, whole)?)?,
        Value::Function(function) => function.call(MultiValue::from_vec(matcher.found(whole)?))?,
        Value::String(text) => return put_template(out, matcher, &text.as_bytes(), whole),
        Value::Integer(_) | Value::Number(_) => by.clone(),
        _ => {
            let why = "bad argument #3 to 'gsub' (string/function/table expected)";
            return fail(matcher.lua, why);
        }
    };
    match replacement {
        Value::Nil | Value::Boolean(false) => out.extend(&matcher.text[whole.0..whole.1]),
        other => put_value(out, matcher.lua, other)?,
    }
    Ok(())
}

fn put_value(out: &mut Vec<u8>, lua: &Lua, value: Value) -> mlua::Result<()> {
    let kind = value.type_name();
    Budget::copy_value(&value)?;
    match value {
        Value::String(_) | Value::Integer(_) | Value::Number(_) => {
            out.extend(lua.coerce_string(value)?.iter().flat_map(|text| text.as_bytes().to_vec()));
            Ok(())
        }
        _ => fail(lua, format!("invalid replacement value (a {kind})")),
    }
}

/// `%1` stands for the first capture, and `%0` for the whole match.
fn put_template(
    out: &mut Vec<u8>,
    matcher: &Matcher<'_>,
    template: &[u8],
    whole: (usize, usize),
) -> mlua::Result<()> {
    Budget::copy(template.len())?;
    let mut signs = template.iter();
    while let Some(sign) = signs.next() {
        match (sign, signs.as_slice().first()) {
            (b'%', next) => {
                signs.next();
                match next {
                    Some(b'0') => {
                        Budget::copy(whole.1 - whole.0)?;
                        out.extend(&matcher.text[whole.0..whole.1]);
                    }
                    Some(digit @ b'1'..=b'9') => {
                        let capture = matcher.capture(usize::from(digit - b'1'), whole)?;
                        put_value(out, matcher.lua, capture)?;
                    }
                    other => out.extend(other),
                }
            }
            (sign, _) => out.push(*sign),
        }
    }
    Ok(())
}

pub(super) fn add(lua: &Lua, string: &Table) -> mlua::Result<()> {
    string.set("find", lua.create_function(find)?)?;
    string.set("match", lua.create_function(match_once)?)?;
    string.set("gmatch", lua.create_function(match_all)?)?;
    string.set("gfind", lua.create_function(match_all)?)?;
    string.set("gsub", lua.create_function(replace)?)
}
