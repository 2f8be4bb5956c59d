//! Passes: the order in which the actions of one ALTER TABLE run, whatever order they are written
//! in.
//!
//! It is PostgreSQL's. So `add unique (a), add a int, drop a` drops the old column, adds a new one,
//! and then gives that the key.

use std::borrow::Cow;
use std::collections::BTreeSet;

use sql_syntax::definition::{
    ColumnChange, ColumnOption, ConstraintDef, IdentityChange, TableChange,
};

use crate::catalog::Relation;
use crate::catalog::stored_text::mentions_in;
use crate::ddl::constraints::without_equal_keys;
use crate::names::folded;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Drop,
    Retype,
    /// Of a column that a USING clause still reads.
    LateDrop,
    AddColumn,
    Expression,
    NotNull,
    KeyUsingIndex,
    Key,
    /// Checks, foreign keys, defaults and identities.
    Constraint,
    Other,
}

/// The actions in their order. Constraints of new columns become actions of their own.
pub(super) fn in_order<'a>(
    table: &Relation,
    changes: &'a [TableChange],
) -> Vec<Cow<'a, TableChange>> {
    if let [only] = changes {
        return vec![Cow::Borrowed(only)];
    }
    let mut columns: BTreeSet<String> =
        table.live_columns().map(|(_, column)| column.name.clone()).collect();
    for change in changes {
        if let TableChange::DropColumn { name, .. } = change {
            columns.remove(&folded(name));
        }
    }
    let (mut all, mut of_columns) = (Vec::new(), Vec::new());
    for change in changes {
        match change {
            // IF NOT EXISTS skips a column together with its constraints.
            TableChange::AddColumn { column, if_not_exists }
                if columns.insert(folded(&column.name)) =>
            {
                let constraints = column.options.iter().filter_map(|option| match option {
                    ColumnOption::Constraint(constraint) => Some(constraint),
                    _ => None,
                });
                let constraints = without_equal_keys(constraints.collect()).into_iter();
                of_columns
                    .extend(constraints.map(|one| Cow::Owned(TableChange::AddConstraint(one))));
                let (mut column, if_not_exists) = (column.clone(), *if_not_exists);
                column.options.retain(|option| !matches!(option, ColumnOption::Constraint(_)));
                all.push(Cow::Owned(TableChange::AddColumn { column, if_not_exists }));
            }
            change => all.push(Cow::Borrowed(change)),
        }
    }
    of_columns.append(&mut all);
    of_columns.sort_by_cached_key(|change| pass_of(change, changes));
    of_columns
}

fn pass_of(change: &TableChange, all: &[TableChange]) -> Pass {
    match change {
        TableChange::DropColumn { name, .. } if is_read(&folded(name), all) => Pass::LateDrop,
        TableChange::DropColumn { .. }
        | TableChange::DropConstraint { .. }
        | TableChange::AlterIdentity { change: IdentityChange::Drop { .. }, .. } => Pass::Drop,
        TableChange::AlterColumn { change, .. } => match change {
            ColumnChange::DropNotNull
            | ColumnChange::DropDefault
            | ColumnChange::DropExpression { .. } => Pass::Drop,
            ColumnChange::SetType { .. } => Pass::Retype,
            ColumnChange::SetExpression(_) => Pass::Expression,
            ColumnChange::SetNotNull => Pass::NotNull,
            ColumnChange::SetDefault(_) | ColumnChange::AddIdentity(_) => Pass::Constraint,
        },
        TableChange::AddColumn { .. } => Pass::AddColumn,
        TableChange::AddConstraint(constraint) => match constraint.kind {
            ConstraintDef::NotNull(_) => Pass::NotNull,
            ConstraintDef::KeyUsingIndex { .. } => Pass::KeyUsingIndex,
            ConstraintDef::Key(_) | ConstraintDef::Exclusion(_) => Pass::Key,
            ConstraintDef::Check { .. } | ConstraintDef::ForeignKey(_) => Pass::Constraint,
        },
        _ => Pass::Other,
    }
}

/// Whether the USING clause of an action names a column.
fn is_read(column: &str, all: &[TableChange]) -> bool {
    all.iter().any(|change| match change {
        TableChange::AlterColumn { change: ColumnChange::SetType { using, .. }, .. } => {
            using.as_ref().is_some_and(|using| mentions_in(using, column))
        }
        _ => false,
    })
}
