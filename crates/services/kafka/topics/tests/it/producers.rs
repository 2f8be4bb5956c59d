//! Idempotent producers: a repeated batch is appended once, and a missing batch is noticed.

use crate::support::{Group, PLAIN, Records, TERM};
use topics::{Command, Outcome, Producer, Refounding, Refusal};

fn batch(epoch: i16, sequence: i32, records: u32) -> Records {
    Records { producer: (9, epoch), sequence, records, ..PLAIN }
}

#[test]
fn a_batch_that_comes_again_keeps_its_offset() {
    let mut group = Group::new();
    for at in 0..6 {
        assert_eq!(group.append(1, batch(0, 2 * at, 2)), Ok(2 * at as u64));
    }
    for mut group in [group.copied(), group.restarted()] {
        assert_eq!(group.append(1, batch(0, 2, 2)), Ok(2), "the oldest that is remembered");
        assert_eq!(group.append(1, batch(0, 0, 2)), Err(Refusal::OutOfOrderSequence));
        assert_eq!(group.append(1, batch(0, 14, 1)), Err(Refusal::OutOfOrderSequence));
        assert_eq!(group.append(1, batch(0, 12, 1)), Ok(12));
        assert_eq!(group.append(2, batch(0, 0, 1)), Ok(0), "each partition for itself");
    }
}

#[test]
fn a_newer_instance_fences_the_older() {
    let mut group = Group::new();
    group.append(1, batch(0, 0, 1)).expect("appended");
    assert_eq!(group.append(1, batch(1, 1, 1)), Err(Refusal::OutOfOrderSequence));
    assert_eq!(group.append(1, batch(1, 0, 1)), Ok(1));
    assert_eq!(group.append(1, batch(0, 1, 1)), Err(Refusal::ProducerFenced));
}

/// Its first batch was refused for overload, and the next ones were under way already.
#[test]
fn a_new_producer_begins_with_its_first_batch() {
    let mut group = Group::new();
    assert_eq!(group.append(1, batch(0, 2, 2)), Err(Refusal::OutOfOrderSequence));
    assert_eq!(group.append(1, batch(0, 0, 2)), Ok(0));
    assert_eq!(group.append(1, batch(0, 2, 2)), Ok(2));
    let transactional = Records { is_transactional: true, ..batch(1, 2, 2) };
    let (producer, term) = (Producer { id: 9, epoch: 1 }, TERM);
    group.enter(&Command::BeginTransaction { producer, term, partitions: vec![1] });
    assert_eq!(group.append(1, transactional), Err(Refusal::OutOfOrderSequence));
    assert_eq!(group.append(1, Records { sequence: 0, ..transactional }), Ok(4));
}

/// Its topic was deleted and created again: the producer counts on, and has no first batch.
#[test]
fn a_producer_that_is_admitted_begins_where_it_is() {
    let mut group = Group::new();
    let admit = |epoch, sequence| {
        let producer = Producer { id: 9, epoch };
        Command::Admit { partition: 1, producer, sequence }
    };
    group.enter(&admit(0, 20));
    for mut group in [group.copied(), group.restarted()] {
        let early = group.append(1, batch(0, 21, 1));
        assert_eq!(early, Err(Refusal::OutOfOrderSequence), "it was sent ahead");
        assert_eq!(group.append(1, batch(0, 20, 1)), Ok(0));
        group.enter(&admit(0, 25));
        assert_eq!(group.append(1, batch(0, 25, 1)), Err(Refusal::OutOfOrderSequence), "only once");
        assert_eq!(group.append(1, batch(0, 21, 1)), Ok(1));
    }
    // The coordinator has told the partition of its transaction before.
    let mut group = Group::new();
    let (producer, term) = (Producer { id: 9, epoch: 3 }, TERM);
    group.enter(&Command::BeginTransaction { producer, term, partitions: vec![1] });
    let transactional = Records { is_transactional: true, ..batch(3, 40, 1) };
    assert_eq!(group.append(1, transactional), Err(Refusal::OutOfOrderSequence));
    group.enter(&admit(2, 40));
    assert_eq!(group.append(1, transactional), Err(Refusal::OutOfOrderSequence), "an old instance");
    group.enter(&admit(3, 40));
    assert_eq!(group.append(1, transactional), Ok(0));
}

