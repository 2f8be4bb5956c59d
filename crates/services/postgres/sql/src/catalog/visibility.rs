//! Visibility: whether a name without its schema finds a type or a function.

use sql_types::value::data_type::{builtin, element_of, relation_of_rows};

use super::{Catalog, Routine, extensions};

impl Catalog {
    /// Whether a type has this number.
    pub(crate) fn is_type(&self, kind: u32) -> bool {
        let kind = element_of(kind).unwrap_or(kind);
        match relation_of_rows(kind) {
            Some(relation) => self.relation_name(relation).is_some(),
            None if builtin(kind).is_some() => true,
            None => self.enums.contains_key(&kind) || self.domains.contains_key(&kind),
        }
    }

    /// Whether the plain name finds the type. An array is as visible as its elements.
    pub(crate) fn is_type_visible(&self, kind: u32, search_path: &[String]) -> bool {
        let kind = element_of(kind).unwrap_or(kind);
        if let Some(extension) = extensions::of_type(kind).and_then(|it| self.extension_named(it)) {
            return search_path.iter().any(|name| name == self.schema_name(extension.schema));
        }
        let name = self.enums.get(&kind).map(|entry| &entry.name);
        let name = name.or_else(|| self.domains.get(&kind).map(|entry| &entry.name));
        let name = name.or_else(|| Some(&self.relation(relation_of_rows(kind)?)?.name));
        name.is_none_or(|name| self.find_type(&[name], search_path) == Some(kind))
    }

    /// Whether the plain name finds it: a function with the same arguments may come earlier.
    pub(crate) fn is_routine_visible(&self, routine: &Routine, search_path: &[String]) -> bool {
        let searched = self.searched_with_catalog(search_path);
        let place = |schema| searched.iter().position(|one| *one == schema);
        let Some(own) = place(routine.schema) else { return false };
        !self.routines.values().any(|other| {
            other.name == routine.name
                && other.input_types() == routine.input_types()
                && place(other.schema).is_some_and(|place| place < own)
        })
    }
}
