//! pg_proc, pg_aggregate and pg_trigger.

use sql_types::value::data_type::{element_of, oid};
use sql_types::value::datum::Datum;

use super::{OWNER, Table, int, letter, list, number, vector};
use crate::bind::builtins;
use crate::catalog::declarations::{Home, Procedure};
use crate::catalog::routine::{Language, Mode, TriggerEvent, Volatility};
use crate::catalog::stored_text::without_callees;
use crate::catalog::{Catalog, Routine};
use crate::functions::find_aggregate;

/// The number of the language of functions that are part of the server.
const INTERNAL: u32 = 12;
/// The same for those of extensions.
const COMPILED: u32 = 13;

/// The number of a language in `pg_language`.
fn language(routine: &Routine) -> u32 {
    match routine.language {
        _ if routine.aggregation.is_some() => INTERNAL,
        Language::Sql => 14,
        Language::PlPgSql => 13_563,
    }
}

fn volatility(routine: &Routine) -> char {
    match routine.volatility {
        Volatility::Immutable => 'i',
        Volatility::Stable => 's',
        Volatility::Volatile => 'v',
    }
}

fn kind(routine: &Routine) -> char {
    match routine.aggregation {
        Some(_) => 'a',
        None if routine.is_procedure => 'p',
        None => 'f',
    }
}

pub(super) fn aggregates(catalog: &Catalog, table: &mut Table) {
    let builtin = builtins::procedures().filter(|procedure| procedure.kind == 'a');
    for aggregate in builtin.filter(|aggregate| aggregate.home.schema(catalog).is_some()) {
        builtin_aggregate(aggregate, table);
    }
    for routine in catalog.routines.values() {
        let Some(aggregation) = &routine.aggregation else { continue };
        table.add(&[
            ("aggfnoid", number(routine.oid)),
            ("aggkind", letter('n')),
            ("aggtransfn", number(aggregation.transition)),
            ("aggfinalfn", number(aggregation.finish.unwrap_or(0))),
            ("aggfinalmodify", letter('r')),
            ("aggmfinalmodify", letter('r')),
            ("aggtranstype", number(aggregation.state.oid)),
            ("agginitval", super::optional(aggregation.initial.as_ref())),
        ]);
    }
}

/// It has no support functions, since the executor computes it as a whole.
fn builtin_aggregate(procedure: &Procedure, table: &mut Table) {
    let count = procedure.arguments.len();
    let aggregate = find_aggregate(procedure.name, count);
    let (kind, direct) = match aggregate.map(|aggregate| aggregate.picked_argument()) {
        None => ('h', count),
        Some(Some(picked)) => ('o', picked),
        Some(None) => ('n', 0),
    };
    let symbol = aggregate.and_then(|aggregate| aggregate.extreme());
    let symbol = symbol.map(|order| if order.is_lt() { "<" } else { ">" });
    let order = builtins::operators().iter().find(|operator| {
        Some(operator.symbol) == symbol && [operator.left, operator.right] == [procedure.result; 2]
    });
    table.add(&[
        ("aggfnoid", number(procedure.oid)),
        ("aggkind", letter(kind)),
        ("aggnumdirectargs", int(direct)),
        ("aggfinalmodify", letter('r')),
        ("aggmfinalmodify", letter('r')),
        ("aggsortop", number(order.map_or(0, |operator| operator.oid))),
    ]);
}

pub(super) fn procedures(catalog: &Catalog, table: &mut Table) {
    for builtin in builtins::procedures() {
        if table.wanted.has_object(builtin.oid, builtin.name)
            && let Some(routine) = builtin.described(catalog)
        {
            let is_compiled = matches!(builtin.home, Home::Extension(_)) && builtin.kind == 'f';
            procedure(&routine, builtin.kind, if is_compiled { COMPILED } else { INTERNAL }, table);
        }
    }
    for routine in catalog.routines.values() {
        if table.wanted.has_object(routine.oid, &routine.name) {
            procedure(routine, kind(routine), language(routine), table);
        }
    }
}

