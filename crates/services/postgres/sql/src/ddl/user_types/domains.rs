//! Domains: types whose values meet conditions.
//!
//! Not here: where values are checked (`functions::domain`, `write`).

use std::sync::Arc;

use sql_syntax::definition::{CreateDomain, DomainChange, NewCheck};
use sql_syntax::tree::{Expr, Ident, Name};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, element_of};
use sql_types::value::range::{multirange_of, range_of};

use crate::bind::bind_over;
use crate::bind::definitions::{Site, stored_expression};
use crate::catalog::{Catalog, Domain, DomainCheck, Relation};
use crate::context::Context;
use crate::ddl::{skipping, target, user_types};
use crate::functions::domain::VALUE;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

pub(in crate::ddl) fn create(context: &mut Context, create: &CreateDomain) -> Result<()> {
    let (base, parent) = crate::ddl::declared_type(context, &create.base)?;
    let default = create.default.as_ref().map(|value| default_text(context, base, value));
    let default = default.transpose()?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, &create.name)?;
        refuse_if_taken(catalog, schema, &name)?;
        let oid = catalog.take_type_oid();
        let plain = Domain::new(oid, schema, name, base);
        let mut domain = Domain { parent, not_null: create.not_null, default, ..plain };
        for check in &create.checks {
            add_check(context, catalog, &mut domain, check, false)?;
        }
        catalog.domains.insert(oid, Arc::new(domain));
        Ok(())
    })
}

impl Domain {
    /// One without conditions.
    pub(in crate::ddl) fn new(oid: u32, schema: u32, name: String, base: DataType) -> Self {
        Self {
            oid,
            schema,
            name,
            access: crate::access::Access::default(),
            base,
            parent: None,
            not_null: false,
            default: None,
            checks: Vec::new(),
            comment: None,
        }
    }
}

