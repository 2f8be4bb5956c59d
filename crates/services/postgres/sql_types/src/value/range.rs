//! Ranges and multiranges, kept as records whose values sort as PostgreSQL sorts ranges.
//!
//! A range is a mark that it is not empty; whether it has a lower bound, the bound, and whether
//! this is excluded; whether it has no upper bound, the bound, and whether this is included. A
//! multirange is a mark and its ranges, in order, without overlaps.

use std::cmp::Ordering;
use std::sync::Arc;

use super::data_type::{DataType, display_name, oid};
use super::date_time::INFINITE_DATE;
use super::datum::{Datum, Record};
use super::text_form::{Forms, input, to_text};
use crate::error::{Error, state};

/// The types of a range, of its bounds and of its multirange.
const TYPES: [[u32; 3]; 6] = [
    [oid::INT4RANGE, oid::INT4, oid::INT4MULTIRANGE],
    [oid::INT8RANGE, oid::INT8, oid::INT8MULTIRANGE],
    [oid::NUMRANGE, oid::NUMERIC, oid::NUMMULTIRANGE],
    [oid::DATERANGE, oid::DATE, oid::DATEMULTIRANGE],
    [oid::TSRANGE, oid::TIMESTAMP, oid::TSMULTIRANGE],
    [oid::TSTZRANGE, oid::TIMESTAMPTZ, oid::TSTZMULTIRANGE],
];

/// Numbers of the range types that users create. Such a number tells all that values need to know.
/// From the highest bit on it has: a serial number, the built-in type of the bounds, whether it is
/// the multirange, and whether it is an array.
const USER_TYPES: std::ops::Range<u32> = 0x4000_0000..0x8000_0000;
const MULTIRANGE_BIT: u32 = 2;

/// The number of serial numbers: range types of one database with the same type of bounds.
pub const USER_TYPES_PER_SUBTYPE: u32 = 1 << 14;

/// The number for a user's range type over a built-in type.
pub fn user_type(serial: u32, bound: u32) -> u32 {
    assert!(bound < oid::FIRST_USER, "the bounds have a built-in type");
    USER_TYPES.start + 4 * (serial % USER_TYPES_PER_SUBTYPE * oid::FIRST_USER + bound)
}

/// Whether it is a range or multirange that a user has created.
pub fn is_user_defined(kind: u32) -> bool {
    USER_TYPES.contains(&kind) && kind.is_multiple_of(2)
}

/// The row of [`TYPES`], or its like for a user's type, that has `kind` in this column.
fn family(column: usize, kind: u32) -> Option<[u32; 3]> {
    if is_user_defined(kind) {
        let types = [kind & !MULTIRANGE_BIT, kind / 4 % oid::FIRST_USER, kind | MULTIRANGE_BIT];
        return Some(types).filter(|types| types[column] == kind);
    }
    TYPES.into_iter().find(|types| types[column] == kind)
}

/// The type of the bounds of a range.
pub fn bound_type(range: u32) -> Option<u32> {
    family(0, range).map(|types| types[1])
}

/// The type of the ranges of a multirange.
pub fn range_of(multirange: u32) -> Option<u32> {
    family(2, multirange).map(|types| types[0])
}

pub fn multirange_of(range: u32) -> Option<u32> {
    family(0, range).map(|types| types[2])
}

/// The first range type over these bounds.
pub fn range_over(bound: u32) -> Option<u32> {
    TYPES.iter().find(|types| types[1] == bound).map(|types| types[0])
}

