//! `format`: a text with places for values, such as `%s` and `%2$-10I`.

use crate::error::state;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::DataType;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::text_form::{input, to_text};
use crate::work::Result;

use super::buffer::TextBuffer;
use super::text::quoted;

pub static FUNCTIONS: &[Function] = &[
    function("format", &[TEXT, ANY], TEXT, format_text).variadic().lenient(),
    function("format", &[TEXT], TEXT, format_text).lenient(),
];

/// How wide a value is shown.
#[derive(Clone, Copy, Default)]
enum Width {
    #[default]
    None,
    Columns(i64),
    /// `*` and `*2$`: an argument tells, the next one or that at a place.
    Argument(Option<usize>),
}

/// What stands behind a `%`.
#[derive(Default)]
struct Place {
    argument: Option<usize>,
    to_left: bool,
    width: Width,
    kind: char,
}

struct Template<'a> {
    rest: &'a str,
}

impl Template<'_> {
    fn take(&mut self, sign: char) -> bool {
        let found = self.rest.strip_prefix(sign);
        self.rest = found.unwrap_or(self.rest);
        found.is_some()
    }

    fn number(&mut self) -> Result<Option<usize>> {
        let digits = self.rest.bytes().take_while(u8::is_ascii_digit).count();
        let (number, rest) = self.rest.split_at(digits);
        self.rest = rest;
        if number.is_empty() {
            return Ok(None);
        }
        match number.parse::<i32>().ok().and_then(|number| usize::try_from(number).ok()) {
            Some(number) => Ok(Some(number)),
            None => refuse(state::NUMERIC_OUT_OF_RANGE, "number is out of range"),
        }
    }

    /// The place of an argument, which a `$` ends.
    fn position(&mut self) -> Result<Option<usize>> {
        let before = self.rest;
        match self.number()? {
            Some(_) if !self.take('$') => {
                self.rest = before;
                Ok(None)
            }
            Some(0) => {
                let message = "format specifies argument 0, but arguments are numbered from 1";
                refuse(state::INVALID_PARAMETER_VALUE, message)
            }
            found => Ok(found),
        }
    }

    fn place(&mut self) -> Result<Place> {
        let mut place = Place { argument: self.position()?, ..Place::default() };
        while self.take('-') {
            place.to_left = true;
        }
        place.width = match self.take('*') {
            true => Width::Argument(self.position()?),
            false => match self.number()? {
                Some(columns) => Width::Columns(columns as i64),
                None => Width::None,
            },
        };
        let mut letters = self.rest.chars();
        let Some(kind) = letters.next() else {
            let message = "unterminated format() type specifier";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        };
        (place.kind, self.rest) = (kind, letters.as_str());
        Ok(place)
    }
}

fn too_few<T>() -> Result<T> {
    refuse(state::INVALID_PARAMETER_VALUE, "too few arguments for format()")
}

fn format_text(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    if arguments[0].is_null() {
        return Ok(Datum::Null);
    }
    // The argument that was taken last.
    let (mut result, mut last) = (TextBuffer::default(), 0);
    let mut template = Template { rest: arguments[0].as_text() };
    while let Some((before, rest)) = template.rest.split_once('%') {
        result.push(before, context)?;
        template.rest = rest;
        if template.take('%') {
            result.push("%", context)?;
            continue;
        }
        let place = template.place()?;
        if !"sIL".contains(place.kind) {
            let message = format!("unrecognized format() type specifier \"{}\"", place.kind);
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        let columns = match place.width {
            Width::None => 0,
            Width::Columns(columns) => columns,
            Width::Argument(position) => {
                last = position.unwrap_or(last + 1);
                let Some(width) = arguments.get(last) else { return too_few() };
                match width {
                    Datum::Text(text) => {
                        input(text, DataType::plain(INT4), &context.forms)?.as_int()
                    }
                    width => width.as_int(),
                }
                .unwrap_or(0)
            }
        };
        last = place.argument.unwrap_or(last + 1);
        let Some(value) = arguments.get(last) else { return too_few() };
        let text = to_text(value, signature.arguments[last], &context.forms);
        let shown = match place.kind {
            'I' if value.is_null() => {
                let message = "null values cannot be formatted as an SQL identifier";
                return refuse(state::NULL_NOT_ALLOWED, message);
            }
            'I' => crate::identifier::quoted(&text),
            'L' if value.is_null() => "NULL".to_owned(),
            'L' => quoted(&text),
            _ => text,
        };
        let width = usize::try_from(columns.unsigned_abs()).unwrap_or(usize::MAX);
        let (blanks, is_left) =
            (width.saturating_sub(shown.chars().count()), place.to_left || columns < 0);
        result.repeat(" ", if is_left { 0 } else { blanks }, context)?;
        result.push(&shown, context)?;
        result.repeat(" ", if is_left { blanks } else { 0 }, context)?;
    }
    result.push(template.rest, context)?;
    Ok(result.finish())
}
