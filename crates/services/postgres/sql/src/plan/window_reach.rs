//! Reach: how far behind its own row a window function looks, in the order of its window.

use super::{Expr, FrameBound, FrameUnits, WindowCall, WindowFunction};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    OwnRow,
    Peers,
    Partition,
}

impl WindowCall {
    /// For calls over one window: a row's results follow from the rows up to the first one that
    /// differs from it in these values. `None` if they follow from the rows up to itself.
    pub(crate) fn border(calls: &[Self]) -> Option<Vec<Expr>> {
        let farthest = calls.iter().max_by_key(|call| call.reach())?;
        let order = match farthest.reach() {
            Reach::OwnRow => return None,
            Reach::Peers => &farthest.order[..],
            Reach::Partition => &[],
        };
        Some(farthest.partition.iter().chain(order.iter().map(|key| &key.value)).cloned().collect())
    }

    fn reach(&self) -> Reach {
        if let WindowFunction::Ranking { name, arguments } = &self.function {
            match *name {
                "row_number" | "rank" | "dense_rank" => return Reach::OwnRow,
                // A distance may be negative.
                "lag" if arguments.len() == 1 => return Reach::OwnRow,
                "first_value" | "last_value" | "nth_value" => {}
                _ => return Reach::Partition,
            }
        }
        match (&self.frame.end, self.frame.units) {
            (FrameBound::Unbounded | FrameBound::Following(_), _) => Reach::Partition,
            (_, FrameUnits::Rows) => Reach::OwnRow,
            (_, FrameUnits::Range | FrameUnits::Groups) => Reach::Peers,
        }
    }
}
