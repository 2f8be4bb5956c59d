//! The available databases as other services of the node use them, without a connection.

use super::{Available, Written};
use crdt_available_tasks::{Databases, Notice, Words, check_answers};
use crdt_leaderless::Vector;
use node::{NodeHandle, Pending};
use redis_commands::{Answer, AvailableProgram, Call, Ending};
use std::sync::Arc;
use tokio::sync::broadcast;

/// The available databases of one node, before it has started.
#[derive(Clone, Default)]
pub struct AvailableDatabases(pub(crate) Arc<Available>);

impl AvailableDatabases {
    /// They, at the node that runs them.
    #[must_use]
    pub fn at(&self, node: NodeHandle) -> Arc<dyn Databases> {
        Arc::new(AtNode { available: Arc::clone(&self.0), node })
    }
}

#[derive(Clone)]
struct AtNode {
    available: Arc<Available>,
    node: NodeHandle,
}

impl Databases for AtNode {
    fn is_declared(&self, database: u8) -> Pending<bool> {
        let AtNode { available, node } = self.clone();
        Box::pin(async move {
            available.hears_of(&node, database).await && available.shown_by(database).is_none()
        })
    }

    fn read(&self, database: u8, arguments: Words) -> Pending<Result<Answer, String>> {
        let AtNode { available, node } = self.clone();
        Box::pin(async move {
            available.opens().await?;
            let read =
                move || available.read(&node, &[Call { database, arguments }], &Arc::default());
            let read = tokio::task::spawn_blocking(read).await;
            let read = read.map_err(|_| "ERR this node is stopping")?;
            let Ending::Done(answers) = read.map_err(|failure| format!("ERR {failure}"))?? else {
                return Err("ERR the key is too large to be read at once".to_owned());
            };
            match answers.into_iter().next().unwrap_or(Answer::Null) {
                Answer::Error(why) => Err(why),
                answer => Ok(answer),
            }
        })
    }

    fn change(&self, database: u8, commands: Vec<Words>) -> Pending<Result<(), String>> {
        let available = Arc::clone(&self.available);
        let calls = commands.into_iter().map(|arguments| Call { database, arguments });
        let program = AvailableProgram::new(calls.collect()).chained();
        Box::pin(async move {
            let ran = available.run(program, available.copies(database)).await?;
            check_answers(ran.answers)
        })
    }

    fn notices(&self) -> Pending<broadcast::Receiver<Notice>> {
        let available = Arc::clone(&self.available);
        Box::pin(async move {
            let notices = available.changes();
            // The keeper may be publishing a batch for which it saw no listener. It answers this
            // only afterwards.
            available.copies_of(&Written(Vector::default()), 0, None).await;
            notices
        })
    }
}