pub fn is_any(kind: u32) -> bool {
    bound_type(kind).is_some() || range_of(kind).is_some()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bound {
    /// `None` if there is none.
    pub value: Option<Datum>,
    pub is_included: bool,
}

/// `None` for the empty range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range(pub Option<(Bound, Bound)>);

fn record(values: Vec<Datum>) -> Datum {
    Datum::Record(Arc::new(Record { fields: Arc::from([]), values }))
}

impl Range {
    pub const EMPTY: Self = Self(None);

    /// Refuses bounds in the wrong order, and brings ranges over whole numbers into one form.
    pub fn new(mut lower: Bound, mut upper: Bound, range: u32) -> Result<Self, Error> {
        lower.is_included &= lower.value.is_some();
        upper.is_included &= upper.value.is_some();
        if let (Some(low), Some(high)) = (&lower.value, &upper.value) {
            match low.cmp(high) {
                Ordering::Greater => {
                    let message =
                        "range lower bound must be less than or equal to range upper bound";
                    return Err(Error::new(state::DATA_EXCEPTION, message));
                }
                Ordering::Equal if !lower.is_included || !upper.is_included => {
                    return Ok(Self::EMPTY);
                }
                _ => {}
            }
        }
        let bound = bound_type(range).unwrap_or(oid::NUMERIC);
        if matches!(range, oid::INT4RANGE | oid::INT8RANGE | oid::DATERANGE) {
            if !lower.is_included {
                step(&mut lower, bound)?;
            }
            if upper.is_included {
                step(&mut upper, bound)?;
            }
            if lower.value.is_some()
                && lower.value == upper.value
                && !(lower.is_included && upper.is_included)
            {
                return Ok(Self::EMPTY);
            }
        }
        Ok(Self(Some((lower, upper))))
    }

    pub fn of(value: &Datum) -> Self {
        let Datum::Record(record) = value else { return Self::EMPTY };
        let is = |at: usize| record.values.get(at).and_then(Datum::as_int) == Some(1);
        if !is(0) {
            return Self::EMPTY;
        }
        let value = |at: usize, is_there: bool| record.values.get(at).filter(|_| is_there).cloned();
        let lower = Bound { value: value(2, is(1)), is_included: is(1) && !is(3) };
        let upper = Bound { value: value(5, !is(4)), is_included: is(6) };
        Self(Some((lower, upper)))
    }

    pub fn into_datum(self) -> Datum {
        let int = |value: bool| Datum::Int(value.into());
        let Some((lower, upper)) = self.0 else { return record(vec![int(false)]) };
        record(vec![
            int(true),
            int(lower.value.is_some()),
            lower.value.clone().unwrap_or_default(),
            int(lower.value.is_some() && !lower.is_included),
            int(upper.value.is_none()),
            upper.value.clone().unwrap_or_default(),
            int(upper.is_included),
        ])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Whether all of `other` lies within this.
    pub fn contains(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (_, None) => true,
            (None, _) => false,
            (Some((lower, upper)), Some((other_lower, other_upper))) => {
                compare_lower(lower, other_lower).is_le()
                    && compare_upper(upper, other_upper).is_ge()
            }
        }
    }

    pub fn contains_value(&self, value: &Datum) -> bool {
        let bound = Bound { value: Some(value.clone()), is_included: true };
        self.contains(&Self(Some((bound.clone(), bound))))
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some((lower, upper)), Some((other_lower, other_upper))) => {
                !ends_before(upper, other_lower) && !ends_before(other_upper, lower)
            }
            _ => false,
        }
    }

    /// Whether all of this lies before all of `other`.
    pub fn is_before(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some((_, upper)), Some((lower, _))) => ends_before(upper, lower),
            _ => false,
        }
    }

    /// Whether nothing fits between the two.
    pub fn touches(&self, other: &Self) -> bool {
        let meet = |upper: &Bound, lower: &Bound| {
            upper.value.is_some()
                && upper.value == lower.value
                && upper.is_included != lower.is_included
        };
        match (&self.0, &other.0) {
            (Some((lower, upper)), Some((other_lower, other_upper))) => {
                meet(upper, other_lower) || meet(other_upper, lower)
            }
            _ => false,
        }
    }

    /// Whether this ends no later than `other`.
    pub fn ends_within(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some((_, upper)), Some((_, other))) => compare_upper(upper, other).is_le(),
            _ => false,
        }
    }

    /// Whether this begins no earlier than `other`.
    pub fn begins_within(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some((lower, _)), Some((other, _))) => compare_lower(lower, other).is_ge(),
            _ => false,
        }
    }

    pub fn intersection(&self, other: &Self) -> Self {
        let (Some((lower, upper)), Some((other_lower, other_upper))) = (&self.0, &other.0) else {
            return Self::EMPTY;
        };
        if !self.overlaps(other) {
            return Self::EMPTY;
        }
        let lower = if compare_lower(lower, other_lower).is_ge() { lower } else { other_lower };
        let upper = if compare_upper(upper, other_upper).is_le() { upper } else { other_upper };
        Self(Some((lower.clone(), upper.clone())))
    }

    /// The least range that holds both.
    pub fn hull(&self, other: &Self) -> Self {
        let (Some((lower, upper)), Some((other_lower, other_upper))) = (&self.0, &other.0) else {
            return if self.is_empty() { other.clone() } else { self.clone() };
        };
        let lower = if compare_lower(lower, other_lower).is_le() { lower } else { other_lower };
        let upper = if compare_upper(upper, other_upper).is_ge() { upper } else { other_upper };
        Self(Some((lower.clone(), upper.clone())))
    }

    /// What is left without `other`: up to two ranges.
    pub fn without(&self, other: &Self) -> Vec<Self> {
        let (Some((lower, upper)), Some((other_lower, other_upper))) = (&self.0, &other.0) else {
            return if self.is_empty() { Vec::new() } else { vec![self.clone()] };
        };
        if !self.overlaps(other) {
            return vec![self.clone()];
        }
        let opposite =
            |bound: &Bound| Bound { value: bound.value.clone(), is_included: !bound.is_included };
        let mut rest = Vec::new();
        if compare_lower(lower, other_lower).is_lt() {
            rest.push(Self(Some((lower.clone(), opposite(other_lower)))));
        }
        if compare_upper(upper, other_upper).is_gt() {
            rest.push(Self(Some((opposite(other_upper), upper.clone()))));
        }
        rest
    }
}

