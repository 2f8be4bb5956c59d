//! Functions of citext: matching that leaves the case of letters out.

use crate::functions::buffer::TextBuffer;
use crate::functions::{CallContext, Function, function};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

use crate::functions::operator::{like, matches};
use crate::functions::text::translated;

pub static FUNCTIONS: &[Function] = &[
    function("~~", &[CITEXT, CITEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), true)?))
    }),
    function("~~", &[CITEXT, TEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), true)?))
    }),
    function("~", &[CITEXT, CITEXT], BOOL, |c, a, _| matches(c, a, true)),
    function("~", &[CITEXT, TEXT], BOOL, |c, a, _| matches(c, a, true)),
    function("strpos", &[CITEXT, CITEXT], INT4, |_, a, _| {
        let [whole, part] = [0, 1].map(|at| a[at].as_text().to_lowercase());
        let found = whole.find(&part).map_or(0, |at| whole[..at].chars().count() + 1);
        Ok(Datum::Int(i64::try_from(found).unwrap_or(i64::MAX)))
    }),
    function("replace", &[CITEXT, CITEXT, CITEXT], TEXT, |c, a, _| {
        let mut result = TextBuffer::default();
        for (number, part) in split(a[0].as_text(), a[1].as_text(), c)?.into_iter().enumerate() {
            result.push(if number > 0 { a[2].as_text() } else { "" }, c)?;
            result.push(part, c)?;
        }
        Ok(result.finish())
    }),
    function("split_part", &[CITEXT, CITEXT, INT4], TEXT, |c, a, _| {
        let parts = split(a[0].as_text(), a[1].as_text(), c)?;
        let number = a[2].as_int().unwrap_or(1);
        let place = match number {
            1.. => usize::try_from(number - 1).ok(),
            _ => usize::try_from(-number).ok().and_then(|back| parts.len().checked_sub(back)),
        };
        Ok(place.and_then(|place| parts.get(place)).map_or(Datum::Null, Datum::text))
    }),
    function("translate", &[CITEXT, CITEXT, TEXT], TEXT, |_, a, _| {
        let [text, from, to] = [0, 1, 2].map(|at| a[at].as_text());
        let small = translated(text, &from.to_lowercase(), to);
        Ok(Datum::text(translated(&small, &from.to_uppercase(), to)))
    }),
];

/// The parts of a text between others, whatever the case of their letters.
fn split<'a>(text: &'a str, between: &str, context: &mut CallContext<'_>) -> Result<Vec<&'a str>> {
    let letters = between.chars().count();
    if letters == 0 {
        return Ok(vec![text]);
    }
    let small = between.to_lowercase();
    let (mut parts, mut start, mut at) = (Vec::new(), 0, 0);
    while at < text.len() {
        context.charge(usize::from(at % 16 == 0) + letters / 64)?;
        let rest = &text[at..];
        let end = rest.char_indices().nth(letters).map_or(rest.len(), |(end, _)| end);
        if rest[..end].to_lowercase() == small {
            parts.push(&text[start..at]);
            at += end;
            start = at;
        } else {
            at += rest.chars().next().map_or(1, char::len_utf8);
        }
    }
    parts.push(&text[start..]);
    Ok(parts)
}
