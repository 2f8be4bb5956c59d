//! `quorate_changefeeds`: the changefeeds of the database, and how far each has come.

use sql_transactions::Check;
use sql_types::value::datum::Datum;

use super::{Table, optional};
use crate::catalog::Catalog;
use crate::changefeeds::{Progress, Snapshot, pending_copy};
use crate::context::Context;
use crate::outcome::Result;

/// Of a feed with all its partitions.
#[derive(Default)]
struct Status {
    has_begun: bool,
    is_copying: bool,
    copied_rows: u64,
    problem: Option<String>,
}

fn status(context: &mut Context, catalog: &Catalog, name: &str) -> Result<Status> {
    let mut status = Status::default();
    for (_, feed) in catalog.changefeeds().filter(|(_, feed)| feed.name == name) {
        let initial = Progress::read(context, feed, Snapshot::Initial, Check::Never)?;
        let later = Progress::read(context, feed, Snapshot::Later, Check::Never)?;
        let pending = pending_copy(context, feed.storage, Check::Never)?;
        status.has_begun |= initial.is_some();
        status.is_copying |= pending.is_some();
        status.copied_rows += later.or(initial).map_or(0, |progress| progress.copied_rows);
        let problem = pending.map(|copy| copy.problem).filter(|text| !text.is_empty());
        status.problem = status.problem.or(problem);
    }
    Ok(status)
}

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let principal = context.principal()?;
    for (relation, feed) in catalog.changefeeds().filter(|(_, feed)| feed.root.is_none()) {
        let Status { has_begun, is_copying, copied_rows, problem } =
            status(context, catalog, &feed.name)?;
        let state = match (is_copying, &problem) {
            _ if has_begun && !context.outside.has_topic(feed.topic_id()) => "topic deleted",
            (_, Some(_)) => "blocked",
            (true, None) => "copying",
            (false, None) => "live",
        };
        // A problem can name a row's key.
        let is_readable =
            principal.reads_whole(relation) && !principal.is_restricted_above(relation, catalog);
        let columns = feed.sent_columns(relation).map(|at| relation.columns[at].name.as_str());
        table.add(&[
            ("name", Datum::text(&feed.name)),
            ("schemaname", Datum::text(catalog.schema_name(relation.schema))),
            ("tablename", Datum::text(&relation.name)),
            ("columns", Datum::text(columns.collect::<Vec<_>>().join(", "))),
            ("topic", Datum::text(&feed.topic)),
            ("state", Datum::text(state)),
            ("copied_rows", Datum::Int(copied_rows.cast_signed())),
            ("problem", optional(problem.as_ref().filter(|_| is_readable))),
        ]);
    }
    Ok(())
}
