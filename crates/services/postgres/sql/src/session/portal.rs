//! Portal: a statement with its parameters, and how far its rows were handed out.

use std::sync::Arc;

use mutants::Threshold;
use sql_syntax::session::{Motion, SessionStatement, TransactionStatement};
use sql_types::error::{Error, state};
use sql_types::limits::TEXT_BYTES;
use sql_types::value::datum::Datum;
use sql_types::value::{binary_form, text_form};
use sql_types::work::{check_written, large_bytes};

use super::formats::Formats;
use super::procedure_run::ProcedureRun;
use super::shapes::Shaped;
use super::transaction_block::{End, serialization_failure};
use super::{CopyInput, Session};
use crate::command::Command;
use crate::context::{Context, Run, StatementKind, locks_rows};
use crate::execute::{Cursor, Restartable, RowQueue, Rows, Running, Tag};
use crate::limits;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::OutputColumn;
use crate::plpgsql::cursors::{Declaration, OpenCursor};
use crate::session::prepared::Prepared;
use crate::step::{DataRow, Format, Need, Step};

pub(crate) struct Portal {
    pub(super) statement: Prepared,
    pub(super) parameters: Arc<[Datum]>,
    /// Literals that the parameters come from.
    pub(super) shaped: Option<Shaped>,
    pub(super) formats: Formats,
    /// The simple protocol describes the columns without being asked.
    plain: bool,
    begun: bool,
    /// Its transaction has ended: only its answer is left to be handed out.
    pub(super) committed: bool,
    running: Option<Running>,
    run: Run,
    /// Rows handed out by the current Execute.
    sent: u64,
    /// Its rows since the first FETCH.
    pub(super) cursor: Option<OpenCursor>,
    /// See [`Plan::keyed_tables`](crate::plan::Plan::keyed_tables).
    pub(super) keyed_tables: Vec<u32>,
    /// NO SCROLL: only goes forward.
    pub(super) forward_only: bool,
    /// BINARY: the format of its rows in the simple protocol.
    pub(super) is_binary: bool,
    /// DECLARE has opened it.
    pub(super) is_declared: bool,
    /// WITH HOLD: outlives its transaction, if that is committed.
    pub(super) held: bool,
    /// What its rows took when its transaction had ended.
    held_bytes: Option<usize>,
    /// Its transaction was committed.
    pub(super) kept: bool,
    /// When it was opened, in microseconds since 2000-01-01 UTC.
    pub(super) since: i64,
    /// Its statement may end transactions.
    pub(super) procedure: Option<Box<ProcedureRun>>,
}

impl Portal {
    pub(super) fn new(statement: Prepared, parameters: Arc<[Datum]>, formats: Formats) -> Self {
        Self {
            statement,
            parameters,
            shaped: None,
            formats,
            plain: false,
            begun: false,
            committed: false,
            running: None,
            run: Run::default(),
            sent: 0,
            cursor: None,
            keyed_tables: Vec::new(),
            forward_only: false,
            is_binary: false,
            is_declared: false,
            held: false,
            held_bytes: None,
            kept: false,
            since: 0,
            procedure: None,
        }
    }

    pub(super) fn plain(statement: Prepared, shaped: Option<Shaped>) -> Self {
        Self { plain: true, shaped, ..Self::new(statement, Arc::default(), Formats::default()) }
    }

    /// What it takes between two transactions, at most.
    pub(super) fn memory(&mut self) -> usize {
        if let Some(bytes) = self.held_bytes {
            return bytes;
        }
        let ready = self.rows_mut().map_or(0, |rows| rows.memory());
        let bytes = ready + self.cursor.as_ref().map_or(0, |cursor| cursor.rows().memory());
        *self.held_bytes.insert(bytes)
    }

    /// Opens a cursor: the statement has begun elsewhere.
    pub(super) fn open(&mut self, running: Running, run: Run) {
        self.begun = true;
        self.running = Some(running);
        self.run = run;
    }

    pub(super) fn declaration(&self) -> Declaration {
        Declaration {
            statement: self.statement.clone(),
            is_embedded: false,
            is_holdable: self.held,
            is_binary: self.is_binary,
            is_scrollable: self.is_declared && !self.forward_only,
            since: self.since,
        }
    }

