//! Functions and operators over ranges and multiranges.

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::range::{self, Bound, Range, multirange, parts};
use crate::work::Result;

const fn constructor(name: &'static str, arguments: &'static [u32], result: u32) -> Function {
    function(name, arguments, result, construct).lenient()
}

const fn of_many(name: &'static str, arguments: &'static [u32], result: u32) -> Function {
    function(name, arguments, result, |_, a, _| Ok(multirange(a.iter().map(Range::of))))
}

/// An operator over two ranges, two multiranges, or one of each.
macro_rules! both_kinds {
    ($symbol:literal, $body:expr) => {
        [
            function($symbol, &[ANYRANGE, ANYRANGE], BOOL, $body),
            function($symbol, &[ANYRANGE, ANYMULTIRANGE], BOOL, $body),
            function($symbol, &[ANYMULTIRANGE, ANYRANGE], BOOL, $body),
            function($symbol, &[ANYMULTIRANGE, ANYMULTIRANGE], BOOL, $body),
        ]
    };
}

/// The constructors of all types that users create. The binder gives a call its types.
pub const USER_RANGE: &str = "user range";
pub const USER_MULTIRANGE: &str = "user multirange";

pub static FUNCTIONS: &[Function] = &[
    constructor(USER_RANGE, &[ANY, ANY], ANYRANGE),
    constructor(USER_RANGE, &[ANY, ANY, TEXT], ANYRANGE),
    of_many(USER_MULTIRANGE, &[ANY], ANYMULTIRANGE).variadic(),
    constructor("int4range", &[INT4, INT4], INT4RANGE),
    constructor("int4range", &[INT4, INT4, TEXT], INT4RANGE),
    constructor("int8range", &[INT8, INT8], INT8RANGE),
    constructor("int8range", &[INT8, INT8, TEXT], INT8RANGE),
    constructor("numrange", &[NUMERIC, NUMERIC], NUMRANGE),
    constructor("numrange", &[NUMERIC, NUMERIC, TEXT], NUMRANGE),
    constructor("daterange", &[DATE, DATE], DATERANGE),
    constructor("daterange", &[DATE, DATE, TEXT], DATERANGE),
    constructor("tsrange", &[TIMESTAMP, TIMESTAMP], TSRANGE),
    constructor("tsrange", &[TIMESTAMP, TIMESTAMP, TEXT], TSRANGE),
    constructor("tstzrange", &[TIMESTAMPTZ, TIMESTAMPTZ], TSTZRANGE),
    constructor("tstzrange", &[TIMESTAMPTZ, TIMESTAMPTZ, TEXT], TSTZRANGE),
    of_many("int4multirange", &[], INT4MULTIRANGE),
    of_many("int4multirange", &[INT4RANGE], INT4MULTIRANGE).variadic(),
    of_many("int8multirange", &[], INT8MULTIRANGE),
    of_many("int8multirange", &[INT8RANGE], INT8MULTIRANGE).variadic(),
    of_many("nummultirange", &[], NUMMULTIRANGE),
    of_many("nummultirange", &[NUMRANGE], NUMMULTIRANGE).variadic(),
    of_many("datemultirange", &[], DATEMULTIRANGE),
    of_many("datemultirange", &[DATERANGE], DATEMULTIRANGE).variadic(),
    of_many("tsmultirange", &[], TSMULTIRANGE),
    of_many("tsmultirange", &[TSRANGE], TSMULTIRANGE).variadic(),
    of_many("tstzmultirange", &[], TSTZMULTIRANGE),
    of_many("tstzmultirange", &[TSTZRANGE], TSTZMULTIRANGE).variadic(),
    of_many("multirange", &[ANYRANGE], ANYMULTIRANGE),
    function("lower", &[ANYRANGE], ANYELEMENT, |_, a, _| Ok(end(&Range::of(&a[0]), true))),
    function("upper", &[ANYRANGE], ANYELEMENT, |_, a, _| Ok(end(&Range::of(&a[0]), false))),
    function("lower", &[ANYMULTIRANGE], ANYELEMENT, |_, a, _| Ok(end(&hull(a), true))),
    function("upper", &[ANYMULTIRANGE], ANYELEMENT, |_, a, _| Ok(end(&hull(a), false))),
    function("isempty", &[ANYRANGE], BOOL, |_, a, s| Ok(is_empty(&whole(a, s, 0)))),
    function("isempty", &[ANYMULTIRANGE], BOOL, |_, a, s| Ok(is_empty(&whole(a, s, 0)))),
    function("lower_inc", &[ANYRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), true, false))),
    function("lower_inc", &[ANYMULTIRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), true, false))),
    function("upper_inc", &[ANYRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), false, false))),
    function("upper_inc", &[ANYMULTIRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), false, false))),
    function("lower_inf", &[ANYRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), true, true))),
    function("lower_inf", &[ANYMULTIRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), true, true))),
    function("upper_inf", &[ANYRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), false, true))),
    function("upper_inf", &[ANYMULTIRANGE], BOOL, |_, a, s| Ok(has(&whole(a, s, 0), false, true))),
    function("range_merge", &[ANYRANGE, ANYRANGE], ANYRANGE, |_, a, _| {
        Ok(Range::of(&a[0]).hull(&Range::of(&a[1])).into_datum())
    }),
    function("range_merge", &[ANYMULTIRANGE], ANYRANGE, |_, a, _| Ok(hull(a).into_datum())),
    function("unnest", &[ANYMULTIRANGE], ANYRANGE, |_, a, s| {
        let ranges = parts(&a[0]).into_iter().map(Range::into_datum);
        Ok(Datum::array(s.result.oid, ranges.collect()))
    })
    .set(),
    function("@>", &[ANYRANGE, ANYELEMENT], BOOL, |_, a, s| Ok(holds_value(a, s, 0))),
    function("@>", &[ANYMULTIRANGE, ANYELEMENT], BOOL, |_, a, s| Ok(holds_value(a, s, 0))),
    function("<@", &[ANYELEMENT, ANYRANGE], BOOL, |_, a, s| Ok(holds_value(a, s, 1))),
    function("<@", &[ANYELEMENT, ANYMULTIRANGE], BOOL, |_, a, s| Ok(holds_value(a, s, 1))),
    function("+", &[ANYRANGE, ANYRANGE], ANYRANGE, |_, a, _| {
        let (left, right) = (Range::of(&a[0]), Range::of(&a[1]));
        let meet =
            left.is_empty() || right.is_empty() || left.overlaps(&right) || left.touches(&right);
        match meet {
            true => Ok(left.hull(&right).into_datum()),
            false => refuse(state::DATA_EXCEPTION, "result of range union would not be contiguous"),
        }
    }),
    function("*", &[ANYRANGE, ANYRANGE], ANYRANGE, |_, a, _| {
        Ok(Range::of(&a[0]).intersection(&Range::of(&a[1])).into_datum())
    }),
    function("-", &[ANYRANGE, ANYRANGE], ANYRANGE, |_, a, _| {
        let mut rest = Range::of(&a[0]).without(&Range::of(&a[1]));
        match rest.len() {
            0 => Ok(Range::EMPTY.into_datum()),
            1 => Ok(rest.remove(0).into_datum()),
            _ => {
                refuse(state::DATA_EXCEPTION, "result of range difference would not be contiguous")
            }
        }
    }),
    function("+", &[ANYMULTIRANGE, ANYMULTIRANGE], ANYMULTIRANGE, |_, a, _| {
        Ok(multirange(parts(&a[0]).into_iter().chain(parts(&a[1]))))
    }),
    function("*", &[ANYMULTIRANGE, ANYMULTIRANGE], ANYMULTIRANGE, |c, a, _| {
        let (left, right) = (parts(&a[0]), parts(&a[1]));
        c.charge(left.len().saturating_mul(right.len()))?;
        let pairs = left.iter().flat_map(|one| right.iter().map(|other| one.intersection(other)));
        Ok(multirange(pairs))
    }),
    function("-", &[ANYMULTIRANGE, ANYMULTIRANGE], ANYMULTIRANGE, |c, a, _| {
        let (mut rest, removed) = (parts(&a[0]), parts(&a[1]));
        for range in &removed {
            c.charge(1 + rest.len())?;
            rest = rest.iter().flat_map(|one| one.without(range)).collect();
        }
        Ok(multirange(rest))
    }),
];

