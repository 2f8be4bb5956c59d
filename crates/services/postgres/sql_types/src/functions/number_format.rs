//! Patterns such as `9,999.00`, by which `to_char` shows numbers, and `to_number` reads them.

use crate::error::{Error, state};
use crate::value::datum::Datum;
use crate::value::numeric::Numeric;

use super::time::time_format::ordinal_suffix;

enum Part<'a> {
    /// `0` also shows zeros that a number does not need.
    Digit {
        zero: bool,
    },
    Point,
    Comma,
    /// `MI`, `PL` or `SG`: a sign at this place.
    Sign(Sign),
    Ordinal {
        upper: bool,
    },
    Text(&'a str),
    Letter(char),
}

#[derive(Clone, Copy, PartialEq)]
enum Sign {
    Minus,
    Plus,
    Both,
}

/// Where the sign stands that belongs to no place of the template.
#[derive(Clone, Copy, PartialEq)]
enum Anchor {
    /// Before the first digit, as a blank for positive numbers.
    Plain,
    /// `S`: the same, with `+`.
    Before,
    /// `S` at the end.
    Behind,
    /// `PR`: `<5>` for -5.
    Brackets,
    /// It has a place of its own.
    Apart,
}

struct Template<'a> {
    parts: Vec<Part<'a>>,
    anchor: Anchor,
    /// `FM`: no blanks and zeros that fill.
    bare: bool,
    /// `V`: digits behind it are moved before the point.
    has_shift: bool,
    shift: u32,
    has_point: bool,
    is_roman: bool,
    is_scientific: bool,
    /// Digits before the point, and behind it.
    whole: usize,
    fraction: usize,
}

const NAMES: [&str; 18] = [
    "EEEE", "FM", "MI", "PL", "SG", "PR", "RN", "TH", "9", "0", ".", "D", ",", "G", "S", "V", "L",
    "B",
];

/// Longer ones are no patterns.
const TEMPLATE_BYTES: usize = 1000;

const TOGETHER: &str = "cannot use \"S\" and \"PL\"/\"MI\"/\"SG\"/\"PR\" together";

fn refused(message: impl Into<String>) -> Error {
    Error::new(state::SYNTAX_ERROR, message)
}

