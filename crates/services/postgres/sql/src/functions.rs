//! Functions: what can be called by name, and which one a call means.
//!
//! Those of this folder need the session. Not here: functions of values (`sql_types::functions`).

mod advisory_lock;
mod clock;
mod cryptography;
mod definition;
mod distance;
pub(crate) mod domain;
mod effect;
mod enums;
mod hash;
mod information;
pub(crate) mod key_bounds;
mod large_objects;
mod log_position;
mod notify;
mod partitions;
mod privileges;
mod properties;
pub(crate) mod quantified;
mod replication;
pub(crate) mod reshape;
mod search;
mod sequence;
pub(crate) mod similar_records;
mod size;
mod sort_key;
mod standard;
mod statistics;
mod tools;
mod transaction_ids;
mod trigram;
pub(crate) mod type_forms;
mod uuid;
pub(crate) mod validity;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_types::error::{Error, state};
use sql_types::functions::extensions::{armor, citext, fuzzy_match, hstore, unaccent};
use sql_types::functions::time::{date, time_arithmetic};
use sql_types::functions::{
    array, bits, bytes, format, json, json_change, json_path, json_record, math, network,
    normalization, numeric, operator, padded, part, pattern, range, set, text, trigonometry,
};
use sql_types::value::built::check_built;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{
    DataType, array_of, builtin, category, display_name, element_of, oid, relation_of_rows,
};
use sql_types::value::datum::Datum;
use sql_types::value::range::{bound_type, multirange_of, range_of, range_over};
use sql_types::{cube, geometry, ltree, vector};

pub(crate) use definition::extension_of;
pub(crate) use sequence::{NEXT_IDENTITY, newest_state};
pub(crate) use sort_key::TextOrder;
pub(crate) use sql_types::functions::aggregate::{Accumulator, Aggregate, find_aggregate};

use crate::catalog::extensions::OF_LEVEL_8;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Signature;

/// The schema of functions that PostgreSQL does not have. It is a part of their names here.
pub(crate) const OWN_SCHEMA: &str = "quorate";

/// For a function that needs the session, its transaction or the catalog.
type SessionBody = fn(&mut Context, &[Datum], &Signature) -> Result<Datum>;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Body {
    OfValues(sql_types::functions::Body),
    OfSession(SessionBody),
}

pub(crate) type Function = sql_types::functions::Function<Body>;

/// A function that returns NULL for NULL, and always the same for the same arguments.
const fn function(
    name: &'static str,
    arguments: &'static [u32],
    result: u32,
    body: SessionBody,
) -> Function {
    Function::new(name, arguments, result, Body::OfSession(body))
}

impl Body {
    pub(crate) fn call(
        self,
        context: &mut Context,
        arguments: &[Datum],
        signature: &Signature,
    ) -> Result<Datum> {
        let value = match self {
            Self::OfValues(body) => body(&mut context.for_call(), arguments, signature)?,
            Self::OfSession(body) => body(context, arguments, signature)?,
        };
        check_built(&value, &context.work)?;
        Ok(value)
    }
}

fn is_among(function: &Function, lists: &[&[Function]]) -> bool {
    lists.iter().copied().flatten().any(|one| std::ptr::eq(one, function))
}

/// Whether it takes the language from `default_text_search_config`.
pub(crate) fn reads_search_language(function: &Function) -> bool {
    !function.is_immutable() && is_among(function, &[search::FUNCTIONS])
}

/// Whether names are looked up.
pub(crate) fn needs_catalog(function: &Function) -> bool {
    let lists = [
        information::FUNCTIONS,
        definition::FUNCTIONS,
        size::FUNCTIONS,
        partitions::FUNCTIONS,
        tools::FUNCTIONS,
        properties::FUNCTIONS,
        enums::FUNCTIONS,
        sequence::FUNCTIONS,
        privileges::FUNCTIONS,
        privileges::INQUIRIES.as_flattened(),
        statistics::FUNCTIONS,
    ];
    is_among(function, &lists)
}

