//! Embedded SQL: statements and expressions of a program, planned once and run often.

use std::sync::Arc;

use sql_syntax::definition::{Definition, SettingChange};
use sql_syntax::session::{SessionStatement, TransactionStatement};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Row};

use super::call_stack::Quote;
use super::code::{Destination, Instruction, Source, Sql, Target};
use super::frame::Frame;
use crate::bind::{self, Fields, Typed, Variables};
use crate::catalog::Parameter;
use crate::command::Command;
use crate::context::{Context, Run, StatementKind};
use crate::execute::evaluate::evaluate;
use crate::execute::{self, Cursor, DetachedQuery, Restartable, RowQueue, Rows, Running, Tag};
use crate::functions::Body;
use crate::outcome::{Fail, Result, refuse};
use crate::parser;
use crate::plan::{Expr, OutputColumn, Plan, PlanKind};
use crate::session::plan_cache::PlanCache;
use crate::session::prepared::Prepared;
use crate::session::{run_named, run_shared};

/// Rows that a loop or cursor reads when it is opened. A query with fewer needs no snapshot.
const FIRST_ROWS: usize = 10;

/// A plan, and the fields that records had when it was made.
pub(super) struct Planned {
    fields: Vec<Option<Fields>>,
    /// Names and places of the tables that only the program has.
    tables: Vec<(String, usize)>,
    bound: Bound,
}

#[derive(Clone)]
enum Bound {
    Value(Arc<BoundValue>),
    Plan(Arc<Plan>),
}

/// An expression without a query.
pub(super) struct BoundValue {
    pub(super) typed: Typed,
    /// It calls no function that reads tables, waits or locks.
    pub(super) is_pure: bool,
}

impl BoundValue {
    fn new(typed: Typed) -> Self {
        let is_pure = !typed.expr.contains(|part, _| match part {
            Expr::Program(_) => true,
            Expr::Call(call) => {
                call.function.is_volatile() && matches!(call.function.body, Body::OfSession(_))
            }
            _ => false,
        });
        Self { typed, is_pure }
    }
}

/// How many rows of a query are read.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    All,
    /// All, but only to count them.
    Count,
    AtMost(usize),
    /// The first ones. [`Answer::rest`] gives the others.
    OnDemand,
    /// The same for a cursor, which may be closed early.
    Fetched,
}

/// What a statement has returned.
#[derive(Default)]
pub(super) struct Answer {
    /// `None` if it returns no rows.
    pub(super) columns: Option<Arc<[OutputColumn]>>,
    /// See [`Plan::keyed_tables`].
    pub(super) keyed_tables: Vec<u32>,
    pub(super) rows: Vec<Row>,
    /// Rows that it has returned or written.
    pub(super) count: usize,
    pub(super) rest: Option<Box<DetachedQuery>>,
    /// In the place of `rows` and `rest`, if a statement that is read on demand has run to its end.
    pub(super) spooled: RowQueue,
    /// The statement of an EXECUTE.
    pub(super) dynamic: Option<Prepared>,
}

impl Frame {
    pub(super) fn variables(&self, sql: &Sql) -> Arc<Variables> {
        Arc::new(Variables {
            names: sql.names.clone(),
            types: self.program.types.clone(),
            fields: self.fields.clone(),
            tables: self.tables.clone(),
            arguments: self.program.arguments.clone(),
            preferred: self.program.preferred,
        })
    }

