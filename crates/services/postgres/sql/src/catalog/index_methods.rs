//! Index methods: the rows of `pg_am`. Not here: what is built (`ddl::constraints::methods`).

use super::Catalog;

pub(crate) struct IndexMethod {
    pub(crate) oid: u32,
    pub(crate) name: &'static str,
    /// The extension that brings it.
    pub(crate) extension: Option<&'static str>,
}

static METHODS: [IndexMethod; 8] = [
    IndexMethod { oid: 403, name: "btree", extension: None },
    IndexMethod { oid: 405, name: "hash", extension: None },
    IndexMethod { oid: 783, name: "gist", extension: None },
    IndexMethod { oid: 2742, name: crate::inverted::METHOD, extension: None },
    IndexMethod { oid: 4000, name: "spgist", extension: None },
    IndexMethod { oid: 3580, name: "brin", extension: None },
    IndexMethod { oid: 16_100, name: "hnsw", extension: Some("vector") },
    IndexMethod { oid: 16_101, name: "ivfflat", extension: Some("vector") },
];

pub(crate) fn named(name: &str) -> Option<&'static IndexMethod> {
    METHODS.iter().find(|method| method.name == name)
}

/// The number of an index's method in `pg_am`.
pub(crate) fn access_method(name: &str) -> u32 {
    named(name).map_or(0, |method| method.oid)
}

pub(crate) fn installed(catalog: &Catalog) -> impl Iterator<Item = &'static IndexMethod> {
    let is_installed = move |name: &str| catalog.extension_named(name).is_some();
    METHODS.iter().filter(move |method| method.extension.is_none_or(is_installed))
}
