//! The names that values stand for: labels of enums, and objects of `regclass` and its like.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::extensions::unaccent;
use sql_types::identifier::quoted;
use sql_types::search::dictionaries::{Configuration, Dictionary};
use sql_types::search::{configuration_named, dictionary_named};
use sql_types::value::cast::split_name;
use sql_types::value::data_type::{DataType, display_name, element_of, oid, relation_of_rows};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::invalid_text;
use sql_types::value::type_catalog::TypeCatalog;

use super::extensions::UNACCENT;
use super::{Catalog, Enum, Routine, extensions, procedures};

impl TypeCatalog for Catalog {
    fn is_enum(&self, kind: u32) -> bool {
        self.enums.contains_key(&kind)
    }

    fn row_fields(&self, kind: u32) -> Option<Arc<[(String, DataType)]>> {
        Catalog::row_fields(self, kind)
    }

    fn field_domains(&self, kind: u32) -> Vec<Option<u32>> {
        let relation = relation_of_rows(kind).and_then(|oid| self.relation(oid));
        let columns = relation.into_iter().flat_map(|relation| relation.live_columns());
        columns.map(|(_, column)| column.domain).collect()
    }

    fn shown_type(&self, data_type: DataType, search_path: &[String]) -> String {
        Catalog::shown_type(self, data_type, search_path)
    }

    fn value_named(&self, text: &str, kind: u32, search_path: &[String]) -> Result<Datum, Error> {
        name_to_oid(text, kind, self, search_path)
    }

    fn name_of(&self, value: i64, kind: u32, search_path: &[String]) -> Option<String> {
        oid_to_name(value, kind, self, search_path)
    }
}

impl Catalog {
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
        let place = |schema| search_path.iter().position(|name| name == self.schema_name(schema));
        let Some(own) = place(routine.schema) else { return false };
        !self.routines.values().any(|other| {
            other.name == routine.name
                && other.input_types() == routine.input_types()
                && place(other.schema).is_some_and(|place| place < own)
        })
    }
}

/// Finds what a text names: a relation, type, schema or the label of an enum.
fn name_to_oid(
    text: &str,
    kind: u32,
    catalog: &Catalog,
    search_path: &[String],
) -> Result<Datum, Error> {
    if let Some(entry) = catalog.enums.get(&kind) {
        return label_position(entry, text);
    }
    if let Ok(number) = text.parse::<u32>() {
        return Ok(Datum::Int(i64::from(number)));
    }
    if text == "-" {
        return Ok(Datum::Int(0));
    }
    let parts = split_name(text);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let missing =
        |code, what: &str| Err(Error::new(code, format!("{what} \"{text}\" does not exist")));
    let found = match kind {
        oid::REGCLASS => match catalog.find_relation(&parts, search_path) {
            Some(oid) => oid,
            None => return missing(state::UNDEFINED_TABLE, "relation"),
        },
        oid::REGTYPE => match catalog.find_type(&parts, search_path) {
            Some(oid) => oid,
            None => return missing(state::UNDEFINED_OBJECT, "type"),
        },
        oid::REGNAMESPACE => match catalog.schema_named(parts.last().copied().unwrap_or("")) {
            Some(oid) => oid,
            None => return missing(state::INVALID_SCHEMA, "schema"),
        },
        oid::REGROLE => return missing(state::UNDEFINED_OBJECT, "role"),
        oid::REGCONFIG => configuration_named(text)?.oid(),
        oid::REGDICTIONARY if names_unaccent(&parts, catalog) => unaccent::DICTIONARY,
        oid::REGDICTIONARY => dictionary_named(text)?.oid(),
        oid::REGPROC | oid::REGPROCEDURE
            if stored_routine(text, kind, catalog, search_path).is_some() =>
        {
            stored_routine(text, kind, catalog, search_path).unwrap_or(0)
        }
        oid::REGPROC => {
            let mut found = procedures::named(parts.last().copied().unwrap_or(""));
            match (found.next(), found.next()) {
                (Some(only), None) => only.oid,
                (None, _) => return missing(state::UNDEFINED_FUNCTION, "function"),
                _ => {
                    let message = format!("more than one function named \"{text}\"");
                    return Err(Error::new(state::AMBIGUOUS_FUNCTION, message));
                }
            }
        }
        oid::REGPROCEDURE if text.ends_with(')') => {
            // Names without parameters differ, but for a few.
            let name = split_name(text.split('(').next().unwrap_or("")).pop().unwrap_or_default();
            match procedures::named(&name).next() {
                Some(found) => found.oid,
                None => return missing(state::UNDEFINED_FUNCTION, "function"),
            }
        }
        oid::REGPROCEDURE | oid::REGCOLLATION | oid::REGOPER | oid::REGOPERATOR => {
            return Err(Error::unsupported(format!(
                "The name of an object as {}",
                display_name(DataType::plain(kind))
            )));
        }
        _ => return Err(invalid_text(DataType::plain(kind), text)),
    };
    Ok(Datum::Int(i64::from(found)))
}

