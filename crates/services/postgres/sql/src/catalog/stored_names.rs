//! Names in stored expressions: sequences in defaults, and types behind `::`, as they are written
//! from a search path.
//!
//! Not here: functions (`stored_calls`), and names in the queries of views (`bind::view_names`).

use sql_types::value::cast::split_name;
use sql_types::value::data_type::{DataType, oid};
use sqlparser::tokenizer::Token;

use super::Catalog;
use super::extensions::of_type;
use super::stored_calls::{folded, shown_calls, with_schemas_of};
use super::stored_text::{Edit, edited, may_hold_name, quoted_literal, string_in, tokens_of};

/// Where plain names of stored expressions are looked up.
fn home() -> [String; 1] {
    ["public".to_owned()]
}

fn sequence(tokens: &[Token], catalog: &Catalog) -> Option<u32> {
    let [name, Token::DoubleColon, Token::Word(kind), ..] = tokens else { return None };
    let name = string_in(name).filter(|_| kind.value.eq_ignore_ascii_case("regclass"))?;
    let parts = split_name(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    catalog.find_relation(&parts, &home())
}

/// The sequences whose numbers an expression takes.
pub(crate) fn sequences_of(expression: &str, catalog: &Catalog) -> Vec<u32> {
    let tokens = if may_hold_name(expression, "regclass") { tokens_of(expression) } else { vec![] };
    (0..tokens.len()).filter_map(|at| sequence(&tokens[at..], catalog)).collect()
}

pub(crate) fn shown_from(text: &str, catalog: &Catalog, search_path: &[String]) -> String {
    let text = &catalog.with_collations(text, &[], |oid| catalog.shown_collation(oid, search_path));
    shown_calls(&written(text, catalog, catalog, search_path), catalog, search_path)
}

/// The expression with the names that `after` has for what it names; `None` if they are the same.
pub(crate) fn with_names_of(text: &str, before: &Catalog, after: &Catalog) -> Option<String> {
    let [renamed, kept] = [after, before].map(|names| {
        let text = before.with_collations(text, &[], |oid| names.shown_collation(oid, &[]));
        with_schemas_of(&written(&text, before, names, &home()), before, names)
    });
    (renamed != kept).then_some(renamed)
}

/// Finds names in one catalog, and writes them as in another one.
fn written(text: &str, catalog: &Catalog, after: &Catalog, search_path: &[String]) -> String {
    if !text.contains("::") {
        return text.to_owned();
    }
    edited(text, |tokens, at| {
        if let Some(oid) = sequence(&tokens[at..], catalog) {
            return Some(Edit::of_token(quoted_literal(&after.shown_relation(oid, search_path)?)));
        }
        let parts = match &tokens[at..] {
            [Token::DoubleColon, Token::Word(schema), Token::Period, Token::Word(name), ..] => {
                vec![folded(schema), folded(name)]
            }
            [Token::DoubleColon, Token::Word(name), ..] => vec![folded(name)],
            _ => return None,
        };
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let oid = catalog
            .find_type(&parts, &home())
            .filter(|kind| *kind >= oid::FIRST_USER || of_type(*kind).is_some())?;
        let text = format!("::{}", after.shown_type(DataType::plain(oid), search_path));
        Some(Edit { tokens: 2 * parts.len(), text })
    })
}