    pub(super) fn is_begun(&self) -> bool {
        self.begun
    }

    /// Whether it has rows to read in the snapshot of the transaction.
    fn reads_on(&self) -> bool {
        matches!(&self.running, Some(Running::Rows { rows: Rows::Cursor(query), .. })
            if !query.is_detached())
    }

    /// Whether it has rows to read, in any snapshot.
    pub(super) fn has_query(&self) -> bool {
        matches!(&self.running, Some(Running::Rows { rows: Rows::Cursor(_), .. }))
    }

    /// Its query, unless all rows are read, and the run that this needs.
    fn query_mut(&mut self) -> Option<(&mut Restartable, &mut Run)> {
        match &mut self.running {
            Some(Running::Rows { rows: Rows::Cursor(query), .. }) => Some((query, &mut self.run)),
            _ => None,
        }
    }

    fn rows_mut(&mut self) -> Option<&mut RowQueue> {
        match &mut self.running {
            Some(Running::Rows { rows: Rows::Ready(rows), .. }) => Some(rows),
            _ => None,
        }
    }

    /// Reads all rows that are left.
    pub(super) fn settle(&mut self, context: &mut Context) -> Result<()> {
        self.read_ahead(usize::MAX, context)
    }

    /// Gives its cursor the rows that a move needs. It reads at least as many as it has,
    /// since a query that gives way begins again.
    pub(super) fn read_for(&mut self, motion: Motion, context: &mut Context) -> Result<()> {
        let Some(columns) = self.columns() else { return Ok(()) };
        let ready = self.rows_mut().map(std::mem::take);
        let new = || OpenCursor::new(columns, self.keyed_tables.clone());
        let cursor = self.cursor.get_or_insert_with(new);
        cursor.extend(ready.unwrap_or_default());
        match (cursor.lacks(motion), cursor.rows().len()) {
            (0, _) => Ok(()),
            (lacking, known) => self.read_ahead(lacking.max(known), context),
        }
    }

    /// Only a portal with a cursor can leave rows unread.
    fn read_ahead(&mut self, count: usize, context: &mut Context) -> Result<()> {
        let Some(Running::Rows { rows, .. }) = &mut self.running else { return Ok(()) };
        let Rows::Cursor(query) = rows else { return Ok(()) };
        let mut read = context.in_run(&mut self.run, |context| query.at_least(count, context))?;
        let has_ended = read.len() < count;
        if let Some(cursor) = &mut self.cursor {
            cursor.extend(std::mem::take(&mut read));
        }
        if has_ended {
            *rows = Rows::Ready(read);
        }
        Ok(())
    }

    /// From now on its query does not see what the transaction writes.
    pub(super) fn detach(&mut self, context: &mut Context) -> Result<()> {
        match self.query_mut() {
            Some((query, run)) => context.in_run(run, |context| query.detach(context)),
            None => Ok(()),
        }
    }

    pub(super) fn columns(&self) -> Option<Arc<[OutputColumn]>> {
        match &self.running {
            Some(Running::Rows { columns, .. }) => Some(columns.clone()),
            _ => None,
        }
    }
}

impl Session {
    /// Goes on with a portal, and returns whether it is complete or suspended. `ends_transaction`
    /// says that nothing follows in the transaction that this statement may have opened.
    pub(super) fn run_portal(
        &mut self,
        portal: &mut Portal,
        row_limit: u64,
        ends_transaction: bool,
    ) -> Result<bool> {
        self.shown = portal.statement.shown();
        self.request_counts.begin(portal);
        if self.plans.is_long(&portal.statement) {
            self.context.work.give_way()?;
        }
        let result = self.go_on(portal, row_limit, ends_transaction);
        // COPY and queries that stream their rows call functions outside an attempt.
        if !self.context.changed_settings.is_empty() {
            self.plans.clear();
            self.adopt_settings()?;
        }
        if !matches!(result, Ok(false)) {
            self.plans.set_long(&portal.statement, self.context.work.is_long);
            let failed = self.context.statement.run.meter.plan();
            self.request_counts.note_plan(portal.run.meter.plan().or(failed));
        }
        result
    }

