//! Storage budgets: limits on the logical bytes of a service or of one of its resources.
//!
//! A budget is named after a service (`topics`), or after a resource as in grants (`topic:orders`).
//! Invariant: budgets are checked before the log, never when an entry is applied.
//!
//! Not here: storing budgets (`cluster`), and adding up the usage of all groups (the host).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// What an operator has set for one name. The default stands for no budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// In bytes. Redis clients can choose a policy before they set a limit.
    pub limit: Option<u64>,
    pub policy: EvictionPolicy,
    /// Whether each group may hold `limit` bytes, as each master of Redis Cluster does.
    pub is_per_group: bool,
}

/// Which keys are deleted to stay within a budget: Redis' `maxmemory-policy`. The numbers are
/// stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum EvictionPolicy {
    /// Growth is rejected instead.
    #[default]
    NoEviction = 0,
    AllKeysLru = 1,
    AllKeysLfu = 2,
    AllKeysRandom = 3,
    VolatileLru = 4,
    VolatileLfu = 5,
    VolatileRandom = 6,
    VolatileTtl = 7,
}

impl EvictionPolicy {
    /// In the order of their numbers.
    pub const ALL: [EvictionPolicy; 8] = [
        EvictionPolicy::NoEviction,
        EvictionPolicy::AllKeysLru,
        EvictionPolicy::AllKeysLfu,
        EvictionPolicy::AllKeysRandom,
        EvictionPolicy::VolatileLru,
        EvictionPolicy::VolatileLfu,
        EvictionPolicy::VolatileRandom,
        EvictionPolicy::VolatileTtl,
    ];

    /// As Redis spells it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            EvictionPolicy::NoEviction => "noeviction",
            EvictionPolicy::AllKeysLru => "allkeys-lru",
            EvictionPolicy::AllKeysLfu => "allkeys-lfu",
            EvictionPolicy::AllKeysRandom => "allkeys-random",
            EvictionPolicy::VolatileLru => "volatile-lru",
            EvictionPolicy::VolatileLfu => "volatile-lfu",
            EvictionPolicy::VolatileRandom => "volatile-random",
            EvictionPolicy::VolatileTtl => "volatile-ttl",
        }
    }

    /// Ignores case, as Redis does.
    #[must_use]
    pub fn from_name(name: &str) -> Option<EvictionPolicy> {
        EvictionPolicy::ALL.into_iter().find(|policy| policy.name().eq_ignore_ascii_case(name))
    }
}

/// The logical bytes that one replica of a group holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// All of them, including those in `named`.
    pub bytes: u64,
    /// By resource, such as `topic:orders`.
    pub named: BTreeMap<String, u64>,
    /// Whether a count is in progress, so that the figures may change without a write.
    pub is_counting: bool,
    /// Keys that the group's decider has evicted, by the name of the budget.
    pub evicted: BTreeMap<String, u64>,
    /// Requests that it has rejected, by the name of the budget.
    pub rejected: BTreeMap<String, u64>,
}

impl Usage {
    /// Adds bytes to a resource and to the total.
    pub fn add(&mut self, name: impl Into<String>, bytes: u64) {
        self.bytes += bytes;
        *self.named.entry(name.into()).or_default() += bytes;
    }
}

/// What a group's decider must know to accept or reject growth.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    /// A member of the group is so short of disk space that the group must not grow.
    pub is_disk_short: bool,
    pub budgets: Arc<[GroupBudget]>,
}

/// A budget as one group sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupBudget {
    pub name: String,
    /// In bytes.
    pub limit: u64,
    pub policy: EvictionPolicy,
    /// The bytes that other groups held under this name when they were last measured.
    pub used_elsewhere: u64,
}

impl GroupBudget {
    /// `orders` for `topic:orders`. `None` if the budget covers the whole group.
    #[must_use]
    pub fn resource(&self) -> Option<&str> {
        self.name.split_once(':').map(|(_, resource)| resource)
    }

    /// The bytes that this group may hold.
    #[must_use]
    pub fn room(&self) -> u64 {
        self.limit.saturating_sub(self.used_elsewhere)
    }

    /// The error for a write that does not fit beside the `used_here` bytes of this group.
    #[must_use]
    pub fn exceeded(&self, used_here: u64) -> BudgetExceeded {
        let used = used_here.saturating_add(self.used_elsewhere);
        BudgetExceeded { name: self.name.clone(), limit: self.limit, used }
    }
}

/// A write was rejected before the log: delete data or raise the budget, then retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BudgetExceeded {
    pub name: String,
    /// In bytes, as `used` is.
    pub limit: u64,
    pub used: u64,
}

impl fmt::Display for BudgetExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BudgetExceeded { name, limit, used } = self;
        write!(f, "the write exceeds the storage budget {name} ({used} of {limit} bytes are used)")
    }
}

impl std::error::Error for BudgetExceeded {}
