//! The plans that one member's costliest statements have run with. Nothing is planned for a viewer.

use crate::connection::now_micros;
use node::data_page::first_rows;
use serde_json::{Value, json};
use sql::StatementCosts;

/// As many as the page lists.
const STATEMENTS_MAX: usize = 100;
/// Of the list as JSON.
const LIST_BYTES: usize = 512 << 10;

/// Answers `sql.plans`, for those who may see the statements of all users.
pub(super) fn of_member(costs: &StatementCosts) -> Value {
    let texts: Vec<_> = costs.all().into_iter().take(STATEMENTS_MAX).map(|it| it.text).collect();
    let (plans, now) = (costs.plans(&texts), now_micros());
    let rows = texts.iter().flat_map(|text| {
        plans[text].iter().map(move |plan| {
            json!({
                "text": &**text,
                "database": plan.database,
                "plan": plan.text,
                "age_ms": (now - plan.at).max(0) / 1000,
            })
        })
    });
    let (top, _) = first_rows(rows, LIST_BYTES);
    json!({ "plans": { "top": top, "needs": ["database:*", "write database:*"] } })
}
