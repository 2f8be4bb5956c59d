//! Views of a remote copy, against a member that answers from memory.

use super::*;
use crate::{ReadAnswer, ReadRequest, answer_read, decode_frame};
use bytes::BytesMut;
use clocks::{LogPosition, Term};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use store::{Content, MemEngine, StateMachine, StoreLimits, ToApply};

const GROUP: GroupId = GroupId(16);
const LAYOUT: Layout = Layout { group: GROUP, generation: 1 };
const SPACE: u8 = 200;
/// It is asked first, and never answers.
const LOST: NodeId = NodeId(1);

struct Member {
    engine: Arc<dyn Engine>,
    takes_batches: bool,
    views: Mutex<BTreeMap<u64, StateView>>,
    numbers: AtomicU64,
    /// Waits for requests that were sent after the last one.
    rounds: Arc<AtomicU64>,
}

impl Holders for Member {
    fn members(&self) -> Vec<NodeId> {
        vec![LOST, NodeId(2)]
    }

    fn least_index(&self) -> LogIndex {
        0
    }

    fn take_batches(&self) -> bool {
        self.takes_batches
    }

    fn new_view(&self) -> u64 {
        self.numbers.fetch_add(1, Relaxed)
    }

    fn send(&self, member: NodeId, view: u64, read: Read) -> Awaited {
        assert!(self.takes_batches || !matches!(read, Read::Batch { .. }), "an old member closes");
        if member == LOST {
            return Box::new(|| cannot("is gone"));
        }
        let mut wire = BytesMut::new();
        ReadRequest { id: 0, snapshot: view, read }.encode(&mut wire);
        let read = ReadRequest::decode(decode_frame(&mut wire).unwrap().unwrap()).unwrap().read;
        let mut views = lock(&self.views);
        if read.opens().is_some() {
            views.insert(view, StateView::open(&self.engine, GROUP).unwrap());
        }
        ReadAnswer { id: 0, found: answer_read(&views[&view], read).unwrap() }.encode(&mut wire);
        let found = ReadAnswer::decode(decode_frame(&mut wire).unwrap().unwrap()).unwrap().found;
        let (rounds, round) = (Arc::clone(&self.rounds), self.rounds.load(Relaxed) + 1);
        Box::new(move || {
            rounds.fetch_max(round, Relaxed);
            Ok(found)
        })
    }

    fn close(&self, _: NodeId, view: u64) {
        lock(&self.views).remove(&view);
    }
}

fn key(number: u16) -> Bytes {
    LAYOUT.key(SPACE, &number.to_be_bytes())
}

fn name(number: u16) -> Bytes {
    key(number).slice(NAME..)
}

/// Every third number below 3,000 has a record of this size.
fn member(takes_batches: bool, value_bytes: usize) -> (Arc<Member>, RemoteCopy) {
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let machine =
        StateMachine::open(Arc::clone(&engine), GROUP, cluster::kind(), StoreLimits::default());
    let entry = ToApply { position: LogPosition::new(Term(1), 1), content: Content::Barrier };
    machine.unwrap().apply(vec![entry]).unwrap();
    let mut batch = WriteBatch::default();
    for number in (0..3_000).step_by(3) {
        batch.put(key(number), vec![number as u8; value_bytes].into());
    }
    engine.write(batch).unwrap();
    let (views, numbers, rounds) = Default::default();
    let member = Arc::new(Member { engine, takes_batches, views, numbers, rounds });
    (Arc::clone(&member), RemoteCopy::new(GROUP, member))
}

#[test]
fn announced_records_take_few_round_trips() {
    // An answer ends after a megabyte. Older members open a view by itself.
    for (takes_batches, value_bytes, rounds) in [(true, 9, 1), (true, 3_000, 3), (false, 9, 2)] {
        let (member, copy) = member(takes_batches, value_bytes);
        let numbers = || (0..1_000).map(|number| number * 7 % 1_000 * 3);
        let (own, view) = (member.engine.snapshot(), copy.snapshot());
        view.prefetch(GROUP, 0, numbers().map(|number| Wanted::Record(name(number))).collect());
        for key in numbers().map(key) {
            assert_eq!(view.get(&key), own.get(&key));
        }
        assert_eq!(member.rounds.load(Relaxed), rounds);
        drop(view);
        assert!(lock(&member.views).is_empty());
    }
}

#[test]
fn keys_that_no_engine_takes_are_absent() {
    for takes_batches in [true, false] {
        let view = member(takes_batches, 1).1.snapshot();
        let long = [&key(3)[..], &[0; store::KEY_BYTES_MAX]].concat();
        assert_eq!(view.get(&long), Ok(None));
        let after = view.scan(Bound::Included(&long), Bound::Unbounded).next();
        assert_eq!(after.map(|pair| pair.unwrap().0), Some(key(6)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Each step announces or reads a record or a range.
    #[test]
    fn announcements_change_no_result(
        takes_batches: bool,
        steps in prop::collection::vec(
            (0..5, 0..300_u16, 0..300_u16, 1..99_u32, any::<bool>()),
            60,
        ),
    ) {
        let (member, copy) = member(takes_batches, 1);
        let (own, view) = (member.engine.snapshot(), copy.snapshot());
        for (kind, one, other, pairs_max, is_back) in steps {
            let (from, to) = (one.min(other), one.max(other) + 1);
            let records = (from..to).step_by(7).map(|number| Wanted::Record(name(number)));
            let range = Wanted::Range { from: name(from), to: name(to), is_back, pairs_max };
            let (from, to) = (key(from), key(to));
            let (from, to) = match kind {
                3 => (Bound::Included(&from[..]), Bound::Excluded(&to[..])),
                _ => (Bound::Excluded(&from[..]), Bound::Included(&to[..])),
            };
            let scan = |it: &dyn EngineSnapshot| -> Vec<_> {
                if is_back { it.scan_back(from, to) } else { it.scan(from, to) }.collect()
            };
            match kind {
                0 => view.prefetch(GROUP, 0, records.collect()),
                1 => view.prefetch(GROUP, 0, vec![range]),
                2 => prop_assert_eq!(view.get(&key(one)), own.get(&key(one))),
                _ => prop_assert_eq!(scan(&*view), scan(&*own)),
            }
        }
    }
}
