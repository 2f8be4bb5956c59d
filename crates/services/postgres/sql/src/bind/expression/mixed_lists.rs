//! IN over values of several types: floats among other numbers, or texts beside a `char(n)`.
//!
//! As in PostgreSQL, several constants share one type with the value, which may round them. The
//! value is never rounded, and each other member is compared with it as by `=`.

use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, category, oid};

use super::equals_any;
use crate::bind::{Binder, Typed};
use crate::outcome::Result;
use crate::plan::{Comparison, Expr};

pub(super) fn is_number(one: &Typed) -> bool {
    category(one.data_type.oid) == 'N' || one.data_type.oid == oid::UNKNOWN
}

/// Whether the value is a `char(n)`, and the list has several constant texts. They take its type.
pub(super) fn is_list_of_chars(all: &[Typed]) -> bool {
    let is_constant_text = |one: &Typed| {
        matches!(one.data_type.oid, oid::TEXT | oid::VARCHAR | oid::BPCHAR | oid::UNKNOWN)
            && one.expr.columns().is_empty()
    };
    all.len() > 2 && all[0].data_type.oid == oid::BPCHAR && all[1..].iter().all(is_constant_text)
}

pub(super) fn as_char(mut one: Typed) -> Typed {
    if one.data_type.oid == oid::TEXT {
        one.data_type.oid = oid::VARCHAR;
    }
    crate::bind::operator::as_char(one)
}

impl Binder<'_> {
    pub(super) fn in_mixed_list(&mut self, value: Typed, list: Vec<Typed>) -> Result<Typed> {
        let (constants, mut others): (Vec<_>, Vec<_>) =
            list.into_iter().partition(|one| one.expr.columns().is_empty());
        let mut alternatives = Vec::new();
        if constants.len() > 1 {
            let all = std::iter::once(&value).chain(&constants);
            let types: Vec<_> = all.map(|one| one.data_type).collect();
            let common = DataType::plain(Self::common_type(&types, "IN")?.oid);
            let compared = match value.data_type.oid {
                oid::UNKNOWN => self.coerce(value.clone(), common, Strictness::Implicit)?,
                _ => value.expr.clone(),
            };
            let rounded = |one| self.coerce(one, common, Strictness::Implicit);
            let constants = constants.into_iter().map(rounded).collect::<Result<_>>()?;
            alternatives.push(equals_any(compared, common.oid, constants));
        } else {
            others.extend(constants);
        }
        for other in others {
            alternatives.push(self.compare_typed(Comparison::Equal, value.clone(), other)?.expr);
        }
        let expr = match <[Expr; 1]>::try_from(alternatives) {
            Ok([only]) => only,
            Err(several) => Expr::Or(several),
        };
        Ok(Typed::new(expr, oid::BOOL))
    }
}