/// Whether stored definitions may call it only from feature level 8 on.
pub(crate) fn needs_level_8(function: &Function) -> bool {
    runs_statements(function)
        || (is_among(function, &[replication::FUNCTIONS])
            && function.name != "pg_relation_is_publishable")
        || extension_of(function).is_some_and(|name| OF_LEVEL_8.contains(&name))
}

/// Whether it reads and writes tables, as the function of a user can.
pub(crate) fn runs_statements(function: &Function) -> bool {
    is_among(function, &[large_objects::FUNCTIONS])
}

/// Whether it writes to topics or the keyspace, changes slots, or stops other sessions.
pub(crate) fn reaches_outside(function: &Function) -> bool {
    matches!(function.name, "pg_cancel_backend" | "pg_terminate_backend")
        || is_among(function, &[effect::FUNCTIONS])
        || function.name.contains("replication_slot")
}

/// Of two functions that fit a call equally well, it means the earlier one.
fn lists() -> Vec<&'static [Function]> {
    vec![
        of_values(text::FUNCTIONS),
        of_values(format::FUNCTIONS),
        of_values(pattern::FUNCTIONS),
        of_values(bytes::FUNCTIONS),
        of_values(bits::FUNCTIONS),
        of_values(math::FUNCTIONS),
        of_values(numeric::FUNCTIONS),
        of_values(trigonometry::FUNCTIONS),
        of_values(network::FUNCTIONS),
        of_values(date::FUNCTIONS),
        of_values(time_arithmetic::FUNCTIONS),
        of_values(array::FUNCTIONS),
        of_values(json::FUNCTIONS),
        of_values(json_record::FUNCTIONS),
        of_values(json_change::FUNCTIONS),
        of_values(part::FUNCTIONS),
        of_values(json_path::FUNCTIONS),
        of_values(json::constructors::FUNCTIONS),
        of_values(json_path::queries::FUNCTIONS),
        of_values(set::FUNCTIONS),
        clock::FUNCTIONS,
        sequence::FUNCTIONS,
        effect::FUNCTIONS,
        notify::FUNCTIONS,
        uuid::FUNCTIONS,
        advisory_lock::FUNCTIONS.as_flattened(),
        advisory_lock::UNLOCK_ALL,
        trigram::FUNCTIONS,
        information::FUNCTIONS,
        definition::FUNCTIONS,
        size::FUNCTIONS,
        partitions::FUNCTIONS,
        tools::FUNCTIONS,
        properties::FUNCTIONS,
        enums::FUNCTIONS,
        hash::FUNCTIONS,
        privileges::FUNCTIONS,
        privileges::INQUIRIES.as_flattened(),
        of_values(operator::FUNCTIONS),
        of_values(padded::FUNCTIONS),
        search::FUNCTIONS,
        of_values(citext::FUNCTIONS),
        of_values(hstore::FUNCTIONS),
        of_values(unaccent::FUNCTIONS),
        cryptography::FUNCTIONS,
        of_values(range::FUNCTIONS),
        of_values(range::RELATIONS.as_flattened()),
        cryptography::openpgp::FUNCTIONS,
        of_values(armor::FUNCTIONS),
        of_values(normalization::FUNCTIONS),
        distance::FUNCTIONS,
        of_values(vector::functions::FUNCTIONS.as_flattened()),
        of_values(vector::functions::BIT_DISTANCES),
        of_values(ltree::functions::FUNCTIONS),
        of_values(geometry::functions::FUNCTIONS),
        of_values(geometry::functions::OF_SHAPES.as_flattened()),
        of_values(geometry::functions::OF_AREAS.as_flattened()),
        statistics::FUNCTIONS,
        log_position::FUNCTIONS,
        replication::FUNCTIONS,
        transaction_ids::FUNCTIONS,
        standard::FUNCTIONS,
        of_values(fuzzy_match::FUNCTIONS),
        of_values(cube::functions::FUNCTIONS),
        of_values(cube::earth::FUNCTIONS),
        large_objects::FUNCTIONS,
    ]
}