pub(in crate::ddl) fn refuse_if_taken(catalog: &Catalog, schema: u32, name: &str) -> Result<()> {
    let is_taken = catalog.domain_in(schema, name).is_some()
        || catalog.enum_in(schema, name).is_some()
        || catalog.relation_in(schema, name).is_some();
    match is_taken {
        true => refuse(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")),
        false => Ok(()),
    }
}

/// NULL is what a domain has without a default.
fn default_text(context: &mut Context, base: DataType, value: &Expr) -> Result<String> {
    bind_over(context, value, &[], base)?;
    stored_expression(context, Site::Default(base), value)
}

fn add_check(
    context: &mut Context,
    catalog: &mut Catalog,
    domain: &mut Domain,
    check: &NewCheck,
    not_valid: bool,
) -> Result<()> {
    let columns = [(VALUE.to_owned(), domain.base)];
    bind_over(context, &check.condition, &columns, DataType::BOOL)?;
    let condition = stored_expression(context, Site::Domain(domain.base), &check.condition)?;
    let taken = |name: &str| domain.checks.iter().any(|known| known.name == name);
    let name = match &check.name {
        Some(name) => folded(name),
        None => crate::names::made(&domain.name, "", "check", taken),
    };
    if taken(&name) {
        let message =
            format!("constraint \"{name}\" for domain \"{}\" already exists", domain.name);
        return refuse(state::DUPLICATE_OBJECT, message);
    }
    domain.checks.push(DomainCheck { oid: catalog.take_oid(), name, condition, not_valid });
    Ok(())
}

fn find(context: &Context, catalog: &Catalog, name: &Name) -> Result<Arc<Domain>> {
    let parts = parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_type(&parts, &context.settings.search_path);
    let Some(oid) = found else {
        let message = format!("type \"{}\" does not exist", parts.join("."));
        return refuse(state::UNDEFINED_OBJECT, message);
    };
    match catalog.domains.get(&oid).filter(|domain| !domain.is_range()) {
        Some(domain) => Ok(domain.clone()),
        None => refuse(state::WRONG_OBJECT_TYPE, format!("{} is not a domain", parts.join("."))),
    }
}

pub(in crate::ddl) fn alter(
    context: &mut Context,
    name: &Name,
    change: &DomainChange,
) -> Result<()> {
    let catalog = context.catalog()?;
    let before = find(context, &catalog, name)?;
    let default = match change {
        DomainChange::SetDefault(Some(value)) => Some(default_text(context, before.base, value)?),
        _ => None,
    };
    let mut validates = false;
    context.change_catalog(|context, catalog| {
        let mut domain = (*before).clone();
        match change {
            DomainChange::SetDefault(_) => domain.default = default,
            DomainChange::SetNotNull(not_null) => {
                domain.not_null = *not_null;
                validates = *not_null && !before.not_null;
            }
            DomainChange::Add { check, not_valid } => {
                add_check(context, catalog, &mut domain, check, *not_valid)?;
                validates = !not_valid;
            }
            DomainChange::DropCheck { name, if_exists } => {
                let place = place(&domain, name);
                match place {
                    Err(error) if *if_exists => {
                        let message = error.message.clone() + ", skipping";
                        skipping(context, state::SUCCESS, message);
                    }
                    place => {
                        domain.checks.remove(place?);
                    }
                }
            }
            DomainChange::RenameCheck { name, new } => {
                let place = place(&domain, name)?;
                domain.checks[place].name = folded(new);
            }
            DomainChange::Validate(name) => {
                let place = place(&domain, name)?;
                domain.checks[place].not_valid = false;
                validates = true;
            }
            DomainChange::Rename(name) => {
                let name = folded(name);
                refuse_if_taken(catalog, domain.schema, &name)?;
                domain.name = name;
            }
        }
        catalog.domains.insert(domain.oid, Arc::new(domain));
        Ok(())
    })?;
    if validates { check_rows(context, before.oid) } else { Ok(()) }
}

fn place(domain: &Domain, name: &Ident) -> Result<usize, Error> {
    let name = folded(name);
    domain.checks.iter().position(|check| check.name == name).ok_or_else(|| {
        let message = format!("constraint \"{name}\" of domain \"{}\" does not exist", domain.name);
        Error::new(state::UNDEFINED_OBJECT, message)
    })
}

/// Whether the values of a domain, or of an array of one, have to meet the rules of `part`.
fn is_made_of(catalog: &Catalog, kind: u32, part: u32) -> bool {
    let kind = element_of(kind).unwrap_or(kind);
    let parent = catalog.domains.get(&kind).and_then(|domain| domain.parent);
    kind == part || parent.is_some_and(|parent| is_made_of(catalog, parent, part))
}

/// Tables with columns of this domain, or of one that was made of it.
fn tables_with(catalog: &Catalog, domain: u32) -> impl Iterator<Item = &Arc<Relation>> {
    let is_one = move |oid: u32| is_made_of(catalog, oid, domain);
    let has_one = move |table: &&Arc<Relation>| {
        let mut columns = table.live_columns();
        columns.any(|(_, column)| column.domain.is_some_and(is_one))
    };
    catalog.relations.values().filter(has_one)
}

/// Proves new conditions for the values that are there.
fn check_rows(context: &mut Context, domain: u32) -> Result<()> {
    let catalog = context.catalog()?;
    let tables: Vec<Arc<Relation>> = tables_with(&catalog, domain).cloned().collect();
    let has_domain = |one: &Relation| tables.iter().any(|table| table.oid == one.oid);
    if let Some((table, place)) = user_types::stored_columns(&catalog, has_domain).next() {
        let name = &catalog.domains[&domain].name;
        let column = format!("{}.{}", table.name, table.columns[place].name);
        let message = format!("cannot alter type \"{name}\" because column \"{column}\" uses it");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    for table in tables.iter().filter(|table| table.has_rows()) {
        crate::ddl::rebuild::check_domains(context, table)?;
    }
    Ok(())
}

pub(in crate::ddl) fn drop(
    context: &mut Context,
    names: &[Name],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        for name in names {
            let domain = match find(context, catalog, name) {
                Err(crate::outcome::Fail::Error(error))
                    if if_exists && error.code == state::UNDEFINED_OBJECT =>
                {
                    skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
                    continue;
                }
                found => found?,
            };
            drop_one(context, catalog, &domain, cascade)?;
        }
        Ok(())
    })
}

/// Drops a domain, or a range type with its multirange.
pub(in crate::ddl) fn drop_one(
    context: &mut Context,
    catalog: &mut Catalog,
    domain: &Domain,
    cascade: bool,
) -> Result<()> {
    let what = format!("type {}", domain.name);
    if let Some(range) = range_of(domain.oid).and_then(|oid| catalog.domains.get(&oid)) {
        let message = format!("cannot drop {what} because type {} requires it", range.name);
        return refuse(state::DEPENDENT_OBJECTS, message);
    }
    let types: Vec<u32> = multirange_of(domain.oid).into_iter().chain([domain.oid]).collect();
    user_types::drop_users(context, catalog, &types, &what, cascade)?;
    catalog.domains.retain(|oid, _| !types.contains(oid));
    Ok(())
}
