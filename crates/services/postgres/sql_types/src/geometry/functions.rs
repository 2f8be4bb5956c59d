//! Functions and operators of points, boxes and circles.

use super::{Point, Shape, cast, numbers};
use crate::error::state;
use crate::functions::part::WITH_PART;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

/// Comparisons ignore smaller differences, as in PostgreSQL.
const TOLERANCE: f64 = 1e-6;

/// An operator that tests two shapes.
macro_rules! relation {
    ($name:literal, $left:ident, $right:ident, $holds:expr) => {
        function($name, &[$left, $right], BOOL, |_, pair, _| {
            let holds: fn(Shape, Shape) -> bool = $holds;
            Ok(Datum::Bool(holds(Shape::of(&pair[0]), Shape::of(&pair[1]))))
        })
    };
}

macro_rules! of_any_shape {
    ($kind:ident) => {
        [
            function("+", &[$kind, POINT], $kind, |_, a, _| transform(a, add, |r, _| r)),
            function("-", &[$kind, POINT], $kind, |_, a, _| transform(a, subtract, |r, _| r)),
            function("*", &[$kind, POINT], $kind, |_, a, _| transform(a, multiply, |r, by| r * by)),
            function("/", &[$kind, POINT], $kind, divide_shape),
            function("<->", &[$kind, $kind], FLOAT8, distance),
            relation!("<<", $kind, $kind, |a, b| less(a.high().x, b.low().x)),
            relation!(">>", $kind, $kind, |a, b| less(b.high().x, a.low().x)),
            relation!("<<|", $kind, $kind, |a, b| less(a.high().y, b.low().y)),
            relation!("|>>", $kind, $kind, |a, b| less(b.high().y, a.low().y)),
            relation!("~=", $kind, $kind, is_same),
        ]
    };
}

macro_rules! of_an_area {
    ($kind:ident) => {
        [
            function("area", &[$kind], FLOAT8, |_, a, _| measure(a, area)),
            function("center", &[$kind], POINT, |_, a, _| Ok(cast(&a[0], POINT))),
            function("<->", &[$kind, POINT], FLOAT8, distance),
            function("<->", &[POINT, $kind], FLOAT8, distance),
            relation!("@>", $kind, $kind, contains),
            relation!("@>", $kind, POINT, contains),
            relation!("<@", $kind, $kind, |a, b| contains(b, a)),
            relation!("<@", POINT, $kind, |a, b| contains(b, a)),
            relation!("&&", $kind, $kind, overlaps),
            relation!("&<", $kind, $kind, |a, b| at_most(a.high().x, b.high().x)),
            relation!("&>", $kind, $kind, |a, b| at_most(b.low().x, a.low().x)),
            relation!("&<|", $kind, $kind, |a, b| at_most(a.high().y, b.high().y)),
            relation!("|&>", $kind, $kind, |a, b| at_most(b.low().y, a.low().y)),
            relation!("=", $kind, $kind, |a, b| equal(area(a), area(b))),
            relation!("<", $kind, $kind, |a, b| less(area(a), area(b))),
            relation!(">", $kind, $kind, |a, b| less(area(b), area(a))),
            relation!("<=", $kind, $kind, |a, b| at_most(area(a), area(b))),
            relation!(">=", $kind, $kind, |a, b| at_most(area(b), area(a))),
        ]
    };
}

pub static OF_SHAPES: [[Function; 10]; 3] =
    [of_any_shape!(POINT), of_any_shape!(BOX), of_any_shape!(CIRCLE)];

pub static OF_AREAS: [[Function; 18]; 2] = [of_an_area!(BOX), of_an_area!(CIRCLE)];

