//! Overloads: a new function must not take calls away from another one of its name, if rows were
//! indexed, computed, checked or placed with that one, or if the calls belong to another role.

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};

use crate::access::Principal;
use crate::bind::definitions::bind_stored;
use crate::catalog::{Catalog, ConstraintKind, Relation, Routine};
use crate::context::Context;
use crate::ddl::dependents;
use crate::outcome::{Fail, Result};
use crate::plan::Expr;

/// Refuses a function that such an expression would call. The context knows the catalog that has
/// the function.
pub(in crate::ddl) fn refuse_if_called(
    context: &mut Context,
    catalog: &Catalog,
    routine: &Routine,
) -> Result<()> {
    for table in catalog.relations.values() {
        for text in rules_of(table).filter(|text| dependents::calls(text, routine)) {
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

/// Stored SQL finds its functions by name. So a role may not overload another role's function while
/// a definition that it does not own calls that name.
pub(in crate::ddl) fn refuse_if_others_call(
    principal: &Principal,
    catalog: &Catalog,
    routine: &Routine,
) -> Result<()> {
    let overloads_another = catalog.routines.values().any(|known| {
        (known.schema, &known.name) == (routine.schema, &routine.name)
            && known.oid != routine.oid
            && !principal.may_alter(known.securable())
    });
    if !overloads_another {
        return Ok(());
    }
    let calls = |text: &str| dependents::calls(text, routine);
    let relations = catalog.relations.values().filter(|relation| texts_of(relation).any(calls));
    let domains = catalog.domains.values().filter(|domain| {
        let checks = domain.checks.iter().map(|check| check.condition.as_str());
        checks.chain(domain.default.as_deref()).any(calls)
    });
    let callers = relations.map(|one| one.oid).chain(domains.map(|one| one.oid));
    let mut callers = callers.filter_map(|oid| catalog.securable(oid));
    let Some(caller) = callers.find(|caller| !principal.may_alter(*caller)) else { return Ok(()) };
    let message = format!("permission denied to overload function {}", routine.name);
    let detail = format!("The {} {} of another role calls it.", caller.noun, caller.name);
    Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into())
}

/// All SQL in the descriptor of a relation.
fn texts_of(relation: &Relation) -> impl Iterator<Item = &str> {
    let defaults = relation.columns.iter().map(|column| &column.default);
    let triggers = relation.triggers.iter().map(|trigger| &trigger.condition);
    let policies = relation.row_security.policies.iter().flat_map(|one| [&one.using, &one.check]);
    let texts = defaults.chain(triggers).chain(policies).chain([&relation.query]);
    texts.filter_map(Option::as_deref).chain(rules_of(relation))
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
