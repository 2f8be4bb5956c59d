//! Operator classes: the orders of values that an index can have, by PostgreSQL's names and
//! numbers.
//!
//! All have the same effect here, because texts are compared by their bytes. Clients that compare
//! schemas look at the names. They read the whole list, so it also holds the classes of methods and
//! types that are missing here.

use std::sync::LazyLock;

use sql_types::value::data_type::{category, oid};

/// What stands for all enums.
const ANY_ENUM: u32 = 3500;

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
    })
}

pub(crate) fn all() -> &'static [OperatorClass] {
    &CLASSES
}

/// The class that an index of `method` has for values of a type; 0 if there is none.
pub(crate) fn find(method: u32, name: Option<&str>, data_type: u32) -> u32 {
    // A varchar is compared as a text, and arrays have a class of their own.
    let data_type = match data_type {
        oid::VARCHAR => oid::TEXT,
        other if category(other) == 'A' => oid::ANYARRAY,
        other if category(other) == 'E' => ANY_ENUM,
        other => other,
    };
    let fits = |class: &&OperatorClass| match name {
        Some(name) => class.name == name,
        None => class.is_default && class.data_type == data_type,
    };
    let found = CLASSES.iter().filter(|class| class.method == method).find(fits);
    found.map_or(0, |class| class.oid)
}
