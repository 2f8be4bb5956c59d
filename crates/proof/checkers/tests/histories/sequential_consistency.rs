//! The checker of sequential consistency against brute force, and on known histories.

use std::collections::BTreeMap;

use checkers::history::{History, Input, Operation, Outcome, Output};
use checkers::linearizability::{self, Budget};
use checkers::sequential_consistency::{Verdict, check, check_within};
use proptest::prelude::*;

use crate::linearizability::{answered, any_operation, apply, get, put};

/// Operations as (client, key, request), one after the other in real time.
fn serial(requests: impl IntoIterator<Item = (u64, &'static str, (Input, Output))>) -> History {
    let operations = (0..).step_by(2).zip(requests).map(|(call, (client, key, request))| {
        Operation { client, key: key.into(), ..answered(call, call + 1, request) }
    });
    operations.collect()
}

/// The places in a `serial` history of the operations that the violation names.
fn window(history: &History) -> Vec<u64> {
    match check(history) {
        Verdict::Violation(it) => it.window.iter().map(|operation| operation.call / 2).collect(),
        verdict => panic!("{verdict}"),
    }
}

/// Tries every order of every choice of unanswered operations.
fn any_order(rest: &[&Operation], state: &BTreeMap<&[u8], Option<Vec<u8>>>) -> bool {
    rest.iter().all(|operation| operation.returned().is_none())
        || (0..rest.len()).any(|index| {
            let mut others = rest.to_vec();
            let first = others.remove(index);
            let must_wait = others.iter().any(|other| {
                other.client == first.client && other.returned().is_some_and(|at| at < first.call)
            });
            let before = state.get(&*first.key).cloned().flatten();
            !must_wait
                && apply(first, &before).is_some_and(|after| {
                    let mut state = state.clone();
                    state.insert(&first.key, after);
                    any_order(&others, &state)
                })
        })
}

fn any_history() -> impl Strategy<Value = History> {
    let one = (any_operation(1), 0..3_u64, prop::sample::select(vec!["x", "x", "y"]), 0..12_u64);
    let one = one.prop_map(|(mut operation, client, key, call)| {
        if let Outcome::Ok { at, .. } = &mut operation.outcome {
            *at = call + 1;
        }
        Operation { client, key: key.into(), call, ..operation }
    });
    prop::collection::vec(one, 0..8).prop_map(History::from_iter)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_brute_force(history in any_history()) {
        let effective = history.operations().iter().filter(|it| it.outcome != Outcome::Failed);
        let expected = any_order(&effective.collect::<Vec<_>>(), &BTreeMap::new());
        match check(&history) {
            Verdict::Consistent => prop_assert!(expected),
            Verdict::Violation(it) => prop_assert!(!expected && !it.window.is_empty()),
            Verdict::Unknown { why } => panic!("a small history cannot be undecided: {why}"),
        }
    }
}

#[test]
fn a_stale_read_is_allowed_unless_the_reader_wrote() {
    let of_another = serial([(1, "x", put("a")), (2, "x", get(None))]);
    assert_eq!(check(&of_another), Verdict::Consistent);
    assert_ne!(linearizability::check(&of_another), linearizability::Verdict::Linearizable);
    assert_eq!(window(&serial([(1, "x", put("a")), (1, "x", get(None))])), [0, 1]);
}

#[test]
fn keys_that_are_consistent_alone_need_not_be_so_together() {
    let all = [(1, "x", put("a")), (2, "y", put("b")), (1, "y", get(None)), (2, "x", get(None))];
    for key in ["x", "y"] {
        let of_key = all.iter().filter(|request| request.1 == key).cloned();
        assert_eq!(check(&serial(of_key)), Verdict::Consistent);
    }
    assert_eq!(window(&serial(all)), [0, 1, 2, 3]);
}

/// Client 1 writes 0, 1, 2 and so on. After each write, client 2 reads the value at half of it.
fn lagging_reader(writes: usize) -> Vec<(u64, &'static str, (Input, Output))> {
    let round =
        |n: usize| [(1, "x", put(&n.to_string())), (2, "x", get(Some(&(n / 2).to_string())))];
    (0..writes).flat_map(round).collect()
}

#[test]
fn a_read_that_goes_back_is_named_with_its_writes_in_a_long_history() {
    let mut requests = lagging_reader(100);
    assert_eq!(check(&serial(requests.clone())), Verdict::Consistent);
    requests.extend([(3, "x", get(Some("70"))), (3, "x", get(Some("30")))]);
    let window = window(&serial(requests));
    assert!(window.len() <= 6 && window.ends_with(&[140, 200, 201]), "{window:?}");
}

#[test]
fn a_search_beyond_its_budget_is_no_pass() {
    let (history, default) = (serial(lagging_reader(100)), Budget::default());
    for budget in
        [Budget { configurations: 10, ..default }, Budget { memory_bytes: 500, ..default }]
    {
        assert!(matches!(check_within(&history, budget), Verdict::Unknown { .. }));
    }
}