/// Comparisons of positions.
pub static RELATIONS: [[Function; 4]; 8] = [
    both_kinds!("@>", |_, a, s| Ok(Datum::Bool(holds(&all(a, s, 0), &all(a, s, 1))))),
    both_kinds!("<@", |_, a, s| Ok(Datum::Bool(holds(&all(a, s, 1), &all(a, s, 0))))),
    both_kinds!("&&", |c, a, s| {
        let (left, right) = (all(a, s, 0), all(a, s, 1));
        c.charge(left.len().saturating_mul(right.len()))?;
        let overlaps = left.iter().any(|one| right.iter().any(|other| one.overlaps(other)));
        Ok(Datum::Bool(overlaps))
    }),
    both_kinds!("<<", |_, a, s| Ok(Datum::Bool(whole(a, s, 0).is_before(&whole(a, s, 1))))),
    both_kinds!(">>", |_, a, s| Ok(Datum::Bool(whole(a, s, 1).is_before(&whole(a, s, 0))))),
    both_kinds!("&<", |_, a, s| Ok(Datum::Bool(whole(a, s, 0).ends_within(&whole(a, s, 1))))),
    both_kinds!("&>", |_, a, s| Ok(Datum::Bool(whole(a, s, 0).begins_within(&whole(a, s, 1))))),
    both_kinds!("-|-", |_, a, s| Ok(Datum::Bool(whole(a, s, 0).touches(&whole(a, s, 1))))),
];

