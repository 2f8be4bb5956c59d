//! Commands: statements about the session itself, and the way of all others to where they run.

mod index_build;
mod shared;

use std::collections::VecDeque;
use std::sync::Arc;

use sql_syntax::definition::{Definition, SettingChange};
use sql_syntax::session::{Declare, Discarded, Motion, SessionStatement, TransactionMode};
use sql_syntax::tree::{Expr, ExprKind, Ident, Literal, Statement, TypeName};
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::date_time::MICROS_PER_SECOND;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::interval_text::{self, IntervalStyle, Range};
use sql_types::value::time_zone::Zone;

pub(super) use self::index_build::IndexBuild;
pub(crate) use self::shared::run_shared;
use super::formats::Formats;
use super::portal::{Portal, no_rows};
use super::{Session, missing};
use crate::context::Isolation;
use crate::execute::{self, Rows, Running, Tag};
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{OutputColumn, Plan};
use crate::plpgsql::cursors::OpenCursor;
use crate::session::prepared::{Command, Prepared, check_columns};
use crate::settings::{Settings, without_effect};
use crate::{bind, changefeeds, copy, ddl, explain};

impl Session {
    /// Runs a statement up to its first row, or to its end.
    pub(super) fn execute(&mut self, statement: &Arc<Prepared>) -> Result<Running> {
        self.context.query_text = statement.text.clone();
        if statement.command.is_planned() {
            let plan = self.plan(statement)?;
            // The simple protocol brings none.
            let given = self.context.statement.run.parameters.len();
            if given < plan.parameters.len() {
                let message = format!("there is no parameter ${}", given + 1);
                return refuse(state::UNDEFINED_PARAMETER, message);
            }
            return execute::start(&plan, &mut self.context);
        }
        self.context.statement.run.command = Some(statement.clone());
        match &statement.command {
            Command::Empty => Ok(Running::Empty),
            Command::CopyChangefeed(step) => {
                changefeeds::run_step(&mut self.context, step)?;
                // Unlike an empty statement, it runs again after a conflict and reserves its rows.
                Ok(Running::Complete("COPY".to_owned()))
            }
            Command::ResetWitnesses(table) => {
                ddl::reset_witnesses(&mut self.context, *table).map(|()| Running::Empty)
            }
            Command::Definition(definition) => {
                if let Some(running) = self.run_build_step(definition)? {
                    return Ok(running);
                }
                self.refuse_in_block(definition)?;
                self.execute_shared(&statement.command)
            }
            Command::Session(inner) => match self.execute_session_statement(inner)? {
                Some(running) => Ok(running),
                None => self.execute_shared(&statement.command),
            },
            other => self.execute_shared(other),
        }
    }

    /// The plan for the catalog as it is now.
    pub(crate) fn plan(&mut self, statement: &Arc<Prepared>) -> Result<Arc<Plan>> {
        if let Some(known) = self.plans.get(statement, &self.context.known_catalog) {
            if !known.uses_catalog {
                return Ok(known);
            }
            self.plans.use_for(self.context.principal()?);
            if let Some(plan) = self.plans.get(statement, &self.context.known_catalog) {
                return Ok(plan);
            }
        }
        let plan = bind::plan(&mut self.context, statement);
        let plan = Arc::new(plan.map_err(|fail| fail.positioned(&statement.text))?);
        if plan.uses_catalog {
            self.plans.use_for(self.context.principal()?);
        }
        self.plans.insert(statement, &self.context.known_catalog, plan.clone());
        Ok(plan)
    }

    /// A plan that must not run. A statement may be prepared before its role is set.
    pub(super) fn plan_to_describe(&mut self, statement: &Arc<Prepared>) -> Result<Arc<Plan>> {
        match self.plan(statement) {
            Err(Fail::Error(error)) if error.code == state::INSUFFICIENT_PRIVILEGE => {
                self.context.describing(|context| bind::plan(context, statement)).map(Arc::new)
            }
            planned => planned,
        }
    }