    fn bound(&self, sql: &Sql, context: &mut Context) -> Result<Bound> {
        let id = (context.environment()?, sql.prepared.id());
        let tables = self.tables.iter().map(|table| (table.name.clone(), table.id));
        let tables: Vec<(String, usize)> = tables.collect();
        if let Some(known) = context.programs.plans.get(&id)
            && sql.names.iter().all(|one| known.fields[one.slot] == self.fields[one.slot])
            && known.tables == tables
        {
            return Ok(known.bound.clone());
        }
        context.refresh_snapshot()?;
        context.catalog()?;
        let (variables, literals) = (self.variables(sql), context.momentary_literals);
        let value = match &sql.value {
            Some(value) => bind::value_with(context, value, variables.clone()).map(Some),
            None => Ok(None),
        };
        let bound = match value {
            // A subquery needs the planner, as any statement does.
            Ok(Some(value)) if !value.expr.has_subquery() => {
                Bound::Value(Arc::new(BoundValue::new(value)))
            }
            Err(Fail::Error(error)) if !needs_query(&error) => return Err(Fail::Error(error)),
            Err(pause @ Fail::Pause(_)) => return Err(pause),
            _ => Bound::Plan(Arc::new(bind::plan_with(context, &sql.prepared.command, variables)?)),
        };
        if self.program.rereads_literals && context.momentary_literals > literals {
            return Ok(bound);
        }
        let planned = Planned { fields: self.fields.clone(), tables, bound: bound.clone() };
        let id = (context.environment()?, id.1);
        context.programs.plans.insert(id, planned);
        Ok(bound)
    }

    /// The plan of a statement that is no mere expression.
    pub(super) fn plan_of(&self, sql: &Sql, context: &mut Context) -> Result<Arc<Plan>> {
        match self.bound(sql, context)? {
            Bound::Plan(plan) => Ok(plan),
            Bound::Value(_) => refuse(state::SYNTAX_ERROR, "this statement has no plan"),
        }
    }

    /// The variables that a CALL passes as INOUT parameters.
    pub(super) fn outputs_of_call(&self, sql: &Sql, context: &mut Context) -> Result<Destination> {
        let plan = self.plan_of(sql, context)?;
        let PlanKind::Call(Expr::Program(call)) = &*plan.kind else {
            return refuse(state::SYNTAX_ERROR, "query has no destination for result data");
        };
        let target = |output: &Parameter| {
            let mut inputs = call.routine.inputs().zip(call.arguments.iter().map(Expr::unpadded));
            match inputs.find(|(input, _)| std::ptr::eq(*input, output)) {
                Some((_, &Expr::Parameter(slot))) if !self.program.slots[slot].is_constant => {
                    Ok(Target::Variable(slot))
                }
                _ => {
                    let message = format!(
                        "procedure parameter \"{}\" is an output parameter but corresponding \
                         argument is not writable",
                        output.name
                    );
                    refuse(state::SYNTAX_ERROR, message)
                }
            }
        };
        let targets = call.routine.outputs().map(target).collect::<Result<_>>()?;
        Ok(Destination { targets, strict: false })
    }

    pub(super) fn run_with_values(&self) -> Run {
        let results = self.tables.iter().map(|table| (table.id, table.rows.clone())).collect();
        let (parameters, sees_earlier) = (self.values.clone(), self.sees_earlier);
        Run { parameters, results, sees_earlier, ..Run::default() }
    }

    /// An expression as it is bound, unless it needs a query.
    pub(super) fn expression(
        &self,
        sql: &Sql,
        context: &mut Context,
    ) -> Result<Option<Arc<BoundValue>>> {
        Ok(match self.bound(sql, context)? {
            Bound::Value(value) => Some(value),
            Bound::Plan(_) => None,
        })
    }

    /// Computes a bound expression, or a part of one. Unless it is pure, that is a statement.
    pub(super) fn compute(
        &self,
        expr: &Expr,
        is_pure: bool,
        context: &mut Context,
    ) -> Result<Datum> {
        let compute = |context: &mut Context| {
            let outer = std::mem::replace(&mut context.statement.run, self.run_with_values());
            let value = evaluate(expr, &[], context);
            context.statement.run = outer;
            value
        };
        if is_pure {
            compute(context)
        } else {
            context.inner_statement(StatementKind::Read, compute)
        }
    }

    /// A restart may find another schema, so each run looks for the plan.
    fn run_planned(&self, sql: &Sql, wanted: Wanted, context: &mut Context) -> Result<Answer> {
        context.inner_statement(StatementKind::of(&sql.prepared.command), |context| {
            let (plan, run) = (self.plan_of(sql, context)?, self.run_with_values());
            run_quoted(&plan, &sql.quote, run, wanted, context)
        })
    }

