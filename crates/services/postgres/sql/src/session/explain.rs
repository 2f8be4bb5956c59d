//! EXPLAIN: runs the planner for a statement, and with ANALYZE the statement too.
//!
//! Nodes have no times, since the logic has no clock. Not here: the names of nodes (`steps`), and
//! text and JSON (`output`).

mod output;
mod steps;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use sql_syntax::session::{Explain, SessionStatement};
use sql_syntax::tree::Statement;
use sql_types::error::Error;
use sql_types::value::datum::Datum;

use self::output::Shown;
use crate::command::Command;
use crate::context::Context;
use crate::execute::{Cursor, Measure, Rows, Running, start_as};
use crate::outcome::Result;
use crate::plan::{Plan, PlanKind};
use crate::planner::plan_measured;
use crate::session::plan_cache::PlanCache;
use crate::session::prepared::Prepared;
use crate::session::{answer, inner_plan, prepared_plan};

/// `text` is what the statement stands in.
pub(crate) fn run(
    explain: &Explain,
    text: &Arc<str>,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<Running> {
    let option = |wanted| {
        let found = explain.options.iter().rfind(|(name, _)| name == wanted);
        found.map(|(_, value)| value.as_str())
    };
    let is_on = |name| option(name).map(|value| !["false", "off", "0"].contains(&value));
    let json = match option("format") {
        None | Some("text") => false,
        Some("json") => true,
        Some(other) => {
            return Err(Error::unsupported(format!("EXPLAIN in the format {other}")).into());
        }
    };
    let shown =
        Shown { costs: is_on("costs").unwrap_or(true), actual: is_on("analyze").unwrap_or(false) };
    let plan = plan_of(&explain.statement, text, plans, context)?;
    let kind = plan_measured(&plan.kind, shown.actual, context)?;
    let measures = if shown.actual { measure(&plan, &kind, context)? } else { BTreeMap::new() };
    let mut step = steps::of_plan(&kind, &measures);
    step.width =
        steps::width(plan.columns.iter().flat_map(|all| all.iter()).map(|it| it.data_type));
    let lines = if json { vec![shown.json(&step)] } else { shown.text(&step) };
    let rows: VecDeque<_> = lines.into_iter().map(|line| vec![Datum::text(line)]).collect();
    Ok(answer(&["QUERY PLAN"], rows, "EXPLAIN"))
}

/// The steps of a plan as text, without numbers.
pub(crate) fn outline(kind: &PlanKind) -> String {
    let step = steps::of_plan(kind, &BTreeMap::new());
    Shown { costs: false, actual: false }.text(&step).join("\n")
}

/// The bound statement. EXECUTE also gives the run its parameters.
fn plan_of(
    statement: &Statement,
    text: &Arc<str>,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<Arc<Plan>> {
    let unsupported = || Error::unsupported("EXPLAIN of this statement").into();
    let command = match Command::from(statement.clone()) {
        Command::Session(SessionStatement::Execute { name, parameters }) => {
            return prepared_plan(&name.value, &parameters, plans, context)?
                .1
                .ok_or_else(unsupported);
        }
        Command::Session(SessionStatement::Declare(declare)) => Command::Query(declare.query),
        command if command.is_planned() => command,
        _ => return Err(unsupported()),
    };
    let types = context.statement.run.parameter_types();
    inner_plan(&Prepared::new(command, types, text.clone()), plans, context)
}

/// Runs a statement to its end, with all its effects.
fn measure(
    plan: &Plan,
    kind: &PlanKind,
    context: &mut Context,
) -> Result<BTreeMap<usize, Measure>> {
    if let Running::Rows { rows: Rows::Cursor(mut cursor), .. } = start_as(plan, kind, context)? {
        while cursor.next(context)?.is_some() {
            context.charge(1)?;
        }
    }
    Ok(std::mem::take(&mut context.statement.run.meter.measures))
}
