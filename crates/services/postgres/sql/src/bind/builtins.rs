//! Built-ins: the functions, operators and casts that the binder accepts, under PostgreSQL's
//! numbers. The system tables and `regproc` know no others.
//!
//! Each of PostgreSQL's declarations is put to the binder's own tables, with ordinary types in
//! place of polymorphic ones. A declaration that does not resolve is left out. One that resolves
//! gets its result type, strictness and volatility from the function that a call would run.
//!
//! The function behind an operator, such as `int4pl`, exists if its operator does, and a call of it
//! is bound as that operator (`function_call::by_declaration`).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_types::geometry::is_geometric;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{
    DataType, ENUM_FUNCTIONS, array_of, builtins, category, element_of, oid,
};

use super::Binder;
use super::aggregation::hypothetical;
use super::expression::prefix_function;
use super::function_call::RANKING;
use super::operator::{comparison_named, has_order, without_negation};
use super::program_call::takes_record_of_json;
use crate::catalog::declarations::{CASTS, Cast, OPERATORS, Operator, PROCEDURES, Procedure};
use crate::catalog::{Volatility, extensions, system};
use crate::functions::{self, Function};

/// A function, and what a call of it does.
pub(crate) struct Builtin {
    pub(crate) procedure: Procedure,
    pub(super) meaning: Meaning,
}

#[derive(Clone, Copy)]
pub(super) enum Meaning {
    /// The binder finds it by its own name.
    Named,
    Operator(&'static str),
    /// Turns its only argument into the type of its result.
    Cast,
    /// Reads or writes the text form of a type, or writes the binary form.
    Input,
    Output,
    Send,
    /// Other rows of the catalogs name it, but no expression can call it.
    Support,
}

/// A cast, and where it happens without being written.
pub(crate) struct BuiltinCast {
    pub(crate) oid: u32,
    pub(crate) cast: Cast,
    pub(crate) strictness: Strictness,
}

/// Casts have no fixed numbers. `pg_dump` takes those below the first of users for built-in ones.
const FIRST_CAST: u32 = 10_000;

/// The binder has code of its own for each of these.
const SPECIAL: [&str; 4] = [
    "pg_collation_for",
    "suppress_redundant_updates_trigger",
    "tsvector_update_trigger",
    "tsvector_update_trigger_column",
];

static FUNCTIONS: LazyLock<Vec<Builtin>> = LazyLock::new(|| {
    let indirect = indirect_meanings();
    let chosen = PROCEDURES.iter().filter_map(|declared| {
        let by_name = || Some((resolved(declared)?, Meaning::Named));
        let by_use = || Some((declared.clone(), *indirect.get(&declared.oid)?));
        let as_support = || declared.is_support.then(|| (declared.clone(), Meaning::Support));
        let (procedure, meaning) = by_name().or_else(by_use).or_else(as_support)?;
        Some(Builtin { procedure, meaning })
    });
    chosen.collect()
});

/// Sorted by number, as are the operators.
pub(crate) fn procedures() -> impl Iterator<Item = &'static Procedure> {
    FUNCTIONS.iter().map(|builtin| &builtin.procedure)
}

pub(crate) fn procedure(oid: u32) -> Option<&'static Procedure> {
    let at = FUNCTIONS.binary_search_by_key(&oid, |builtin| builtin.procedure.oid).ok()?;
    Some(&FUNCTIONS[at].procedure)
}

pub(crate) fn named(name: &str) -> &'static [&'static Builtin] {
    static BY_NAME: LazyLock<BTreeMap<&str, Vec<&Builtin>>> = LazyLock::new(|| {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for builtin in &*FUNCTIONS {
            by_name.entry(builtin.procedure.name).or_default().push(builtin);
        }
        by_name
    });
    BY_NAME.get(name).map_or(&[], Vec::as_slice)
}

