//! Attempts: lets a statement end although others change its rows all the time.
//!
//! A statement that was refused for a change runs again. After some refusals it first reserves its
//! rows (`sql_transactions`, reserved rows), and others that write there wait. A reservation needs
//! a sign of life; without one, those who wait end it. Locked tables share the reservation
//! (`table_reservations`).

use crate::commit::ask;
use crate::limits::{RESERVED_MAX, RESERVING_TIMEOUT, SIGN_INTERVAL, SIGN_TIMEOUT};
use crate::settlement::WaitReason;
use crate::waiting::look;
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use sql_rows::{Command, Commit, Outcome, Read, Reservation, ShardCommand, Span, Timestamp};
use sql_transactions::{ReservationRequests, ReservedRows};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tasks::{Host, SharedHost};

/// The attempts of one statement, or of a transaction that has locked tables. Its reservations end
/// when this is dropped.
pub struct Attempts {
    pub(crate) reserved: Arc<Mutex<Reserved>>,
    /// The task that gives signs of life ends the reservations when this is dropped.
    is_wanted: Arc<()>,
    pub(crate) is_used: AtomicBool,
    pub(crate) has_tables: AtomicBool,
}

pub(crate) struct Reserved {
    pub(crate) rows: ReservedRows,
    /// A task gives signs of life.
    is_signed: bool,
    /// When the statement gives its rows back, since only locked tables are reserved for longer.
    until: Option<Monotonic>,
}

impl Reserved {
    pub(crate) fn give_back(&mut self) -> bool {
        self.until = None;
        self.rows.give_back()
    }
}

impl Attempts {
    /// `number` is a random number.
    #[must_use]
    pub fn new(number: u128) -> Attempts {
        let reserved = Reserved { rows: ReservedRows::new(number), is_signed: false, until: None };
        Attempts {
            reserved: Arc::new(Mutex::new(reserved)),
            is_wanted: Arc::new(()),
            is_used: AtomicBool::new(false),
            has_tables: AtomicBool::new(false),
        }
    }

    /// Whether one was refused or has locked tables. Then the next statement needs other attempts.
    #[must_use]
    pub fn are_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Whether the transaction has locked tables, and has not released them.
    #[must_use]
    pub fn have_tables(&self) -> bool {
        self.has_tables.load(Ordering::Relaxed)
    }

    /// The statement has ended, and its transaction goes on with the tables that it has locked.
    pub fn end_statement(&self) {
        let mut reserved = lock(&self.reserved);
        reserved.rows.forget_refusals();
        reserved.give_back();
    }

    /// Whether rows are reserved.
    pub(crate) fn are_reserving(&self) -> bool {
        lock(&self.reserved).rows.are_reserved()
    }

    /// Under this number the parts of a commit are logged.
    pub(crate) fn number(&self, host: &dyn Host) -> u128 {
        if self.are_reserving() { lock(&self.reserved).rows.transaction() } else { host.random() }
    }

    /// Has the groups know a commit that may write reserved rows.
    pub(crate) fn claim(&self, commit: &mut Commit) {
        if self.are_reserving() {
            lock(&self.reserved).rows.claim(commit);
        }
    }

    /// An attempt was about to write these rows when it learnt that others had changed some.
    pub fn on_write_conflicts(&self, rows: &[Bytes]) {
        let since = Timestamp::default();
        let reads: Vec<Read> =
            rows.iter().map(|key| Read { span: Span::key(key), since }).collect();
        self.is_used.store(true, Ordering::Relaxed);
        lock(&self.reserved).rows.on_refusal(&reads);
    }

    pub(crate) fn on_refusal(&self, commit: &Commit) {
        self.is_used.store(true, Ordering::Relaxed);
        lock(&self.reserved).rows.on_refusal(&commit.reads);
    }
}

impl Tables {
    /// Call it before an attempt reads. Reserves its rows if it was refused too often.
    pub async fn reserve(self: &Arc<Tables>, host: &SharedHost, attempts: &Attempts) {
        let mut give_up = None;
        while lock(&attempts.reserved).rows.begin_attempt() {
            lock(&attempts.reserved).until.get_or_insert(host.now().after(RESERVED_MAX));
            // Boxed: each statement makes this function's future, and few come here.
            let Some(wait_reason) = Box::pin(self.send_wanted(host, attempts)).await else {
                return;
            };
            Box::pin(self.give_back(host, attempts)).await;
            let give_up = *give_up.get_or_insert(host.now().after(RESERVING_TIMEOUT));
            if !Box::pin(self.pass(&**host, wait_reason, give_up)).await {
                // A table may be locked. Then the commit waits, where a deadlock is found.
                return lock(&attempts.reserved).rows.forget_refusals();
            }
        }
    }

    /// Waits for what keeps rows from being reserved. Returns whether it is gone in time.
    pub(crate) async fn pass(&self, host: &dyn Host, met: WaitReason, give_up: Monotonic) -> bool {
        let settled = host.within(give_up.since(host.now()), self.settle(host, met)).await;
        matches!(settled, Some(Ok(())))
            && self.look_again(host).await.is_ok()
            && host.now() < give_up
    }

