//! Functions and procedures: CREATE, ALTER and DROP.

mod aggregates;
pub(super) mod overloads;

use std::sync::Arc;

use sql_syntax::definition::{
    BodyForm, CreateRoutine, NewParameter, ParameterMode, RoutineChange, RoutineKind,
    RoutineOption, SettingChange, Signature,
};
use sql_syntax::tree::TypeName;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, display_name, element_of, oid};

use super::{drops, skipping, target};
use crate::access::{Access, Privileges};
use crate::bind::definitions::{CALLEES_LEVEL, Site, stored_body, stored_expression};
use crate::bind::{Binder, is_open};
use crate::catalog::routine::{Language, Mode, StandardBody, Volatility};
use crate::catalog::{Catalog, Parameter, Routine, TEMPORARY_SCHEMA, stored_text, temporary};
use crate::context::Context;
use crate::names::{self, folded};
use crate::outcome::{Result, refuse};
use crate::plpgsql;

/// Numbers of functions that only one session knows.
const FIRST_TEMPORARY: u32 = 0x7000_0000;

/// The feature level from which a function's descriptor names domains, not only their base types.
const DOMAINS_LEVEL: u32 = 6;

pub(super) fn create(context: &mut Context, create: &CreateRoutine) -> Result<()> {
    let mut routine = described(context, create)?;
    if let Some(options) = &create.aggregate {
        aggregates::complete(context, &mut routine, options)?;
    }
    let (schema, name) = names::qualified(&create.name)?;
    routine.name = name;
    if schema.as_deref() == Some(TEMPORARY_SCHEMA) {
        return create_temporary(context, routine, create.replaces);
    }
    context.change_catalog(|context, catalog| {
        (routine.schema, _) = target(catalog, context, &create.name)?;
        let has_domains = context.transaction()?.feature_level() >= super::DOMAIN_TYPES_LEVEL;
        let is_same = |known: &&Arc<Routine>| {
            // A function without an owner is so old that it has not kept its domains.
            let by_base = !has_domains || known.access.owner.is_none();
            (known.schema, &known.name) == (routine.schema, &routine.name)
                && (is_same(known, &routine)
                    || (by_base && known.base_input_types() == routine.base_input_types()))
        };
        let known = catalog.routines.values().find(is_same);
        match known {
            Some(known) => {
                replace(known, &mut routine, create.replaces)?;
                context.require_on_schema(Privileges::CREATE, known.schema)?;
                context.require_owner(known.securable())?;
                routine.access.clone_from(&known.access);
                routine.comment.clone_from(&known.comment);
            }
            None => routine.oid = catalog.take_oid(),
        }
        let is_overload = !catalog.routines.contains_key(&routine.oid)
            && context.transaction()?.feature_level() < CALLEES_LEVEL;
        catalog.routines.insert(routine.oid, Arc::new(routine.clone()));
        // It may call itself.
        let known = std::mem::replace(&mut context.known_catalog, Arc::new(catalog.clone()));
        let mut checked = bind_body(context, &mut routine, create.body_form)
            .and_then(|()| check(context, &routine));
        if is_overload && checked.is_ok() {
            checked = overloads::refuse_if_called(context, catalog, &routine);
        }
        context.known_catalog = known;
        catalog.routines.insert(routine.oid, Arc::new(routine));
        checked
    })
}

/// Fixes what the names in a body in standard SQL mean. Where PostgreSQL would reject it, it stays
/// a string, as in earlier releases.
fn bind_body(context: &mut Context, routine: &mut Routine, form: BodyForm) -> Result<()> {
    if form == BodyForm::String || routine.is_open() {
        return Ok(());
    }
    let Some(statements) = stored_text::statements(&routine.body)? else { return Ok(()) };
    let (text, relations) = stored_body(context, routine, statements)?;
    routine.body = stored_text::without_callees(&text).to_owned();
    if context.transaction()?.feature_level() >= CALLEES_LEVEL
        && !relations.into_iter().any(temporary::is_number)
    {
        routine.standard_body = Some(StandardBody { text, is_return: form == BodyForm::Return });
    }
    Ok(())
}

fn check(context: &mut Context, routine: &Routine) -> Result<()> {
    match context.settings.get("check_function_bodies") {
        Some("off") => Ok(()),
        // Only a call tells the types.
        _ if routine.is_open() || routine.aggregation.is_some() => Ok(()),
        _ => context.describing(|context| plpgsql::check(context, routine)),
    }
}

fn is_same(known: &Routine, routine: &Routine) -> bool {
    known.input_types() == routine.input_types()
}

