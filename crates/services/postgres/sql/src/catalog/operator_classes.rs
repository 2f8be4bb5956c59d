//! Operator classes: the orders of values that an index can have, by PostgreSQL's names and
//! numbers.
//!
//! All have the same effect here, because texts are compared by their bytes. Clients that compare
//! schemas look at the names. They read the whole list, so it also holds the classes of methods and
//! types that are missing here.

use std::sync::LazyLock;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, category, oid};
use sql_types::value::range::range_of;

use super::Catalog;
use super::index_methods::access_method;

#[derive(Debug)]
pub(crate) struct OperatorClass {
    pub(crate) oid: u32,
    /// Number in pg_am.
    pub(crate) method: u32,
    pub(crate) name: &'static str,
    pub(crate) family: u32,
    pub(crate) data_type: u32,
    pub(crate) is_default: bool,
    pub(crate) key_type: u32,
    /// The extension that brings it.
    pub(crate) extension: Option<&'static str>,
}

static CLASSES: LazyLock<Vec<OperatorClass>> = LazyLock::new(|| {
    let lines = include_str!("operator_classes.txt").lines();
    lines.map(|line| read(line).expect("the table of operator classes is complete")).collect()
});

fn read(line: &'static str) -> Option<OperatorClass> {
    let mut words = line.split(' ');
    Some(OperatorClass {
        oid: words.next()?.parse().ok()?,
        method: words.next()?.parse().ok()?,
        name: words.next()?,
        family: words.next()?.parse().ok()?,
        data_type: words.next()?.parse().ok()?,
        is_default: words.next()? == "t",
        key_type: words.next()?.parse().ok()?,
        extension: words.next(),
    })
}

pub(crate) fn all() -> &'static [OperatorClass] {
    &CLASSES
}

/// The class that an index of `method` has for values of a type; 0 if there is none.
pub(crate) fn find(method: u32, name: Option<&str>, data_type: u32) -> u32 {
    lookup(method, name, data_type).map_or(0, |class| class.oid)
}

/// Checks the class of an index key, or that the key's type has a default class.
pub(crate) fn check(
    catalog: &Catalog,
    method: &str,
    name: Option<&str>,
    data_type: u32,
) -> Result<(), Error> {
    let found = lookup(access_method(method), name, data_type);
    let shown = catalog.shown_type(DataType::plain(data_type), &["public".to_owned()]);
    let missing = match (found.filter(|class| class.exists_in(catalog)), name) {
        (Some(class), _) if accepted_as(data_type).contains(&class.data_type) => return Ok(()),
        (Some(OperatorClass { name, .. }), _) => {
            let message = format!("operator class \"{name}\" does not accept data type {shown}");
            return Err(Error::new(state::DATATYPE_MISMATCH, message));
        }
        (None, Some(name)) => format!("operator class \"{name}\" does not exist"),
        (None, None) => format!("data type {shown} has no default operator class"),
    };
    Err(Error::new(state::UNDEFINED_OBJECT, format!("{missing} for access method \"{method}\"")))
}

impl OperatorClass {
    pub(crate) fn exists_in(&self, catalog: &Catalog) -> bool {
        self.extension.is_none_or(|name| catalog.extension_named(name).is_some())
    }
}

fn lookup(method: u32, name: Option<&str>, data_type: u32) -> Option<&'static OperatorClass> {
    let classes = || CLASSES.iter().filter(|class| class.method == method);
    let default_of = |kind| classes().find(|class| class.is_default && class.data_type == kind);
    match name {
        Some(name) => classes().find(|class| class.name == name),
        None => accepted_as(data_type).into_iter().find_map(default_of),
    }
}

/// The types whose classes serve a type: its own, and a more general one.
pub(crate) fn accepted_as(data_type: u32) -> [u32; 2] {
    let general = match (data_type, category(data_type)) {
        (oid::VARCHAR | oid::CITEXT, _) => oid::TEXT,
        (oid::CIDR, _) => oid::INET,
        (oid::EARTH, _) => oid::CUBE,
        (oid::VARBIT, _) => oid::BIT,
        (oid::REGCLASS | oid::REGTYPE | oid::REGPROC | oid::REGCONFIG, _) => oid::OID,
        (_, 'A') => oid::ANYARRAY,
        (_, 'C') => oid::RECORD,
        (_, 'E') => oid::ANYENUM,
        (_, 'R') if range_of(data_type).is_some() => oid::ANYMULTIRANGE,
        (_, 'R') => oid::ANYRANGE,
        _ => data_type,
    };
    [data_type, general]
}