pub(crate) fn operators() -> &'static [Operator] {
    static CHOSEN: LazyLock<Vec<Operator>> = LazyLock::new(|| {
        let chosen = OPERATORS.iter().filter_map(|declared| {
            let result = as_declared(operator_result(declared)?, declared.result);
            Some(Operator { result, ..declared.clone() })
        });
        chosen.collect()
    });
    &CHOSEN
}

pub(crate) fn operator(oid: u32) -> Option<&'static Operator> {
    let at = operators().binary_search_by_key(&oid, |operator| operator.oid).ok()?;
    Some(&operators()[at])
}

/// As in PostgreSQL, without the casts of arrays, and those that any type has to and from text.
pub(crate) fn casts() -> &'static [BuiltinCast] {
    static CHOSEN: LazyLock<Vec<BuiltinCast>> = LazyLock::new(|| {
        let all = CASTS.iter().copied().chain(undeclared_casts()).zip(FIRST_CAST..);
        let chosen = all.filter_map(|(cast, oid)| {
            Some(BuiltinCast { oid, cast, strictness: strictness(cast.source, cast.target)? })
        });
        chosen.collect()
    });
    &CHOSEN
}

fn undeclared_casts() -> Vec<Cast> {
    let types = builtins().filter(|kind| kind.kind != 'p' && element_of(kind.oid).is_none());
    let types: Vec<u32> = types.map(|kind| kind.oid).collect();
    let is_string = |kind| matches!(category(kind), 'S' | 'Z');
    let needs_row = |&(source, target): &(u32, u32)| match strictness(source, target) {
        None => false,
        Some(Strictness::Assignment) if is_string(target) => false,
        Some(Strictness::Explicit) if is_string(source) => false,
        Some(_) => CASTS.iter().all(|cast| (cast.source, cast.target) != (source, target)),
    };
    let pairs = types.iter().flat_map(|source| types.iter().map(|target| (*source, *target)));
    let pairs = pairs.filter(|(source, target)| source != target).filter(needs_row);
    pairs.map(|(source, target)| Cast { source, target, function: 0, method: 'i' }).collect()
}

/// The functions that exist because a type, a cast or an operator does.
fn indirect_meanings() -> BTreeMap<u32, Meaning> {
    let mut meanings = BTreeMap::new();
    let is_unary = |function: u32| {
        crate::catalog::declarations::procedure(function).is_some_and(|it| it.arguments.len() == 1)
    };
    let types = builtins().map(|kind| (kind.functions, kind.kind != 'p'));
    for ([input, output, _, send, ..], has_values) in types.chain([(ENUM_FUNCTIONS, false)]) {
        let input = has_values.then_some((input, Meaning::Input));
        let all = [(output, Meaning::Output), (send, Meaning::Send)].into_iter().chain(input);
        meanings.extend(all.filter(|(function, _)| is_unary(*function)));
    }
    // These stand for a system relation in FROM, and nowhere else.
    let sources = PROCEDURES.iter().filter(|declared| {
        system::behind(declared.name).is_some() || declared.name == extensions::STATEMENTS
    });
    meanings.extend(sources.map(|declared| (declared.oid, Meaning::Support)));
    for BuiltinCast { cast, .. } in casts() {
        let meaning = if is_unary(cast.function) { Meaning::Cast } else { Meaning::Support };
        meanings.insert(cast.function, meaning);
    }
    for operator in operators() {
        meanings.entry(operator.function).or_insert(Meaning::Operator(operator.symbol));
    }
    meanings
}

/// The declaration with the properties of what a call by its name would run.
fn resolved(declared: &Procedure) -> Option<Procedure> {
    let name = declared.name;
    let types: Vec<DataType> = declared.call_types().into_iter().map(example).collect();
    let is_special = match declared.kind {
        'w' => RANKING.iter().any(|(known, _)| *known == name),
        'a' => hypothetical::NAMES.contains(&name),
        _ => SPECIAL.contains(&name) || takes_record_of_json(name),
    };
    if is_special {
        return Some(declared.clone());
    }
    if declared.kind == 'a' {
        let (_, result) = functions::find_aggregate(name, types.len())?.signature(&types).ok()?;
        return Some(Procedure {
            result: as_declared(result.oid, declared.result),
            ..declared.clone()
        });
    }
    let (function, signature) = functions::resolve(name, &types).ok()?;
    Some(Procedure {
        result: as_declared(signature.result.oid, declared.result),
        returns_set: function.returns_set,
        strict: function.is_strict(),
        volatility: volatility(function),
        ..declared.clone()
    })
}

