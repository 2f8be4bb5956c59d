//! Functions and operators of `cube`.

use super::{Cube, dimensions_limit};
use crate::error::{Error, SqlState, state};
use crate::functions::operator::elements;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::limits::CUBE_DIMENSIONS;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

const ARRAY_ELEMENT: SqlState = SqlState("2202E");
const FLOATS: u32 = 1022;
const INTEGERS: u32 = 1007;

/// The functions behind operators, such as `cube_distance`, are bound as these operators.
pub static FUNCTIONS: &[Function] = &[
    function("cube", &[FLOAT8], CUBE, extended),
    function("cube", &[FLOAT8, FLOAT8], CUBE, extended),
    function("cube", &[CUBE, FLOAT8], CUBE, extended),
    function("cube", &[CUBE, FLOAT8, FLOAT8], CUBE, extended),
    function("cube", &[FLOATS], CUBE, of_arrays),
    function("cube", &[FLOATS, FLOATS], CUBE, of_arrays),
    function("cube_dim", &[CUBE], INT4, |_, a, _| Ok(Datum::Int(Cube::of(&a[0]).0.len() as i64))),
    function("cube_is_point", &[CUBE], BOOL, |_, a, _| Ok(Datum::Bool(Cube::of(&a[0]).is_point()))),
    function("cube_ll_coord", &[CUBE, INT4], FLOAT8, |_, a, _| Ok(bound(a, 0))),
    function("cube_ur_coord", &[CUBE, INT4], FLOAT8, |_, a, _| Ok(bound(a, 1))),
    function("cube_size", &[CUBE], FLOAT8, |_, a, _| {
        let sides = Cube::of(&a[0]).0.into_iter().map(|[lower, upper]| upper - lower);
        Ok(Datum::Float(sides.reduce(|size, side| size * side).unwrap_or(0.0)))
    }),
    function("cube_cmp", &[CUBE, CUBE], INT4, |_, a, _| {
        Ok(Datum::Int(a[0].as_bytes().cmp(a[1].as_bytes()) as i64))
    }),
    function("cube_union", &[CUBE, CUBE], CUBE, |_, a, _| {
        let all = pairs(a).map(|(one, other)| [one[0].min(other[0]), one[1].max(other[1])]);
        Ok(Cube(all.collect()).into_datum())
    }),
    function("cube_inter", &[CUBE, CUBE], CUBE, |_, a, _| {
        let common = pairs(a).map(|(one, other)| [one[0].max(other[0]), one[1].min(other[1])]);
        Ok(Cube(common.collect()).into_datum())
    }),
    function("cube_subset", &[CUBE, INTEGERS], CUBE, subset),
    function("cube_enlarge", &[CUBE, FLOAT8, INT4], CUBE, |_, a, _| {
        let dimensions = usize::try_from(a[2].as_int().unwrap_or(0)).unwrap_or(0);
        Ok(Cube::of(&a[0]).enlarged(a[1].as_float(), dimensions).into_datum())
    }),
    function("&&", &[CUBE, CUBE], BOOL, |_, a, _| {
        Ok(Datum::Bool(!pairs(a).any(|(one, other)| one[0] > other[1] || one[1] < other[0])))
    }),
    function("@>", &[CUBE, CUBE], BOOL, |_, a, _| Ok(contains(&a[0], &a[1]))),
    function("<@", &[CUBE, CUBE], BOOL, |_, a, _| Ok(contains(&a[1], &a[0]))),
    function("<->", &[CUBE, CUBE], FLOAT8, |_, a, _| Ok(Datum::Float(distance(a)))),
    function("<#>", &[CUBE, CUBE], FLOAT8, |_, a, _| {
        Ok(Datum::Float(gaps(a).fold(0.0, |sum, gap| sum + gap)))
    }),
    function("<=>", &[CUBE, CUBE], FLOAT8, |_, a, _| Ok(Datum::Float(gaps(a).fold(0.0, f64::max)))),
    function("->", &[CUBE, INT4], FLOAT8, coordinate),
    function("~>", &[CUBE, INT4], FLOAT8, sorted_coordinate),
];

impl Cube {
    /// Moves each side outwards. A positive radius also adds dimensions, up to so many. Sides that
    /// would cross meet in the middle.
    pub(super) fn enlarged(&self, radius: f64, dimensions: usize) -> Self {
        let wanted = if radius > 0.0 { dimensions.min(CUBE_DIMENSIONS) } else { 0 };
        let moved = (0..wanted.max(self.0.len())).map(|dimension| {
            let [lower, upper] = self.bounds(dimension);
            let (lower, upper) = (lower - radius, upper + radius);
            if lower > upper { [(lower + upper) / 2.0; 2] } else { [lower, upper] }
        });
        Self(moved.collect())
    }
}

