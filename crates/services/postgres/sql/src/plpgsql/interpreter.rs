//! Interpreter: runs the instructions of a program, one after another.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, element_of, oid};
use sql_types::value::datum::{Datum, Record, Row};

use super::code::{Destination, HELD, Heights, Instruction, SQLERRM, SQLSTATE, Source, Sql};
use super::embedded::{Answer, Wanted};
use super::exceptions;
use super::frame::{Frame, convert};
use crate::context::cursor_position::Position;
use crate::context::{Context, Savepoint};
use crate::execute::{DetachedQuery, RowHistory, RowQueue};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::OutputColumn;

/// Rows that a loop reads at once after its first ones, as in PostgreSQL.
const LOOP_ROWS: usize = 50;

/// A loop that is running. Plain loops and WHILE need none.
pub(super) struct Loop {
    values: Values,
    /// Whether it has begun with a value.
    used: bool,
}

enum Values {
    Range { next: Option<i64>, end: i64, step: i64 },
    Rows { columns: Arc<[OutputColumn]>, rows: LoopRows },
    Elements { element: DataType, values: Arc<[Datum]>, next: usize },
}

/// The rows of a loop's query: those that are read, and the others.
struct LoopRows {
    read: RowQueue,
    rest: Option<Box<DetachedQuery>>,
    /// All that were left at the first end of a transaction. `read` has the last of them.
    held: Option<RowHistory>,
    /// They come from RETURNING.
    are_written: bool,
    /// The slot for the position of each row, and the tables whose keys follow its columns.
    position: Option<(usize, Vec<u32>)>,
}

impl Loop {
    pub(super) fn copy(&self) -> Self {
        let values = match &self.values {
            &Values::Range { next, end, step } => Values::Range { next, end, step },
            Values::Rows { columns, rows } => {
                Values::Rows { columns: columns.clone(), rows: rows.copy() }
            }
            Values::Elements { element, values, next } => {
                Values::Elements { element: *element, values: values.clone(), next: *next }
            }
        };
        Self { values, used: self.used }
    }
}

impl LoopRows {
    fn next_row(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if let Some(rest) = self.rest.as_mut().filter(|_| self.read.is_empty()) {
            self.read = rest.up_to(LOOP_ROWS, context)?.into();
        }
        self.read.next_row()
    }

    /// Reads all rows that are left, so that they outlast the transaction.
    fn hold(&mut self, context: &mut Context) -> Result<()> {
        if self.are_written {
            let message =
                "cannot perform transaction commands inside a cursor loop that is not read-only";
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        if self.held.is_none() {
            let mut held = RowHistory::default();
            held.extend(std::mem::take(&mut self.read));
            if let Some(mut rest) = self.rest.take() {
                held.extend(rest.at_least(usize::MAX, context)?);
            }
            self.read = held.forward(0..held.len());
            self.held = Some(held);
        }
        Ok(())
    }

    fn copy(&self) -> Self {
        let held = self.held.clone().expect("only held loops are copied");
        let read = held.forward(held.len() - self.read.len()..held.len());
        Self {
            read,
            rest: None,
            held: Some(held),
            are_written: false,
            position: self.position.clone(),
        }
    }
}

/// A block that is running.
#[derive(Clone)]
pub(super) struct Attempt {
    /// The instruction with its handlers.
    at: usize,
    savepoint: Savepoint,
    /// Locks that are taken above this depth end if the block fails.
    lock_depth: usize,
    loops: usize,
    errors: usize,
    changed_settings: usize,
    settings: crate::settings::Settings,
}

/// What follows an instruction.
pub(super) enum Flow {
    Next,
    To(usize),
    Return(Option<Datum>),
}

impl Frame {
    /// Runs the program, and returns what RETURN says; `None` without one.
    pub(super) fn run(&mut self, context: &mut Context) -> Result<Option<Datum>> {
        let depth = context.locks.depth();
        let returned = self.run_code(context);
        context.locks.leave_blocks(depth, &returned);
        returned.inspect(|_| context.programs.calls.go_to(None))
    }

