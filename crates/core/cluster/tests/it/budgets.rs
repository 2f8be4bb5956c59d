//! The table of storage budgets.

use crate::support::Core;
use cluster::limits::{BUDGET_NAME_BYTES_MAX, BUDGETS_MAX};
use cluster::{BUDGET_DOES_NOT_FIT, Command};
use store::{Budget, EvictionPolicy, Outcome, Proposable};

const CACHE: Budget =
    Budget { limit: Some(7), policy: EvictionPolicy::VolatileTtl, is_per_group: true };

fn fits(core: &mut Core, name: &str, budget: Budget) -> bool {
    let command = Command::SetBudget { name: name.to_owned(), budget };
    !matches!(core.apply(command.to_bytes()), Outcome::Refused(BUDGET_DOES_NOT_FIT))
}

#[test]
fn budgets_travel_with_the_state() {
    let (mut core, mut follower) = (Core::new(), Core::new());
    let policy_only = Budget { limit: None, ..CACHE };
    for (name, budget) in [("a", CACHE), ("b", policy_only), ("c", CACHE), ("c", Budget::default())]
    {
        assert!(fits(&mut core, name, budget));
    }
    follower.install(&core);
    for core in [&core, &follower, &core.restarted()] {
        let expected = [("a".to_owned(), CACHE), ("b".to_owned(), policy_only)];
        assert_eq!(core.reader().budgets(), Ok(expected.into()));
    }
}

#[test]
#[ignore = "processes"]
fn a_full_table_takes_only_changes_and_removals() {
    let mut core = Core::new();
    assert!(!fits(&mut core, &"x".repeat(BUDGET_NAME_BYTES_MAX + 1), CACHE));
    assert!((0..BUDGETS_MAX).all(|number| fits(&mut core, &number.to_string(), CACHE)));
    assert!(!fits(&mut core, "more", CACHE));
    assert!(fits(&mut core, "0", CACHE) && fits(&mut core, "0", Budget::default()));
    assert!(fits(&mut core, "more", CACHE));
}