    fn go_on(
        &mut self,
        portal: &mut Portal,
        row_limit: u64,
        ends_transaction: bool,
    ) -> Result<bool> {
        match &portal.running {
            None => self.start_portal(portal, row_limit)?,
            Some(Running::Rows { .. }) => {
                self.refuse_if_failed()?;
                if portal.cursor.is_some() {
                    // FETCH may have read ahead.
                    portal.settle(&mut self.context)?;
                }
            }
            Some(_) => {}
        }
        if let Some(run) = portal.procedure.as_mut().filter(|run| run.is_ending_transaction()) {
            self.end_within(run, ends_transaction)?;
            (portal.running, portal.begun) = (None, false);
            return Ok(false);
        }
        if self.index_build.is_some() {
            if !self.end_build_step()? {
                (portal.running, portal.begun) = (None, false);
                return Ok(false);
            }
            portal.committed = true;
        }
        let implicit = self.block.as_ref().is_some_and(|block| !block.explicit) || self.committing;
        if ends_transaction && implicit && !portal.committed && is_settled(portal) {
            // A statement that has its transaction for itself can be repeated, unless it would need
            // the client's data again.
            let copies =
                matches!(&portal.statement.command, Command::Session(SessionStatement::Copy(_)));
            let alone = !copies && self.block.as_ref().is_none_or(|block| block.statements == 1);
            if self.commit()? == End::Conflict {
                self.prepare_attempt(alone)?;
                portal.running = None;
                portal.begun = false;
                return Ok(false);
            }
            portal.committed = true;
        }
        if let Some(Running::CopyIn(_)) = &portal.running {
            return self.run_copy(portal);
        }
        self.hand_out(portal, row_limit)
    }

    /// A statement runs again after a conflict, if it had its transaction for itself.
    pub(super) fn prepare_attempt(&mut self, was_alone: bool) -> Result<()> {
        self.attempts += 1;
        if !was_alone || self.attempts > limits::STATEMENT_ATTEMPTS {
            return Err(serialization_failure().into());
        }
        self.context.forget_notices_from(0);
        self.context.undo_program_changes(0);
        self.context.placeholders = self.placeholders_before.clone();
        self.context.locks.replay_session_locks();
        Ok(())
    }

    /// Runs the statement up to its first row, and to its end if it writes.
    pub(super) fn start_portal(&mut self, portal: &mut Portal, row_limit: u64) -> Result<()> {
        if portal.begun {
            self.refuse_if_failed()?;
        } else {
            self.begin_statement(&portal.statement.command)?;
            portal.begun = true;
            // After a conflict, the host reserves rows before it takes a snapshot.
            if self.attempts == 0 && locks_rows(&portal.statement.command) {
                self.context.locker().allow_guess();
            }
            if may_be_narrow(&portal.statement.command) && !portal.statement.backoff.begin_run() {
                self.context.allow_narrow();
            }
            if let Some(snapshot) = self.offered_snapshot.take()
                && self.context.lacks_snapshot()
                && self.context.accepts_snapshot(snapshot.scope())
            {
                self.context.provide_snapshot(snapshot);
            }
        }
        let time = portal.statement.command.as_of();
        if let Some(time) = time {
            self.begin_past_query(time, (&portal.parameters, portal.statement.parameter_types()))?;
        }
        self.context.transaction.obeys_query_time = time.is_some();
        self.context.require_wide_in_place()?;
        match portal.procedure.as_ref().filter(|run| run.has_ended_transaction()) {
            Some(run) => {
                let transaction = &mut self.context.transaction;
                if let Some(modes) = run.chained() {
                    (transaction.isolation, transaction.read_only) = modes;
                }
            }
            None => {
                if let Err(fail) = self.prepare_portal(portal) {
                    return self.context.locker().end_guess(Err(fail));
                }
            }
        }
        let run = Run { parameters: portal.parameters.clone(), ..Run::default() };
        let kind = StatementKind::of(&portal.statement.command);
        let running = self.attempt(run, kind, |session| {
            match session.may_run_as_procedure(&portal.statement.command) {
                true => session.run_procedure(portal),
                false => {
                    let mut running = session.execute(&portal.statement.clone())?;
                    session.finish_narrow(&mut running, row_limit).map(|()| running)
                }
            }
        })?;
        self.context.note_width(&portal.statement.backoff);
        self.context.end_attempts(kind != StatementKind::TableLock);
        portal.run = std::mem::take(&mut self.context.statement.run);
        portal.running = Some(running);
        Ok(())
    }