    fn run_code(&mut self, context: &mut Context) -> Result<Option<Datum>> {
        let program = self.program.clone();
        let mut at = 0;
        while let Some(instruction) = program.code.get(at) {
            context.programs.calls.go_to(Some(at));
            context.charge(1)?;
            at = match self.step(instruction, at, context) {
                Ok(Flow::Next) => at + 1,
                Ok(Flow::To(next)) => next,
                Ok(Flow::Return(value)) => return Ok(value),
                Err(Fail::Error(error)) => self.handle(*error, context)?,
                Err(pause) => return Err(pause),
            };
        }
        Ok(None)
    }

    /// Whether it is within a block that has handlers.
    pub(super) fn catches_errors(&self) -> bool {
        self.attempts.iter().any(|attempt| {
            matches!(&self.program.code[attempt.at], Instruction::Attempt(all) if !all.is_empty())
        })
    }

    /// Must come before the transaction ends.
    pub(super) fn hold_loops(&mut self, context: &mut Context) -> Result<()> {
        self.loops.iter_mut().try_for_each(|one| match &mut one.values {
            Values::Rows { rows, .. } => rows.hold(context),
            Values::Range { .. } | Values::Elements { .. } => Ok(()),
        })
    }

    /// Finds the handler of an error, and takes back what its block has done.
    pub(super) fn handle(&mut self, mut error: Error, context: &mut Context) -> Result<usize> {
        context.programs.calls.trace(&mut error);
        let program = self.program.clone();
        while let Some(attempt) = self.attempts.pop() {
            let Some(Instruction::Attempt(handlers)) = program.code.get(attempt.at) else {
                continue;
            };
            let fits = |handler: &&super::code::Handler| {
                handler.conditions.iter().any(|condition| exceptions::fits(condition, &error))
            };
            let Some(handler) = handlers.iter().find(fits) else {
                context.locks.set_depth(attempt.lock_depth);
                continue;
            };
            context.abort_to(&attempt.savepoint);
            context.locks.free_above(attempt.lock_depth);
            context.changed_settings.truncate(attempt.changed_settings);
            context.settings = attempt.settings;
            self.loops.truncate(attempt.loops);
            self.errors.truncate(attempt.errors);
            self.begin_handling(context.without_hidden_values(error));
            return Ok(handler.at);
        }
        Err(error.into())
    }

    fn begin_handling(&mut self, error: Error) {
        self.put(SQLSTATE, Datum::text(error.code.0));
        self.put(SQLERRM, Datum::text(&error.message));
        self.errors.push(error);
    }

    fn end_handling(&mut self) {
        self.errors.pop();
        if let Some(error) = self.errors.pop() {
            self.begin_handling(error);
        }
    }

    pub(super) fn step(
        &mut self,
        step: &Instruction,
        at: usize,
        context: &mut Context,
    ) -> Result<Flow> {
        match step {
            Instruction::Jump(to) => return Ok(Flow::To(*to)),
            Instruction::JumpUnless { condition, to } => {
                return Ok(if self.is_true(condition, context)? {
                    Flow::Next
                } else {
                    Flow::To(*to)
                });
            }
            Instruction::Clear(slot) => {
                super::domains::check(self.program.slots[*slot].domain, &Datum::Null, context)?;
                self.put(*slot, Datum::Null);
            }
            Instruction::Assign { target, value } => {
                if !self.append(target, value, context)? {
                    let (value, from) = self.value(value, context)?;
                    self.assign(target, value, from, context)?;
                }
            }
            Instruction::Leave { heights, to } => {
                self.leave(*heights, context);
                return Ok(Flow::To(*to));
            }
            Instruction::Next { into, end } => {
                return Ok(if self.next(into, context)? { Flow::Next } else { Flow::To(*end) });
            }
            Instruction::Attempt(handlers) => {
                self.begin_attempt(at, handlers.is_empty(), context)?
            }
            Instruction::EndAttempt => {
                self.end_attempts(self.attempts.len().saturating_sub(1), context)
            }
            Instruction::EndHandler => self.end_handling(),
            Instruction::Return(value) => return self.return_value(value.as_ref(), context),
            Instruction::ReturnRow(sql) => return self.return_row(sql, context),
            Instruction::NoCase => {
                let error = Error::new(state::CASE_NOT_FOUND, "case not found");
                return Err(error.hint("CASE statement is missing ELSE part.").into());
            }
            other => self.more(other, context)?,
        }
        Ok(Flow::Next)
    }

