//! Declarations: which databases each member changes alone, in the words of CONFIG SET.

use crate::arguments::is_word;
use crate::limits::{
    ALL_COPIES, ALL_MEMBERS_FEATURE_LEVEL, CONDITIONS_FEATURE_LEVEL, COPIES_MAX, DATABASES,
    SETTINGS_FEATURE_LEVEL,
};
use bytes::Bytes;
use crdt_leaderless::Scope;
use std::fmt;

pub(crate) const DATABASE: &str = "database-";

/// What a database is that has no single order of all writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declared {
    Available {
        /// Members that must have a write before it is answered, or [`ALL_COPIES`].
        copies: u8,
        conditions: Conditions,
    },
    /// The keys of an available database, read and written by a quorum.
    View {
        of: u8,
        /// Equal to `writes`, unless one of them needs all members.
        reads: Scope,
        writes: Scope,
    },
}

/// What an available database does with a write under a condition, such as `SET NX`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conditions {
    #[default]
    Refused,
    /// The client's member judges it by its own copy. So it may hold at several members at once.
    Local,
}

impl Declared {
    /// Reads a text such as `available w=1` or `view-of 8 w=quorum r=quorum`.
    pub(crate) fn parse(text: &[u8]) -> Option<Declared> {
        let text = String::from_utf8_lossy(text).to_ascii_lowercase();
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["available", ref options @ ..] => Declared::available(options),
            ["view-of", of, one, other] => {
                let of = of.parse().ok().filter(|of| (1..DATABASES).contains(of))?;
                let (reads, writes) = match (one.split_once('=')?, other.split_once('=')?) {
                    (("w", writes), ("r", reads)) | (("r", reads), ("w", writes)) => {
                        (scope_named(reads)?, scope_named(writes)?)
                    }
                    _ => return None,
                };
                let overlap = reads == writes || reads.max(writes) == Scope::All;
                overlap.then_some(Declared::View { of, reads, writes })
            }
            _ => None,
        }
    }

    fn available(options: &[&str]) -> Option<Declared> {
        let (mut copies, mut conditions) = (None, None);
        for option in options {
            let is_repeated = match option.split_once('=')? {
                ("w", "all") => copies.replace(ALL_COPIES).is_some(),
                ("w", count) => {
                    let count = count.parse().ok().filter(|count| (1..=COPIES_MAX).contains(count));
                    copies.replace(count?).is_some()
                }
                ("conditions", "local") => conditions.replace(Conditions::Local).is_some(),
                ("conditions", "refused") => conditions.replace(Conditions::Refused).is_some(),
                _ => return None,
            };
            if is_repeated {
                return None;
            }
        }
        let (copies, conditions) = (copies.unwrap_or(1), conditions.unwrap_or_default());
        Some(Declared::Available { copies, conditions })
    }

    /// All members must speak it.
    pub(crate) fn feature_level(self) -> u32 {
        match self {
            Declared::Available { copies: ALL_COPIES, .. }
            | Declared::View { reads: Scope::All, .. }
            | Declared::View { writes: Scope::All, .. } => ALL_MEMBERS_FEATURE_LEVEL,
            Declared::Available { conditions: Conditions::Local, .. } => CONDITIONS_FEATURE_LEVEL,
            _ => SETTINGS_FEATURE_LEVEL,
        }
    }
}

impl fmt::Display for Declared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Declared::Available { copies, conditions } => {
                let local = if *conditions == Conditions::Local { " conditions=local" } else { "" };
                match *copies {
                    ALL_COPIES => write!(f, "available w=all{local}"),
                    _ => write!(f, "available w={copies}{local}"),
                }
            }
            Declared::View { of, reads, writes } => {
                write!(f, "view-of {of} w={} r={}", name_of(*writes), name_of(*reads))
            }
        }
    }
}

fn name_of(scope: Scope) -> &'static str {
    match scope {
        Scope::Region => "local-quorum",
        Scope::Cluster => "quorum",
        Scope::All => "all",
    }
}

fn scope_named(name: &str) -> Option<Scope> {
    [Scope::Region, Scope::Cluster, Scope::All].into_iter().find(|scope| name_of(*scope) == name)
}

/// What a call has declared, by the databases.
#[must_use]
pub fn declared_by(call: &[Bytes]) -> Vec<(u8, Declared)> {
    let is_set = call.len() > 3 && is_word(&call[0], "config") && is_word(&call[1], "set");
    let pairs = if is_set { &call[2..] } else { &[] };
    let declared = pairs.as_chunks::<2>().0.iter().filter_map(|pair| {
        let name = String::from_utf8_lossy(&pair[0]).to_ascii_lowercase();
        Some((name.strip_prefix(DATABASE)?.parse().ok()?, Declared::parse(&pair[1])?))
    });
    declared.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declarations_are_read_as_written() {
        for text in [
            "available w=2",
            "available w=all",
            "view-of 8 w=all r=all",
            "view-of 8 w=all r=local-quorum",
            "available w=1 conditions=local",
            "view-of 8 w=quorum r=quorum",
            "view-of 15 w=local-quorum r=local-quorum",
        ] {
            let declared = Declared::parse(text.as_bytes()).expect(text);
            assert_eq!(declared.to_string(), text);
        }
        let swapped = Declared::parse(b"VIEW-OF 8  R=all w=quorum");
        assert_eq!(
            swapped,
            Some(Declared::View { of: 8, reads: Scope::All, writes: Scope::Cluster })
        );
        for text in [
            "available w=0",
            "available w=9",
            "available w=255",
            "available w=1 w=2",
            "available conditions=quorum",
            "view-of 8",
            "view-of 0 w=quorum r=quorum",
            "view-of 16 w=quorum r=quorum",
            "view-of 8 w=1 r=1",
            "view-of 8 w=quorum r=local-quorum",
            "view-of 8 w=quorum w=quorum",
            "",
        ] {
            assert_eq!(Declared::parse(text.as_bytes()), None, "{text}");
        }
    }
}
