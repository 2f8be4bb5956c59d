//! Mailbox: passes replies from the core's threads to the tasks of one runtime.
//!
//! Waking a runtime from another thread costs a system call. The mailbox collects replies that
//! arrive together, so that they cost one wake-up and few socket writes. Actor systems use the same
//! structure (Hewitt, Bishop and Steiger, 1973).
//!
//! Invariants: replies of one sender keep their order. The first sender to an empty mailbox wakes
//! its delivery task. When that task ends, replies go directly to their receivers, so that no
//! caller waits for ever.
//!
//! The mailbox needs no bound of its own: each caller has one reply, and the watch hub limits what
//! a stream has not consumed.

use crate::LogInput;
use crate::clients::pending_replies::Answer;
use crate::runtime::update_queue::UpdateQueue;
use keyspace::WatchResponse;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, mpsc, oneshot};

/// A sender that posts this many letters wakes the delivery tasks before it goes on.
const LETTERS_PER_WAKE_MAX: usize = 64;

/// A message for one task. The task may have ended.
#[derive(Debug)]
pub(crate) enum Letter {
    /// The reply to a request.
    Answer(oneshot::Sender<Answer>, Answer),
    /// A response for a watch stream to send.
    Watch(mpsc::UnboundedSender<WatchResponse>, WatchResponse),
    /// Wakes the log machine, after the tasks that are ready have added their requests.
    WakeLog(UpdateQueue<LogInput>),
}

impl Letter {
    fn deliver(self) {
        // A receiver that was dropped needs no message.
        match self {
            Letter::Answer(caller, answer) => drop(caller.send(answer)),
            Letter::Watch(stream, response) => drop(stream.send(response)),
            Letter::WakeLog(queue) => queue.wake_owner(),
        }
    }
}

/// The mailbox of one runtime; clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mailbox {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// `None` once the delivery task has ended.
    letters: Mutex<Option<Vec<Letter>>>,
    arrival: Notify,
}

impl Default for Shared {
    fn default() -> Shared {
        Shared { letters: Mutex::new(Some(Vec::new())), arrival: Notify::new() }
    }
}

impl Mailbox {
    /// The delivery task: hands letters to their receivers as they arrive. It must run on the
    /// runtime of those receivers. Dropping it closes the mailbox and delivers what is left in it.
    pub(crate) fn deliver(self) -> impl Future<Output = ()> + Send + use<> {
        let open = OpenMailbox(self);
        async move {
            loop {
                let letters = open.0.letters().as_mut().map(std::mem::take);
                letters.into_iter().flatten().for_each(Letter::deliver);
                open.0.shared.arrival.notified().await;
            }
        }
    }

    fn letters(&self) -> MutexGuard<'_, Option<Vec<Letter>>> {
        self.shared.letters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Held by the delivery task; closes the mailbox when dropped.
struct OpenMailbox(Mailbox);

impl Drop for OpenMailbox {
    fn drop(&mut self) {
        let letters = self.0.letters().take();
        letters.into_iter().flatten().for_each(Letter::deliver);
    }
}

/// Letters that one thread sends together. Delivery tasks wake after the last letter, or earlier if
/// there are many.
#[derive(Default)]
pub(crate) struct Post {
    to_wake: Vec<Mailbox>,
    /// Letters posted since the last wake-up.
    sent: usize,
}

impl Post {
    /// Leaves a letter in the mailbox. Without a mailbox, or if it is closed, delivers it directly.
    pub(crate) fn send(&mut self, mailbox: Option<&Mailbox>, letter: Letter) {
        let Some(mailbox) = mailbox else { return letter.deliver() };
        let mut letters = mailbox.letters();
        let Some(waiting) = &mut *letters else {
            drop(letters);
            return letter.deliver();
        };
        waiting.push(letter);
        if waiting.len() == 1 {
            self.to_wake.push(mailbox.clone());
        }
        drop(letters);
        self.sent += 1;
        if self.sent == LETTERS_PER_WAKE_MAX {
            self.wake();
        }
    }

    fn wake(&mut self) {
        self.sent = 0;
        self.to_wake.drain(..).for_each(|mailbox| mailbox.shared.arrival.notify_one());
    }
}

impl Drop for Post {
    fn drop(&mut self) {
        self.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use replica::RequestError;

    fn progress(revision: i64) -> WatchResponse {
        WatchResponse {
            watch_id: 1,
            revision,
            events: [].into(),
            with_previous: false,
            created: false,
            canceled: false,
            compact_revision: 0,
            cancel_reason: String::new(),
            fragment: false,
            progress: true,
            weight: 0,
        }
    }

    fn refusal() -> Answer {
        Err(RequestError::Overloaded).into()
    }

    #[test]
    fn letters_come_in_their_order_and_later_ones_after_them() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let (mailbox, (stream, mut responses)) = (Mailbox::default(), mpsc::unbounded_channel());
        let letter = |revision| Letter::Watch(stream.clone(), progress(revision));
        let told = async {
            let mut told = Vec::new();
            for round in 0..50 {
                let (sending, post) = (mailbox.clone(), [letter(2 * round), letter(2 * round + 1)]);
                // From another thread, as the core does.
                let sender = std::thread::spawn(move || {
                    let mut posting = Post::default();
                    post.into_iter().for_each(|letter| posting.send(Some(&sending), letter));
                });
                for _ in 0..2 {
                    told.push(responses.recv().await.expect("we hold the sender").revision);
                }
                sender.join().expect("it sends");
            }
            told
        };
        let told = runtime.expect("a runtime").block_on(async {
            tokio::select! {
                () = mailbox.clone().deliver() => unreachable!("it goes on"),
                told = told => told,
                () = tokio::time::sleep(std::time::Duration::from_secs(60)) => Vec::new(),
            }
        });
        assert_eq!(told, (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn a_task_that_is_gone_delays_no_other_and_one_without_a_mailbox_is_told_at_once() {
        let (gone, receiver) = oneshot::channel();
        drop(receiver);
        let (waiting, mut answer) = oneshot::channel();
        let mut post = Post::default();
        post.send(None, Letter::Answer(gone, refusal()));
        post.send(None, Letter::Answer(waiting, refusal()));
        assert!(answer.try_recv().is_ok_and(|answer| answer.result.is_err()));
    }

    #[test]
    fn what_is_in_a_mailbox_that_closes_is_delivered_and_so_is_what_comes_later() {
        let mailbox = Mailbox::default();
        let delivering = mailbox.clone().deliver();
        let [first, second] = [(); 2].map(|()| {
            let (sender, answer) = oneshot::channel();
            (Letter::Answer(sender, refusal()), answer)
        });
        let ((letter, mut answer), mut post) = (first, Post::default());
        post.send(Some(&mailbox), letter);
        assert!(answer.try_recv().is_err(), "no task delivers yet");
        drop(delivering);
        assert!(answer.try_recv().is_ok());
        let (letter, mut answer) = second;
        post.send(Some(&mailbox), letter);
        assert!(answer.try_recv().is_ok());
    }
}
