//! Slots: what a statement asks its host about logical replication. No rollback undoes any of it.

use std::sync::Arc;

use sql_replication::limits::{REPLICATION_LEVEL, SLOT_NAME_BYTES};
use sql_replication::{ChangeLog, Lsn, Reader, SlotAnswer, SlotRequest, SlotState};
use sql_transactions::Check;
use sql_types::error::{Error, state};

use crate::catalog::databases::Databases;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::step::Need;

/// What the host has answered to the running statement.
#[derive(Default)]
pub(crate) struct SlotAnswers {
    pub(crate) last: Option<Result<SlotAnswer, Box<Error>>>,
    /// These two are asked for once, so a statement that restarts finds them.
    end: Option<Lsn>,
    all: Option<Arc<[SlotState]>>,
    is_listing: bool,
}

impl SlotAnswers {
    /// Keeps the answer to a question apart from those to changes.
    pub(crate) fn provide(&mut self, answer: Result<SlotAnswer, Box<Error>>) {
        match answer {
            Ok(SlotAnswer::Slots(all)) => self.all = Some(all.into()),
            Ok(SlotAnswer::Position(end)) if self.is_listing => self.end = Some(end),
            answer => self.last = Some(answer),
        }
        self.is_listing = false;
    }
}

pub(crate) fn check_slot_name(name: &str) -> Result<()> {
    let is_allowed =
        |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == b'_';
    let (code, flaw) = match name.len() {
        0 => (crate::SqlState("42602"), "is too short"),
        length if length > SLOT_NAME_BYTES => (crate::SqlState("42622"), "is too long"),
        _ if name.bytes().all(is_allowed) => return Ok(()),
        _ => (crate::SqlState("42602"), "contains invalid character"),
    };
    let hint = "Replication slot names may only contain lower case letters, numbers, and the \
     underscore character.";
    Err(Error::new(code, format!("replication slot name \"{name:.100}\" {flaw}")).hint(hint).into())
}

impl Context {
    /// A slot shows all published rows, whatever the privileges and policies of their tables say.
    pub(crate) fn require_replication(&mut self) -> Result<()> {
        let may =
            |it: &crate::access::Principal| it.attributes.superuser || it.attributes.replication;
        if !self.holds_for_all(may)? {
            let message = "permission denied to use replication slots";
            let detail = "Only roles with the REPLICATION attribute may use replication slots.";
            return Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into());
        }
        self.check_snapshot()?;
        if self.transaction()?.feature_level() < REPLICATION_LEVEL {
            let message = format!("logical replication needs feature level {REPLICATION_LEVEL}");
            let hint = "Upgrade all nodes, and then finalize the upgrade.";
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(hint).into());
        }
        Ok(())
    }

    pub(crate) fn slot_reader(&self) -> Reader {
        Reader { process_id: self.process_id, database: self.database.clone() }
    }

    pub(crate) fn slot_creation(
        &self,
        name: &str,
        plugin: &str,
        is_temporary: bool,
    ) -> Result<SlotRequest> {
        check_slot_name(name)?;
        if plugin != "pgoutput" {
            let error = Error::unsupported(format!("The output plugin \"{plugin:.100}\""));
            return Err(error.hint("Use pgoutput.").into());
        }
        Ok(SlotRequest::Create { name: name.to_owned(), is_temporary, by: self.slot_reader() })
    }

    /// For a function, which waits in place.
    pub(crate) fn change_slot(&mut self, request: SlotRequest) -> Result<SlotAnswer> {
        self.require_replication()?;
        self.begin_lasting_effect()?;
        self.statements.forbid_retry();
        self.is_replicating |= matches!(request, SlotRequest::Create { is_temporary: true, .. });
        self.wait(Need::Slots(Box::new(request)))?;
        match self.statement.slots.last.take() {
            Some(answer) => Ok(answer.map_err(|error| *error)?),
            None => refuse(state::QUERY_CANCELED, "the request about the slot was interrupted"),
        }
    }

    /// The position behind all acknowledged commits.
    pub(crate) fn end_of_log(&mut self) -> Result<Lsn> {
        self.require_wide()?;
        self.check_snapshot()?;
        let key = ChangeLog::key(self.known_catalog.database);
        if self.get(&key, Check::Never)?.is_none() {
            return Ok(Lsn(self.transaction()?.timestamp().0));
        }
        self.ask_once(SlotRequest::End, |answers| answers.end)
    }

    /// Those of all databases.
    pub(crate) fn all_slots(&mut self) -> Result<Arc<[SlotState]>> {
        if self.transaction()?.feature_level() < REPLICATION_LEVEL {
            return Ok(Arc::default());
        }
        let databases = Databases::load(self.transaction()?, Check::Never)?;
        let request = SlotRequest::List(databases.all().map(|(database, _)| database).collect());
        self.ask_once(request, |answers| answers.all.clone())
    }

    fn ask_once<T>(
        &mut self,
        request: SlotRequest,
        known: fn(&SlotAnswers) -> Option<T>,
    ) -> Result<T> {
        loop {
            if let Some(known) = known(&self.statement.slots) {
                return Ok(known);
            }
            if let Some(Err(error)) = self.statement.slots.last.take() {
                return Err((*error).into());
            }
            self.statement.slots.is_listing = true;
            self.wait(Need::Slots(Box::new(request.clone())))?;
        }
    }
}
