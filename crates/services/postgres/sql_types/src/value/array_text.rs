//! Text of arrays and records: `{1,NULL,"a b"}` and `(1,,"a b")`.

use std::sync::Arc;

use super::data_type::{DataType, delimiter, element_of, oid};
use super::datum::{Array, Datum, Record};
use super::text_form::{self, Forms, input, to_text};
use crate::error::{Error, state};
use crate::limits;
use crate::whitespace::is_space;
use crate::work::check_memory;

/// Refuses to make an array whose strings have so many bytes.
pub(crate) fn check_array_bytes(bytes: usize) -> Result<(), Error> {
    if bytes > limits::VALUE_BYTES {
        let message = format!("array size exceeds the maximum allowed ({})", limits::VALUE_BYTES);
        return Err(Error::new(state::PROGRAM_LIMIT, message));
    }
    Ok(())
}

fn malformed(text: &str, detail: &str) -> Error {
    Error::new(state::INVALID_TEXT, format!("malformed array literal: \"{text}\"")).detail(detail)
}

struct Reader<'a, 'b> {
    text: &'a str,
    at: usize,
    element: DataType,
    forms: &'a Forms<'b>,
    dimensions: Vec<(i32, i32)>,
    values: Vec<Datum>,
}

pub(crate) fn read(text: &str, data_type: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let element = element_of(data_type.oid).unwrap_or(oid::TEXT);
    let element = DataType::new(element, data_type.modifier);
    let (lower, at) = read_bounds(text)?;
    let mut reader =
        Reader { text, at, element, forms, dimensions: Vec::new(), values: Vec::new() };
    reader.skip_blanks();
    if reader.peek() != Some(b'{') {
        let detail = "Array value must start with \"{\" or dimension information.";
        return Err(malformed(text, detail));
    }
    reader.level(0)?;
    reader.skip_blanks();
    if reader.at < text.len() {
        return Err(malformed(text, "Junk after closing right brace."));
    }
    let mut dimensions = if reader.values.is_empty() { Vec::new() } else { reader.dimensions };
    for (dimension, lower) in dimensions.iter_mut().zip(lower) {
        dimension.1 = lower;
    }
    check_bounds(&dimensions)?;
    Ok(Datum::Array(Arc::new(Array { element: element.oid, dimensions, values: reader.values })))
}

/// The index behind the last one must be an integer, too.
pub fn check_bounds(dimensions: &[(i32, i32)]) -> Result<(), Error> {
    match dimensions.iter().find(|(length, lower)| lower.checked_add(*length).is_none()) {
        Some((_, lower)) => {
            let message = format!("array lower bound is too large: {lower}");
            Err(Error::new(state::PROGRAM_LIMIT, message))
        }
        None => Ok(()),
    }
}

/// Reads the first indexes of `[0:2]={…}`, and where the braces begin.
fn read_bounds(text: &str) -> Result<(Vec<i32>, usize), Error> {
    let Some((bounds, _)) = text.split_once('=').filter(|_| text.trim_start().starts_with('['))
    else {
        return Ok((Vec::new(), 0));
    };
    let lower = bounds.trim().trim_matches(['[', ']']).split("][").map(|bound| {
        let first = bound.split_once(':').map_or("1", |(first, _)| first);
        first.trim().parse().map_err(|_| malformed(text, "Missing array dimension value."))
    });
    Ok((lower.collect::<Result<_, _>>()?, bounds.len() + 1))
}

