//! EXPLAIN: runs the planner for a statement, and with ANALYZE the statement too.
//!
//! Nodes have no times, since the logic has no clock. Not here: the names of nodes (`steps`), and
//! text and JSON (`output`).

mod output;
mod steps;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;
use sqlparser::ast::{AnalyzeFormat, AnalyzeFormatKind, Statement, UtilityOption};

use self::output::Shown;
use crate::context::Context;
use crate::execute::{Cursor, Measure, Rows, Running, start_as};
use crate::names::parts;
use crate::outcome::{Result, refuse};
use crate::parser::{Command, Parsed};
use crate::plan::{Plan, PlanKind};
use crate::planner::plan_measured;
use crate::prepared::Prepared;
use crate::session::{Session, answer};

pub(crate) fn run(session: &mut Session, statement: &Statement) -> Result<Running> {
    let Statement::Explain { statement, analyze, format, options, .. } = statement else {
        return refuse(state::SYNTAX_ERROR, "EXPLAIN needs a statement");
    };
    let options = options.as_deref().unwrap_or_default();
    let is_on = |name| option(options, name).map(|value| !["false", "off", "0"].contains(&&*value));
    if let Some(other) = option(options, "format").filter(|name| name != "text" && name != "json") {
        return Err(Error::unsupported(format!("EXPLAIN in the format {other}")).into());
    }
    let json = matches!(
        format,
        Some(
            AnalyzeFormatKind::Keyword(AnalyzeFormat::JSON)
                | AnalyzeFormatKind::Assignment(AnalyzeFormat::JSON)
        )
    ) || option(options, "format").is_some_and(|format| format == "json");
    let shown = Shown {
        costs: is_on("costs").unwrap_or(true),
        actual: *analyze || is_on("analyze").unwrap_or(false),
    };
    let plan = plan_of(session, statement)?;
    let context = session.context();
    let kind = plan_measured(&plan.kind, context)?;
    let measures = if shown.actual { measure(&plan, &kind, context)? } else { BTreeMap::new() };
    let step = steps::of_plan(&kind, &measures);
    let lines = if json { vec![shown.json(&step)] } else { shown.text(&step) };
    let rows: VecDeque<_> = lines.into_iter().map(|line| vec![Datum::text(line)]).collect();
    Ok(answer(&["QUERY PLAN"], rows, "EXPLAIN"))
}

/// The steps of a plan as text, without numbers.
pub(crate) fn outline(kind: &PlanKind) -> String {
    let step = steps::of_plan(kind, &BTreeMap::new());
    Shown { costs: false, actual: false }.text(&step).join("\n")
}

fn option(options: &[UtilityOption], wanted: &str) -> Option<String> {
    let found = options.iter().find(|option| option.name.value.eq_ignore_ascii_case(wanted))?;
    let value = found.arg.as_ref().map_or_else(|| "true".to_owned(), ToString::to_string);
    Some(value.trim_matches(['\'', '"']).to_lowercase())
}

/// The bound statement. EXECUTE also gives the run its parameters.
fn plan_of(session: &mut Session, statement: &Statement) -> Result<Arc<Plan>> {
    let prepared = match statement {
        Statement::Execute { name: Some(name), parameters, .. } => {
            session.with_parameters(&parts(name).join("."), parameters)?
        }
        statement => {
            let command = Command::Statement(Box::new(statement.clone()));
            let types = session.context().statement.run.parameter_types();
            Arc::new(Prepared::new(Parsed { command }, types, session.text()))
        }
    };
    if !prepared.command.is_planned() {
        return Err(Error::unsupported("EXPLAIN of this statement").into());
    }
    session.plan(&prepared)
}

/// Runs a statement to its end, with all its effects.
fn measure(
    plan: &Plan,
    kind: &PlanKind,
    context: &mut Context,
) -> Result<BTreeMap<usize, Measure>> {
    if let Running::Rows { rows: Rows::Cursor(mut cursor), .. } = start_as(plan, kind, context)? {
        while cursor.next(context)?.is_some() {
            context.burn(1)?;
        }
    }
    Ok(std::mem::take(&mut context.statement.run.meter.measures))
}
