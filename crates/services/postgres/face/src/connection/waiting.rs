//! Waiting for a client's next message, and what can happen meanwhile.
//!
//! A message that has arrived is taken at once. Timers and subscriptions outlast a wait, so the
//! usual one sets up nothing.

use super::idle_timeout::IdleTimeout;
use super::rare_event::RareEvent;
use super::{Connection, Ended};
use crate::limits::{KEPT_PART, READ_BYTES};
use crate::message_reader::{Received, message_bytes_max};
use bytes::BytesMut;
use sql_tasks::SessionRunner;
use std::pin::pin;
use std::sync::Arc;
use table_tasks::limits::SNAPSHOT_LIFE;

/// What a connection waits for besides its client.
pub(super) struct Alarms {
    others: RareEvent<Alarm>,
    /// When an open transaction releases its engine snapshots. It may have been set
    /// for an earlier snapshot, and then comes early.
    rest: Option<RareEvent<()>>,
}

enum Alarm {
    /// The session is terminated, or the node stops.
    End,
    Notifications,
}

impl Connection {
    pub(super) fn alarms(&self) -> Alarms {
        Alarms { others: self.next_alarm(), rest: None }
    }

    fn next_alarm(&self) -> RareEvent<Alarm> {
        let (node, inbox) = (self.node.clone(), Arc::clone(&self.inbox));
        let termination = self.registration.termination.clone();
        RareEvent::new(async move {
            tokio::select! {
                biased;
                () = termination.told() => Alarm::End,
                () = node.stopping() => Alarm::End,
                () = inbox.changes.notified() => Alarm::Notifications,
            }
        })
    }

    /// `None` once the client is gone.
    pub(super) async fn next_message(
        &mut self,
        runner: &mut SessionRunner,
        idle_timeout: IdleTimeout,
        alarms: &mut Alarms,
    ) -> Result<Option<Received>, Ended> {
        // Clients may send without a pause.
        if self.registration.termination.is_told() {
            return Err(self.terminate().await);
        }
        if self.reader.has_message() {
            return self.receive(message_bytes_max(&self.shared.budget)).await;
        }
        if idle_timeout.is_idle {
            runner.drop_snapshot();
        }
        if self.reader.next_kind().is_none() {
            self.release_buffers();
            return self.await_message(runner, idle_timeout, alarms).await;
        }
        let termination = self.registration.termination.clone();
        tokio::select! {
            biased;
            () = termination.told() => Err(self.terminate().await),
            received = self.receive(message_bytes_max(&self.shared.budget)) => received,
        }
    }

    /// The more connections there are, the less each one keeps for its next request.
    fn release_buffers(&mut self) {
        let bytes = self.reader.allocated() + self.out.capacity();
        if bytes > 2 * READ_BYTES && bytes > self.node.memory().allowance() / KEPT_PART {
            self.reader.release();
            if self.out.is_empty() {
                self.out = BytesMut::new();
            }
        }
    }

    /// A transaction that waits for its client holds no snapshot for long.
    async fn await_message(
        &mut self,
        runner: &mut SessionRunner,
        idle_timeout: IdleTimeout,
        alarms: &mut Alarms,
    ) -> Result<Option<Received>, Ended> {
        let (mut snapshots, mut over) = (runner.snapshots(), pin!(idle_timeout.ends()));
        loop {
            let rest = async {
                let timer = || RareEvent::new(tokio::time::sleep(SNAPSHOT_LIFE));
                alarms.rest.get_or_insert_with(timer).await;
                alarms.rest = None;
            };
            let alarm = tokio::select! {
                biased;
                received = self.receive(message_bytes_max(&self.shared.budget)) => return received,
                (code, why) = &mut over => return Err(self.dismiss(code, why).await),
                alarm = &mut alarms.others => alarm,
                () = rest, if !snapshots.is_empty() => {
                    snapshots.drain(..).for_each(|snapshot| snapshot.rest());
                    continue;
                }
            };
            if let Alarm::End = alarm {
                return Err(self.terminate().await);
            }
            alarms.others = self.next_alarm();
            // Otherwise the client gets them at the end of its transaction.
            if idle_timeout.is_idle {
                self.put_notifications(runner).await?;
                self.flush().await?;
            }
        }
    }
}