/// Checks that a function can take the place of another.
fn replace(known: &Routine, routine: &mut Routine, replaces: bool) -> Result<()> {
    if !replaces {
        let message =
            format!("function \"{}\" already exists with same argument types", routine.name);
        return refuse(state::DUPLICATE_FUNCTION, message);
    }
    if known.is_procedure != routine.is_procedure
        || known.aggregation.is_some() != routine.aggregation.is_some()
    {
        return refuse(state::WRONG_OBJECT_TYPE, "cannot change routine kind");
    }
    if let Some(message) = change_for_callers(known, routine) {
        return Err(Error::new(state::INVALID_FUNCTION_DEFINITION, message)
            .hint(format!("Use DROP FUNCTION {} first.", known.name))
            .into());
    }
    routine.oid = known.oid;
    Ok(())
}

/// What would give a stored call another meaning, or leave it without a function.
fn change_for_callers(known: &Routine, routine: &Routine) -> Option<String> {
    // A single output is the result, whatever its name.
    let outputs = |routine: &Routine| {
        let all = routine.outputs().map(|one| (one.name.clone(), one.data_type.oid));
        Some(Vec::from_iter(all)).filter(|all| all.len() > 1 || routine.is_procedure)
    };
    if known.result.oid != routine.result.oid
        || known.returns_set != routine.returns_set
        || outputs(known) != outputs(routine)
    {
        return Some("cannot change return type of existing function".to_owned());
    }
    known.inputs().zip(routine.inputs()).find_map(|(old, new)| {
        if !old.name.is_empty() && old.name != new.name {
            Some(format!("cannot change name of input parameter \"{}\"", old.name))
        } else if old.default.is_some() && new.default.is_none() {
            Some("cannot remove parameter defaults from existing function".to_owned())
        } else {
            let message = "cannot change whether a parameter is variadic";
            (old.is_variadic != new.is_variadic).then(|| message.to_owned())
        }
    })
}

fn create_temporary(context: &mut Context, mut routine: Routine, replaces: bool) -> Result<()> {
    context.require_on_database(Privileges::TEMPORARY)?;
    routine.access = Access::owned_by(&context.principal()?.name);
    let mut all = (*context.temporary).clone();
    let known = all.iter().position(|known| known.name == routine.name && is_same(known, &routine));
    if let Some(place) = known {
        if !replaces {
            let message =
                format!("function \"{}\" already exists with same argument types", routine.name);
            return refuse(state::DUPLICATE_FUNCTION, message);
        }
        all.remove(place);
    }
    // What was compiled for another one must not be found.
    let last = all.iter().map(|known| known.oid).max().unwrap_or(FIRST_TEMPORARY);
    routine.oid = last.max(context.last_temporary) + 1;
    context.last_temporary = routine.oid;
    let routine = Arc::new(routine);
    all.push(routine.clone());
    let before = std::mem::replace(&mut context.temporary, Arc::new(all));
    let checked = check(context, &routine);
    if checked.is_err() {
        context.temporary = before;
    }
    checked
}

/// The type that a name stands for, and its domain if that can be stored.
fn declared_type(context: &mut Context, name: &TypeName) -> Result<(DataType, Option<u32>)> {
    let (data_type, domain) = Binder::new(context, Vec::new()).type_with_domain(name)?;
    if matches!(data_type.oid, oid::ANYCOMPATIBLE | oid::ANYCOMPATIBLEARRAY | oid::PG_LSN) {
        super::require_level_7(context, &format!("the type {}", display_name(data_type)))?;
    }
    if matches!(data_type.oid, oid::PG_SNAPSHOT | oid::TXID_SNAPSHOT) {
        super::require_level_8(context, &format!("the type {}", display_name(data_type)))?;
    }
    super::require_stored(context, domain)?;
    let is_stored = domain.is_some() && context.transaction()?.feature_level() >= DOMAINS_LEVEL;
    Ok((data_type, domain.filter(|_| is_stored)))
}