fn label_position(entry: &Enum, text: &str) -> Result<Datum, Error> {
    let label = entry.labels.iter().find(|label| label.name == text);
    let message = format!("invalid input value for enum {}: \"{text}\"", entry.name);
    let label = label.ok_or_else(|| Error::new(state::INVALID_TEXT, message))?;
    Ok(Datum::Int(label.position))
}

/// Finds a function of a user by its name, with its types if they are written.
fn stored_routine(text: &str, kind: u32, catalog: &Catalog, search_path: &[String]) -> Option<u32> {
    let (name, types) = match text.split_once('(') {
        Some((name, types)) if kind == oid::REGPROCEDURE => {
            let types = types.trim_end().strip_suffix(')')?.split(',').map(str::trim);
            let types = types.filter(|one| !one.is_empty()).map(|one| {
                let parts = split_name(one);
                let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
                catalog.find_type(&parts, search_path)
            });
            (name, Some(types.collect::<Option<Vec<u32>>>()?))
        }
        _ => (text, None),
    };
    let parts = split_name(name);
    let (name, schema) = parts.split_last()?;
    let mut found = catalog.routines.values().filter(|routine| {
        let own = catalog.schema_name(routine.schema);
        routine.name == *name
            && match schema {
                [] => search_path.iter().any(|searched| searched == own),
                [.., schema] => schema == own,
            }
            && types.as_ref().is_none_or(|types| {
                *types == routine.input_types() || *types == routine.base_input_types()
            })
    });
    found.next().map(|routine| routine.oid)
}

/// Like the types of extensions, the dictionary of `unaccent` is found under any schema.
fn names_unaccent(parts: &[&str], catalog: &Catalog) -> bool {
    parts.last() == Some(&UNACCENT) && catalog.extension_named(UNACCENT).is_some()
}

/// The text of a number that names something; `None` shows the number.
fn oid_to_name(value: i64, kind: u32, catalog: &Catalog, search_path: &[String]) -> Option<String> {
    if let Some(entry) = catalog.enums.get(&kind) {
        let label = entry.labels.iter().find(|label| label.position == value);
        return label.map(|label| label.name.clone());
    }
    let number = u32::try_from(value).ok()?;
    if number == 0 && !matches!(kind, oid::XID | oid::REGOPER | oid::REGOPERATOR) {
        return Some("-".to_owned());
    }
    match kind {
        oid::REGCLASS => catalog.shown_relation(number, search_path),
        oid::REGTYPE => Some(catalog.type_name(number, search_path)),
        oid::REGNAMESPACE => catalog.schemas.get(&number).map(|schema| schema.name.clone()),
        oid::REGCONFIG => Configuration::numbered(number).map(|found| found.name().to_owned()),
        oid::REGDICTIONARY if number == unaccent::DICTIONARY => {
            let schema = catalog.schema_name(catalog.extension_named(UNACCENT)?.schema);
            Some(match search_path.iter().any(|searched| searched == schema) {
                true => UNACCENT.to_owned(),
                false => format!("{}.{UNACCENT}", quoted(schema)),
            })
        }
        oid::REGDICTIONARY => Dictionary::numbered(number).map(Dictionary::name),
        oid::REGPROC | oid::REGPROCEDURE if catalog.routines.contains_key(&number) => {
            let shown = catalog.shown_routine(catalog.routines.get(&number)?, search_path);
            let name = shown.split('(').next().unwrap_or_default();
            Some(if kind == oid::REGPROC { name.to_owned() } else { shown })
        }
        oid::REGPROC => procedures::numbered(number).map(|found| {
            let is_only = procedures::named(found.name).count() == 1;
            if is_only { found.name.to_owned() } else { format!("pg_catalog.{}", found.name) }
        }),
        oid::REGPROCEDURE => procedures::numbered(number).map(|found| {
            let types = found.arguments.iter().map(|kind| display_name(DataType::plain(*kind)));
            format!("{}({})", found.name, types.collect::<Vec<_>>().join(","))
        }),
        _ => None,
    }
}
