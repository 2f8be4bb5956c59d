//! CREATE TYPE … AS RANGE.
//!
//! The number of such a type tells all about its values (`sql_types::value::range`), so the
//! catalog only has to name it. The range and its multirange are each stored as a [`Domain`]
//! without conditions that is its own base type.

use std::sync::Arc;

use sql_syntax::definition::RangeOption;
use sql_syntax::tree::{Name, TypeName};
use sql_types::error::{Error, state};
use sql_types::geometry::is_geometric;
use sql_types::value::data_type::{DataType, category, display_name, oid};
use sql_types::value::range::{USER_TYPES_PER_SUBTYPE, is_user_defined, multirange_of, user_type};

use crate::bind::Binder;
use crate::catalog::Domain;
use crate::context::Context;
use crate::ddl::user_types::domains::refuse_if_taken;
use crate::ddl::{require_level_6, target};
use crate::names::parts;
use crate::outcome::{Result, refuse};

pub(in crate::ddl) fn create_range(
    context: &mut Context,
    name: &Name,
    options: &[RangeOption],
) -> Result<()> {
    require_level_6(context, "a range type")?;
    let (mut bound, mut multirange_name) = (None, None);
    for option in options {
        match option {
            RangeOption::Subtype(name) => bound = Some(subtype(context, name)?),
            RangeOption::MultirangeName(name) => multirange_name = Some(name),
            RangeOption::SubtypeDiff => {
                let message = "subtype_diff has no effect: it only tunes GiST indexes";
                context.notice("NOTICE", Error::new(state::SUCCESS, message));
            }
            RangeOption::Collation(name) if parts(name).last().is_some_and(|it| it == "C") => {}
            RangeOption::Collation(_) => {
                return Err(Error::unsupported("A range with a collation other than \"C\"").into());
            }
        }
    }
    let is_ordered = options.iter().any(|option| matches!(option, RangeOption::Collation(_)));
    if bound.is_some_and(|kind| DataType::plain(kind).is_collatable())
        && context.locale.language().is_some()
        && !is_ordered
    {
        let error = Error::unsupported("A range in the order of a language");
        return Err(error.hint("Add collation = \"C\".").into());
    }
    let Some(bound) = bound else {
        return refuse(state::SYNTAX_ERROR, "type attribute \"subtype\" is required");
    };
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, name)?;
        let of_multirange = match multirange_name {
            Some(given) => target(catalog, context, given)?,
            None if name.contains("range") => (schema, name.replacen("range", "multirange", 1)),
            None => (schema, format!("{name}_multirange")),
        };
        let serials = (catalog.take_oid()..).take(USER_TYPES_PER_SUBTYPE as usize);
        let mut numbers = serials.map(|serial| user_type(serial, bound));
        let Some(range) = numbers.find(|oid| !catalog.domains.contains_key(oid)) else {
            return refuse(state::PROGRAM_LIMIT, "too many range types have this subtype");
        };
        let numbers = std::iter::once(range).chain(multirange_of(range));
        for (oid, (schema, name)) in numbers.zip([(schema, name), of_multirange]) {
            refuse_if_taken(catalog, schema, &name)?;
            let named = Domain::new(oid, schema, name, DataType::plain(oid));
            catalog.domains.insert(oid, Arc::new(named));
        }
        Ok(())
    })
}

impl Domain {
    /// Whether this names a range or multirange type, and is no domain.
    pub(crate) fn is_range(&self) -> bool {
        is_user_defined(self.oid)
    }
}

fn subtype(context: &mut Context, name: &TypeName) -> Result<u32> {
    let (kind, domain) = Binder::new(context, Vec::new()).type_with_domain(name)?;
    if domain.is_some() || kind.oid >= oid::FIRST_USER {
        return Err(Error::unsupported("A range over a user-defined type").into());
    }
    let name = display_name(kind);
    if matches!(category(kind.oid), 'P' | 'X') {
        return refuse(state::DATATYPE_MISMATCH, format!("range subtype cannot be {name}"));
    }
    if is_geometric(kind.oid) || matches!(kind.oid, oid::JSON | oid::JSONPATH) {
        let message =
            format!("data type {name} has no default operator class for access method \"btree\"");
        return refuse(state::UNDEFINED_OBJECT, message);
    }
    Ok(kind.oid)
}