/// The bounds of two cubes in each dimension that one of them has.
fn pairs(cubes: &[Datum]) -> impl Iterator<Item = ([f64; 2], [f64; 2])> {
    let (one, other) = (Cube::of(&cubes[0]), Cube::of(&cubes[1]));
    (0..one.0.len().max(other.0.len())).map(move |at| (one.bounds(at), other.bounds(at)))
}

fn gaps(cubes: &[Datum]) -> impl Iterator<Item = f64> {
    pairs(cubes).map(|(one, other)| match () {
        () if one[1] <= other[0] => other[0] - one[1],
        () if other[1] < one[0] => one[0] - other[1],
        () => 0.0,
    })
}

/// The Euclidean distance between the nearest points of two cubes.
pub(super) fn distance(cubes: &[Datum]) -> f64 {
    gaps(cubes).fold(0.0, |sum, gap| sum + gap * gap).sqrt()
}

/// Dimensions that only the outer cube has do not count.
fn contains(outer: &Datum, inner: &Datum) -> Datum {
    let (outer, inner) = (Cube::of(outer), Cube::of(inner));
    let exceeds = |(at, [lower, upper]): (usize, &[f64; 2])| {
        outer.bounds(at)[0] > *lower || outer.bounds(at)[1] < *upper
    };
    Datum::Bool(!inner.0.iter().enumerate().any(exceeds))
}

fn too_many<T>(message: &str) -> Result<T> {
    Err(Error::new(state::PROGRAM_LIMIT, message).detail(dimensions_limit()).into())
}

/// A cube, or none, with a further dimension that has one or two bounds.
fn extended(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (mut cube, bounds) = match arguments {
        [cube @ Datum::Bytes(_), bounds @ ..] => (Cube::of(cube), bounds),
        bounds => (Cube(Vec::new()), bounds),
    };
    if cube.0.len() == CUBE_DIMENSIONS {
        return too_many("can't extend cube");
    }
    cube.0.push([&bounds[0], &bounds[bounds.len() - 1]].map(Datum::as_float));
    Ok(cube.into_datum())
}

fn checked_elements(array: &Datum) -> Result<&[Datum]> {
    match elements(array) {
        all if all.iter().any(Datum::is_null) => {
            refuse(ARRAY_ELEMENT, "cannot work with arrays containing NULLs")
        }
        all if all.len() > CUBE_DIMENSIONS => too_many("array is too long"),
        all => Ok(all),
    }
}

fn of_arrays(_: &mut CallContext<'_>, corners: &[Datum], _: &Signature) -> Result<Datum> {
    let (one, other) =
        (checked_elements(&corners[0])?, checked_elements(&corners[corners.len() - 1])?);
    if one.len() != other.len() {
        return refuse(ARRAY_ELEMENT, "UR and LL arrays must be of same length");
    }
    let bounds = one.iter().zip(other).map(|(one, other)| [one, other].map(Datum::as_float));
    Ok(Cube(bounds.collect()).into_datum())
}

/// A number that counts from 1, as an index.
fn index(number: &Datum) -> Option<usize> {
    usize::try_from(number.as_int()? - 1).ok()
}

fn subset(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (cube, numbers) = (Cube::of(&arguments[0]), checked_elements(&arguments[1])?);
    match numbers.iter().map(|number| cube.0.get(index(number)?).copied()).collect() {
        Some(bounds) => Ok(Cube(bounds).into_datum()),
        None => refuse(ARRAY_ELEMENT, "Index out of bounds"),
    }
}

fn bound(arguments: &[Datum], corner: usize) -> Datum {
    let cube = Cube::of(&arguments[0]);
    Datum::Float(index(&arguments[1]).map_or(0.0, |dimension| cube.bounds(dimension)[corner]))
}

/// Counts through the lower corner, and then through the upper one.
fn coordinate(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let Cube(bounds) = Cube::of(&arguments[0]);
    let Some(place) = index(&arguments[1]).filter(|place| *place < 2 * bounds.len()) else {
        let number = arguments[1].as_int().unwrap_or(0);
        return refuse(ARRAY_ELEMENT, format!("cube index {number} is out of bounds"));
    };
    Ok(Datum::Float(bounds[place % bounds.len()][place / bounds.len()]))
}

/// Counts through both bounds of each dimension. A negative number gives the negated bound.
fn sorted_coordinate(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let number = arguments[1].as_int().unwrap_or(0);
    let Some(place) = index(&Datum::Int(number.abs())) else {
        return refuse(ARRAY_ELEMENT, "zero cube index is not defined");
    };
    let bound = Cube::of(&arguments[0]).bounds(place / 2)[place % 2];
    Ok(Datum::Float(if number < 0 { -bound } else { bound }))
}