pub static FUNCTIONS: &[Function] = &[
    function("point", &[FLOAT8, FLOAT8], POINT, |_, a, _| {
        Ok(Shape::Point(Point { x: a[0].as_float(), y: a[1].as_float() }).into_datum())
    }),
    function("box", &[POINT, POINT], BOX, |_, a, _| {
        Ok(Shape::between(point(&a[0]), point(&a[1])).into_datum())
    }),
    function("circle", &[POINT, FLOAT8], CIRCLE, |_, a, _| {
        Ok(Shape::Circle { center: point(&a[0]), radius: a[1].as_float() }.into_datum())
    }),
    function("width", &[BOX], FLOAT8, |_, a, _| measure(a, |it| it.high().x - it.low().x)),
    function("height", &[BOX], FLOAT8, |_, a, _| measure(a, |it| it.high().y - it.low().y)),
    function("radius", &[CIRCLE], FLOAT8, |_, a, _| measure(a, Shape::radius)),
    function("diameter", &[CIRCLE], FLOAT8, |_, a, _| measure(a, |it| 2.0 * it.radius())),
    function("slope", &[POINT, POINT], FLOAT8, |_, a, _| {
        let Point { x, y } = subtract(point(&a[0]), point(&a[1]));
        let slope = if equal(y, 0.0) { 0.0 } else { y / x };
        Ok(Datum::Float(if equal(x, 0.0) { f64::INFINITY } else { slope }))
    }),
    function("bound_box", &[BOX, BOX], BOX, |_, a, _| {
        let (highs, lows) = corners(a);
        Ok(Shape::between(highs.high(), lows.low()).into_datum())
    }),
    function("#", &[BOX, BOX], BOX, |_, a, _| {
        let (highs, lows) = corners(a);
        let common = Shape::between(highs.low(), lows.high()).into_datum();
        Ok(if overlaps(Shape::of(&a[0]), Shape::of(&a[1])) { common } else { Datum::Null })
    }),
    function("##", &[POINT, BOX], POINT, |_, a, _| {
        Ok(Shape::Point(closest(point(&a[0]), Shape::of(&a[1]))).into_datum())
    }),
    relation!("<>", POINT, POINT, |a, b| !is_same(a, b)),
    relation!("<>", CIRCLE, CIRCLE, |a, b| !equal(area(a), area(b))),
    relation!("?#", BOX, BOX, overlaps),
    relation!("<^", POINT, POINT, |a, b| less(a.high().y, b.low().y)),
    relation!(">^", POINT, POINT, |a, b| less(b.high().y, a.low().y)),
    relation!("<^", BOX, BOX, |a, b| at_most(a.high().y, b.low().y)),
    relation!(">^", BOX, BOX, |a, b| at_most(b.high().y, a.low().y)),
    relation!("?-", POINT, POINT, |a, b| equal(a.center().y, b.center().y)),
    relation!("?|", POINT, POINT, |a, b| equal(a.center().x, b.center().x)),
    function("subscript", &[POINT, INT4], FLOAT8, |_, a, _| {
        let coordinate = half(&a[0], &a[1]).and_then(|part| numbers(&a[0].as_bytes()[part]).pop());
        Ok(coordinate.map_or(Datum::Null, Datum::Float))
    }),
    function("subscript", &[BOX, INT4], POINT, |_, a, _| {
        let corner = half(&a[0], &a[1]).map(|part| a[0].as_bytes()[part].into());
        Ok(corner.map_or(Datum::Null, Datum::Bytes))
    }),
    function(WITH_PART, &[POINT, FLOAT8, INT4], POINT, with_coordinate).lenient(),
];

fn less(one: f64, other: f64) -> bool {
    one + TOLERANCE < other
}

fn at_most(one: f64, other: f64) -> bool {
    one <= other + TOLERANCE
}

fn equal(one: f64, other: f64) -> bool {
    at_most(one, other) && at_most(other, one)
}

fn point(value: &Datum) -> Point {
    Shape::of(value).center()
}

fn measure(arguments: &[Datum], of: fn(Shape) -> f64) -> Result<Datum> {
    Ok(Datum::Float(of(Shape::of(&arguments[0]))))
}

fn area(shape: Shape) -> f64 {
    match shape {
        Shape::Box { high, low } => (high.x - low.x) * (high.y - low.y),
        round => round.radius() * round.radius() * std::f64::consts::PI,
    }
}

/// The boxes between the upper corners of two boxes, and between their lower ones.
fn corners(pair: &[Datum]) -> (Shape, Shape) {
    let (one, other) = (Shape::of(&pair[0]), Shape::of(&pair[1]));
    (Shape::between(one.high(), other.high()), Shape::between(one.low(), other.low()))
}

/// Whether a point is neither above another one nor to its right.
fn precedes(one: Point, other: Point) -> bool {
    at_most(one.x, other.x) && at_most(one.y, other.y)
}

fn is_same(one: Shape, other: Shape) -> bool {
    let corners = [(one.high(), other.high()), (one.low(), other.low())];
    corners.into_iter().all(|(one, other)| precedes(one, other) && precedes(other, one))
}

