//! Declares tables to the node.

use crate::PostgresFace;
use crate::backup_rules::TableRules;
use crate::console::CONSOLE;
use crate::table_metrics;
use node::{Protocol, Service};
use std::sync::Arc;

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: "postgres", usual_port: 5432 }];

/// Tables, served through this face.
#[must_use]
pub fn service(face: PostgresFace) -> Service {
    let shared = Arc::clone(&face.shared);
    Service {
        kinds: vec![rows::kind()],
        faces: vec![Arc::new(face)],
        backup: Some(Box::new(TableRules)),
        metrics: Some(Box::new(move |node, text| table_metrics::render(node, &shared, text))),
        console: CONSOLE,
        ..Service::named("tables")
    }
}
