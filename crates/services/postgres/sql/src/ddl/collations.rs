//! CREATE, ALTER and DROP COLLATION, and the locale of a new database.
//!
//! Not here: what a collation means for the tables that use it (`collated`).

pub(super) mod collated;

use std::sync::Arc;

use sql_syntax::definition::{CollationChange, CollationSource, LocaleOptions};
use sql_syntax::tree::{Ident, Name};
use sql_types::collation::check_locale;
use sql_types::error::{Error, state};
use sql_types::value::derivation::DEFAULT;

use crate::bind::Binder;
use crate::bind::warn_of_ignored_collation;
use crate::catalog::Catalog;
use crate::catalog::collations::{Collation, Locale};
use crate::context::Context;
use crate::ddl::{access, has_level_6, require_level_7, skipping, target, user_types};
use crate::names::{folded, parts};
use crate::outcome::{Fail, Result, refuse};

/// Earlier releases accepted any options, so a locale that cannot be obeyed raises a warning.
pub(in crate::ddl) fn database_locale(
    context: &mut Context,
    options: &LocaleOptions,
) -> Result<Locale> {
    let or_locale = |name: &str| options.get(name).or(options.get("locale")).cloned();
    let provider = options.get("locale_provider").map(|name| name.to_lowercase());
    let mut locale = Locale {
        collate: or_locale("lc_collate").filter(|_| provider.as_deref() != Some("builtin")),
        ctype: or_locale("lc_ctype"),
        icu: options.get("icu_locale").cloned(),
    };
    if provider.as_deref() == Some("icu") {
        locale.icu = or_locale("icu_locale");
    }
    if options.contains_key("icu_rules") {
        context.notice("WARNING", Error::new(state::WARNING, "icu_rules has no effect"));
    }
    if has_level_6(context)? && locale.language().is_none_or(|name| check_locale(name).is_ok()) {
        return Ok(locale);
    }
    locale.language().into_iter().for_each(|name| warn_of_ignored_collation(context, name));
    Ok(Locale::default())
}

pub(in crate::ddl) fn create(
    context: &mut Context,
    name: &Name,
    if_not_exists: bool,
    source: &CollationSource,
) -> Result<()> {
    let is_nondeterministic = match source {
        CollationSource::Options(options) => is_nondeterministic(options)?,
        CollationSource::Copy(_) => false,
    };
    if is_nondeterministic {
        require_level_7(context, "a nondeterministic collation")?;
    }
    if !has_level_6(context)? {
        warn_of_ignored_collation(context, &parts(name).pop().unwrap_or_default());
        return Ok(());
    }
    let (locale, is_nondeterministic) = match source {
        CollationSource::Options(options) => (locale_of(options)?, is_nondeterministic),
        CollationSource::Copy(other) => match find(context, other)? {
            Collation { oid: DEFAULT, .. } => {
                return refuse(state::INVALID_DEFINITION, "collation \"default\" cannot be copied");
            }
            other => (other.locale, other.is_nondeterministic),
        },
    };
    if is_nondeterministic && (locale.icu.is_none() || locale.language().is_none()) {
        let message = "nondeterministic collations not supported with this provider";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, name)?;
        if catalog.collation_in(schema, &name).is_some() {
            let message = format!("collation \"{name}\" already exists");
            if !if_not_exists {
                return refuse(state::DUPLICATE_OBJECT, message);
            }
            skipping(context, state::DUPLICATE_OBJECT, message + ", skipping");
            return Ok(());
        }
        let oid = catalog.take_oid();
        let collation =
            Collation { oid, schema, name, locale, is_nondeterministic, ..Collation::default() };
        catalog.collations.insert(oid, Arc::new(collation));
        Ok(())
    })
}

fn is_nondeterministic(options: &LocaleOptions) -> Result<bool> {
    match options.get("deterministic").map(|value| value.to_lowercase()).as_deref() {
        None | Some("true" | "on" | "1") => Ok(false),
        Some("false" | "off" | "0") => Ok(true),
        Some(_) => refuse(state::SYNTAX_ERROR, "deterministic requires a Boolean value"),
    }
}

