//! Distances, arithmetic and aggregates of vectors, and distances of bit strings.
//!
//! Distances add up in single precision, as pgvector's do.

use super::{Precision, data_error, expect_dimensions, half_element, single_element};
use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

macro_rules! functions_of {
    ($kind:ident, $norm:literal) => {
        [
            function("<->", &[$kind, $kind], FLOAT8, euclidean),
            function("l2_distance", &[$kind, $kind], FLOAT8, euclidean),
            function("<=>", &[$kind, $kind], FLOAT8, cosine),
            function("cosine_distance", &[$kind, $kind], FLOAT8, cosine),
            function("<+>", &[$kind, $kind], FLOAT8, taxicab),
            function("l1_distance", &[$kind, $kind], FLOAT8, taxicab),
            function("<#>", &[$kind, $kind], FLOAT8, |_, a, s| Ok(Datum::Float(-product(a, s)?))),
            function("inner_product", &[$kind, $kind], FLOAT8, |_, a, s| {
                Ok(Datum::Float(product(a, s)?))
            }),
            function("+", &[$kind, $kind], $kind, |_, a, s| Ok(add(precision(s), &a[0], &a[1])?)),
            function("-", &[$kind, $kind], $kind, |_, a, s| {
                Ok(combine(precision(s), &a[0], &a[1], |x, y| Ok(x - y))?)
            }),
            function("*", &[$kind, $kind], $kind, multiply),
            function("||", &[$kind, $kind], $kind, |_, a, s| {
                Ok(precision(s).pack(a.iter().flat_map(|one| precision(s).elements(one)))?)
            }),
            function("vector_dims", &[$kind], INT4, |_, a, s| {
                Ok(Datum::Int(precision(s).dimensions(&a[0]) as i64))
            }),
            function($norm, &[$kind], FLOAT8, |_, a, s| {
                Ok(Datum::Float(norm(&precision(s).elements(&a[0]))))
            }),
            function("l2_normalize", &[$kind], $kind, normalize),
            function("subvector", &[$kind, INT4, INT4], $kind, subvector),
            function("binary_quantize", &[$kind], BIT, quantize),
        ]
    };
}

pub static FUNCTIONS: [[Function; 17]; 2] =
    [functions_of!(VECTOR, "vector_norm"), functions_of!(HALFVEC, "l2_norm")];

pub static BIT_DISTANCES: &[Function] = &[
    function("<~>", &[BIT, BIT], FLOAT8, hamming),
    function("hamming_distance", &[BIT, BIT], FLOAT8, hamming),
    function("<%>", &[BIT, BIT], FLOAT8, jaccard),
    function("jaccard_distance", &[BIT, BIT], FLOAT8, jaccard),
];

/// Independent sums, which the compiler keeps in SIMD registers.
const LANES: usize = 8;

fn precision(signature: &Signature) -> Precision {
    Precision::of(signature.arguments[0].oid)
}

fn check_dimensions(precision: Precision, left: &Datum, right: &Datum) -> Result<(), Error> {
    let (name, [left, right]) =
        (precision.name(), [left, right].map(|it| precision.dimensions(it)));
    match left == right {
        true => Ok(()),
        false => Err(data_error(format!("different {name} dimensions {left} and {right}"))),
    }
}

/// Adds up some terms over all pairs of elements, in one pass.
fn sums<const TERMS: usize>(
    pair: &[Datum],
    signature: &Signature,
    terms: impl Fn(f32, f32) -> [f32; TERMS],
) -> Result<[f64; TERMS]> {
    check_dimensions(precision(signature), &pair[0], &pair[1])?;
    Ok(match precision(signature) {
        Precision::Single => sums_in_lanes(pair, single_element, terms),
        Precision::Half => sums_in_lanes(pair, half_element, terms),
    })
}

fn sums_in_lanes<const BYTES: usize, const TERMS: usize>(
    pair: &[Datum],
    element: impl Fn([u8; BYTES]) -> f32,
    terms: impl Fn(f32, f32) -> [f32; TERMS],
) -> [f64; TERMS] {
    let [(left, left_rest), (right, right_rest)] =
        [0, 1].map(|side| pair[side].as_bytes().as_chunks::<BYTES>().0.as_chunks::<LANES>());
    let mut sums = [[0.0_f32; LANES]; TERMS];
    let mut add = |lane: usize, x, y| {
        for (sum, term) in sums.iter_mut().zip(terms(element(x), element(y))) {
            sum[lane] += term;
        }
    };
    for (left, right) in left.iter().zip(right) {
        (0..LANES).for_each(|lane| add(lane, left[lane], right[lane]));
    }
    left_rest.iter().zip(right_rest).for_each(|(x, y)| add(0, *x, *y));
    sums.map(|lanes| lanes.iter().sum::<f32>().into())
}

fn euclidean(_: &mut CallContext<'_>, pair: &[Datum], signature: &Signature) -> Result<Datum> {
    Ok(Datum::Float(sums(pair, signature, |x, y| [(x - y) * (x - y)])?[0].sqrt()))
}

