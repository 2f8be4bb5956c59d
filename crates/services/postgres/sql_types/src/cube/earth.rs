//! `earthdistance`: great-circle distances on a sphere of the size of the Earth.
//!
//! An `earth` is a point in metres from the center. A `point` is a longitude and a latitude in
//! degrees, and its distances are in statute miles.

use std::f64::consts::{PI, TAU};

use super::Cube;
use super::functions::distance;
use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::geometry::bounding_box;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

const RADIUS_METRES: f64 = 6_378_168.0;
const RADIUS_MILES: f64 = 3_958.747_716;
/// How far a point may be from the surface, as a share of the radius.
const TOLERANCE: f64 = 1e-6;
const RADIANS_PER_DEGREE: f64 = PI / 180.0;

pub static FUNCTIONS: &[Function] = &[
    function("earth", &[], FLOAT8, |_, _, _| Ok(Datum::Float(RADIUS_METRES))),
    function("sec_to_gc", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(arc(a[0].as_float())))),
    function("gc_to_sec", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(chord(a[0].as_float())))),
    function("ll_to_earth", &[FLOAT8, FLOAT8], EARTH, on_surface),
    function("latitude", &[EARTH], FLOAT8, |_, a, _| {
        let sine = Cube::of(&a[0]).bounds(2)[0] / RADIUS_METRES;
        Ok(Datum::Float(sine.clamp(-1.0, 1.0).asin() / RADIANS_PER_DEGREE))
    }),
    function("longitude", &[EARTH], FLOAT8, |_, a, _| {
        let place = Cube::of(&a[0]);
        Ok(Datum::Float(place.bounds(1)[0].atan2(place.bounds(0)[0]) / RADIANS_PER_DEGREE))
    }),
    function("earth_distance", &[EARTH, EARTH], FLOAT8, |_, a, _| {
        Ok(Datum::Float(arc(distance(a))))
    }),
    function("earth_box", &[EARTH, FLOAT8], CUBE, |_, a, _| {
        Ok(Cube::of(&a[0]).enlarged(chord(a[1].as_float()), 3).into_datum())
    }),
    function("<@>", &[POINT, POINT], FLOAT8, |_, a, _| Ok(Datum::Float(miles_between(a)))),
];

/// The constraints that the type has in PostgreSQL, where it is a domain.
pub(super) fn check(cube: &Cube) -> std::result::Result<(), Error> {
    let radius = cube.0.iter().fold(0.0, |sum, [lower, _]| sum + lower * lower).sqrt();
    let violated = match () {
        () if cube.0.len() > 3 => "not_3d",
        () if !cube.is_point() => "not_point",
        () if (radius / RADIUS_METRES - 1.0).abs() < TOLERANCE => return Ok(()),
        () => "on_surface",
    };
    let message = format!("value for domain earth violates check constraint \"{violated}\"");
    Err(Error::new(state::CHECK_VIOLATION, message))
}

/// The way over the surface between two points that lie so far apart in a straight line.
fn arc(chord: f64) -> f64 {
    let sine = chord / (2.0 * RADIUS_METRES);
    2.0 * RADIUS_METRES * if sine.is_nan() { 1.0 } else { sine.clamp(0.0, 1.0) }.asin()
}

fn chord(arc: f64) -> f64 {
    match arc / RADIUS_METRES {
        ..0.0 => 0.0,
        0.0..=PI => 2.0 * RADIUS_METRES * (arc / (2.0 * RADIUS_METRES)).sin(),
        _ => 2.0 * RADIUS_METRES,
    }
}

fn on_surface(_: &mut CallContext<'_>, degrees: &[Datum], _: &Signature) -> Result<Datum> {
    let [latitude, longitude] = [0, 1].map(|at| degrees[at].as_float() * RADIANS_PER_DEGREE);
    if latitude.is_infinite() || longitude.is_infinite() {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "input is out of range");
    }
    let from_axis = RADIUS_METRES * latitude.cos();
    let point =
        [from_axis * longitude.cos(), from_axis * longitude.sin(), RADIUS_METRES * latitude.sin()];
    let cube = Cube::between(&point, &point);
    check(&cube)?;
    Ok(cube.into_datum())
}

/// The haversine formula.
fn miles_between(points: &[Datum]) -> f64 {
    let radians = |point| bounding_box(point).map(|degrees| degrees / 360.0 * TAU);
    let ([east, north, ..], [other_east, other_north, ..]) =
        (radians(&points[0]), radians(&points[1]));
    let apart = (east - other_east).abs();
    let along = (if apart > PI { TAU - apart } else { apart } / 2.0).sin();
    let across = ((north - other_north).abs() / 2.0).sin();
    let sine = (across * across + north.cos() * other_north.cos() * along * along).sqrt();
    2.0 * RADIUS_MILES * sine.clamp(0.0, 1.0).asin()
}
