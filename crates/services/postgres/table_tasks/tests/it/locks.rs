//! Locks that all members know.

use crate::client::{Client, row};
use crate::cluster::{Cluster, SECOND};
use bytes::Bytes;
use clocks::Term;
use sql_rows::Timestamp;
use sql_transactions::LockSite;
use sql_transactions::{
    Grant, LockMode, Recall, RowSnapshot, SessionLock, WaitPolicy, WantedLock, guard_key,
};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use table_tasks::{LockEnding, LockOwners, LockWish};

const STORAGE: u32 = 20;
/// No row has this key.
const ADVISORY: Bytes = Bytes::from_static(&[0, 0, 0, 0, 1]);

/// The sessions that were ended, and the locks that the member has given by itself.
#[derive(Default)]
struct Ended(Mutex<BTreeSet<u64>>, Mutex<Vec<SessionLock>>);

impl LockOwners for Ended {
    fn wake(&self, _: u64) {}

    fn end(&self, session: u64) {
        self.0.lock().expect("no test panics").insert(session);
    }

    fn accept(&self, _: (LockSite, Term), _: &Grant, _: Timestamp) {}

    fn hand_over(&self, _: (LockSite, Term), _: &Recall, note: &mut dyn FnMut(Vec<SessionLock>)) {
        note(self.1.lock().expect("no test panics").clone());
    }

    fn has_open_change(&self, row: &Bytes) -> bool {
        self.1.lock().expect("no test panics").iter().any(|lock| lock.key == row)
    }
}

/// Three members at work, and rows that all of them have read.
fn members() -> (Cluster, Vec<Client>, Vec<Bytes>) {
    members_of(Cluster::new(3))
}

/// The same at the feature level of delegations.
fn delegates() -> (Cluster, Vec<Client>, Vec<Bytes>) {
    members_of(Cluster::of_level(3, 6))
}

pub(crate) fn members_of(mut cluster: Cluster) -> (Cluster, Vec<Client>, Vec<Bytes>) {
    let clients: Vec<Client> = (0..3).map(|member| Client::of(&cluster, member)).collect();
    let rows: Vec<Bytes> = (1..=3).map(|number| row(STORAGE, number)).collect();
    for client in &clients {
        cluster.run(client.add(&rows));
    }
    for (member, client) in clients.iter().enumerate() {
        cluster.begin_member(client, member);
    }
    (cluster, clients, rows)
}

pub(crate) fn lock(
    cluster: &mut Cluster,
    client: &Client,
    (session, wait_policy): (u64, WaitPolicy),
    keys: &[Bytes],
) -> (Vec<Bytes>, LockEnding) {
    let seen = cluster.run(client.snapshot()).0.timestamp();
    let (enough, waits) = (1, Vec::new());
    let wish = LockWish { session, wait_policy, enough, seen, waits, locks: exclusive(keys) };
    let ending = cluster.run(client.tables.lock(&client.host, &wish));
    let LockEnding::Given { taken, .. } = &ending else { panic!("there are locks: {ending:?}") };
    (taken.iter().map(|(lock, _)| lock.key.clone()).collect(), ending)
}

pub(crate) fn exclusive(keys: &[Bytes]) -> Vec<WantedLock> {
    keys.iter().map(|key| WantedLock { key: key.clone(), mode: LockMode::Exclusive }).collect()
}

pub(crate) fn is_held(ending: &LockEnding) -> bool {
    matches!(ending, LockEnding::Given { held: Some(_), .. })
}

#[test]
fn sessions_of_all_members_skip_the_rows_that_others_have() {
    let (mut cluster, clients, rows) = members();
    for (member, client) in clients.iter().enumerate() {
        let session = member as u64 + 1;
        let (taken, _) = lock(&mut cluster, client, (session, WaitPolicy::Skips), &rows);
        assert_eq!(taken, rows[member..=member]);
    }
    let (taken, _) = lock(&mut cluster, &clients[0], (9, WaitPolicy::Skips), &rows);
    assert!(taken.is_empty());
    clients[1].tables.unlock(2, &rows);
    cluster.pass(SECOND / 10);
    let (taken, _) = lock(&mut cluster, &clients[0], (9, WaitPolicy::Skips), &rows);
    assert_eq!(taken, rows[1..2]);
}

#[test]
fn a_row_that_was_changed_since_it_was_read_is_skipped() {
    let (mut cluster, clients, rows) = members();
    let seen = cluster.run(clients[1].snapshot()).0.timestamp();
    cluster.run(clients[2].add(&rows[..2]));
    let wish = LockWish {
        session: 1,
        wait_policy: WaitPolicy::Skips,
        enough: 1,
        seen,
        waits: Vec::new(),
        locks: exclusive(&rows),
    };
    let ending = cluster.run(clients[1].tables.lock(&clients[1].host, &wish));
    let LockEnding::Given { taken, examined, .. } = ending else { panic!("{ending:?}") };
    assert_eq!((taken.len(), &taken[0].0.key, examined), (1, &rows[2], 3));
    // The others are free, and a session that waits learns that they have changed.
    let wish = LockWish {
        session: 2,
        wait_policy: WaitPolicy::Waits,
        locks: exclusive(&rows[..2]),
        ..wish
    };
    let ending = cluster.run(clients[1].tables.lock(&clients[1].host, &wish));
    let LockEnding::Given { taken, held: None, .. } = ending else { panic!("{ending:?}") };
    assert!(taken.iter().all(|(_, changed)| *changed > seen), "{taken:?}");
}

