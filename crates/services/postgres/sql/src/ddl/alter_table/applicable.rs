//! The actions of ALTER TABLE that a view or a computed column cannot take.

use sql_syntax::definition::{ColumnChange, TableChange};
use sql_types::error::{Error, state};

use crate::catalog::Relation;
use crate::names::folded;
use crate::outcome::{Result, refuse};

pub(super) fn check(relation: &Relation, change: &TableChange) -> Result<()> {
    if let Some(action) = of_stored_rows(change).filter(|_| relation.is_view()) {
        let name = &relation.name;
        let message = format!("ALTER action {action} cannot be performed on relation \"{name}\"");
        let kind = relation.securable().noun;
        let detail = format!("This operation is not supported for {kind}s.");
        return Err(Error::new(state::WRONG_OBJECT_TYPE, message).detail(detail).into());
    }
    let TableChange::AlterColumn { name, change } = change else { return Ok(()) };
    let Some(position) = relation.column_named(&folded(name)) else { return Ok(()) };
    let column = &relation.columns[position];
    // Both keep what computes their values in the place of the default.
    let (code, what) = match change {
        ColumnChange::AddIdentity(_) if column.identity.is_some() => {
            (state::NOT_IN_PREREQUISITE_STATE, "is already an identity column")
        }
        ColumnChange::AddIdentity(_) if column.generated => {
            (state::NOT_IN_PREREQUISITE_STATE, "already has a default value")
        }
        ColumnChange::SetDefault(_) | ColumnChange::DropDefault | ColumnChange::DropNotNull
            if column.identity.is_some() =>
        {
            (state::SYNTAX_ERROR, "is an identity column")
        }
        ColumnChange::SetDefault(_) | ColumnChange::DropDefault if column.generated => {
            (state::SYNTAX_ERROR, "is a generated column")
        }
        _ => return Ok(()),
    };
    refuse(code, format!("column \"{}\" of relation \"{}\" {what}", column.name, relation.name))
}

/// The name of an action that only a table can take.
fn of_stored_rows(change: &TableChange) -> Option<&'static str> {
    Some(match change {
        TableChange::AddColumn { .. } => "ADD COLUMN",
        TableChange::DropColumn { .. } => "DROP COLUMN",
        TableChange::AddConstraint(_) => "ADD CONSTRAINT",
        TableChange::AlterColumn { change, .. } => match change {
            ColumnChange::SetNotNull => "ALTER COLUMN ... SET NOT NULL",
            ColumnChange::DropNotNull => "ALTER COLUMN ... DROP NOT NULL",
            ColumnChange::SetType { .. } => "ALTER COLUMN ... SET DATA TYPE",
            _ => return None,
        },
        _ => return None,
    })
}
