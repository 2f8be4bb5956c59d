//! System views: relations of pg_catalog and information_schema that are queries over others.

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Queries by `schema.name`. In the files, a line `-- schema.name` precedes each one.
static VIEWS: LazyLock<BTreeMap<&'static str, &'static str>> = LazyLock::new(|| {
    let files = [include_str!("system_views.sql"), include_str!("standard_views.sql")];
    let views = files.into_iter().flat_map(|file| file.split("-- ").skip(1));
    views.filter_map(|view| view.split_once('\n')).collect()
});

/// The query of a view, by its name with or without the schema.
pub(crate) fn find(parts: &[&str]) -> Option<&'static str> {
    let name = match parts {
        [name] => format!("pg_catalog.{name}"),
        [.., schema, name] => format!("{schema}.{name}"),
        [] => return None,
    };
    VIEWS.get(name.as_str()).copied()
}
