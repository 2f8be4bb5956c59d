//! All limits of this crate.

/// Most members of a cluster, including learners.
pub const MEMBERS_MAX: usize = 32;
/// Most learners (etcd's default).
pub const LEARNERS_MAX: usize = 1;
/// Most addresses or URLs of one member.
pub const MEMBER_ADDRESSES_MAX: usize = 64;
/// Most groups that can be created while the cluster runs. Each has its own elections and
/// heartbeats.
pub const GROUPS_MAX: usize = 256;
/// The same below the feature level of slots.
pub const EARLIER_GROUPS_MAX: usize = 64;

/// Longest name of a topic, as in Kafka.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;
/// Most partitions of one topic.
pub const TOPIC_PARTITIONS_MAX: usize = 10_000;
/// Most partitions that a cluster ever creates.
pub const PARTITIONS_MAX: u64 = 1 << 32;
pub const TOPIC_SETTINGS_MAX: usize = 64;
/// Longest setting, including its name.
pub const TOPIC_SETTING_BYTES_MAX: usize = 4096;

/// Most storage budgets.
pub const BUDGETS_MAX: usize = 1024;
/// Longest name of a budget, with the kind of its resource.
pub const BUDGET_NAME_BYTES_MAX: usize = 1024;

const _: () = core::assert!(LEARNERS_MAX < MEMBERS_MAX);
