//! Slots: does what a session asks about logical replication, and keeps its slots and its stream.

use super::SessionRunner;
use super::waits::Limits;
use crate::client::{Client, Right};
use sql::{Answer, Error, SqlState, state};
use sql_replication::limits::SLOTS_MAX;
use sql_replication::{Reader, SlotAnswer, SlotError, SlotRequest};
use table_tasks::{ChangeStream, HeldSlot};

#[derive(Default)]
pub(super) struct SessionSlots {
    temporary: Vec<HeldSlot>,
    /// Opened by the last request.
    stream: Option<Box<ChangeStream>>,
}

/// What a request leaves with the session.
enum Kept {
    Nothing,
    Temporary(HeldSlot),
    Stream(Box<ChangeStream>),
}

/// What a client is told about the slot with this name.
#[must_use]
pub fn slot_error(name: &str, error: SlotError) -> Error {
    let slot = format!("replication slot \"{name}\"");
    let unusable = |message: String| Error::new(state::NOT_IN_PREREQUISITE_STATE, message);
    match error {
        SlotError::Exists => Error::new(state::DUPLICATE_OBJECT, format!("{slot} already exists")),
        SlotError::Missing => Error::new(state::UNDEFINED_OBJECT, format!("{slot} does not exist")),
        SlotError::Active(process) => {
            Error::new(state::OBJECT_IN_USE, format!("{slot} is active for PID {process}"))
        }
        SlotError::TooMany => Error::new(SqlState("53400"), "all replication slots are in use")
            .hint(format!("A database can have {SLOTS_MAX} of them.")),
        SlotError::Lost(loss) => unusable(format!("can no longer get changes from {slot}"))
            .detail(format!("This slot has been invalidated because {loss}."))
            .hint("Drop the slot, and have its subscriber copy the tables again."),
        SlotError::Ahead(end) => unusable(format!("{slot} is asked for a position beyond {end}"))
            .hint("The subscriber has changes of another database, or from before a restore."),
        SlotError::Behind(least) => unusable(format!("cannot advance {slot}, minimum is {least}")),
        SlotError::Unsupported(why) => Error::new(state::FEATURE_NOT_SUPPORTED, why),
        SlotError::Unavailable(why) => {
            Error::new(state::IO_ERROR, format!("{slot} cannot be used now: {why}"))
        }
    }
}

/// The name of a request's slot, and what the audit log says about it.
fn described(request: &SlotRequest) -> Option<(String, String)> {
    let (verb, name, rest) = match request {
        SlotRequest::Create { name, .. } => ("CREATE", name, String::new()),
        SlotRequest::Drop { name, .. } => ("DROP", name, String::new()),
        SlotRequest::Advance { name, to, .. } => ("ADVANCE", name, format!(" TO {to}")),
        SlotRequest::Start { name, publications, .. } => {
            ("READ", name, format!(" FOR PUBLICATION {:.500}", publications.join(", ")))
        }
        SlotRequest::End | SlotRequest::List(_) => return None,
    };
    Some((name.clone(), format!("{verb} REPLICATION SLOT {name:.100}{rest}")))
}

impl SessionRunner {
    /// The stream that a START_REPLICATION has opened. The client gets nothing else of its answer.
    pub fn take_stream(&mut self) -> Option<Box<ChangeStream>> {
        self.slots.stream.take()
    }

    pub(super) async fn use_slots(
        &mut self,
        client: &mut impl Client,
        request: SlotRequest,
    ) -> Answer {
        let described = described(&request);
        if let Err(denied) = self.check_right(client, Right::Read) {
            return Answer::Slots(Box::new(Err(denied.into())));
        }
        let dropped =
            if let SlotRequest::Drop { name, .. } = &request { Some(name.clone()) } else { None };
        let done = self.wait_unseen(client, Limits::OF_WORK, self.slot_request(request)).await;
        let name = described.as_ref().map_or("*", |(name, _)| name);
        let done = done.map_or_else(
            || Err(self.interruption()),
            |done| done.map_err(|it| slot_error(name, it)),
        );
        described.iter().for_each(|(_, action)| client.audit(action, done.as_ref().err()));
        let answer = done.map(|(answer, kept)| {
            self.slots.temporary.retain(|slot| dropped.as_deref() != Some(slot.name()));
            match kept {
                Kept::Nothing => {}
                Kept::Temporary(slot) => self.slots.temporary.push(slot),
                Kept::Stream(stream) => self.slots.stream = Some(stream),
            }
            answer
        });
        Answer::Slots(Box::new(answer.map_err(Box::new)))
    }

    async fn slot_request(&self, request: SlotRequest) -> Result<(SlotAnswer, Kept), SlotError> {
        let SessionRunner { host, tables, .. } = self;
        let database = self.database().expect("a session opens its database first").number();
        let own = |name: &str| self.slots.temporary.iter().find(|slot| slot.name() == name);
        let hold = async |name: &str, by: &Reader| match own(name) {
            Some(slot) => Ok((database, slot.clone())),
            None => tables.hold_slot(host, (database, name), by).await.map(|slot| (database, slot)),
        };
        let answer = match request {
            SlotRequest::Create { name, is_temporary, by } => {
                let (lsn, at, held) =
                    tables.create_slot(host, (database, &name), is_temporary, &by).await?;
                return Ok((
                    SlotAnswer::Created(lsn, at),
                    held.map_or(Kept::Nothing, Kept::Temporary),
                ));
            }
            SlotRequest::Drop { name, waits } => loop {
                match tables.drop_slot(host, (database, &name), own(&name)).await {
                    Err(SlotError::Active(_)) if waits => {}
                    dropped => break dropped.map(|()| SlotAnswer::Done)?,
                }
            },
            SlotRequest::Advance { name, to, by } => {
                SlotAnswer::Position(tables.advance_slot(host, hold(&name, &by).await?, to).await?)
            }
            SlotRequest::Start { name, from, publications, by } => {
                let stream =
                    tables.open_stream(host, hold(&name, &by).await?, from, publications).await?;
                return Ok((SlotAnswer::Done, Kept::Stream(Box::new(stream))));
            }
            SlotRequest::End => SlotAnswer::Position(tables.end_of_log(host, database).await?.0),
            SlotRequest::List(databases) => {
                let mut all = Vec::new();
                for other in databases {
                    all.extend(tables.list_slots(host, other).await?);
                }
                SlotAnswer::Slots(all)
            }
        };
        Ok((answer, Kept::Nothing))
    }
}
