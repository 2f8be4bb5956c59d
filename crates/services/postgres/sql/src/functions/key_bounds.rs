//! Key bounds: functions that turn the operand of a condition into a value of an index's type.
//!
//! Each bound may let too many keys through, and never too few. No query can call these functions.
//! Not here: the conditions that get them (`planner::derived`).

use mutants::{Bug, planted};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::date_time::{INFINITE_DATE, MICROS_PER_DAY, MICROS_PER_SECOND};
use sql_types::value::datum::Datum;
use sql_types::value::network::Network;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Call, Expr, Signature};

const ONE: &[u32] = &[oid::ANY];

/// No earlier `timestamp` stands for this `timestamptz` or a later one.
pub(crate) static EARLIEST_LOCAL: Function =
    function("earliest_local", ONE, oid::ANY, |c, a, _| {
        Ok(local_times(&a[0], c).into_iter().min().unwrap_or_default())
    })
    .stable();

/// No later `timestamp` stands for this `timestamptz` or an earlier one.
pub(crate) static LATEST_LOCAL: Function = function("latest_local", ONE, oid::ANY, |c, a, _| {
    Ok(local_times(&a[0], c).into_iter().max().unwrap_or_default())
})
.stable();

/// An array with each `timestamp` that stands for a `timestamptz`, or for one of an array.
pub(crate) static LOCAL_TIMES: Function =
    function("local_times", ONE, oid::ANY, |c, a, _| each(&a[0], oid::TIMESTAMP, c, local_times))
        .stable();

/// The last `date` that begins no later than a `timestamp`.
pub(crate) static DAY_BELOW: Function =
    function("day_below", ONE, oid::ANY, |_, a, _| Ok(day(&a[0], 0)));

/// The first `date` that begins no earlier than a `timestamp`.
pub(crate) static DAY_ABOVE: Function =
    function("day_above", ONE, oid::ANY, |_, a, _| Ok(day(&a[0], MICROS_PER_DAY - 1)));

/// [`DAY_BELOW`] of each element.
pub(crate) static DAYS: Function = function("days", ONE, oid::ANY, |c, a, _| {
    each(&a[0], oid::DATE, c, |time, _| vec![day(time, 0)])
});

/// Of an array, without its NULLs.
pub(crate) static LEAST_ELEMENT: Function = function("least_element", ONE, oid::ANY, |_, a, _| {
    Ok(elements(&a[0]).min().cloned().unwrap_or_default())
});

/// Of an array, without its NULLs.
pub(crate) static GREATEST_ELEMENT: Function =
    function("greatest_element", ONE, oid::ANY, |_, a, _| {
        Ok(elements(&a[0]).max().cloned().unwrap_or_default())
    });

/// The least `inet` within a network.
pub(crate) static FIRST_SUBNET: Function = function("first_subnet", ONE, oid::ANY, |_, a, _| {
    Ok(network(&a[0]).map(|all| all.network().to_datum()).unwrap_or_default())
});

/// The greatest `inet` within a network.
pub(crate) static LAST_SUBNET: Function = function("last_subnet", ONE, oid::ANY, |_, a, _| {
    let last = |all: Network| Network { prefix: all.width(), ..all.broadcast() }.to_datum();
    Ok(network(&a[0]).map(last).unwrap_or_default())
});

/// An array with each `cidr` that contains a network.
pub(crate) static SUPERNETS: Function = function("supernets", ONE, oid::ANY, |_, a, _| {
    let Some(inner) = network(&a[0]) else { return Ok(Datum::Null) };
    let all = (0..=inner.prefix).map(|prefix| Network { prefix, ..inner }.network().to_datum());
    Ok(Datum::array(oid::CIDR, all.collect()))
});

/// The call of one of these functions.
pub(crate) fn bound(function: &'static Function, value: &Expr) -> Expr {
    let any = DataType::plain(oid::ANY);
    let signature = Signature { arguments: vec![any], result: any, spreads: false };
    Expr::Call(Box::new(Call { function, arguments: vec![value.clone()], signature }))
}

/// One time for each offset that the session's zone has around an instant.
fn local_times(instant: &Datum, context: &Context) -> Vec<Datum> {
    let zone = &context.settings.style.zone;
    let micros = match instant.as_int() {
        None | Some(i64::MIN | i64::MAX) => return vec![instant.clone()],
        Some(micros) => micros,
    };
    let offsets = match planted(Bug::BoundNotWidened) {
        true => vec![zone.offset_at(micros)],
        false => zone.offsets_near(micros),
    };
    let local = |offset: i64| Datum::Int(micros.saturating_add(offset * MICROS_PER_SECOND));
    offsets.into_iter().map(local).collect()
}

fn day(time: &Datum, rounding_micros: i64) -> Datum {
    match time.as_int() {
        None => Datum::Null,
        Some(infinity @ (i64::MIN | i64::MAX)) => Datum::Int(INFINITE_DATE * infinity.signum()),
        Some(micros) => {
            Datum::Int(micros.saturating_add(rounding_micros).div_euclid(MICROS_PER_DAY))
        }
    }
}

/// An array of all that a value, or each element of an array, turns into.
fn each(
    values: &Datum,
    element: u32,
    context: &mut Context,
    convert: fn(&Datum, &Context) -> Vec<Datum>,
) -> Result<Datum> {
    let values = match values {
        Datum::Array(array) => &array.values[..],
        single => std::slice::from_ref(single),
    };
    context.work.reserve(2 * size_of_val(values))?;
    Ok(Datum::array(element, values.iter().flat_map(|one| convert(one, context)).collect()))
}

fn elements(array: &Datum) -> impl Iterator<Item = &Datum> {
    let values = if let Datum::Array(array) = array { &array.values[..] } else { &[] };
    values.iter().filter(|value| !value.is_null())
}

fn network(value: &Datum) -> Option<Network> {
    Network::from_bytes(value.as_bytes())
}