    /// Rejects a statement that no rollback could undo.
    fn refuse_in_block(&self, definition: &Definition) -> Result<()> {
        let copies = matches!(definition, Definition::Database(change) if change.copies())
            || self.context.transaction.database_copy.is_some();
        let message = match definition {
            // A copy exists only once it is committed.
            _ if copies && self.block.as_ref().is_some_and(|block| block.statements > 1) => {
                "CREATE DATABASE cannot run inside a transaction block".to_owned()
            }
            _ if !self.block.as_ref().is_some_and(|block| block.explicit) => return Ok(()),
            Definition::Database(change) if change.needs_own_transaction() => {
                format!("{} cannot run inside a transaction block", change.tag())
            }
            Definition::MoveRows(_) => "rows cannot move inside a transaction block".to_owned(),
            _ => return Ok(()),
        };
        refuse(state::ACTIVE_TRANSACTION, message)
    }

    fn execute_shared(&mut self, command: &Command) -> Result<Running> {
        let temporary = self.context.temporary.clone();
        let tag = run_shared(&mut self.context, command)?;
        if !Arc::ptr_eq(&temporary, &self.context.temporary) {
            // Calls may mean another function now.
            self.plans.clear();
        }
        crate::write::end_statement(&mut self.context)?;
        Ok(Running::Complete(tag))
    }

    /// `None` leaves the statement to [`run_shared`].
    fn execute_session_statement(
        &mut self,
        statement: &SessionStatement,
    ) -> Result<Option<Running>> {
        let tag = match statement {
            SessionStatement::Transaction(statement) => self.control_transaction(statement)?,
            SessionStatement::Set { change, is_local, tag } => {
                self.execute_set(change, *is_local).map(|()| *tag)?
            }
            SessionStatement::SetZoneOffset { offset, is_local } => self
                .change_setting("TimeZone", Some(zone_at(offset)?), *is_local)
                .map(|()| "SET")?,
            SessionStatement::SetDefaultModes(modes) => {
                self.set_default_modes(modes).map(|()| "SET")?
            }
            SessionStatement::Show(name) => return self.show(name.as_deref()).map(Some),
            SessionStatement::Discard(what) => self.discard(*what)?,
            SessionStatement::Prepare { name, types, statement } => {
                self.prepare(name, types, statement).map(|()| "PREPARE")?
            }
            SessionStatement::Execute { name, parameters } => {
                let statement = self.with_parameters(&name.value, parameters)?;
                return self.execute(&statement).map(Some);
            }
            SessionStatement::Deallocate(None) => {
                self.context.statements.deallocate_all();
                "DEALLOCATE ALL"
            }
            SessionStatement::Deallocate(Some(Ident { value: name, .. })) => {
                if !self.context.statements.deallocate(name) {
                    return Err(missing(state::INVALID_STATEMENT_NAME, "prepared statement", name));
                }
                "DEALLOCATE"
            }
            SessionStatement::Declare(declare) => {
                self.declare(declare).map(|()| "DECLARE CURSOR")?
            }
            SessionStatement::Fetch { cursor, motion, moves } => {
                return self.fetch(cursor, *motion, *moves).map(Some);
            }
            SessionStatement::Close(cursor) => self.close_cursor(cursor.as_ref())?,
            SessionStatement::Copy(copy) => return copy::start(&mut self.context, copy).map(Some),
            SessionStatement::Explain(explain) => return explain::run(self, explain).map(Some),
            // Several statements of one query are a block of their own.
            SessionStatement::Lock(_) if !self.is_one_of_several => {
                return self.explicit_block("LOCK TABLE").map(|_| None);
            }
            _ => return Ok(None),
        };
        Ok(Some(Running::Complete(tag.to_owned())))
    }

    fn execute_set(&mut self, change: &SettingChange, local: bool) -> Result<()> {
        match change {
            SettingChange::Set { name, value } => self.set_checked(name, value.clone(), local),
            SettingChange::FromCurrent(name) => {
                let value = self.context.shown_setting(name)?.to_owned();
                self.set_checked(name, value, local)
            }
            SettingChange::Reset(name) => {
                self.change_setting(name, None, local)?;
                if name == "session_authorization" {
                    self.change_setting("role", None, local)?;
                }
                Ok(())
            }
            SettingChange::ResetAll => {
                let mut settings = self.context.settings.clone();
                settings.reset_all();
                if let Some(block) = &mut self.block {
                    block.lasting_settings.reset_all();
                }
                self.replace_settings(settings);
                Ok(())
            }
        }
    }

