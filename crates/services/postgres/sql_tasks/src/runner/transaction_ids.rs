//! Transaction ids: takes the id of a session's transaction, and ends it.
//!
//! The runner keeps the id, not the session. So a transaction that is replayed after a conflict
//! gets the id again that its client has seen.

use super::SessionRunner;
use crate::table_answers;
use sql::{Answer, Error, Outcome, Session, state};
use table_tasks::Database;

impl SessionRunner {
    /// `transaction` is the session's own number, which a replay repeats.
    pub(super) async fn transaction_id(&mut self, transaction: i64) -> Answer {
        match self.transaction_id.take() {
            Some((known, held)) if known == transaction => {
                let id = held.id();
                self.transaction_id = Some((known, held));
                return Answer::TransactionId(Ok(id));
            }
            Some((_, earlier)) => earlier.close(&self.host).await,
            None => {}
        }
        let Some(database) = self.database().map(Database::number) else {
            let error = Error::new(state::IO_ERROR, "the session has no database yet");
            return Answer::TransactionId(Err(error.into()));
        };
        let order = |commit: &mut _| _ = self.watch_home(commit);
        let taken = self.tables.take_transaction_id(&self.host, database, order).await;
        Answer::TransactionId(match taken.map_err(table_answers::outcome) {
            Ok(held) => Ok(self.transaction_id.insert((transaction, held)).1.id()),
            Err(Outcome::Refused(error)) => Err(error),
            Err(_) => {
                let message = "could not serialize access: the transaction has got no id";
                Err(Error::new(state::SERIALIZATION_FAILURE, message).into())
            }
        })
    }

    /// A transaction whose id has expired must not be sent again with it.
    pub(super) async fn after_commit_with_id(&mut self, outcome: Outcome) -> Outcome {
        let Some((transaction, held)) = self.transaction_id.take() else { return outcome };
        match outcome {
            Outcome::Committed(_) => held.forget(),
            Outcome::Conflict if held.has_expired(&self.host).await => {
                held.forget();
                let message = "could not serialize access: the transaction's id has expired";
                let detail = "Its node was out of reach, so snapshots count it as ended.";
                let error = Error::new(state::SERIALIZATION_FAILURE, message).detail(detail);
                return Outcome::Refused(error.into());
            }
            _ => self.transaction_id = Some((transaction, held)),
        }
        outcome
    }

    /// Must come before the client learns that a transaction has ended. Its next snapshot then
    /// counts a transaction without writes as ended too.
    pub(super) async fn end_use_of_ids(&mut self, session: &mut Session) {
        if session.take_read_of_ids() {
            self.tables.note_use_of_ids(session.database_number());
        }
        let is_ended =
            |(_, held): &mut (_, table_tasks::HeldId)| session.transaction_id() != Some(held.id());
        if let Some((_, held)) = self.transaction_id.take_if(is_ended) {
            Box::pin(held.close(&self.host)).await;
        }
    }
}
