//! Geometric types: `point`, `box` and `circle`.
//!
//! A value is its binary form, a list of doubles: x and y; the upper right and the lower left
//! corner; the center and the radius. So its length tells its type.

pub mod functions;

use crate::error::Error;
use crate::value::cast::Strictness;
use crate::value::data_type::{DataType, oid};
use crate::value::datum::Datum;
use crate::value::text_form::{Style, invalid_text, read_float, write_float};

pub fn is_geometric(kind: u32) -> bool {
    matches!(kind, oid::POINT | oid::BOX | oid::CIRCLE)
}

/// The least x and y of a shape, and the greatest ones.
pub fn bounding_box(value: &Datum) -> [f64; 4] {
    let shape = Shape::of(value);
    [shape.low().x, shape.low().y, shape.high().x, shape.high().y]
}

#[derive(Clone, Copy, Default)]
struct Point {
    x: f64,
    y: f64,
}

impl Point {
    fn distance(self, other: Self) -> f64 {
        let (x, y) = ((self.x - other.x).abs(), (self.y - other.y).abs());
        let (long, short) = if x < y { (y, x) } else { (x, y) };
        // `hypot` would round otherwise than PostgreSQL.
        let ratio = if short == 0.0 || long.is_infinite() { 0.0 } else { short / long };
        long * (1.0 + ratio * ratio).sqrt()
    }

    fn moved(self, by: f64) -> Self {
        Self { x: self.x + by, y: self.y + by }
    }
}

#[derive(Clone, Copy)]
enum Shape {
    Point(Point),
    Box { high: Point, low: Point },
    Circle { center: Point, radius: f64 },
}

impl Shape {
    fn of(value: &Datum) -> Self {
        Self::of_numbers(&numbers(value.as_bytes()))
    }

    fn of_numbers(numbers: &[f64]) -> Self {
        match *numbers {
            [x, y, x2, y2] => Self::between(Point { x, y }, Point { x: x2, y: y2 }),
            [x, y, radius] => Self::Circle { center: Point { x, y }, radius },
            [x, y] => Self::Point(Point { x, y }),
            _ => Self::Point(Point::default()),
        }
    }

    /// The box with these opposite corners.
    fn between(one: Point, other: Point) -> Self {
        let sorted = |a: f64, b: f64| if a < b || b.is_nan() { (b, a) } else { (a, b) };
        let (x, y) = (sorted(one.x, other.x), sorted(one.y, other.y));
        Self::Box { high: Point { x: x.0, y: y.0 }, low: Point { x: x.1, y: y.1 } }
    }

    fn into_datum(self) -> Datum {
        let numbers: &[f64] = match self {
            Self::Point(point) => &[point.x, point.y],
            Self::Box { high, low } => &[high.x, high.y, low.x, low.y],
            Self::Circle { center, radius } => &[center.x, center.y, radius],
        };
        Datum::Bytes(numbers.iter().flat_map(|number| number.to_be_bytes()).collect())
    }

    fn center(self) -> Point {
        match self {
            Self::Point(center) | Self::Circle { center, .. } => center,
            Self::Box { high, low } => {
                Point { x: (high.x + low.x) / 2.0, y: (high.y + low.y) / 2.0 }
            }
        }
    }

    /// Zero unless it is a circle.
    fn radius(self) -> f64 {
        if let Self::Circle { radius, .. } = self { radius } else { 0.0 }
    }

    /// The upper right corner of its bounding box.
    fn high(self) -> Point {
        if let Self::Box { high, .. } = self { high } else { self.center().moved(self.radius()) }
    }

    fn low(self) -> Point {
        if let Self::Box { low, .. } = self { low } else { self.center().moved(-self.radius()) }
    }
}

fn numbers(bytes: &[u8]) -> Vec<f64> {
    bytes.as_chunks().0.iter().copied().map(f64::from_be_bytes).collect()
}

/// How a type is written, with `n` for each number. The first layout is that of output.
fn layouts(kind: u32) -> &'static [&'static str] {
    match kind {
        oid::POINT => &["(n,n)", "n,n"],
        oid::BOX => &["(n,n),(n,n)", "((n,n),(n,n))", "n,n,n,n", "(n,n,n,n)", "(n,n)(n,n)"],
        _ => &["<(n,n),n>", "((n,n),n)", "(n,n),n", "n,n,n", "<n,n,n>"],
    }
}

/// The texts of the numbers, if the text has this layout.
fn words_in<'a>(mut text: &'a str, layout: &str) -> Option<Vec<&'a str>> {
    let mut words = Vec::new();
    for sign in layout.chars() {
        if sign != 'n' {
            text = text.trim_start().strip_prefix(sign)?;
            continue;
        }
        let (word, rest) = text.split_at(text.find([',', ')', '>']).unwrap_or(text.len()));
        word.trim().parse::<f64>().ok()?;
        words.push(word);
        text = rest;
    }
    text.trim().is_empty().then_some(words)
}

pub(crate) fn read_text(text: &str, kind: DataType) -> Result<Datum, Error> {
    let words = layouts(kind.oid).iter().find_map(|layout| words_in(text, layout));
    let words = words.ok_or_else(|| invalid_text(kind, text))?.into_iter();
    let numbers = words.map(|word| read_float(word, DataType::plain(oid::FLOAT8)));
    checked(&numbers.collect::<Result<Vec<_>, _>>()?).ok_or_else(|| invalid_text(kind, text))
}

pub(crate) fn read_binary(bytes: &[u8], kind: DataType) -> Option<Datum> {
    if i16::try_from(bytes.len()) == Ok(kind.size()) { checked(&numbers(bytes)) } else { None }
}

fn checked(numbers: &[f64]) -> Option<Datum> {
    let shape = Shape::of_numbers(numbers);
    if shape.radius() < 0.0 { None } else { Some(shape.into_datum()) }
}

pub(crate) fn write_text(bytes: &[u8], kind: u32, style: &Style, out: &mut Vec<u8>) {
    let mut numbers = numbers(bytes).into_iter();
    for sign in layouts(kind)[0].bytes() {
        match sign {
            b'n' => write_float(numbers.next().unwrap_or(0.0), false, style, out),
            sign => out.push(sign),
        }
    }
}

pub(crate) fn strictness(from: u32, to: u32) -> Option<Strictness> {
    match (from, to) {
        (oid::POINT, oid::BOX) => Some(Strictness::Assignment),
        (oid::BOX, oid::POINT | oid::CIRCLE) | (oid::CIRCLE, oid::POINT | oid::BOX) => {
            Some(Strictness::Explicit)
        }
        _ => None,
    }
}

/// The center, the inscribed box or the circumscribed circle.
pub(crate) fn cast(value: &Datum, to: u32) -> Datum {
    let shape = Shape::of(value);
    let (center, half_side) = (shape.center(), shape.radius() / std::f64::consts::SQRT_2);
    let result = match to {
        oid::POINT => Shape::Point(center),
        oid::BOX => Shape::between(center.moved(half_side), center.moved(-half_side)),
        _ => Shape::Circle { center, radius: center.distance(shape.high()) },
    };
    result.into_datum()
}