/// The partition was told of the producer too early: its first batches had been refused before, and
/// come late.
#[test]
fn an_admitted_producer_is_told_only_of_batches_that_are_there() {
    let admit = |sequence| {
        let producer = Producer { id: 9, epoch: 0 };
        Command::Admit { partition: 1, producer, sequence }
    };
    let mut group = Group::new();
    group.enter(&admit(1));
    for mut group in [group.copied(), group.restarted()] {
        assert_eq!(group.append(1, batch(0, 1, 1)), Ok(0));
        assert_eq!(group.append(1, batch(0, 0, 1)), Err(Refusal::OutOfOrderSequence));
        assert_eq!(group.append(1, batch(0, 1, 1)), Ok(0), "this one is known");
        assert_eq!(group.reader().partition(1).expect("memory does not fail").end, 1);
    }
    // The first one comes in time.
    assert_eq!(group.append(1, batch(0, 0, 1)), Ok(0));
    assert_eq!(group.append(1, batch(0, 1, 1)), Ok(1));
    let mut group = Group::new();
    group.enter(&admit(5));
    group.enter(&admit(6));
    assert_eq!(group.append(1, batch(0, 6, 1)), Err(Refusal::OutOfOrderSequence));
    assert_eq!(group.append(1, batch(0, 4, 1)), Err(Refusal::OutOfOrderSequence));
    assert_eq!(group.append(1, batch(0, 5, 1)), Ok(0));
}

#[test]
fn sequence_numbers_begin_again_behind_the_largest() {
    let mut group = Group::new();
    group.append(1, batch(0, 0, 1)).expect("appended");
    group.enter(&Command::ForgetProducers { since_ms: 5000 });
    assert_eq!(group.append(1, batch(0, i32::MAX, 2)), Ok(1), "it was forgotten, and goes on");
    assert_eq!(group.append(1, batch(0, 1, 1)), Ok(3));
}

#[test]
fn producers_that_write_nothing_are_forgotten() {
    let mut group = Group::new();
    group.append(1, batch(0, 0, 1)).expect("appended");
    group.enter(&Command::ForgetProducers { since_ms: 1000 });
    assert_eq!(group.append(1, batch(0, 5, 1)), Err(Refusal::OutOfOrderSequence));
    group.enter(&Command::ForgetProducers { since_ms: 1001 });
    for mut group in [group.restarted(), group] {
        assert_eq!(group.append(1, batch(0, 5, 1)), Ok(1));
    }
}

#[test]
fn no_producer_id_is_given_twice() {
    let mut group = Group::new();
    let next = |group: &mut Group| match group.enter(&Command::NewProducer) {
        Outcome::Producer(id) => id,
        other => panic!("an id is answered: {other:?}"),
    };
    let first = next(&mut group);
    assert_eq!(next(&mut group.restarted()), first + 1);
    assert_eq!(next(&mut group.copied()), first + 1);
}

#[test]
fn producers_of_a_dropped_partition_are_gone_before_they_are_cleaned_up() {
    let mut group = Group::new();
    group.append(1, batch(0, 0, 1)).expect("appended");
    group.append(2, batch(0, 0, 1)).expect("appended");
    group.enter(&Command::Drop(vec![1]));
    let mut others = [group.restarted(), group.copied()];
    group.clean();
    let forget = Command::ForgetProducers { since_ms: 5000 };
    group.enter(&forget);
    for other in &mut others {
        other.enter(&forget);
        assert_eq!(other.machine.chain_hash(), group.machine.chain_hash());
    }
}