    /// Computes an expression, and tells its type.
    pub(super) fn value(&self, sql: &Sql, context: &mut Context) -> Result<(Datum, DataType)> {
        if let Some(value) = self.expression(sql, context)? {
            let BoundValue { typed, is_pure } = &*value;
            return Ok((self.compute(&typed.expr, *is_pure, context)?, typed.data_type));
        }
        let mut answer = self.run_planned(sql, Wanted::AtMost(2), context)?;
        let columns = answer.columns.as_deref().unwrap_or_default();
        if columns.len() != 1 {
            let message = format!("query returned {} columns", columns.len());
            return refuse(state::SYNTAX_ERROR, message);
        }
        if answer.rows.len() > 1 {
            return refuse(state::CARDINALITY_VIOLATION, "query returned more than one row");
        }
        let value = answer.rows.pop().and_then(|mut row| row.pop()).unwrap_or_default();
        Ok((value, columns[0].data_type))
    }

    pub(super) fn is_true(&self, sql: &Sql, context: &mut Context) -> Result<bool> {
        let (value, from) = self.value(sql, context)?;
        let value = super::frame::convert(value, from, DataType::BOOL, context)?;
        Ok(value.is_true())
    }

    /// Runs a statement, and reads the wanted rows.
    pub(super) fn answer(
        &self,
        sql: &Sql,
        wanted: Wanted,
        context: &mut Context,
    ) -> Result<Answer> {
        if !sql.prepared.command.is_planned() {
            let kind = StatementKind::of(&sql.prepared.command);
            let run = || match sql.prepared.command.holds_query() {
                true => Run { variables: Some(self.variables(sql)), ..self.run_with_values() },
                false => Run::default(),
            };
            return context.inner_statement(kind, |context| {
                context.quoting(&sql.quote, |it| run_command(&sql.prepared, run(), wanted, it))
            });
        }
        match sql.value.is_some() && self.expression(sql, context)?.is_some() {
            false => self.run_planned(sql, wanted, context),
            true => {
                let (value, data_type) = context.quoting(&sql.quote, |it| self.value(sql, it))?;
                let column = OutputColumn::computed("?column?", data_type);
                let rows = vec![vec![value]];
                Ok(Answer {
                    columns: Some(Arc::new([column])),
                    rows,
                    count: 1,
                    ..Answer::default()
                })
            }
        }
    }

    pub(super) fn answer_of(
        &self,
        source: &Source,
        wanted: Wanted,
        context: &mut Context,
    ) -> Result<Answer> {
        let (text, using) = match source {
            Source::Fixed(sql) => return self.answer(sql, wanted, context),
            Source::Computed { text, using } => (text, using),
        };
        let (text, from) = self.value(text, context)?;
        let text = super::frame::convert(text, from, DataType::TEXT, context)?;
        if text.is_null() {
            let message = "query string argument of EXECUTE is null";
            return refuse(state::NULL_NOT_ALLOWED, message);
        }
        let (parameters, variables) = self.using(using, context)?;
        let text: Arc<str> = Arc::from(text.as_text());
        context.work.reserve(parser::memory_for(&text))?;
        let quote = Quote { kind: Quote::STATEMENT, text: text.clone() };
        let mut answer = Answer::default();
        for parsed in parser::parse(&text)? {
            let mut command = Command::from(parsed);
            if let Command::Query(query) = &mut command {
                query.is_cursor = matches!(wanted, Wanted::Fetched);
            }
            let statement = Prepared::new(command, Vec::new(), text.clone());
            let command = &statement.command;
            answer = context.inner_statement(StatementKind::of(command), |context| {
                let (parameters, variables) = (parameters.clone(), variables.clone());
                let run = Run { parameters, sees_earlier: false, ..self.run_with_values() };
                if command.is_planned() {
                    let plan = bind::plan_with(context, command, variables)?;
                    return run_quoted(&plan, &quote, run, wanted, context);
                }
                let run = Run { variables: Some(variables), ..run };
                context.quoting(&quote, |it| run_command(&statement, run, wanted, it))
            })?;
            answer.dynamic = Some(statement);
        }
        Ok(answer)
    }

