//! The sessions of this node: what they do, and how their statements are stopped.
//!
//! A client cancels its running statement over a second connection. It names the session and a
//! secret that only this client was told. A node passes on a request for a session that it does
//! not have (`session_calls`).

use sql::{Activity, Interrupt, Interrupter};
use sql_tasks::SessionList;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use table_tasks::Tables;
use tasks::SharedHost;
use tokio::sync::{Notify, OnceCell};

/// Process ids of one node begin with the same number, so that no other node has them. Clients
/// recognise their own notifications by them.
const BLOCKS: u64 = (1 << 13) - 1;
const BLOCK_BITS: u32 = 18;

#[derive(Default)]
pub(crate) struct Sessions {
    running: Mutex<Running>,
    /// The first part of this node's process ids.
    block: OnceCell<i32>,
}

#[derive(Default)]
struct Running {
    last: i32,
    by_id: BTreeMap<i32, Cancellable>,
}

impl Running {
    fn free_id(&mut self, block: i32) -> i32 {
        for _ in 0..1 << BLOCK_BITS {
            self.last = (self.last + 1) % (1 << BLOCK_BITS);
            let id = block | self.last;
            if id != 0 && !self.by_id.contains_key(&id) {
                return id;
            }
        }
        // There are more sessions than ids in the block.
        (1..i32::MAX).find(|id| !self.by_id.contains_key(id)).expect("no node has so many sessions")
    }
}

/// Where a session runs, and where its client is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Here,
    /// Its client is here, and another node runs it.
    Relayed,
    /// It runs here for the client of another node.
    Guest,
    /// It was a guest here, and runs at a third node now.
    Dormant,
}

struct Cancellable {
    secret: [u8; 4],
    number: u64,
    place: Place,
    /// `None` while the client logs in.
    interrupter: Option<Interrupter>,
    cancelled: Cancellation,
    termination: Termination,
    /// `None` while the client logs in.
    activity: SharedActivity,
}

/// Tells a session to end. It is told whenever it asks from then on.
#[derive(Clone, Default)]
pub(crate) struct Termination(Arc<Flag>);

/// Ends one wait of an interrupted statement. A notice may come before the statement waits.
#[derive(Clone, Default)]
pub(crate) struct Cancellation(Arc<Flag>);

/// A notice with a flag, which each message can read without a lock.
#[derive(Default)]
struct Flag {
    is_raised: AtomicBool,
    notice: Notify,
}

/// What a session does.
pub(crate) type SharedActivity = Arc<Mutex<Option<Activity>>>;

/// A session that can be cancelled until this is dropped.
pub(crate) struct Registration {
    sessions: Arc<Sessions>,
    /// Unique in the cluster once the session has logged in.
    pub(crate) process_id: i32,
    pub(crate) secret: [u8; 4],
    /// Unique in the cluster.
    pub(crate) number: u64,
    pub(crate) cancelled: Cancellation,
    pub(crate) termination: Termination,
    activity: SharedActivity,
}

impl Sessions {
    pub(crate) fn end_all(&self) {
        for session in self.running().by_id.values() {
            session.end();
        }
    }

    fn running(&self) -> MutexGuard<'_, Running> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Learns which process ids this node can use.
    pub(crate) async fn number_processes(
        &self,
        host: &SharedHost,
        tables: &Arc<Tables>,
    ) -> Result<i32, String> {
        let number = async || {
            let number = tables.next_number(host).await?;
            Ok(i32::try_from(number % BLOCKS + 1).unwrap_or(1) << BLOCK_BITS)
        };
        self.block.get_or_try_init(number).await.copied()
    }

    /// Both numbers are random. The process id is only this node's until the session has logged in.
    pub(crate) fn register(sessions: &Arc<Sessions>, secret: [u8; 4], number: u64) -> Registration {
        let (cancelled, termination) = (Cancellation::default(), Termination::default());
        let activity = SharedActivity::default();
        let mut running = sessions.running();
        let process_id = running.free_id(0);
        let session = Cancellable {
            secret,
            number,
            place: Place::Here,
            interrupter: None,
            cancelled: cancelled.clone(),
            termination: termination.clone(),
            activity: Arc::clone(&activity),
        };
        running.by_id.insert(process_id, session);
        let sessions = Arc::clone(sessions);
        Registration { sessions, process_id, secret, number, cancelled, termination, activity }
    }

    /// Interrupts the statement that the session runs, if the secret is right. Returns whether it
    /// is.
    pub(crate) fn cancel(&self, process_id: i32, secret: &[u8]) -> bool {
        let running = self.running();
        let session = running.by_id.get(&process_id).filter(|session| {
            session.secret == secret && matches!(session.place, Place::Here | Place::Guest)
        });
        session.inspect(|session| session.interrupt(Interrupt::Cancelled)).is_some()
    }

    /// Of the session with this number.
    pub(crate) fn process_id(&self, number: u64) -> Option<i32> {
        let running = self.running();
        running.by_id.iter().find(|(_, session)| session.number == number).map(|(id, _)| *id)
    }

    /// What the sessions do that run here, in the order of their process ids.
    pub(crate) fn activity(&self) -> Vec<Activity> {
        self.here_and(Place::Guest)
    }

