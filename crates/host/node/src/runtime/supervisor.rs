//! Supervisor: restarts a background task that has panicked, with exponential backoff.
//!
//! A task and the children that it spawns through `tasks::Host` are restarted as one, as under
//! Erlang's `one_for_all`: the task remembers which children run, and would wait for a dead one for
//! ever. Dropping them is safe, since a task can end at any wait (`tasks`).

use crate::NodeHandle;
use crate::clients::flow::in_background;
use crate::face::Face;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use std::sync::Arc;
use std::time::Duration;
use tasks::Pending;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep};

/// Stands in place of a service for the tasks of the node itself.
pub(crate) const NODE: &str = "node";

const BACKOFF_FIRST: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// After a run of this length, the backoff restarts.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// How often a task looks for an injected panic, if faults are enabled.
const FAULT_INTERVAL: Duration = Duration::from_millis(200);

tokio::task_local! {
    /// Takes the children of the supervised task that runs.
    static CHILDREN: UnboundedSender<Pending<()>>;
}

impl NodeHandle {
    /// Runs the task that `start` makes, and a new one after each panic. The panic is logged, and
    /// counted under `service`. Ends once a task and its children have returned; dropping it ends
    /// them.
    pub fn supervise(
        &self,
        service: &'static str,
        mut start: impl FnMut(NodeHandle) -> Pending<()> + Send + 'static,
    ) -> Pending<()> {
        self.meters().panics.register_tasks(service);
        let node = self.clone();
        Box::pin(async move {
            let mut backoff = Duration::ZERO;
            loop {
                let (begun, task) = (Instant::now(), with_faults(service, start(node.clone())));
                let Err(panic) = run_with_children(task).await else { return };
                node.meters().panics.count_task_panic(service);
                backoff = next_backoff(backoff, begun.elapsed());
                tracing::error!(
                    "a background task of {service} has panicked, and starts again in {backoff:?}; \
                     please report this bug: {panic}"
                );
                tokio::select! {
                    () = sleep(backoff) => {}
                    () = node.stopping() => return,
                }
            }
        })
    }
}

/// The tasks of a face, each under a supervisor of its own.
pub(super) fn tasks_of(
    node: &NodeHandle,
    service: &'static str,
    face: &Arc<dyn Face>,
) -> Vec<Pending<()>> {
    let supervised = |(place, task)| {
        let (mut first, face) = (Some(task), Arc::clone(face));
        node.supervise(service, move |node| {
            in_background(first.take().unwrap_or_else(|| face.tasks(node).swap_remove(place)))
        })
    };
    face.tasks(node.clone()).into_iter().enumerate().map(supervised).collect()
}

/// Spawns a task on this runtime: as a child, if the caller is supervised.
pub(crate) fn spawn(task: Pending<()>) {
    match CHILDREN.try_with(UnboundedSender::clone) {
        // If the supervisor has ended, so has the caller.
        Ok(children) => drop(children.send(task)),
        Err(_) => drop(tokio::spawn(task)),
    }
}

/// Passes the panic of a job on another thread to the task that waits for it, if that is
/// supervised. The task would take the missing result for the end of the node.
pub(crate) fn resume_panic(error: JoinError) {
    if let Ok(panic) = error.try_into_panic()
        && CHILDREN.try_with(|_| ()).is_ok()
    {
        std::panic::resume_unwind(panic);
    }
}

/// Returns once all have returned, or one has panicked and the others are dropped.
async fn run_with_children(task: Pending<()>) -> Result<(), JoinError> {
    let (children, mut spawned) = unbounded_channel();
    let mut running = JoinSet::new();
    running.spawn(CHILDREN.scope(children.clone(), task));
    while !running.is_empty() || !spawned.is_empty() {
        tokio::select! {
            Some(child) = spawned.recv() => {
                running.spawn(CHILDREN.scope(children.clone(), child));
            }
            Some(ended) = running.join_next() => {
                if let Some(panic) = ended.err().filter(JoinError::is_panic) {
                    running.shutdown().await;
                    return Err(panic);
                }
            }
        }
    }
    Ok(())
}

fn next_backoff(last: Duration, ran_for: Duration) -> Duration {
    if ran_for >= STABLE_AFTER {
        BACKOFF_FIRST
    } else {
        (2 * last).clamp(BACKOFF_FIRST, BACKOFF_MAX)
    }
}

/// The task, which panics while an injected fault names its service.
fn with_faults(service: &'static str, task: Pending<()>) -> Pending<()> {
    let Some(faults) = injected() else { return task };
    Box::pin(tasks::join::first_of(task, async move {
        while !faults.panics_tasks(service, real_monotonic_now()) {
            sleep(FAULT_INTERVAL).await;
        }
        panic!("injected fault: panic_tasks");
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::sync::oneshot;

    #[test]
    fn the_backoff_doubles_up_to_its_limit_and_restarts_after_a_stable_run() {
        let next = |last: &Duration| Some(next_backoff(*last, Duration::ZERO));
        let backoffs = std::iter::successors(Some(Duration::ZERO), next).skip(1).take(9);
        let backoffs: Vec<_> = backoffs.map(|backoff| backoff.as_millis()).collect();
        assert_eq!(backoffs, [100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
        assert_eq!(next_backoff(BACKOFF_MAX, STABLE_AFTER), BACKOFF_FIRST);
    }

    #[tokio::test]
    async fn the_panic_of_a_child_ends_its_parent_and_its_siblings() {
        let (held, mut dropped) = oneshot::channel::<()>();
        let parent = async {
            spawn(Box::pin(async {
                let _held = held;
                spawn(Box::pin(async { panic!("a bug") }));
                pending().await
            }));
            pending().await
        };
        let panic = run_with_children(Box::pin(parent)).await.expect_err("a child panics");
        assert!(panic.to_string().contains("a bug"), "{panic}");
        assert_eq!(dropped.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }

    #[tokio::test]
    async fn a_child_outlives_a_parent_that_returns() {
        let (done, mut heard) = oneshot::channel();
        let parent = async { spawn(Box::pin(async { done.send(()).expect("the test waits") })) };
        run_with_children(Box::pin(parent)).await.expect("nothing panics");
        assert_eq!(heard.try_recv(), Ok(()));
    }

    #[tokio::test]
    async fn the_panic_of_a_job_reaches_only_a_supervised_task() {
        let waiting = || async {
            let job = tokio::task::spawn_blocking(|| panic!("a bug"));
            job.await.unwrap_or_else(resume_panic)
        };
        waiting().await;
        assert!(run_with_children(Box::pin(waiting())).await.is_err());
    }
}
