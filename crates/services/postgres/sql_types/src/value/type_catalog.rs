//! Type Catalog: what values need to know of the types and objects that users have defined.

use std::sync::Arc;

use super::data_type::DataType;
use super::datum::Datum;
use crate::error::Error;

/// Types are given by their oids.
pub trait TypeCatalog {
    fn is_enum(&self, kind: u32) -> bool;

    /// The names and types of the fields, if the type is that of a relation's rows.
    fn row_fields(&self, kind: u32) -> Option<Arc<[(String, DataType)]>>;

    /// The domain of each of these fields, if it has one.
    fn field_domains(&self, kind: u32) -> Vec<Option<u32>>;

    /// As a message names the type.
    fn shown_type(&self, data_type: DataType, search_path: &[String]) -> String;

    /// Reads the label of an enum, or the name of an object as `regclass` and its like take it.
    fn value_named(&self, text: &str, kind: u32, search_path: &[String]) -> Result<Datum, Error>;

    /// The label or name that such a value stands for; `None` shows the number.
    fn name_of(&self, value: i64, kind: u32, search_path: &[String]) -> Option<String>;
}

/// What values of `regrole` stand for.
pub trait RoleNames {
    fn role_named(&self, name: &str) -> Option<u32>;

    fn name_of_role(&self, oid: u32) -> Option<String>;
}

/// Of a database in which nothing is defined.
#[cfg(test)]
pub(crate) struct EmptyCatalog;

#[cfg(test)]
impl TypeCatalog for EmptyCatalog {
    fn is_enum(&self, _: u32) -> bool {
        false
    }

    fn row_fields(&self, _: u32) -> Option<Arc<[(String, DataType)]>> {
        None
    }

    fn field_domains(&self, _: u32) -> Vec<Option<u32>> {
        Vec::new()
    }

    fn shown_type(&self, data_type: DataType, _: &[String]) -> String {
        super::data_type::display_name(data_type)
    }

    fn value_named(&self, text: &str, kind: u32, _: &[String]) -> Result<Datum, Error> {
        Err(super::text_form::invalid_text(DataType::plain(kind), text))
    }

    fn name_of(&self, _: i64, _: u32, _: &[String]) -> Option<String> {
        None
    }
}
