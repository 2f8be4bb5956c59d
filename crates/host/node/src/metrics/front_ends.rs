//! Front Ends: whether each thread that serves clients still takes new work.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

/// No request occupies a front end for nearly this long.
const STUCK_AFTER: Duration = Duration::from_secs(5);

/// The runtimes of a node's front ends.
#[derive(Debug, Default)]
pub struct FrontEnds(Mutex<Vec<Handle>>);

impl FrontEnds {
    /// Adds the runtime that calls it.
    pub(crate) fn add_current(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(Handle::current());
    }

    /// # Errors
    /// One of them has not run an empty task in time.
    pub async fn check(&self) -> Result<(), String> {
        self.check_within(STUCK_AFTER).await
    }

    async fn check_within(&self, time: Duration) -> Result<(), String> {
        let runtimes = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let tasks = Vec::from_iter(runtimes.iter().map(|runtime| runtime.spawn(async {})));
        let deadline = Instant::now() + time;
        for task in tasks {
            // A runtime that has ended cancels the task at once.
            if timeout_at(deadline, task).await.is_err() {
                return Err("a thread that serves clients is stuck".to_owned());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn a_runtime_that_runs_no_tasks_is_stuck() {
        let [own, stuck] = [(); 2].map(|()| Builder::new_current_thread().enable_time().build());
        let (own, stuck, front_ends) = (own.unwrap(), stuck.unwrap(), FrontEnds::default());
        own.block_on(async { front_ends.add_current() });
        assert_eq!(own.block_on(front_ends.check()), Ok(()));
        stuck.block_on(async { front_ends.add_current() });
        assert!(own.block_on(front_ends.check_within(Duration::from_millis(10))).is_err());
        drop(stuck);
        assert_eq!(own.block_on(front_ends.check()), Ok(()));
    }
}
