//! Undeliverable records become dead letters once, and arrive once after a retry, while relays die
//! and groups do not answer.

use crate::world::{GROUPS, TOPICS, Workers, World};
use crate::{Chaos, addressed, tiny_rounds};
use outbox::limits::ENVELOPE_LEVEL;
use outbox::{Effect, Message};

/// A record's value has its number behind this.
const MARKER: &[u8] = b"!number!";
const RECORDS: u8 = 60;
/// The topic that stays, and the one that is deleted while records are on their way.
const KEPT: u128 = TOPICS[0];
const DELETED: u128 = TOPICS[1];

/// A record of a drawn size, for one of three partitions.
fn record(chaos: &mut Chaos, number: u8, topic: u128) -> Message {
    let padding = if chaos.random.one_in(4) { chaos.random.below(500) } else { 0 };
    let value = Some([MARKER, &[number], &vec![0; padding as usize]].concat().into());
    let effect = Effect::Send { topic, key: None, value, timestamp_ms: 9 };
    Message { effect, ..addressed(number, u32::from(number % 3), 0) }
}

fn numbers_in(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.windows(MARKER.len() + 1).filter_map(|window| Some(window.strip_prefix(MARKER)?[0]))
}

fn number_of(message: &Message) -> u8 {
    let Effect::Send { value: Some(value), .. } = &message.effect else { panic!("it is a record") };
    numbers_in(value).next().expect("it has a number")
}

/// The numbers of a topic's records, sorted.
fn delivered(world: &World, topic: u128) -> Vec<u8> {
    let batches = world.batches(topic).concat();
    let mut numbers = Vec::from_iter(batches.iter().flat_map(|batch| numbers_in(batch)));
    numbers.sort_unstable();
    numbers
}

fn disturb(chaos: &mut Chaos) {
    for _ in 0..chaos.random.below(16) {
        let (which, choice) = (chaos.random.below(2) as usize, 4 + chaos.random.below(16));
        chaos.act(which, choice);
    }
}

/// A new relay empties the outbox. The old ones go on afterwards.
fn settle(chaos: &mut Chaos) {
    chaos.world.silent.clear();
    chaos.world.finish(&mut Workers::new());
    for shipment in &chaos.late {
        chaos.world.append(shipment, |_| true);
    }
    (0..4).for_each(|_| disturb(chaos));
    assert_eq!((chaos.world.waiting(), chaos.world.dropped), (0, 0));
}

fn run(seed: u64) {
    let mut chaos = Chaos::new(seed, ENVELOPE_LEVEL);
    chaos.world.partitions = 2;
    let (deleted_at, mut deliverable) = (chaos.random.below(RECORDS.into()) as u8, Vec::new());
    for number in 0..RECORDS {
        let topic = if chaos.random.one_in(2) { KEPT } else { DELETED };
        let message = record(&mut chaos, number, topic);
        chaos.world.commit_message(&message);
        deliverable.extend((topic == KEPT && number % 3 < 2).then_some(number));
        chaos.world.deleted.extend((number == deleted_at).then_some(DELETED));
        disturb(&mut chaos);
    }
    settle(&mut chaos);
    assert_eq!(delivered(&chaos.world, KEPT), deliverable, "seed {seed}");
    let (letters, gone) = (chaos.world.dead_letters(), delivered(&chaos.world, DELETED));
    let dead = Vec::from_iter(letters.iter().map(|letter| number_of(&letter.message)));
    for number in 0..RECORDS {
        let count = dead.iter().filter(|one| **one == number).count();
        // A batch that had no answer when its topic was deleted may have arrived.
        let expected = match (deliverable.contains(&number), gone.contains(&number)) {
            (true, _) => 0..=0,
            (false, true) => 0..=1,
            (false, false) => 1..=1,
        };
        assert!(expected.contains(&count), "seed {seed}: {count} dead letters of {number}");
    }

    // The topic gets its third partition, and takes the records of the deleted one too.
    chaos.world.partitions = GROUPS.len();
    for letter in letters {
        let message = record(&mut chaos, number_of(&letter.message), KEPT);
        chaos.world.retry(letter.id, &message);
        disturb(&mut chaos);
    }
    settle(&mut chaos);
    let mut expected = [deliverable, dead].concat();
    expected.sort_unstable();
    assert_eq!(delivered(&chaos.world, KEPT), expected, "seed {seed}");
    assert_eq!(chaos.world.dead_letters(), [], "seed {seed}");
}

#[test]
#[ignore = "slow"]
fn an_undeliverable_record_is_set_aside_once_and_arrives_once_after_a_retry() {
    for seed in 0..40 {
        let _shrunk = (seed % 2 == 1).then(|| tiny_rounds(seed));
        run(seed);
    }
}
