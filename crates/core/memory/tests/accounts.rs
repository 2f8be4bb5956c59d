//! Accounts of a process that counts its memory.

use memory::{Account, CountingAllocator, Pool, Shortage};
use std::alloc::System;
use std::sync::Arc;

#[global_allocator]
static ALLOCATOR: CountingAllocator<System> = CountingAllocator(System);

const MIB: usize = 1 << 20;

#[test]
fn what_was_taken_in_turns_counts_until_it_is_freed() {
    let pool = Arc::new(Pool::new(100 * MIB));
    let mut account = Account::new(Arc::clone(&pool), 10 * MIB);
    account.begin_turn();
    let first = vec![1_u8; 6 * MIB];
    assert_eq!(account.check(0), Ok(()));
    account.end_turn();

    let strange = vec![2_u8; 50 * MIB];
    let elsewhere = std::thread::Builder::new().spawn(move || {
        account.begin_turn();
        let second = vec![3_u8; 5 * MIB];
        assert_eq!(account.check(0), Err(Shortage::Own(10 * MIB)));
        drop(second);
        assert_eq!(account.check(0), Ok(()));
        assert_eq!(account.check(5 * MIB), Err(Shortage::Own(10 * MIB)));
        drop(first);
        assert_eq!(account.check(5 * MIB), Ok(()));
        assert!(account.pool().taken() >= 5 * MIB);
        account.end_turn();
        account
    });
    let mut account = elsewhere.expect("a thread").join().expect("it did not panic");
    drop(strange);
    assert_eq!(pool.taken(), 0, "what a turn has not kept goes back at its end");
    account.settle(2 * MIB);
    assert_eq!(pool.taken(), 2 * MIB);
    account.settle(0);
    assert_eq!(pool.taken(), 0);
}

#[test]
fn a_full_pool_refuses_large_work_and_never_small_work() {
    let pool = Arc::new(Pool::new(8 * MIB));
    let [mut first, mut second] = [0, 1].map(|_| Account::new(Arc::clone(&pool), 8 * MIB));
    first.begin_turn();
    assert_eq!(first.check(7 * MIB), Ok(()));
    second.begin_turn();
    assert_eq!(second.check(2 * MIB), Err(Shortage::Shared(8 * MIB)));
    assert_eq!(second.check(MIB / 2), Ok(()));
    drop(first);
    assert_eq!(pool.taken(), 0);
    let answer = pool.reserve(7 * MIB).expect("there is room");
    assert_eq!(pool.reserve(2 * MIB).err(), Some(Shortage::Shared(8 * MIB)));
    assert_eq!(second.check(2 * MIB), Err(Shortage::Shared(8 * MIB)));
    drop(answer);
    assert_eq!(second.check(2 * MIB), Ok(()));
}

#[test]
fn a_turn_knows_that_it_has_taken_too_much() {
    let mut account = Account::new(Arc::new(Pool::new(20 * MIB)), 10 * MIB);
    let is_short_after = |bytes: usize| {
        let taken = vec![1_u8; bytes];
        let is_short = memory::is_short();
        drop(taken);
        is_short
    };
    account.begin_turn();
    assert!(!is_short_after(9 * MIB));
    assert!(is_short_after(11 * MIB));
    account.end_turn();
    assert!(!is_short_after(11 * MIB), "nobody's turn");
}

#[test]
fn what_a_read_leaves_in_a_cache_is_no_client_s() {
    let mut account = Account::new(Arc::new(Pool::new(100 * MIB)), 10 * MIB);
    account.begin_turn();
    let cache = memory::uncounted(|| vec![1_u8; 50 * MIB]);
    let own = cache[..6 * MIB].to_vec();
    assert_eq!(account.check(0), Ok(()));
    memory::uncounted(|| drop(cache));
    assert_eq!(account.check(5 * MIB), Err(Shortage::Own(10 * MIB)));
    drop(own);
}