fn construct(_: &mut CallContext<'_>, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    let marks = match arguments.get(2) {
        None => "[)",
        Some(Datum::Null) => {
            let message = "range constructor flags argument must not be null";
            return refuse(state::DATA_EXCEPTION, message);
        }
        Some(marks) => marks.as_text(),
    };
    if !["[]", "[)", "(]", "()"].contains(&marks) {
        return Err(Error::new(state::SYNTAX_ERROR, "invalid range bound flags")
            .hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\".")
            .into());
    }
    let bound = |at: usize, included: &str| Bound {
        value: Some(arguments[at].clone()).filter(|value| !value.is_null()),
        is_included: marks.contains(included),
    };
    Ok(Range::new(bound(0, "["), bound(1, "]"), signature.result.oid)?.into_datum())
}

/// The ranges of an argument of either kind.
fn all(arguments: &[Datum], signature: &Signature, at: usize) -> Vec<Range> {
    let kind = signature.arguments.get(at).map_or(0, |kind| kind.oid);
    match range::range_of(kind) {
        Some(_) => parts(&arguments[at]),
        None => vec![Range::of(&arguments[at])],
    }
}

/// From the first bound of an argument to its last.
fn whole(arguments: &[Datum], signature: &Signature, at: usize) -> Range {
    all(arguments, signature, at).iter().fold(Range::EMPTY, |sum, range| sum.hull(range))
}

fn hull(arguments: &[Datum]) -> Range {
    parts(&arguments[0]).iter().fold(Range::EMPTY, |sum, range| sum.hull(range))
}

fn holds(outer: &[Range], inner: &[Range]) -> bool {
    let mut inner = inner.iter();
    inner.all(|one| one.is_empty() || outer.iter().any(|range| range.contains(one)))
}

fn holds_value(arguments: &[Datum], signature: &Signature, range: usize) -> Datum {
    let value = &arguments[1 - range];
    Datum::Bool(all(arguments, signature, range).iter().any(|range| range.contains_value(value)))
}

fn bound(range: &Range, is_lower: bool) -> Option<&Bound> {
    range.0.as_ref().map(|(lower, upper)| if is_lower { lower } else { upper })
}

fn end(range: &Range, is_lower: bool) -> Datum {
    bound(range, is_lower).and_then(|bound| bound.value.clone()).unwrap_or_default()
}

fn is_empty(range: &Range) -> Datum {
    Datum::Bool(range.is_empty())
}

/// Whether a bound is missing, or else included.
fn has(range: &Range, is_lower: bool, is_infinite: bool) -> Datum {
    Datum::Bool(bound(range, is_lower).is_some_and(|bound| match is_infinite {
        true => bound.value.is_none(),
        false => bound.is_included,
    }))
}
