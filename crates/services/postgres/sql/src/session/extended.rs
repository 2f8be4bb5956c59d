//! Extended protocol: statements and portals that a client names, describes and executes.

use std::sync::Arc;

use bytes::Bytes;
use sql_transactions::RowSnapshot;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;
use sql_types::value::{binary_form, text_form};

use super::formats::Formats;
use super::named_statements::NamedStatement;
use super::portal::{Portal, may_be_narrow};
use super::{Session, Task, missing};
use crate::context::Context;
use crate::limits;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::Plan;
use crate::session::prepared::Prepared;
use crate::settings::Isolation;
use crate::step::{FAST_PATH, Format, Request, Step, TransactionStatus};

impl Session {
    /// Whether the request that was just started will ask for a snapshot before it reads anything.
    /// The host saves a turn if it calls [`Session::offer_snapshot`] first.
    pub fn expects_snapshot(&self) -> bool {
        let Some(Task::Extended { request, done: 0 }) = &self.task else { return false };
        let Some(statement) = self.bound_by_batch(request) else { return false };
        let keeps_snapshot = self.context.has_snapshot()
            && self.context.transaction.isolation != Isolation::ReadCommitted;
        !keeps_snapshot
            && statement.command.as_of().is_none()
            && self.transaction_status() != TransactionStatus::Failed
            && !self.plans.is_long(&statement)
            && self.plans.needs_snapshot(&statement)
    }

    /// Whether that snapshot may be one of a single group, as far as that is known before it runs.
    pub fn expects_narrow(&self) -> bool {
        let Some(Task::Extended { request, .. }) = &self.task else { return false };
        let isolation = match self.block {
            Some(_) => self.context.transaction.isolation,
            None => self.context.settings.default_isolation,
        };
        self.context.may_be_narrow(isolation)
            && self.bound_by_batch(request).is_some_and(|statement| {
                may_be_narrow(&statement.command) && !statement.backoff.begins_wide()
            })
    }

    /// The statement of a batch that begins with its Bind.
    pub(super) fn named_by_batch(&self, request: &Request) -> Option<&NamedStatement> {
        let [Request::Bind { statement, .. }, _, ..] = request.parts() else { return None };
        self.context.statements.by_name().get(statement)
    }

    /// Its tree, unless that was evicted.
    pub(super) fn bound_by_batch(&self, request: &Request) -> Option<Prepared> {
        self.named_by_batch(request)?.prepared().ok()
    }

