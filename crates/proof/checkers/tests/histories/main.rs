//! The checkers, on histories known to be good or bad.

mod linearizability;
mod sequential_consistency;
mod serializability;
mod watch;

/// `.cargo/config.toml` sets the seed, for the property tests of all crates.
#[test]
fn property_tests_try_the_same_cases_in_every_run() {
    use proptest::prelude::{Strategy, any};
    use proptest::strategy::ValueTree;
    let first_case = || {
        let mut runner = proptest::test_runner::TestRunner::default();
        any::<u128>().new_tree(&mut runner).expect("any number will do").current()
    };
    assert_eq!(first_case(), first_case());
}
