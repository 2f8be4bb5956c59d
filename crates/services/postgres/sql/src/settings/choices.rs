//! The settings whose value is one of a few choices that the engine acts on.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Isolation {
    #[default]
    ReadCommitted,
    /// Runs as the next one, unless `quorate.repeatable_read` asks for snapshot isolation.
    RepeatableRead,
    Serializable,
}

impl Isolation {
    pub(crate) fn named(name: Option<&str>) -> Self {
        match name {
            Some("serializable") => Self::Serializable,
            Some("repeatable read") => Self::RepeatableRead,
            _ => Self::ReadCommitted,
        }
    }
}

/// The setting `quorate.plan`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlanChoice {
    Cheapest,
    /// The bound tree runs as it is.
    Plain,
    /// All costs and thresholds are random.
    Seeded(u64),
}

impl PlanChoice {
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name {
            "cheapest" => Some(Self::Cheapest),
            "plain" => Some(Self::Plain),
            seed => seed.parse().ok().map(Self::Seeded),
        }
    }
}

/// The setting `quorate.route`: at which node a session runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionRoute {
    /// At the leader of its database's home, unless that is the first group.
    Auto,
    Leader,
    /// At the node that its client has reached.
    Local,
}

impl SessionRoute {
    pub(crate) fn named(name: &str) -> Self {
        match name {
            "leader" => Self::Leader,
            "local" => Self::Local,
            _ => Self::Auto,
        }
    }
}