    fn set_default_modes(&mut self, modes: &[TransactionMode]) -> Result<()> {
        for mode in modes {
            let (name, value) = match mode {
                TransactionMode::Isolation(level) => {
                    ("default_transaction_isolation", level.name())
                }
                TransactionMode::ReadOnly => ("default_transaction_read_only", "on"),
                TransactionMode::ReadWrite => ("default_transaction_read_only", "off"),
                TransactionMode::Deferrable => ("default_transaction_deferrable", "on"),
                TransactionMode::NotDeferrable => ("default_transaction_deferrable", "off"),
            };
            self.change_setting(name, Some(value.to_owned()), false)?;
        }
        Ok(())
    }

    /// As [`Self::change_setting`], if the current role may.
    fn set_checked(&mut self, name: &str, value: String, local: bool) -> Result<()> {
        self.context.check_setting(name, &value)?;
        self.change_setting(name, Some(value), local)
    }

    /// `None` resets it.
    pub(super) fn change_setting(
        &mut self,
        name: &str,
        value: Option<String>,
        local: bool,
    ) -> Result<()> {
        let mut settings = self.context.settings.clone();
        match &value {
            Some(value) => settings.set(name, value)?,
            None => settings.reset(name)?,
        }
        if let Some(warning) = value.as_ref().and_then(|value| without_effect(name, value)) {
            self.context.notice("WARNING", warning);
        }
        self.replace_settings(settings);
        self.context.add_placeholder(name);
        if !local && let Some(block) = &mut self.block {
            match &value {
                Some(value) => block.lasting_settings.set(name, value)?,
                None => block.lasting_settings.reset(name)?,
            }
        }
        match name.to_ascii_lowercase().as_str() {
            "transaction_isolation" => {
                let level = self.context.settings.get(name);
                self.context.transaction.isolation = Isolation::named(level);
                self.context.is_read_uncommitted = level == Some("read uncommitted");
            }
            "role" | "session_authorization" => {
                let principal = self.context.roles.principal(&self.context.settings.role);
                let shown = if principal.attributes.superuser { "on" } else { "off" };
                self.change_setting("is_superuser", Some(shown.to_owned()), local)?;
            }
            "transaction_read_only" => {
                self.context.transaction.read_only = self.context.settings.get(name) == Some("on");
            }
            _ => {}
        }
        Ok(())
    }

    fn show(&mut self, name: Option<&str>) -> Result<Running> {
        let text = |row: [String; 3]| row.map(Datum::text).to_vec();
        let Some(name) = name.map(shown_name) else {
            let all = self.context.settings.all().into_iter();
            let rows = all.map(|(name, value)| text([name, value, String::new()])).collect();
            return Ok(answer(&["name", "setting", "description"], rows, "SHOW"));
        };
        let value = self.context.shown_setting(&name)?;
        Ok(answer(&[&name], VecDeque::from([vec![Datum::text(value)]]), "SHOW"))
    }

