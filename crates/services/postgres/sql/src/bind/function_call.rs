//! Function calls: plain functions, aggregates, window functions and functions that return rows.

mod by_declaration;
mod folds;
mod range_constructor;
mod send_arguments;
mod special;
mod sql_json;

use sql_syntax::tree::{self as ast, Direction, Expr as Ast, Over};
use sql_types::error::{Error, state};
use sql_types::functions::aggregate::FOLD;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, array_of, element_of, is_catalog_vector, oid};
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;

pub(super) use self::sql_json::json_function;
use super::aggregation::hypothetical;
use super::place::Place;
use super::{Binder, Typed};
use crate::functions::TextOrder;
use crate::functions::{self, Function};
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{
    AggregateCall, Call, Expr, Signature, SortKey, SubqueryKind, WindowCall, WindowFunction,
};

/// The arguments of a call, with the keys of WITHIN GROUP behind them.
struct Arguments<'a> {
    values: Vec<&'a Ast>,
    distinct: bool,
    order: &'a [ast::SortKey],
}

fn arguments(call: &ast::Call) -> Result<Arguments<'_>> {
    if let Some(name) = call.arguments.iter().find_map(|argument| argument.name.as_ref()) {
        let what = format!("The named argument {name} of {}", call.name);
        return Err(Error::unsupported(what).into());
    }
    let order = if call.within_group.is_empty() { &call.order_by } else { &call.within_group };
    let values = call.arguments.iter().map(|argument| &argument.value);
    let values = values.chain(call.within_group.iter().map(|key| &key.expr)).collect();
    Ok(Arguments { values, distinct: call.distinct, order })
}

/// Other functions than aggregates would drop FILTER, DISTINCT, ORDER BY and WITHIN GROUP.
pub(super) fn refuse_clauses_of_aggregates(call: &ast::Call) -> Result<()> {
    let clause = match () {
        () if call.distinct => "DISTINCT",
        () if !call.within_group.is_empty() => "WITHIN GROUP",
        () if !call.order_by.is_empty() => "ORDER BY",
        () if call.filter.is_some() => "FILTER",
        () => return Ok(()),
    };
    let name = call.name.last();
    let is_hypothetical = !call.within_group.is_empty() && hypothetical::NAMES.contains(&name);
    let count = call.arguments.len() + call.within_group.len();
    if is_hypothetical || functions::find_aggregate(name, count).is_some() {
        return Ok(());
    }
    let message = format!("{clause} specified, but {name} is not an aggregate function");
    refuse(state::WRONG_OBJECT_TYPE, message)
}

/// Functions that need OVER, and the types of their results.
pub(super) const RANKING: [(&str, u32); 11] = [
    ("row_number", oid::INT8),
    ("rank", oid::INT8),
    ("dense_rank", oid::INT8),
    ("percent_rank", oid::FLOAT8),
    ("cume_dist", oid::FLOAT8),
    ("ntile", oid::INT4),
    ("lag", oid::ANY),
    ("lead", oid::ANY),
    ("first_value", oid::ANY),
    ("last_value", oid::ANY),
    ("nth_value", oid::ANY),
];

/// Whether calls of this name are no plain functions.
fn is_special(name: &str) -> bool {
    const EXPRESSIONS: [&str; 7] =
        ["coalesce", "nullif", "greatest", "least", "row", "array", "grouping"];
    EXPRESSIONS.contains(&name) || RANKING.iter().any(|(known, _)| *known == name)
}

/// The arguments of `make_interval`.
const UNITS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];

/// Those that are left out are zero.
fn all_units(mut values: Vec<Typed>) -> Vec<Typed> {
    while values.len() < UNITS.len() {
        values.push(Typed::new(Expr::Constant(Datum::Int(0)), oid::INT4));
    }
    values
}

