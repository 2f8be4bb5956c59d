//! Fills materialized views at the new database. Their rows are not copied.

use std::collections::BTreeSet;

use super::catalog::{self, Name};
use super::session::Session;
use crate::failure::Result;

pub(super) const KIND: &str = "MATERIALIZED VIEW";

pub(super) fn populated(old: &mut Session, skipped: &BTreeSet<String>) -> Result<Vec<Name>> {
    catalog::relations(old, KIND, "c.relkind = 'm' and c.relispopulated", skipped)
}

/// Returns the titles of the views that stay empty, with the reasons. `run` returns why a statement
/// is refused. A view that reads another one fails until that one has its rows.
pub(super) fn fill(
    new: &mut Session,
    mut views: Vec<Name>,
    run: impl Fn(&mut Session, &str) -> Result<Option<String>>,
) -> Result<Vec<(String, String)>> {
    let refresh = |view: &Name, how| format!("refresh materialized view {} with {how}", view.sql());
    // An earlier --finish may have filled them.
    views.iter().try_for_each(|view| run(new, &refresh(view, "no data")).map(drop))?;
    loop {
        let (before, mut failures) = (views.len(), Vec::new());
        for view in std::mem::take(&mut views) {
            if let Some(why) = run(new, &refresh(&view, "data"))? {
                failures.push((view.title(KIND), why));
                views.push(view);
            }
        }
        if failures.len() == before {
            return Ok(failures);
        }
    }
}
