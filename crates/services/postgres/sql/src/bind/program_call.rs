//! Program calls: functions that users have written, found by name, arguments and their types.

use std::sync::Arc;

use sql_syntax::tree::{self as ast, Callee};
use sql_types::error::{Error, state};
use sql_types::functions::json_record;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, builtin, element_of, oid};
use sql_types::value::datum::Datum;
use sql_types::value::datum::padded::loses_length;

use super::open_types::as_open;
use super::overloads::{keep_best, takes};
use super::place::Place;
use super::{Binder, Typed, is_open};
use crate::catalog::declarations::{Home, PROCEDURES};
use crate::catalog::precedence::is_own_function;
use crate::catalog::routine::Volatility;
use crate::catalog::{Parameter, Routine};
use crate::functions::domain::{checked, has_domains};
use crate::functions::{self, Function};
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, OutputColumn, PlanKind, ProgramCall, Signature};

pub(super) const NO_COLUMNS: &str =
    "a column definition list is required for functions returning \"record\"";

/// Which argument belongs to each input of a function; `None` takes the default.
type Places = Vec<Option<usize>>;

impl Binder<'_> {
    /// Calls a stored function, if the name means one.
    pub(super) fn stored_call(&mut self, call: &ast::Call) -> Result<Option<Typed>> {
        if call.distinct || call.star {
            return Ok(None);
        }
        let Some(found) = self.routines_named(call, call.arguments.len())? else { return Ok(None) };
        let values = self.arguments_of(call)?;
        self.call_one_of(call, &found, values, false).map(Some)
    }

    /// Calls a stored function whose name a built-in one has, which does not take these values.
    pub(super) fn overload_of_builtin(
        &mut self,
        call: &ast::Call,
        values: Vec<Typed>,
        error: Error,
    ) -> Result<Typed> {
        let is_open = matches!(call.callee, Callee::ByName) && call.name.0.len() == 1;
        let found =
            if is_open { self.context.routines(None, call.name.last())? } else { Vec::new() };
        if found.is_empty() {
            return Err(error.into());
        }
        self.uses_catalog = true;
        self.call_one_of(call, &found, values, false)
    }

    /// Calls the stored function that fits these values better than the built-in ones of its name.
    /// A stored definition keeps the function that it has always called.
    pub(super) fn closer_than_builtin(
        &mut self,
        call: &ast::Call,
        values: &[Typed],
    ) -> Result<Option<Typed>> {
        let is_open = matches!(call.callee, Callee::ByName) && call.name.0.len() == 1;
        if !is_open || !self.reads_new_text() {
            return Ok(None);
        }
        let name = call.name.last();
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        // A call such as `pg_sleep(1)` must not wait for a snapshot.
        if !self.uses_catalog
            && (name.starts_with("pg_") || !can_lose(name, &types))
            && self.context.known_catalog.routines.values().all(|one| one.name != name)
        {
            return Ok(None);
        }
        self.uses_catalog = true;
        let routines = self.context.routines(None, name)?;
        let best = if routines.is_empty() { Vec::new() } else { overloads(&routines, &types) };
        if best.iter().all(Option::is_none) {
            return Ok(None);
        }
        // A stored expression is also typed as stored text, which means the built-in function.
        if best.contains(&None) || self.is_kept && self.views == 0 {
            let shown = self.shown(&call.name, &vec![None; types.len()], &types);
            let error =
                Error::new(state::AMBIGUOUS_FUNCTION, format!("function {shown} is not unique"));
            return Err(error.hint("Name the function with its schema.").into());
        }
        let found: Vec<_> = best.into_iter().flatten().map(|at| routines[at].clone()).collect();
        self.call_one_of(call, &found, values.to_vec(), false).map(Some)
    }

    fn arguments_of(&mut self, call: &ast::Call) -> Result<Vec<Typed>> {
        call.arguments.iter().map(|argument| self.expression(&argument.value)).collect()
    }

    /// The function that a stored call has recorded.
    pub(super) fn recorded_routine(&mut self, call: &ast::Call, oid: u32) -> Result<Arc<Routine>> {
        let missing = || {
            let message = format!("function {} does not exist", call.name.parts().join("."));
            Error::new(state::UNDEFINED_FUNCTION, message).into()
        };
        self.catalog()?.routines.get(&oid).cloned().ok_or_else(missing)
    }

    /// The stored functions that a call can mean. Without a schema, those that are part of the
    /// server come first.
    pub(super) fn routines_named(
        &mut self,
        call: &ast::Call,
        arguments: usize,
    ) -> Result<Option<Vec<Arc<Routine>>>> {
        let name = match call.callee {
            Callee::ByName => &call.name,
            Callee::Builtin => return Ok(None),
            Callee::Routine(oid) => return Ok(Some(vec![self.recorded_routine(call, oid)?])),
        };
        let schema = name.0.iter().nth_back(1).map(|schema| schema.value.as_str());
        let name = name.last();
        if matches!(schema, Some("pg_catalog" | functions::OWN_SCHEMA)) {
            return Ok(None);
        }
        if schema.is_none() && is_own_function(name, arguments) {
            return Ok(None);
        }
        let found = self.context.routines(schema, name)?;
        // What was found here may change.
        self.uses_catalog |= !found.is_empty();
        Ok((!found.is_empty()).then_some(found))
    }

    /// `jsonb_populate_record(record, json)` and `json_to_recordset(json) AS t(a int)`: both have a
    /// record that tells the fields. `None` for other functions.
    pub(super) fn record_of_json(&mut self, name: &str, values: &[Typed]) -> Result<Option<Typed>> {
        let rest = name.strip_prefix("jsonb_").or_else(|| name.strip_prefix("json_"));
        // A third argument of these two has no effect in PostgreSQL.
        let has_flag = name.starts_with("json_populate") && values.len() == 3;
        let values = if has_flag { &values[..2] } else { values };
        let (base, json, function) = match (rest, values) {
            (Some("populate_record"), [base, json]) => (Some(base), json, json_record::ONE),
            (Some("populate_recordset"), [base, json]) => (Some(base), json, json_record::SEVERAL),
            (Some("to_record"), [json]) => (None, json, json_record::ONE),
            (Some("to_recordset"), [json]) => (None, json, json_record::SEVERAL),
            _ => return Ok(None),
        };
        let fields = match base {
            Some(base) => self.fields_of(base)?,
            None => self.wanted_fields.clone(),
        };
        let Some(fields) = fields else {
            return match base {
                None => refuse(state::SYNTAX_ERROR, NO_COLUMNS),
                Some(_) => {
                    let message = format!("first argument of {name} must be a row type");
                    refuse(state::DATATYPE_MISMATCH, message)
                }
            };
        };
        let nothing = vec![Expr::Constant(Datum::Null); fields.len()];
        let mut record = Expr::Record { fields, values: nothing };
        let data_type = base.map_or(DataType::plain(oid::RECORD), |base| base.data_type);
        if let Some(base) = base {
            record = Expr::Coalesce(vec![base.expr.clone(), record]);
        }
        let kind = if name.starts_with("jsonb") { oid::JSONB } else { oid::JSON };
        let json = self.coerce(json.clone(), DataType::plain(kind), Strictness::Implicit)?;
        let values = vec![Typed::new(record, oid::RECORD), Typed::new(json, kind)];
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        let (function, mut signature) = functions::resolve(function, &types)?;
        signature.result = data_type;
        let mut typed = self.call_function(function, signature, values)?;
        if base.is_some() && has_domains(&*self.catalog()?, data_type.oid) {
            let call = match &mut typed.expr {
                Expr::Set(set) => &mut self.calls.sets[*set],
                call => call,
            };
            *call = checked(call.clone(), data_type.in_domain(None));
        }
        Ok(Some(typed))
    }

    /// CALL.
    pub(super) fn procedure(
        &mut self,
        function: &ast::Call,
    ) -> Result<(PlanKind, Option<Arc<[OutputColumn]>>)> {
        super::function_call::refuse_clauses_of_aggregates(function)?;
        let found = self.routines_named(function, usize::MAX)?.unwrap_or_default();
        let place = Place::Other("CALL arguments");
        let call = self.at(place, |binder| {
            binder.in_scope(Vec::new(), |binder| {
                let values = binder.arguments_of(function)?;
                binder.call_one_of(function, &found, values, true)
            })
        })?;
        let fields = self.fields_of(&call)?;
        let columns = fields.map(|fields| {
            fields.iter().map(|(name, kind)| OutputColumn::computed(name, *kind)).collect()
        });
        Ok((PlanKind::Call(call.expr), columns))
    }

    fn call_one_of(
        &mut self,
        call: &ast::Call,
        routines: &[Arc<Routine>],
        values: Vec<Typed>,
        is_call: bool,
    ) -> Result<Typed> {
        let ast::Call { name, arguments, .. } = call;
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        let names: Vec<Option<&str>> =
            arguments.iter().map(|argument| Some(&*argument.name.as_ref()?.value)).collect();
        let functions = routines.iter().filter(|routine| routine.aggregation.is_none());
        let mut fitting = functions.filter_map(|routine| {
            let (values, names) = match call.variadic {
                true => routine.is_variadic().then(|| (values.clone(), names.clone()))?,
                false => self.gathered(routine, &values, &names)?,
            };
            let mut types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
            let places = places(routine, &names)?;
            for (input, place) in routine.inputs().zip(&places) {
                // The row of a child fits, but not exactly.
                let inherits = |at: &usize| self.as_inherited_row(&values[*at], input.data_type);
                if let Some(place) = place.filter(|at| inherits(at).is_some()) {
                    types[place] = DataType::plain(oid::RECORD);
                }
            }
            Some((fitness(routine, &places, &types)?, routine, places, values))
        });
        let first = fitting.next();
        let best = first.map(|first| {
            fitting.fold(first, |best, next| if next.0 > best.0 { next } else { best })
        });
        if !is_call
            && let Some(found) = self.of_extension(call, &types, best.as_ref().map(|it| it.0))
        {
            return self.call_function(found.0, found.1, values);
        }
        if best.is_none() && matches!(call.callee, Callee::Routine(_)) && self.context.roles.defines
        {
            // The type of a column has changed, and its expressions find their functions again.
            let call = ast::Call { callee: Callee::ByName, ..call.clone() };
            let found = self.routines_named(&call, arguments.len())?.unwrap_or_default();
            return self.call_one_of(&call, &found, values, is_call);
        }
        let Some((_, routine, places, values)) = best else {
            return Err(self.no_routine(name, &names, &types, is_call).into());
        };
        if routine.is_procedure != is_call {
            let (is, other) = if is_call { ("not a", "function") } else { ("a", "procedure") };
            let message = format!("{} is {is} procedure", self.shown(name, &names, &types));
            let verb = if is_call { "SELECT" } else { "CALL" };
            return Err(Error::new(state::WRONG_OBJECT_TYPE, message)
                .hint(format!("To call a {other}, use {verb}."))
                .into());
        }
        if routine.is_trigger() {
            let message = "trigger functions can only be called as triggers";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        self.check_call(routine)?;
        if !self.context.is_temporary(routine) {
            self.note_call(name, routine.oid, arguments.len());
        }
        let given = places.iter().map(|place| place.map(|place| values[place].data_type));
        let routine = self.settled(routine, &given.collect::<Vec<_>>())?;
        let routine = self.in_collation_of(routine, &values)?;
        self.program_call(&routine, places, values)
    }

    fn no_routine(
        &self,
        name: &ast::Name,
        names: &[Option<&str>],
        types: &[DataType],
        is_call: bool,
    ) -> Error {
        let location = self.location(name.span());
        let kind = if is_call { "procedure" } else { "function" };
        let message = format!("{kind} {} does not exist", self.shown(name, names, types));
        let hint = format!(
            "No {kind} matches the given name and argument types. You might need to add \
                 explicit type casts."
        );
        let error = Error::new(state::UNDEFINED_FUNCTION, message).hint(hint);
        error.spotted(location)
    }

    /// The function of an installed extension that fits a call better than those of users do.
    fn of_extension(
        &self,
        call: &ast::Call,
        types: &[DataType],
        of_users: Option<Fitness>,
    ) -> Option<(&'static Function, Signature)> {
        let is_plain = !call.variadic && call.arguments.iter().all(|one| one.name.is_none());
        if !is_plain || !matches!(call.callee, Callee::ByName) {
            return None;
        }
        let (function, signature) = functions::resolve(call.name.last(), types).ok()?;
        let catalog = &self.context.known_catalog;
        let schema = catalog.extension_named(functions::extension_of(function)?)?.schema;
        let is_searched = |name: &String| name == catalog.schema_name(schema);
        let is_visible = match call.name.0.iter().nth_back(1) {
            Some(written) => is_searched(&written.value),
            None => self.context.settings.search_path.iter().any(is_searched),
        };
        let mut own = Fitness::default();
        types.iter().zip(&signature.arguments).for_each(|(given, to)| own.add(*given, *to));
        (is_visible && of_users.is_none_or(|other| own > other)).then_some((function, signature))
    }

    pub(super) fn program_call(
        &mut self,
        routine: &Arc<Routine>,
        places: Places,
        values: Vec<Typed>,
    ) -> Result<Typed> {
        let data_type = self.result_type(routine.result, &values)?.in_domain(routine.domain);
        let mut values: Vec<Option<Typed>> = values.into_iter().map(Some).collect();
        let mut arguments = Vec::with_capacity(places.len());
        for (parameter, place) in routine.inputs().zip(places) {
            let given = place.and_then(|place| values[place].take());
            arguments.push(match given {
                // The call itself checks the domain of a parameter.
                Some(value)
                    if value.data_type.oid == parameter.data_type.oid
                        && !loses_length(value.data_type, parameter.data_type) =>
                {
                    value.expr
                }
                Some(value) => {
                    let value = self.coerce(value, parameter.data_type, Strictness::Implicit)?;
                    self.entering(value, parameter.data_type.in_domain(None))?
                }
                None => self.default_argument(routine, parameter)?,
            });
        }
        let is_volatile = routine.volatility == Volatility::Volatile;
        self.has_effects |= is_volatile;
        self.calls_programs |= is_volatile;
        let call = Expr::Program(Box::new(ProgramCall {
            routine: routine.clone(),
            arguments,
            fields: self.catalog()?.result_fields(routine),
            is_kept: self.is_kept || self.views > 0,
        }));
        Ok(Typed { expr: self.placed_call(call)?, data_type })
    }

    fn default_argument(&mut self, routine: &Routine, parameter: &Parameter) -> Result<Expr> {
        let text = parameter.default.as_deref().unwrap_or("NULL");
        let value = self.stored_value(routine.schema, text)?;
        self.coerce(value, parameter.data_type, Strictness::Assignment)
    }

    /// A call as messages show it.
    pub(super) fn shown(
        &self,
        name: &ast::Name,
        names: &[Option<&str>],
        types: &[DataType],
    ) -> String {
        let (catalog, path) = (&self.context.known_catalog, &self.context.settings.search_path);
        let shown = names.iter().zip(types).map(|(name, kind)| {
            let kind = catalog.shown_type(DataType::plain(kind.declared_oid()), path);
            name.map_or(kind.clone(), |name| format!("{name} => {kind}"))
        });
        let shown = shown.collect::<Vec<_>>().join(", ");
        format!("{}({shown})", names::parts(name).join("."))
    }
}

