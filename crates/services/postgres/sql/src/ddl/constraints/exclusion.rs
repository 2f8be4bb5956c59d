//! EXCLUDE: no two rows may match by all operators of the constraint.
//!
//! With only `=`, it is a unique index with another message. Not here: the check for other
//! operators (`write::key_checks`).

use sql_syntax::definition::{ExclusionDef, TableConstraint};
use sql_types::error::{Error, state};

use super::deferral::add_characteristics;
use super::{Table, Use, Wanted, condition, methods, new_index};
use crate::catalog::{Catalog, KeyRule, Structure, operator_classes};
use crate::context::Context;
use crate::ddl::indexes::inverted::key_type;
use crate::ddl::require_level_6;
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::write::Comparison;

/// Those that give the same result for both orders of two rows.
const OPERATORS: [&str; 5] = ["=", "<>", "&&", "-|-", "~="];

pub(super) fn add(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraint: &TableConstraint,
    exclude: &ExclusionDef,
) -> Result<()> {
    let relation = &table.relation;
    if relation.partitioning.is_some() {
        let what = "exclusion constraints are not supported on partitioned tables";
        return refuse(state::FEATURE_NOT_SUPPORTED, what);
    }
    let given = constraint.name.as_ref();
    let wanted = Wanted { given, keys: &exclude.keys, included: &exclude.include };
    let mut index = new_index(context, catalog, relation, wanted, Use::Exclusion)?;
    if let Some(method) = exclude.method.as_ref().map(folded).filter(|one| one != "btree") {
        methods::refuse_missing(catalog, &method)?;
        if !matches!(method.as_str(), "gist" | "spgist" | "hash") {
            let message =
                format!("access method \"{method}\" does not support exclusion constraints");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        require_level_6(context, &format!("EXCLUDE USING {method}"))?;
        for key in &index.keys {
            let data_type = key_type(context, relation, key)?;
            operator_classes::check(catalog, &method, key.operator_class.as_deref(), data_type)?;
        }
        index.method = method;
    }
    let operators = exclude.operators.iter().map(|one| operator(one, &index.method));
    let operators = operators.collect::<Result<Vec<String>>>()?;
    if operators.iter().any(|operator| operator != "=") {
        (index.unique, index.rule) = (false, Some(KeyRule::Exclusion(operators)));
        let stored = Comparison::of(context, relation, &index)?.stored_keys();
        let is_plain = stored.into_iter().eq(0..index.keys.len());
        index.structure = Some(if is_plain { Structure::Tree } else { Structure::Exclusion });
    }
    add_characteristics(context, &mut index, constraint.timing)?;
    if let Some(wanted) = &exclude.predicate {
        index.predicate = Some(condition(context, relation, wanted)?);
    }
    table.work.new_indexes.push(index.oid);
    table.relation.indexes.push(index);
    Ok(())
}

fn operator(name: &str, method: &str) -> Result<String> {
    if name == "=" || (OPERATORS.contains(&name) && matches!(method, "gist" | "spgist")) {
        return Ok(name.to_owned());
    }
    Err(Error::unsupported(format!("EXCLUDE USING {method} with the operator {name}")).into())
}