    /// Has the groups reserve what is wanted now, and keep it. Returns what stands in the way.
    pub(crate) async fn send_wanted(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
    ) -> Option<WaitReason> {
        let routes = self.routes()?;
        let ReservationRequests { commands, moving } =
            lock(&attempts.reserved).rows.requests(&routes);
        self.hold(host, attempts);
        let answers = ask(&**host, commands).await;
        // Without an answer, it tries its luck.
        for outcome in answers.into_iter().filter_map(|(_, answer)| answer.ok()) {
            match outcome {
                Outcome::Reserved(other) if is_full(&**host, attempts, other).await => {}
                Outcome::Reserved(other) => return Some(WaitReason::Reserved(other)),
                Outcome::Elsewhere => return Some(WaitReason::Moving(routes.groups()[0])),
                _ => {}
            }
        }
        moving.map(WaitReason::Moving)
    }

    /// Ends the reservations of a statement that is about to wait for others, since they may wait
    /// for it. It reserves its rows again before it reads on. Locked tables stay reserved.
    pub async fn give_back(&self, host: &SharedHost, attempts: &Attempts) {
        if lock(&attempts.reserved).give_back() {
            self.send_less(host, attempts).await;
        }
    }

    /// Has the groups release what is not wanted any more.
    pub(crate) async fn send_less(&self, host: &SharedHost, attempts: &Attempts) {
        let Some(routes) = self.routes() else { return };
        let requests = lock(&attempts.reserved).rows.requests(&routes);
        ask(&**host, requests.commands).await;
    }

    /// Has signs of life given as long as rows are reserved.
    fn hold(self: &Arc<Tables>, host: &SharedHost, attempts: &Attempts) {
        if !std::mem::replace(&mut lock(&attempts.reserved).is_signed, true) {
            let (reserved, is_wanted) = (&attempts.reserved, Arc::downgrade(&attempts.is_wanted));
            let signs = Arc::clone(self).sign(Arc::clone(host), Arc::clone(reserved), is_wanted);
            host.spawn(Box::pin(signs));
        }
    }

    /// Gives signs of life wherever the rows are, and ends the reservations with their attempts.
    async fn sign(
        self: Arc<Tables>,
        host: SharedHost,
        reserved: Arc<Mutex<Reserved>>,
        is_wanted: Weak<()>,
    ) {
        let mut next = host.now().after(SIGN_INTERVAL);
        while is_wanted.strong_count() > 0 {
            let due = self.routes().filter(|_| host.now() >= next);
            let sign = {
                let reserved = &mut *lock(&reserved);
                if reserved.until.is_some_and(|until| host.now() >= until) {
                    reserved.give_back();
                }
                if reserved.rows.is_idle() {
                    reserved.is_signed = false;
                    return;
                }
                due.map(|routes| (reserved.rows.requests(&routes), reserved.rows.version()))
            };
            if let Some((requests, version)) = sign {
                next = host.now().after(SIGN_INTERVAL);
                let answers = ask(&*host, requests.commands).await;
                let has_moved = requests.moving.is_some()
                    || answers.iter().any(|(_, answer)| matches!(answer, Ok(Outcome::Elsewhere)));
                if has_moved && self.look_again(&*host).await.is_ok() {
                    next = host.now();
                }
                let rows = &mut lock(&reserved).rows;
                if rows.version() != version {
                    let groups: Vec<GroupId> = answers.iter().map(|(group, _)| *group).collect();
                    rows.on_outdated(groups);
                    next = host.now();
                }
            }
            host.pause(SIGN_INTERVAL / 20).await;
        }
        let releases = lock(&reserved).rows.releases();
        ask(&*host, releases).await;
    }

    /// Waits until a reservation has ended, and ends it if its holder gives no sign of life.
    pub(crate) async fn outwait(
        &self,
        host: &dyn Host,
        reservation: Reservation,
    ) -> Result<(), String> {
        let Reservation { transaction, group, .. } = reservation;
        // It may have reserved rows in many groups. A holder that is alive after all gives another
        // sign soon.
        let is_dead = *lock(&self.dead) == Some(transaction);
        let timeout = if is_dead { 2 * SIGN_INTERVAL } else { SIGN_TIMEOUT };
        let (mut last, mut since) = (None, host.now());
        loop {
            let renewed = look(host, group, move |reader| reader.reservation(transaction)).await?;
            let Some(renewed) = renewed else { return Ok(()) };
            if last.replace(renewed) != Some(renewed) {
                since = host.now();
            } else if host.now().since(since) > timeout {
                *lock(&self.dead) = Some(transaction);
                let release = ShardCommand::Release { transaction, renewed: Some(renewed) };
                let released = host.write(group, Command::Shard(release)).await;
                released.map_err(|error| error.to_string())?;
                continue;
            }
            let seen = host.visible(group);
            host.within(SIGN_INTERVAL / 20, host.applied_beyond(group, seen)).await;
        }
    }
}

/// Whether a group has named this reservation because it has room for no further one. Waiting for
/// it would not help: its holder may keep a table locked for minutes.
async fn is_full(host: &dyn Host, attempts: &Attempts, other: Reservation) -> bool {
    let rows = look(host, other.group, move |reader| reader.reserved_rows(other.transaction)).await;
    matches!(rows, Ok(Some(rows)) if !lock(&attempts.reserved).rows.wants_any(&rows))
}
