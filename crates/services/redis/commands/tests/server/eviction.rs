//! What a budget evicts, and what it rejects.

use super::sizes::count_some;
use super::{GROUP, Server, call, text};
use redis_commands::{Call, END_OF_TRANSACTION, Ending, Layout, Maintenance, Program, used_keys};
use std::ops::Range;
use std::time::Duration;
use store::EvictionPolicy::{self, *};
use store::{Allowance, GroupBudget, Usage};
use structures::Reader;

/// What [`Server::fill`] counts for a key.
const KEY_BYTES: u64 = 200;

pub(super) fn budget(name: &str, limit: u64, policy: EvictionPolicy) -> GroupBudget {
    GroupBudget { name: name.to_owned(), limit, policy, used_elsewhere: 0 }
}

impl Server {
    pub(super) fn counting() -> Server {
        let mut server = Server::new();
        server.raise_level(6);
        server
    }

    fn cache(keys: u64, policy: EvictionPolicy) -> Server {
        let mut server = Server::counting();
        server.limit(&[budget("redis", keys * KEY_BYTES, policy)]);
        server
    }

    pub(super) fn limit(&mut self, budgets: &[GroupBudget]) {
        self.machine.allow(Allowance { budgets: budgets.into(), ..Allowance::default() });
    }

    pub(super) fn usage(&self) -> Usage {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        redis_commands::usage(&reader, Layout::Databases).expect("it is readable")
    }