/// The functions that fit the values best: positions among the routines, and `None` for a built-in
/// function of their name. Empty if no built-in function takes the values.
fn overloads(routines: &[Arc<Routine>], given: &[DataType]) -> Vec<Option<usize>> {
    let inputs = builtin_inputs(&routines[0].name, given);
    let mut candidates: Vec<_> = inputs.map(|inputs| (None, inputs)).collect();
    if candidates.is_empty() {
        return Vec::new();
    }
    for (at, routine) in routines.iter().enumerate() {
        let is_function = !routine.is_procedure && routine.aggregation.is_none();
        // With the same inputs, `pg_catalog` comes first, and then the order of the search path.
        if let Some(inputs) = inputs_for(&routine.parameters, given).filter(|_| is_function)
            && candidates.iter().all(|(_, known)| *known != inputs)
        {
            candidates.push((Some(at), inputs));
        }
    }
    keep_best(&mut candidates, given);
    candidates.into_iter().map(|(at, _)| at).collect()
}

/// The inputs of each built-in function that takes the values. Forms such as COALESCE have no
/// declaration, and no function replaces them.
fn builtin_inputs(name: &str, given: &[DataType]) -> impl Iterator<Item = Vec<DataType>> {
    let declared = PROCEDURES.iter().filter(move |builtin| builtin.name == name);
    let declared = declared.filter(|builtin| matches!(builtin.home, Home::Schema(_)));
    declared.filter_map(|builtin| inputs_for(&builtin.parameters, given))
}

