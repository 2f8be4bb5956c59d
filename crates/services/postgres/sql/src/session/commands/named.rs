//! Statements that a program can run as well as a client, and that return rows or use the session's
//! names: SHOW, EXPLAIN, and those about prepared statements and cursors.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_syntax::session::SessionStatement;
use sql_syntax::tree::{Expr, Ident, Statement, TypeName};
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;

use super::{answer, cursors, shown_name};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::execute::{self, Running};
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::plan::{Description, Plan};
use crate::planner::unless_refused;
use crate::session::explain;
use crate::session::missing;
use crate::session::named_statements::NamedStatement;
use crate::session::plan_cache::PlanCache;
use crate::session::prepared::Prepared;
use crate::session::program_changes::ProgramChange;
use crate::session::statement_cache::Syntax;
use crate::{bind, limits};

/// `None` for other statements. `text` is what the statement stands in.
pub(crate) fn run_named(
    statement: &SessionStatement,
    text: &Arc<str>,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<Option<Running>> {
    let Some(tag) = tag_of(statement) else { return Ok(None) };
    if context.programs.may_only_read() {
        let message = format!("{tag} is not allowed in a non-volatile function");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    match statement {
        SessionStatement::Show(name) => return show(name.as_deref(), context).map(Some),
        SessionStatement::Explain(explain) => {
            return explain::run(explain, text, plans, context).map(Some);
        }
        SessionStatement::Execute { name, parameters } => {
            let plan = prepared_plan(&name.value, parameters, plans, context)?.1;
            let plan = plan.ok_or_else(|| Error::unsupported("This statement in a function"))?;
            return execute::start(&plan, context).map(Some);
        }
        SessionStatement::Fetch { cursor, motion, moves } => {
            return context.fetch(&cursor.value, *motion, *moves).map(Some);
        }
        SessionStatement::Prepare { name, types, statement } => {
            prepare(name, types, statement, text, plans, context)?;
        }
        SessionStatement::Deallocate(name) => deallocate(name.as_ref(), context)?,
        SessionStatement::Declare(declare) => cursors::declare(declare, text, plans, context)?,
        SessionStatement::Close(Some(name)) => context.close_cursor(&name.value)?,
        SessionStatement::Close(None) => context.close_all_cursors(),
        _ => unreachable!("the others have no tag"),
    }
    Ok(Some(Running::Complete(tag.to_owned())))
}

fn tag_of(statement: &SessionStatement) -> Option<&'static str> {
    Some(match statement {
        SessionStatement::Show(_) => "SHOW",
        SessionStatement::Explain(_) => "EXPLAIN",
        SessionStatement::Execute { .. } => "EXECUTE",
        SessionStatement::Fetch { moves: false, .. } => "FETCH",
        SessionStatement::Fetch { moves: true, .. } => "MOVE",
        SessionStatement::Prepare { .. } => "PREPARE",
        SessionStatement::Deallocate(Some(_)) => "DEALLOCATE",
        SessionStatement::Deallocate(None) => "DEALLOCATE ALL",
        SessionStatement::Declare(_) => "DECLARE CURSOR",
        SessionStatement::Close(Some(_)) => "CLOSE CURSOR",
        SessionStatement::Close(None) => "CLOSE CURSOR ALL",
        _ => return None,
    })
}

fn show(name: Option<&str>, context: &Context) -> Result<Running> {
    let text = |row: [String; 3]| row.map(Datum::text).to_vec();
    let Some(name) = name.map(shown_name) else {
        let all = context.settings.all().into_iter();
        let rows = all.map(|(name, value)| text([name, value, String::new()])).collect();
        return Ok(answer(&["name", "setting", "description"], rows, "SHOW"));
    };
    let value = context.shown_setting(&name)?;
    Ok(answer(&[&name], VecDeque::from([vec![Datum::text(value)]]), "SHOW"))
}

fn prepare(
    name: &Ident,
    types: &[TypeName],
    statement: &Statement,
    text: &Arc<str>,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<()> {
    let name = folded(name);
    let types = types.iter().map(|data_type| bind::data_type(context, data_type));
    let types = types.collect::<Result<Vec<DataType>>>()?;
    // Only a text that has nothing but this PREPARE can be parsed again for it.
    let cached = match context.programs.is_running() || text.len() > limits::SHORT_TEXT_BYTES {
        true => None,
        false => {
            let syntax = Syntax { is_prepare: true, ..context.syntax() };
            unless_refused(context.prepare(text, types.clone(), syntax))?
        }
    };
    let prepared =
        cached.unwrap_or_else(|| Prepared::new(statement.clone().into(), types, text.clone()));
    plans.forget(&prepared);
    let plan = match prepared.command.is_planned() {
        true => Some(plans.plan_to_describe(&prepared, context)?),
        false => None,
    };
    context.keep_statement(&name, prepared, plan.as_deref(), true)?;
    context.note_program_change(ProgramChange::Prepared(name));
    Ok(())
}

fn deallocate(name: Option<&Ident>, context: &mut Context) -> Result<()> {
    let names = match name {
        Some(name) => vec![name.value.clone()],
        None => context.statements.by_name().keys().cloned().collect(),
    };
    // A repeated DEALLOCATE would remove what was prepared after it.
    context.statements.forbid_retry();
    for name in names {
        let statement = context.named_statement(&name)?.clone();
        context.statements.close(&name);
        context.note_program_change(ProgramChange::Deallocated(name, statement));
    }
    Ok(())
}

/// Finds a prepared statement and its plan, if it has one, and gives the run its parameters.
pub(crate) fn prepared_plan(
    name: &str,
    parameters: &[Expr],
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<(Prepared, Option<Arc<Plan>>)> {
    let statement = context.use_statement(name)?;
    if !statement.command.is_planned() {
        return Ok((statement, None));
    }
    let plan = plans.plan(&statement, context)?;
    statement.check_columns(&plan)?;
    let (wanted, given) = (plan.parameters.len(), parameters.len());
    if wanted != given {
        let message = format!("wrong number of parameters for prepared statement \"{name}\"");
        return Err(Error::new(state::SYNTAX_ERROR, message)
            .detail(format!("Expected {wanted} parameters but got {given}."))
            .into());
    }
    let values = parameters.iter().zip(&plan.parameters).map(|(parameter, &data_type)| {
        let value = context.defining(|it| bind::bind_over(it, parameter, &[], data_type))?;
        // Those of the run have other types than the binder has assumed.
        if value.has_parameter() && context.statement.run.variables.is_some() {
            return refuse(state::UNDEFINED_PARAMETER, "there is no parameter $1");
        }
        evaluate(&value, &[], context)
    });
    context.statement.run.parameters = values.collect::<Result<_>>()?;
    context.statement.run.variables = None;
    Ok((statement, Some(plan)))
}

/// The plan of a query within the running statement, which has its parameters or variables.
pub(crate) fn inner_plan(
    query: &Prepared,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<Arc<Plan>> {
    match context.statement.run.variables.clone() {
        Some(variables) => bind::plan_with(context, &query.command, variables).map(Arc::new),
        None => plans.plan(query, context),
    }
}

impl Context {
    pub(in crate::session) fn named_statement(&self, name: &str) -> Result<&NamedStatement> {
        let found = self.statements.by_name().get(name);
        found.ok_or_else(|| missing(state::INVALID_STATEMENT_NAME, "prepared statement", name))
    }

    /// A named statement, which is parsed again if the node has evicted it.
    pub(in crate::session) fn statement_named(&mut self, name: &str) -> Result<Prepared> {
        let source = match self.named_statement(name)?.prepared() {
            Ok(prepared) => return Ok(prepared),
            Err(source) => source.clone(),
        };
        let parsed = self.parse_again(&source)?;
        Ok(self.statements.renew(name, parsed))
    }

    /// The same for one that is about to be bound or executed.
    pub(in crate::session) fn use_statement(&mut self, name: &str) -> Result<Prepared> {
        match self.statements.note_use(name).and_then(|named| named.prepared().ok()) {
            Some(prepared) => Ok(prepared),
            None => self.statement_named(name),
        }
    }

    /// Names a statement. Only the unnamed one may be replaced.
    pub(in crate::session) fn keep_statement(
        &mut self,
        name: &str,
        mut prepared: Prepared,
        plan: Option<&Plan>,
        from_sql: bool,
    ) -> Result<()> {
        let statements = self.statements.by_name();
        if !name.is_empty() && statements.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return refuse(state::DUPLICATE_PREPARED_STATEMENT, message);
        }
        if statements.len() >= limits::PREPARED_STATEMENTS {
            return refuse(state::PROGRAM_LIMIT, "the session has too many prepared statements");
        }
        if prepared.text.len() > limits::SHORT_STATEMENT_BYTES {
            let texts = statements.values().map(|known| known.text().len());
            let long = texts.filter(|bytes| *bytes > limits::SHORT_STATEMENT_BYTES).sum::<usize>();
            if long > 0 && long + prepared.text.len() > limits::PREPARED_BYTES {
                let message = format!(
                    "the session's prepared statements have more than {} MiB of text",
                    limits::PREPARED_BYTES >> 20
                );
                return refuse(state::PROGRAM_LIMIT, message);
            }
        }
        // The session holds what it has prepared before.
        self.work.reserve(0)?;
        prepared.told = plan.map(|plan| match prepared.command.is_planned() {
            true => plan.description().clone(),
            false => Arc::new(Description { parameters: plan.parameters.clone(), columns: None }),
        });
        self.statements.insert(
            name,
            NamedStatement::new(prepared, from_sql, (self.now, self.syntax().has_escapes)),
        );
        Ok(())
    }
}