impl<'a> Template<'a> {
    fn parse(text: &'a str) -> Result<Self, Error> {
        let mut template = Template {
            parts: Vec::new(),
            anchor: Anchor::Plain,
            bare: false,
            has_shift: false,
            shift: 0,
            has_point: false,
            is_roman: false,
            is_scientific: false,
            whole: 0,
            fraction: 0,
        };
        if text.len() > TEMPLATE_BYTES {
            let message = format!("a number's pattern may have {TEMPLATE_BYTES} bytes");
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let mut letters = rest.chars();
            if letters.next() == Some('"') {
                while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
                    // A backslash takes the next letter as it is.
                    let next = if letter == '\\' { letters.next() } else { None };
                    template.parts.push(Part::Letter(next.unwrap_or(letter)));
                }
                rest = letters.as_str();
                continue;
            }
            if let Some(after) = rest.strip_prefix("\\\"") {
                template.parts.push(Part::Letter('"'));
                rest = after;
                continue;
            }
            let named = NAMES.into_iter().find(|name| {
                rest.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name))
            });
            let (written, after) = rest.split_at(named.map_or(first.len_utf8(), str::len));
            rest = after;
            template.add(named, written)?;
        }
        if template.anchor == Anchor::Before && template.whole == 0 {
            template.anchor = Anchor::Behind;
        }
        let has_plus = template.parts.iter().any(|part| matches!(part, Part::Sign(Sign::Plus)));
        if has_plus && !matches!(template.anchor, Anchor::Plain | Anchor::Apart) {
            return Err(refused(TOGETHER));
        }
        Ok(template)
    }

    fn add(&mut self, named: Option<&str>, written: &'a str) -> Result<(), Error> {
        match named {
            Some(digit @ ("9" | "0")) => {
                if self.anchor == Anchor::Brackets {
                    return Err(refused(format!("\"{digit}\" must be ahead of \"PR\"")));
                }
                self.parts.push(Part::Digit { zero: digit == "0" });
                match self.has_point {
                    true => self.fraction += 1,
                    false => self.whole += 1,
                }
                self.shift += u32::from(self.has_shift);
            }
            Some("." | "D") if self.has_point => return Err(refused("multiple decimal points")),
            Some("." | "D") => {
                self.has_point = true;
                self.parts.push(Part::Point);
            }
            Some("," | "G") => self.parts.push(Part::Comma),
            Some("S") if matches!(self.anchor, Anchor::Before | Anchor::Behind) => {
                return Err(refused("cannot use \"S\" twice"));
            }
            Some("S") => {
                let is_first = self.whole + self.fraction == 0;
                self.set(if is_first { Anchor::Before } else { Anchor::Behind })?;
            }
            Some("PR") => self.set(Anchor::Brackets)?,
            Some("PL") => self.parts.push(Part::Sign(Sign::Plus)),
            Some(sign @ ("MI" | "SG")) => {
                self.set(Anchor::Apart)?;
                let sign = if sign == "MI" { Sign::Minus } else { Sign::Both };
                self.parts.push(Part::Sign(sign));
            }
            Some("TH") => {
                let upper = written.starts_with('T');
                self.parts.push(Part::Ordinal { upper });
            }
            Some("L") => self.parts.push(Part::Text(" ")),
            Some("FM") => self.bare = true,
            Some("RN") => self.is_roman = true,
            Some("EEEE") => self.is_scientific = true,
            Some("V") => self.has_shift = true,
            Some(_) => {}
            None => self.parts.push(Part::Text(written)),
        }
        Ok(())
    }

    fn set(&mut self, anchor: Anchor) -> Result<(), Error> {
        if !matches!(self.anchor, Anchor::Plain) && self.anchor != anchor {
            return Err(refused(TOGETHER));
        }
        self.anchor = anchor;
        Ok(())
    }

    fn show(&self, number: Numeric) -> Result<String, Error> {
        if self.is_roman {
            return Ok(self.roman(number));
        }
        let scale = i32::try_from(self.fraction).unwrap_or(0);
        let scaled = number.multiply(&power_of_ten(self.shift)?)?.round(scale)?;
        let digits = scaled.digit_text();
        let digits = format!("{digits:0>width$}", width = self.fraction + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.fraction);
        let mut writer = Writer {
            template: self,
            whole,
            fraction,
            is_negative: scaled.is_negative(),
            is_too_large: whole.len() > self.whole,
            out: String::new(),
            has_sign: self.anchor == Anchor::Apart || self.anchor == Anchor::Behind,
            has_digit: false,
        };
        writer.write();
        Ok(writer.out)
    }

    fn roman(&self, number: Numeric) -> String {
        const DIGITS: [(i64, &str); 13] = [
            (1000, "M"),
            (900, "CM"),
            (500, "D"),
            (400, "CD"),
            (100, "C"),
            (90, "XC"),
            (50, "L"),
            (40, "XL"),
            (10, "X"),
            (9, "IX"),
            (5, "V"),
            (4, "IV"),
            (1, "I"),
        ];
        let Some(mut rest) = number.to_integer().filter(|value| (1..4000).contains(value)) else {
            return "#".repeat(15);
        };
        let mut out = String::new();
        for (value, digit) in DIGITS {
            while rest >= value {
                out.push_str(digit);
                rest -= value;
            }
        }
        if self.bare { out } else { format!("{out:>15}") }
    }

    /// `1.23e+04`.
    fn scientific(&self, number: Numeric) -> Result<String, Error> {
        let digits = number.digit_text();
        let length = i32::try_from(digits.len()).unwrap_or(0);
        let mut exponent = match number.is_zero() {
            true => 0,
            false => length - 1 - i32::try_from(number.scale()).unwrap_or(0),
        };
        let scale = u32::try_from(digits.len() - 1).unwrap_or(0);
        let first = match number.is_zero() {
            true => Numeric::ZERO,
            false => {
                let sign = if number.is_negative() { "-" } else { "" };
                let text = format!("{sign}{digits}e-{scale}");
                Numeric::parse(&text).unwrap_or(Ok(Numeric::ZERO))?
            }
        };
        let places = i32::try_from(self.fraction).unwrap_or(0);
        let mut shown = first.round(places)?;
        // 9.99 becomes 10.0.
        if shown.truncate(0)?.to_integer().is_some_and(|whole| whole.abs() >= 10) {
            shown = shown.divide(&power_of_ten(1)?)?.round(places)?;
            exponent += 1;
        }
        let sign = if shown.is_negative() || self.bare { "" } else { " " };
        let direction = if exponent < 0 { '-' } else { '+' };
        Ok(format!("{sign}{shown}e{direction}{:02}", exponent.abs()))
    }
}