/// Whether a stored function could fit the values better than all built-in ones of this name.
fn can_lose(name: &str, given: &[DataType]) -> bool {
    let ideal = || given.iter().map(|kind| kind.settled().declared_oid());
    let mut builtins = builtin_inputs(name, given).peekable();
    builtins.peek().is_some()
        && !builtins.any(|inputs| inputs.iter().map(|kind| kind.oid).eq(ideal()))
}

/// The type that each of these positional values would get. `None` if they do not fit.
fn inputs_for(parameters: &[Parameter], given: &[DataType]) -> Option<Vec<DataType>> {
    let inputs: Vec<&Parameter> = parameters.iter().filter(|one| one.mode.is_input()).collect();
    if inputs.iter().skip(given.len()).any(|input| input.default.is_none()) {
        return None;
    }
    let wanted = |(at, value): (usize, &DataType)| {
        let input = inputs.get(at).or(inputs.last().filter(|last| last.is_variadic))?;
        let kind = match input.is_variadic {
            true => DataType::plain(element_of(input.data_type.oid).unwrap_or(oid::ANY)),
            false => DataType::plain(input.data_type.oid).in_domain(input.domain),
        };
        takes(kind.oid, value.oid).then_some(kind)
    };
    given.iter().enumerate().map(wanted).collect()
}

