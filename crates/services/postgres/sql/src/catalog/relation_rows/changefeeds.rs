//! `quorate_changefeeds`: the changefeeds of the database, and how far each has come.

use sql_transactions::Check;
use sql_types::value::datum::Datum;

use super::{Table, optional};
use crate::catalog::Catalog;
use crate::changefeeds::{Progress, pending_copy};
use crate::context::Context;
use crate::outcome::Result;

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let principal = context.principal()?;
    for (relation, feed) in catalog.changefeeds() {
        let progress = Progress::read(context, feed, Check::Never)?;
        let pending = pending_copy(context, feed.storage, Check::Never)?;
        let problem = pending.as_ref().map(|copy| &copy.problem).filter(|text| !text.is_empty());
        let state = match (&pending, problem) {
            _ if progress.is_some() && !context.outside.has_topic(feed.topic_id()) => {
                "topic deleted"
            }
            (_, Some(_)) => "blocked",
            (Some(_), None) => "copying",
            (None, None) => "live",
        };
        // A problem can name a row's key.
        let is_readable =
            principal.reads_whole(relation) && !principal.is_restricted_above(relation, catalog);
        let columns = feed.sent_columns(relation).map(|at| relation.columns[at].name.as_str());
        let copied_rows = progress.map_or(0, |progress| progress.copied_rows);
        table.add(&[
            ("name", Datum::text(&feed.name)),
            ("schemaname", Datum::text(catalog.schema_name(relation.schema))),
            ("tablename", Datum::text(&relation.name)),
            ("columns", Datum::text(columns.collect::<Vec<_>>().join(", "))),
            ("topic", Datum::text(&feed.topic)),
            ("state", Datum::text(state)),
            ("copied_rows", Datum::Int(copied_rows.cast_signed())),
            ("problem", optional(problem.filter(|_| is_readable))),
        ]);
    }
    Ok(())
}
