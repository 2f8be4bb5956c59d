//! Shared Writes: the plain writes of a front end's connections travel to the leader as one
//! program. The log, the decider and the appliers then do once what they would do for each client.
//!
//! The decider undoes a refused call alone, and each call names its database, so clients notice
//! nothing of each other. Rights are checked before a call comes here. A connection waits for its
//! answers before it goes on, which keeps its order.
//!
//! Invariants: a client is answered only once the program is applied. Writes that free space share
//! no program with those that take it, since a full disk refuses a program as a whole.

use super::batch_queue::BatchQueue;
use crate::limits::{SHARED_CALLS_BYTES, SHARED_PROGRAM_BYTES};
use crate::structure_group::{Failed, wall_ms};
use bytes::Bytes;
use redis_commands::{Answer, BROKEN, Call, Ending, ProgramWriter};
use tokio::sync::oneshot;

/// What came of a connection's calls. `None`: nothing has happened, and they have to run apart.
pub(crate) type Outcome = Option<Result<Ending, Failed>>;

#[derive(Default)]
pub(crate) struct SharedWrites {
    taking_space: BatchQueue<Batch>,
    freeing_space: BatchQueue<Batch>,
}

#[derive(Default)]
struct Batch {
    program: ProgramWriter,
    /// In the order of their calls.
    writers: Vec<Writer>,
}

pub(super) struct Writer {
    pub(super) calls: usize,
    pub(super) outcome: oneshot::Sender<Outcome>,
}

impl SharedWrites {
    /// Runs calls that are all plain ([`redis_commands::Command::is_plain`]).
    pub(crate) async fn run(&self, takes_space: bool, calls: &[Call]) -> Outcome {
        let weight = calls.iter().map(Call::weight).sum::<usize>();
        if weight > SHARED_CALLS_BYTES {
            return None;
        }
        let queue = if takes_space { &self.taking_space } else { &self.freeing_space };
        let (outcome, answered) = oneshot::channel();
        let has_room = |batch: &Batch| batch.program.weight() + weight <= SHARED_PROGRAM_BYTES;
        queue.join(has_room, |batch| {
            batch.program.add(calls);
            batch.writers.push(Writer { calls: calls.len(), outcome });
        });
        answered.await.unwrap_or_else(|_| Some(Err(UNANSWERED.to_owned())))
    }

    /// Sends the programs, each with whether it takes space. Never returns.
    pub(crate) async fn serve<F>(&self, send: impl Fn(bool, Bytes) -> F)
    where
        F: Future<Output = Result<Ending, Failed>> + Send + 'static,
    {
        let run = |takes_space, Batch { program, writers }| {
            let ending = send(takes_space, program.finish(wall_ms()));
            async move { answer(writers, ending.await) }
        };
        tokio::join!(
            self.taking_space.serve(|batch| run(true, batch)),
            self.freeing_space.serve(|batch| run(false, batch)),
        );
    }
}

pub(super) const UNANSWERED: &str = "ERR the write may have taken effect: its reply was lost";

/// Gives each writer its part of the ending.
pub(super) fn answer(writers: Vec<Writer>, ending: Result<Ending, Failed>) {
    let is_broken = |answer: &Answer| matches!(answer, Answer::Error(why) if why == BROKEN);
    let is_shared = writers.len() > 1;
    let calls: usize = writers.iter().map(|writer| writer.calls).sum();
    let for_all = match ending {
        // One client's calls may be the cause, and must not fail the others.
        Ok(Ending::TooLarge) if is_shared => None,
        Ok(Ending::Done(answers)) if is_shared && answers.iter().all(is_broken) => None,
        Ok(Ending::Done(answers)) if answers.len() == calls => {
            let mut answers = answers.into_iter();
            for Writer { calls, outcome } in writers {
                let own = answers.by_ref().take(calls).collect();
                // Its client may have gone.
                drop(outcome.send(Some(Ok(Ending::Done(own)))));
            }
            return;
        }
        // The leader could not read the program, and says so once.
        Ok(Ending::Done(answers)) => Some(Err(match answers.into_iter().next() {
            Some(Answer::Error(why)) => why,
            _ => UNANSWERED.to_owned(),
        })),
        ending => Some(ending),
    };
    writers.into_iter().for_each(|writer| drop(writer.outcome.send(for_all.clone())));
}

#[cfg(test)]
mod tests {
    use super::*;
    use redis_commands::Program;
    use std::sync::Arc;
    use tokio::sync::mpsc;
    use tokio::task::JoinHandle;

    /// A program that has reached the leader, whose part the test plays.
    struct Sent {
        takes_space: bool,
        program: Bytes,
        ending: oneshot::Sender<Result<Ending, Failed>>,
    }