    fn discard(&mut self, what: Discarded) -> Result<&'static str> {
        match what {
            Discarded::All => {
                if self.block.as_ref().is_some_and(|block| block.explicit) {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return refuse(state::ACTIVE_TRANSACTION, message);
                }
                self.portals.clear();
                self.context.statements.deallocate_all();
                self.context.sequences.discard();
                self.context.locks.free_session_locks();
                self.context.temporary = Arc::default();
                ddl::drop_temporary(&mut self.context)?;
                self.plans.clear();
                self.context.unlisten(None);
                self.execute_set(&SettingChange::Reset("session_authorization".to_owned()), false)?;
                self.execute_set(&SettingChange::ResetAll, false).map(|()| "DISCARD ALL")
            }
            Discarded::Sequences => {
                self.context.sequences.discard();
                Ok("DISCARD SEQUENCES")
            }
            Discarded::Temporary => ddl::drop_temporary(&mut self.context).map(|()| "DISCARD TEMP"),
            Discarded::Plans => Ok("DISCARD PLANS"),
        }
    }

    fn prepare(&mut self, name: &Ident, types: &[TypeName], statement: &Statement) -> Result<()> {
        let name = folded(name);
        let types = types.iter().map(|data_type| bind::data_type(&mut self.context, data_type));
        let types = types.collect::<Result<Vec<DataType>>>()?;
        let prepared = Arc::new(Prepared::new(statement.clone().into(), types, self.text()));
        let plan = match prepared.command.is_planned() {
            true => Some(self.plan_to_describe(&prepared)?),
            false => None,
        };
        self.keep_statement(&name, prepared, plan.as_deref(), true)
    }

    /// A part of the statement at hand, with the same parameters.
    pub(crate) fn inner_statement(&self, command: Command) -> Arc<Prepared> {
        let types = self.context.statement.run.parameter_types();
        Arc::new(Prepared::new(command, types, self.text()))
    }

    /// Finds a prepared statement, and gives the run its parameters.
    pub(crate) fn with_parameters(
        &mut self,
        name: &str,
        parameters: &[Expr],
    ) -> Result<Arc<Prepared>> {
        self.context.statements.note_use(name);
        let named = self.named_statement(name)?;
        let (statement, told) = (named.prepared.clone(), named.columns.clone());
        if statement.command.is_planned() {
            let plan = self.plan(&statement)?;
            check_columns(told.as_ref(), plan.columns.as_ref())?;
            let types = plan.parameters.clone();
            if types.len() != parameters.len() {
                let message =
                    format!("wrong number of parameters for prepared statement \"{name}\"");
                return Err(Error::new(state::SYNTAX_ERROR, message)
                    .detail(format!(
                        "Expected {} parameters but got {}.",
                        types.len(),
                        parameters.len()
                    ))
                    .into());
            }
            let values = parameters.iter().zip(&types).map(|(parameter, &data_type)| {
                bind::evaluate(&mut self.context, parameter, data_type)
            });
            self.context.statement.run.parameters = values.collect::<Result<_>>()?;
        }
        Ok(statement)
    }

    fn declare(&mut self, declare: &Declare) -> Result<()> {
        let (name, held) = (folded(&declare.name), declare.is_held);
        if self.portals.contains_key(&name) {
            return refuse(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists"));
        }
        if !held && !self.block.as_ref().is_some_and(|block| block.explicit) {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return refuse(state::NO_ACTIVE_TRANSACTION, message);
        }
        let statement = self.inner_statement(Command::Query(declare.query.clone()));
        let mut portal = Portal::new(statement.clone(), Arc::default(), Formats::default());
        (portal.is_declared, portal.held, portal.since) = (true, held, self.context.now);
        (portal.is_binary, portal.forward_only) = (declare.is_binary, declare.forward_only);
        let running = self.execute(&statement)?;
        portal.open(running, std::mem::take(&mut self.context.statement.run));
        let settled = if held { self.settle(&mut portal) } else { Ok(()) };
        // A run that lacks locks is undone, which a portal would outlast.
        self.context.locker().end_run(settled)?;
        self.portals.insert(name, Box::new(portal));
        Ok(())
    }

    fn fetch(&mut self, name: &Ident, motion: Motion, moves: bool) -> Result<Running> {
        let name = folded(name);
        self.open_portal(&name, motion)?;
        if !self.portals.contains_key(&name)
            && let Some(cursor) = self.context.cursor_for(&name, motion)?
        {
            return Ok(fetched(cursor, motion, moves));
        }
        let Some(portal) = self.portals.get_mut(&name) else {
            return Err(missing(state::INVALID_CURSOR_NAME, "cursor", &name));
        };
        let forward_only = portal.forward_only;
        let cursor = portal.cursor.as_mut().ok_or_else(|| no_rows(&name))?;
        if forward_only && cursor.goes_back(motion) {
            return Err(Error::new(
                state::NOT_IN_PREREQUISITE_STATE,
                "cursor can only scan forward",
            )
            .hint("Declare it with SCROLL option to enable backward scan.")
            .into());
        }
        Ok(fetched(cursor, motion, moves))
    }

    /// Begins a portal that was bound by a message, and of which nothing was executed yet. Then
    /// reads what the move needs.
    fn open_portal(&mut self, name: &str, motion: Motion) -> Result<()> {
        let Some(mut portal) = self.portals.remove(name) else { return Ok(()) };
        self.has_moved_held_cursor |= portal.kept;
        let opened = match portal.is_begun() {
            true => Ok(()),
            false => {
                self.context.statement.run.parameters = portal.parameters.clone();
                let running = self.execute(&portal.statement.clone());
                self.context.locker().end_run(running).and_then(|running| {
                    self.context.secrets.keep_sequences();
                    portal.open(running, std::mem::take(&mut self.context.statement.run));
                    self.settle(&mut portal)
                })
            }
        };
        let read = opened.and_then(|()| self.read_for(&mut portal, motion));
        self.portals.insert(name.to_owned(), portal);
        read
    }

    fn close_cursor(&mut self, cursor: Option<&Ident>) -> Result<&'static str> {
        let Some(Ident { value: name, .. }) = cursor else {
            self.portals.clear();
            self.context.transaction.cursors.clear();
            return Ok("CLOSE CURSOR ALL");
        };
        if self.portals.remove(name).is_none()
            && self.context.transaction.cursors.remove(name).is_none()
        {
            return Err(missing(state::INVALID_CURSOR_NAME, "cursor", name));
        }
        Ok("CLOSE CURSOR")
    }

    /// Columns of statements that have no plan, for the extended protocol.
    pub(super) fn command_columns(
        &mut self,
        statement: &Prepared,
    ) -> Result<Option<Arc<[OutputColumn]>>> {
        let Command::Session(statement) = &statement.command else { return Ok(None) };
        Ok(match statement {
            SessionStatement::Fetch { cursor: Ident { value: name, .. }, moves: false, .. } => {
                match self.portals.get(name) {
                    Some(portal) => portal.columns(),
                    None => self.context.transaction.cursors.get(name).map(|it| it.columns.clone()),
                }
            }
            SessionStatement::Show(None) => Some(text_columns(&["name", "setting", "description"])),
            SessionStatement::Show(Some(name)) => Some(text_columns(&[&shown_name(name)])),
            SessionStatement::Explain(_) => Some(text_columns(&["QUERY PLAN"])),
            SessionStatement::Execute { name, .. } => {
                let statement = self.statement(&name.value)?;
                match statement.command.is_planned() {
                    true => self.plan(&statement)?.columns.clone(),
                    false => None,
                }
            }
            _ => None,
        })
    }
}

