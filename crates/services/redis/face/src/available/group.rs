//! Available Group: runs calls on databases that each member changes alone.

use crate::available::Available;
use crate::connection::Connection;
use crate::structure_group::Failed;
use bytes::Bytes;
use node::NodeHandle;
use redis_commands::{
    Answer, Call, Command, Ending, Merging, declared_by, find, named, needs_one_order,
};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

const MIXED_VIEW: &str = "ERR a transaction in a quorum view can use no other database";
const OLD_LEADER: &str = "ERR while authentication is on, messages in an active-active database \
     need a leader that has been upgraded";

fn is_about_keys(call: &Call) -> bool {
    named(&call.arguments[0]).is_none_or(|command| command.merging != Merging::Apart)
}

/// Whether the strong databases have refused all calls, since theirs has its keys elsewhere.
pub(crate) fn has_moved(ending: &Result<Ending, Failed>, database: u8) -> bool {
    let is_elsewhere = |answer: &Answer| match answer {
        Answer::Error(why) => *why == needs_one_order("this", database),
        _ => false,
    };
    matches!(ending, Ok(Ending::Done(answers)) if answers.iter().all(is_elsewhere))
}

impl Connection {
    /// Whether a call may run in the database, if that is available.
    pub(crate) fn check_available(
        &self,
        database: u8,
        command: &Command,
        arguments: &[Bytes],
    ) -> Result<(), String> {
        if !self.shared.available.is_available(database) {
            return Ok(());
        }
        match self.shared.available.shown_by(database) {
            Some(shown) => redis_commands::check_view(command, arguments, (database, shown)),
            None => {
                let conditions = self.shared.available.conditions(database);
                redis_commands::check_available(command, arguments, database, conditions)
            }
        }
    }

    /// Whether a call uses the keys of an available database. Its messages go through the leader.
    pub(crate) fn is_merged(&self, call: &Call) -> bool {
        self.shared.available.is_available(call.index()) && is_about_keys(call)
    }

    /// Runs calls that are all on available databases.
    pub(crate) async fn run_available(
        &mut self,
        only_reads: bool,
        calls: &[Call],
    ) -> Result<Ending, Failed> {
        let view = calls.iter().find(|call| self.shared.available.shown_by(call.index()).is_some());
        if let Some(view) = view.map(Call::index) {
            if calls.iter().any(|call| call.index() != view) {
                return Err(MIXED_VIEW.to_owned());
            }
            // It may have become a view only after the calls were admitted.
            for call in calls {
                self.check(view, find(&call.arguments[0])?, &call.arguments)?;
            }
            let (ending, written) = self.shared.available.call_view(view, calls.to_vec()).await?;
            self.session.written = written.or(self.session.written.take());
            return Ok(ending);
        }
        if !only_reads {
            let changed = self.shared.available.change(calls.to_vec()).await;
            // A write that has failed may have taken effect, and WAIT cannot count its copies.
            let (ending, written) = changed.inspect_err(|_| self.session.written = None)?;
            self.session.written = written.or(self.session.written.take());
            return Ok(ending);
        }
        self.shared.available.opens().await?;
        let is_quick = |call: &Call| find(&call.arguments[0]).is_ok_and(Command::is_quick);
        let is_long = !calls.iter().all(is_quick);
        let (calls, available) = (calls.to_vec(), Arc::clone(&self.shared.available));
        let read =
            move |node: &NodeHandle, stop: &Arc<AtomicBool>| available.read(node, &calls, stop);
        self.shared.group.answers(&self.node, is_long, read).await
    }

    /// Runs calls again that the strong databases have refused ([`has_moved`]), once this node has
    /// heard that their database is available. `None`: it does not hear so soon.
    pub(crate) async fn run_after_events(
        &mut self,
        only_reads: bool,
        calls: &[Call],
    ) -> Option<Result<Ending, Failed>> {
        let database = calls.first()?.index();
        if !calls.iter().all(is_about_keys) {
            return Some(Err(OLD_LEADER.to_owned()));
        }
        if !self.shared.available.hears_of(&self.node, database).await {
            return None;
        }
        for call in calls {
            let checked = find(&call.arguments[0])
                .and_then(|command| self.check_available(database, command, &call.arguments));
            if let Err(why) = checked {
                return Some(Err(why));
            }
        }
        Some(self.run_available(only_reads, calls).await)
    }

    /// Tells the cluster of databases that these calls have declared available.
    pub(crate) async fn declare_databases(&self, calls: &[Call], answers: &mut [Answer]) {
        for (call, answer) in calls.iter().zip(answers) {
            for (index, declared) in declared_by(&call.arguments) {
                if *answer == Answer::OK
                    && let Err(why) = Available::declare_database(&self.node, index, declared).await
                {
                    *answer = Answer::Error(format!(
                        "ERR repeat this command, as it is half done: {why}"
                    ));
                }
            }
        }
    }
}