fn contains(outer: Shape, inner: Shape) -> bool {
    let apart = outer.center().distance(inner.center());
    match (outer, inner) {
        (Shape::Box { high, low }, Shape::Point(Point { x, y })) => {
            (low.x..=high.x).contains(&x) && (low.y..=high.y).contains(&y)
        }
        (Shape::Box { high, low }, _) => precedes(low, inner.low()) && precedes(inner.high(), high),
        (_, Shape::Point(_)) => apart <= outer.radius(),
        _ => at_most(apart, outer.radius() - inner.radius()),
    }
}

fn overlaps(one: Shape, other: Shape) -> bool {
    match one {
        Shape::Box { high, low } => precedes(low, other.high()) && precedes(other.low(), high),
        _ => at_most(one.center().distance(other.center()), one.radius() + other.radius()),
    }
}

fn closest(to: Point, within: Shape) -> Point {
    let (high, low) = (within.high(), within.low());
    Point { x: to.x.max(low.x).min(high.x), y: to.y.max(low.y).min(high.y) }
}

/// Two boxes are as far apart as their centers.
fn distance(_: &mut CallContext<'_>, pair: &[Datum], _: &Signature) -> Result<Datum> {
    let apart = match (Shape::of(&pair[0]), Shape::of(&pair[1])) {
        (Shape::Point(point), area @ Shape::Box { .. })
        | (area @ Shape::Box { .. }, Shape::Point(point)) => point.distance(closest(point, area)),
        (one, other) => one.center().distance(other.center()) - (one.radius() + other.radius()),
    };
    Ok(Datum::Float(if apart < 0.0 { 0.0 } else { apart }))
}

fn add(one: Point, other: Point) -> Point {
    Point { x: one.x + other.x, y: one.y + other.y }
}

fn subtract(one: Point, other: Point) -> Point {
    Point { x: one.x - other.x, y: one.y - other.y }
}

/// Points multiply and divide as complex numbers.
fn multiply(one: Point, by: Point) -> Point {
    Point { x: one.x * by.x - one.y * by.y, y: one.x * by.y + one.y * by.x }
}

fn divide(one: Point, by: Point) -> Point {
    let (product, square) = (multiply(one, Point { y: -by.y, ..by }), by.x * by.x + by.y * by.y);
    Point { x: product.x / square, y: product.y / square }
}

fn divide_shape(_: &mut CallContext<'_>, pair: &[Datum], _: &Signature) -> Result<Datum> {
    if point(&pair[1]).distance(Point::default()) == 0.0 {
        return refuse(state::DIVISION_BY_ZERO, "division by zero");
    }
    transform(pair, divide, |radius, by| radius / by)
}

/// Maps the points of a shape with a point, and scales a radius with that point's length.
fn transform(
    pair: &[Datum],
    map: fn(Point, Point) -> Point,
    scale: fn(f64, f64) -> f64,
) -> Result<Datum> {
    let by = point(&pair[1]);
    let shape = match Shape::of(&pair[0]) {
        Shape::Point(point) => Shape::Point(map(point, by)),
        Shape::Box { high, low } => Shape::between(map(high, by), map(low, by)),
        Shape::Circle { center, radius } => {
            let radius = scale(radius, by.distance(Point::default()));
            Shape::Circle { center: map(center, by), radius }
        }
    };
    let result = shape.into_datum();
    let is_finite = |value: &Datum| numbers(value.as_bytes()).into_iter().all(f64::is_finite);
    if !is_finite(&result) && pair.iter().all(is_finite) {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow");
    }
    Ok(result)
}

/// The bytes that the subscript 0 or 1 stands for.
fn half(value: &Datum, subscript: &Datum) -> Option<std::ops::Range<usize>> {
    let length = value.as_bytes().len() / 2;
    let at = usize::try_from(subscript.as_int()?).ok().filter(|at| *at < 2)?;
    Some(at * length..(at + 1) * length)
}

fn with_coordinate(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let [whole @ Datum::Bytes(bytes), Datum::Float(new), subscript] = arguments else {
        return Ok(arguments[0].clone());
    };
    let Some(part) = half(whole, subscript) else {
        return refuse(state::ARRAY_SUBSCRIPT, "array subscript out of range");
    };
    Ok(Datum::Bytes([&bytes[..part.start], &new.to_be_bytes(), &bytes[part.end..]].concat().into()))
}
