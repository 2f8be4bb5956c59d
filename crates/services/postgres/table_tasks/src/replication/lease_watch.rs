//! Lease Watch: ends a slot's lease once this member has seen it unrenewed for a lease's length.
//!
//! A lease names its end by the wall clock of its holder. If that clock was hours ahead when its
//! node failed, the slot would stay taken for hours. So each member also times what it sees.

use clocks::Monotonic;
use sql_replication::Lease;
use sql_replication::limits::SLOT_LEASE;
use std::collections::BTreeMap;

/// By database: each lease of the last read, and since when this member has known it unchanged.
#[derive(Default)]
pub(crate) struct LeaseWatch(BTreeMap<u32, Vec<(Lease, Monotonic)>>);

impl LeaseWatch {
    /// Takes all leases of a database, from a read that began at `began` and ended at `ended`.
    pub(super) fn end_abandoned<'a>(
        &mut self,
        database: u32,
        leases: impl Iterator<Item = &'a mut Lease>,
        (began, ended): (Monotonic, Monotonic),
    ) {
        let known = self.0.remove(&database).unwrap_or_default();
        for lease in leases {
            let since = known.iter().find(|(it, _)| it == lease).map_or(ended, |(_, since)| *since);
            self.0.entry(database).or_default().push((*lease, since));
            if began >= since.after(SLOT_LEASE) {
                lease.until_ms = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_lease_from_a_clock_that_is_ahead_ends_unless_it_is_renewed() {
        let mut watch = LeaseWatch::default();
        let mut end_of = |until_ms, [began, ended]: [u64; 2]| {
            let at = |seconds| Monotonic::default().after(Duration::from_secs(seconds));
            let mut lease = Lease { token: 1, process_id: 1, until_ms };
            watch.end_abandoned(7, std::iter::once(&mut lease), (at(began), at(ended)));
            lease.until_ms
        };
        assert_eq!(end_of(9_000_000, [0, 1]), 9_000_000);
        assert_eq!(end_of(9_020_000, [20, 21]), 9_020_000, "it was renewed");
        assert_eq!(end_of(9_020_000, [22, 60]), 9_020_000, "this read was slow");
        assert_eq!(end_of(9_020_000, [61, 61]), 0);
        assert_eq!(end_of(9_020_000, [62, 62]), 0);
    }
}