    /// Instructions that never jump.
    fn more(&mut self, step: &Instruction, context: &mut Context) -> Result<()> {
        match step {
            Instruction::Run { source, into } => self.run_statement(source, into.as_ref(), context),
            Instruction::Perform(sql) => {
                let answer = self.answer(sql, Wanted::Count, context)?;
                self.note_count(answer.count);
                Ok(())
            }
            Instruction::Range { from, to, step, reverse } => {
                self.begin_range(from, to, step.as_ref(), *reverse, context)
            }
            Instruction::Rows { source, position } => {
                let answer = self.answer_of(source, Wanted::OnDemand, context)?;
                let columns = answer.columns.ok_or_else(no_rows)?;
                let are_written = matches!(source, Source::Fixed(sql) if sql.writes());
                let read = if answer.rows.is_empty() { answer.spooled } else { answer.rows.into() };
                let position = position.map(|slot| (slot, answer.keyed_tables));
                let rows = LoopRows { read, rest: answer.rest, held: None, are_written, position };
                self.begin_loop(Values::Rows { columns, rows });
                Ok(())
            }
            Instruction::Elements { array, slice } => self.begin_elements(array, *slice, context),
            Instruction::Open { slot, source } => self.open(*slot, source, context),
            Instruction::Fetch { slot, step, into } => {
                self.fetch(*slot, step, into.as_ref(), context)
            }
            Instruction::Hold { slot, value } => {
                let (value, kind) = self.value(value, context)?;
                let fields = Arc::new([(HELD.to_owned(), kind.settled())]);
                self.put(*slot, Datum::Record(Arc::new(Record { fields, values: vec![value] })));
                Ok(())
            }
            Instruction::Close(slot) => self.close(*slot, context),
            Instruction::ReturnNext(value) => self.return_next(value.as_ref(), context),
            Instruction::ReturnQuery(source) => {
                let answer = self.answer_of(source, Wanted::All, context)?;
                let columns = answer.columns.ok_or_else(no_rows)?;
                self.note_count(answer.count);
                for row in answer.rows {
                    context.charge(1)?;
                    let row = self.shaped_row(&columns, row, context)?;
                    self.returned.push(row);
                }
                Ok(())
            }
            Instruction::Raise(raise) => self.raise(raise, context),
            Instruction::Assert { condition, message } => {
                self.assert(condition, message.as_ref(), context)
            }
            Instruction::Diagnostics { stacked, items } => {
                self.diagnostics(*stacked, items, context)
            }
            _ => unreachable!("`step` does the others"),
        }
    }

    fn note_count(&mut self, count: usize) {
        self.row_count = count;
        self.set_found(count > 0);
    }

    fn leave(&mut self, heights: Heights, context: &mut Context) {
        let left = self.loops.drain(heights.loops..);
        if let Some(used) = left.map(|left| left.used).reduce(|_, last| last) {
            self.set_found(used);
        }
        self.end_attempts(heights.attempts, context);
        while self.errors.len() > heights.errors {
            self.end_handling();
        }
    }

    /// Leaves all blocks but so many. Their locks stay.
    fn end_attempts(&mut self, kept: usize, context: &mut Context) {
        if let Some(outermost) = self.attempts.get(kept) {
            context.locks.set_depth(outermost.lock_depth);
        }
        self.attempts.truncate(kept);
    }

