//! The row of a partition or child is also a row of the tables above it.
//!
//! So the trigger of a partitioned table can pass `new` to a function that takes that table's rows.

use sql_types::value::data_type::{DataType, relation_of_rows};
use sql_types::value::datum::Datum;

use super::operands::Operands;
use super::{Binder, Typed};
use crate::catalog::Catalog;
use crate::plan::Expr;

impl Binder<'_> {
    /// A row with the columns of a table above its own. `None` unless `to` is the type of one.
    pub(super) fn as_inherited_row(&self, row: &Typed, to: DataType) -> Option<Typed> {
        let (catalog, from) = (&self.context.known_catalog, row.data_type.oid);
        if !is_below(catalog, relation_of_rows(from)?, relation_of_rows(to.oid)?) {
            return None;
        }
        let (own, fields) = (catalog.row_fields(from)?, catalog.row_fields(to.oid)?);
        let mut operands = Operands::default();
        let row = Box::new(operands.add(row.expr.clone()));
        let value = |(name, _): &(String, DataType)| {
            Some(Expr::Field(row.clone(), own.iter().position(|(own, _)| own == name)?))
        };
        let values = fields.iter().map(value).collect::<Option<_>>()?;
        let branches = vec![(Expr::IsNull(row), Expr::Constant(Datum::Null))];
        let otherwise = Box::new(Expr::Record { fields, values });
        Some(Typed::new(operands.around(Expr::Case { branches, otherwise }), to.oid))
    }
}

fn is_below(catalog: &Catalog, table: u32, above: u32) -> bool {
    let (mut waiting, mut seen) = (vec![table], std::collections::BTreeSet::new());
    while let Some(oid) = waiting.pop() {
        let Some(table) = catalog.relation(oid) else { continue };
        let parents = table.parents.iter().chain(table.partition.as_ref().map(|it| &it.parent));
        waiting.extend(parents.filter(|parent| seen.insert(**parent)));
    }
    seen.contains(&above)
}
