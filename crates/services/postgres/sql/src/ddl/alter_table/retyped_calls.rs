//! After a column has a new type, the calls of users' functions in the table's expressions are
//! resolved once more, and stored with what they have found.

use sql_types::value::data_type::{DataType, oid};

use crate::bind::definitions::{Site, at_home, stored_expression};
use crate::catalog::stored_text::{self, without_callees};
use crate::catalog::{ConstraintKind, Relation};
use crate::context::Context;
use crate::outcome::{Fail, Result};

pub(super) fn resolve(context: &mut Context, table: &mut Relation) -> Result<()> {
    let retyped = table.clone();
    let checks = table.constraints.iter_mut().filter_map(|constraint| match &mut constraint.kind {
        ConstraintKind::Check(check) => Some((&mut check.condition, DataType::BOOL)),
        ConstraintKind::ForeignKey(_) => None,
    });
    let of_indexes = table.indexes.iter_mut().flat_map(|index| {
        let keys = index.keys.iter_mut().filter_map(|key| key.expression.as_mut());
        let predicate = index.predicate.as_mut().map(|text| (text, DataType::BOOL));
        keys.map(|text| (text, DataType::plain(oid::ANY))).chain(predicate)
    });
    let generated = table.columns.iter_mut().filter(|column| column.generated);
    let generated = generated.filter_map(|it| Some((it.default.as_mut()?, it.data_type)));
    for (text, data_type) in checks.chain(of_indexes).chain(generated) {
        if without_callees(text) == text {
            continue;
        }
        let (site, tree) = (Site::Row(&retyped, data_type), stored_text::expression(text)?);
        match at_home(context, retyped.schema, |context| stored_expression(context, site, &tree)) {
            Ok(resolved) => *text = resolved,
            // The statement may yet retype another argument. If not, proving the rows fails.
            Err(Fail::Error(_)) => {}
            Err(pause) => return Err(pause),
        }
    }
    Ok(())
}
