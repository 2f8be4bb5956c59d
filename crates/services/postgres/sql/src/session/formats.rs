//! Formats: whether each parameter or column travels as text or in its binary form.

use crate::plan::OutputColumn;
use crate::step::{ColumnDescription, Format};

#[derive(Clone)]
pub(super) enum Formats {
    All(Format),
    Each(Vec<Format>),
}

impl Default for Formats {
    fn default() -> Self {
        Self::All(Format::Text)
    }
}

impl Formats {
    /// As Bind lists them: none for text, one for all, or one each.
    pub(super) fn of(listed: &[Format]) -> Self {
        match listed {
            [] => Self::default(),
            [all] => Self::All(*all),
            each => Self::Each(each.to_vec()),
        }
    }

    pub(super) fn at(&self, position: usize) -> Format {
        match self {
            Self::All(all) => *all,
            Self::Each(each) => each.get(position).copied().unwrap_or_default(),
        }
    }

    pub(super) fn describe(&self, columns: &[OutputColumn]) -> Vec<ColumnDescription> {
        let describe = |(position, column): (usize, &OutputColumn)| ColumnDescription {
            name: column.name.clone(),
            table: column.table,
            attribute: column.attribute,
            type_oid: column.data_type.oid,
            type_size: column.data_type.size(),
            type_modifier: column.data_type.modifier,
            format: self.at(position),
        };
        columns.iter().enumerate().map(describe).collect()
    }
}
