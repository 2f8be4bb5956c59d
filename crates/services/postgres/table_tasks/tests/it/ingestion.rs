//! Large transactions that fill new storages, and members that stop in the middle of them.

use crate::client::{Client, row, storage};
use crate::cluster::{Cluster, FIRST, SECOND, STORAGES, three_groups};
use crate::stages::{commit, ingestion_of, stages, tiny};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{Command, StageCommand};
use table_tasks::{Attempts, Ending};

/// The first lies in the first group, and the second in the last one.
const NEW: [u32; 2] = [25, 45];

/// Three groups, and the rows of a transaction: some in each new storage, and one in an old one.
fn cluster() -> (Cluster, Vec<Bytes>) {
    let (mut cluster, _) = three_groups();
    cluster.run(Client::of(&cluster, 0).move_to(FIRST.0 + 2, &NEW[1..]));
    cluster.begin_stamps();
    let rows = NEW.into_iter().flat_map(|storage| (0..3).map(move |number| row(storage, number)));
    (cluster, std::iter::once(row(STORAGES[0], 9)).chain(rows).collect())
}

/// The rows that the groups store for the new storages, whether readers find them or not.
fn stored(cluster: &mut Cluster) -> usize {
    let of_storage = |(new, group)| {
        cluster.reader(GroupId(FIRST.0 + group)).row_sizes(&storage(new), 9_999).unwrap().len()
    };
    NEW.into_iter().zip([0, 2]).map(of_storage).sum()
}

/// How many entries have staged keys, and how many have ingested rows.
fn entries(cluster: &Cluster) -> [usize; 2] {
    let written = cluster.written();
    let count = |is_one: fn(&Command) -> bool| written.iter().filter(|it| is_one(&it.1)).count();
    [
        count(|command| matches!(command, Command::Stage(StageCommand::Add(_)))),
        count(|command| matches!(command, Command::Stage(StageCommand::Ingest(_)))),
    ]
}

#[test]
fn new_storages_are_there_whole_or_not_at_all_wherever_their_member_stops() {
    let _tiny = tiny();
    for events in 0.. {
        let (mut cluster, rows) = cluster();
        let (client, other) = (Client::of(&cluster, 1), Client::of(&cluster, 2));
        let staging = cluster.run(ingestion_of(&client, &rows, &NEW));
        cluster.lose_orphans(events % 2 == 0);
        let mut ending = None;
        let is_over =
            cluster.run_for(events, async { ending = Some(commit(&client, staging).await) });
        cluster.kill_all();
        cluster.answer_calls(&Client::of(&cluster, 0), 0);
        let (_, seen) = cluster.run(other.read(&rows));
        assert!(seen == [1; 7] || seen == [0; 7] && ending.is_none(), "{events}: {seen:?}");
        cluster.begin_member(&Client::of(&cluster, 0), 0);
        cluster.pass(20 * SECOND);
        let left = (stages(&mut cluster), stored(&mut cluster));
        assert_eq!(left, (0, 6 * seen[0] as usize), "{events}: the leader ends what is left");
        if is_over.is_some() {
            assert!(matches!(ending, Some(Ending::Committed(_))) && events > 20, "{ending:?}");
            return assert_eq!(entries(&cluster), [1, 4]);
        }
    }
}

/// A session gives the numbers of an aborted transaction's storages to its next one.
#[test]
fn a_storage_is_ingested_again_once_the_rows_of_an_abort_are_deleted() {
    let (_tiny, (mut cluster, rows)) = (tiny(), cluster());
    let client = Client::of(&cluster, 1);
    let mut aborted = cluster.run(ingestion_of(&client, &rows, &NEW));
    assert!(
        cluster.run(client.tables.stage(&client.host, &Attempts::new(1), &mut aborted)).is_ok()
    );
    let staging = cluster.run(ingestion_of(&client, &rows[2..5], &NEW));
    drop(aborted);
    assert!(matches!(cluster.run(commit(&client, staging)), Ending::Committed(_)));
    assert_eq!(cluster.run(client.read(&rows)).1, [0, 0, 1, 1, 1, 0, 0]);
    let [staged, ingested] = entries(&cluster);
    assert!(staged == 1 && ingested < 12, "it waits, and does not ask again and again: {ingested}");
}

#[test]
fn a_storage_that_has_rows_is_staged_after_all() {
    let (_tiny, (mut cluster, rows)) = (tiny(), cluster());
    let client = Client::of(&cluster, 1);
    cluster.run(client.add(&rows[6..]));
    let staging = cluster.run(ingestion_of(&client, &rows, &NEW));
    assert!(matches!(cluster.run(commit(&client, staging)), Ending::Committed(_)));
    assert_eq!(cluster.run(client.read(&rows)).1, [1, 1, 1, 1, 1, 1, 2]);
    assert!(entries(&cluster)[0] > 4, "all rows were staged");
}
