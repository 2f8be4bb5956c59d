//! Inlining: the query of a function in SQL stands in the place of its call in FROM.
//!
//! Conditions and limits then reach its tables. Invariant: nothing in such a query depends on who
//! has written it, so it calls no function of a user, has no effects and reads no system relation.

use std::sync::Arc;

use sql_types::value::data_type::{DataType, oid};

use super::code::{Instruction, Source};
use super::frame::Frame;
use crate::bind::plan_within;
use crate::catalog::routine::{Language, Volatility};
use crate::catalog::{Catalog, Routine};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Expr, Node, OutputColumn, PlanKind, ProgramCall};

/// A function whose query is part of a plan.
#[derive(Debug)]
pub(crate) struct Inlined {
    routine: Arc<Routine>,
    /// See [`Plan::resolved`](crate::plan::Plan::resolved).
    resolved: Arc<[u32]>,
}

impl Inlined {
    /// Depends on and locks what a call would. Each run of the plan has to.
    pub(crate) fn enter(&self, context: &mut Context) -> Result<()> {
        super::depend_on(&self.routine, context)?;
        crate::ddl::lock_referring(context, &self.resolved, None)
    }
}

/// The query that gives the rows of a call. Its results get numbers behind `last_id`.
pub(crate) fn query_of(
    call: &ProgramCall,
    last_id: usize,
    context: &mut Context,
) -> Result<Option<(Arc<Node>, Inlined)>> {
    if !may_inline(call) {
        return Ok(None);
    }
    let program = context.program(&call.routine)?;
    let [Instruction::ReturnQuery(Source::Fixed(sql))] = &program.code[..] else { return Ok(None) };
    if !sql.prepared.command.is_planned() {
        return Ok(None);
    }
    let variables = Frame::new(program.clone()).variables(sql);
    let plan = plan_within(context, &sql.prepared.command, variables, last_id)?;
    let PlanKind::Query { mut root, has_effects: false } = *plan.kind else { return Ok(None) };
    let value = |slot| call.arguments.get(program.arguments.iter().position(|one| *one == slot)?);
    let catalog = context.catalog()?;
    let fits = |columns: Arc<[OutputColumn]>| {
        has_types(call, &columns) && has_domains(&call.routine, &columns, &catalog)
    };
    let fits = plan.columns.is_some_and(fits) && fill(&mut root, &value);
    Ok(fits.then(|| (root, Inlined { routine: call.routine.clone(), resolved: plan.resolved })))
}

fn may_inline(call: &ProgramCall) -> bool {
    let routine = &call.routine;
    // An argument is computed wherever the query names it.
    let is_dear = |part: &Expr, _| {
        part.is_volatile_call()
            || matches!(part, Expr::Outer { .. } | Expr::Subquery(_) | Expr::Program(_))
    };
    routine.language == Language::Sql
        && routine.returns_set
        && routine.volatility != Volatility::Volatile
        && !routine.strict
        && !routine.runs_as_owner
        && (!call.is_kept || routine.access.acl.is_none())
        && routine.settings.is_empty()
        && routine.domain.is_none()
        && routine.inputs().all(|input| input.domain.is_none())
        && !call.arguments.iter().any(|argument| argument.contains(is_dear))
}

/// Whether the columns need no cast to be what the function returns.
fn has_types(call: &ProgramCall, columns: &[OutputColumn]) -> bool {
    let wanted: Vec<DataType> = match &call.fields {
        Some(fields) => fields.iter().map(|(_, kind)| *kind).collect(),
        None if call.routine.result.oid == oid::RECORD => return false,
        None => vec![call.routine.result],
    };
    let fits = |(column, to): (&OutputColumn, &DataType)| {
        *to == column.data_type || *to == DataType::plain(column.data_type.oid)
    };
    columns.len() == wanted.len() && columns.iter().zip(&wanted).all(fits)
}

/// Whether each field with a domain comes from a column of that domain, and so needs no check.
fn has_domains(routine: &Routine, columns: &[OutputColumn], catalog: &Catalog) -> bool {
    let domain_of = |column: &OutputColumn| {
        let position = usize::try_from(column.attribute).ok()?.checked_sub(1)?;
        catalog.relation(column.table)?.columns.get(position)?.domain
    };
    let mut fields = super::domains::of_fields(routine, catalog).into_iter();
    fields.all(|(position, domain)| columns.get(position).and_then(domain_of) == Some(domain))
}

/// Puts the arguments in the place of the variables. Returns whether the query may be inlined.
fn fill<'a>(node: &mut Arc<Node>, value: &dyn Fn(usize) -> Option<&'a Expr>) -> bool {
    let node = Arc::make_mut(node);
    !matches!(node, Node::SystemScan { .. })
        && !node.locks_or_writes()
        && node.expressions_mut().into_iter().all(|expr| fill_expression(expr, value))
        && node.inputs_mut().into_iter().all(|(input, _)| fill(input, value))
}

fn fill_expression<'a>(expr: &mut Expr, value: &dyn Fn(usize) -> Option<&'a Expr>) -> bool {
    let is_allowed = match expr {
        Expr::Parameter(slot) => return value(*slot).map(|given| expr.clone_from(given)).is_some(),
        Expr::Program(_) => false,
        Expr::Subquery(subquery) => fill(&mut subquery.plan, value),
        _ => !expr.is_volatile_call(),
    };
    is_allowed && expr.children_mut().into_iter().all(|child| fill_expression(child, value))
}
