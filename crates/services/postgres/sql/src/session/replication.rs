//! The commands of a replication connection. The host keeps the slots and sends their streams.
//!
//! A command runs again after each of its needs, and then finds the answer.

use std::collections::VecDeque;

use sql_replication::{
    CommandError, Lsn, ReplicationCommand, SlotAnswer, SlotRequest, SlotSnapshot,
};
use sql_rows::Timestamp;
use sql_types::error::{Error, state};
use sql_types::identifier::split_name;
use sql_types::value::datum::Datum;
use sql_types::value::text_form::read_bool;

use super::{Session, answer};
use crate::command::Command;
use crate::ddl::publications;
use crate::execute::Running;
use crate::outcome::{Result, refuse};
use crate::settings::Isolation;
use crate::step::Need;

/// The newest version of `pgoutput`. Those after the first add messages that are optional.
const PROTOCOL_VERSION_MAX: u32 = 4;

impl Session {
    /// Must precede the first request of a replication connection.
    pub fn allow_replication(&mut self) {
        (self.takes_replication, self.context.is_replicating) = (true, true);
    }

    /// `None` if the text is SQL.
    pub(super) fn replication_command(&self, text: &str) -> Result<Option<Command>> {
        match self.takes_replication.then(|| ReplicationCommand::parse(text)).flatten() {
            None => Ok(None),
            Some(Ok(command)) => Ok(Some(Command::Replication(Box::new(command)))),
            Some(Err(CommandError::Syntax(message))) => refuse(state::SYNTAX_ERROR, message),
            Some(Err(CommandError::Unsupported(what))) => Err(Error::unsupported(what).into()),
        }
    }

    pub(super) fn run_replication(&mut self, command: &ReplicationCommand) -> Result<Running> {
        if self.context.statement.slots.last.is_none() {
            self.context.require_replication()?;
        }
        match command {
            ReplicationCommand::IdentifySystem => {
                let end = self.context.end_of_log()?.to_string();
                let (system, database) =
                    (self.context.outside.cluster_id(), &self.context.database);
                let row = [&system.to_string(), "1", &end, database].map(Datum::text).into();
                let names = ["systemid", "timeline", "xlogpos", "dbname"];
                Ok(answer(&names, VecDeque::from([row]), "IDENTIFY_SYSTEM"))
            }
            ReplicationCommand::CreateSlot { name, is_temporary, plugin, snapshot } => {
                let request = self.context.slot_creation(name, plugin, *is_temporary)?;
                self.check_slot_snapshot(*snapshot)?;
                let SlotAnswer::Created(lsn, at) = self.slot_answer(request)? else {
                    unreachable!("that is the answer to a creation")
                };
                let exported =
                    self.take_slot_snapshot(*snapshot, at)?.map_or(Datum::Null, Datum::text);
                let row = vec![
                    Datum::text(name),
                    Datum::text(lsn.to_string()),
                    exported,
                    Datum::text(plugin),
                ];
                let names = ["slot_name", "consistent_point", "snapshot_name", "output_plugin"];
                Ok(answer(&names, VecDeque::from([row]), "CREATE_REPLICATION_SLOT"))
            }
            ReplicationCommand::DropSlot { name, waits } => {
                self.slot_answer(SlotRequest::Drop { name: name.clone(), waits: *waits })?;
                Ok(Running::Complete("DROP_REPLICATION_SLOT".to_owned()))
            }
            ReplicationCommand::Start { name, from, options } => {
                self.start_stream(name, *from, options).map(|()| Running::Empty)
            }
        }
    }

    fn slot_answer(&mut self, request: SlotRequest) -> Result<SlotAnswer> {
        self.context.statements.forbid_retry();
        match self.context.statement.slots.last.clone() {
            Some(answer) => Ok(answer.map_err(|error| *error)?),
            None => Err(Need::Slots(Box::new(request)).into()),
        }
    }

    fn check_slot_snapshot(&self, snapshot: SlotSnapshot) -> Result<()> {
        let block = self.block.as_ref().filter(|block| block.explicit);
        let flaw = match (snapshot, block) {
            (SlotSnapshot::Export, Some(_)) => "'export') must not be called inside a transaction",
            (SlotSnapshot::Use, None) => "'use') must be called inside a transaction",
            (SlotSnapshot::Use, _)
                if self.context.transaction.isolation != Isolation::RepeatableRead =>
            {
                "'use') must be called in REPEATABLE READ isolation mode transaction"
            }
            (SlotSnapshot::Use, _) if self.context.has_writes() => {
                "'use') must be called before any query"
            }
            _ => return Ok(()),
        };
        refuse(state::ACTIVE_TRANSACTION, format!("CREATE_REPLICATION_SLOT ... (SNAPSHOT {flaw}"))
    }

    /// Returns the identifier of the snapshot, if it is exported.
    fn take_slot_snapshot(
        &mut self,
        snapshot: SlotSnapshot,
        at: Timestamp,
    ) -> Result<Option<String>> {
        if snapshot == SlotSnapshot::Use {
            let imported = *self.imported.take().ok_or(Need::ImportedSnapshot(at))?;
            let expired =
                || Error::new(state::IO_ERROR, "the snapshot of the new slot has expired");
            self.context.replace_snapshot(imported?.ok_or_else(expired)?);
        }
        Ok((snapshot == SlotSnapshot::Export).then(|| self.context.snapshot_identifier(at)))
    }

    fn start_stream(
        &mut self,
        name: &str,
        from: Lsn,
        options: &[(String, Option<String>)],
    ) -> Result<()> {
        if self.block.as_ref().is_some_and(|block| block.explicit) {
            let message = "START_REPLICATION cannot run inside a transaction block";
            return refuse(state::ACTIVE_TRANSACTION, message);
        }
        let (mut version, mut publications) = (None, Vec::new());
        for (option, value) in options {
            let value = value.as_deref().unwrap_or("true");
            match option.as_str() {
                "proto_version" => version = value.parse().ok(),
                "publication_names" => publications = publication_names(value),
                "two_phase" if read_bool(value) != Some(false) => {
                    return Err(Error::unsupported("Two-phase decoding").into());
                }
                // The format lets a publisher send text, and each transaction after its commit.
                // There are no logical messages, and no changes with an origin.
                "binary" | "streaming" | "messages" | "origin" | "two_phase" => {}
                _ => {
                    let message = format!("unrecognized pgoutput option: {option}");
                    return refuse(state::INVALID_PARAMETER_VALUE, message);
                }
            }
        }
        if !version.is_some_and(|version| (1..=PROTOCOL_VERSION_MAX).contains(&version)) {
            let message =
                format!("option \"proto_version\" must be between 1 and {PROTOCOL_VERSION_MAX}");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        if publications.is_empty() {
            return refuse(state::INVALID_PARAMETER_VALUE, "option \"publication_names\" missing");
        }
        if self.context.statement.slots.last.is_none() {
            publications
                .iter()
                .try_for_each(|name| publications::find(&mut self.context, name).map(drop))?;
        }
        let (name, by) = (name.to_owned(), self.context.slot_reader());
        self.slot_answer(SlotRequest::Start { name, from, publications, by }).map(drop)
    }
}

/// Splits a list of identifiers at the commas outside of quotes.
fn publication_names(list: &str) -> Vec<String> {
    let mut is_quoted = false;
    let is_separator = |letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    };
    let names = list.split(is_separator).map(|name| split_name(name.trim()).join("."));
    names.filter(|name| !name.is_empty()).collect()
}