/// Whether [`Binder::record_of_json`] binds the calls of this name.
pub(super) fn takes_record_of_json(name: &str) -> bool {
    let rest = name.strip_prefix("jsonb_").or_else(|| name.strip_prefix("json_"));
    matches!(rest, Some("populate_record" | "populate_recordset" | "to_record" | "to_recordset"))
}

/// `None` if the arguments do not fit.
fn places(routine: &Routine, names: &[Option<&str>]) -> Option<Places> {
    let inputs: Vec<&Parameter> = routine.inputs().collect();
    let mut places = vec![None; inputs.len()];
    // CALL names OUT parameters as well, and gives them no values.
    let written: Vec<&Parameter> = match routine.is_procedure {
        true => routine.parameters.iter().collect(),
        false => inputs.clone(),
    };
    for (argument, name) in names.iter().enumerate() {
        let input = match name {
            None if !written.get(argument)?.mode.is_input() => continue,
            None => written[..argument].iter().filter(|one| one.mode.is_input()).count(),
            Some(name) if written.iter().any(|one| one.name == *name && !one.mode.is_input()) => {
                continue;
            }
            Some(name) => inputs.iter().position(|input| input.name == *name)?,
        };
        let place = places.get_mut(input)?;
        if place.replace(argument).is_some() {
            return None;
        }
    }
    let is_given =
        |(place, input): (&Option<usize>, &&Parameter)| place.is_some() || input.default.is_some();
    places.iter().zip(&inputs).all(is_given).then_some(places)
}