fn locale_of(options: &LocaleOptions) -> Result<Locale> {
    for name in options.keys() {
        match name.as_str() {
            "provider" | "locale" | "lc_collate" | "lc_ctype" | "deterministic" | "version" => {}
            "rules" => return Err(Error::unsupported("A collation with rules").into()),
            _ => {
                let message = format!("collation attribute \"{name}\" not recognized");
                return refuse(state::SYNTAX_ERROR, message);
            }
        }
    }
    let required = |name: &str| match options.get(name).or(options.get("locale")) {
        None => {
            refuse(state::INVALID_DEFINITION, format!("parameter \"{name}\" must be specified"))
        }
        found => Ok(found.cloned()),
    };
    let locale = match options.get("provider").map(|name| name.to_lowercase()).as_deref() {
        Some("icu") => Locale { icu: required("locale")?, ..Locale::default() },
        None | Some("libc" | "builtin") => {
            Locale { collate: required("lc_collate")?, ctype: required("lc_ctype")?, icu: None }
        }
        Some(other) => {
            let message = format!("unrecognized collation provider: {other}");
            return refuse(state::INVALID_DEFINITION, message);
        }
    };
    locale.language().map_or(Ok(()), check_locale)?;
    Ok(locale)
}

fn find(context: &mut Context, name: &Name) -> Result<Collation> {
    let oid = Binder::new(context, Vec::new()).collation_named(&parts(name))?;
    Ok(context.catalog()?.collation(oid).expect("it was found").clone())
}

pub(in crate::ddl) fn alter(
    context: &mut Context,
    name: &Name,
    change: &CollationChange,
) -> Result<()> {
    let mut collation = find(context, name)?;
    match change {
        CollationChange::Rename(name) => collation.name = folded(name),
        CollationChange::SetSchema(schema) => {
            let name = Name(vec![schema.clone(), Ident::new(&collation.name)]);
            collation.schema = target(&*context.catalog()?, context, &name)?.0;
        }
        CollationChange::RefreshVersion => {
            // Each index has its own version.
            context.notice("NOTICE", Error::new(state::SUCCESS, "version has not changed"));
            return Ok(());
        }
    }
    replace(context, collation)
}

pub(in crate::ddl) fn comment(
    context: &mut Context,
    name: &Name,
    comment: Option<String>,
) -> Result<()> {
    let collation = find(context, name)?;
    replace(context, Collation { comment, ..collation })
}

fn replace(context: &mut Context, collation: Collation) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let Some(object) = catalog.securable(collation.oid) else {
            return refuse(state::INSUFFICIENT_PRIVILEGE, "system catalogs cannot be changed");
        };
        context.require_owner(object)?;
        let Collation { oid, schema, ref name, .. } = collation;
        if catalog.collation_in(schema, name).is_some_and(|other| other.oid != oid) {
            let schema = catalog.schema_name(schema);
            let message = format!("collation \"{name}\" already exists in schema \"{schema}\"");
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        catalog.collations.insert(oid, Arc::new(collation));
        Ok(())
    })
}

pub(in crate::ddl) fn drop(
    context: &mut Context,
    name: &Name,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let collation = match find(context, name) {
        Err(Fail::Error(error)) if if_exists && error.code == state::UNDEFINED_OBJECT => {
            let name = parts(name).join(".");
            let message = format!("collation \"{name}\" does not exist, skipping");
            skipping(context, state::SUCCESS, message);
            return Ok(());
        }
        found => found?,
    };
    context.change_catalog(|context, catalog| {
        let Some(object) = catalog.securable(collation.oid) else {
            let message = format!(
                "cannot drop collation {name} because it is required by the database system"
            );
            return refuse(state::DEPENDENT_OBJECTS, message);
        };
        access::require_drop(context, object)?;
        drop_one(context, catalog, collation.oid, cascade)
    })
}

/// Must follow the drop of everything else in the schema.
pub(in crate::ddl) fn drop_in_schema(
    context: &mut Context,
    catalog: &mut Catalog,
    schema: u32,
) -> Result<()> {
    let inside = catalog.collations.values().filter(|one| one.schema == schema);
    let inside: Vec<u32> = inside.map(|one| one.oid).collect();
    inside.into_iter().try_for_each(|oid| drop_one(context, catalog, oid, true))
}

fn drop_one(context: &mut Context, catalog: &mut Catalog, oid: u32, cascade: bool) -> Result<()> {
    let shown = catalog.shown_collation(oid, &context.settings.search_path).unwrap_or_default();
    let what = format!("collation {shown}");
    user_types::drop_users_of_collation(context, catalog, oid, &what, cascade)?;
    catalog.collations.remove(&oid);
    Ok(())
}