    fn begin_attempt(&mut self, at: usize, is_plain: bool, context: &mut Context) -> Result<()> {
        let lock_depth = context.locks.depth();
        if !is_plain && !context.programs.may_only_read() {
            // The locks that the calling statement has left for later are none of this block's.
            context.begin_ordered_effect()?;
            context.locks.set_depth(lock_depth + 1);
        }
        self.attempts.push(Attempt {
            at,
            savepoint: if is_plain { Savepoint::default() } else { context.savepoint() },
            lock_depth,
            loops: self.loops.len(),
            errors: self.errors.len(),
            changed_settings: context.changed_settings.len(),
            settings: context.settings.clone(),
        });
        Ok(())
    }

    fn begin_loop(&mut self, values: Values) {
        self.loops.push(Loop { values, used: false });
    }

    fn begin_range(
        &mut self,
        from: &Sql,
        to: &Sql,
        step: Option<&Sql>,
        reverse: bool,
        context: &mut Context,
    ) -> Result<()> {
        let mut number = |sql: &Sql, what: &str| -> Result<i64> {
            let (value, from) = self.value(sql, context)?;
            let value = convert(value, from, DataType::INT4, context)?;
            let message = format!("{what} of FOR loop cannot be null");
            Ok(value.as_int().ok_or_else(|| Error::new(state::NULL_NOT_ALLOWED, message))?)
        };
        let (next, end) = (number(from, "lower bound")?, number(to, "upper bound")?);
        let step = step.map_or(Ok(1), |step| number(step, "BY value"))?;
        if step <= 0 {
            let message = "BY value of FOR loop must be greater than zero";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        let step = if reverse { -step } else { step };
        self.begin_loop(Values::Range { next: Some(next), end, step });
        Ok(())
    }

    fn begin_elements(&mut self, sql: &Sql, slice: usize, context: &mut Context) -> Result<()> {
        let (value, data_type) = self.value(sql, context)?;
        let Datum::Array(array) = &value else {
            let message = match value {
                Datum::Null => "FOREACH expression must not be null",
                _ => "FOREACH expression must yield an array",
            };
            let code =
                if value.is_null() { state::NULL_NOT_ALLOWED } else { state::DATATYPE_MISMATCH };
            return refuse(code, message);
        };
        let mut element = DataType::plain(element_of(data_type.oid).unwrap_or(array.element));
        let mut values = array.values.clone();
        if slice > 0 {
            element = data_type;
            values = array.parts(slice)?;
        }
        self.begin_loop(Values::Elements { element, values: values.into(), next: 0 });
        Ok(())
    }

    /// Gives the innermost loop its next value, or ends it.
    fn next(&mut self, into: &Destination, context: &mut Context) -> Result<bool> {
        let Some(mut current) = self.loops.pop() else { return Ok(false) };
        let found = match &mut current.values {
            Values::Range { next, end, step } => {
                let value = next.filter(|next| if *step > 0 { next <= end } else { next >= end });
                *next = value.and_then(|value| value.checked_add(*step));
                *next = next.filter(|next| i32::try_from(*next).is_ok());
                match value {
                    Some(value) => {
                        let target = &into.targets[0];
                        self.assign(target, Datum::Int(value), DataType::INT4, context)?;
                        true
                    }
                    None => false,
                }
            }
            Values::Rows { columns, rows } => match rows.next_row(context)? {
                Some(row) => {
                    if let Some((slot, tables)) = &rows.position {
                        self.put(*slot, Position::of(tables, Some(&row)).encode());
                    }
                    let columns = columns.clone();
                    self.store(into, &columns, Some(row), context)?;
                    true
                }
                None => false,
            },
            Values::Elements { element, values, next } => match values.get(*next).cloned() {
                Some(value) => {
                    *next += 1;
                    self.store_element(into, value, *element, context)?;
                    true
                }
                None => false,
            },
        };
        match found {
            true => {
                current.used = true;
                self.loops.push(current);
            }
            false => self.set_found(current.used),
        }
        Ok(found)
    }

    fn run_statement(
        &mut self,
        source: &Source,
        into: Option<&Destination>,
        context: &mut Context,
    ) -> Result<()> {
        // One more tells whether there are too many.
        let takes_row = into.is_some() || matches!(source, Source::Fixed(sql) if sql.is_call());
        let wanted = if takes_row { Wanted::AtMost(2) } else { Wanted::Count };
        let answer = self.answer_of(source, wanted, context)?;
        self.take_answer(source, into, answer, context)
    }

    /// Gives the variables what a statement has returned.
    pub(super) fn take_answer(
        &mut self,
        source: &Source,
        into: Option<&Destination>,
        answer: Answer,
        context: &mut Context,
    ) -> Result<()> {
        let is_dynamic = matches!(source, Source::Computed { .. });
        if let (Source::Fixed(sql), Some(columns), None) = (source, &answer.columns, into)
            && sql.is_call()
        {
            let into = self.outputs_of_call(sql, context)?;
            return self.store(&into, columns, answer.rows.into_iter().next(), context);
        }
        let Some(into) = into else {
            if answer.columns.is_some() && !is_dynamic {
                let message = "query has no destination for result data";
                return Err(Error::new(state::SYNTAX_ERROR, message)
                    .hint("If you want to discard the results of a SELECT, use PERFORM instead.")
                    .into());
            }
            self.row_count = answer.count;
            if !is_dynamic {
                self.set_found(answer.count > 0);
            }
            return Ok(());
        };
        let Some(columns) = answer.columns else {
            let message = "INTO used with a command that cannot return data";
            return refuse(state::SYNTAX_ERROR, message);
        };
        let writes = matches!(source, Source::Fixed(sql) if sql.writes());
        if answer.rows.len() > 1 && (into.strict || writes) {
            return refuse(state::TOO_MANY_ROWS, "query returned more than one row");
        }
        let row = answer.rows.into_iter().next();
        if row.is_none() && into.strict {
            return refuse(state::NO_DATA, "query returned no rows");
        }
        self.row_count = usize::from(row.is_some());
        if !is_dynamic {
            self.set_found(row.is_some());
        }
        self.store(into, &columns, row, context)
    }

    fn return_value(&mut self, value: Option<&Sql>, context: &mut Context) -> Result<Flow> {
        let Some(value) = value else {
            // Nothing is wanted, or the OUT parameters say it.
            return Ok(Flow::Return(Some(Datum::Null)));
        };
        let (value, from) = self.value(value, context)?;
        self.shaped(value, from, context).map(|value| Flow::Return(Some(value)))
    }

    /// The last statement of a function in SQL.
    fn return_row(&mut self, sql: &Sql, context: &mut Context) -> Result<Flow> {
        let answer = self.answer(sql, Wanted::AtMost(1), context)?;
        self.row_count = answer.rows.len();
        let row = match (answer.columns, answer.rows.into_iter().next()) {
            (Some(columns), Some(row)) if !self.returns_nothing() => {
                self.shaped_row(&columns, row, context)?
            }
            _ => Datum::Null,
        };
        Ok(Flow::Return(Some(row)))
    }

    fn returns_nothing(&self) -> bool {
        matches!(&self.shape, super::Shape::Value(kind) if kind.oid == oid::VOID)
    }

    fn return_next(&mut self, value: Option<&Sql>, context: &mut Context) -> Result<()> {
        let value = match value {
            Some(value) => {
                let (value, from) = self.value(value, context)?;
                self.shaped(value, from, context)?
            }
            None => self.outputs(context)?,
        };
        self.returned.push(value);
        Ok(())
    }
}

fn no_rows() -> Error {
    Error::new(state::SYNTAX_ERROR, "cannot open a query that returns no rows")
}