/// How well arguments fit a function. The greater one is called.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fitness {
    exact: usize,
    /// Arguments whose types differ at most in their domains.
    same_base: usize,
    preferred: usize,
    defaults: std::cmp::Reverse<usize>,
}

impl Fitness {
    fn add(&mut self, given: DataType, wanted: DataType) {
        self.exact += usize::from(given.declared_oid() == wanted.declared_oid());
        let (given, wanted) = (given.oid, wanted.oid);
        self.same_base += usize::from(given == wanted);
        let is_preferred = builtin(wanted).is_some_and(|kind| kind.preferred);
        let is_text = given == oid::UNKNOWN && sql_types::value::data_type::category(wanted) == 'S';
        self.preferred += usize::from(is_preferred) + 2 * usize::from(is_text);
    }
}

pub(super) fn fitness(routine: &Routine, places: &Places, types: &[DataType]) -> Option<Fitness> {
    let mut fitness = Fitness::default();
    // What the open types of the function stand for.
    let mut element: Option<u32> = None;
    for (input, place) in routine.inputs().zip(places) {
        let Some(place) = *place else {
            fitness.defaults.0 += 1;
            continue;
        };
        let (given, wanted) = (types[place].oid, input.data_type.oid);
        if is_open(wanted) {
            let found =
                if as_open(wanted) == oid::ANYARRAY { element_of(given) } else { Some(given) };
            if given != oid::UNKNOWN {
                found.filter(|found| element.is_none_or(|element| element == *found))?;
                element = found;
            }
            continue;
        }
        if strictness(given, wanted) != Some(Strictness::Implicit) {
            return None;
        }
        fitness.add(types[place], input.declared_type());
    }
    Some(fitness)
}
