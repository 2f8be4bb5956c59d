//! Needs: supplies what a session asks for, between two turns or while its statement waits in
//! place.

use super::SessionRunner;
use super::commits::Sender;
use super::waits::Limits;
use crate::client::{Client, Length, Right};
use crate::table_answers::{self, NoSnapshot};
use sql::{
    Answer, Error, MEMORY_PAUSE_MILLIS, MovingRows, Need, Session, ShardMove, SqlState, Wait,
};
use sql_transactions::RowSnapshot;
use std::sync::{Arc, PoisonError};

const TOO_BUSY: SqlState = SqlState("53000");

impl SessionRunner {
    /// For a need that has ended the session's turn.
    pub(super) async fn supply<C: Client>(
        &mut self,
        client: &mut C,
        session: &mut Session,
        need: Need,
    ) -> Result<(), C::Ended> {
        self.running.terms = session.wait_terms(&need);
        let stale = matches!(need, Need::Snapshot).then(|| self.stale_snapshot(session)).flatten();
        let answer = match (need, stale) {
            (_, Some(stale)) => Answer::StaleSnapshot(stale),
            (Need::Snapshot, _) => self.next_snapshot(client).await,
            (Need::ImportedSnapshot(at), _) => Box::pin(self.import_snapshot(client, at)).await,
            (Need::Past { wall_ms }, _) => Box::pin(self.read_past(client, wall_ms)).await,
            (Need::Commit(commit), _) => {
                Answer::Outcome(Box::pin(self.commit(client, session, *commit)).await)
            }
            (Need::Stage(bulk), _) => {
                Answer::Staged(Box::pin(self.stage(client, session, *bulk)).await)
            }
            (Need::Move(rows), _) => Box::pin(self.move_rows(client, *rows)).await,
            (Need::ClusterLocks(request), _) if session.asks_for_guessed_locks() => {
                Answer::Locks(Box::pin(self.lock_guessed(client, *request)).await)
            }
            (need @ Need::ClusterLocks(_), _) => {
                session.provide(Box::pin(self.answer_need(client, need)).await?);
                self.running.read_index.take_if(|_| !session.lacks_snapshot());
                return Ok(());
            }
            (Need::RestartDeadline, _) => {
                self.running.ends_at = self.deadline(session);
                return Ok(());
            }
            (Need::NextTransaction, _) => {
                self.history.spoil();
                self.end_commits();
                self.end_use_of_ids(session).await;
                // A loop of empty transactions waits for nothing else.
                self.running.thread = Some(Length::Long);
                return Box::pin(self.pass_on(client)).await;
            }
            (Need::CopyData, _) => {
                self.running.is_sent = true;
                self.history.spoil();
                Box::pin(client.send_answer(self.running.ends_at)).await?;
                return Box::pin(client.receive_copy(session, self.running.ends_at)).await;
            }
            (need, _) => Box::pin(self.answer_need(client, need)).await?,
        };
        session.provide(answer);
        Ok(())
    }

    /// For a statement that blocks its thread. It keeps its place there only for a short call, and
    /// while it waits for memory.
    pub(super) async fn supply_in_place<C: Client>(
        &mut self,
        client: &mut C,
        wait: Wait,
    ) -> Result<Answer, C::Ended> {
        let is_call = matches!(
            wait.need,
            Need::Snapshot
                | Need::AutonomousSnapshot
                | Need::Sequences(_)
                | Need::TransactionId(_)
                | Need::WaitingThread
                | Need::Memory
        );
        if !is_call && !client.yield_place() && wait.may_be_long() {
            let error = Error::new(TOO_BUSY, "too many functions wait at this node");
            let hint = "Use fewer connections, or take the lock before the function is called.";
            return Ok(Answer::Refused(error.hint(hint).into()));
        }
        if !matches!(wait.need, Need::Snapshot) {
            self.running.read_index = None;
        }
        self.running.terms = wait.terms;
        let answer = self.answer_need(client, wait.need).await;
        self.check_time();
        answer
    }

