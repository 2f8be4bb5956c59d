//! Turns: supplies the needs of a session, and gives it a thread once it asks for one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use lock_step::{LockStep, Owner, Stop};
use sql::{
    Answer, Error, Interrupt, Interrupter, LockAnswer, Login, Need, Session, StatementThread, Step,
    Wait, WaitTerms, state,
};
use sql_transactions::{RowSnapshot, WaitPolicy};

use super::{Client, Snapshot};

/// Steps that one turn on a thread collects.
const STEPS_PER_TURN: usize = 1000;

type EndedTurn = (Session, i64);

#[derive(Default)]
pub(super) struct Turns {
    /// The request has asked for a thread.
    pub(super) is_apart: bool,
    pub(super) interrupter: Interrupter,
    /// Of the last need.
    terms: WaitTerms,
    /// A turn whose statement waits in place, and the answer with which it goes on.
    waiting: Option<(LockStep<Wait, Answer, EndedTurn>, Answer)>,
    steps: Arc<std::sync::Mutex<VecDeque<Step>>>,
}

struct SteppedThread(Arc<Owner<Wait, Answer>>);

impl StatementThread for SteppedThread {
    fn wait(&self, wait: Wait) -> Answer {
        let ended = || Error::new(state::ADMIN_SHUTDOWN, "the connection has ended");
        self.0.ask(wait).unwrap_or_else(|| Answer::Refused(ended().into()))
    }
}

impl Client {
    /// Answers what the session asks its host for, and returns the next step for the client. `None`
    /// if the statement waits for another client.
    pub(crate) fn next(&mut self) -> Option<Step> {
        loop {
            let step = self.turns.steps.lock().unwrap().pop_front();
            let step = match step {
                Some(step) => step,
                None if self.turns.is_apart => {
                    self.go_on_apart()?;
                    continue;
                }
                None => {
                    self.pass_moment();
                    self.session.next(self.now)
                }
            };
            match step {
                Step::Need(Need::CopyData | Need::RestartDeadline) => return Some(step),
                Step::Need(need) => {
                    self.turns.terms = self.session.wait_terms(&need);
                    let may_guess =
                        matches!(need, Need::Snapshot) && self.session.may_guess_locks();
                    let (answer, is_blocked) = self.supply(need, may_guess);
                    self.session.provide(answer);
                    if is_blocked {
                        return None;
                    }
                }
                Step::Done | Step::Failed(_) => {
                    (self.staged, self.turns.is_apart) = (None, false);
                    return Some(step);
                }
                step => return Some(step),
            }
        }
    }

    /// The limit of the wait for a lock that the statement is in.
    pub(crate) fn lock_timeout(&self) -> Option<Duration> {
        self.turns.terms.lock_timeout
    }

    pub(crate) fn interrupt(&self, reason: Interrupt) {
        self.turns.interrupter.interrupt(reason);
    }

    /// Whether its statement blocks a thread.
    pub(crate) fn waits_in_place(&self) -> bool {
        self.turns.waiting.is_some()
    }

    fn pass_moment(&mut self) {
        self.now += 1;
        if self.is_late {
            self.interrupt(Interrupt::TimedOut);
        }
    }

    /// Runs the thread until it stops. `None` if its statement waits for another client.
    fn go_on_apart(&mut self) -> Option<()> {
        self.pass_moment();
        let stop = match self.turns.waiting.take() {
            Some((thread, answer)) => thread.answer(answer),
            None => self.start_thread(),
        };
        match stop {
            Stop::Ended(ended) => (self.session, self.now) = (ended.0, self.now.max(ended.1)),
            Stop::Asks(Wait { need, terms }, thread) => {
                self.turns.terms = terms;
                let (answer, is_blocked) = self.supply(need, false);
                self.turns.waiting = Some((thread, answer));
                if is_blocked {
                    return None;
                }
            }
        }
        Some(())
    }