fn procedure(routine: &Routine, kind: char, language: u32, table: &mut Table) {
    let all = &routine.parameters;
    let types = || all.iter().map(|one| i64::from(one.declared_type().declared_oid()));
    let modes = all.iter().map(|one| {
        letter(match one.mode {
            Mode::In if one.is_variadic => 'v',
            Mode::In => 'i',
            Mode::Out => 'o',
            Mode::InOut => 'b',
            Mode::Table => 't',
        })
    });
    let has_outputs = routine.outputs().next().is_some() || routine.is_variadic();
    let further = routine.inputs().last().filter(|last| last.is_variadic);
    let further = further.map_or(0, |last| match last.data_type.oid {
        oid::ANY => oid::ANY,
        oid::ANYARRAY => oid::ANYELEMENT,
        oid::ANYCOMPATIBLEARRAY => oid::ANYCOMPATIBLE,
        array => element_of(array).unwrap_or(0),
    });
    let has_names = all.iter().any(|one| !one.name.is_empty());
    let names = Datum::array(oid::TEXT, all.iter().map(|one| Datum::text(&one.name)).collect());
    let settings = routine.settings.iter().map(|(name, value)| match (&**name, &**value) {
        // `pg_dump` reads this one as a list of names.
        ("search_path", "") => format!("{name}=\"\""),
        _ => format!("{name}={value}"),
    });
    let settings = Datum::array(oid::TEXT, settings.map(Datum::text).collect());
    let optional = |value: Datum, is_there: bool| if is_there { value } else { Datum::Null };
    let rows = routine.rows.unwrap_or(if routine.returns_set { 1000.0 } else { 0.0 });
    let inputs = routine.input_types();
    let defaults = all.iter().filter_map(|one| one.default.as_deref().map(without_callees));
    let defaults: Vec<&str> = defaults.collect();
    let standard_body = routine.standard_body.as_ref().map(|body| without_callees(&body.text));
    table.add(&[
        ("oid", number(routine.oid)),
        ("proname", Datum::text(&routine.name)),
        ("pronamespace", number(routine.schema)),
        ("proowner", number(OWNER)),
        ("prolang", number(language)),
        ("procost", Datum::Float(routine.cost.unwrap_or(100.0))),
        ("prorows", Datum::Float(rows)),
        ("provariadic", number(further)),
        ("prokind", letter(kind)),
        ("prosecdef", Datum::Bool(routine.security_definer)),
        ("proleakproof", Datum::Bool(routine.leakproof)),
        ("proisstrict", Datum::Bool(routine.strict)),
        ("proretset", Datum::Bool(routine.returns_set)),
        ("provolatile", letter(volatility(routine))),
        ("proparallel", letter(routine.parallel)),
        ("pronargs", int(inputs.len())),
        ("pronargdefaults", int(defaults.len())),
        ("prorettype", number(routine.domain.unwrap_or(routine.result.oid))),
        ("proargtypes", vector(oid::OID, inputs.into_iter().map(i64::from))),
        ("proallargtypes", optional(list(oid::OID, types()), has_outputs)),
        ("proargmodes", optional(Datum::array(oid::CHAR, modes.collect()), has_outputs)),
        ("proargnames", optional(names, has_names)),
        ("proargdefaults", optional(Datum::text(defaults.join(", ")), !defaults.is_empty())),
        ("prosrc", Datum::text(if standard_body.is_some() { "" } else { &routine.body })),
        ("prosqlbody", standard_body.map_or(Datum::Null, Datum::text)),
        ("proconfig", optional(settings, !routine.settings.is_empty())),
    ]);
}

pub(super) fn triggers(catalog: &Catalog, table: &mut Table) {
    for relation in table.wanted.relations(catalog) {
        for trigger in &relation.triggers {
            let event = |event, bit| if trigger.events.contains(&event) { bit } else { 0 };
            let kind = i64::from(trigger.per_row)
                + 2 * i64::from(trigger.is_before && !trigger.is_instead)
                + 64 * i64::from(trigger.is_instead)
                + event(TriggerEvent::Insert, 4)
                + event(TriggerEvent::Delete, 8)
                + event(TriggerEvent::Update, 16)
                + event(TriggerEvent::Truncate, 32);
            let columns =
                trigger.columns.iter().map(|column| i64::try_from(column + 1).unwrap_or(0));
            let constraint = trigger.constraint;
            let deferral = constraint.map(|one| one.deferral).unwrap_or_default();
            let arguments = trigger.arguments.iter().flat_map(|one| one.bytes().chain([0]));
            table.add(&[
                ("oid", number(trigger.oid)),
                ("tgrelid", number(relation.oid)),
                ("tgname", Datum::text(&trigger.name)),
                ("tgfoid", number(trigger.function)),
                ("tgtype", Datum::Int(kind)),
                ("tgenabled", letter(if trigger.disabled { 'D' } else { 'O' })),
                ("tgconstraint", number(constraint.map_or(0, |one| one.oid))),
                ("tgconstrrelid", number(constraint.and_then(|one| one.referenced).unwrap_or(0))),
                ("tgdeferrable", Datum::Bool(deferral.deferrable)),
                ("tginitdeferred", Datum::Bool(deferral.deferred)),
                ("tgnargs", int(trigger.arguments.len())),
                ("tgattr", vector(oid::INT2, columns)),
                ("tgargs", Datum::Bytes(arguments.collect::<Vec<u8>>().into())),
                ("tgqual", super::optional(trigger.condition.as_ref())),
                ("tgoldtable", super::optional(trigger.old_table.as_ref())),
                ("tgnewtable", super::optional(trigger.new_table.as_ref())),
            ]);
        }
    }
}