/// The same bound, written with the next whole number. An infinite one stays as it is.
fn step(bound: &mut Bound, kind: u32) -> Result<(), Error> {
    let Some(value) = bound.value.as_ref().and_then(Datum::as_int) else { return Ok(()) };
    if kind == oid::DATE && value.abs() >= INFINITE_DATE {
        return Ok(());
    }
    let next = value.checked_add(1).filter(|&next| super::cast::fits(next, kind));
    let next = next.ok_or_else(|| super::cast::integer_out_of_range(kind))?;
    *bound = Bound { value: Some(Datum::Int(next)), is_included: !bound.is_included };
    Ok(())
}

fn compare_lower(one: &Bound, other: &Bound) -> Ordering {
    match (&one.value, &other.value) {
        (None, None) => Ordering::Equal,
        (None, _) => Ordering::Less,
        (_, None) => Ordering::Greater,
        (Some(left), Some(right)) => {
            left.cmp(right).then_with(|| other.is_included.cmp(&one.is_included))
        }
    }
}

fn compare_upper(one: &Bound, other: &Bound) -> Ordering {
    match (&one.value, &other.value) {
        (None, None) => Ordering::Equal,
        (None, _) => Ordering::Greater,
        (_, None) => Ordering::Less,
        (Some(left), Some(right)) => {
            left.cmp(right).then_with(|| one.is_included.cmp(&other.is_included))
        }
    }
}

fn ends_before(upper: &Bound, lower: &Bound) -> bool {
    match (&upper.value, &lower.value) {
        (Some(end), Some(start)) => match end.cmp(start) {
            Ordering::Equal => !upper.is_included || !lower.is_included,
            order => order.is_lt(),
        },
        _ => false,
    }
}

/// The ranges of a multirange.
pub fn parts(value: &Datum) -> Vec<Range> {
    match value {
        Datum::Record(record) => record.values.iter().skip(1).map(Range::of).collect(),
        _ => Vec::new(),
    }
}

/// Sorts ranges, and joins those that meet.
pub fn multirange(ranges: impl IntoIterator<Item = Range>) -> Datum {
    let mut all: Vec<Range> = ranges.into_iter().filter(|range| !range.is_empty()).collect();
    all.sort_by_cached_key(|range| range.clone().into_datum());
    let mut joined: Vec<Range> = Vec::with_capacity(all.len());
    for range in all {
        match joined.last_mut() {
            Some(last) if last.overlaps(&range) || last.touches(&range) => {
                *last = last.hull(&range);
            }
            _ => joined.push(range),
        }
    }
    // So that an empty one is not a record of nothing, which is NULL.
    let values = std::iter::once(Datum::Int(0));
    record(values.chain(joined.into_iter().map(Range::into_datum)).collect())
}

fn malformed(kind: &str, text: &str, detail: &str) -> Error {
    let message = format!("malformed {kind} literal: \"{text}\"");
    Error::new(state::INVALID_TEXT, message).detail(detail)
}

/// Reads `[1,5)`, `(,"a b"]` and `empty`.
pub fn read(text: &str, kind: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let (range, rest) = read_one(text, text, kind.oid, forms)?;
    if !rest.trim().is_empty() {
        let after =
            if range.is_empty() { "\"empty\" key word" } else { "right parenthesis or bracket" };
        return Err(malformed("range", text, &format!("Junk after {after}.")));
    }
    Ok(range.into_datum())
}

