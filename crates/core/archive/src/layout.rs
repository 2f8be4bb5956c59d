//! The names of objects below a cluster's id (docs/internals/formats.md, Archive).
//!
//! Each name begins with the number of a manifest or with a time. So retention needs only listings,
//! and also finds what no manifest names. Folders keep each listing short.

pub(crate) const ABOUT: &str = "about";
pub(crate) const BASES: &str = "base";
pub(crate) const DAMAGE: &str = "damage";
pub(crate) const STARTS: &str = "start";

const DAY_MS: u64 = 86_400_000;

/// Objects that are sorted into folders by their numbers.
#[derive(Clone, Copy)]
pub(crate) struct Series {
    pub(crate) root: &'static str,
    /// Numbers in one folder.
    pub(crate) width: u64,
}

pub(crate) const MANIFESTS: Series = Series { root: "manifest", width: 1000 };
pub(crate) const LOGS: Series = Series { root: "log", width: 1000 };
pub(crate) const EVENTS: Series = Series { root: "event", width: DAY_MS };
pub(crate) const MARKS: Series = Series { root: "mark", width: DAY_MS };

impl Series {
    pub(crate) fn name(self, number: u64) -> String {
        format!("{}/{number:013}", self.folder(number))
    }

    pub(crate) fn folder(self, number: u64) -> String {
        format!("{}/{:013}", self.root, number - number % self.width)
    }

    pub(crate) fn unique_name(self, number: u64, random: u128) -> String {
        format!("{}-{random:032x}", self.name(number))
    }
}

/// The folder of a base that was ordered after this manifest.
pub(crate) fn base(group: u32, ordered: u64, random: u128) -> String {
    format!("{BASES}/{group}/{ordered:013}-{:016x}", random as u64)
}

pub(crate) fn base_piece(base: &str, number: u64) -> String {
    format!("{base}/{number}")
}

pub(crate) fn start(manifest: u64) -> String {
    format!("{STARTS}/{manifest:013}")
}

pub(crate) fn damage(manifest: u64) -> String {
    format!("{DAMAGE}/{manifest:013}")
}

/// The number that the last part of a name begins with.
pub(crate) fn number_in(name: &str) -> Option<u64> {
    name.split('-').next()?.parse().ok()
}
