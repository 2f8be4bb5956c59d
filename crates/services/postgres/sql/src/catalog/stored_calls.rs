//! Stored calls: an expression in the catalog names the schema of each function of users, so that
//! it means the same whatever `search_path` says. Clients see the shortest names that work.
//!
//! Expressions that were stored without schemas follow the session's path. Not here: the queries of
//! views (`bind::view_names`).

use sql_types::identifier::quoted;
use sqlparser::tokenizer::{Token, Word};

use super::stored_text::{Edit, edited, quoted_name, with_standard_strings};
use super::{Catalog, Routine};
use crate::bind::is_own_function;

/// A call in a text.
struct Call {
    schema: Option<String>,
    name: String,
    arguments: usize,
}

/// The expression as it is stored for a session with this path.
pub(crate) fn with_schemas(text: &str, catalog: &Catalog, search_path: &[String]) -> String {
    if catalog.routines.is_empty() {
        return text.to_owned();
    }
    rewritten(text, |call| match &call.schema {
        Some(schema) => Some(schema.clone()),
        None if is_own_function(&call.name, call.arguments) => None,
        None => catalog.schema_of_calls(&call.name, search_path).map(str::to_owned),
    })
}

/// The expression as a session with this path is shown it.
pub(crate) fn shown_calls(text: &str, catalog: &Catalog, search_path: &[String]) -> String {
    if catalog.routines.is_empty() {
        return text.to_owned();
    }
    rewritten(text, |call| {
        let schema = call.schema.clone()?;
        catalog.needs_schema(&schema, &call.name, call.arguments, search_path).then_some(schema)
    })
}

/// The expression in a form that is the same whichever release has stored it.
pub(crate) fn plain_calls(text: &str) -> String {
    with_standard_strings(&rewritten(text, |_| None))
}

/// The expression with the names that `after` has for the schemas of its functions.
pub(crate) fn with_schemas_of(text: &str, before: &Catalog, after: &Catalog) -> String {
    rewritten(text, |call| {
        let schema = call.schema.as_deref()?;
        let renamed = before.schema_named(schema).and_then(|oid| after.schemas.get(&oid));
        Some(renamed.map_or(schema, |renamed| &renamed.name).to_owned())
    })
}

impl Catalog {
    /// Whether a call from this path could mean another function without its schema.
    pub(crate) fn needs_schema(
        &self,
        schema: &str,
        name: &str,
        arguments: usize,
        search_path: &[String],
    ) -> bool {
        is_own_function(name, arguments) || self.schema_of_calls(name, search_path) != Some(schema)
    }

    /// The schema in which every call of this name from this path finds its function. There is none
    /// if a later schema has a function of the name that takes other types.
    fn schema_of_calls<'a>(&self, name: &str, search_path: &'a [String]) -> Option<&'a str> {
        let named = |schema: &str| -> Vec<&Routine> {
            let (all, schema) = (self.routines.values(), self.schema_named(schema));
            all.filter(|one| Some(one.schema) == schema && one.name == name)
                .map(|one| &**one)
                .collect()
        };
        let found = search_path.iter().map(|schema| (schema, named(schema)));
        let mut found = found.filter(|(_, routines)| !routines.is_empty());
        let (schema, first) = found.next()?;
        let is_hidden =
            |later: &Routine| first.iter().any(|one| one.input_types() == later.input_types());
        found.flat_map(|(_, routines)| routines).all(is_hidden).then_some(schema)
    }
}

/// Writes each call with the schema that `schema_of` gives it.
fn rewritten(text: &str, schema_of: impl Fn(&Call) -> Option<String>) -> String {
    edited(text, |tokens, at| {
        if at > 0 && matches!(tokens[at - 1], Token::DoubleColon | Token::Period) {
            return None;
        }
        let (schema, name, rest) = match &tokens[at..] {
            [Token::Word(schema), Token::Period, Token::Word(name), Token::LParen, rest @ ..] => {
                (Some(schema), name, rest)
            }
            [Token::Word(name), Token::LParen, rest @ ..] => (None, name, rest),
            _ => return None,
        };
        let call = Call { schema: schema.map(folded), name: folded(name), arguments: count(rest) };
        let prefix = schema_of(&call).map(|schema| quoted(&schema) + ".").unwrap_or_default();
        let text = match name.quote_style {
            None => prefix + &name.value,
            Some(_) => prefix + &quoted_name(&name.value),
        };
        Some(Edit { tokens: if schema.is_some() { 3 } else { 1 }, text })
    })
}

pub(super) fn folded(word: &Word) -> String {
    match word.quote_style {
        None => word.value.to_lowercase(),
        Some(_) => word.value.clone(),
    }
}

/// The arguments up to the parenthesis that ends them.
fn count(tokens: &[Token]) -> usize {
    let (mut depth, mut commas) = (0_usize, 0);
    for token in tokens {
        match token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen if depth == 0 => break,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            Token::Comma if depth == 0 => commas += 1,
            _ => {}
        }
    }
    commas + usize::from(tokens.first() != Some(&Token::RParen))
}