fn read_one<'a>(
    text: &'a str,
    whole: &str,
    kind: u32,
    forms: &Forms<'_>,
) -> Result<(Range, &'a str), Error> {
    let malformed = |detail: &str| malformed("range", whole, detail);
    let text = text.trim_start();
    if text.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty")) {
        return Ok((Range::EMPTY, &text[5..]));
    }
    let lower_included = text.starts_with('[');
    let rest = text
        .strip_prefix(['[', '('])
        .ok_or_else(|| malformed("Missing left parenthesis or bracket."))?;
    let (lower, rest) = read_bound(rest).ok_or_else(|| malformed("Unexpected end of input."))?;
    let rest =
        rest.strip_prefix(',').ok_or_else(|| malformed("Missing comma after lower bound."))?;
    let (upper, rest) = read_bound(rest).ok_or_else(|| malformed("Unexpected end of input."))?;
    let upper_included = rest.starts_with(']');
    let rest = rest.strip_prefix([']', ')']).ok_or_else(|| malformed("Too many commas."))?;
    let bound = DataType::plain(bound_type(kind).unwrap_or(oid::NUMERIC));
    let value = |text: Option<String>| text.map(|text| input(&text, bound, forms)).transpose();
    let lower = Bound { value: value(lower)?, is_included: lower_included };
    let upper = Bound { value: value(upper)?, is_included: upper_included };
    Ok((Range::new(lower, upper, kind)?, rest))
}

/// The text of a bound up to the sign behind it; none if nothing stands there.
fn read_bound(text: &str) -> Option<(Option<String>, &str)> {
    if text.starts_with([',', ')', ']']) {
        return Some((None, text));
    }
    let (mut bound, mut in_quotes) = (String::new(), false);
    let mut letters = text.char_indices().peekable();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => bound.push(letters.next()?.1),
            '"' if in_quotes && letters.next_if(|(_, next)| *next == '"').is_some() => {
                bound.push('"')
            }
            '"' => in_quotes = !in_quotes,
            ',' | ')' | ']' | '(' | '[' if !in_quotes => return Some((Some(bound), &text[at..])),
            letter => bound.push(letter),
        }
    }
    None
}

/// Reads `{[1,5),[7,9)}`.
pub(crate) fn read_multirange(
    text: &str,
    kind: DataType,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let malformed = |detail: &str| malformed("multirange", text, detail);
    let range = range_of(kind.oid).unwrap_or(oid::NUMRANGE);
    let mut rest = text.trim().strip_prefix('{').ok_or_else(|| malformed("Missing left brace."))?;
    let mut ranges = Vec::new();
    loop {
        rest = rest.trim_start();
        if ranges.is_empty() && rest.starts_with('}') {
            break;
        }
        let begins = rest.starts_with(['[', '('])
            || rest.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty"));
        if !begins {
            return Err(malformed(if rest.is_empty() {
                "Unexpected end of input."
            } else {
                "Expected range start."
            }));
        }
        let (found, behind) = read_one(rest, text, range, forms)?;
        ranges.push(found);
        rest = behind.trim_start();
        match rest.strip_prefix(',') {
            Some(behind) => rest = behind,
            None => break,
        }
    }
    match rest.strip_prefix('}') {
        Some("") => Ok(multirange(ranges)),
        Some(_) => Err(malformed("Junk after closing right brace.")),
        None if rest.is_empty() => Err(malformed("Unexpected end of input.")),
        None => Err(malformed("Expected comma or end of multirange.")),
    }
}

pub fn write(value: &Datum, kind: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    if let Some(range) = range_of(kind.oid) {
        out.push(b'{');
        for (position, part) in parts(value).into_iter().enumerate() {
            out.extend_from_slice(if position > 0 { b"," } else { b"" });
            write(&part.into_datum(), DataType::plain(range), forms, out);
        }
        out.push(b'}');
        return;
    }
    let Some((lower, upper)) = Range::of(value).0 else {
        return out.extend_from_slice(b"empty");
    };
    let bound_type = DataType::plain(bound_type(kind.oid).unwrap_or(oid::NUMERIC));
    let shown = |bound: &Bound| match &bound.value {
        Some(value) => quoted(&to_text(value, bound_type, forms)),
        None => String::new(),
    };
    let (first, last) =
        (if lower.is_included { '[' } else { '(' }, if upper.is_included { ']' } else { ')' });
    out.extend_from_slice(format!("{first}{},{}{last}", shown(&lower), shown(&upper)).as_bytes());
}