    /// A query in a narrow snapshot may still have to restart, so it sends no rows before its end.
    fn finish_narrow(&mut self, running: &mut Running, row_limit: u64) -> Result<()> {
        let Running::Rows { rows: Rows::Cursor(query), .. } = running else { return Ok(()) };
        if !self.context.is_narrow() {
            return Ok(());
        }
        let most = Threshold::NarrowRows.of(limits::NARROW_ROWS);
        let rows = if row_limit == 0 { most } else { most.min(row_limit as usize) };
        if (row_limit == 0 || query.may_read_ahead())
            && query.read_whole(rows, &mut self.context)?
        {
            return Ok(());
        }
        Threshold::NarrowRows.crossed_if(rows == most);
        self.context.require_wide()
    }

    /// Runs work that may call functions of users. If it fails or unwinds, it leaves no writes.
    pub(super) fn attempt<T>(
        &mut self,
        run: Run,
        kind: StatementKind,
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.context.begin_attempt(run);
        let mark = self.context.begin_run(kind);
        let result = work(self);
        let result = self.context.end_run(result);
        match &result {
            Ok(_) => {
                if !self.context.changed_settings.is_empty() {
                    self.context.settings = mark.settings;
                    self.adopt_settings()?;
                }
                self.context.sequences.end_statement();
                self.context.locks.end_session_locks();
            }
            // Deferred triggers do not run again once the commit is on its way.
            Err(_) if self.committing => self.context.forget_reads_of_run(&mark),
            Err(Fail::Error(_)) => self.context.fail_run(&mark),
            Err(Fail::Pause(_)) => {
                self.context.tally.forget_attempt();
                self.context.undo_run(mark);
            }
        }
        result
    }

    /// Makes what functions have set a part of the transaction.
    fn adopt_settings(&mut self) -> Result<()> {
        let mut changed = std::mem::take(&mut self.context.changed_settings).into_iter();
        changed.try_for_each(|(name, value, local)| self.change_setting(&name, Some(value), local))
    }

    /// Settles its parameters and formats, and checks its columns.
    fn prepare_portal(&mut self, portal: &mut Portal) -> Result<()> {
        self.bind_literals(portal)?;
        if let Command::Session(SessionStatement::Fetch { cursor, .. }) = &portal.statement.command
            && portal.plain
            && self.context.portals.get(&cursor.value).is_some_and(|cursor| cursor.is_binary)
        {
            portal.formats = Formats::All(Format::Binary);
        }
        if portal.statement.has_told_columns() {
            // The table may have changed at another node meanwhile.
            let plan = self.plan(&portal.statement)?;
            portal.statement.check_columns(&plan)?;
        } else if self.plans.needs_snapshot(&portal.statement) {
            // An attempt without a snapshot would be in vain.
            self.context.catalog()?;
        }
        Ok(())
    }

    /// Prepares the open cursors for a new statement, and begins it.
    fn begin_statement(&mut self, command: &Command) -> Result<()> {
        let ends_block = may_run_when_failed(command);
        let keeps_snapshot = self.only_uses_cursor(command);
        if ends_block {
            self.close_unread_cursors();
        } else {
            self.refuse_if_failed()?;
            if !keeps_snapshot {
                self.detach_portals()?;
            }
            if !is_close(command) {
                self.finish_due_cursors()?;
            }
        }
        if !ends_block {
            self.refuse_after_past_query()?;
        }
        self.open_block(false);
        let block = self.block.as_mut().expect("it was just opened");
        block.note_earlier(command, &self.context);
        block.statements += 1;
        block.has_queried |= command.is_planned();
        match keeps_snapshot {
            true => self.context.begin_statement_in_snapshot(),
            false => self.context.begin_statement(),
        }
        self.context.list_portals();
        Ok(())
    }

    /// Whether open portals can stay attached: the statement writes nothing and needs no new
    /// snapshot.
    fn only_uses_cursor(&self, command: &Command) -> bool {
        let uses_cursor = match command {
            Command::Session(SessionStatement::Fetch { cursor, .. }) => {
                self.context.portals.get(&cursor.value).is_some_and(|portal| portal.begun)
            }
            command => is_close(command),
        };
        uses_cursor && self.context.portals.values().any(|portal| portal.reads_on())
    }