/// The functions with a name, in the order of [`lists`].
pub(crate) fn named(name: &str) -> &'static [&'static Function] {
    static BY_NAME: LazyLock<BTreeMap<&str, Vec<&Function>>> = LazyLock::new(|| {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for function in lists().into_iter().flatten() {
            by_name.entry(function.name).or_default().push(function);
        }
        by_name
    });
    BY_NAME.get(name).map_or(&[], Vec::as_slice)
}

/// Call it once for each list: the result lives as long as the process.
fn of_values(list: &[sql_types::functions::Function]) -> &'static [Function] {
    list.iter().map(|one| one.with_body(Body::OfValues(one.body))).collect::<Vec<_>>().leak()
}

/// Finds the function that a call means, and the types that its arguments have to get.
pub(crate) fn resolve(
    name: &str,
    types: &[DataType],
) -> Result<(&'static Function, Signature), Error> {
    let candidates = named(name).iter().copied().filter(|function| function.takes(types.len()));
    let best = candidates
        .filter_map(|function| Some((fitness(function, types)?, function)))
        .reduce(|best, next| if next.0 > best.0 { next } else { best });
    let Some((_, function)) = best else {
        let types = types.iter().map(|kind| display_name(DataType::plain(kind.oid)));
        return Err(no_function(name, types));
    };
    Ok((function, signature(function, types)))
}

pub(crate) fn no_function(name: &str, types: impl Iterator<Item = String>) -> Error {
    let message = format!("function {name}({}) does not exist", Vec::from_iter(types).join(", "));
    Error::new(state::UNDEFINED_FUNCTION, message).hint(
        "No function matches the given name and argument types. You might need to add explicit \
         type casts.",
    )
}

/// Whether an operator takes two values of this type. A literal beside one is such a value then.
pub(crate) fn takes_two(symbol: &str, known: DataType) -> bool {
    resolve(symbol, &[known, known]).is_ok_and(|(function, _)| {
        function.arguments.iter().all(|&argument| {
            argument == known.oid || matches!(argument, oid::ANYRANGE | oid::ANYMULTIRANGE)
        })
    })
}

/// The type that an operator gives a literal behind a value of this type.
pub(crate) fn literal_beside(symbol: &str, known: DataType) -> DataType {
    if takes_two(symbol, known) {
        return known;
    }
    match resolve(symbol, &[known, DataType::UNKNOWN]) {
        Ok((_, signature)) if signature.arguments[1].oid != oid::UNKNOWN => signature.arguments[1],
        _ => known,
    }
}

/// As [`literal_beside`], in front of the value.
pub(crate) fn literal_before(symbol: &str, known: DataType) -> DataType {
    if takes_two(symbol, known) {
        return known;
    }
    match resolve(symbol, &[DataType::UNKNOWN, known]) {
        Ok((_, signature)) if signature.arguments[0].oid != oid::UNKNOWN => signature.arguments[0],
        _ => known,
    }
}

/// The type that an array, range or multirange consists of, if the function takes any of those.
fn settled_element(wanted: u32, given: u32) -> Option<u32> {
    match wanted {
        oid::ANYARRAY => element_of(given),
        oid::ANYRANGE => bound_type(given),
        oid::ANYMULTIRANGE => range_of(given).and_then(bound_type),
        _ => None,
    }
}

