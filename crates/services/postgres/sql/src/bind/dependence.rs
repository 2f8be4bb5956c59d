//! Dependence: what the value of an expression depends on, besides its row.
//!
//! Index entries are found and removed by computing their expression again, so it has to give the
//! same value in every session and at every time. PostgreSQL calls that immutable. Some functions
//! that it marks as stable depend on nothing here, and are let through.

use sql_syntax::tree::{self as ast, Statement};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{category, element_of, is_textual, oid, relation_of_rows};
use sql_types::value::range::{bound_type, range_of};

use super::Binder;
use super::scope::Scope;
use crate::catalog::Routine;
use crate::catalog::routine::{Language, Volatility};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::parser;
use crate::plan::{Call, Expr};

/// Functions in SQL that are looked into, one within the other.
const INLINED_DEPTH: usize = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dependence {
    #[default]
    Nothing,
    /// On `default_text_search_config` alone, which stored expressions take to be `english`.
    SearchLanguage,
    /// On other settings, the clock or tables.
    Session,
}

impl Dependence {
    pub(crate) fn of<'a>(
        context: &mut Context,
        exprs: impl IntoIterator<Item = &'a Expr>,
    ) -> Result<Self> {
        let mut found = Self::Nothing;
        for expr in exprs {
            found = found.max(Self::within(context, expr.clone(), 0)?);
        }
        Ok(found)
    }

    fn within(context: &mut Context, mut expr: Expr, depth: usize) -> Result<Self> {
        let (mut found, mut routines) = (Self::Nothing, Vec::new());
        expr.visit(0, &mut |expr, _| match expr {
            Expr::Call(call) => found = found.max(Self::of_call(call)),
            Expr::Cast { from, to, .. } if cast_varies(from.oid, to.oid) => found = Self::Session,
            Expr::Program(call) if call.routine.volatility != Volatility::Immutable => {
                routines.push(call.routine.clone());
            }
            _ => {}
        });
        for routine in routines {
            found = match inlined(context, &routine)?.filter(|_| depth < INLINED_DEPTH) {
                Some(body) => found.max(Self::within(context, body, depth + 1)?),
                None => return Ok(Self::Session),
            };
        }
        Ok(found)
    }

    fn of_call(call: &Call) -> Self {
        let function = call.function;
        let is_varying = if function.writes_any_type() {
            // These write dates in one style.
            let is_iso = function.name == "to_char" || function.result != oid::TEXT;
            let varies = |kind: u32| match kind {
                oid::DATE | oid::TIMESTAMP => !is_iso,
                kind => text_varies(kind),
            };
            call.signature.arguments.iter().any(|kind| varies(kind.oid))
        } else if crate::functions::reads_search_language(function) {
            return Self::SearchLanguage;
        } else {
            !function.is_immutable() && !matches!(function.name, "unaccent" | "domain_check")
        };
        if is_varying { Self::Session } else { Self::Nothing }
    }
}

/// Whether values of a type, or their elements, are points in time.
pub(crate) fn holds_times(kind: u32) -> bool {
    match element_of(kind).or_else(|| bound_type(range_of(kind).unwrap_or(kind))) {
        Some(inner) => holds_times(inner),
        None => matches!(kind, oid::DATE | oid::TIMESTAMP | oid::TIMESTAMPTZ),
    }
}

/// Whether the text of a value depends on settings, or on names that can change.
fn text_varies(kind: u32) -> bool {
    let kind = element_of(kind).unwrap_or(kind);
    holds_times(kind)
        || matches!(kind, oid::INTERVAL | oid::RECORD | oid::REGCLASS | oid::REGTYPE)
        || category(kind) == 'E'
        || relation_of_rows(kind).is_some()
}

fn cast_varies(from: u32, to: u32) -> bool {
    match (element_of(from).unwrap_or(from), element_of(to).unwrap_or(to)) {
        (from, to) if from == to => false,
        (from, to) if is_textual(to) => text_varies(from),
        (from, to) if is_textual(from) => text_varies(to) || matches!(to, oid::TIME | oid::TIMETZ),
        (oid::TIMESTAMPTZ, _) | (_, oid::TIMESTAMPTZ | oid::TIMETZ) => true,
        _ => false,
    }
}

/// The body of a function in SQL that only computes a value. Such functions are seldom declared
/// immutable, since PostgreSQL looks into them too.
fn inlined(context: &mut Context, routine: &Routine) -> Result<Option<Expr>> {
    let Some(value) = only_value(routine) else { return Ok(None) };
    let inputs = routine.inputs().map(|input| (input.name.clone(), input.data_type));
    let inputs: Vec<_> = inputs.collect();
    let mut binder = Binder::new(context, inputs.iter().map(|(_, kind)| *kind).collect());
    binder.is_kept = true;
    binder.scopes.push(Scope::of_columns(Some(&routine.name), &inputs));
    let typed = binder.expression(&value);
    match typed.and_then(|typed| binder.coerce(typed, routine.result, Strictness::Assignment)) {
        Ok(body) => Ok(Some(body)),
        Err(Fail::Error(_)) => Ok(None),
        Err(pause) => Err(pause),
    }
}

fn only_value(routine: &Routine) -> Option<ast::Expr> {
    let body = (routine.language == Language::Sql).then_some(&routine.body)?;
    match &parser::parse(body).ok()?[..] {
        [Statement::Query(query)] => super::bare_value(query).cloned(),
        _ => None,
    }
}