fn parameter(context: &mut Context, parameter: &NewParameter) -> Result<Parameter> {
    let (data_type, domain) = declared_type(context, &parameter.data_type)?;
    let is_variadic = parameter.mode == ParameterMode::Variadic;
    if is_variadic && element_of(data_type.oid).is_none() && !is_open(data_type.oid) {
        let message = "VARIADIC parameter must be an array";
        return refuse(state::INVALID_FUNCTION_DEFINITION, message);
    }
    refuse_open_type(data_type)?;
    let default = match &parameter.default {
        None => None,
        Some(value) => {
            let mut binder = Binder::of_kept(context);
            let typed = binder.in_scope(Vec::new(), |binder| binder.expression(value))?;
            binder.coerce(typed, data_type, sql_types::value::cast::Strictness::Assignment)?;
            Some(stored_expression(context, Site::Default(data_type), value)?)
        }
    };
    let name = parameter.name.as_ref().map(folded).unwrap_or_default();
    // The length of a varchar does not belong to it.
    let data_type = DataType::plain(data_type.oid);
    let mode = match parameter.mode {
        ParameterMode::In | ParameterMode::Variadic => Mode::In,
        ParameterMode::Out => Mode::Out,
        ParameterMode::InOut => Mode::InOut,
        ParameterMode::Table => Mode::Table,
    };
    Ok(Parameter { name, mode, data_type, domain, default, is_variadic })
}

fn refuse_open_type(data_type: DataType) -> Result<()> {
    if data_type.oid == oid::ANY {
        let what = format!("The type {} in a function", display_name(data_type));
        return Err(Error::unsupported(what).into());
    }
    Ok(())
}

fn language(create: &CreateRoutine) -> Result<Language> {
    Ok(match create.language.as_deref() {
        Some("sql") => Language::Sql,
        Some("plpgsql") => Language::PlPgSql,
        Some(other @ ("c" | "internal")) => {
            return Err(Error::unsupported(format!("The language {other}")).into());
        }
        Some(other) => {
            let message = format!("language \"{other}\" does not exist");
            return refuse(state::UNDEFINED_OBJECT, message);
        }
        None if create.body.is_none() => Language::Sql,
        None => return refuse(state::INVALID_FUNCTION_DEFINITION, "no language specified"),
    })
}

/// The function without its place in the catalog.
fn described(context: &mut Context, create: &CreateRoutine) -> Result<Routine> {
    let language = language(create)?;
    let Some(body) = create.body.clone().or(create.aggregate.as_ref().map(|_| String::new()))
    else {
        return refuse(state::INVALID_FUNCTION_DEFINITION, "no function body specified");
    };
    let parameters = create.parameters.iter().map(|one| parameter(context, one));
    let parameters = parameters.collect::<Result<Vec<Parameter>>>()?;
    check_parameters(&parameters)?;
    let returns = create.returns.as_ref().or(create.aggregate.as_ref().map(|it| &it.state));
    let returns = returns.map(|kind| declared_type(context, kind));
    let (returns, domain) = returns.transpose()?.unzip();
    let result = result(&parameters, returns, create.is_procedure)?;
    let only_output = parameters.iter().find(|one| one.mode.is_output());
    let only_output = only_output.filter(|_| result.oid != oid::RECORD);
    let domain = only_output.map_or(domain.flatten(), |output| output.domain);
    refuse_open_type(result)?;
    if is_open(result.oid) && !parameters.iter().any(|one| is_open(one.data_type.oid)) {
        let name = display_name(result);
        let detail = format!(
            "A result of type {name} requires at least one input of type anyelement, anyarray, \
             anynonarray, anyenum, anyrange, or anymultirange."
        );
        let error =
            Error::new(state::INVALID_FUNCTION_DEFINITION, "cannot determine result data type");
        return Err(error.detail(detail).into());
    }
    if result.oid == oid::TRIGGER && language == Language::Sql {
        let message = "SQL functions cannot return type trigger";
        return refuse(state::INVALID_FUNCTION_DEFINITION, message);
    }
    let mut routine = Routine {
        oid: 0,
        schema: 0,
        name: names::parts(&create.name).pop().unwrap_or_default(),
        is_procedure: create.is_procedure,
        aggregation: None,
        parameters,
        result,
        domain,
        returns_set: create.returns_set,
        language,
        body,
        standard_body: None,
        volatility: Volatility::Volatile,
        strict: false,
        security_definer: false,
        runs_as_owner: false,
        access: Access::default(),
        leakproof: false,
        parallel: 'u',
        cost: None,
        rows: None,
        settings: Vec::new(),
        owner: context.owner_of_new_code()?,
        settled_for: 0,
        collation: Default::default(),
        comment: None,
    };
    apply(context, &mut routine, &create.options)?;
    Ok(routine)
}

fn check_parameters(parameters: &[Parameter]) -> Result<()> {
    let mut has_default = false;
    for (place, parameter) in parameters.iter().enumerate() {
        let is_same = |other: &Parameter| {
            other.name == parameter.name && other.mode.is_input() == parameter.mode.is_input()
        };
        if !parameter.name.is_empty() && parameters[..place].iter().any(is_same) {
            let message = format!("parameter name \"{}\" used more than once", parameter.name);
            return refuse(state::INVALID_FUNCTION_DEFINITION, message);
        }
        if parameter.mode.is_input() {
            if has_default && parameter.default.is_none() {
                let message = "input parameters after one with a default value must also have \
                               defaults";
                return refuse(state::INVALID_FUNCTION_DEFINITION, message);
            }
            has_default |= parameter.default.is_some();
        }
    }
    Ok(())
}