impl Reader<'_, '_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_blanks(&mut self) {
        while self.peek().is_some_and(|byte| is_space(byte.into())) {
            self.at += 1;
        }
    }

    /// Reads one pair of braces. All on the same level must be equally long.
    fn level(&mut self, depth: usize) -> Result<(), Error> {
        if depth >= limits::ARRAY_DIMENSIONS {
            let message = "number of array dimensions exceeds the maximum allowed (6)";
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        self.at += 1;
        let mut length = 0;
        loop {
            self.skip_blanks();
            match self.peek() {
                Some(b'}') if length == 0 => break,
                Some(b'{') => self.level(depth + 1)?,
                Some(_) => {
                    check_memory()?;
                    let value = self.value()?;
                    self.values.push(value);
                }
                None => return Err(malformed(self.text, "Unexpected end of input.")),
            }
            length += 1;
            self.skip_blanks();
            match self.peek() {
                Some(sign) if sign == delimiter(self.element.oid) => self.at += 1,
                Some(b'}') => break,
                Some(_) => return Err(malformed(self.text, "Unexpected array element.")),
                None => return Err(malformed(self.text, "Unexpected end of input.")),
            }
        }
        self.at += 1;
        while self.dimensions.len() <= depth {
            self.dimensions.push((-1, 1));
        }
        let dimension = &mut self.dimensions[depth].0;
        if *dimension != -1 && *dimension != length {
            let detail = "Multidimensional arrays must have sub-arrays with matching dimensions.";
            return Err(malformed(self.text, detail));
        }
        *dimension = length;
        Ok(())
    }

    fn value(&mut self) -> Result<Datum, Error> {
        let (mut text, mut quoted) = (String::new(), false);
        // Blanks at the end count up to here: they were quoted or escaped.
        let mut solid = 0;
        let mut in_quotes = false;
        while let Some(letter) = self.text[self.at..].chars().next() {
            match letter {
                '"' => {
                    in_quotes = !in_quotes;
                    quoted = true;
                    solid = text.len();
                }
                '\\' => {
                    self.at += 1;
                    let escaped = self.text[self.at..].chars().next();
                    let escaped =
                        escaped.ok_or_else(|| malformed(self.text, "Unexpected end of input."))?;
                    text.push(escaped);
                    solid = text.len();
                    self.at += escaped.len_utf8();
                    continue;
                }
                '{' | '}' if !in_quotes => break,
                sign if !in_quotes && sign == char::from(delimiter(self.element.oid)) => break,
                letter => text.push(letter),
            }
            self.at += letter.len_utf8();
        }
        text.truncate(text.trim_end_matches(is_space).len().max(solid));
        if !quoted {
            if text.is_empty() {
                return Err(malformed(self.text, "Unexpected \",\" or \"}\" character."));
            }
            if solid == 0 && text.eq_ignore_ascii_case("null") {
                return Ok(Datum::Null);
            }
        }
        input(&text, self.element, self.forms)
    }
}

pub(super) fn write<E>(
    array: &Array,
    data_type: DataType,
    forms: &Forms<'_>,
    check: &impl Fn(usize) -> Result<(), E>,
    out: &mut Vec<u8>,
) -> Result<(), E> {
    let element = DataType::new(array.element, data_type.modifier);
    if matches!(data_type.oid, oid::INT2VECTOR | oid::OIDVECTOR) {
        let words: Vec<String> =
            array.values.iter().map(|value| to_text(value, element, forms)).collect();
        out.extend_from_slice(words.join(" ").as_bytes());
        return Ok(());
    }
    if array.dimensions.iter().any(|&(_, lower)| lower != 1) {
        for (length, lower) in &array.dimensions {
            let upper = i64::from(*lower) + i64::from(*length) - 1;
            out.extend_from_slice(format!("[{lower}:{upper}]").as_bytes());
        }
        out.push(b'=');
    }
    if array.values.is_empty() {
        out.extend_from_slice(b"{}");
        return Ok(());
    }
    let mut values = array.values.iter();
    write_level(&array.dimensions, &mut values, element, forms, check, out)
}