fn taxicab(_: &mut CallContext<'_>, pair: &[Datum], signature: &Signature) -> Result<Datum> {
    Ok(Datum::Float(sums(pair, signature, |x, y| [(x - y).abs()])?[0]))
}

/// NaN if a vector is zero.
fn cosine(_: &mut CallContext<'_>, pair: &[Datum], signature: &Signature) -> Result<Datum> {
    let [product, left, right] = sums(pair, signature, |x, y| [x * y, x * x, y * y])?;
    Ok(Datum::Float(1.0 - (product / (left * right).sqrt()).clamp(-1.0, 1.0)))
}

fn product(pair: &[Datum], signature: &Signature) -> Result<f64> {
    Ok(sums(pair, signature, |x, y| [x * y])?[0])
}

fn out_of_range(how: &str) -> Error {
    Error::new(state::NUMERIC_OUT_OF_RANGE, format!("value out of range: {how}"))
}

fn combine(
    precision: Precision,
    left: &Datum,
    right: &Datum,
    compute: impl Fn(f32, f32) -> Result<f32, Error>,
) -> Result<Datum, Error> {
    check_dimensions(precision, left, right)?;
    let mut numbers = precision.elements(left);
    for (number, other) in numbers.iter_mut().zip(precision.elements(right)) {
        *number = precision.rounded(compute(*number, other)?);
        if number.is_infinite() {
            return Err(out_of_range("overflow"));
        }
    }
    precision.pack(numbers)
}

pub(crate) fn add(precision: Precision, left: &Datum, right: &Datum) -> Result<Datum, Error> {
    combine(precision, left, right, |x, y| Ok(x + y))
}

fn multiply(_: &mut CallContext<'_>, pair: &[Datum], signature: &Signature) -> Result<Datum> {
    let precision = precision(signature);
    Ok(combine(precision, &pair[0], &pair[1], |x, y| {
        let is_lost = precision.rounded(x * y) == 0.0 && x != 0.0 && y != 0.0;
        if is_lost { Err(out_of_range("underflow")) } else { Ok(x * y) }
    })?)
}

fn norm(numbers: &[f32]) -> f64 {
    numbers.iter().map(|&number| f64::from(number) * f64::from(number)).sum::<f64>().sqrt()
}

fn normalize(_: &mut CallContext<'_>, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    let numbers = precision(signature).elements(&arguments[0]);
    let norm = norm(&numbers).max(f64::MIN_POSITIVE);
    Ok(precision(signature)
        .pack(numbers.iter().map(|&number| (f64::from(number) / norm) as f32))?)
}

/// Positions count from 1, and may begin before the first element.
fn subvector(_: &mut CallContext<'_>, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    let [start, count] = [1, 2].map(|at| arguments[at].as_int().unwrap_or(0));
    let numbers = (1..).zip(precision(signature).elements(&arguments[0]));
    let kept = numbers.filter(|(position, _)| (start..start + count).contains(position));
    Ok(precision(signature).pack(kept.map(|(_, number)| number))?)
}

fn quantize(_: &mut CallContext<'_>, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    let numbers = precision(signature).elements(&arguments[0]).into_iter();
    Ok(Datum::text(numbers.map(|number| if number > 0.0 { '1' } else { '0' }).collect::<String>()))
}

/// The state of `avg` with another vector: sums in double precision, or NULL before the first.
pub(crate) fn add_to_totals(precision: Precision, before: &Datum, value: &Datum) -> Result<Datum> {
    let numbers = precision.elements(value);
    if !before.is_null() {
        expect_dimensions(totals(before).len(), numbers.len())?;
    }
    let pairs = totals(before).chain(std::iter::repeat(0.0)).zip(numbers);
    Ok(Datum::Bytes(pairs.flat_map(|(sum, next)| (sum + f64::from(next)).to_le_bytes()).collect()))
}

pub(crate) fn average(precision: Precision, sums: &Datum, count: i64) -> Result<Datum, Error> {
    precision.pack(totals(sums).map(|sum| (sum / count as f64) as f32))
}

fn totals(state: &Datum) -> impl ExactSizeIterator<Item = f64> {
    state.as_bytes().as_chunks().0.iter().copied().map(f64::from_le_bytes)
}

/// Counts the ones in a combination of two bit strings.
fn ones(pair: &[Datum], combine: impl Fn(u8, u8) -> u8) -> Result<f64, Error> {
    let (left, right) = (pair[0].as_text(), pair[1].as_text());
    if left.len() != right.len() {
        return Err(data_error(format!(
            "different bit lengths {} and {}",
            left.len(),
            right.len()
        )));
    }
    Ok(left.bytes().zip(right.bytes()).filter(|&(x, y)| combine(x, y) & 1 == 1).count() as f64)
}

fn hamming(_: &mut CallContext<'_>, pair: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Datum::Float(ones(pair, |x, y| x ^ y)?))
}

fn jaccard(_: &mut CallContext<'_>, pair: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Datum::Float(1.0 - ones(pair, |x, y| x & y)? / ones(pair, |x, y| x | y)?.max(1.0)))
}
