//! Definitions: indexes and constraints as the SQL that would create them.
//!
//! Expressions are written as they are given: see `bind::definitions::Shown`.

use sql_syntax::Parentheses;
use sql_types::identifier::quoted;
use sql_types::value::data_type::{DataType, category};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::{Forms, to_text};

use super::stored_text::quoted_literal;
use super::{
    Catalog, Constraint, ConstraintKind, Edge, Index, IndexKey, ReferentialAction, Relation,
};

pub(crate) fn index_key(table: &Relation, key: &IndexKey) -> String {
    let column = || key.column.map(|column| quoted(&table.columns[column].name));
    key.expression.clone().or_else(column).unwrap_or_default()
}

fn class_and_order(key: &IndexKey) -> String {
    let mut text = String::new();
    // What is always so is not shown.
    let class = key.operator_class.as_ref();
    let is_shown =
        |class: &&String| *class != crate::inverted::LEXEME_CLASS || key.class_options.is_some();
    for word in class.filter(is_shown).into_iter().chain(&key.class_options) {
        text.push(' ');
        text.push_str(word);
    }
    text.push_str(match (key.descending, key.nulls_first) {
        (false, false) => "",
        (false, true) => " NULLS FIRST",
        (true, true) => " DESC",
        (true, false) => " DESC NULLS LAST",
    });
    text
}

fn names(table: &Relation, columns: &[usize]) -> String {
    let names = columns.iter().map(|&column| quoted(&table.columns[column].name));
    names.collect::<Vec<_>>().join(", ")
}

pub(crate) fn index(
    catalog: &Catalog,
    table: &Relation,
    index: &Index,
    search_path: &[String],
    form: Parentheses,
) -> String {
    // The pretty form leaves out a schema that is searched anyway.
    let schema = match form == Parentheses::Pretty && catalog.is_visible(table.oid, search_path) {
        true => String::new(),
        false => format!("{}.", quoted(catalog.schema_name(table.schema))),
    };
    let keys = index.keys.iter().map(|key| {
        let class = key.operator_class.as_ref();
        let operator_class = class.map(|class| catalog.shown_class(class, search_path));
        let collation = key.collation.and_then(|oid| catalog.shown_collation(oid, search_path));
        index_key(table, key)
            + &collation.map(|name| format!(" COLLATE {name}")).unwrap_or_default()
            + &class_and_order(&IndexKey { operator_class, ..key.clone() })
    });
    let keys = keys.collect::<Vec<_>>();
    // A dump creates the indexes of the partitions itself, and attaches them.
    let only = if table.partitioning.is_some() { "ONLY " } else { "" };
    let mut text = format!(
        "CREATE {}INDEX {} ON {only}{schema}{} USING {} ({})",
        if index.is_declared_unique() { "UNIQUE " } else { "" },
        quoted(&index.name),
        quoted(&table.name),
        index.method,
        keys.join(", ")
    );
    text.push_str(&included(table, index));
    if index.nulls_not_distinct {
        text.push_str(" NULLS NOT DISTINCT");
    }
    if !index.options.is_empty() {
        let options = index.options.iter().filter_map(|option| option.split_once('='));
        let options: Vec<String> = options.map(|(name, value)| shown_option(name, value)).collect();
        text.push_str(&format!(" WITH ({})", options.join(", ")));
    }
    if let Some(predicate) = &index.predicate {
        text.push_str(&format!(" WHERE {predicate}"));
    }
    text
}

/// A parameter of an index or operator class. Only a plain word stays without quotes.
pub(crate) fn shown_option(name: &str, value: &str) -> String {
    let value = if quoted(value) == value { value.to_owned() } else { quoted_literal(value) };
    format!("{}={value}", quoted(name))
}