    /// Such cursors were declared after the last savepoint and without HOLD, so COMMIT and each
    /// ROLLBACK end them.
    fn close_unread_cursors(&mut self) {
        self.context.portals.retain(|_, portal| !(portal.is_declared && portal.reads_on()));
    }

    /// Open portals must not see what later statements write.
    pub(super) fn detach_portals(&mut self) -> Result<()> {
        self.for_each_portal(Portal::detach)
    }

    /// Reads the rest of the cursors whose snapshots get old.
    fn finish_due_cursors(&mut self) -> Result<()> {
        self.for_each_portal(|portal, context| match portal.query_mut() {
            Some((query, run)) if query.is_due(context.now) => {
                context.in_run(run, |context| query.finish(context))
            }
            _ => Ok(()),
        })?;
        self.context.finish_due_cursors()
    }

    /// For those that have rows left to read. Their functions can reach all others meanwhile.
    fn for_each_portal(&mut self, work: fn(&mut Portal, &mut Context) -> Result<()>) -> Result<()> {
        let reading = self.context.portals.iter().filter(|(_, portal)| portal.has_query());
        for name in reading.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.context.with_portal(&name, work).transpose()?;
        }
        Ok(())
    }

    fn hand_out(&mut self, portal: &mut Portal, row_limit: u64) -> Result<bool> {
        if portal.sent == 0 && is_settled(portal) {
            // They came before the first row.
            self.hand_out_notices();
        }
        if portal.plain
            && let Some(columns) = portal.columns()
        {
            self.steps.push_back(Step::Columns(portal.formats.describe(&columns)));
            portal.plain = false;
        }
        let mut running = portal.running.take();
        let result = self.hand_out_rows(portal, &mut running, row_limit);
        portal.running = running;
        result
    }

    fn hand_out_rows(
        &mut self,
        portal: &mut Portal,
        running: &mut Option<Running>,
        row_limit: u64,
    ) -> Result<bool> {
        let (columns, rows, tag) = match running {
            Some(Running::Rows { columns, rows, tag }) => (columns, rows, tag),
            Some(Running::Complete(tag)) => {
                let tag = std::mem::take(tag);
                self.hand_out_notices();
                self.steps.push_back(Step::Complete(tag));
                return Ok(true);
            }
            Some(Running::Empty) => {
                self.steps.push_back(Step::Empty);
                return Ok(true);
            }
            Some(Running::CopyOut(copy)) => {
                std::mem::swap(&mut self.context.statement.run, &mut portal.run);
                let finished = copy.hand_out(&mut self.context, &mut self.steps);
                std::mem::swap(&mut self.context.statement.run, &mut portal.run);
                return finished;
            }
            Some(Running::CopyIn(_)) | None => return Ok(true),
        };
        let mut bytes = 0;
        for _ in 0..Threshold::RowsPerTurn.of(limits::ROWS_PER_TURN) {
            if bytes >= limits::BYTES_PER_TURN {
                break;
            }
            if row_limit > 0 && portal.sent >= row_limit {
                portal.sent = 0;
                self.steps.push_back(Step::Suspended);
                return Ok(true);
            }
            let row = match rows {
                // After FETCH or MOVE, the cursor has the rows.
                Rows::Ready(rows) => match &mut portal.cursor {
                    Some(cursor) => cursor.go(Motion::Forward(Some(1))).next_row()?,
                    None => rows.next_row()?,
                },
                Rows::Cursor(cursor) => {
                    let row =
                        self.context.in_run(&mut portal.run, |context| cursor.next(context))?;
                    if row.is_none() {
                        // Nothing is left to settle before the next statement or the commit.
                        *rows = Rows::Ready(RowQueue::default());
                    }
                    row
                }
            };
            let Some(row) = row else {
                let tag = completed(tag, std::mem::take(&mut portal.sent));
                self.hand_out_notices();
                self.steps.push_back(Step::Complete(tag));
                return Ok(true);
            };
            self.reserve_output(&row, portal)?;
            portal.sent += 1;
            let row = self.encode(&row, columns, portal)?;
            bytes += row.bytes();
            self.steps.push_back(Step::Row(row));
        }
        Threshold::RowsPerTurn.crossed_if(bytes < limits::BYTES_PER_TURN);
        Ok(false)
    }

    /// The rows of a committed statement must not wait, since an interrupt would hide the commit.
    fn reserve_output(&mut self, row: &[Datum], portal: &Portal) -> Result<(), Error> {
        match large_bytes(row).map(|bytes| limits::OUTPUT_TIMES * bytes) {
            Some(bytes) if portal.committed => self.context.work.reserve_at_once(bytes),
            Some(bytes) => self.context.work.reserve(bytes),
            None => Ok(()),
        }
    }

    fn encode(&self, row: &[Datum], columns: &[OutputColumn], portal: &Portal) -> Result<DataRow> {
        let forms = self.context.forms();
        let mut encoded = DataRow::default();
        for (position, (value, column)) in row.iter().zip(columns).enumerate() {
            if value.is_null() {
                encoded.push_null();
                continue;
            }
            let (data_type, mut written) = (column.data_type, Ok(()));
            encoded.push(|out| {
                written = match portal.formats.at(position) {
                    Format::Text => {
                        text_form::output_within(value, data_type, &forms, TEXT_BYTES, out)
                    }
                    Format::Binary => {
                        binary_form::write(value, data_type, &forms, out);
                        check_written(out.len(), TEXT_BYTES)
                    }
                };
            });
            written?;
        }
        Ok(encoded)
    }

    fn run_copy(&mut self, portal: &mut Portal) -> Result<bool> {
        let Some(Running::CopyIn(copy)) = &mut portal.running else { return Ok(true) };
        if portal.plain || portal.sent == 0 {
            portal.plain = false;
            portal.sent = 1;
            self.has_copied_in = true;
            self.open_block(false).has_copied_in = true;
            let (format, columns) = copy.shape();
            self.steps.push_back(Step::CopyIn { format, columns });
            return Ok(false);
        }
        copy.write(&mut self.context)?;
        if let Some(CopyInput::Done) = self.copy_input.front() {
            // The end of the data stays in the queue while the last rows wait.
            let count = copy.finish(&mut self.context)?;
            self.copy_input.pop_front();
            portal.running = Some(Running::Complete(format!("COPY {count}")));
            portal.sent = 0;
            return Ok(false);
        }
        match self.copy_input.pop_front() {
            None | Some(CopyInput::Done) => Err(Need::CopyData.into()),
            Some(CopyInput::Data(data)) => {
                copy.add(&data);
                Ok(false)
            }
            Some(CopyInput::Failed(reason)) => {
                let message = format!("COPY from stdin failed: {reason}");
                refuse(state::QUERY_CANCELED, message)
            }
        }
    }
}

