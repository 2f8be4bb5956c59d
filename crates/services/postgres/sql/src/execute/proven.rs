//! Proven conditions: those that a search in an inverted index decides, so that no row is checked.
//!
//! Only the run knows the value that is searched for, and so whether the search is exact. The scan
//! then decodes only what is left to check or to return, and may need no row at all.

use std::sync::Arc;

use crate::plan::{Covering, Expr, Node, Scan};

/// The scan without the conjuncts of its condition at these positions.
pub(super) fn without(scan: &Scan, proven: &[usize]) -> Arc<Node> {
    let open = scan.conjuncts().iter().enumerate().filter(|(at, _)| !proven.contains(at));
    let open: Vec<Expr> = open.map(|(_, condition)| condition.clone()).collect();
    let mut columns = scan.returned.clone();
    if let Some(columns) = &mut columns {
        let used = open.iter().chain(scan.order.iter().map(|key| &key.value));
        for column in used.flat_map(Expr::columns) {
            columns.get_mut(column).into_iter().for_each(|is_used| *is_used = true);
        }
    }
    let condition = (!open.is_empty()).then(|| Expr::and(open));
    let mut scan = Scan { condition, columns, ..scan.clone() };
    scan.covering = Covering::of_places(&scan).map(Arc::new);
    Arc::new(Node::Scan(scan))
}