/// A value in the bound of a partition.
pub(crate) fn shown_value(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> String {
    match value {
        Datum::Null => "NULL".to_owned(),
        Datum::Bool(value) => value.to_string(),
        value => {
            let text = to_text(value, data_type, forms);
            match category(data_type.oid) {
                'N' if !text.starts_with('-') => text,
                _ => quoted_literal(&text),
            }
        }
    }
}

pub(crate) fn shown_edge(edge: &Edge, data_type: DataType, forms: &Forms<'_>) -> String {
    match edge {
        Edge::Least => "MINVALUE".to_owned(),
        Edge::Value(value) => shown_value(&value.value(), data_type, forms),
        Edge::Greatest => "MAXVALUE".to_owned(),
    }
}

/// Indexes and the constraints that they stand for have numbers of their own.
pub(crate) fn constraint_oid(index: &Index) -> u32 {
    if index.constraint { index.oid + 1 } else { 0 }
}

fn included(table: &Relation, index: &Index) -> String {
    match &index.included[..] {
        [] => String::new(),
        included => format!(" INCLUDE ({})", names(table, included)),
    }
}

pub(crate) fn deferral(deferrable: bool, deferred: bool) -> &'static str {
    match (deferrable, deferred) {
        (_, true) => " DEFERRABLE INITIALLY DEFERRED",
        (true, false) => " DEFERRABLE",
        (false, false) => "",
    }
}

pub(crate) fn key_constraint(table: &Relation, index: &Index) -> String {
    if index.excludes {
        return exclusion_constraint(table, index);
    }
    let columns: Vec<usize> = index.keys.iter().filter_map(|key| key.column).collect();
    let kind = match (index.is_declared_primary(), index.nulls_not_distinct) {
        (true, _) => "PRIMARY KEY",
        (false, true) => "UNIQUE NULLS NOT DISTINCT",
        (false, false) => "UNIQUE",
    };
    let included = included(table, index);
    format!(
        "{kind} ({}){included}{}",
        names(table, &columns),
        deferral(index.deferrable, index.deferred)
    )
}

fn exclusion_constraint(table: &Relation, index: &Index) -> String {
    let keys = index.keys.iter().enumerate().map(|(position, key)| {
        let (name, class) = (index_key(table, key), class_and_order(key));
        format!("{name}{class} WITH {}", index.operator(position))
    });
    let keys = keys.collect::<Vec<_>>().join(", ");
    let condition = match &index.predicate {
        Some(text) => format!(" WHERE ({text})"),
        None => String::new(),
    };
    let deferral = deferral(index.deferrable, index.deferred);
    format!(
        "EXCLUDE USING {} ({keys}){}{condition}{deferral}",
        index.method,
        included(table, index)
    )
}

pub(crate) fn table_constraint(
    catalog: &Catalog,
    table: &Relation,
    constraint: &Constraint,
    search_path: &[String],
) -> String {
    let not_valid = if constraint.not_valid { " NOT VALID" } else { "" };
    let key = match &constraint.kind {
        ConstraintKind::Check(check) => {
            let scope = if check.no_inherit { " NO INHERIT" } else { "" };
            return format!("CHECK ({}){scope}{not_valid}", check.condition);
        }
        ConstraintKind::ForeignKey(key) => key,
    };
    let action = |event: &str, action: ReferentialAction| match action {
        ReferentialAction::NoAction => String::new(),
        ReferentialAction::Restrict => format!(" ON {event} RESTRICT"),
        ReferentialAction::Cascade => format!(" ON {event} CASCADE"),
        ReferentialAction::SetNull => format!(" ON {event} SET NULL"),
        ReferentialAction::SetDefault => format!(" ON {event} SET DEFAULT"),
    };
    let set_columns = match &key.set_columns[..] {
        [] => String::new(),
        columns => format!(" ({})", names(table, columns)),
    };
    let referred = catalog.relation(key.table);
    format!(
        "FOREIGN KEY ({}) REFERENCES {}({}){}{}{}{set_columns}{}{not_valid}",
        names(table, &key.columns),
        catalog.shown_relation(key.table, search_path).unwrap_or_default(),
        referred.map(|referred| names(referred, &key.referred)).unwrap_or_default(),
        if key.match_full { " MATCH FULL" } else { "" },
        action("UPDATE", key.on_update),
        action("DELETE", key.on_delete),
        deferral(constraint.deferrable, constraint.deferred)
    )
}
