//! Whether the names in a temporary view still mean the shared relations that they have meant.

use sql_types::error::{Error, state};

use super::{Catalog, Relation, SharedName};
use crate::outcome::Result;

pub(crate) fn check_shared_names(catalog: &Catalog, view: &Relation) -> Result<()> {
    let is_lost = |known: &&SharedName| name_in(catalog, known).as_ref() != Some(&known.name);
    let Some(SharedName { name, column, .. }) = view.shared_names.iter().find(is_lost) else {
        return Ok(());
    };
    let (code, what) = match column {
        Some(_) => (state::UNDEFINED_COLUMN, "column"),
        None => (state::UNDEFINED_TABLE, "relation"),
    };
    let message = format!(
        "temporary view \"{}\" reads {what} \"{name}\", which another session has renamed or \
         dropped",
        view.name
    );
    Err(Error::new(code, message).hint("Drop the view and create it again.").into())
}

/// What the relation or column is called now. `None` if it was dropped.
pub(crate) fn name_in(catalog: &Catalog, known: &SharedName) -> Option<String> {
    let relation = catalog.relation(known.relation)?;
    match known.column {
        Some(position) => {
            Some(relation.columns.get(position).filter(|it| !it.dropped)?.name.clone())
        }
        None => Some(format!("{}.{}", catalog.schema_name(relation.schema), relation.name)),
    }
}
