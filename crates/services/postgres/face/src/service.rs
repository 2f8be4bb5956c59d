//! Declares tables to the node.

use crate::PostgresFace;
use crate::backup_rules::TableRules;
use crate::console::CONSOLE;
use crate::front_end::Shared;
use crate::{database_sizes, repair, table_metrics};
use clocks::GroupId;
use node::{Accounting, HeldSnapshot, NodeHandle, Protocol, Service};
use std::sync::Arc;
use tasks::SharedHost;

pub(crate) const NAME: &str = "tables";

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "postgres", usual_port: 5432 }];

/// Tables, served through this face.
#[must_use]
pub fn service(face: PostgresFace) -> Service {
    let [shared, holder, slots, repaired, asked] = [(); 5].map(|()| Arc::clone(&face.shared));
    Service {
        kinds: vec![sql_rows::kind()],
        copied_kind: Some(sql_rows::CODE),
        faces: vec![Arc::new(face)],
        backup: Some(Box::new(TableRules)),
        metrics: Some(Box::new(move |node, text| table_metrics::render(node, &shared, text))),
        held_snapshot: Some(Box::new(move |node| held_snapshot(node, &holder))),
        replication_slots: Some(Box::new(move || crate::slot_reports::reports(&slots.tables))),
        repair: Some(Box::new(move |node, request| {
            Box::pin(repair::run(node, Arc::clone(&repaired), request))
        })),
        home_of: Some(Box::new(move |node, name| {
            Box::pin(home_of(node, Arc::clone(&asked), name))
        })),
        console: CONSOLE,
        accounting: Some(Accounting::rejecting(Some("database:"), database_sizes::meter)),
        ..Service::named(NAME)
    }
}

/// A name that no database has counts as one of the first group, so that the answer does not tell
/// which databases exist.
async fn home_of(
    node: NodeHandle,
    shared: Arc<Shared>,
    name: String,
) -> Result<Option<GroupId>, String> {
    let host: SharedHost = Arc::new(node);
    let home = shared.tables.find_home(&host, move |rows| sql::database_named(rows, &name)).await?;
    Ok(home.map(|home| home.group))
}

fn held_snapshot(node: &NodeHandle, shared: &Shared) -> Option<HeldSnapshot> {
    let held = shared.tables.oldest_hold(node)?;
    let process_id = shared.sessions.process_id(held.session)?;
    Some(HeldSnapshot { timestamp: held.at.0, seconds: held.age.as_secs(), process_id })
}