    /// A snapshot of at least what was committed when the request had arrived. Only a statement
    /// that begins in the next turn uses it: after a wait, it may be too old.
    pub fn offer_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.offered_snapshot = Some(snapshot);
    }

    /// Returns whether the message is answered.
    pub(super) fn advance_extended(&mut self, request: &Request) -> Result<bool> {
        match request {
            Request::Batch(_) => unreachable!("batches are not nested"),
            Request::Query { .. } | Request::CopyChangefeed(_) | Request::ResetWitnesses { .. } => {
                Ok(true)
            }
            Request::OpenDatabase { oid } => self.open_by(|it| it.open_own_database(*oid)),
            Request::Resume => self.open_by(Context::reopen_database),
            Request::Connect => self.open_by(Context::open_database),
            Request::Parse { statement, text, parameter_types } => {
                self.parse(statement, text, parameter_types)
            }
            Request::Bind { portal, statement, .. } => self.bind(portal, statement, request),
            Request::DescribeStatement { statement } => {
                let statement = self.context.statement_named(statement)?;
                let plan = self.described_plan(&statement)?;
                let parameters = statement.told_parameters();
                let types = parameters.iter().map(|data_type| data_type.declared_oid()).collect();
                self.steps.push_back(Step::Parameters(types));
                self.describe(&statement, &Formats::default(), plan.as_deref())
            }
            Request::DescribePortal { portal } => {
                let Some(found) = self.context.portals.get(portal) else {
                    return self.describe_program_cursor(portal);
                };
                let (statement, formats) = (found.statement.clone(), found.formats.clone());
                let plan = self.described_plan(&statement)?;
                self.describe(&statement, &formats, plan.as_deref())
            }
            Request::Execute { portal, row_limit, sync_follows } => {
                let Some(mut found) = self.context.portals.remove(portal) else {
                    return Err(missing(state::INVALID_CURSOR_NAME, "portal", portal));
                };
                self.context.has_moved_held_cursor |= found.kept;
                let ends_transaction = *sync_follows && !self.has_copied_in;
                let result = self.run_portal(&mut found, *row_limit, ends_transaction);
                if portal == FAST_PATH {
                    self.answer_as_call();
                    if matches!(result, Ok(true) | Err(Fail::Error(_))) {
                        return result;
                    }
                }
                self.context.portals.insert(portal.clone(), found);
                result
            }
            Request::CloseStatement { statement } => {
                self.context.statements.close(statement);
                self.steps.push_back(Step::Closed);
                Ok(true)
            }
            Request::ClosePortal { portal } => {
                self.context.portals.remove(portal);
                self.steps.push_back(Step::Closed);
                Ok(true)
            }
            Request::Sync if self.has_copied_in => Ok(true),
            Request::Sync => {
                self.end_implicit()?;
                if self.block.is_none() {
                    // The last one may have ended the transaction itself.
                    self.context.portals.retain(|_, portal| portal.held);
                }
                Ok(true)
            }
        }
    }

    fn open_by(&mut self, open: impl FnOnce(&mut Context) -> Result<()>) -> Result<bool> {
        open(&mut self.context)?;
        self.end_transaction();
        Ok(true)
    }

    fn parse(&mut self, name: &str, text: &str, declared: &[u32]) -> Result<bool> {
        if name.is_empty() {
            self.context.statements.close(name);
        }
        let known =
            |&declared: &u32| DataType::plain(if declared == 0 { oid::UNKNOWN } else { declared });
        let types = declared.iter().map(known).collect();
        let prepared = self.context.prepare(text, types, self.context.syntax())?;
        self.plans.forget(&prepared);
        // Finds errors and the types of the parameters, as PostgreSQL does now.
        let part = prepared.parameterized_part();
        let plan = self.described_plan(part.as_ref().unwrap_or(&prepared))?;
        self.context.keep_statement(name, prepared, plan.as_deref(), false)?;
        self.steps.push_back(Step::Parsed);
        Ok(true)
    }

    /// The plan that tells parameters and columns. A failed transaction describes nothing new.
    fn described_plan(&mut self, statement: &Prepared) -> Result<Option<Arc<Plan>>> {
        if let Some(known) = self.plans.get(statement, &self.context.known_catalog) {
            return Ok(Some(known));
        }
        if !statement.command.is_planned() {
            return Ok(None);
        }
        self.refuse_if_failed()?;
        if self.block.is_none() {
            self.open_block(false);
            self.context.begin_statement();
        }
        self.context.allow_narrow();
        let plan = self.plans.plan_to_describe(statement, &mut self.context)?;
        self.context.end_narrow();
        Ok(Some(plan))
    }

    fn describe_program_cursor(&mut self, name: &str) -> Result<bool> {
        let cursor = self.context.transaction.cursors.get(name);
        let cursor = cursor.ok_or_else(|| missing(state::INVALID_CURSOR_NAME, "portal", name))?;
        self.steps.push_back(Step::Columns(Formats::default().describe(&cursor.columns)));
        Ok(true)
    }

    fn describe(
        &mut self,
        statement: &Prepared,
        formats: &Formats,
        plan: Option<&Plan>,
    ) -> Result<bool> {
        let columns = match plan {
            Some(plan) => plan.columns.clone(),
            None => self.command_columns(statement)?,
        };
        self.steps.push_back(match columns {
            Some(columns) => Step::Columns(formats.describe(&columns)),
            None => Step::NoColumns,
        });
        Ok(true)
    }

    fn bind(&mut self, name: &str, statement: &str, request: &Request) -> Result<bool> {
        let Request::Bind { parameters, parameter_formats, result_formats, .. } = request else {
            return Ok(true);
        };
        if !name.is_empty() && name != FAST_PATH && self.context.portals.contains_key(name) {
            return refuse(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists"));
        }
        if self.context.portals.len() >= limits::PORTALS {
            return refuse(state::PROGRAM_LIMIT, "the session has too many open portals");
        }
        let (statement, declared) = match statement.strip_prefix(FAST_PATH) {
            Some(function) => {
                let (call, types) = self.call_by_number(function, parameters.len())?;
                (call, Some(types))
            }
            None => (self.context.use_statement(statement)?, None),
        };
        if let Some(plan) = self.described_plan(&statement)? {
            statement.check_columns(&plan)?;
        }
        // The plan may be another one by now. The client sends what it was told.
        let types = declared.as_deref().unwrap_or(statement.told_parameters());
        if types.len() != parameters.len() {
            let message = format!(
                "bind message supplies {} parameters, but prepared statement \"\" requires {}",
                parameters.len(),
                types.len()
            );
            return refuse(state::PROTOCOL_VIOLATION, message);
        }
        if parameters.iter().flatten().map(Bytes::len).sum::<usize>() > limits::SHORT_TEXT_BYTES {
            self.context.work.give_way()?;
        }
        let formats = Formats::of(parameter_formats);
        // Collected from a known number, they need one allocation.
        let mut values: Arc<[Datum]> = types.iter().map(|_| Datum::Null).collect();
        for (position, value) in Arc::make_mut(&mut values).iter_mut().enumerate() {
            let (given, format) = (parameters[position].as_ref(), formats.at(position));
            *value = self.read_parameter(given, types[position], format)?;
        }
        let mut portal = Portal::new(statement, values, Formats::of(result_formats));
        portal.since = self.context.now;
        self.context.portals.insert(name.to_owned(), Box::new(portal));
        self.steps.extend((name != FAST_PATH).then_some(Step::Bound));
        Ok(true)
    }

    fn read_parameter(
        &self,
        value: Option<&Bytes>,
        data_type: DataType,
        format: Format,
    ) -> Result<Datum, Error> {
        let Some(bytes) = value else { return Ok(Datum::Null) };
        let forms = self.context.forms();
        if format == Format::Binary {
            return binary_form::read(bytes, data_type, &forms);
        }
        let text = std::str::from_utf8(bytes).map_err(|_| {
            Error::new(state::INVALID_CHARACTER, "invalid byte sequence for encoding \"UTF8\"")
        })?;
        text_form::input(text, data_type, &forms)
    }
}
