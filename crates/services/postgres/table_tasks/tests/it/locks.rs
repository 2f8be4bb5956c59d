//! Locks that all members know.

use crate::client::{Client, row};
use crate::cluster::{Cluster, SECOND};
use bytes::Bytes;
use rows::Timestamp;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use table_tasks::{LockEnding, LockOwners, LockWish};
use transactions::{Patience, RowView, guard_key};

const STORAGE: u32 = 20;
/// No row has this key.
const ADVISORY: Bytes = Bytes::from_static(&[0, 0, 0, 0, 1]);

#[derive(Default)]
struct Ended(Mutex<BTreeSet<u64>>);

impl LockOwners for Ended {
    fn wake(&self, _: u64) {}

    fn end(&self, session: u64) {
        self.0.lock().expect("no test panics").insert(session);
    }
}

/// Three members at work, and rows that all of them have read.
fn members() -> (Cluster, Vec<Client>, Vec<Bytes>) {
    let mut cluster = Cluster::new(3);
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

fn lock(
    cluster: &mut Cluster,
    client: &Client,
    (session, patience): (u64, Patience),
    keys: &[Bytes],
) -> (Vec<Bytes>, LockEnding) {
    let seen = cluster.run(client.view()).0.timestamp();
    let (enough, waits) = (1, Vec::new());
    let keys = keys.to_vec();
    let wish = LockWish { session, is_exclusive: true, patience, enough, seen, waits, keys };
    let ending = cluster.run(client.tables.lock(&*client.host, &wish));
    let LockEnding::Given { taken, .. } = &ending else { panic!("there are locks: {ending:?}") };
    (taken.iter().map(|(key, _)| key.clone()).collect(), ending)
}

fn is_held(ending: &LockEnding) -> bool {
    matches!(ending, LockEnding::Given { held: Some(_), .. })
}

#[test]
fn sessions_of_all_members_skip_the_rows_that_others_have() {
    let (mut cluster, clients, rows) = members();
    for (member, client) in clients.iter().enumerate() {
        let session = member as u64 + 1;
        let (taken, _) = lock(&mut cluster, client, (session, Patience::Skips), &rows);
        assert_eq!(taken, rows[member..=member]);
    }
    let (taken, _) = lock(&mut cluster, &clients[0], (9, Patience::Skips), &rows);
    assert!(taken.is_empty());
    clients[1].tables.unlock(2, &rows);
    cluster.pass(SECOND / 10);
    let (taken, _) = lock(&mut cluster, &clients[0], (9, Patience::Skips), &rows);
    assert_eq!(taken, rows[1..2]);
}

#[test]
fn a_row_that_was_changed_since_it_was_read_is_skipped() {
    let (mut cluster, clients, rows) = members();
    let seen = cluster.run(clients[1].view()).0.timestamp();
    cluster.run(clients[2].add(&rows[..2]));
    let wish = LockWish {
        session: 1,
        is_exclusive: true,
        patience: Patience::Skips,
        enough: 1,
        seen,
        waits: Vec::new(),
        keys: rows.clone(),
    };
    let ending = cluster.run(clients[1].tables.lock(&*clients[1].host, &wish));
    let LockEnding::Given { taken, examined, .. } = ending else { panic!("{ending:?}") };
    assert_eq!((taken.len(), &taken[0].0, examined), (1, &rows[2], 3));
    // The others are free, and a session that waits learns that they have changed.
    let wish = LockWish { session: 2, patience: Patience::Waits, keys: rows[..2].to_vec(), ..wish };
    let ending = cluster.run(clients[1].tables.lock(&*clients[1].host, &wish));
    let LockEnding::Given { taken, held: None, .. } = ending else { panic!("{ending:?}") };
    assert!(taken.iter().all(|(_, changed)| *changed > seen), "{taken:?}");
}

#[test]
fn a_new_leader_learns_which_locks_there_are() {
    let (mut cluster, clients, rows) = members();
    lock(&mut cluster, &clients[2], (1, Patience::Refuses), &rows[..1]);
    lock(&mut cluster, &clients[2], (2, Patience::Refuses), &[ADVISORY]);
    cluster.hand_over(1);
    let (_, ending) = lock(&mut cluster, &clients[0], (3, Patience::Refuses), &rows[..1]);
    assert!(is_held(&ending));
    let (_, ending) = lock(&mut cluster, &clients[0], (3, Patience::Refuses), &[ADVISORY]);
    assert!(is_held(&ending));
    clients[2].tables.end_locks(1);
    cluster.pass(SECOND / 10);
    let (taken, _) = lock(&mut cluster, &clients[0], (3, Patience::Refuses), &rows[..1]);
    assert_eq!(taken, rows[..1]);
}

#[test]
fn a_silent_member_loses_its_locks_once_its_guard_has_changed() {
    let (mut cluster, clients, _) = members();
    let ended = Arc::new(Ended::default());
    clients[2].tables.set_lock_owners(Arc::clone(&ended) as Arc<dyn LockOwners>);
    lock(&mut cluster, &clients[2], (1, Patience::Refuses), &[ADVISORY]);
    let (view, _) = cluster.run(clients[2].view());
    assert_eq!(view.get(&guard_key(clients[2].host.member())), Ok(None));
    cluster.cut_off(2, true);
    cluster.pass(3 * SECOND);
    let (_, ending) = lock(&mut cluster, &clients[0], (2, Patience::Refuses), &[ADVISORY]);
    assert!(is_held(&ending), "it may be back soon");
    cluster.pass(10 * SECOND);
    let (taken, _) = lock(&mut cluster, &clients[0], (2, Patience::Refuses), &[ADVISORY]);
    assert_eq!(taken, [ADVISORY]);
    let (view, _) = cluster.run(clients[2].view());
    assert!(view.get(&guard_key(clients[2].host.member())).expect("it is readable").is_some());
    assert!(view.timestamp() > Timestamp::default());

    cluster.cut_off(2, false);
    let (_, ending) = lock(&mut cluster, &clients[2], (1, Patience::Refuses), &[ADVISORY]);
    assert!(is_held(&ending));
    assert_eq!(*ended.0.lock().expect("no test panics"), BTreeSet::from([1]));
}
