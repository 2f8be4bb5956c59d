//! Commands: statements about the session itself, and the way of all others to where they run.

mod index_build;

use std::collections::VecDeque;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::date_time::MICROS_PER_SECOND;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::interval_text::{self, IntervalStyle, Range};
use sql_types::value::time_zone::Zone;
use sqlparser::ast::{
    CloseCursor, ContextModifier, Declare, DiscardObject, Expr, Ident, Reset, Set, Statement, Value,
};

pub(super) use self::index_build::IndexBuild;
use super::formats::Formats;
use super::portal::{Portal, no_rows};
use super::{Session, missing};
use crate::context::Isolation;
use crate::execute::{self, Rows, Running, Tag};
use crate::names::{folded, parts};
use crate::outcome::{Fail, Result, refuse};
use crate::parser::{Command, Motion, Parsed, Utility};
use crate::plan::{OutputColumn, Plan};
use crate::plpgsql::cursors::OpenCursor;
use crate::prepared::{Prepared, check_columns};
use crate::settings::without_effect;
use crate::{bind, changefeeds, copy, ddl, explain};

impl Session {
    /// Runs a statement up to its first row, or to its end.
    pub(super) fn execute(&mut self, statement: &Arc<Prepared>) -> Result<Running> {
        self.text = statement.text.clone();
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
        if let Some(running) = self.run_build_step(&statement.command)? {
            return Ok(running);
        }
        match &statement.command {
            Command::Empty => Ok(Running::Empty),
            Command::Utility(utility) => self.execute_utility(utility),
            Command::Statement(statement) => {
                if let Some(tag) = self.control_transaction(statement)? {
                    return Ok(Running::Complete(tag));
                }
                // Several statements of one query are a block of their own.
                if matches!(**statement, Statement::Lock(_)) && !self.is_one_of_several {
                    self.explicit_block("LOCK TABLE")?;
                }
                if let Some(running) = self.execute_session_command(statement)? {
                    return Ok(running);
                }
                ddl::run(&mut self.context, statement).map(Running::Complete)
            }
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

    fn execute_utility(&mut self, utility: &Utility) -> Result<Running> {
        match utility {
            Utility::Copy(copy) => copy::start(&mut self.context, copy),
            Utility::CopyChangefeed(step) => {
                changefeeds::run_step(&mut self.context, step).map(|()| Running::Empty)
            }
            Utility::ResetWitnesses(table) => {
                ddl::reset_witnesses(&mut self.context, *table).map(|()| Running::Empty)
            }
            Utility::Fetch { cursor, motion, moves } => self.fetch(cursor, *motion, *moves),
            Utility::Database(change) if change.needs_own_transaction() => {
                if self.block.as_ref().is_some_and(|block| block.explicit) {
                    let message = format!("{} cannot run inside a transaction block", change.tag());
                    return refuse(state::ACTIVE_TRANSACTION, message);
                }
                ddl::change_databases(&mut self.context, change).map(Running::Complete)
            }
            Utility::MoveRows(statement) => {
                if self.block.as_ref().is_some_and(|block| block.explicit) {
                    let message = "rows cannot move inside a transaction block";
                    return refuse(state::ACTIVE_TRANSACTION, message);
                }
                ddl::access::authorize_utility(&mut self.context, utility)?;
                ddl::move_rows(&mut self.context, statement).map(Running::Complete)
            }
            other => {
                let temporary = self.context.temporary.clone();
                let tag = ddl::run_utility(&mut self.context, other)?;
                if !Arc::ptr_eq(&temporary, &self.context.temporary) {
                    // Calls may mean another function now.
                    self.plans.clear();
                }
                crate::write::end_statement(&mut self.context)?;
                Ok(Running::Complete(tag.unwrap_or_default()))
            }
        }
    }

    fn execute_session_command(&mut self, statement: &Statement) -> Result<Option<Running>> {
        let tag = match statement {
            Statement::Set(set) => {
                self.execute_set(set)?;
                "SET"
            }
            Statement::Reset(reset) => {
                self.execute_reset(&reset.reset)?;
                "RESET"
            }
            Statement::ShowVariable { variable } => return self.show(variable).map(Some),
            Statement::Discard { object_type } => {
                self.discard(object_type)?;
                match object_type {
                    DiscardObject::ALL => "DISCARD ALL",
                    DiscardObject::PLANS => "DISCARD PLANS",
                    DiscardObject::SEQUENCES => "DISCARD SEQUENCES",
                    DiscardObject::TEMP => "DISCARD TEMP",
                }
            }
            Statement::Prepare { name, data_types, statement } => {
                self.prepare(name, data_types, statement)?;
                "PREPARE"
            }
            Statement::Deallocate { name, .. } => {
                let name = folded(name);
                if name == "all" {
                    self.context.statements.deallocate_all();
                } else if !self.context.statements.deallocate(&name) {
                    return Err(missing(
                        state::INVALID_STATEMENT_NAME,
                        "prepared statement",
                        &name,
                    ));
                }
                if name == "all" { "DEALLOCATE ALL" } else { "DEALLOCATE" }
            }
            Statement::Execute { name: Some(name), parameters, .. } => {
                let name = parts(name).join(".");
                return self.execute_prepared(&name, parameters).map(Some);
            }
            Statement::Declare { stmts, .. } => {
                for declare in stmts {
                    self.declare(declare)?;
                }
                "DECLARE CURSOR"
            }
            Statement::Close { cursor } => {
                self.close_cursor(cursor)?;
                if *cursor == CloseCursor::All { "CLOSE CURSOR ALL" } else { "CLOSE CURSOR" }
            }
            Statement::Explain { .. } => return explain::run(self, statement).map(Some),
            other => match self.context.run_channel_statement(other)? {
                Some(tag) => tag,
                None => return Ok(None),
            },
        };
        Ok(Some(Running::Complete(tag.to_owned())))
    }

    fn execute_set(&mut self, set: &Set) -> Result<()> {
        match set {
            Set::SingleAssignment { scope, variable, values, hivevar: _ } => {
                let name = parts(variable).join(".");
                let local = *scope == Some(ContextModifier::Local);
                self.set_checked(&name, setting_value(values), local)
            }
            Set::SetTimeZone { local, value } => {
                let value = zone_value(value)?;
                self.change_setting("TimeZone", value.filter(|value| value != "local"), *local)
            }
            Set::SetNames { charset_name, collation_name: _ } => {
                self.change_setting("client_encoding", Some(charset_name.value.clone()), false)
            }
            Set::SetTransaction { modes, session: false, snapshot: None } => {
                self.set_transaction_modes(modes)
            }
            Set::SetTransaction { modes, session: true, snapshot: None } => {
                for mode in modes {
                    let text = mode.to_string().to_lowercase();
                    let (name, value) = match text.strip_prefix("isolation level ") {
                        Some(level) => ("default_transaction_isolation", level),
                        None if text == "read only" => ("default_transaction_read_only", "on"),
                        None => ("default_transaction_read_only", "off"),
                    };
                    self.change_setting(name, Some(value.to_owned()), false)?;
                }
                Ok(())
            }
            _ => Err(Error::unsupported("This form of SET").into()),
        }
    }

    /// As [`Self::change_setting`], if the current role may.
    fn set_checked(&mut self, name: &str, value: Option<String>, local: bool) -> Result<()> {
        value.iter().try_for_each(|value| self.context.check_setting(name, value))?;
        self.change_setting(name, value, local)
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

    fn execute_reset(&mut self, reset: &Reset) -> Result<()> {
        match reset {
            Reset::ConfigurationParameter(name) => {
                self.change_setting(&parts(name).join("."), None, false)
            }
            Reset::ALL => {
                let mut settings = self.context.settings.clone();
                settings.reset_all();
                if let Some(block) = &mut self.block {
                    block.lasting_settings.reset_all();
                }
                self.replace_settings(settings);
                Ok(())
            }
            Reset::SessionAuthorization => {
                self.change_setting("session_authorization", None, false)?;
                self.change_setting("role", None, false)
            }
        }
    }

    fn show(&mut self, variable: &[Ident]) -> Result<Running> {
        let text = |row: [String; 3]| row.map(Datum::text).to_vec();
        let name = shown_name(variable);
        if name == "all" {
            let all = self.context.settings.all().into_iter();
            let rows = all.map(|(name, value)| text([name, value, String::new()])).collect();
            return Ok(answer(&["name", "setting", "description"], rows, "SHOW"));
        }
        let value = self.context.shown_setting(&name)?;
        Ok(answer(&[&name], VecDeque::from([vec![Datum::text(value)]]), "SHOW"))
    }

    fn discard(&mut self, object: &DiscardObject) -> Result<()> {
        match object {
            DiscardObject::ALL => {
                if self.block.as_ref().is_some_and(|block| block.explicit) {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return refuse(state::ACTIVE_TRANSACTION, message);
                }
                self.portals.clear();
                self.context.statements.deallocate_all();
                self.context.sequences.discard();
                self.context.free_session_locks();
                self.context.temporary = Arc::default();
                ddl::drop_temporary(&mut self.context)?;
                self.plans.clear();
                self.context.unlisten(None);
                self.execute_reset(&Reset::SessionAuthorization)?;
                self.execute_reset(&Reset::ALL)
            }
            DiscardObject::SEQUENCES => {
                self.context.sequences.discard();
                Ok(())
            }
            DiscardObject::TEMP => ddl::drop_temporary(&mut self.context),
            DiscardObject::PLANS => Ok(()),
        }
    }

    fn prepare(
        &mut self,
        name: &Ident,
        types: &[sqlparser::ast::DataType],
        statement: &Statement,
    ) -> Result<()> {
        let name = folded(name);
        let types = types.iter().map(|data_type| bind::data_type(&mut self.context, data_type));
        let types = types.collect::<Result<Vec<DataType>>>()?;
        let command = Command::Statement(Box::new(statement.clone()));
        let prepared = Arc::new(Prepared::new(Parsed { command }, types, self.text()));
        let plan = match prepared.command.is_planned() {
            true => Some(self.plan_to_describe(&prepared)?),
            false => None,
        };
        self.keep_statement(&name, prepared, plan.as_deref(), true)
    }

    fn execute_prepared(&mut self, name: &str, parameters: &[Expr]) -> Result<Running> {
        let statement = self.with_parameters(name, parameters)?;
        self.execute(&statement)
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
        let (Some(name), Some(query)) = (declare.names.first(), &declare.for_query) else {
            return Err(Error::unsupported("This form of DECLARE").into());
        };
        let (name, held) = (folded(name), declare.hold == Some(true));
        if self.portals.contains_key(&name) {
            return refuse(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists"));
        }
        if !held && !self.block.as_ref().is_some_and(|block| block.explicit) {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return refuse(state::NO_ACTIVE_TRANSACTION, message);
        }
        let command = Command::Statement(Box::new(Statement::Query(query.clone())));
        let types = self.context.statement.run.parameter_types();
        let statement = Arc::new(Prepared::new(Parsed { command }, types, self.text()));
        let mut portal = Portal::new(statement.clone(), Arc::default(), Formats::default());
        (portal.is_declared, portal.held, portal.since) = (true, held, self.context.now);
        portal.is_binary = declare.binary == Some(true);
        portal.forward_only = declare.scroll == Some(false);
        let running = self.execute(&statement)?;
        portal.open(running, std::mem::take(&mut self.context.statement.run));
        let settled = if held { self.settle(&mut portal) } else { Ok(()) };
        // A run that lacks locks is undone, which a portal would outlast.
        self.context.claim_postponed(settled)?;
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
                self.context.claim_postponed(running).and_then(|running| {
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

    fn close_cursor(&mut self, cursor: &CloseCursor) -> Result<()> {
        match cursor {
            CloseCursor::All => {
                self.portals.clear();
                self.context.transaction.cursors.clear();
            }
            CloseCursor::Specific { name } => {
                let name = folded(name);
                if self.portals.remove(&name).is_none()
                    && self.context.transaction.cursors.remove(&name).is_none()
                {
                    return Err(missing(state::INVALID_CURSOR_NAME, "cursor", &name));
                }
            }
        }
        Ok(())
    }

    /// Columns of statements that have no plan, for the extended protocol.
    pub(super) fn command_columns(
        &mut self,
        statement: &Prepared,
    ) -> Result<Option<Arc<[OutputColumn]>>> {
        let statement = match &statement.command {
            Command::Statement(statement) => statement,
            Command::Utility(Utility::Fetch { cursor, moves: false, .. }) => {
                let (name, of_programs) = (folded(cursor), &self.context.transaction.cursors);
                return Ok(match self.portals.get(&name) {
                    Some(portal) => portal.columns(),
                    None => of_programs.get(&name).map(|cursor| cursor.columns.clone()),
                });
            }
            _ => return Ok(None),
        };
        Ok(match &**statement {
            Statement::ShowVariable { variable } => match shown_name(variable).as_str() {
                "all" => Some(text_columns(&["name", "setting", "description"])),
                name => Some(text_columns(&[name])),
            },
            Statement::Explain { .. } => Some(text_columns(&["QUERY PLAN"])),
            Statement::Execute { name: Some(name), .. } => {
                let statement = self.statement(&parts(name).join("."))?;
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

/// `SHOW TIME ZONE` and `SHOW TRANSACTION ISOLATION LEVEL` have names of several words.
fn shown_name(variable: &[Ident]) -> String {
    let words: Vec<String> = variable.iter().map(|word| word.value.to_lowercase()).collect();
    match words.join(" ").as_str() {
        "time zone" => "TimeZone".to_owned(),
        "transaction isolation level" => "transaction_isolation".to_owned(),
        "session authorization" => "session_authorization".to_owned(),
        _ => crate::settings::Settings::canonical(&words.join(".")),
    }
}

pub(super) fn text_columns(names: &[&str]) -> Arc<[OutputColumn]> {
    names.iter().map(|name| OutputColumn::computed(name, DataType::TEXT)).collect()
}

pub(crate) fn answer(names: &[&str], rows: VecDeque<Row>, tag: &str) -> Running {
    let tag = Tag::Fixed(tag.to_owned());
    Running::Rows { columns: text_columns(names), rows: Rows::Ready(rows.into()), tag }
}

/// The value of SET TIME ZONE: a name, an interval, or hours east of Greenwich.
fn zone_value(value: &Expr) -> Result<Option<String>> {
    let seconds = match value {
        Expr::Interval(interval) => {
            let text = match &*interval.value {
                Expr::Value(value) => value.value.clone().into_string().unwrap_or_default(),
                other => other.to_string(),
            };
            let first =
                interval.leading_field.as_ref().map(|field| field.to_string().to_lowercase());
            let last = interval.last_field.as_ref().map(|field| field.to_string().to_lowercase());
            let range = Range::new(first.as_deref().or(Some("hour")), last.as_deref(), None);
            let found = interval_text::read(&text, range, IntervalStyle::Postgres).ok();
            found.filter(|found| found.months == 0 && found.days == 0).map(|found| found.micros)
        }
        Expr::Value(_) | Expr::UnaryOp { .. } => {
            let hours = value.to_string().replace(' ', "").parse::<f64>().ok();
            hours.map(|hours| (hours * 3600.0) as i64 * MICROS_PER_SECOND)
        }
        _ => None,
    };
    let Some(micros) = seconds else { return Ok(setting_value(std::slice::from_ref(value))) };
    let zone = Zone::fixed(micros / MICROS_PER_SECOND);
    let message = format!("invalid value for parameter \"TimeZone\": {value}");
    let zone = zone.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message))?;
    Ok(Some(zone.name().to_owned()))
}

/// The text of `SET name = a, b`; `None` for DEFAULT.
pub(crate) fn setting_value(values: &[Expr]) -> Option<String> {
    let texts = values.iter().map(|value| match value {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => text.clone(),
            other => other.to_string(),
        },
        Expr::Identifier(name) => name.value.clone(),
        other => other.to_string(),
    });
    let text = texts.collect::<Vec<_>>().join(", ");
    (!text.eq_ignore_ascii_case("default")).then_some(text)
}
