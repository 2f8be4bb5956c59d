//! Object names: the text of `regclass` and its like, and the labels of enums.
//!
//! Names follow the rules of SQL: a type is read by the parser, and any other name as a list of
//! identifiers. Functions and operators are those of `pg_proc` and `pg_operator`.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::extensions::unaccent;
use sql_types::identifier::{parse_name, quoted, split_name};
use sql_types::search::dictionaries::Dictionary;
use sql_types::search::dictionary_named;
use sql_types::value::data_type::{DataType, array_of, element_of, oid, relation_of_rows};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::invalid_text;
use sql_types::value::type_catalog::TypeCatalog;

use crate::bind::builtins;
use crate::catalog::declarations::Operator;
use crate::catalog::extensions::UNACCENT;
use crate::catalog::{Catalog, Enum};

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
        if let Some(entry) = self.enums.get(&kind) {
            return label_position(entry, text);
        }
        let number = match text.parse::<u32>() {
            Ok(number) => number,
            Err(_) if text == "-" && kind != oid::REGOPER => 0,
            Err(_) => ObjectNames { catalog: self, search_path }.find(text, kind)?,
        };
        Ok(Datum::Int(number.into()))
    }

    fn name_of(&self, value: i64, kind: u32, search_path: &[String]) -> Option<String> {
        if let Some(entry) = self.enums.get(&kind) {
            let label = entry.labels.iter().find(|label| label.position == value);
            return label.map(|label| label.name.clone());
        }
        match u32::try_from(value).ok()? {
            0 if !matches!(kind, oid::XID | oid::REGOPER | oid::REGOPERATOR) => Some("-".into()),
            number => ObjectNames { catalog: self, search_path }.shown(number, kind),
        }
    }
}

fn label_position(entry: &Enum, text: &str) -> Result<Datum, Error> {
    let label = entry.labels.iter().find(|label| label.name == text);
    let message = format!("invalid input value for enum {}: \"{text}\"", entry.name);
    let label = label.ok_or_else(|| Error::new(state::INVALID_TEXT, message))?;
    Ok(Datum::Int(label.position))
}

/// The names of objects, as a session with this search path reads and writes them.
#[derive(Clone, Copy)]
pub(crate) struct ObjectNames<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) search_path: &'a [String],
}

/// A function or an operator.
struct Overload {
    oid: u32,
    schema: u32,
    /// An operator has two, of which the first may be 0.
    types: Vec<u32>,
}