    /// The values of USING. Dynamic SQL names these by number, and the program's tables.
    fn using(
        &self,
        using: &[Sql],
        context: &mut Context,
    ) -> Result<(Arc<[Datum]>, Arc<Variables>)> {
        let (mut values, mut types, mut fields) = (Vec::new(), Vec::new(), Vec::new());
        for sql in using {
            let (value, kind) = self.value(sql, context)?;
            types.push(if kind.oid == oid::UNKNOWN { DataType::TEXT } else { kind });
            fields.push(match &value {
                Datum::Record(record) if kind.oid == oid::RECORD => Some(record.fields.clone()),
                _ => None,
            });
            values.push(value);
        }
        let variables = Variables {
            names: Arc::from([]),
            types: types.into(),
            fields,
            tables: self.tables.clone(),
            arguments: (0..using.len()).collect(),
            preferred: self.program.preferred,
        };
        Ok((values.into(), Arc::new(variables)))
    }

    /// Plans all statements, to find mistakes before the function is called.
    pub(super) fn check_statements(&self, context: &mut Context) -> Result<()> {
        for instruction in &self.program.code {
            let (Instruction::Perform(sql)
            | Instruction::ReturnRow(sql)
            | Instruction::ReturnQuery(Source::Fixed(sql))) = instruction
            else {
                continue;
            };
            if sql.prepared.command.is_planned() {
                bind::plan_with(context, &sql.prepared.command, self.variables(sql))?;
            }
        }
        Ok(())
    }
}

/// Aggregates and sets of rows are parts of queries only.
fn needs_query(error: &Error) -> bool {
    [state::GROUPING_ERROR, state::WINDOWING_ERROR, state::FEATURE_NOT_SUPPORTED]
        .contains(&error.code)
}

/// As in PostgreSQL, errors quote a statement unless its rows are read one by one.
fn run_quoted(
    plan: &Plan,
    quote: &Quote,
    run: Run,
    wanted: Wanted,
    context: &mut Context,
) -> Result<Answer> {
    match wanted {
        Wanted::OnDemand | Wanted::Fetched => run_plan(plan, run, wanted, context),
        _ => context.quoting(quote, |context| run_plan(plan, run, wanted, context)),
    }
}

/// Runs a statement of the server within the current one.
pub(crate) fn run_for_rows(plan: &Plan, run: Run, context: &mut Context) -> Result<Vec<Row>> {
    Ok(run_plan(plan, run, Wanted::All, context)?.rows)
}

