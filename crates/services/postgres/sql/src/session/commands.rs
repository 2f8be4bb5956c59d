//! Commands: statements about the session itself, and the way of all others to where they run.

mod cursors;
mod index_build;
mod named;
mod shared;

use std::collections::VecDeque;
use std::sync::Arc;

use sql_syntax::definition::{Definition, SettingChange};
use sql_syntax::session::{Discarded, SessionStatement, TransactionMode};
use sql_syntax::tree::{Expr, ExprKind, Ident, Literal};
use sql_types::error::state;
use sql_types::value::data_type::DataType;
use sql_types::value::date_time::MICROS_PER_SECOND;
use sql_types::value::datum::Row;
use sql_types::value::interval_text::{self, IntervalStyle, Range};
use sql_types::value::time_zone::Zone;

pub(super) use self::index_build::IndexBuild;
pub(crate) use self::named::{inner_plan, prepared_plan, run_named};
pub(crate) use self::shared::run_shared;
use super::Session;
use crate::command::Command;
use crate::execute::{self, Rows, Running, Tag, copy};
use crate::outcome::{Result, refuse};
use crate::plan::{OutputColumn, Plan};
use crate::session::prepared::Prepared;
use crate::settings::{Isolation, Settings, without_effect};
use crate::{changefeeds, ddl};

impl Session {
    /// Runs a statement up to its first row, or to its end.
    pub(super) fn execute(&mut self, statement: &Prepared) -> Result<Running> {
        self.context.query_text = statement.text.clone();
        if statement.command.is_planned() {
            let plan = self.plan(statement)?;
            self.context.statement.run.require_parameters(&plan)?;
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
            Command::Replication(command) => self.run_replication(command),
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
    pub(crate) fn plan(&mut self, statement: &Prepared) -> Result<Arc<Plan>> {
        self.plans.plan(statement, &mut self.context)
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
            SessionStatement::Transaction(statement) => {
                self.check_chain(statement)?;
                self.control_transaction(statement)?
            }
            SessionStatement::Set { change, is_local, tag } => {
                self.execute_set(change, *is_local).map(|()| *tag)?
            }
            SessionStatement::SetZoneOffset { offset, is_local } => self
                .change_setting("TimeZone", Some(zone_at(offset)?), *is_local)
                .map(|()| "SET")?,
            SessionStatement::SetDefaultModes(modes) => {
                self.set_default_modes(modes).map(|()| "SET")?
            }
            SessionStatement::Discard(what) => self.discard(*what)?,
            SessionStatement::Execute { name, parameters } => {
                let (context, plans) = (&mut self.context, &mut self.plans);
                let statement = prepared_plan(&name.value, parameters, plans, context)?.0;
                return self.execute(&statement).map(Some);
            }
            SessionStatement::Declare(declare) if !declare.is_held && !self.is_in_block() => {
                let message = "DECLARE CURSOR can only be used in transaction blocks";
                return refuse(state::NO_ACTIVE_TRANSACTION, message);
            }
            SessionStatement::Fetch { cursor, motion, moves } => {
                self.begin_portal(&cursor.value)?;
                return self.context.fetch(&cursor.value, *motion, *moves).map(Some);
            }
            SessionStatement::Copy(copy) => return copy::start(&mut self.context, copy).map(Some),
            // Several statements of one query are a block of their own.
            SessionStatement::Lock(_) if !self.is_one_of_several => {
                return self.explicit_block("LOCK TABLE").map(|_| None);
            }
            other => {
                let text = self.context.query_text.clone();
                return run_named(other, &text, &mut self.plans, &mut self.context);
            }
        };
        Ok(Some(Running::Complete(tag.to_owned())))
    }

    /// Whether BEGIN has opened the transaction.
    fn is_in_block(&self) -> bool {
        self.block.as_ref().is_some_and(|block| block.explicit)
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
                TransactionMode::AsOf(_) => {
                    return refuse(
                        state::FEATURE_NOT_SUPPORTED,
                        "AS OF SYSTEM TIME cannot be the default of a session",
                    );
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
        if value.is_some()
            && crate::settings::OF_DATABASES.iter().any(|it| name.eq_ignore_ascii_case(it))
        {
            return Err(crate::settings::only_of_databases(name).into());
        }
        let mut settings = self.context.settings.clone();
        match &value {
            Some(value) => settings.set(name, value)?,
            None => settings.reset(name)?,
        }
        if name.eq_ignore_ascii_case("transaction_read_only") && settings.get(name) != Some("on") {
            self.check_read_write()?;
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
                let is_superuser = principal.attributes.superuser;
                self.context.settings.show_superuser(is_superuser);
                if !local && let Some(block) = &mut self.block {
                    block.lasting_settings.show_superuser(is_superuser);
                }
            }
            "transaction_read_only" => {
                self.context.transaction.read_only = self.context.settings.get(name) == Some("on");
            }
            _ => {}
        }
        Ok(())
    }

    fn discard(&mut self, what: Discarded) -> Result<&'static str> {
        match what {
            Discarded::All => {
                if self.block.as_ref().is_some_and(|block| block.explicit) {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return refuse(state::ACTIVE_TRANSACTION, message);
                }
                self.context.portals.clear();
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

    /// Begins a portal that was bound by a message, and of which nothing was executed yet.
    fn begin_portal(&mut self, name: &str) -> Result<()> {
        if self.context.portals.get(name).is_none_or(|portal| portal.is_begun()) {
            return Ok(());
        }
        let mut portal = self.context.portals.remove(name).expect("it was just seen");
        self.context.statement.run.parameters = portal.parameters.clone();
        let running = self.execute(&portal.statement.clone());
        let opened = self.context.locker().end_run(running).and_then(|running| {
            self.context.secrets.keep_sequences();
            portal.open(running, std::mem::take(&mut self.context.statement.run));
            portal.settle(&mut self.context)
        });
        self.context.portals.insert(name.to_owned(), portal);
        opened
    }

    /// Columns of statements that have no plan, for the extended protocol.
    pub(super) fn command_columns(
        &mut self,
        statement: &Prepared,
    ) -> Result<Option<Arc<[OutputColumn]>>> {
        let Command::Session(statement) = &statement.command else { return Ok(None) };
        Ok(match statement {
            SessionStatement::Fetch { cursor: Ident { value: name, .. }, moves: false, .. } => {
                match self.context.portals.get(name) {
                    Some(portal) => portal.columns(),
                    None => self.context.transaction.cursors.get(name).map(|it| it.columns.clone()),
                }
            }
            SessionStatement::Show(None) => Some(text_columns(&["name", "setting", "description"])),
            SessionStatement::Show(Some(name)) => Some(text_columns(&[&shown_name(name)])),
            SessionStatement::Explain(_) => Some(text_columns(&["QUERY PLAN"])),
            SessionStatement::Execute { name, .. } => {
                let statement = self.context.statement_named(&name.value)?;
                match statement.command.is_planned() {
                    true => self.plan(&statement)?.columns.clone(),
                    false => None,
                }
            }
            _ => None,
        })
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