impl ObjectNames<'_> {
    /// Finds the object for a value of the type `kind`.
    pub(crate) fn find(self, text: &str, kind: u32) -> Result<u32, Error> {
        match kind {
            oid::REGTYPE => self.find_type(text),
            oid::REGPROC | oid::REGOPER => self.find_overload(text, kind, (text, None)),
            oid::REGPROCEDURE | oid::REGOPERATOR => {
                let (name, types) = split_signature(text)?;
                let find = |name: &str| match name.eq_ignore_ascii_case("none") {
                    true if kind == oid::REGOPERATOR => Ok(0),
                    _ => self.find_type(name),
                };
                let types: Vec<u32> = types.into_iter().map(find).collect::<Result<_, _>>()?;
                self.find_overload(text, kind, (name, Some(&types)))
            }
            // Stored definitions of earlier releases may have blanks in names without quotes.
            _ => self.find_named(text, kind).or_else(|error| parse_name(text).and(Err(error))),
        }
    }

    fn find_named(self, text: &str, kind: u32) -> Result<u32, Error> {
        let (catalog, owned) = (self.catalog, split_name(text));
        let parts: Vec<&str> = owned.iter().map(String::as_str).collect();
        let missing = |code, noun: &str| {
            Error::new(code, format!("{noun} \"{}\" does not exist", parts.join(".")))
        };
        match kind {
            oid::REGCLASS if parts.len() > 3 => {
                let message =
                    format!("improper relation name (too many dotted names): {}", parts.join("."));
                Err(Error::new(state::SYNTAX_ERROR, message))
            }
            oid::REGCLASS => {
                self.schemas(&owned)?;
                let found = catalog.find_relation(&parts, self.search_path);
                found.ok_or_else(|| missing(state::UNDEFINED_TABLE, "relation"))
            }
            oid::REGNAMESPACE | oid::REGROLE if parts.len() > 1 => {
                Err(Error::new(state::INVALID_NAME, "invalid name syntax"))
            }
            oid::REGNAMESPACE => self.schemas(&[&owned[..], &owned].concat()).map(|all| all[0]),
            oid::REGROLE => Err(missing(state::UNDEFINED_OBJECT, "role")),
            oid::REGCOLLATION => match catalog.find_collation(&owned, self.search_path) {
                Some(collation) => Ok(collation.oid),
                None => Err(missing(state::UNDEFINED_OBJECT, "collation")),
            },
            oid::REGCONFIG => Ok(catalog.find_configuration(&parts, self.search_path)?.oid()),
            // Like the types of extensions, this dictionary is found under any schema.
            oid::REGDICTIONARY
                if parts.last() == Some(&UNACCENT)
                    && catalog.extension_named(UNACCENT).is_some() =>
            {
                Ok(unaccent::DICTIONARY)
            }
            oid::REGDICTIONARY => Ok(dictionary_named(text)?.oid()),
            _ => Err(invalid_text(DataType::plain(kind), text)),
        }
    }

    /// The schemas in which a name is looked up.
    fn schemas(self, parts: &[String]) -> Result<Vec<u32>, Error> {
        match parts {
            [.., schema, _] => match self.catalog.schema_named(schema) {
                Some(schema) => Ok(vec![schema]),
                None => Err(Catalog::schema_missing(schema)),
            },
            _ => Ok(self.catalog.searched_with_catalog(self.search_path)),
        }
    }

    fn find_type(self, text: &str) -> Result<u32, Error> {
        let name = sql_syntax::parse_type(text)?;
        self.schemas(&crate::names::parts(&name.name))?;
        let found = self.catalog.find_type(&name.name.parts(), self.search_path);
        let found = found.and_then(|kind| match name.is_array && element_of(kind).is_none() {
            true => array_of(kind),
            false => Some(kind),
        });
        found.ok_or_else(|| {
            let (shown, brackets) =
                (name.name.parts().join("."), ["", "[]"][name.is_array as usize]);
            Error::new(
                state::UNDEFINED_OBJECT,
                format!("type \"{shown}{brackets}\" does not exist"),
            )
        })
    }

    fn find_overload(
        self,
        text: &str,
        kind: u32,
        (name, types): (&str, Option<&[u32]>),
    ) -> Result<u32, Error> {
        let parts = parse_name(name)?;
        let mut found = self.overloads(&parts[parts.len() - 1], kind, &self.schemas(&parts)?);
        let is_same = |(named, own): (&u32, &u32)| {
            named == own
                || self
                    .catalog
                    .domains
                    .get(named)
                    .is_some_and(|it| it.base.oid == *own && !it.is_range())
        };
        let has = |one: &Overload, types: &[u32]| {
            types.len() == one.types.len() && types.iter().zip(&one.types).all(is_same)
        };
        found.retain(|one| types.is_none_or(|types| has(one, types)));
        found.sort_by_key(|one| types.is_some_and(|types| types != one.types));
        found.truncate(if types.is_some() { 1 } else { found.len() });
        // A stored definition keeps such a name as text, and must outlive a further overload.
        let stored = found.iter().find(|one| one.oid >= oid::FIRST_USER && types.is_none());
        let is_function = matches!(kind, oid::REGPROC | oid::REGPROCEDURE);
        let (code, message) = match (stored, &found[..]) {
            (Some(only), _) | (None, [only]) => return Ok(only.oid),
            (None, []) if is_function => {
                (state::UNDEFINED_FUNCTION, format!("function \"{text}\" does not exist"))
            }
            (None, []) => (state::UNDEFINED_FUNCTION, format!("operator does not exist: {text}")),
            _ if is_function => {
                (state::AMBIGUOUS_FUNCTION, format!("more than one function named \"{text}\""))
            }
            _ => (state::AMBIGUOUS_FUNCTION, format!("more than one operator named {text}")),
        };
        Err(Error::new(code, message))
    }

    /// The functions or operators of a name. One hides those with its types in later schemas.
    fn overloads(self, name: &str, kind: u32, schemas: &[u32]) -> Vec<Overload> {
        let mut all = Vec::new();
        if matches!(kind, oid::REGPROC | oid::REGPROCEDURE) {
            let stored = self.catalog.routines.values().filter(|routine| routine.name == name);
            all.extend(stored.map(|it| (it.oid, Some(it.schema), it.input_types())));
            let builtin = builtins::named(name).iter().map(|builtin| &builtin.procedure);
            all.extend(
                builtin.map(|it| (it.oid, it.home.schema(self.catalog), it.arguments.clone())),
            );
        } else {
            let named = builtins::operators().iter().filter(|operator| operator.symbol == name);
            all.extend(
                named.map(|it| (it.oid, it.home.schema(self.catalog), vec![it.left, it.right])),
            );
        }
        let mut found: Vec<Overload> = Vec::new();
        for &schema in schemas {
            for (oid, _, types) in all.iter().filter(|(_, own, _)| *own == Some(schema)) {
                if found.iter().all(|earlier| earlier.types != *types) {
                    found.push(Overload { oid: *oid, schema, types: types.clone() });
                }
            }
        }
        found
    }

    /// The text of a value of the type `kind`; `None` if no object has this number.
    pub(crate) fn shown(self, number: u32, kind: u32) -> Option<String> {
        let Self { catalog, search_path } = self;
        match kind {
            oid::REGCLASS => catalog.shown_relation(number, search_path),
            oid::REGTYPE => Some(catalog.type_name(number, search_path)),
            oid::REGNAMESPACE => catalog.schemas.get(&number).map(|schema| quoted(&schema.name)),
            oid::REGCOLLATION => {
                let collation = catalog.collation(number)?;
                let is_visible = catalog.is_collation_visible(collation, search_path);
                Some(self.qualified(collation.schema, quoted(&collation.name), is_visible))
            }
            oid::REGCONFIG => catalog.shown_configuration(number, search_path),
            oid::REGDICTIONARY if number == unaccent::DICTIONARY => {
                let schema = catalog.extension_named(UNACCENT)?.schema;
                let is_visible = catalog.searched_with_catalog(search_path).contains(&schema);
                Some(self.qualified(schema, UNACCENT.to_owned(), is_visible))
            }
            oid::REGDICTIONARY => Dictionary::numbered(number).map(Dictionary::name),
            oid::REGPROC | oid::REGPROCEDURE => {
                let (name, schema, types) = match catalog.routines.get(&number) {
                    Some(routine) => (&*routine.name, routine.schema, routine.input_types()),
                    None => {
                        let builtin = builtins::procedure(number)?;
                        (builtin.name, builtin.home.schema(catalog)?, builtin.arguments.clone())
                    }
                };
                Some(self.shown_overload(name, &Overload { oid: number, schema, types }, kind))
            }
            oid::REGOPER | oid::REGOPERATOR => {
                let Operator { symbol, home, left, right, .. } = builtins::operator(number)?;
                let (schema, types) = (home.schema(catalog)?, vec![*left, *right]);
                Some(self.shown_overload(symbol, &Overload { oid: number, schema, types }, kind))
            }
            _ => None,
        }
    }

    fn shown_overload(self, name: &str, overload: &Overload, kind: u32) -> String {
        let searched = self.catalog.searched_with_catalog(self.search_path);
        let found = self.overloads(name, kind, &searched);
        let is_visible = found.iter().any(|one| one.oid == overload.oid);
        let name = match kind {
            oid::REGPROC | oid::REGPROCEDURE => quoted(name),
            _ => name.to_owned(),
        };
        if matches!(kind, oid::REGPROC | oid::REGOPER) {
            return self.qualified(overload.schema, name, is_visible && found.len() == 1);
        }
        let types = overload.types.iter().map(|kind| match kind {
            0 => "NONE".to_owned(),
            kind => self.catalog.type_name(*kind, self.search_path),
        });
        let types = types.collect::<Vec<_>>().join(",");
        format!("{}({types})", self.qualified(overload.schema, name, is_visible))
    }

    fn qualified(self, schema: u32, name: String, is_visible: bool) -> String {
        match is_visible {
            true => name,
            false => format!("{}.{name}", quoted(self.catalog.schema_name(schema))),
        }
    }
}

/// Splits `name(type, type(1, 2))` into the name and the types.
fn split_signature(text: &str) -> Result<(&str, Vec<&str>), Error> {
    let invalid = |what: &str| Err(Error::new(state::INVALID_TEXT, format!("expected a {what}")));
    let (mut pieces, mut start, mut depth, mut is_quoted) = (Vec::new(), 0, 0_usize, false);
    for (at, letter) in text.char_indices() {
        let ends_piece = match letter {
            '"' => {
                is_quoted = !is_quoted;
                false
            }
            _ if is_quoted => false,
            '(' => {
                depth += 1;
                depth == 1
            }
            ')' if depth > 0 => {
                depth -= 1;
                depth == 0
            }
            ',' => depth == 1,
            _ => false,
        };
        if ends_piece {
            pieces.push(text[start..at].trim());
            start = at + 1;
        }
    }
    match &pieces[..] {
        [] => invalid("left parenthesis"),
        _ if depth > 0 || !text[start..].trim().is_empty() => invalid("right parenthesis"),
        [name, ""] => Ok((name, Vec::new())),
        [_, types @ ..] if types.contains(&"") => invalid("type name"),
        [name, types @ ..] => Ok((name, types.to_vec())),
    }
}