    /// The same for the sessions of this node's clients.
    pub(crate) fn logins(&self) -> Vec<Activity> {
        self.here_and(Place::Relayed)
    }

    fn here_and(&self, place: Place) -> Vec<Activity> {
        let running = self.running();
        let others = running.by_id.values().filter(|it| [Place::Here, place].contains(&it.place));
        let shown: Vec<_> = others.filter_map(Cancellable::shown).collect();
        drop(running);
        shown.into_iter().map(Activity::without_password).collect()
    }

    /// Stops the statement of the session with this number, or the session. Returns whether this
    /// node has it.
    pub(crate) fn stop(&self, number: u64, ends_session: bool) -> bool {
        let running = self.running();
        let session = running.by_id.values().find(|session| session.number == number);
        match session {
            Some(session) if ends_session => session.end(),
            Some(session) => session.interrupt(Interrupt::Cancelled),
            None => {}
        }
        session.is_some()
    }
}

impl SessionList for Sessions {
    fn end(&self, number: u64) {
        self.stop(number, true);
    }
}

impl Cancellable {
    fn interrupt(&self, reason: Interrupt) {
        if let Some(interrupter) = &self.interrupter {
            interrupter.interrupt(reason);
            self.cancelled.notify();
        }
    }

    fn end(&self) {
        self.interrupt(Interrupt::Terminated);
        self.termination.tell();
    }

    fn shown(&self) -> Option<Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Interrupts the statements of all sessions if it is dropped while the node stops, which does not
/// wait for them. They may keep the threads busy on which they would hear of it.
pub(crate) struct InterruptsAll(pub(crate) Arc<Sessions>, pub(crate) node::NodeHandle);

impl Drop for InterruptsAll {
    fn drop(&mut self) {
        if !self.1.is_stopping() {
            return;
        }
        for session in self.0.running().by_id.values() {
            session.interrupt(Interrupt::Terminated);
        }
    }
}

impl Termination {
    fn tell(&self) {
        self.0.is_raised.store(true, Ordering::SeqCst);
        self.0.notice.notify_waiters();
    }

    pub(crate) fn is_told(&self) -> bool {
        self.0.is_raised.load(Ordering::SeqCst)
    }

    /// Returns once the session is to end.
    pub(crate) async fn told(&self) {
        let notified = self.0.notice.notified();
        if !self.is_told() {
            notified.await;
        }
    }
}

impl Cancellation {
    fn notify(&self) {
        self.0.notice.notify_one();
        self.0.is_raised.store(true, Ordering::SeqCst);
    }

    pub(crate) async fn notified(&self) {
        self.0.notice.notified().await;
    }

    /// Forgets a notice that came too late for the last statement.
    pub(crate) fn forget(&self) {
        if self.0.is_raised.swap(false, Ordering::SeqCst) {
            pin!(self.0.notice.notified()).enable();
        }
    }
}

impl Registration {
    /// Changes what others are shown of the session.
    pub(crate) fn show(&self, change: impl FnOnce(&mut Option<Activity>)) {
        change(&mut self.activity.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Gives the session a process id that no other one of the cluster has.
    pub(crate) fn renumber(&mut self, block: i32) {
        let mut running = self.sessions.running();
        let Some(session) = running.by_id.remove(&self.process_id) else { return };
        self.process_id = running.free_id(block);
        running.by_id.insert(self.process_id, session);
    }

    /// Gives a guest the process id and the secret that its client knows. An earlier guest with
    /// that id was left by its gateway, and ends.
    pub(crate) fn adopt(&mut self, process_id: i32, secret: [u8; 4]) {
        let mut running = self.sessions.running();
        let Some(session) = running.by_id.remove(&self.process_id) else { return };
        (self.process_id, self.secret) = (process_id, secret);
        let guest = Cancellable { secret, place: Place::Guest, ..session };
        running.by_id.insert(process_id, guest).into_iter().for_each(|earlier| earlier.end());
    }

    pub(crate) fn attach(&self, interrupter: Interrupter) {
        self.change(|session| session.interrupter = Some(interrupter));
    }

    /// The session goes to another node.
    pub(crate) fn relay(&self) {
        self.change(|session| (session.place, session.interrupter) = (Place::Relayed, None));
    }

    /// For a guest.
    pub(crate) fn set_dormant(&self, is_dormant: bool) {
        self.change(|it| it.place = if is_dormant { Place::Dormant } else { Place::Guest });
    }

    /// The session is back. Unless it was dormant here, it has a new, random number.
    pub(crate) fn resume(&mut self, number: u64) {
        self.change(|session| (session.place, session.number) = (Place::Here, number));
        self.number = number;
        self.show(|shown| shown.iter_mut().for_each(|shown| shown.number = number));
    }

    fn change(&self, change: impl FnOnce(&mut Cancellable)) {
        let mut running = self.sessions.running();
        if let Some(own) =
            running.by_id.get_mut(&self.process_id).filter(|it| it.number == self.number)
        {
            change(own);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut running = self.sessions.running();
        if running.by_id.get(&self.process_id).is_some_and(|own| own.number == self.number) {
            running.by_id.remove(&self.process_id);
        }
    }
}