    fn together(&mut self, database: u8, lines: &[&str]) -> String {
        let calls = lines.iter().map(|line| Call { database, ..call(line) }).collect();
        let Ending::Done(answers) = self.run(&Program { calls, ..Program::default() }) else {
            panic!("{lines:?} have no answers")
        };
        answers.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    fn fill(&mut self, database: u8, prefix: &str, keys: Range<u32>, options: &str) {
        for key in keys.map(|key| format!("{prefix}{key}")) {
            let value = "v".repeat(KEY_BYTES as usize - 64 - key.len());
            assert_eq!(self.together(database, &[&format!("set {key} {value}{options}")]), "OK");
        }
    }

    fn left(&mut self, database: u8, prefix: &str) -> usize {
        self.together(database, &[&format!("keys {prefix}*")]).matches(prefix).count()
    }

    /// As another member reports its reads.
    fn report(&mut self, prefix: &str, keys: Range<u32>) {
        let used = keys.flat_map(|key| used_keys(&call(&format!("get {prefix}{key}"))));
        self.decide(Maintenance { work_bytes: 0, used_keys: used.collect() }.encode());
        self.apply();
    }
}

#[test]
#[ignore = "slow"]
fn only_what_the_policy_allows_is_evicted() {
    // With many lasting keys, candidates come from the index of deadlines.
    for (policy, lasting) in EvictionPolicy::ALL[1..].iter().flat_map(|one| [(one, 20), (one, 90)])
    {
        let mut server = Server::counting();
        server.limit(&[budget("database:1", 100 * KEY_BYTES, *policy)]);
        server.fill(0, "lock", 0..20, " ex 5");
        server.fill(1, "lasting", 0..lasting, "");
        for key in 0..200 {
            server.fill(1, "page", key..key + 1, " ex 100");
            assert!(server.usage().named["database:1"] <= 100 * KEY_BYTES, "{policy:?}");
        }
        let [kept, pages] = ["lasting", "page"].map(|prefix| server.left(1, prefix) as u32);
        assert_eq!(kept == lasting, policy.name().starts_with("volatile"), "{policy:?}");
        assert!(kept + pages >= 97, "{policy:?} evicts too much");
        assert_eq!(server.usage().evicted["database:1"], u64::from(200 + lasting - kept - pages));
        assert_eq!(server.left(0, "lock"), 20);
    }
}

#[test]
#[ignore = "slow"]
fn keys_that_any_member_reads_stay_also_under_hash_tags() {
    for (hot, cold) in [("hot", "cold"), ("{t}hot", "{t}cold"), ("{t}hot", "cold")] {
        let mut server = Server::cache(400, AllKeysLru);
        server.fill(0, hot, 0..80, "");
        for first in (0..1200).step_by(20) {
            server.report(hot, 0..80);
            server.fill(0, cold, first..first + 20, "");
        }
        assert!(server.left(0, hot) >= 76, "{hot}, {cold}");
        assert!(server.usage().bytes <= 400 * KEY_BYTES);
    }
}

#[test]
#[ignore = "slow"]
fn hot_keys_stay_if_few_keys_have_a_ttl() {
    let mut server = Server::cache(2_500, VolatileLru);
    server.fill(0, "lasting", 0..2_000, "");
    server.fill(0, "hot", 0..100, " ex 999");
    for first in (0..2_000).step_by(20) {
        server.pass(Duration::from_millis(10));
        server.report("hot", 0..100);
        server.fill(0, "cold", first..first + 20, " ex 999");
    }
    assert!(server.left(0, "hot") >= 95, "{}", server.left(0, "hot"));
}

#[test]
fn a_key_that_a_script_reads_without_declaring_it_stays() {
    let mut server = Server::cache(100, AllKeysLru);
    server.fill(0, "hot", 0..1, "");
    let arguments = ["eval", "return redis.call('strlen', 'hot0')", "0"].map(Into::into).to_vec();
    let program = Program { calls: vec![Call { database: 0, arguments }], ..Program::default() };
    for first in (0..300).step_by(10) {
        server.run(&program);
        server.fill(0, "cold", first..first + 10, "");
    }
    assert_eq!(server.left(0, "hot"), 1);
}

#[test]
fn eviction_waits_for_the_sweep_of_removed_elements_within_a_bound() {
    let _shrunk = super::removals::tiny_thresholds();
    for (added, has_evicted) in [(10, false), (100, true)] {
        let mut server = Server::counting();
        server.fill(0, "page", 0..20, " ex 99");
        server.call(&format!("rpush list{}", format!(" {}", "v".repeat(100)).repeat(200)));
        let limit = server.usage().bytes;
        server.limit(&[budget("redis", limit, VolatileLru)]);
        server.expect(&[("ltrim list 0 49", "OK")]);
        server.fill(0, "page", 20..20 + added, " ex 99");
        assert_eq!(server.left(0, "page") < 20 + added as usize, has_evicted);
        assert!(server.usage().bytes <= limit + limit / 4 + KEY_BYTES);
        (0..200).for_each(|_| server.sweep_once());
        server.pass(Duration::from_secs(2));
        server.fill(0, "late", 0..150, " ex 99");
        assert!(server.usage().bytes <= limit);
    }
}

#[test]
fn a_scan_displaces_old_keys_unless_the_policy_values_them() {
    for (policy, kept) in [(VolatileLru, 0), (VolatileLfu, 20), (AllKeysLfu, 20), (VolatileTtl, 20)]
    {
        let mut server = Server::cache(100, policy);
        server.fill(0, "valued", 0..20, if policy == VolatileTtl { " ex 999" } else { " ex 9" });
        server.report("valued", 0..20);
        server.fill(0, "scanned", 0..300, " ex 99");
        assert_eq!(server.left(0, "valued"), kept, "{policy:?}");
    }
}

#[test]
fn a_key_above_the_budget_is_rejected_and_a_large_one_displaces_many() {
    let mut server = Server::cache(500, AllKeysRandom);
    server.fill(0, "page", 0..500, "");
    let [above, large] = [100_000, 80_000].map(|bytes| format!("set a {}", "v".repeat(bytes)));
    server.expect(&[(&above, "-OOM"), ("dbsize", "500"), (&large, "OK"), ("exists a", "1")]);
    assert!(server.usage().bytes <= 100_000);
    server.expect(&[(&above, "-OOM"), ("strlen a", "80000")]);
    assert_eq!(server.usage().rejected["redis"], 2);
}

#[test]
fn a_budget_that_is_cut_to_a_tenth_is_reached_in_steps_without_an_error() {
    let mut server = Server::counting();
    server.fill(0, "page", 0..1000, "");
    server.limit(&[budget("redis", 100 * KEY_BYTES, AllKeysLru)]);
    server.fill(0, "new", 0..1, "");
    assert!(server.left(0, "page") > 800, "one writer does not pay for all");
    assert!((0..20).any(|_| !count_some(&mut server, 1000)));
    assert!((95..100).contains(&server.left(0, "page")));
}

#[test]
fn without_room_only_growth_is_rejected() {
    let full =
        |policy| Allowance { budgets: [budget("redis", 1, policy)].into(), ..Allowance::default() };
    let short = Allowance { is_disk_short: true, ..Allowance::default() };
    for allowance in [full(NoEviction), full(VolatileLru), short] {
        let mut server = Server::counting();
        server.together(0, &["mset lock me a 1", "rpush jobs 1 2 3", "xadd x 1 f v"]);
        server.call("xgroup create x g 0");
        server.machine.allow(allowance);
        server.expect(&[
            ("set b 1 ex 9", "-OOM"),
            ("rpush jobs 4", "-OOM"),
            ("eval redis.call('incr','a')_redis.call('set','b',1) 0", "-OOM"),
            ("incr a", "2"),
            ("set lock other nx", "nil"),
            ("eval return_redis.call('del','lock') 0", "1"),
            ("publish news hello", "0"),
            ("xreadgroup group g c streams x >", "[x [[1-0 [f v]]]]"),
            ("lmove jobs active left right", "1"),
        ]);
        assert_eq!(server.together(0, &["incr a", "sadd s 1", "lpop jobs"]), "3 -OOM 2");
        let transaction = ["incr a", "sadd s 1", END_OF_TRANSACTION.name];
        assert_eq!(server.together(0, &transaction), "-OOM -OOM -OOM");
        server.limit(&[]);
        assert_eq!(server.together(0, &transaction), "4 1 OK");
    }
}

#[test]
fn swapped_databases_must_fit_their_budgets() {
    let mut server = Server::counting();
    server.fill(0, "page", 0..10, "");
    server.limit(&["database:1", "database:02"].map(|name| budget(name, KEY_BYTES, NoEviction)));
    server.expect(&[("swapdb 0 1", "-OOM"), ("dbsize", "10"), ("swapdb 0 2", "OK")]);
}

#[test]
fn a_short_disk_halves_a_cache_which_goes_on_taking_writes() {
    let mut server = Server::counting();
    server.fill(1, "page", 0..100, "");
    let budgets = [budget("database:1", 1 << 30, AllKeysLru)].into();
    server.machine.allow(Allowance { is_disk_short: true, budgets });
    server.fill(1, "page", 100..200, "");
    assert!((48..=50).contains(&server.left(1, "page")));
    server.expect(&[("set a 1", "-OOM")]);
}
