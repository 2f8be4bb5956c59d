//! Work in a frame ends at each of its limits, with or without its own help.

use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use memory::{CountingAllocator, Pool, Shortage};
use std::alloc::System;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use store::{Engine, MemEngine, Proposable};
use structures::frame::{self, Budget, Stopped};
use structures::limits::{DECISION_FUEL, DECISION_MEMORY_BYTES, RECORD_FUEL, TRAVERSALS_MAX};
use structures::{Command, Draft, Pending, Reader, Request};

#[global_allocator]
static ALLOCATOR: CountingAllocator<System> = CountingAllocator(System);

fn reader() -> Reader {
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    Reader::open(&engine, GroupId(16)).expect("it is empty")
}

/// Each look at it takes 100 ms.
fn slow_clock() -> Monotonic {
    thread_local!(static NOW: Cell<u64> = const { Cell::new(0) });
    NOW.set(NOW.get() + 100_000_000);
    Monotonic(NOW.get())
}

/// Reads until it is refused. Returns how often it was not.
fn reads(reader: &Reader) -> usize {
    (0..).take_while(|_| reader.get(&[8, 1]).is_ok()).count()
}

#[test]
fn reads_use_fuel_and_an_ignored_error_still_ends_the_request() {
    let (reader, mut count) = (reader(), 0);
    assert_eq!(Budget::of_write(None).run(|| count = reads(&reader)), Err(Stopped::Fuel));
    assert_eq!(count, DECISION_FUEL / RECORD_FUEL);
    assert!(reader.get(&[8, 1]).is_ok(), "the frame has ended");
}

#[test]
fn a_draft_counts_its_own_changes_when_it_reads_them() {
    let (reader, pending) = (reader(), Pending::default());
    let mut draft = Draft::new(&reader, &pending);
    draft.put(Bytes::from_static(&[8, 1]), vec![0; 1 << 20].into());
    let mut scans = 0;
    let scan = || draft.scan(&[8], &[9]).all(|pair| pair.is_ok());
    let ended = Budget::of_write(None).run(|| scans = (0..).take_while(|_| scan()).count());
    assert_eq!((ended, scans), (Err(Stopped::Fuel), 64));
}

#[test]
fn memory_counts_without_being_declared() {
    let (reader, mut kept) = (reader(), Vec::new());
    let pool = Arc::new(Pool::new(20 << 20));
    let ended = Budget::of_read(Some(Arc::clone(&pool)), None).run(|| {
        while reader.get(&[8, 1]).is_ok() {
            kept.push(Vec::<u8>::with_capacity(1 << 20));
        }
    });
    assert_eq!(ended, Err(Stopped::Memory(Shortage::Shared(20 << 20))));
    assert_eq!((kept.len(), pool.taken()), (20, 0));
    let at_once = Budget::of_write(None).run(|| frame::reserve(DECISION_MEMORY_BYTES + 1));
    assert_eq!(at_once, Err(Stopped::Memory(Shortage::Own(DECISION_MEMORY_BYTES))));
}

#[test]
fn time_ends_work_that_uses_little_and_stays_used_up() {
    let (reader, mut count) = (reader(), 0);
    let mut budget = Budget::of_write(Some(slow_clock));
    assert_eq!(budget.run(|| count = reads(&reader)), Err(Stopped::Time));
    assert!((400..600).contains(&count), "{count} reads");
    assert_eq!(budget.run(|| count = reads(&reader)), Err(Stopped::Time));
    assert!(count < 50, "{count} reads");
}

#[test]
fn a_repetition_gets_less_and_says_why() {
    let request = Request { takes_space: true, body: "a".into() };
    let kind = structures::kind(|| unreachable!("nothing is decided"));
    let repetition = kind.repetition(&request.clone().into()).expect("requests can be marked");
    assert_eq!(repetition.needs().feature_level, 5);
    assert_eq!(Command::decode(repetition.to_bytes()), Ok(Command::Request(request.clone())));
    let run = |request: Bytes, bytes: usize| {
        Budget::of_decision(&request, None).run(|| frame::reserve(bytes).is_ok())
    };
    assert_eq!(run(request.to_bytes(), 100 << 20), Ok(true));
    assert_eq!(run(repetition.to_bytes(), 100 << 20), Err(Stopped::Repeated));
    assert_eq!(run(repetition.to_bytes(), 30 << 20), Ok(true));
}

#[test]
fn a_panic_and_a_client_that_has_left_end_only_their_own_request() {
    let reader = reader();
    assert_eq!(Budget::of_write(None).run(|| panic!("a mistake")), Err::<(), _>(Stopped::Panicked));
    let mut left = Budget::of_read(None, None).until(Arc::new(AtomicBool::new(true)));
    let inner = || Budget::of_read(None, None).run(|| reads(&reader));
    assert_eq!(left.run(|| assert_eq!(inner(), Err(Stopped::Left))), Err(Stopped::Left));
    assert_eq!(Budget::of_write(None).run(|| 7), Ok(7));
}

#[test]
fn a_few_traversals_of_any_length_succeed_and_a_loop_of_them_ends() {
    // It takes far more than the fuel and the time of a decision.
    let traverse = || frame::traversal(|| (0..1000).all(|_| frame::charge_record(1 << 20).is_ok()));
    let (write, mut count) = (|| Budget::of_write(Some(slow_clock)), 0);
    assert_eq!(write().run(traverse), Ok(true));
    let ended = write().run(|| count = (0..100).take_while(|_| traverse()).count());
    assert_eq!((ended, count), (Err(Stopped::Time), TRAVERSALS_MAX as usize - 1));
    let later = write().run(|| traverse() && frame::charge_record(DECISION_FUEL).is_ok());
    assert_eq!(later, Err(Stopped::Fuel));
    assert_eq!(write().with_fuel(2 << 20).run(traverse), Err(Stopped::Fuel));
}
