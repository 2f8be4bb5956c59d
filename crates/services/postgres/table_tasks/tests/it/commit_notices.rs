//! Unlocks that travel with a commit, and read indexes that come with locks.

use crate::client::{Client, addition};
use crate::cluster::Cluster;
use crate::locks::{is_held, lock, members_of};
use bytes::Bytes;
use sql_transactions::{RowSnapshot, WaitPolicy};
use table_tasks::{Ending, LastWaitReason, LockEnding};

const HOLDER: u64 = 1;

/// A session of member 1 holds the first two rows. Member 2 uses their table too.
fn holding() -> (Cluster, Vec<Client>, Vec<Bytes>) {
    let (mut cluster, clients, rows) = members_of(Cluster::of_level(3, 7));
    lock(&mut cluster, &clients[2], (9, WaitPolicy::Refuses), &rows[2..]);
    lock(&mut cluster, &clients[1], (HOLDER, WaitPolicy::Refuses), &rows[..2]);
    (cluster, clients, rows)
}

/// The holder adds to the first row, and depends on the last one, which `meanwhile` may change.
fn commit(
    cluster: &mut Cluster,
    holder: &Client,
    rows: &[Bytes],
    meanwhile: impl FnOnce(&mut Cluster),
) -> Ending {
    let (Client { host, tables }, both) = (holder, [rows[0].clone(), rows[2].clone()]);
    let numbers = cluster.run(holder.read(&both));
    let mut commit = addition(&both, &numbers);
    commit.writes.truncate(1);
    meanwhile(cluster);
    let notice = tables.announcement(&**host, HOLDER, &commit, numbers.0).expect("it has locks");
    let sending = async {
        // The notice is answered first, as on a network.
        host.pause(crate::cluster::SECOND / 100).await;
        holder.commit(commit).await
    };
    let ending = cluster.run(tables.announcing(&**host, &notice, sending));
    // From here on, the leader hears nothing of this member.
    cluster.cut_off(1, true);
    if matches!(ending, Ending::Committed(_)) {
        tables.note_committed(&**host, notice);
    }
    ending
}

#[test]
fn locks_are_free_with_their_commit_and_the_session_does_not_wait() {
    let (mut cluster, clients, rows) = holding();
    assert!(matches!(commit(&mut cluster, &clients[1], &rows, |_| {}), Ending::Committed(_)));
    clients[1].tables.unlock(HOLDER, &rows);
    assert!(!clients[1].tables.is_freeing(HOLDER));
    assert_eq!(lock(&mut cluster, &clients[2], (2, WaitPolicy::Refuses), &rows[..2]).0, rows[..2]);
}

#[test]
fn a_refused_commit_keeps_its_locks() {
    let (mut cluster, clients, rows) = holding();
    let overtake = |cluster: &mut Cluster| _ = cluster.run(clients[2].add(&rows[2..]));
    assert_eq!(commit(&mut cluster, &clients[1], &rows, overtake), Ending::Conflict);
    assert!(is_held(&lock(&mut cluster, &clients[2], (2, WaitPolicy::Refuses), &rows[1..2]).1));
    clients[1].tables.unlock(HOLDER, &rows);
    assert!(clients[1].tables.is_freeing(HOLDER));
}

#[test]
fn a_snapshot_from_the_index_of_a_grant_has_all_that_was_committed_before() {
    let (mut cluster, clients, rows) = holding();
    let Client { host, tables } = &clients[2];
    let committed = cluster.run(clients[0].add(&rows[..1]));
    let wish = table_tasks::LockWish {
        session: 9,
        wait_policy: WaitPolicy::Refuses,
        enough: 1,
        seen: committed,
        waits: Vec::new(),
        locks: crate::locks::exclusive(&rows[2..]),
    };
    let ending = cluster.run(tables.lock(host, &wish));
    let LockEnding::Given { index: Some(index), .. } = ending else { panic!("{ending:?}") };
    cluster.silence(crate::cluster::FIRST);
    let snapshot = cluster.run(tables.read_from(host, (None, index), &LastWaitReason::default()));
    assert_eq!(snapshot.map(|snapshot| snapshot.timestamp()), Some(committed));
}

#[test]
fn below_level_7_members_send_neither() {
    let (mut cluster, clients, rows) = members_of(Cluster::of_level(3, 6));
    let (_, ending) = lock(&mut cluster, &clients[1], (HOLDER, WaitPolicy::Refuses), &rows);
    assert!(matches!(ending, LockEnding::Given { index: None, .. }), "{ending:?}");
    let (Client { host, tables }, numbers) = (&clients[1], cluster.run(clients[1].read(&rows)));
    assert!(tables.announcement(&**host, HOLDER, &addition(&rows, &numbers), numbers.0).is_none());
}