fn run_plan(plan: &Plan, run: Run, wanted: Wanted, context: &mut Context) -> Result<Answer> {
    let command = match &*plan.kind {
        PlanKind::Insert(_) => Some("INSERT"),
        PlanKind::Update(_) => Some("UPDATE"),
        PlanKind::Delete(_) => Some("DELETE"),
        PlanKind::Merge(_) => Some("MERGE"),
        PlanKind::Query { .. } | PlanKind::Call(_) => None,
    };
    if let Some(command) = command
        && context.programs.may_only_read()
    {
        let message = format!("{command} is not allowed in a non-volatile function");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let run = Run { is_cursor: matches!(wanted, Wanted::Fetched), ..run };
    let answer = context.nested(run, |it| take(execute::start(plan, it)?, wanted, it))?;
    Ok(Answer { keyed_tables: plan.keyed_tables.clone(), ..answer })
}

fn take(running: Running, wanted: Wanted, context: &mut Context) -> Result<Answer> {
    match running {
        Running::Rows { columns, rows, tag } => {
            let mut answer = match rows {
                Rows::Ready(rows) => take_ready(rows, wanted)?,
                Rows::Cursor(query) => read(query, wanted, context)?,
            };
            // FETCH returns the rows of a cursor with their keys.
            if matches!(tag, Tag::Fetch) {
                answer.rows.iter_mut().for_each(|row| row.truncate(columns.len()));
            }
            Ok(Answer { columns: Some(columns), ..answer })
        }
        Running::Complete(tag) => Ok(Answer { count: counted(&tag), ..Answer::default() }),
        _ => Err(Error::unsupported("COPY in a function").into()),
    }
}

fn take_ready(mut ready: RowQueue, wanted: Wanted) -> Result<Answer> {
    let count = ready.len();
    let rows = match wanted {
        Wanted::All => ready.up_to(usize::MAX)?,
        Wanted::AtMost(rows) => ready.up_to(rows)?,
        Wanted::Count => Vec::new(),
        Wanted::OnDemand | Wanted::Fetched => {
            return Ok(Answer { count, spooled: ready, ..Answer::default() });
        }
    };
    Ok(Answer { count, rows, ..Answer::default() })
}

fn read(mut query: Restartable, wanted: Wanted, context: &mut Context) -> Result<Answer> {
    let most = match wanted {
        Wanted::All | Wanted::Count => usize::MAX,
        Wanted::AtMost(rows) => rows,
        Wanted::OnDemand | Wanted::Fetched => FIRST_ROWS,
    };
    let mut answer = Answer::default();
    while answer.rows.len() < most
        && let Some(row) = query.next(context)?
    {
        context.charge(1)?;
        answer.count += 1;
        answer.rows.extend((!matches!(wanted, Wanted::Count)).then_some(row));
    }
    if matches!(wanted, Wanted::OnDemand | Wanted::Fetched) && answer.rows.len() == most {
        answer.rest = Some(Box::new(DetachedQuery::new(query, context)?));
    }
    Ok(answer)
}

/// The number at the end of a command tag.
fn counted(tag: &str) -> usize {
    tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Runs a statement that has no plan.
fn run_command(
    statement: &Prepared,
    run: Run,
    wanted: Wanted,
    context: &mut Context,
) -> Result<Answer> {
    context.nested(run, |context| {
        let (command, text) = (&statement.command, &statement.text);
        let named = match command {
            Command::Session(inner) => run_named(inner, text, &mut PlanCache::default(), context)?,
            _ => None,
        };
        let running = match named {
            Some(running) => running,
            None => Running::Complete(run_without_rows(command, context)?),
        };
        take(running, wanted, context)
    })
}

/// Returns the command tag.
fn run_without_rows(command: &Command, context: &mut Context) -> Result<String> {
    use TransactionStatement::{Commit, Rollback, RollbackTo, SetModes, SetSnapshot};
    match command {
        Command::Session(SessionStatement::Transaction(statement)) => match statement {
            Commit { .. } | Rollback { .. } | RollbackTo(_) => {
                refuse(state::INVALID_TERMINATION, "invalid transaction termination")
            }
            SetModes(_) | SetSnapshot(_) => {
                Err(Error::unsupported("SET TRANSACTION in a function").into())
            }
            _ => {
                let message = "unsupported transaction command in PL/pgSQL";
                refuse(state::FEATURE_NOT_SUPPORTED, message)
            }
        },
        command @ Command::Session(SessionStatement::Set { change, is_local, tag }) => {
            let (name, value) = match change {
                SettingChange::Set { name, value } => (name, Some(value.clone())),
                SettingChange::FromCurrent(name) => {
                    (name, Some(context.shown_setting(name)?.to_owned()))
                }
                SettingChange::Reset(name) => (name, None),
                SettingChange::ResetAll => return run_shared(context, command),
            };
            context.set_within_statement(name.clone(), value, *is_local)?;
            Ok((*tag).to_owned())
        }
        Command::Definition(definition) if needs_own_transaction(definition) => {
            Err(Error::unsupported("This statement in a function").into())
        }
        command => run_shared(context, command),
    }
}

fn needs_own_transaction(definition: &Definition) -> bool {
    match definition {
        Definition::Database(change) => change.needs_own_transaction(),
        other => matches!(other, Definition::MoveRows(_)),
    }
}