    async fn answer_need<C: Client>(
        &mut self,
        client: &mut C,
        need: Need,
    ) -> Result<Answer, C::Ended> {
        match need {
            Need::Snapshot => return Ok(self.next_snapshot(client).await),
            Need::AutonomousSnapshot => {
                return Ok(Answer::Snapshot(self.new_snapshot(client, Sender::Autonomous).await));
            }
            Need::AutonomousCommit { commit, takes_numbers } => {
                let sent = Box::pin(self.commit_autonomous(client, *commit, takes_numbers));
                return Ok(Answer::Outcome(sent.await));
            }
            Need::Sequences(asked) => return Ok(self.count(client, &asked).await),
            Need::TransactionId(transaction) => {
                return Ok(Box::pin(self.transaction_id(transaction)).await);
            }
            Need::Statistics(request) => {
                let others = Box::pin(client.ask_other_nodes(&request)).await;
                return Ok(Answer::Statistics(request, others));
            }
            Need::Slots(request) => return Ok(Box::pin(self.use_slots(client, *request)).await),
            Need::Activity => {
                return Ok(Answer::Activity(Box::pin(client.cluster_activity()).await.into()));
            }
            Need::ClusterLocks(request) => {
                return Ok(Answer::Locks(self.lock(client, *request).await));
            }
            Need::Settle => return Ok(Box::pin(self.settle()).await),
            Need::LocalLock(lock) => return Ok(self.wait_for(client, &lock).await),
            Need::Pledge(group, name) => Box::pin(self.wait_for_pledge(client, group, name)).await,
            Need::Sleep { micros } => self.sleep(client, micros).await,
            Need::Memory => self.sleep(client, MEMORY_PAUSE_MILLIS * 1000).await,
            Need::Thread => self.running.thread = Some(Length::Long),
            Need::WaitingThread => _ = self.running.thread.get_or_insert(Length::Short),
            Need::Reserve(rows) => {
                Box::pin(self.write_back_sequences(&rows)).await;
                Box::pin(self.reserve_tables(client, rows)).await;
            }
            Need::ReserveConflicts(rows) => self.commits.attempts.on_write_conflicts(&rows),
            Need::Notices(notices) => {
                client.add_notices(notices);
                let length = self.running.thread;
                Box::pin(self.pass_on(client)).await?;
                self.running.thread = length;
            }
            other => unreachable!("no statement waits in place for {other:?}"),
        }
        Ok(Answer::Done)
    }

    /// For the client's transaction, which needs its versions from now on.
    async fn next_snapshot(&mut self, client: &mut impl Client) -> Answer {
        let snapshot: Arc<dyn RowSnapshot> = self.new_snapshot(client, Sender::Transaction).await;
        let (at, oldest) = (snapshot.timestamp(), self.running.terms.oldest_snapshot);
        self.snapshot_use.set(&*self.host, Some(oldest.map_or(at, |oldest| oldest.min(at))));
        Answer::Snapshot(snapshot)
    }

    async fn move_rows(
        &self,
        client: &mut impl Client,
        ShardMove { database, rows, to }: ShardMove,
    ) -> Answer {
        // A move of a database takes room in a group that others share.
        let is_of_table = matches!(rows, MovingRows::Spans(_));
        let right = if is_of_table { Right::Write } else { Right::WriteAllDatabases };
        if let Err(denied) = self.check_right(client, right) {
            return Answer::Moved(Err(Box::new(denied)));
        }
        let SessionRunner { host, tables, .. } = self;
        let moved = match rows {
            MovingRows::Spans(spans) => tables.move_rows_of(host, &[database], &spans, to).await,
            MovingRows::Ranges(ranges) => tables.split_database(host, database, &ranges).await,
            MovingRows::Database => {
                let moving = tables.move_database(host, database, to);
                let Some(moved) = self.wait_unseen(client, Limits::OF_WORK, moving).await else {
                    let hint = "The move goes on: see quorate_homes.";
                    return Answer::Moved(Err(Box::new(self.interruption().hint(hint))));
                };
                moved
            }
        };
        Answer::Moved(moved.map_err(|why| Box::new(table_answers::not_moved(why))))
    }

    /// Ends what the last read has met.
    async fn settle(&self) -> Answer {
        let met = self.wait_reason.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(wait_reason) = met else { return Answer::Done };
        match self.tables.settle(&*self.host, wait_reason).await {
            Ok(()) => Answer::Done,
            Err(why) => Answer::Snapshot(Arc::new(NoSnapshot(why))),
        }
    }
}