fn power_of_ten(exponent: u32) -> Result<Numeric, Error> {
    let value = 10_i128.checked_pow(exponent);
    let message = "value out of range";
    Numeric::from_parts(value.ok_or_else(|| Error::new(state::NUMERIC_OUT_OF_RANGE, message))?, 0)
}

/// Shows one number.
struct Writer<'a> {
    template: &'a Template<'a>,
    whole: &'a str,
    fraction: &'a str,
    is_negative: bool,
    /// Then all digits are `#`.
    is_too_large: bool,
    out: String,
    has_sign: bool,
    has_digit: bool,
}

impl Writer<'_> {
    fn write(&mut self) {
        let template = self.template;
        let digits = template.parts.iter().filter_map(|part| match part {
            Part::Digit { zero } => Some(*zero),
            _ => None,
        });
        let digits: Vec<bool> = digits.collect();
        let (whole, fraction) = digits.split_at(template.whole);
        let first_zero = whole.iter().position(|&zero| zero);
        // With FM, the fraction ends with its last digit that counts.
        let last_zero = fraction.iter().rposition(|&zero| zero).map_or(0, |last| last + 1);
        let needed = self.fraction.trim_end_matches('0').len().max(last_zero);
        let hides_zero = self.whole == "0" && first_zero.is_none() && template.fraction > 0;
        let (mut place, mut is_behind) = (0, false);
        for part in &template.parts {
            match part {
                Part::Digit { .. } if is_behind => {
                    if !template.bare || place < needed || self.is_too_large {
                        self.digit(self.fraction.as_bytes().get(place).copied());
                    }
                    place += 1;
                }
                Part::Digit { .. } => {
                    let blanks = template.whole.saturating_sub(self.whole.len());
                    let is_padded = first_zero.is_some_and(|zero| zero <= place);
                    let is_last = place + 1 == template.whole;
                    if self.is_too_large {
                        self.digit(None);
                    } else if hides_zero && is_last && template.bare && needed == 0 {
                        self.digit(Some(b'0'));
                    } else if place < blanks && !is_padded || hides_zero {
                        self.blank();
                    } else {
                        let at = place.checked_sub(blanks);
                        let digit = at.and_then(|at| self.whole.as_bytes().get(at).copied());
                        self.digit(Some(digit.unwrap_or(b'0')));
                    }
                    place += 1;
                }
                // PostgreSQL shows nothing from a point on that no digit follows.
                Part::Point if template.fraction == 0 => break,
                Part::Point => {
                    self.sign();
                    self.out.push('.');
                    (place, is_behind) = (0, true);
                }
                Part::Comma if self.has_digit => self.out.push(','),
                Part::Comma => self.blank(),
                Part::Sign(sign) => match (sign, self.is_negative) {
                    (Sign::Minus | Sign::Both, true) => self.out.push('-'),
                    (Sign::Plus | Sign::Both, false) => self.out.push('+'),
                    _ => self.blank(),
                },
                Part::Ordinal { upper } => self.ordinal(*upper),
                Part::Text(text) => self.out.push_str(text),
                Part::Letter(letter) => self.out.push(*letter),
            }
        }
        match (template.anchor, self.is_negative) {
            (Anchor::Behind, is_negative) => self.out.push(if is_negative { '-' } else { '+' }),
            (Anchor::Brackets, true) => self.out.push('>'),
            (Anchor::Brackets, false) => self.blank(),
            _ => {}
        }
    }

    fn ordinal(&mut self, upper: bool) {
        if !self.is_negative && !self.is_too_large && self.template.fraction == 0 {
            let suffix = ordinal_suffix(self.whole);
            match upper {
                true => self.out.push_str(&suffix.to_uppercase()),
                false => self.out.push_str(suffix),
            }
        }
    }

    fn blank(&mut self) {
        if !self.template.bare {
            self.out.push(' ');
        }
    }

    /// The sign stands before the first digit.
    fn sign(&mut self) {
        if std::mem::replace(&mut self.has_sign, true) {
            return;
        }
        match (self.template.anchor, self.is_negative) {
            (Anchor::Brackets, true) => self.out.push('<'),
            (_, true) => self.out.push('-'),
            (Anchor::Before, false) => self.out.push('+'),
            (_, false) => self.blank(),
        }
    }

    fn digit(&mut self, digit: Option<u8>) {
        self.sign();
        let digit = digit.filter(|_| !self.is_too_large);
        self.out.push(digit.map_or('#', char::from));
        self.has_digit = true;
    }
}

