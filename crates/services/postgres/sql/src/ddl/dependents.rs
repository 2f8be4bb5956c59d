//! Dependents: defaults, checks, indexes and views whose text uses a function or a sequence. They
//! go with it, or keep it from being dropped.

use std::sync::Arc;

use sql_types::error::Error;
use sqlparser::tokenizer::Token;

use super::alter_table::drop_column;
use super::constraints::Table;
use super::rebuild::Work;
use super::{drops, rebuild};
use crate::catalog::stored_names::sequences_of;
use crate::catalog::stored_text::{string_in, tokens_of};
use crate::catalog::{Catalog, ConstraintKind, Relation, Routine};
use crate::context::Context;
use crate::outcome::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    View,
    /// The default of a column, or what computes it.
    Default(usize),
    Check(u32),
    Index(u32),
}

pub(super) struct Dependent {
    relation: u32,
    part: Part,
    /// As messages name it.
    pub(super) shown: String,
}

/// All whose text meets a condition.
pub(super) fn find(catalog: &Catalog, uses: impl Fn(&str) -> bool) -> Vec<Dependent> {
    // As they were created.
    let mut found = Vec::new();
    for relation in catalog.relations.values() {
        let (oid, name) = (relation.oid, &relation.name);
        let mut add = |order: u32, part, shown| {
            found.push((order, Dependent { relation: oid, part, shown }));
        };
        if relation.query.as_deref().is_some_and(&uses) {
            add(oid, Part::View, format!("view {name}"));
        }
        for (place, column) in relation.live_columns() {
            if column.default.as_deref().is_some_and(&uses) {
                let what = if column.generated { "column" } else { "default value for column" };
                let shown = format!("{what} {} of table {name}", column.name);
                add(oid, Part::Default(place), shown);
            }
        }
        for constraint in &relation.constraints {
            if matches!(&constraint.kind, ConstraintKind::Check(check) if uses(&check.condition)) {
                let shown = format!("constraint {} on table {name}", constraint.name);
                add(constraint.oid, Part::Check(constraint.oid), shown);
            }
        }
        for index in &relation.indexes {
            let keys = index.keys.iter().filter_map(|key| key.expression.as_deref());
            if keys.chain(index.predicate.as_deref()).any(&uses) {
                add(index.oid, Part::Index(index.oid), format!("index {}", index.name));
            }
        }
    }
    found.sort_by(|(left, one), (right, two)| (left, one.part).cmp(&(right, two.part)));
    found.into_iter().map(|(_, dependent)| dependent).collect()
}

/// What names a collation in its text or behind a key.
pub(super) fn of_collation(catalog: &Catalog, oid: u32) -> Vec<Dependent> {
    let mut found =
        find(catalog, |text| catalog.collations_of(text).iter().any(|it| it.oid == oid));
    for table in catalog.relations.values() {
        for index in &table.indexes {
            if index.keys.iter().any(|key| key.collation == Some(oid)) {
                let (part, shown) = (Part::Index(index.oid), format!("index {}", index.name));
                found.push(Dependent { relation: table.oid, part, shown });
            }
        }
    }
    found
}

/// What calls a function by its name.
pub(super) fn of_routine(catalog: &Catalog, routine: &Routine) -> Vec<Dependent> {
    find(catalog, |text| calls(text, routine))
}

/// Whether a text calls a function with this one's name.
pub(super) fn calls(text: &str, routine: &Routine) -> bool {
    let tokens = tokens_of(text);
    let is_name = |token: &Token| match token {
        Token::Word(word) => word.value.eq_ignore_ascii_case(&routine.name),
        _ => false,
    };
    tokens.windows(2).any(|pair| is_name(&pair[0]) && pair[1] == Token::LParen)
}

/// Whether any of them calls a function, or names a type, of a schema.
pub(super) fn call_into(catalog: &Catalog, schema: &str) -> bool {
    let calls = |text: &str| {
        let tokens = tokens_of(text);
        let is_schema = |token: &Token| matches!(token, Token::Word(word) if word.value == schema);
        let mut places = (0..tokens.len()).filter(|&at| is_schema(&tokens[at]));
        places.any(|at| {
            tokens.get(at + 1) == Some(&Token::Period)
                && (tokens.get(at + 3) == Some(&Token::LParen)
                    || at > 0 && tokens[at - 1] == Token::DoubleColon)
        })
    };
    !find(catalog, calls).is_empty()
}

/// What takes numbers of a sequence, but for relations that are dropped as well.
pub(super) fn of_sequence(
    catalog: &Catalog,
    sequence: &Relation,
    dropped: &[Arc<Relation>],
) -> Vec<Dependent> {
    let takes = |text: &str| {
        text.contains("regclass") && sequences_of(text, catalog).contains(&sequence.oid)
    };
    let mut found = find(catalog, takes);
    found.retain(|one| !dropped.iter().any(|other| other.oid == one.relation));
    found
}

/// Whether any of them may have `text` as a literal.
pub(super) fn hold_text(catalog: &Catalog, text: &str) -> bool {
    let holds = |kept: &str| tokens_of(kept).iter().any(|token| string_in(token) == Some(text));
    !find(catalog, holds).is_empty()
}

pub(super) fn drop_all(
    context: &mut Context,
    catalog: &mut Catalog,
    dependents: &[Dependent],
) -> Result<()> {
    for dependent in dependents {
        let Some(relation) = catalog.relation(dependent.relation).cloned() else { continue };
        let mut changed = (*relation).clone();
        match dependent.part {
            Part::View => {
                drops::drop_relations(context, catalog, &[relation], true)?;
                continue;
            }
            Part::Default(place) if changed.columns[place].generated => {
                let name = changed.columns[place].name.clone();
                let mut table = Table { relation: changed, work: Work::default() };
                drop_column(context, catalog, &mut table, &name, false, true)?;
                if table.work.rewrite {
                    let what = "DROP … CASCADE of what computes a primary key";
                    return Err(Error::unsupported(what).into());
                }
                changed = table.relation;
            }
            Part::Default(place) => changed.columns[place].default = None,
            Part::Check(oid) => changed.constraints.retain(|constraint| constraint.oid != oid),
            Part::Index(oid) => {
                let storages = changed.indexes.iter().filter(|index| index.oid == oid);
                for storage in storages.map(|index| index.storage) {
                    rebuild::abandon(context, storage)?;
                }
                changed.indexes.retain(|index| index.oid != oid);
            }
        }
        catalog.put_relation(changed);
    }
    Ok(())
}
