//! Prepared transactions: sends PREPARE TRANSACTION in the place of a commit, and ends its pledge.
//!
//! The session checks, rechecks and replays such a transaction as if it committed. Its bulk and
//! commit change only here, on their way to the groups (`sql_transactions::Preparation`).

use super::SessionRunner;
use super::waits::Limits;
use crate::client::Client;
use clocks::GroupId;
use sql::{Outcome, Session};
use sql_rows::{Commit, PledgeName};
use sql_transactions::{Bulk, PreparedStep};
use table_tasks::{Staging, WaitReason};

impl SessionRunner {
    /// What has to be staged for a session's bulk.
    pub(super) async fn staging_of(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        bulk: Bulk,
    ) -> Result<Staging, Outcome> {
        let progress = session.progress();
        let preparation = match session.prepared_step() {
            None => return Ok(Staging::new(&*self.host, bulk, progress)),
            Some(PreparedStep::Finish(finish)) => {
                return Ok(Staging::new(&*self.host, bulk, progress).ending(finish.name));
            }
            Some(PreparedStep::Prepare(preparation)) => preparation.clone(),
        };
        let reading = self.host.read(move |_| preparation.bulk(bulk));
        let read = self.wait_unseen(client, Limits::OF_WORK, reading).await.flatten();
        let refused = |error| Outcome::Refused(sql::spill_error(error).into());
        let (bulk, part) = read.ok_or_else(|| self.interrupted())?.map_err(refused)?;
        self.commits.prepared_part = Some(Box::new(part));
        Ok(Staging::new(&*self.host, bulk, progress))
    }

    /// What has to be sent for a session's commit.
    pub(super) fn commit_of(&mut self, session: &Session, mut commit: Commit) -> Commit {
        match session.prepared_step() {
            None => session.transaction_id().into_iter().for_each(|id| id.add_to(&mut commit)),
            Some(PreparedStep::Finish(finish)) => finish.add_to(&mut commit),
            Some(PreparedStep::Prepare(preparation)) => {
                let part = self.commits.prepared_part.take().filter(|_| session.commits_stage());
                assert_eq!(part.is_some(), session.commits_stage(), "a pledge covers its stage");
                return preparation.commit(commit, *part.unwrap_or_default());
            }
        }
        commit
    }

    /// For a statement that wants a lock of a prepared transaction.
    pub(super) async fn wait_for_pledge(
        &self,
        client: &mut impl Client,
        group: GroupId,
        name: PledgeName,
    ) {
        self.tables.give_back(&self.host, &self.commits.attempts).await;
        let ended = self.tables.settle(&*self.host, WaitReason::Pledged(group, name));
        // The session finds an interruption by itself.
        self.wait(client, self.limits(self.host.now()), ended).await;
    }
}

/// Storage budgets and quotas were checked by PREPARE, and must not refuse what it has promised.
pub(super) fn is_finishing(session: &Session) -> bool {
    matches!(session.prepared_step(), Some(PreparedStep::Finish(_)))
}