/// A float is rounded by its binary value: 2.675 lies below the middle of 2.67 and 2.68.
fn rounded_float(value: f64, template: &Template<'_>) -> Result<Numeric, Error> {
    const DIGITS: usize = 15;
    let text = format!("{value:.*}", template.fraction.min(DIGITS));
    let is_exact = text.bytes().filter(u8::is_ascii_digit).count() <= DIGITS;
    let is_plain = value.is_finite() && !template.is_scientific && !template.has_shift;
    let rounded = (is_exact && is_plain).then(|| Numeric::parse(&text)).flatten();
    rounded.unwrap_or_else(|| Numeric::from_float(value, DIGITS))
}

pub(super) fn to_char(number: &Datum, template: &str) -> Result<Datum, Error> {
    let template = Template::parse(template)?;
    let number = match number {
        Datum::Float(value) => rounded_float(*value, &template)?,
        value => value.as_numeric(),
    };
    Ok(Datum::text(match template.is_scientific {
        true => template.scientific(number)?,
        false => template.show(number)?,
    }))
}

/// Reads what the template shows. Other signs are passed over.
pub(super) fn to_number(text: &str, template: &str) -> Result<Datum, Error> {
    let template = Template::parse(template)?;
    let (mut number, mut whole, mut fraction, mut is_behind) = (String::new(), 0, 0, false);
    let mut is_negative = false;
    for letter in text.chars() {
        match letter {
            '0'..='9' if is_behind && fraction < template.fraction => {
                fraction += 1;
                number.push(letter);
            }
            '0'..='9' if !is_behind && whole < template.whole => {
                whole += 1;
                number.push(letter);
            }
            '.' if !is_behind && template.fraction > 0 => {
                is_behind = true;
                number.push('.');
            }
            '0'..='9' | '.' => break,
            '-' | '<' => is_negative = true,
            _ => {}
        }
    }
    let invalid = || {
        let shown = if number.is_empty() { " " } else { &number };
        let message = format!("invalid input syntax for type numeric: \"{shown}\"");
        Error::new(state::INVALID_TEXT, message)
    };
    let read = Numeric::parse(&number).ok_or_else(invalid)??;
    let read = read.divide(&power_of_ten(template.shift)?)?.trimmed(read.scale());
    Ok(Datum::numeric(if is_negative { read.negate() } else { read }))
}