fn write_level<E>(
    dimensions: &[(i32, i32)],
    values: &mut std::slice::Iter<'_, Datum>,
    element: DataType,
    forms: &Forms<'_>,
    check: &impl Fn(usize) -> Result<(), E>,
    out: &mut Vec<u8>,
) -> Result<(), E> {
    let Some((&(length, _), inner)) = dimensions.split_first() else { return Ok(()) };
    out.push(b'{');
    for position in 0..length {
        if position > 0 {
            out.push(delimiter(element.oid));
        }
        if !inner.is_empty() {
            write_level(inner, values, element, forms, check, out)?;
            continue;
        }
        match values.next() {
            None | Some(Datum::Null) => out.extend_from_slice(b"NULL"),
            Some(value) => {
                let text = part(value, element, forms, check, out)?;
                let plain = !text.is_empty()
                    && !text.eq_ignore_ascii_case("null")
                    && !text.contains(|letter: char| {
                        matches!(letter, '{' | '}' | '"' | '\\')
                            || letter == char::from(delimiter(element.oid))
                            || is_space(letter)
                    });
                write_quoted(&text, plain, "\\", out);
            }
        }
    }
    out.push(b'}');
    Ok(())
}

/// The text of an element or field. It is made at the end of `out`, so that `check` sees the sum.
fn part<E>(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
    check: &impl Fn(usize) -> Result<(), E>,
    out: &mut Vec<u8>,
) -> Result<String, E> {
    let start = out.len();
    text_form::write(value, data_type, forms, check, out)?;
    let text = String::from_utf8_lossy(&out[start..]).into_owned();
    out.truncate(start);
    Ok(text)
}

/// Reads `(1,"a b",)`. An empty field is NULL.
pub(crate) fn read_record(
    text: &str,
    data_type: DataType,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let malformed = |detail: &str| {
        let message = format!("malformed record literal: \"{text}\"");
        Error::new(state::INVALID_TEXT, message).detail(detail)
    };
    let fields = forms.catalog.row_fields(data_type.oid).unwrap_or_else(|| Arc::from([]));
    let inner = text.trim().strip_prefix('(');
    let inner = inner.ok_or_else(|| malformed("Missing left parenthesis."))?;
    let mut letters = inner.chars().peekable();
    let mut values = Vec::with_capacity(fields.len());
    let (mut part, mut quoted, mut in_quotes) = (String::new(), false, false);
    loop {
        let Some(letter) = letters.next() else {
            return Err(malformed("Unexpected end of input."));
        };
        match letter {
            '"' if in_quotes && letters.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => (in_quotes, quoted) = (!in_quotes, true),
            '\\' => part.extend(letters.next()),
            ',' | ')' if !in_quotes => {
                let Some((_, kind)) = fields.get(values.len()) else {
                    return Err(malformed("Too many columns."));
                };
                let is_null = part.is_empty() && !quoted;
                values.push(if is_null { Datum::Null } else { input(&part, *kind, forms)? });
                (part, quoted) = (String::new(), false);
                if letter == ')' {
                    break;
                }
            }
            letter => part.push(letter),
        }
    }
    if letters.any(|letter| !letter.is_whitespace()) {
        return Err(malformed("Junk after right parenthesis."));
    }
    if values.len() < fields.len() {
        return Err(malformed("Too few columns."));
    }
    Ok(Datum::Record(Arc::new(Record { fields, values })))
}

/// Records double quotes and backslashes, arrays put a backslash before them.
fn write_quoted(text: &str, plain: bool, quote_escape: &str, out: &mut Vec<u8>) {
    if plain {
        out.extend_from_slice(text.as_bytes());
        return;
    }
    let escaped = text.replace('\\', "\\\\").replace('"', &format!("{quote_escape}\""));
    out.extend_from_slice(format!("\"{escaped}\"").as_bytes());
}

pub(super) fn write_record<E>(
    record: &Record,
    forms: &Forms<'_>,
    check: &impl Fn(usize) -> Result<(), E>,
    out: &mut Vec<u8>,
) -> Result<(), E> {
    out.push(b'(');
    for (position, (value, (_, data_type))) in
        record.values.iter().zip(record.fields.iter()).enumerate()
    {
        if position > 0 {
            out.push(b',');
        }
        if value.is_null() {
            continue;
        }
        let text = part(value, *data_type, forms, check, out)?;
        let plain = !text.is_empty()
            && !text.contains(|letter: char| {
                matches!(letter, '(' | ')' | ',' | '"' | '\\') || is_space(letter)
            });
        write_quoted(&text, plain, "\"", out);
    }
    out.push(b')');
    Ok(())
}
