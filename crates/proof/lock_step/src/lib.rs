//! Lock step: runs code that blocks on a thread of its own, but never beside its owner.
//!
//! A simulation runs on one thread, so that a seed repeats. A SQL statement that waits in place
//! needs a stack of its own, though. Here the owner blocks while that thread works, and the thread
//! blocks while the owner works, as with a coroutine.
//!
//! Invariant: the thread has its owner's planted bug and thresholds, and has ended once its
//! [`LockStep`] is dropped.
#![forbid(unsafe_code)]

use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};

use mutants::ThreadThresholds;

/// As much as a statement thread of the server has. Only what is used takes memory.
const STACK_BYTES: usize = 64 << 20;

/// A thread that asks its owner questions of type `Q`, gets answers `A`, and ends with a `T`.
pub struct LockStep<Q, A, T> {
    /// `None` once the owner answers no more.
    answers: Option<Sender<(A, ThreadThresholds)>>,
    /// `None` stands for the thread's end.
    questions: Receiver<(Option<Q>, ThreadThresholds)>,
    thread: Option<JoinHandle<T>>,
}

/// Why the thread has stopped.
pub enum Stop<Q, A, T> {
    Asks(Q, LockStep<Q, A, T>),
    Ended(T),
}

/// The owner, as the thread sees it.
pub struct Owner<Q, A> {
    questions: Sender<(Option<Q>, ThreadThresholds)>,
    answers: Mutex<Receiver<(A, ThreadThresholds)>>,
}

/// Tells the owner of the thread's end, also after a panic.
struct Ending<Q>(Sender<(Option<Q>, ThreadThresholds)>);

impl<Q: Send + 'static, A: Send + 'static, T: Send + 'static> LockStep<Q, A, T> {
    /// Runs the work until it asks or ends.
    ///
    /// # Panics
    /// If the work does, or if no thread can be started.
    pub fn start(work: impl FnOnce(Arc<Owner<Q, A>>) -> T + Send + 'static) -> Stop<Q, A, T> {
        let ((ask, questions), (answers, answered)) = (channel(), channel());
        let ((bug, assertions), thresholds) = (mutants::planting(), ThreadThresholds::current());
        let thread = Builder::new().stack_size(STACK_BYTES).spawn(move || {
            let (_planting, _ending) = (mutants::plant(bug, assertions), Ending(ask.clone()));
            thresholds.adopt();
            work(Arc::new(Owner { questions: ask, answers: Mutex::new(answered) }))
        });
        let thread = Some(thread.expect("a thread can be started"));
        LockStep { answers: Some(answers), questions, thread }.await_stop()
    }

    /// Answers the last question, and runs the work until it asks again or ends.
    ///
    /// # Panics
    /// If the work does.
    pub fn answer(self, answer: A) -> Stop<Q, A, T> {
        let answers = self.answers.as_ref().expect("only dropping it ends the answers");
        answers.send((answer, ThreadThresholds::current())).expect("the thread waits");
        self.await_stop()
    }

    fn await_stop(mut self) -> Stop<Q, A, T> {
        let (question, thresholds) = self.questions.recv().expect("the thread tells of its end");
        thresholds.adopt();
        match question {
            Some(question) => Stop::Asks(question, self),
            None => {
                let ended = self.thread.take().expect("it ends once").join();
                Stop::Ended(ended.unwrap_or_else(|panic| resume_unwind(panic)))
            }
        }
    }
}

impl<Q, A, T> Drop for LockStep<Q, A, T> {
    fn drop(&mut self) {
        self.answers = None;
        if let Some(Err(panic)) = self.thread.take().map(JoinHandle::join)
            && !std::thread::panicking()
        {
            resume_unwind(panic);
        }
    }
}

impl<Q, A> Owner<Q, A> {
    /// Blocks until the owner answers. `None` if it has dropped the thread, which then has to end.
    pub fn ask(&self, question: Q) -> Option<A> {
        self.questions.send((Some(question), ThreadThresholds::current())).ok()?;
        let answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        let (answer, thresholds) = answers.recv().ok()?;
        thresholds.adopt();
        Some(answer)
    }
}

impl<Q> Drop for Ending<Q> {
    fn drop(&mut self) {
        // An owner that has dropped the thread does not listen.
        let _ = self.0.send((None, ThreadThresholds::current()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mutants::{ShrunkThresholds, Threshold};

    #[test]
    fn the_thread_counts_crossings_of_its_owners_thresholds() {
        let shrunk = ShrunkThresholds::new(&[(Threshold::ScanChunk, 2)].into());
        let stop = LockStep::start(|owner| {
            let rows = owner.ask("rows").unwrap();
            Threshold::ScanChunk.is_exceeded(rows, 1000)
        });
        let Stop::Asks("rows", thread) = stop else { panic!("it asks first") };
        assert!(matches!(thread.answer(3), Stop::Ended(true)));
        assert_eq!(shrunk.crossings()[&Threshold::ScanChunk], 1);
    }

    #[test]
    fn a_dropped_thread_has_ended() {
        let held = Arc::new(());
        let own = Arc::clone(&held);
        let stop = LockStep::<(), (), _>::start(move |owner| (owner.ask(()), own));
        assert_eq!(Arc::strong_count(&held), 2);
        drop(stop);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