impl Binder<'_> {
    pub(super) fn function(&mut self, function: &ast::Call) -> Result<Typed> {
        if let Some(found) = json_function(function)
            && (function.json.is_some()
                || self.routines_named(function, function.arguments.len())?.is_none())
        {
            return self.sql_json(found, function);
        }
        if let Some(action) = self.merge_action(function)? {
            return Ok(action);
        }
        if function.within_group.is_empty() && self.names_fold(function)? {
            let arguments = arguments(function)?;
            return match &function.over {
                Some(over) => self.window_function(Some(&FOLD), function, &arguments, over),
                None => self.grouped_call(&FOLD, function, &arguments),
            };
        }
        let called = match function.within_group.is_empty() {
            true => self.function_of_values(function)?,
            false => self.ordered_set(function, Self::function_of_values)?,
        };
        refuse_clauses_of_aggregates(function)?;
        Ok(called)
    }

    fn function_of_values(&mut self, function: &ast::Call) -> Result<Typed> {
        // Only functions that PostgreSQL lacks are found with their schema.
        let qualified = match &function.name.0[..] {
            [schema, name] if schema.value == functions::OWN_SCHEMA => {
                Some(format!("{}.{}", schema.value, name.value))
            }
            _ => None,
        };
        let name = qualified.as_deref().unwrap_or(function.name.last());
        if let Some(by_name) = self.arguments_by_name(name, function)? {
            return self.call(name, by_name);
        }
        if function.over.is_none()
            && let Some(found) = self.stored_call(function)?
        {
            return Ok(found);
        }
        // Only the binder may call the functions with such a name: they trust their arguments.
        if name.contains(' ') && !functions::named(name).is_empty() {
            return refuse(
                state::UNDEFINED_FUNCTION,
                format!("function \"{name}\" does not exist"),
            );
        }
        if function.variadic {
            return self.spread_call(name, function);
        }
        let arguments = arguments(function)?;
        let direct = &arguments.values[..function.arguments.len()];
        if let Some(found) = self.hypothetical(name, function, direct)? {
            return Ok(found);
        }
        let aggregate = functions::find_aggregate(name, arguments.values.len());
        if let Some(over) = &function.over {
            return self.window_function(aggregate, function, &arguments, over);
        }
        if let Some(found) = aggregate {
            return self.grouped_call(found, function, &arguments);
        }
        let values = arguments.values.iter().map(|value| self.expression(value));
        let values = values.collect::<Result<Vec<Typed>>>()?;
        self.plain_call(name, function, values)
    }

    /// Calls an aggregate without OVER.
    fn grouped_call(
        &mut self,
        aggregate: &'static functions::Aggregate,
        function: &ast::Call,
        arguments: &Arguments<'_>,
    ) -> Result<Typed> {
        let (call, order) = self.aggregate(aggregate, function, arguments)?;
        let data_type = call.result;
        Ok(Typed { expr: order.unkeyed(self.add_aggregate(call)?), data_type })
    }

    /// Calls a function that is neither an aggregate nor a window function.
    fn plain_call(
        &mut self,
        name: &str,
        function: &ast::Call,
        values: Vec<Typed>,
    ) -> Result<Typed> {
        let values = if name == "make_interval" { all_units(values) } else { values };
        let location = self.location(function.name.span());
        if RANKING.iter().any(|(known, _)| *known == name) {
            let message = format!("window function {name} requires an OVER clause");
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        if functions::named(name).is_empty()
            && !is_special(name)
            && let Some(range) = self.range_constructor(&function.name, &values)?
        {
            return Ok(range);
        }
        if let Some(closer) = self.closer_than_builtin(function, &values)? {
            return Ok(closer);
        }
        let called = self.call_or(name, values, |it, values, error| {
            it.overload_of_builtin(function, values, error)
        });
        called.map_err(|fail| match fail.spotted(state::UNDEFINED_FUNCTION, location) {
            Fail::Error(error)
                if error.code == state::UNDEFINED_FUNCTION && function.name.0.len() > 1 =>
            {
                let (plain, full) =
                    (format!("function {name}("), names::parts(&function.name).join("."));
                let message = error.message.replace(&plain, &format!("function {full}("));
                error.reworded(message).into()
            }
            fail => fail,
        })
    }

    /// `format('%s and %s', VARIADIC list)`: the elements of the list are the last arguments.
    fn spread_call(&mut self, name: &str, function: &ast::Call) -> Result<Typed> {
        let values = arguments(function)?.values.into_iter().map(|value| self.expression(value));
        let mut values = values.collect::<Result<Vec<Typed>>>()?;
        let list = values.pop().expect("an argument follows VARIADIC");
        let Some(element) = element_of(list.data_type.oid) else {
            return refuse(state::DATATYPE_MISMATCH, "VARIADIC argument must be an array");
        };
        let mut types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        types.push(DataType::plain(element));
        let (function, mut signature) = functions::resolve(name, &types)?;
        if !function.is_variadic() {
            let message = format!("function {name} does not take a list of arguments");
            return refuse(state::UNDEFINED_FUNCTION, message);
        }
        if let Some(last) = signature.arguments.last_mut() {
            *last = array_of(last.oid).map_or(list.data_type, DataType::plain);
        }
        signature.spreads = true;
        values.push(list);
        self.call_function(function, signature, values)
    }

    fn arguments_by_name(
        &mut self,
        name: &str,
        function: &ast::Call,
    ) -> Result<Option<Vec<Typed>>> {
        match name {
            "make_interval" => self.units_by_name(function),
            "quorate.send" => self.send_arguments(function),
            _ if name.starts_with("jsonb_path_") => self.path_arguments(function),
            _ => Ok(None),
        }
    }

    /// `make_interval(days => 3)`, the function that is mostly called so.
    fn units_by_name(&mut self, function: &ast::Call) -> Result<Option<Vec<Typed>>> {
        let mut values = all_units(Vec::new());
        for argument in &function.arguments {
            let Some(name) = &argument.name else { return Ok(None) };
            let unit = UNITS.iter().position(|unit| *unit == name.value);
            let message = format!("function make_interval({name} => …) does not exist");
            let unit = unit.ok_or_else(|| Error::new(state::UNDEFINED_FUNCTION, message))?;
            values[unit] = self.expression(&argument.value)?;
        }
        Ok((!function.arguments.is_empty()).then_some(values))
    }

    /// `jsonb_path_query(document, path, silent => true)`.
    fn path_arguments(&mut self, function: &ast::Call) -> Result<Option<Vec<Typed>>> {
        const NAMES: [&str; 4] = ["target", "path", "vars", "silent"];
        if function.arguments.iter().all(|argument| argument.name.is_none()) {
            return Ok(None);
        }
        let mut values = [const { None }; NAMES.len()];
        for (at, ast::Argument { name, value }) in function.arguments.iter().enumerate() {
            let place = match name {
                Some(name) => NAMES.iter().position(|known| *known == name.value),
                None => Some(at),
            };
            let Some(place) = place.and_then(|place| values.get_mut(place)) else {
                return Ok(None);
            };
            *place = Some(self.expression(value)?);
        }
        let [Some(target), Some(path), variables, silent] = values else { return Ok(None) };
        let constant =
            |value, kind| Typed { expr: Expr::Constant(value), data_type: DataType::plain(kind) };
        let none = Datum::json(Json::Object(Vec::new()));
        let variables = variables.unwrap_or_else(|| constant(none, oid::JSONB));
        let silent = silent.unwrap_or_else(|| constant(Datum::Bool(false), oid::BOOL));
        Ok(Some(vec![target, path, variables, silent]))
    }

    /// `ARRAY(SELECT …)`.
    pub(super) fn array_of_query(&mut self, query: &ast::Query) -> Result<Typed> {
        let mut array = DataType::TEXT;
        let (expr, element) = self.subquery(query, |types| {
            let kind = types.first().map_or(oid::TEXT, |kind| kind.oid);
            let nested = element_of(kind).map(|element| (element, kind));
            let found = nested.or_else(|| Some((kind, array_of(kind)?)));
            // Vectors would merge into one, as arrays do.
            let found = found.filter(|_| !is_catalog_vector(kind));
            let (element, kind) =
                found.ok_or_else(|| Error::unsupported("An array of this type"))?;
            let modifier = types.first().filter(|_| element == oid::BPCHAR).map(|it| it.modifier);
            array = DataType::new(kind, modifier.unwrap_or(-1));
            Ok(SubqueryKind::Array(element))
        })?;
        let data_type = array.collated(element.collation).in_domain(element.array_domain());
        Ok(Typed { expr, data_type })
    }

    /// Calls a function by name. Some are no functions, but expressions of their own.
    pub(super) fn call(&mut self, name: &str, values: Vec<Typed>) -> Result<Typed> {
        self.call_or(name, values, |_, _, error| Err(error.into()))
    }

    /// `otherwise` gets the values if no built-in function takes them.
    fn call_or(
        &mut self,
        name: &str,
        mut values: Vec<Typed>,
        otherwise: impl FnOnce(&mut Self, Vec<Typed>, Error) -> Result<Typed>,
    ) -> Result<Typed> {
        match name {
            "coalesce" => {
                let (values, data_type) = self.unify(values, "COALESCE")?;
                return Ok(Typed { expr: Expr::Coalesce(values), data_type });
            }
            "nullif" if values.len() == 2 => {
                let Typed { expr, data_type } = self.null_if(values)?;
                return Ok(Typed { expr, data_type: data_type.in_domain(None) });
            }
            "pg_typeof" if values.len() == 1 && values[0].data_type.domain().is_some() => {
                let declared = DataType::plain(values[0].data_type.declared_oid());
                let (function, mut signature) = functions::resolve(name, &[values[0].data_type])?;
                signature.arguments = vec![declared];
                values[0].data_type = declared;
                return self.call_function(function, signature, values);
            }
            "pg_collation_for" if values.len() == 1 => {
                return self.collation_for(values[0].data_type);
            }
            "greatest" | "least" => {
                let order = self.order_of(&values)?;
                let (values, data_type) = self.unify(values, name)?;
                let types = vec![data_type; values.len()];
                let (function, _) = functions::resolve(name, &types)?;
                let signature = Signature { arguments: types, result: data_type, spreads: false };
                let arguments = values.into_iter().map(|value| order.keyed(value)).collect();
                let call = Expr::Call(Box::new(Call { function, arguments, signature }));
                return Ok(Typed { expr: order.unkeyed(call), data_type });
            }
            _ => {}
        }
        if let Some(record) = self.record_of_json(name, &values)? {
            return Ok(record);
        }
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        let resolved = functions::resolve(name, &types);
        // `text(x)` and `int4(x)` are casts.
        if (resolved.is_err() || types == [DataType::UNKNOWN])
            && let [_] = values[..]
            && let Some(kind) = sql_types::value::data_type::builtin_by_name(name)
        {
            let data_type = self.result_type(DataType::plain(kind), &values)?;
            let expr = self.coerce(values.remove(0), data_type, Strictness::Explicit)?;
            return Ok(Typed { expr, data_type });
        }
        if resolved.is_err()
            && let Some(called) = self.call_by_declaration(name, &values)?
        {
            return Ok(called);
        }
        match resolved {
            Ok((function, signature)) => self.call_function(function, signature, values),
            Err(_) => {
                let types = types.iter().map(|kind| self.context.type_name(*kind));
                let error = functions::no_function(name, types);
                otherwise(self, values, error)
            }
        }
    }

    pub(super) fn call_function(
        &mut self,
        function: &'static Function,
        signature: Signature,
        values: Vec<Typed>,
    ) -> Result<Typed> {
        if (self.is_kept || self.views > 0) && functions::reaches_outside(function) {
            let message = format!(
                "{}() cannot stand in a view, default, check or index: it would run with the \
                 rights of whoever uses them",
                function.name
            );
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        if self.takes_notes() && functions::needs_level_8(function) {
            self.require_storable(function.name)?;
        }
        let equality = self.equality_of_search(function.name, &values)?;
        let domain = values.first().and_then(|it| domain_of_result(function.name, it.data_type));
        let data_type = self.result_type(signature.result, &values)?.in_domain(domain);
        let wanted = signature.arguments.clone();
        let coerced = values
            .into_iter()
            .zip(wanted)
            .map(|(value, wanted)| self.coerce(value, wanted, Strictness::Implicit));
        let keyed = |(at, value): (usize, Result<Expr>)| match at {
            0 | 1 => value.map(|value| equality.key(value)),
            _ => value,
        };
        let arguments = coerced.enumerate().map(keyed).collect::<Result<Vec<Expr>>>()?;
        self.has_effects |= function.is_volatile();
        self.calls_programs |= function.is_volatile() && functions::runs_statements(function);
        // A parameter may name the configuration of a user.
        if function.argument(0) == Some(oid::REGCONFIG)
            && !matches!(arguments[0], Expr::Constant(_))
        {
            self.catalog()?;
        }
        // What depends on names has to be planned again when they change.
        if !function.is_immutable() && functions::needs_catalog(function) {
            self.catalog()?;
        }
        let call = Expr::Call(Box::new(Call { function, arguments, signature }));
        Ok(Typed { expr: self.placed_call(call)?, data_type })
    }

    /// The call, and the order that its result is [keyed](TextOrder::keyed) by.
    fn aggregate(
        &mut self,
        aggregate: &'static functions::Aggregate,
        function: &ast::Call,
        arguments: &Arguments<'_>,
    ) -> Result<(AggregateCall, TextOrder)> {
        // A window function sees the rows after grouping.
        let place = if function.over.is_some() { Place::Window } else { Place::Aggregate };
        let filter = function.filter.as_ref();
        let (values, filter, mut order) = self.at(place, |binder| {
            let values = arguments.values.iter().map(|value| binder.expression(value));
            let values = values.collect::<Result<Vec<Typed>>>()?;
            let filter = filter.map(|filter| binder.condition(filter, "FILTER")).transpose()?;
            Ok((values, filter, binder.sort_keys(arguments.order)?))
        })?;
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        let (aggregate, wanted, result, fold) = match aggregate.signature(&types) {
            Ok((wanted, result)) => (aggregate, wanted, result, None),
            Err(error) if !function.within_group.is_empty() => return Err(error.into()),
            Err(_) => {
                let found = self.fold_call(function, &types)?;
                (&FOLD, found.arguments, found.result, Some(Box::new(found.fold)))
            }
        };
        let in_arguments =
            |key: &SortKey| values.iter().any(|value| value.expr == *key.value.split_any_key().0);
        if arguments.distinct && !order.iter().all(in_arguments) {
            let message =
                "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        let domain = types.first().and_then(|it| domain_of_result(function.name.last(), *it));
        let result =
            self.result_type(result, &values)?.in_domain(domain.filter(|_| fold.is_none()));
        let result = with_padding(result, aggregate, function.name.last(), &types);
        let by =
            aggregate.extreme().map(|_| self.order_of(&values)).transpose()?.unwrap_or_default();
        let mut equality = TextOrder::default();
        if arguments.distinct && function.name.last() == "count" {
            equality = self.equality_of_values(&values)?;
        } else if arguments.distinct && aggregate.extreme().is_none() {
            for value in values.chunks(1) {
                self.equality_of_values(value)?.require_plain("this use of DISTINCT")?;
            }
        }
        let mut coerced = Vec::with_capacity(values.len());
        for (value, &wanted) in values.into_iter().zip(&wanted) {
            // DISTINCT sorts the values, and a list shows that order.
            let is_listed = arguments.distinct && aggregate.collects();
            let listed =
                is_listed.then(|| self.order_of(std::slice::from_ref(&value))).transpose()?;
            let mut value = self.coerce(value, wanted, Strictness::Implicit)?;
            if result.modifier >= 0 {
                value = super::data_types::without_padding(value);
            }
            if let Some(listed) = listed.filter(|order| !order.is_plain()) {
                order.push(SortKey::ascending(listed.key(value.clone())));
            }
            coerced.push(equality.key(by.keyed(value)));
        }
        let (arguments, types, distinct) = (coerced, wanted, arguments.distinct);
        let call =
            AggregateCall { aggregate, arguments, types, result, distinct, filter, order, fold };
        Ok((call, by))
    }

    pub(super) fn sort_keys(&mut self, order: &[ast::SortKey]) -> Result<Vec<SortKey>> {
        let key = |order: &ast::SortKey| {
            let (value, by) = self.sorted_value(&order.expr)?;
            sort_key(by.key(value), order)
        };
        order.iter().map(key).collect()
    }

    pub(super) fn sorted_value(&mut self, ast: &Ast) -> Result<(Expr, TextOrder)> {
        let value = self.expression(ast)?;
        let order = self.order_of(std::slice::from_ref(&value))?;
        let data_type = value.data_type.settled();
        Ok((self.coerce(value, data_type, Strictness::Implicit)?, order))
    }

    fn window_function(
        &mut self,
        aggregate: Option<&'static functions::Aggregate>,
        function: &ast::Call,
        arguments: &Arguments<'_>,
        over: &Over,
    ) -> Result<Typed> {
        self.calls.place.check_window()?;
        let spec = match over {
            Over::Window(spec) => self.with_base_window(spec)?,
            Over::Named(name) => self.named_window(&name.value)?,
        };
        let (partition, order, frame) = self.at(Place::Window, |binder| {
            let partition = spec.partition_by.iter().map(|value| {
                let value = binder.expression(value)?;
                Ok(binder.equality_of_values(std::slice::from_ref(&value))?.key(value.expr))
            });
            let partition = partition.collect::<Result<Vec<Expr>>>()?;
            let frame = binder.frame(spec.frame.as_ref(), &spec.order_by)?;
            Ok((partition, binder.sort_keys(&spec.order_by)?, frame))
        })?;
        if arguments.distinct {
            return refuse(
                state::FEATURE_NOT_SUPPORTED,
                "DISTINCT is not implemented for window functions",
            );
        }
        let mut keyed_by = TextOrder::default();
        let name = function.name.last();
        let (function, data_type) = match aggregate {
            Some(found) => {
                let (call, order) = self.aggregate(found, function, arguments)?;
                keyed_by = order;
                let result = call.result;
                (WindowFunction::Aggregate(call), result)
            }
            None => self.at(Place::Window, |binder| binder.ranking(name, arguments))?,
        };
        self.calls.windows.push(WindowCall { function, partition, order, frame });
        Ok(Typed { expr: keyed_by.unkeyed(Expr::Window(self.calls.windows.len() - 1)), data_type })
    }

    fn ranking(
        &mut self,
        name: &str,
        arguments: &Arguments<'_>,
    ) -> Result<(WindowFunction, DataType)> {
        let Some(&(name, result)) = RANKING.iter().find(|(known, _)| *known == name) else {
            let message = format!("function {name} is no window function, or does not exist");
            return refuse(state::UNDEFINED_FUNCTION, message);
        };
        let values = arguments.values.iter().map(|value| self.expression(value));
        let mut values = values.collect::<Result<Vec<Typed>>>()?;
        let first = values.first().map_or(DataType::TEXT, |value| value.data_type.settled());
        let data_type = if result == oid::ANY { first } else { DataType::plain(result) };
        // `lag` and `lead` give their value and its default one type.
        let mut data_type = data_type;
        if values.len() == 3 {
            let both = vec![values.remove(0), values.remove(1)];
            let (mut both, common) = self.unify(both, name)?;
            data_type = common;
            values.insert(0, Typed { expr: both.remove(0), data_type });
            values.push(Typed { expr: both.remove(0), data_type });
        }
        let arguments = values.into_iter().map(|value| value.expr).collect();
        Ok((WindowFunction::Ranking { name, arguments }, data_type))
    }

    /// A window with the partition and order of the one that it names.
    pub(super) fn with_base_window(&self, window: &ast::Window) -> Result<ast::Window> {
        let mut window = window.clone();
        if let Some(ast::Ident { value: name, .. }) = window.base.take() {
            let base = self.named_window(&name)?;
            if base.frame.is_some() && window.frame.is_none() {
                let message =
                    format!("cannot copy window \"{name}\" because it has a frame clause");
                return refuse(state::WINDOWING_ERROR, message);
            }
            if window.partition_by.is_empty() {
                window.partition_by = base.partition_by;
            }
            if window.order_by.is_empty() {
                window.order_by = base.order_by;
            }
        }
        Ok(window)
    }

    fn named_window(&self, name: &str) -> Result<ast::Window> {
        let found = self.calls.named_windows.iter().find(|(known, _)| known == name);
        match found {
            Some((_, spec)) => Ok(spec.clone()),
            None => refuse(state::UNDEFINED_OBJECT, format!("window \"{name}\" does not exist")),
        }
    }
}

/// The domain that a built-in function passes on from its first argument.
fn domain_of_result(function: &str, first: DataType) -> Option<u32> {
    match function {
        "subscript" | "unnest" => first.element_domain(),
        "slice" => first.element_domain().and(first.domain()),
        "array_agg" => first.array_domain(),
        _ => None,
    }
}

/// The result of an aggregate that returns its inputs. The blanks of a `char(n)` are not stored, so
/// the result needs that length to show them.
fn with_padding(
    result: DataType,
    aggregate: &functions::Aggregate,
    name: &str,
    inputs: &[DataType],
) -> DataType {
    let is_padded = |kind: u32| element_of(kind).unwrap_or(kind) == oid::BPCHAR;
    match inputs {
        [input]
            if is_padded(result.oid) && (aggregate.extreme().is_some() || name == "array_agg") =>
        {
            DataType { modifier: input.modifier, ..result }
        }
        _ => result,
    }
}

pub(super) fn sort_key(value: Expr, key: &ast::SortKey) -> Result<SortKey> {
    let descending = is_descending(key.direction.as_ref())?;
    Ok(SortKey { value, descending, nulls_first: key.nulls_first.unwrap_or(descending) })
}

pub(crate) fn is_descending(direction: Option<&Direction>) -> Result<bool> {
    let symbol = match direction {
        None | Some(Direction::Ascending) => return Ok(false),
        Some(Direction::Descending) => return Ok(true),
        Some(Direction::Using(operator)) => &*operator.symbol,
    };
    match symbol {
        "<" | "~<~" => Ok(false),
        ">" | "~>~" => Ok(true),
        _ => {
            let message = format!("operator {symbol} is not a valid ordering operator");
            refuse(state::WRONG_OBJECT_TYPE, message)
        }
    }
}