    /// A stand-in takes the session's place meanwhile.
    fn start_thread(&mut self) -> Stop<Wait, Answer, EndedTurn> {
        let (user, database) = Default::default();
        let login = Login { user, database, process_id: 0, session: 0, random_key: [0; 16] };
        let stand_in = Session::new(&login, &[], self.locks.clone()).unwrap();
        let mut session = std::mem::replace(&mut self.session, stand_in);
        let (steps, mut now) = (self.turns.steps.clone(), self.now);
        session.end_turn();
        LockStep::start(move |owner| {
            session.begin_turn_apart(Arc::new(SteppedThread(owner)), None);
            for _ in 0..STEPS_PER_TURN {
                let step = session.next(now);
                let ends = matches!(step, Step::Need(_) | Step::Done | Step::Failed(_));
                steps.lock().unwrap().push_back(step);
                now += 1;
                if ends {
                    break;
                }
            }
            session.end_turn();
            (session, now)
        })
    }

    /// Also returns whether another client holds what it needs.
    fn supply(&mut self, need: Need, may_guess: bool) -> (Answer, bool) {
        let answer = match need {
            Need::Snapshot | Need::AutonomousSnapshot => self.snapshot(may_guess),
            Need::ImportedSnapshot(at) => {
                let is_reached = at.0 <= self.store.lock().unwrap().clock;
                let (store, blockers) = (self.store.clone(), self.blockers.clone());
                let snapshot: Arc<dyn RowSnapshot> = Arc::new(Snapshot { store, at, blockers });
                Answer::ImportedSnapshot(Box::new(Ok(is_reached.then_some(snapshot))))
            }
            Need::Statistics(request) => Answer::Statistics(request, Default::default()),
            Need::Slots(request) if matches!(*request, sql_replication::SlotRequest::List(_)) => {
                Answer::Slots(Box::new(Ok(sql_replication::SlotAnswer::Slots(Vec::new()))))
            }
            Need::Activity => Answer::Activity(Default::default()),
            Need::Commit(commit) => {
                let bulk = self.staged.take();
                self.commit(super::with_bulk(*commit, bulk))
            }
            Need::AutonomousCommit { commit, .. } => self.commit(*commit),
            // Its row stays open. The face's tests and the simulator cover the ends of ids.
            Need::TransactionId(name) => {
                let row = sql_transactions::OpenRow { database: 0, name: name as u128 };
                let opened = self.store.lock().unwrap().commit(row.opening());
                let sql::Outcome::Committed(at) = opened else { unreachable!("it reads nothing") };
                Answer::TransactionId(Ok(sql_transactions::TransactionId { row, at }))
            }
            Need::Stage(bulk) => {
                let staged = self.while_staging.take().map_or(Ok(()), |meanwhile| meanwhile());
                self.ingested += super::ingested_keys(&bulk);
                self.staged = staged.is_ok().then_some(*bulk);
                self.stages += 1;
                Answer::Staged(staged)
            }
            Need::LocalLock(_) => return (Answer::Done, true),
            Need::ClusterLocks(request) => {
                let answer = self.locks.ask(self.number, &request);
                let is_held = matches!(&answer, LockAnswer::Given(given) if given.held.is_some());
                self.lock_requests += 1;
                return (
                    Answer::Locks(answer),
                    is_held && request.wait_policy == WaitPolicy::Waits,
                );
            }
            other => {
                self.carry_out(other);
                Answer::Done
            }
        };
        (answer, false)
    }

    fn carry_out(&mut self, need: Need) {
        match need {
            Need::Settle => {
                let mut blockers = self.blockers.lock().unwrap();
                let met = blockers.met.take().expect("a read has met something");
                blockers.settled.insert(met);
            }
            Need::Thread | Need::WaitingThread => {
                self.threads += usize::from(matches!(need, Need::Thread));
                self.turns.is_apart = true;
            }
            Need::Sleep { micros: 1.. } => {
                self.sleeps += 1;
                self.while_asleep.iter_mut().for_each(|others| others());
            }
            Need::Notices(notices) => {
                self.early_notices += notices.len();
                self.turns.steps.lock().unwrap().extend(notices.into_iter().map(Step::Notice));
            }
            // As if the reservation were lost.
            Need::Reserve(spans) => {
                (self.reservations, self.reserved) = (self.reservations + 1, spans);
            }
            // As if no counter answered.
            Need::Sequences(_) => {}
            Need::Sleep { .. } | Need::NextTransaction | Need::ReserveConflicts(_) => {}
            other => panic!("this host cannot supply {other:?}"),
        }
    }
}
