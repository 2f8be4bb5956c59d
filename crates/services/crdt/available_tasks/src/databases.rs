//! `Databases`: the available databases of a member, for another service in the same process.

use bytes::Bytes;
use crdt_merging::ChangedKey;
use redis_commands::Answer;
use std::sync::Arc;
use tasks::Pending;
use tokio::sync::broadcast;

/// The keys of one batch. `None`: any key may have changed.
pub type Notice = Option<Arc<Vec<ChangedKey>>>;

/// A command of Redis: its name, then its arguments.
pub type Words = Vec<Bytes>;

/// The caller checks rights. An error is a text as Redis' clients get it.
pub trait Databases: Send + Sync {
    /// Whether a database is available and no view. Waits a moment for its declaration.
    fn is_declared(&self, database: u8) -> Pending<bool>;

    /// Runs a command that only reads, on what is synced at this member.
    fn read(&self, database: u8, command: Words) -> Pending<Result<Answer, String>>;

    /// Runs commands together, up to the first one that is refused. Returns once as many members
    /// have the changes as the database demands. After an error they may have happened.
    fn change(&self, database: u8, commands: Vec<Words>) -> Pending<Result<(), String>>;

    /// A read that begins after this has returned sees a change, or the receiver gets its notice.
    fn notices(&self) -> Pending<broadcast::Receiver<Notice>>;
}

/// The first refusal among the answers of a program.
///
/// # Errors
/// Its text.
pub fn check_answers(answers: Vec<Answer>) -> Result<(), String> {
    answers.into_iter().try_for_each(|answer| match answer {
        Answer::Error(why) => Err(why),
        _ => Ok(()),
    })
}