    struct FrontEnd {
        writes: Arc<SharedWrites>,
        sent: mpsc::UnboundedReceiver<Sent>,
    }

    impl FrontEnd {
        fn start() -> FrontEnd {
            let (writes, (send, sent)) =
                (Arc::<SharedWrites>::default(), mpsc::unbounded_channel());
            let send = move |takes_space, program| {
                let (ending, ended) = oneshot::channel();
                drop(send.send(Sent { takes_space, program, ending }));
                async { ended.await.expect("the test answers") }
            };
            let served = Arc::clone(&writes);
            tokio::spawn(async move { served.serve(send).await });
            FrontEnd { writes, sent }
        }

        /// Writes that are begun without a wait between them arrive in one turn.
        fn write(&self, takes_space: bool, calls: &[Call]) -> JoinHandle<Outcome> {
            let (writes, calls) = (Arc::clone(&self.writes), calls.to_vec());
            tokio::spawn(async move { writes.run(takes_space, &calls).await })
        }

        async fn sent(&mut self) -> Sent {
            self.sent.recv().await.expect("it serves")
        }
    }

    impl Sent {
        /// The first bytes are the version and the date.
        fn has(&self, calls: &[Call]) -> bool {
            self.program[9..] == Program::encode(0, &[], calls)[9..]
        }
    }

    fn call(database: u8, bytes: usize) -> Call {
        Call { database, arguments: vec!["set".into(), "k".into(), vec![0; bytes].into()] }
    }

    fn done(numbers: &[i64]) -> Result<Ending, Failed> {
        Ok(Ending::Done(numbers.iter().copied().map(Answer::Integer).collect()))
    }

    #[tokio::test]
    async fn each_writer_gets_its_own_answers_once_the_program_has_ended() {
        let (mut front_end, calls) = (FrontEnd::start(), [call(0, 1), call(0, 2), call(5, 3)]);
        let writers = [front_end.write(true, &calls[..2]), front_end.write(true, &calls[2..])];
        let sent = front_end.sent().await;
        assert!(sent.has(&calls));
        tokio::task::yield_now().await;
        assert!(!writers.iter().any(JoinHandle::is_finished));
        sent.ending.send(done(&[1, 2, 3])).expect("it waits");
        for (writer, own) in writers.into_iter().zip([done(&[1, 2]), done(&[3])]) {
            assert_eq!(writer.await.expect("no panic"), Some(own));
        }
    }

    #[tokio::test]
    async fn writes_that_free_space_have_a_program_of_their_own() {
        let (mut front_end, calls) = (FrontEnd::start(), [call(0, 1), call(0, 2)]);
        let _writers = [front_end.write(false, &calls[..1]), front_end.write(true, &calls[1..])];
        for sent in [front_end.sent().await, front_end.sent().await] {
            assert!(sent.has(std::slice::from_ref(&calls[usize::from(sent.takes_space)])));
        }
    }

    #[tokio::test]
    async fn programs_have_a_limit_and_large_calls_go_alone() {
        let mut front_end = FrontEnd::start();
        let largest = SHARED_CALLS_BYTES - call(0, 0).weight();
        assert_eq!(front_end.writes.run(true, &[call(0, largest + 1)]).await, None);
        let most = SHARED_PROGRAM_BYTES / SHARED_CALLS_BYTES;
        let calls = vec![call(0, largest); most + 1];
        let _writers: Vec<_> = calls.chunks(1).map(|own| front_end.write(true, own)).collect();
        assert!(front_end.sent().await.has(&calls[..most]));
        assert!(front_end.sent().await.has(&calls[most..]));
    }

    #[tokio::test]
    async fn calls_run_apart_only_if_nothing_has_happened_and_another_may_be_the_cause() {
        let broken = |calls| Ok(Ending::Done(vec![Answer::Error(BROKEN.to_owned()); calls]));
        let unreadable = Ok(Ending::Done(vec![Answer::Error("ERR cut".to_owned())]));
        let failed = |why: &str| Err(why.to_owned());
        for (writers, ending, outcome) in [
            (2, Ok(Ending::TooLarge), None),
            (2, broken(2), None),
            (1, Ok(Ending::TooLarge), Some(Ok(Ending::TooLarge))),
            (1, broken(1), Some(broken(1))),
            (2, failed("ERR no majority"), Some(failed("ERR no majority"))),
            (2, unreadable, Some(failed("ERR cut"))),
        ] {
            let mut front_end = FrontEnd::start();
            let writers = (0..writers).map(|_| front_end.write(true, &[call(0, 1)]));
            let writers: Vec<_> = writers.collect();
            front_end.sent().await.ending.send(ending).expect("it waits");
            for writer in writers {
                assert_eq!(writer.await.expect("no panic"), outcome);
            }
        }
    }
}