pub(super) fn may_be_narrow(command: &Command) -> bool {
    matches!(command, Command::Query(_) | Command::Session(SessionStatement::Execute { .. }))
}

fn is_close(command: &Command) -> bool {
    matches!(command, Command::Session(SessionStatement::Close(_)))
}

fn may_run_when_failed(command: &Command) -> bool {
    use TransactionStatement::{Commit, Prepare, Rollback, RollbackTo};
    matches!(
        command,
        Command::Session(SessionStatement::Transaction(
            Commit { .. } | Prepare(_) | Rollback { .. } | RollbackTo(_)
        ))
    )
}

/// The command tag after so many rows.
fn completed(tag: &Tag, rows: u64) -> String {
    match tag {
        Tag::Select => format!("SELECT {rows}"),
        Tag::Fetch => format!("FETCH {rows}"),
        Tag::Fixed(tag) => tag.clone(),
    }
}

/// Whether the statement's effects are complete, so that its transaction can end before the client
/// gets its answer.
fn is_settled(portal: &Portal) -> bool {
    matches!(
        &portal.running,
        Some(Running::Complete(_) | Running::Rows { rows: Rows::Ready(_), .. })
    )
}

/// A statement that expects rows of a portal which returns none.
pub(super) fn no_rows(name: &str) -> Error {
    Error::new(state::INVALID_CURSOR_NAME, format!("cursor \"{name}\" returns no rows"))
}
