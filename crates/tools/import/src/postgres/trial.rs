//! Uses the loaded schema as the import and the application will: copies some rows of each table,
//! fills the materialized views, and looks into the functions. The caller rolls all of it back.

use std::collections::BTreeSet;

use super::catalog::{self, Table};
use super::schema::Loaded;
use super::session::{Session, identifier, sqlstate};
use super::{Import, Sessions, function_bodies, materialized_views};
use crate::failure::{Failure, Result};
use crate::limits::{COPY_BYTES, TRIAL_ROWS};

/// Adds what would stop the import to the refusals.
pub(super) fn run(
    import: &Import,
    sessions: &mut Sessions,
    loaded: &mut Loaded<'_>,
    skipped: &BTreeSet<String>,
) -> Result<()> {
    let Sessions { old, new } = sessions;
    if new.attempt(|new| new.execute(&import.writer_settings()).map(drop))?.is_some() {
        // `blockers` has said that the user is no superuser.
        return Ok(());
    }
    let created: BTreeSet<&str> = loaded.created.iter().map(|it| it.title.as_str()).collect();
    let mut failures = Vec::new();
    for table in catalog::tables(old, skipped)?.into_values() {
        let title = table.name.title("TABLE");
        let lines = if created.contains(&*title) { first_rows(old, &table)? } else { Vec::new() };
        if !lines.is_empty() {
            let copy = format!("copy {} from stdin", table.copied());
            let refusal = new.attempt(|new| new.copy_in(&copy, &lines))?;
            failures
                .extend(refusal.map(|why| (title, format!("its rows cannot be copied: {why}"))));
        }
    }
    let mut views = materialized_views::populated(old, skipped)?;
    views.retain(|view| created.contains(&*view.title(materialized_views::KIND)));
    let refresh = |new: &mut Session, sql: &str| new.attempt(|new| new.execute(sql).map(drop));
    for (title, why) in materialized_views::fill(new, views, refresh)? {
        // Other errors can come from the rows that are missing here.
        if ["42", "0A"].iter().any(|class| sqlstate(&why).starts_with(class)) {
            failures.push((title, format!("it cannot be refreshed: {why}")));
        }
    }
    for (title, why) in failures {
        loaded.refusals.add_cause(&title, why);
    }
    function_bodies::warn_of_failures(old, new, &loaded.created)
}

/// In COPY's format. A table that the user cannot read has none.
fn first_rows(old: &mut Session, table: &Table) -> Result<Vec<u8>> {
    let columns: Vec<_> = table.columns.iter().map(|column| identifier(&column.name)).collect();
    let (columns, name, mut lines) = (columns.join(", "), table.name.sql(), Vec::new());
    let sql = format!("copy (select {columns} from only {name} limit {TRIAL_ROWS}) to stdout");
    let read = old.run(&sql, &mut |message| {
        if message.kind == b'd' && lines.len() < COPY_BYTES {
            lines.extend_from_slice(&message.content);
        }
        Ok(())
    });
    match read {
        Ok(()) | Err(Failure::Doubtful(_)) => Ok(lines),
        Err(failure) => Err(failure),
    }
}
