//! Folds: calls of the aggregates that users have created.
//!
//! Their functions are bound as expressions over a row of the state and the arguments.

use std::sync::Arc;

use sql_syntax::tree as ast;
use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;
use sql_types::value::text_form::input;

use crate::bind::program_call::fitness;
use crate::bind::{Binder, Typed, builtins};
use crate::catalog::Routine;
use crate::catalog::routine::Volatility;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Fold, ProgramCall};

/// A fold, the types that its arguments have to get, and that of its result.
pub(super) struct FoldCall {
    pub(super) fold: Fold,
    pub(super) arguments: Vec<DataType>,
    pub(super) result: DataType,
}

impl Binder<'_> {
    /// Whether a user's aggregate has this name and takes so many arguments.
    pub(super) fn names_fold(&mut self, call: &ast::Call) -> Result<bool> {
        let count = call.arguments.len();
        let found = self.routines_named(call, count)?.unwrap_or_default();
        Ok(found.iter().any(|it| it.aggregation.is_some() && it.inputs().count() == count))
    }

    /// The user's aggregate that fits best. It may have the name of a built-in one that does not
    /// take these types, as `max(uuid)` does.
    pub(super) fn fold_call(&mut self, call: &ast::Call, types: &[DataType]) -> Result<FoldCall> {
        let name = &call.name;
        let schema = name.0.iter().nth_back(1).map(|schema| schema.value.as_str());
        let found = match call.callee {
            ast::Callee::Routine(oid) => vec![self.recorded_routine(call, oid)?],
            _ => self.context.routines(schema, name.last())?,
        };
        let places = (0..types.len()).map(Some).collect();
        let fitting = found.iter().rev().filter(|it| it.aggregation.is_some());
        let fitting = fitting.filter(|it| it.inputs().count() == types.len());
        let fitting = fitting.filter_map(|it| Some((fitness(it, &places, types)?, it)));
        let Some((_, routine)) = fitting.max_by_key(|(fitness, _)| *fitness) else {
            let shown = self.shown(name, &vec![None; types.len()], types);
            return refuse(state::UNDEFINED_FUNCTION, format!("function {shown} does not exist"));
        };
        self.uses_catalog = true;
        self.check_call(routine)?;
        if !self.context.is_temporary(routine) {
            self.note_call(name, routine.oid, types.len());
        }
        let routine =
            self.settled(routine, &types.iter().copied().map(Some).collect::<Vec<_>>())?;
        let (fold, result) = self.fold(&routine)?;
        let arguments = routine.inputs().map(|input| input.data_type).collect();
        Ok(FoldCall { fold, arguments, result })
    }

    /// Of an aggregate without open types. Also returns the type of its result.
    pub(crate) fn fold(&mut self, routine: &Routine) -> Result<(Fold, DataType)> {
        let aggregation = routine.aggregation.as_ref().expect("it is an aggregate");
        let state = aggregation.state;
        let types = std::iter::once(state).chain(routine.inputs().map(|input| input.data_type));
        let column = |(at, data_type)| Typed { expr: Expr::Column(at), data_type };
        let row: Vec<Typed> = types.enumerate().map(column).collect();
        let (next, is_strict) = self.support_call(aggregation.transition, &row)?;
        let transition = self.coerce(next, state, Strictness::Assignment)?;
        let finish = aggregation.finish.map(|oid| self.support_call(oid, &row[..1])).transpose()?;
        let result = finish.as_ref().map_or(state, |(finish, _)| finish.data_type);
        let finish = finish.map(|(finish, _)| finish.expr);
        let initial = match &aggregation.initial {
            Some(text) => input(text, state, &self.context.forms())?,
            None if is_strict
                && row.get(1).is_none_or(|first| first.data_type.oid != state.oid) =>
            {
                let message = "must not omit initial value when transition function is strict and \
                               transition type is not compatible with input type";
                return refuse(state::INVALID_FUNCTION_DEFINITION, message);
            }
            None => Datum::Null,
        };
        let is_volatile = transition.is_volatile() || finish.iter().any(Expr::is_volatile);
        let volatility = if is_volatile { Volatility::Volatile } else { Volatility::Stable };
        let routine = Arc::new(Routine { volatility, ..routine.clone() });
        let call = ProgramCall { routine, arguments: Vec::new(), fields: None, is_kept: true };
        let marker = Expr::Program(Box::new(call));
        Ok((Fold { marker, transition, is_strict, initial, finish }, result))
    }

    /// Also returns whether the function is strict.
    fn support_call(&mut self, oid: u32, values: &[Typed]) -> Result<(Typed, bool)> {
        if let Some(builtin) = builtins::procedure(oid) {
            return Ok((self.call(builtin.name, values.to_vec())?, builtin.strict));
        }
        let missing =
            || Error::new(state::UNDEFINED_FUNCTION, format!("function {oid} does not exist"));
        let routine = self.catalog()?.routines.get(&oid).cloned().ok_or_else(missing)?;
        let types: Vec<_> = values.iter().map(|value| Some(value.data_type)).collect();
        let routine = self.settled(&routine, &types)?;
        // The caller of the aggregate has not written this call.
        let was_kept = std::mem::replace(&mut self.is_kept, true);
        let call =
            self.program_call(&routine, (0..values.len()).map(Some).collect(), values.to_vec());
        self.is_kept = was_kept;
        Ok((call?, routine.strict))
    }
}