fn result(
    parameters: &[Parameter],
    returns: Option<DataType>,
    is_procedure: bool,
) -> Result<DataType> {
    let outputs: Vec<&Parameter> = parameters.iter().filter(|one| one.mode.is_output()).collect();
    let made = match &outputs[..] {
        [] => None,
        [only] if !is_procedure => Some(only.data_type),
        _ => Some(DataType::plain(oid::RECORD)),
    };
    match (made, returns) {
        (Some(made), Some(returns)) if made.oid != returns.oid => {
            let message = format!(
                "function result type must be {} because of OUT parameters",
                display_name(DataType::plain(made.oid))
            );
            refuse(state::INVALID_FUNCTION_DEFINITION, message)
        }
        (Some(made), _) => Ok(made),
        (None, Some(returns)) => Ok(DataType::plain(returns.oid)),
        (None, None) if is_procedure => Ok(DataType::plain(oid::VOID)),
        (None, None) => {
            refuse(state::INVALID_FUNCTION_DEFINITION, "function result type must be specified")
        }
    }
}

fn apply(context: &mut Context, routine: &mut Routine, options: &[RoutineOption]) -> Result<()> {
    for option in options {
        match option {
            RoutineOption::Immutable => routine.volatility = Volatility::Immutable,
            RoutineOption::Stable => routine.volatility = Volatility::Stable,
            RoutineOption::Volatile => routine.volatility = Volatility::Volatile,
            RoutineOption::Strict(strict) => routine.strict = *strict,
            RoutineOption::SecurityDefiner(definer) => {
                routine.security_definer = *definer;
                routine.runs_as_owner = *definer && context.stores_access()?;
            }
            RoutineOption::Leakproof(leakproof) => routine.leakproof = *leakproof,
            RoutineOption::Parallel(letter) => routine.parallel = *letter,
            RoutineOption::Cost(cost) => routine.cost = Some(*cost),
            RoutineOption::Rows(rows) => routine.rows = Some(*rows),
            RoutineOption::Setting(change) => change_setting(context, routine, change)?,
        }
    }
    Ok(())
}

fn change_setting(
    context: &mut Context,
    routine: &mut Routine,
    change: &SettingChange,
) -> Result<()> {
    let (name, value) = match change {
        SettingChange::ResetAll => {
            routine.settings.clear();
            return Ok(());
        }
        SettingChange::Reset(name) => (name, None),
        SettingChange::Set { name, value } => (name, Some(value.clone())),
        SettingChange::FromCurrent(name) => {
            let Some(value) = context.settings.get(name) else {
                let message = format!("unrecognized configuration parameter \"{name}\"");
                return refuse(state::UNDEFINED_OBJECT, message);
            };
            (name, Some(value.to_owned()))
        }
    };
    routine.settings.retain(|(known, _)| known != name);
    if let Some(value) = value {
        // Finds mistakes now.
        context.settings.clone().set(name, &value)?;
        context.check_setting(name, &value)?;
        routine.settings.push((name.clone(), value));
    }
    Ok(())
}

/// The function that a signature names, which must be the only one.
pub(super) fn find(
    context: &mut Context,
    kind: RoutineKind,
    signature: &Signature,
) -> Result<Arc<Routine>> {
    let types = match &signature.types {
        None => None,
        Some(types) => {
            let types = types.iter().map(|kind| crate::bind::data_type(context, kind));
            Some(types.collect::<Result<Vec<DataType>>>()?)
        }
    };
    let (schema, name) = names::qualified(&signature.name)?;
    let mut found = context.routines(schema.as_deref(), &name)?;
    found.retain(|routine| match kind {
        RoutineKind::Function => !routine.is_procedure,
        RoutineKind::Procedure => routine.is_procedure,
        RoutineKind::Aggregate => routine.aggregation.is_some(),
        RoutineKind::Any => true,
    });
    let shown = names::parts(&signature.name).join(".");
    if let Some(types) = &types {
        let wanted: Vec<u32> = types.iter().map(|kind| kind.declared_oid()).collect();
        let bases: Vec<u32> = types.iter().map(|kind| kind.oid).collect();
        // Earlier releases did not tell a domain from its base type here.
        match found.iter().any(|routine| routine.input_types() == wanted) {
            true => found.retain(|routine| routine.input_types() == wanted),
            false => found.retain(|routine| routine.base_input_types() == bases),
        }
        found.truncate(1);
    }
    match (&found[..], types) {
        ([only], _) => Ok(only.clone()),
        ([], Some(types)) => {
            let (catalog, path) = (&context.known_catalog, &context.settings.search_path);
            let types = types
                .iter()
                .map(|kind| catalog.shown_type(kind.domain().map_or(*kind, DataType::plain), path));
            let types = types.collect::<Vec<_>>().join(", ");
            let message = format!("{} {shown}({types}) does not exist", kind.noun());
            refuse(state::UNDEFINED_FUNCTION, message)
        }
        ([], None) => {
            let message = format!("could not find a {} named \"{shown}\"", kind.noun());
            refuse(state::UNDEFINED_FUNCTION, message)
        }
        _ => {
            let message = format!("{} name \"{shown}\" is not unique", kind.noun());
            let hint =
                format!("Specify the argument list to select the {} unambiguously.", kind.noun());
            Err(Error::new(state::AMBIGUOUS_FUNCTION, message).hint(hint).into())
        }
    }
}

