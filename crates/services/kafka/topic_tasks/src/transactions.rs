//! Coordinates transactions: performs the writes of each call, and ends what was abandoned.
//!
//! Invariant: the calls for one transactional id run one after the other. Not here: what is
//! written, and in which order (`kafka_coordinators::TransactionCall`).

use crate::coordinator::{Coordinator, Leadership};
use crate::error::CoordinatorError;
use crate::limits::{ABANDONED_INTERVAL, RECORD_PAUSE};
use kafka_coordinators::{
    AbandonedTransactions, NextStep, Transaction, TransactionCall, TransactionPhase,
    TransactionRequest,
};
use replica::RequestError;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tasks::{Host, SharedHost, join};
use tokio::sync::OwnedMutexGuard;
use topics::{Command, Outcome, Producer, Reader};

/// One transactional id at its coordinator, locked against other requests.
pub struct LockedTransaction<'a> {
    host: &'a dyn Host,
    id: &'a str,
    leadership: Leadership,
    _lock: OwnedMutexGuard<()>,
}

impl Coordinator {
    /// Waits for the earlier requests about a transactional id.
    ///
    /// # Errors
    /// `InvalidId`, or as [`Coordinator::lead`].
    pub async fn lock_transaction<'a>(
        &self,
        host: &'a dyn Host,
        id: &'a str,
    ) -> Result<LockedTransaction<'a>, CoordinatorError> {
        if id.is_empty() || id.len() > topics::limits::NAME_BYTES_MAX {
            return Err(CoordinatorError::InvalidId);
        }
        let lock = self.transactions.of(id).lock_owned().await;
        let leadership = self.lead(host).await?;
        Ok(LockedTransaction { host, id, leadership, _lock: lock })
    }
}

impl LockedTransaction<'_> {
    /// The record of the id. Its producer id is retired if it comes from an older cluster.
    ///
    /// # Errors
    /// `Storage` or `UnknownRecord`.
    pub fn read(&self) -> Result<Option<Transaction>, CoordinatorError> {
        let reader = Reader::open(&self.host.engine(), self.leadership.group)?;
        let record = reader.kept(&TransactionCall::record_name(self.id))?;
        let record = record.map(Transaction::decode).transpose();
        let mut record = record.map_err(|_| CoordinatorError::UnknownRecord)?;
        if let Some(known) = &mut record
            && reader.is_inherited(known.producer_id)?
        {
            known.retire();
        }
        Ok(record)
    }

    /// Serves a request. The caller must not drop the call before it ends: the next one would read
    /// the record while a write is under way.
    ///
    /// # Errors
    /// The request is refused, or its writes have failed.
    pub async fn call(&self, request: TransactionRequest) -> Result<Producer, CoordinatorError> {
        let mut kept = self.read()?;
        let is_ending = |kept: &Transaction| matches!(kept.phase, TransactionPhase::Ending { .. });
        let is_request = !matches!(request, TransactionRequest::LookAfter(_));
        if let Some(ending) = kept.clone().filter(|kept| is_request && is_ending(kept)) {
            // Its markers need the epoch that it had, even if the producer id is retired then.
            self.perform(TransactionRequest::LookAfter(ending), kept).await?;
            kept = self.read()?;
        }
        self.perform(request, kept).await
    }

    /// Performs the writes of a call until it has an answer.
    async fn perform(
        &self,
        request: TransactionRequest,
        kept: Option<Transaction>,
    ) -> Result<Producer, CoordinatorError> {
        let (host, Leadership { group, term }) = (self.host, self.leadership);
        let mut call = TransactionCall::new(self.id, request, kept, (group, term), host.wall_ms());
        loop {
            let writes = match call.next_step(host.wall_ms()) {
                NextStep::Write(writes) => writes,
                NextStep::Answer(answer) => return answer.map_err(CoordinatorError::Transaction),
            };
            let outcomes = if let [(_, record @ Command::Keep { .. })] = &writes[..] {
                vec![write_record(host, self.leadership, record).await]
            } else {
                let writing = writes.into_iter().map(|(group, command)| host.write(group, command));
                join::all(writing.collect::<Vec<_>>()).await
            };
            call.on_written(outcomes.into_iter().map(Result::ok).collect(), host.wall_ms());
        }
    }
}

/// Writes a record until its fate is known. One that has timed out may still be logged in this
/// term, also if its repetition is refused. The next call would read the record before it, and
/// could decide otherwise.
async fn write_record(
    host: &dyn Host,
    Leadership { group, term }: Leadership,
    record: &Command,
) -> Result<Outcome, RequestError> {
    let mut is_open = false;
    loop {
        let outcome = host.write(group, record.clone()).await;
        is_open |= matches!(outcome, Err(RequestError::TimedOut | RequestError::OutcomeUnknown));
        let is_last = matches!(outcome, Ok(_) | Err(RequestError::Stopping));
        if !is_open || is_last || host.leads(group) != Some(term) {
            return outcome;
        }
        host.pause(RECORD_PAUSE).await;
    }
}

