//! Stalling Host: some requests of a task leave late, as those of a process that was paused.

use clocks::{GroupId, LogIndex, Monotonic, Term};
use replica::{Reply, RequestError};
use std::sync::Arc;
use std::time::Duration;
use store::Engine;
use tasks::{Asked, Host, Job, Pending, SharedHost};

/// One in so many requests stalls, for up to so many milliseconds.
const STALLS: u128 = 4;
const STALL_MS: u128 = 120;

pub(super) struct StallingHost(pub(super) SharedHost);

impl Host for StallingHost {
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>> {
        let (host, drawn) = (Arc::clone(&self.0), self.0.random());
        Box::pin(async move {
            if drawn.is_multiple_of(STALLS) {
                host.pause(Duration::from_millis((drawn / STALLS % STALL_MS) as u64)).await;
            }
            host.ask(asked).await
        })
    }

    fn applied_beyond(&self, group: GroupId, index: LogIndex) -> Pending<()> {
        self.0.applied_beyond(group, index)
    }

    fn sleep(&self, until: Monotonic) -> Pending<()> {
        self.0.sleep(until)
    }

    fn work(&self, job: Job) -> Pending<()> {
        self.0.work(job)
    }

    fn spawn(&self, task: Pending<()>) {
        self.0.spawn(task);
    }

    fn engine(&self) -> Arc<dyn Engine> {
        self.0.engine()
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        self.0.visible(group)
    }

    fn leads(&self, group: GroupId) -> Option<Term> {
        self.0.leads(group)
    }

    fn now(&self) -> Monotonic {
        self.0.now()
    }

    fn wall_ms(&self) -> i64 {
        self.0.wall_ms()
    }

    fn random(&self) -> u128 {
        self.0.random()
    }
}
