//! Fair Queue: which of the waiting statements gets the next thread.
//!
//! The user with the fewest running statements comes first. Some threads are kept for users who
//! have none running, so no user can occupy all of them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

pub(crate) struct FairQueue {
    threads: usize,
    /// Threads for users who have no statement running.
    reserved: usize,
    line: Mutex<Line>,
}

#[derive(Default)]
struct Line {
    last: u64,
    /// In the order of arrival.
    waiting: BTreeMap<u64, Waiting>,
    /// Statements of each user who has one running.
    running: HashMap<Arc<str>, usize>,
}

struct Waiting {
    user: Arc<str>,
    called: oneshot::Sender<()>,
}

/// The place of a statement, first in the queue and then at a thread. Dropping it leaves either.
pub(crate) struct Place {
    queue: Arc<FairQueue>,
    user: Arc<str>,
    number: u64,
}

impl FairQueue {
    pub(crate) fn new(threads: usize, reserved: usize) -> FairQueue {
        assert!(reserved < threads, "a user alone needs a thread for a second statement");
        FairQueue { threads, reserved, line: Mutex::default() }
    }

    /// Returns once a thread is free for the user. Dropping the future leaves the queue.
    pub(crate) async fn wait(self: &Arc<Self>, user: &Arc<str>) -> Place {
        let (called, call) = oneshot::channel();
        let place = self.join(user, called);
        call.await.expect("only its own place takes it out of the queue");
        place
    }

    fn join(self: &Arc<Self>, user: &Arc<str>, called: oneshot::Sender<()>) -> Place {
        let mut line = self.line();
        line.last += 1;
        let number = line.last;
        line.waiting.insert(number, Waiting { user: Arc::clone(user), called });
        self.call_next(&mut line);
        Place { queue: Arc::clone(self), user: Arc::clone(user), number }
    }

    fn line(&self) -> MutexGuard<'_, Line> {
        self.line.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn call_next(&self, line: &mut Line) {
        loop {
            let busy: usize = line.running.values().sum();
            if busy >= self.threads {
                return;
            }
            let running = |user| line.running.get(user).copied().unwrap_or(0);
            let in_order = line.waiting.iter().map(|(number, one)| (running(&one.user), *number));
            let Some((running, number)) = in_order.min() else { return };
            if running > 0 && busy >= self.threads - self.reserved {
                return;
            }
            let Waiting { user, called } = line.waiting.remove(&number).expect("it was found");
            *line.running.entry(user).or_default() += 1;
            // If nobody listens, the place is about to be dropped.
            let _ = called.send(());
        }
    }
}

impl Place {
    /// A thread of another queue for the same user, if one is free now.
    pub(crate) fn beside(&self, queue: &Arc<FairQueue>) -> Option<Place> {
        let (called, mut call) = oneshot::channel();
        let place = queue.join(&self.user, called);
        call.try_recv().is_ok().then_some(place)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut line = self.queue.line();
        if line.waiting.remove(&self.number).is_some() {
            return;
        }
        let running = line.running.get_mut(&self.user).expect("it was called");
        *running -= 1;
        if *running == 0 {
            line.running.remove(&self.user);
        }
        self.queue.call_next(&mut line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Asked {
        call: oneshot::Receiver<()>,
        _place: Place,
    }

    impl Asked {
        fn runs(&mut self) -> bool {
            self.call.try_recv().is_ok()
        }
    }

    fn ask(queue: &Arc<FairQueue>, user: &str) -> Asked {
        let (called, call) = oneshot::channel();
        Asked { call, _place: queue.join(&Arc::from(user), called) }
    }

    #[test]
    fn a_user_with_many_statements_leaves_threads_to_others() {
        let queue = Arc::new(FairQueue::new(4, 1));
        let mut busy: Vec<Asked> = (0..5).map(|_| ask(&queue, "ann")).collect();
        let runs: Vec<bool> = busy.iter_mut().map(Asked::runs).collect();
        assert_eq!(runs, [true, true, true, false, false]);

        let (mut bob, mut kim) = (ask(&queue, "bob"), ask(&queue, "kim"));
        assert!(bob.runs() && !kim.runs());
        // The next thread goes to the user who has none, though others came first.
        drop(busy.remove(0));
        assert!(kim.runs() && !busy[2].runs());
        drop((bob, kim));
        assert!(busy[2].runs() && !busy[3].runs());
    }

    #[test]
    fn who_leaves_the_queue_gets_no_thread() {
        let queue = Arc::new(FairQueue::new(2, 1));
        let first = ask(&queue, "ann");
        let (left, mut last) = (ask(&queue, "ann"), ask(&queue, "ann"));
        drop(left);
        assert!(!last.runs());
        drop(first);
        assert!(last.runs());
        drop(last);
        assert!(queue.line().running.is_empty() && queue.line().waiting.is_empty());
    }
}