#[test]
fn a_partition_remembers_so_many_producers() {
    let mut group = Group::new();
    for id in 0..=topics::limits::PRODUCERS_MAX as i64 {
        let first = Records { producer: (id, 0), sequence: 0, ..PLAIN };
        group.append(1, first).expect("appended");
    }
    let next = |id| Records { producer: (id, 0), sequence: 7, ..PLAIN };
    assert!(group.append(1, next(0)).is_ok(), "the first is a stranger again");
    assert_eq!(group.append(1, next(5)), Err(Refusal::OutOfOrderSequence));
}

/// Another partition may know them with epochs that the restored coordinator has not seen.
#[test]
fn a_new_cluster_knows_the_producers_of_the_old_one() {
    let mut group = Group::new();
    let next = |group: &mut Group| match group.enter(&Command::NewProducer) {
        Outcome::Producer(id) => id,
        other => panic!("not an id: {other:?}"),
    };
    let old = next(&mut group);
    assert_eq!(group.reader().is_inherited(old), Ok(false));
    group.refound();
    let new = next(&mut group);
    for group in [&group, &group.copied(), &group.restarted()] {
        assert_eq!(group.reader().is_inherited(old), Ok(true));
        assert_eq!(group.reader().is_inherited(new), Ok(false));
    }
}

/// The old cluster took more batches after the backup was made.
#[test]
fn producers_go_on_in_a_new_cluster_that_lacks_their_last_batches() {
    let mut group = Group::new();
    for at in 0..3 {
        group.append(1, batch(0, at, 1)).expect("appended");
    }
    group.refound_as(Refounding { cluster: 1, partitions: vec![1, 2] });
    for mut group in [group.copied(), group.restarted()] {
        assert_eq!(group.append(1, batch(0, 2, 1)), Ok(2), "it is known");
        assert_eq!(group.append(1, batch(0, 0, 2)), Err(Refusal::OutOfOrderSequence), "an old one");
        assert_eq!(group.append(1, batch(0, 7, 1)), Ok(3));
        assert_eq!(group.append(1, batch(0, 9, 1)), Err(Refusal::OutOfOrderSequence), "only once");
        assert_eq!(group.append(1, batch(0, 8, 1)), Ok(4));
        for partition in [1, 2] {
            let unknown = Records { producer: (10, 0), ..batch(0, 7, 1) };
            assert!(group.append(partition, unknown).is_ok(), "it began after the backup");
        }
    }
    assert_eq!(group.append(1, batch(1, 7, 1)), Ok(3), "it has had another epoch");
}

/// Its first batch could get lost on the way, and would be refused once its second one was taken.
#[test]
fn a_producer_that_begins_in_a_new_cluster_begins_with_its_first_batch() {
    let mut group = Group::new();
    group.refound_as(Refounding { cluster: 1, partitions: vec![1] });
    let Outcome::Producer(id) = group.enter(&Command::NewProducer) else { panic!("not an id") };
    let of = |sequence| Records { producer: (id, 0), ..batch(0, sequence, 1) };
    for mut group in [group.copied(), group.restarted()] {
        assert_eq!(group.append(1, of(1)), Err(Refusal::OutOfOrderSequence));
        assert_eq!((group.append(1, of(0)), group.append(1, of(1))), (Ok(0), Ok(1)));
    }
}

/// Clients of one may go on in the other.
#[test]
fn clusters_from_the_same_backup_assign_different_producer_ids() {
    let first_id = |cluster| {
        let mut group = Group::new();
        group.refound_as(Refounding { cluster, partitions: Vec::new() });
        match group.enter(&Command::NewProducer) {
            Outcome::Producer(id) => id,
            other => panic!("not an id: {other:?}"),
        }
    };
    assert!(first_id(5_000_000).abs_diff(first_id(7_000_000)) > 1_000_000);
}
