//! Shortage: how short of disk space a member is, and which writes are refused then.
//!
//! As space runs out, one service after another stops growing. The largest come first, so that they
//! leave space for the others. Commands that free space are never refused, and neither is the
//! consistent core. All thresholds of free space are in this module.

/// The severity of a shortage. Each level also refuses the writes of the levels before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// There is enough space.
    #[default]
    None,
    /// Writes to large services are refused; without known sizes, those to streams of records.
    Streams,
    /// All writes but those to keyspaces are refused.
    Tables,
    /// Writes to keyspaces are refused too.
    Keys,
}

impl Shortage {
    /// All levels, in ascending order.
    pub const ALL: [Shortage; 4] =
        [Shortage::None, Shortage::Streams, Shortage::Tables, Shortage::Keys];

    /// Each level begins when free space falls below this many times the reserve. The most severe
    /// level comes first.
    const BELOW: [(Shortage, u64); 3] =
        [(Shortage::Keys, 1), (Shortage::Tables, 2), (Shortage::Streams, 4)];

    /// The shortage begins when fewer bytes than this are free.
    #[must_use]
    pub fn begins_below(self, reserve: u64) -> u64 {
        let level = Shortage::BELOW.into_iter().find(|(shortage, _)| *shortage == self);
        level.map_or(u64::MAX, |(_, times)| reserve.saturating_mul(times))
    }

    /// The shortage with `free` bytes left. A level that is in force `before` ends only when free
    /// space is an eighth above its threshold, so that it does not flap.
    #[must_use]
    pub fn of(free: u64, reserve: u64, before: Shortage) -> Shortage {
        let is_there = |(shortage, times): &(Shortage, u64)| {
            let limit = reserve.saturating_mul(*times);
            let hysteresis = if before >= *shortage { limit / 8 } else { 0 };
            free < limit.saturating_add(hysteresis)
        };
        Shortage::BELOW.into_iter().find(is_there).map_or(Shortage::None, |(shortage, _)| shortage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_kind_after_the_other_gives_way_and_comes_back_a_little_later() {
        let of = |free, before| Shortage::of(free, 800, before);
        let falling = [3200, 3199, 1600, 1599, 800, 799];
        let told = falling.map(|free| of(free, Shortage::None));
        use Shortage::{Keys, None, Streams, Tables};
        assert_eq!(told, [None, Streams, Streams, Tables, Tables, Keys]);
        assert_eq!([899, 900].map(|free| of(free, Keys)), [Keys, Tables]);
        assert_eq!([1799, 1800].map(|free| of(free, Tables)), [Tables, Streams]);
        assert_eq!([3599, 3600].map(|free| of(free, Streams)), [Streams, None]);
        assert_eq!(Shortage::of(0, 0, None), None, "nothing is reserved");
        assert_eq!([Streams, Tables, Keys].map(|level| level.begins_below(800)), [3200, 1600, 800]);
    }
}