#[test]
fn a_new_leader_learns_which_locks_there_are() {
    let (mut cluster, clients, rows) = members();
    lock(&mut cluster, &clients[2], (1, WaitPolicy::Refuses), &rows[..1]);
    lock(&mut cluster, &clients[2], (2, WaitPolicy::Refuses), &[ADVISORY]);
    cluster.hand_over(1);
    let (_, ending) = lock(&mut cluster, &clients[0], (3, WaitPolicy::Refuses), &rows[..1]);
    assert!(is_held(&ending));
    let (_, ending) = lock(&mut cluster, &clients[0], (3, WaitPolicy::Refuses), &[ADVISORY]);
    assert!(is_held(&ending));
    clients[2].tables.end_locks(1);
    cluster.pass(SECOND / 10);
    let (taken, _) = lock(&mut cluster, &clients[0], (3, WaitPolicy::Refuses), &rows[..1]);
    assert_eq!(taken, rows[..1]);
}

#[test]
fn a_silent_member_loses_its_locks_once_its_guard_has_changed() {
    let (mut cluster, clients, _) = members();
    let ended = Arc::new(Ended::default());
    clients[2].tables.set_lock_owners(Arc::clone(&ended) as Arc<dyn LockOwners>);
    lock(&mut cluster, &clients[2], (1, WaitPolicy::Refuses), &[ADVISORY]);
    let (snapshot, _) = cluster.run(clients[2].snapshot());
    assert_eq!(snapshot.get(&guard_key(clients[2].host.member())), Ok(None));
    cluster.cut_off(2, true);
    cluster.pass(3 * SECOND);
    let (_, ending) = lock(&mut cluster, &clients[0], (2, WaitPolicy::Refuses), &[ADVISORY]);
    assert!(is_held(&ending), "it may be back soon");
    cluster.pass(10 * SECOND);
    let (taken, _) = lock(&mut cluster, &clients[0], (2, WaitPolicy::Refuses), &[ADVISORY]);
    assert_eq!(taken, [ADVISORY]);
    let (snapshot, _) = cluster.run(clients[2].snapshot());
    assert!(snapshot.get(&guard_key(clients[2].host.member())).expect("it is readable").is_some());
    assert!(snapshot.timestamp() > Timestamp::default());

    cluster.cut_off(2, false);
    let (_, ending) = lock(&mut cluster, &clients[2], (1, WaitPolicy::Refuses), &[ADVISORY]);
    assert!(is_held(&ending));
    assert_eq!(*ended.0.lock().expect("no test panics"), BTreeSet::from([1]));
}

/// Member 2 is the only user of the rows, and has given the second one to its session 7.
fn delegate(cluster: &mut Cluster, client: &Client, rows: &[Bytes]) {
    let owners = Arc::new(Ended::default());
    client.tables.set_lock_owners(Arc::clone(&owners) as Arc<dyn LockOwners>);
    lock(cluster, client, (1, WaitPolicy::Waits), &rows[..1]);
    client.tables.end_locks(1);
    let given =
        SessionLock { session: 7, key: rows[1].clone(), is_exclusive: true, is_granted: true };
    owners.1.lock().expect("no test panics").push(given);
}

#[test]
fn a_delegate_hands_its_locks_over_to_the_leader_or_to_a_new_one() {
    for changes_leader in [false, true] {
        let (mut cluster, clients, rows) = delegates();
        delegate(&mut cluster, &clients[2], &rows);
        if changes_leader {
            cluster.hand_over(1);
        }
        cluster.pass(10 * SECOND);
        assert!(is_held(&lock(&mut cluster, &clients[0], (2, WaitPolicy::Waits), &rows[1..2]).1));
        clients[2].tables.unlock(7, &rows[1..2]);
        cluster.pass(SECOND / 10);
        assert_eq!(
            lock(&mut cluster, &clients[0], (2, WaitPolicy::Waits), &rows[1..2]).0,
            rows[1..2]
        );
    }
}

#[test]
fn a_silent_delegate_is_given_up_and_hands_over_once_it_is_back() {
    let (mut cluster, clients, rows) = delegates();
    delegate(&mut cluster, &clients[2], &rows);
    cluster.cut_off(2, true);
    assert_eq!(lock(&mut cluster, &clients[0], (2, WaitPolicy::Waits), &rows[2..]).0, rows[2..]);
    cluster.cut_off(2, false);
    cluster.pass(3 * SECOND);
    assert!(is_held(&lock(&mut cluster, &clients[0], (2, WaitPolicy::Waits), &rows[1..2]).1));
}