fn fetched(cursor: &mut OpenCursor, motion: Motion, moves: bool) -> Running {
    let rows = cursor.go(motion);
    match moves {
        true => Running::Complete(format!("MOVE {}", rows.len())),
        false => {
            let columns = cursor.columns.clone();
            Running::Rows { columns, rows: Rows::Ready(rows), tag: Tag::Fetch }
        }
    }
}

/// The name of a setting as PostgreSQL spells it.
fn shown_name(name: &str) -> String {
    Settings::canonical(&name.to_lowercase())
}

pub(super) fn text_columns(names: &[&str]) -> Arc<[OutputColumn]> {
    names.iter().map(|name| OutputColumn::computed(name, DataType::TEXT)).collect()
}

pub(crate) fn answer(names: &[&str], rows: VecDeque<Row>, tag: &str) -> Running {
    let tag = Tag::Fixed(tag.to_owned());
    Running::Rows { columns: text_columns(names), rows: Rows::Ready(rows.into()), tag }
}

/// The zone of SET TIME ZONE with an interval, or with hours east of Greenwich.
fn zone_at(offset: &Expr) -> Result<String> {
    let seconds = match &offset.kind {
        ExprKind::Literal(Literal::Number(hours)) => {
            hours.parse::<f64>().ok().map(|hours| (hours * 3600.0) as i64)
        }
        ExprKind::Cast { value, to, .. } => {
            let (first, last) = to.interval_fields.map(|it| (it.first, it.last)).unzip();
            let range = Range::new(first.or(Some("hour")), last, None);
            let found = match &value.kind {
                ExprKind::Literal(Literal::String(text)) => {
                    interval_text::read(text, range, IntervalStyle::Postgres).ok()
                }
                _ => None,
            };
            let found = found.filter(|found| found.months == 0 && found.days == 0);
            found.map(|found| found.micros / MICROS_PER_SECOND)
        }
        _ => None,
    };
    match seconds.and_then(Zone::fixed) {
        Some(zone) => Ok(zone.name().to_owned()),
        None => {
            let message = format!("invalid value for parameter \"TimeZone\": {offset}");
            refuse(state::INVALID_PARAMETER_VALUE, message)
        }
    }
}
