//! Scans that hop are compared with scans that do not, and their steps are counted.

use super::*;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};

/// An engine that never drops a tombstone, and counts the entries that its scans pass.
#[derive(Clone, Default)]
struct Tombstones {
    entries: Arc<BTreeMap<Bytes, Option<Bytes>>>,
    steps: Arc<AtomicUsize>,
}

impl Tombstones {
    fn live(&self, (key, value): (&Bytes, &Option<Bytes>)) -> Option<Result<Pair, EngineError>> {
        self.steps.fetch_add(1, Ordering::Relaxed);
        Some(Ok((key.clone(), value.clone()?)))
    }
}

impl EngineSnapshot for Tombstones {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.entries.get(key).cloned().flatten())
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Box::new(self.entries.range::<[u8], _>((from, to)).filter_map(|entry| self.live(entry)))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        let entries = self.entries.range::<[u8], _>((from, to)).rev();
        Box::new(entries.filter_map(|entry| self.live(entry)))
    }
}

#[derive(Default)]
struct Engine {
    state: Tombstones,
    gaps: Gaps,
    chance: u64,
}

fn key(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

impl Engine {
    fn change(&mut self, key: Bytes, value: Option<Bytes>) {
        let write = |batch: WriteBatch| {
            Arc::make_mut(&mut self.state.entries).extend(batch.changes);
            Ok(())
        };
        self.gaps.write(WriteBatch { changes: vec![(key, value)] }, write).expect("it works");
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        self.gaps.snapshot(|| self.state.clone())
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.chance = self.chance.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(3);
        (self.chance >> 32) % below
    }

    fn pop(&mut self, direction: Direction) {
        let (from, to) = (key(0), key(u64::MAX));
        let first = direction.scan(&*self.snapshot(), Included(&from), Excluded(&to)).next();
        self.change(first.expect("there is a job").expect("it works").0, None);
    }
}

fn keys(snapshot: &dyn EngineSnapshot, (from, to): (u64, u64), way: Direction) -> Vec<Bytes> {
    let found = way.scan(snapshot, Excluded(&key(from)), Included(&key(to)));
    found.map(|pair| pair.expect("it works").0).collect()
}

/// The same through [`EngineSnapshot::visit`], up to a limit.
fn lent_keys(
    snapshot: &dyn EngineSnapshot,
    range: (u64, u64),
    way: Direction,
    limit: usize,
) -> Vec<Bytes> {
    let first = match way {
        Direction::Ascending => std::cmp::Ordering::Less,
        Direction::Descending => std::cmp::Ordering::Greater,
    };
    let (from, to, mut found) = (key(range.0), key(range.1), Vec::new());
    let visited = snapshot.visit(Excluded(&from), Included(&to), first, &mut |key, _| {
        found.push(Bytes::copy_from_slice(key));
        if found.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    visited.map(|()| found).expect("it works")
}

#[test]
fn lending_scans_note_gaps_and_hop_over_them() {
    for way in [Direction::Ascending, Direction::Descending] {
        let mut engine = Engine::default();
        (0..3000).for_each(|number| engine.change(key(number), None));
        [1000, 2000].into_iter().for_each(|number| engine.change(key(number), Some(Bytes::new())));
        let all = lent_keys(&*engine.snapshot(), (0, 3000), way, 3);
        assert_eq!(all, keys(&engine.state, (0, 3000), way));
        engine.state.steps.store(0, Ordering::Relaxed);
        assert_eq!(lent_keys(&*engine.snapshot(), (0, 3000), way, 3), all);
        assert_eq!(lent_keys(&*engine.snapshot(), (0, 3000), way, 1), all[..1]);
        assert_eq!(engine.state.steps.load(Ordering::Relaxed), 3);
    }
}

#[test]
#[ignore = "processes"]
fn a_queue_costs_the_same_after_many_jobs() {
    type Order = fn(u64, &mut Engine) -> u64;
    let in_order: Order = |job, _| job;
    let priorities: Order = |job, engine| engine.draw(5) << 32 | job;
    let by_chance: Order = |_, engine| engine.draw(1 << 32);
    for order in [in_order, priorities, by_chance] {
        for direction in [Direction::Ascending, Direction::Descending] {
            let mut engine = Engine::default();
            for job in 0..30_000 {
                if job == 29_000 {
                    engine.state.steps.store(0, Ordering::Relaxed);
                }
                let place = order(job, &mut engine);
                engine.change(key(place), Some(Bytes::new()));
                engine.pop(direction);
            }
            let steps = engine.state.steps.load(Ordering::Relaxed) / 1000;
            assert!(steps < 200, "a pop passes {steps} entries");
        }
    }
}

#[test]
#[ignore = "processes"]
fn scans_find_the_same_keys_also_in_old_snapshots() {
    let mut engine = Engine::default();
    let mut open = Vec::new();
    for round in 0..3000 {
        let first = engine.draw(2000);
        for number in first..first + engine.draw(100) {
            engine.change(key(number), None);
        }
        for _ in 0..engine.draw(3) {
            let number = engine.draw(2000);
            engine.change(key(number), Some(Bytes::new()));
        }
        open.push((engine.snapshot(), engine.state.clone()));
        if open.len() > 5 {
            open.swap_remove(engine.draw(5) as usize);
        }
        for (hopping, plain) in &open {
            let from = engine.draw(2000);
            let range = (from, from + 1 + engine.draw(2000));
            let way = [Direction::Ascending, Direction::Descending][engine.draw(2) as usize];
            let found = match round % 2 {
                0 => keys(&**hopping, range, way),
                _ => lent_keys(&**hopping, range, way, usize::MAX),
            };
            assert_eq!(found, keys(plain, range, way), "round {round}");
        }
    }
}

#[test]
fn a_put_that_is_under_way_is_in_no_gap() {
    let mut engine = Engine::default();
    (0..1000).for_each(|number| engine.change(key(number), None));
    let Engine { state, gaps, .. } = &mut engine;
    let batch = WriteBatch { changes: vec![(key(500), Some(Bytes::new()))] };
    let write = |batch: WriteBatch| {
        let before = gaps.snapshot(|| state.clone());
        assert!(keys(&*before, (0, 999), Direction::Ascending).is_empty());
        Arc::make_mut(&mut state.entries).extend(batch.changes);
        Ok(())
    };
    gaps.write(batch, write).expect("it works");
    assert_eq!(keys(&*engine.snapshot(), (0, 999), Direction::Ascending), [key(500)]);
}

#[test]
fn a_scan_that_is_older_than_the_known_puts_notes_no_gap() {
    let mut engine = Engine::default();
    (0..1000).for_each(|number| engine.change(key(number), None));
    let old = engine.snapshot();
    engine.change(key(500), Some(Bytes::new()));
    (2000..50_000).for_each(|number| engine.change(key(number), Some(Bytes::new())));
    assert!(keys(&*old, (0, 999), Direction::Ascending).is_empty());
    assert_eq!(keys(&*engine.snapshot(), (0, 999), Direction::Ascending), [key(500)]);
}
