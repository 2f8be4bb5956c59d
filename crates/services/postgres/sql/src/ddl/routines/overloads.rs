//! Overloads: a new function must not take calls away from another one of its name, if rows were
//! indexed, computed, checked or placed with that one, or if the calls belong to another role.
//!
//! This concerns only definitions that have not recorded their functions: all below feature
//! level 8, and later those that can no longer be bound.

use sql_syntax::tree::{Callee, ExprKind};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};

use crate::access::Principal;
use crate::bind::definitions::{Stored, bind_stored};
use crate::catalog::precedence::is_own_function;
use crate::catalog::stored_text::{has_call, has_expression};
use crate::catalog::{Catalog, ConstraintKind, Relation, Routine};
use crate::context::Context;
use crate::functions;
use crate::outcome::{Fail, Result};
use crate::plan::Expr;

/// Refuses a function that such an expression would call. The context knows the catalog that has
/// the function.
pub(in crate::ddl) fn refuse_if_called(
    context: &mut Context,
    catalog: &Catalog,
    routine: &Routine,
) -> Result<()> {
    for table in catalog.naming([Some(routine.schema)]) {
        for text in rules_of(table).filter(|text| has_call(text, &routine.name)) {
            let mut bound = match bind_stored(context, table, text, DataType::plain(oid::ANY)) {
                Err(Fail::Error(_)) => continue,
                bound => bound?,
            };
            let mut is_called = false;
            bound.visit(0, &mut |expr, _| {
                is_called |= matches!(expr, Expr::Program(call) if call.routine.oid == routine.oid);
            });
            if is_called {
                let what = format!("A function that would take over a call in \"{}\"", table.name);
                return Err(Error::unsupported(what)
                    .detail(format!("The table's rows rely on {text}."))
                    .hint("Give the function another name, or cast the arguments of that call.")
                    .into());
            }
        }
    }
    Ok(())
}

/// A role may not create a function that a definition of another role would find by its name,
/// unless that finds a function of the same role already.
pub(in crate::ddl) fn refuse_if_others_call(
    principal: &Principal,
    catalog: &Catalog,
    routine: &Routine,
) -> Result<()> {
    let others = catalog.routines.values().filter(|known| {
        (known.schema, &known.name) == (routine.schema, &routine.name) && known.oid != routine.oid
    });
    let is_own = others.map(|known| principal.may_alter(known.securable())).reduce(|a, b| a && b);
    if is_own == Some(true) && functions::named(&routine.name).is_empty() {
        return Ok(());
    }
    let may_mean = |kind: &ExprKind| {
        let ExprKind::Call(call) = kind else { return false };
        let is_in_schema = || match call.name.0.iter().nth_back(1) {
            Some(schema) => schema.value == catalog.schema_name(routine.schema),
            None => !is_own_function(&routine.name, call.arguments.len()),
        };
        call.name.last() == routine.name && matches!(call.callee, Callee::ByName) && is_in_schema()
    };
    let calls = |stored: &Stored| has_expression(stored.text, &routine.name, may_mean);
    let mut callers =
        Stored::all(catalog).filter(calls).filter_map(|it| catalog.securable(it.owner));
    let Some(caller) = callers.find(|caller| !principal.may_alter(*caller)) else { return Ok(()) };
    let message = format!("permission denied to overload function {}", routine.name);
    let detail = format!("The {} {} of another role calls it.", caller.noun, caller.name);
    Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into())
}

/// The expressions that the rows of a table have to agree with.
fn rules_of(table: &Relation) -> impl Iterator<Item = &str> {
    let generated = table.live_columns().filter(|(_, column)| column.generated);
    let generated = generated.filter_map(|(_, column)| column.default.as_deref());
    let checks = table.constraints.iter().filter_map(|constraint| match &constraint.kind {
        ConstraintKind::Check(check) => Some(check.condition.as_str()),
        ConstraintKind::ForeignKey(_) => None,
    });
    let indexes = table.indexes.iter().flat_map(|index| {
        let keys = index.keys.iter().filter_map(|key| key.expression.as_deref());
        keys.chain(index.predicate.as_deref())
    });
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    generated.chain(checks).chain(indexes).chain(keys.filter_map(|key| key.expression.as_deref()))
}