/// How well a function fits: exact types first, then preferred ones. `None` if it does not.
fn fitness(function: &Function, types: &[DataType]) -> Option<(usize, usize)> {
    let (mut exact, mut preferred) = (0, 0);
    let positions =
        || types.iter().enumerate().map(|(at, given)| (function.argument(at), given.oid));
    // The element type that an array or range among the arguments settles.
    let element = positions().find_map(|(wanted, given)| settled_element(wanted?, given));
    for (wanted, given) in positions() {
        let given = DataType::plain(given);
        let fits = match wanted? {
            oid::ANY => true,
            oid::ANYELEMENT => {
                exact += usize::from(element == Some(given.oid));
                element.is_none_or(|element| {
                    strictness(given.oid, element) == Some(Strictness::Implicit)
                })
            }
            oid::ANYARRAY => {
                exact += usize::from(element_of(given.oid).is_some());
                element_of(given.oid).is_some() || given.oid == oid::UNKNOWN
            }
            oid::ANYRANGE | oid::ANYMULTIRANGE => {
                let settled = settled_element(wanted?, given.oid);
                exact += usize::from(settled.is_some());
                given.oid == oid::UNKNOWN || (settled.is_some() && settled == element)
            }
            wanted => {
                exact += usize::from(wanted == given.oid);
                let is_preferred = builtin(wanted).is_some_and(|kind| kind.preferred);
                // A literal of unknown type is a text first.
                let text = given.oid == oid::UNKNOWN && category(wanted) == 'S';
                preferred += usize::from(is_preferred) + 2 * usize::from(text);
                strictness(given.oid, wanted) == Some(Strictness::Implicit)
            }
        };
        if !fits {
            return None;
        }
    }
    Some((exact, preferred))
}

/// The fields of the record that a function returns.
pub(crate) fn record_fields(
    name: &str,
    signature: &Signature,
) -> Option<std::sync::Arc<[(String, DataType)]>> {
    set::record_fields(name, signature).or_else(|| tools::record_fields(name))
}

/// Replaces the types that a function leaves open by those of the call.
fn signature(function: &Function, types: &[DataType]) -> Signature {
    let (mut element, mut arguments) = (None, Vec::new());
    for (position, given) in types.iter().enumerate() {
        let wanted = function.argument(position).unwrap_or(oid::ANY);
        let found = match wanted {
            oid::ANYELEMENT if given.oid != oid::UNKNOWN => Some(given.oid),
            wanted => settled_element(wanted, given.oid),
        };
        // A number beside a range over larger ones becomes one of those.
        let settles = wanted != oid::ANYELEMENT;
        element = if settles { found.or(element) } else { element.or(found) };
    }
    let element = element.unwrap_or(oid::TEXT);
    // Several range types can have the same bounds.
    let range = || {
        let mut given = types.iter().map(|given| range_of(given.oid).unwrap_or(given.oid));
        let given = given.find(|kind| bound_type(*kind) == Some(element));
        given.or(range_over(element)).unwrap_or(oid::NUMRANGE)
    };
    let open = |wanted: u32, given: DataType| match wanted {
        oid::ANY => given,
        oid::ANYELEMENT => DataType::plain(element),
        oid::ANYARRAY => DataType::plain(array_of(element).unwrap_or(oid::ANYARRAY)),
        oid::ANYRANGE => DataType::plain(range()),
        oid::ANYMULTIRANGE => DataType::plain(multirange_of(range()).unwrap_or(oid::NUMMULTIRANGE)),
        // A row that is NULL has only its type to tell its fields.
        oid::RECORD if function.name == "hstore" && relation_of_rows(given.oid).is_some() => given,
        wanted if wanted == given.oid => given,
        wanted => DataType::plain(wanted),
    };
    for (position, given) in types.iter().enumerate() {
        // An index over the call serves it in any collation.
        let given = DataType::new(given.oid, given.modifier);
        arguments.push(open(function.argument(position).unwrap_or(oid::ANY), given));
    }
    let result = open(function.result, DataType::plain(function.result));
    Signature { arguments, result: DataType::plain(result.oid), spreads: false }
}

#[cfg(test)]
pub(crate) fn all() -> impl Iterator<Item = &'static Function> {
    lists().into_iter().flatten()
}
