//! The row types of system relations in definitions.
//!
//! Their fields follow the setting `postgres-version`, so no stored value may have such a type.

use sql_types::error::Error;
use sql_types::value::data_type::{DataType, element_of, oid, relation_of_rows};

use crate::catalog::{Catalog, RelationKind, differences};
use crate::context::Context;
use crate::outcome::Result;

fn is_system_row(data_type: DataType) -> bool {
    let element = element_of(data_type.oid).unwrap_or(data_type.oid);
    relation_of_rows(element).is_some_and(|relation| relation < oid::FIRST_USER)
}

/// Allows such types in functions and views, once all members know them.
pub(crate) fn check_system_row_types(
    context: &mut Context,
    before: &Catalog,
    after: &Catalog,
) -> Result<()> {
    let relations = differences(&before.relations, &after.relations).into_iter();
    let relations = relations.filter_map(|changed| changed.new).filter(|relation| {
        relation.live_columns().any(|(_, column)| is_system_row(column.data_type))
    });
    let (views, others): (Vec<_>, Vec<_>) =
        relations.partition(|relation| relation.kind == RelationKind::View);
    let domains = differences(&before.domains, &after.domains);
    if !others.is_empty() || domains.iter().flat_map(|it| it.new).any(|it| is_system_row(it.base)) {
        return Err(Error::unsupported("Storing the row type of a system relation").into());
    }
    let routines = differences(&before.routines, &after.routines);
    let mut types = routines.iter().flat_map(|changed| changed.new).flat_map(|routine| {
        routine.parameters.iter().map(|parameter| parameter.data_type).chain([routine.result])
    });
    if !views.is_empty() || types.any(is_system_row) {
        crate::ddl::require_level_8(context, "The row type of a system relation")?;
    }
    Ok(())
}