fn volatility(function: &Function) -> Volatility {
    match () {
        () if function.is_immutable() => Volatility::Immutable,
        () if function.is_volatile() => Volatility::Volatile,
        () => Volatility::Stable,
    }
}

fn operator_result(declared: &Operator) -> Option<u32> {
    let result = |name, types: &[DataType]| {
        functions::resolve(name, types).ok().map(|(_, signature)| signature.result.oid)
    };
    let types = [declared.left, declared.right].map(example);
    let [left, right] = types.map(|kind| kind.oid);
    match declared.symbol {
        "+" if left == 0 => Some(right),
        symbol if left == 0 => result(prefix_function(symbol)?, &types[1..]),
        symbol if comparison_named(symbol).is_none() || is_geometric(left) => {
            result(without_negation(symbol).0, &types)
        }
        _ => {
            let are_numbers = (category(left) == 'N' || left == oid::XID) && category(right) == 'N';
            let compare = are_numbers || Binder::common_type(&types, "comparison").is_ok();
            (compare && types.iter().all(has_order)).then_some(oid::BOOL)
        }
    }
}

/// A type to try a declaration with.
fn example(kind: u32) -> DataType {
    DataType::plain(match kind {
        oid::ANY | oid::ANYELEMENT | oid::ANYNONARRAY | oid::ANYCOMPATIBLE => oid::INT4,
        oid::ANYARRAY | oid::ANYCOMPATIBLEARRAY => array_of(oid::INT4).unwrap_or(kind),
        oid::ANYRANGE => oid::INT4RANGE,
        oid::ANYMULTIRANGE => oid::INT4MULTIRANGE,
        oid::ANYENUM => oid::FIRST_USER,
        other => other,
    })
}

/// The polymorphic type in place of its example.
fn as_declared(found: u32, declared: u32) -> u32 {
    let is_open = category(declared) == 'P' && declared != oid::VOID && declared != oid::RECORD;
    if is_open || found == example(declared).oid { declared } else { found }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The binder uses these for syntax and in its views. They have no declaration, and neither has
    /// the form of a function that a later version of PostgreSQL has added.
    const UNDECLARED: &str = "_pg_truetypid _pg_truetypmod all_match any_matches current_date
        current_time greatest has_no_null has_only_nulls least localtime localtimestamp
        pg_create_logical_replication_slot record_of_json records_of_json sequence_state similar_to
        subscript with_part with_slice";

    #[test]
    fn every_function_of_the_binder_is_listed() {
        let is_listed = |function: &&Function| {
            let takes = |procedure: &Procedure| {
                let required = procedure.parameters.iter().filter(|it| it.mode.is_input());
                let required = required.filter(|input| input.default.is_none()).count();
                (required..=procedure.arguments.len()).any(|count| function.takes(count))
            };
            named(function.name).iter().any(|builtin| takes(&builtin.procedure))
                || operators().iter().any(|operator| operator.symbol == function.name)
        };
        let unlisted = functions::all().filter(|function| !is_listed(function));
        let names = unlisted.map(|function| function.name);
        let mut names: Vec<_> = names.filter(|name| !name.contains([' ', '.'])).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names, UNDECLARED.split_whitespace().collect::<Vec<_>>());
    }

    #[test]
    fn types_name_only_listed_functions() {
        for kind in builtins() {
            for function in kind.functions.into_iter().filter(|function| *function != 0) {
                assert!(procedure(function).is_some(), "{} names {function}", kind.name);
            }
        }
    }
}