/// Ends abandoned transactions: those of producers that took too long, and those whose coordinator
/// is gone. They are ended side by side, since one waits for partitions that do not answer. Never
/// returns.
pub async fn end_abandoned_transactions(host: SharedHost, coordinator: Arc<Coordinator>) {
    const RECORDS: &[u8] = TransactionCall::RECORDS;
    let abandoned = Arc::new(Mutex::new(AbandonedTransactions::default()));
    loop {
        host.pause(ABANDONED_INTERVAL).await;
        let group = coordinator.group(&*host);
        let Some(group) = group.filter(|group| host.leads(*group).is_some()) else { continue };
        let kept = Reader::open(&host.engine(), group).and_then(|reader| reader.all_kept(RECORDS));
        let kept = kept.unwrap_or_default().into_iter().filter_map(|(name, record)| {
            let id = String::from_utf8_lossy(&name[RECORDS.len()..]).into_owned();
            Some((id, Transaction::decode(record).ok()?))
        });
        let due = lock(&abandoned).look(kept, host.now(), host.wall_ms());
        for (id, seen) in due {
            let (own_host, coordinator) = (Arc::clone(&host), Arc::clone(&coordinator));
            let abandoned = Arc::clone(&abandoned);
            host.spawn(Box::pin(async move {
                if let Err(error) = end(&*own_host, &coordinator, &id, seen).await {
                    tracing::debug!(id, ?error, "a transaction was not ended yet");
                }
                lock(&abandoned).on_ended(&id);
            }));
        }
    }
}

async fn end(
    host: &dyn Host,
    coordinator: &Coordinator,
    id: &str,
    seen: Transaction,
) -> Result<(), CoordinatorError> {
    if seen.phase == TransactionPhase::Ongoing {
        tracing::info!(id, "a transaction took too long and is aborted");
    }
    let locked = coordinator.lock_transaction(host, id).await?;
    locked.call(TransactionRequest::LookAfter(seen)).await.map(drop)
}

fn lock(abandoned: &Mutex<AbandonedTransactions>) -> MutexGuard<'_, AbandonedTransactions> {
    abandoned.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::{GroupId, LogIndex, Monotonic, Term};
    use replica::Reply;
    use std::collections::VecDeque;
    use std::future::ready;
    use std::task::{Context, Poll, Waker};
    use tasks::{Asked, Job, Pending};

    /// Fails its writes with these errors, and leads until the last one.
    struct FailingHost(Mutex<VecDeque<RequestError>>);

    impl Host for FailingHost {
        fn ask(&self, _: Asked) -> Pending<Result<Reply, RequestError>> {
            Box::pin(ready(Err(self.0.lock().unwrap().pop_front().unwrap())))
        }

        fn leads(&self, _: GroupId) -> Option<Term> {
            (!self.0.lock().unwrap().is_empty()).then_some(Term(1))
        }

        fn sleep(&self, _: Monotonic) -> Pending<()> {
            Box::pin(ready(()))
        }

        fn now(&self) -> Monotonic {
            Monotonic::default()
        }

        fn applied_beyond(&self, _: GroupId, _: LogIndex) -> Pending<()> {
            unreachable!()
        }

        fn work(&self, _: Job) -> Pending<()> {
            unreachable!()
        }

        fn spawn(&self, _: Pending<()>) {
            unreachable!()
        }

        fn engine(&self) -> Arc<dyn store::Engine> {
            unreachable!()
        }

        fn visible(&self, _: GroupId) -> LogIndex {
            unreachable!()
        }

        fn wall_ms(&self) -> i64 {
            unreachable!()
        }

        fn random(&self) -> u128 {
            unreachable!()
        }
    }

    fn attempts(errors: Vec<RequestError>) -> usize {
        let (count, host) = (errors.len(), FailingHost(Mutex::new(errors.into())));
        let (group, term) = (GroupId(2), Term(1));
        let record = Command::Keep { term, name: "id".into(), record: None };
        let writing = std::pin::pin!(write_record(&host, Leadership { group, term }, &record));
        let written = writing.poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(written, Poll::Ready(Err(_))));
        count - host.0.lock().unwrap().len()
    }

    #[test]
    fn a_record_of_unknown_fate_is_written_again_as_long_as_its_term_lasts() {
        use RequestError::{OutcomeUnknown, Overloaded, Stopping, TimedOut};
        assert_eq!(attempts(vec![Overloaded, TimedOut]), 1);
        assert_eq!(attempts(vec![TimedOut, Overloaded, Overloaded, TimedOut]), 4);
        assert_eq!(attempts(vec![OutcomeUnknown, Stopping, TimedOut]), 2);
    }
}
