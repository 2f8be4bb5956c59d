//! Offset: a scan passes the rows that OFFSET leaves out by their index entries alone.
//!
//! It needs only the columns of its condition for them. If the entries lack one, the rows are read,
//! and only those columns decoded.

use std::sync::Arc;

use super::Cursor;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Covering, Node, Scan};

/// What [`Cursor::skip`] does unless a cursor has a cheaper way.
pub(super) fn read_and_drop(
    cursor: &mut (impl Cursor + ?Sized),
    rows: u64,
    context: &mut Context,
) -> Result<u64> {
    let (mut row, mut skipped) = (Vec::new(), 0);
    while skipped < rows && cursor.next_into(&mut row, context)? {
        skipped += 1;
    }
    Ok(skipped)
}

/// A scan that finds the same rows, and returns none of their columns.
pub(super) fn counting(scan: &Scan) -> Arc<Node> {
    let mut counting = scan.for_checking(scan.conjuncts());
    counting.covering = Covering::of(&counting, &scan.access).map(Arc::new);
    Arc::new(Node::Scan(counting))
}