pub(super) fn drop(
    context: &mut Context,
    kind: RoutineKind,
    routines: &[Signature],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let mut dropped = Vec::new();
    for signature in routines {
        let routine = match find(context, kind, signature) {
            Ok(routine) => routine,
            Err(crate::outcome::Fail::Error(error)) if if_exists && is_missing(&error) => {
                let shown = names::parts(&signature.name).join(".");
                let message = match signature.types {
                    // Only here, PostgreSQL writes no blanks.
                    Some(_) => error.message.replace(", ", ","),
                    None => format!("{} {shown}() does not exist", kind.noun()),
                };
                skipping(context, state::SUCCESS, message + ", skipping");
                continue;
            }
            Err(fail) => return Err(fail),
        };
        super::access::require_drop(context, routine.securable())?;
        if context.is_temporary(&routine) {
            let mut all = (*context.temporary).clone();
            all.retain(|known| !Arc::ptr_eq(known, &routine));
            context.temporary = Arc::new(all);
            continue;
        }
        dropped.push(routine);
    }
    if dropped.is_empty() {
        return Ok(());
    }
    context.change_catalog(|context, catalog| {
        // They do not keep each other.
        dropped.iter().for_each(|routine| _ = catalog.routines.remove(&routine.oid));
        dropped.iter().try_for_each(|it| drops::drop_routine(context, catalog, it, cascade))
    })
}

fn is_missing(error: &Error) -> bool {
    let codes = [state::UNDEFINED_FUNCTION, state::UNDEFINED_OBJECT, state::INVALID_SCHEMA];
    codes.contains(&error.code)
}

pub(super) fn comment(
    context: &mut Context,
    kind: RoutineKind,
    signature: &Signature,
    comment: Option<String>,
) -> Result<()> {
    let mut routine = (*find(context, kind, signature)?).clone();
    context.require_owner(routine.securable())?;
    routine.comment = comment;
    context.change_catalog(|_, catalog| {
        catalog.routines.insert(routine.oid, Arc::new(routine));
        Ok(())
    })
}

pub(super) fn alter(
    context: &mut Context,
    kind: RoutineKind,
    signature: &Signature,
    change: &RoutineChange,
) -> Result<()> {
    let routine = find(context, kind, signature)?;
    context.require_owner(routine.securable())?;
    let mut after = (*routine).clone();
    if let RoutineChange::Options(options) = change {
        if routine.aggregation.is_some() {
            let message = format!("\"{}\" is an aggregate function", routine.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        apply(context, &mut after, options)?;
    }
    context.change_catalog(|_, catalog| {
        match change {
            RoutineChange::Options(_) => {}
            RoutineChange::Rename(name) => after.name = folded(name),
            RoutineChange::SetSchema(schema) => {
                let schema = folded(schema);
                let found = catalog.schema_named(&schema);
                after.schema = found.ok_or_else(|| Catalog::schema_missing(&schema))?;
            }
        }
        let is_taken = |other: &Arc<Routine>| {
            other.oid != after.oid
                && other.schema == after.schema
                && other.name == after.name
                && is_same(other, &after)
        };
        if catalog.routines.values().any(is_taken) {
            let message = format!(
                "function {} already exists in schema \"{}\"",
                catalog.shown_routine(&after, &[]),
                catalog.schema_name(after.schema)
            );
            return refuse(state::DUPLICATE_FUNCTION, message);
        }
        catalog.routines.insert(after.oid, Arc::new(after));
        Ok(())
    })
}
