//! Waiters: wakes only the clients that wait for what a batch of entries has changed.
//!
//! A machine names the subjects of each batch (`store::Changes`), and the applier's thread looks
//! them up here. Invariant: a waiter is told of every change after the state that it has read, and
//! only once reads at this node see that change. Whatever has no subjects wakes all waiters of the
//! group: a snapshot, another leader, and a copy that comes or goes.
//!
//! Not here: groups that this node reads at other members. Their waiters have to poll.

use crate::NodeHandle;
use crate::handle::Progress;
use clocks::{GroupId, LogIndex};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::{Changes, Subject};
use tokio::sync::Notify;

/// The waiters of one group.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// Waiters were told of all changes up to this entry.
    told: LogIndex,
    last_number: u64,
    inboxes: BTreeMap<u64, Inbox>,
    /// With the numbers of their waiters.
    awaited: BTreeSet<(Subject, u64)>,
}

#[derive(Debug)]
struct Inbox {
    changed: Changed,
    wake: Arc<Notify>,
}

/// What has changed since a waiter last asked.
#[derive(Debug, PartialEq, Eq)]
pub enum Changed {
    /// Some of those that it waits for, or none.
    Subjects(BTreeSet<Subject>),
    Everything,
}

impl Default for Changed {
    fn default() -> Changed {
        Changed::Subjects(BTreeSet::new())
    }
}

/// Waits for subjects of one group, until it is dropped.
#[derive(Debug)]
pub struct Waiter {
    progress: Arc<Progress>,
    number: u64,
    subjects: BTreeSet<Subject>,
}

impl NodeHandle {
    /// A waiter without subjects. `wake` is notified when it has something to [`Waiter::take`], and
    /// may serve several waiters.
    #[must_use]
    pub fn waiter(&self, group: GroupId, wake: &Arc<Notify>) -> Waiter {
        Waiter::new(self.shared.progress_of(group), wake)
    }
}

impl Waiter {
    fn new(progress: Arc<Progress>, wake: &Arc<Notify>) -> Waiter {
        let mut table = progress.waiters.table();
        table.last_number += 1;
        let number = table.last_number;
        table.inboxes.insert(number, Inbox { changed: Changed::default(), wake: Arc::clone(wake) });
        drop(table);
        Waiter { progress, number, subjects: BTreeSet::new() }
    }

    /// Waits for changes of a subject that was read as of the entry `seen`. If later entries have
    /// passed already, a new subject counts as changed.
    pub fn add(&mut self, subject: Subject, seen: LogIndex) {
        if !self.subjects.insert(subject) {
            return;
        }
        let mut table = self.progress.waiters.table();
        table.awaited.insert((subject, self.number));
        if table.told > seen {
            table.inboxes.get_mut(&self.number).expect("it leaves when dropped").tell(subject);
        }
    }

    pub fn remove(&mut self, subject: Subject) {
        if self.subjects.remove(&subject) {
            let mut table = self.progress.waiters.table();
            table.awaited.remove(&(subject, self.number));
            let inbox = table.inboxes.get_mut(&self.number).expect("it leaves when dropped");
            if let Changed::Subjects(changed) = &mut inbox.changed {
                changed.remove(&subject);
            }
        }
    }

    /// What has changed since the last call. Only a state that is opened afterwards shows it all.
    #[must_use]
    pub fn take(&self) -> Changed {
        let mut table = self.progress.waiters.table();
        let inbox = table.inboxes.get_mut(&self.number).expect("it leaves when dropped");
        std::mem::take(&mut inbox.changed)
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // One by one, so that the applier never waits for long.
        for subject in &self.subjects {
            self.progress.waiters.table().awaited.remove(&(*subject, self.number));
        }
        self.progress.waiters.table().inboxes.remove(&self.number);
    }
}

impl Waiters {
    /// The group's state is now that of the entry `applied`.
    pub(crate) fn on_applied(&self, applied: LogIndex, changes: &Changes) {
        let mut table = self.table();
        let told = std::mem::replace(&mut table.told, applied);
        if told != applied {
            table.tell(changes.after(told));
        }
    }

    pub(crate) fn wake_all(&self) {
        self.table().tell(None);
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// `None` stands for everything.
    fn tell(&mut self, subjects: Option<&[Subject]>) {
        match subjects {
            None => self.inboxes.values_mut().for_each(|inbox| {
                inbox.changed = Changed::Everything;
                inbox.wake.notify_one();
            }),
            Some(_) if self.awaited.is_empty() => {}
            Some(subjects) => {
                let waiting = |one: &Subject| self.awaited.range((*one, 0)..=(*one, u64::MAX));
                for (subject, number) in subjects.iter().flat_map(waiting) {
                    self.inboxes.get_mut(number).expect("its subjects leave first").tell(*subject);
                }
            }
        }
    }
}

impl Inbox {
    fn tell(&mut self, subject: Subject) {
        if let Changed::Subjects(changed) = &mut self.changed
            && changed.insert(subject)
        {
            self.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;

    fn is_woken(wake: &Notify) -> bool {
        pin!(wake.notified()).enable()
    }

    fn only(id: u64) -> Changed {
        Changed::Subjects([Subject(id)].into())
    }

    #[test]
    fn a_batch_wakes_the_waiters_of_its_subjects_and_a_gap_wakes_all() {
        let progress = Arc::<Progress>::default();
        let wakes: [Arc<Notify>; 2] = Default::default();
        let mut waiters = wakes.each_ref().map(|wake| Waiter::new(Arc::clone(&progress), wake));
        waiters[0].add(Subject(7), 0);
        waiters[1].add(Subject(8), 0);
        let mut first = Changes::default();
        [7, 9].into_iter().for_each(|id| first.add(Subject(id)));
        progress.waiters.on_applied(3, &first);
        assert_eq!(wakes.each_ref().map(|wake| is_woken(wake)), [true, false]);
        assert_eq!(waiters.each_ref().map(Waiter::take), [only(7), Changed::default()]);

        // The batch has passed between the read and the call.
        waiters[1].add(Subject(9), 2);
        waiters[1].add(Subject(10), 3);
        assert_eq!((is_woken(&wakes[1]), waiters[1].take()), (true, only(9)));

        progress.waiters.on_applied(20, &Changes::default());
        assert!(wakes.iter().all(|wake| is_woken(wake)));
        assert!(waiters.iter().all(|waiter| waiter.take() == Changed::Everything));
        drop(waiters);
        let table = progress.waiters.table();
        assert!(table.awaited.is_empty() && table.inboxes.is_empty());
    }
}