fn quoted(text: &str) -> String {
    let needs = |letter: char| {
        matches!(letter, '"' | '\\' | '(' | ')' | '[' | ']' | ',')
            || crate::whitespace::is_space(letter)
    };
    match text.is_empty() || text.contains(needs) {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\"")),
        false => text.to_owned(),
    }
}

/// Marks, then the bounds that there are, each with its length.
pub(crate) fn write_binary(value: &Datum, kind: DataType, forms: &Forms<'_>, out: &mut Vec<u8>) {
    if let Some(range) = range_of(kind.oid) {
        let parts = parts(value);
        out.extend_from_slice(&i32::try_from(parts.len()).unwrap_or(i32::MAX).to_be_bytes());
        for part in parts {
            super::binary_form::write_sized(&part.into_datum(), DataType::plain(range), forms, out);
        }
        return;
    }
    let Some((lower, upper)) = Range::of(value).0 else { return out.push(1) };
    let mark = |is: bool, bit: u8| if is { bit } else { 0 };
    out.push(
        mark(lower.is_included, 2)
            | mark(upper.is_included, 4)
            | mark(lower.value.is_none(), 8)
            | mark(upper.value.is_none(), 16),
    );
    let bound = DataType::plain(bound_type(kind.oid).unwrap_or(oid::NUMERIC));
    for value in [lower.value, upper.value].into_iter().flatten() {
        super::binary_form::write_sized(&value, bound, forms, out);
    }
}

/// Takes a value that has its length before it.
fn take_sized<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_at_checked(4)?;
    let length = u32::from_be_bytes(length.try_into().ok()?);
    let (value, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(value)
}

pub fn read_binary(bytes: &[u8], kind: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    let bad = || {
        let message = format!("incorrect binary data format for type {}", display_name(kind));
        Error::new(state::INVALID_BINARY, message)
    };
    if let Some(range) = range_of(kind.oid) {
        let (_, mut rest) = bytes.split_at_checked(4).ok_or_else(bad)?;
        let mut ranges = Vec::new();
        while !rest.is_empty() {
            let value = take_sized(&mut rest).ok_or_else(bad)?;
            ranges.push(Range::of(&read_binary(value, DataType::plain(range), forms)?));
        }
        return Ok(multirange(ranges));
    }
    let (&marks, mut rest) = bytes.split_first().ok_or_else(bad)?;
    if marks & 1 != 0 {
        return Ok(Range::EMPTY.into_datum());
    }
    let bound = DataType::plain(bound_type(kind.oid).unwrap_or(oid::NUMERIC));
    let mut value = |is_missing: bool| match is_missing {
        true => Ok(None),
        false => {
            let value = take_sized(&mut rest).ok_or_else(bad)?;
            super::binary_form::read(value, bound, forms).map(Some)
        }
    };
    let lower = Bound { value: value(marks & 8 != 0)?, is_included: marks & 2 != 0 };
    let upper = Bound { value: value(marks & 16 != 0)?, is_included: marks & 4 != 0 };
    Ok(Range::new(lower, upper, kind.oid)?.into_datum())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::text_form::Style;
    use crate::value::type_catalog::EmptyCatalog;

    #[test]
    fn ranges_sort_and_come_back() {
        let (style, catalog) = (Style::default(), EmptyCatalog);
        let forms =
            Forms { style: &style, roles: None, catalog: &catalog, search_path: &[], now: 0 };
        let kind = DataType::plain(oid::NUMRANGE);
        let texts = ["empty", "(,1)", "(,1]", "[1,2)", "[1,2]", "[1,)", "(1,2)", "[1.5,3)"];
        let values = texts.map(|text| input(text, kind, &forms).unwrap());
        assert!(values.is_sorted());
        for (value, text) in values.iter().zip(texts) {
            assert_eq!(to_text(value, kind, &forms), text);
            let mut bytes = Vec::new();
            write_binary(value, kind, &forms, &mut bytes);
            assert_eq!(read_binary(&bytes, kind, &forms).unwrap(), *value);
        }
        let kind = DataType::plain(oid::INT4MULTIRANGE);
        let joined = input("{[8,9], (0,3], [4,6)}", kind, &forms).unwrap();
        assert_eq!(to_text(&joined, kind, &forms), "{[1,6),[8,10)}");
        let mut bytes = Vec::new();
        write_binary(&joined, kind, &forms, &mut bytes);
        assert_eq!(read_binary(&bytes, kind, &forms).unwrap(), joined);
    }
}
