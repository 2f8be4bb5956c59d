//! Dependents: the definitions that need an object. They keep it from being dropped, or go with it.
//!
//! Invariant: after each change of the catalog, every definition has all objects that it had
//! before. A drop that knows other dependents asks here first, so that its message lists all of
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, row_type};

use super::alter_table::drop_column;
use super::constraints::Table;
use super::rebuild::Work;
use super::user_types::domains;
use super::{drops, rebuild};
use crate::bind::definitions::{Object, Part, User, users_of};
use crate::catalog::Descriptors;
use crate::catalog::definition::constraint_oid;
use crate::catalog::{Catalog, Relation, differences, temporary};
use crate::context::Context;
use crate::outcome::{Result, refuse};

pub(super) struct Dependent {
    pub(super) owner: u32,
    pub(super) part: Part,
    /// As messages name it.
    pub(super) shown: String,
    /// The view or function through which it needs the object, as messages name that.
    through: Option<String>,
}

impl Dependent {
    pub(super) fn new(context: &Context, catalog: &Catalog, owner: u32, part: Part) -> Self {
        let path = &context.settings.search_path;
        let of_relation = || shown_part(catalog.relation(owner)?, part);
        let of_domain = || {
            let domain = catalog.domains.get(&owner)?;
            Some(match domain.checks.iter().find(|it| part == Part::DomainCheck(it.oid)) {
                Some(check) => format!("constraint {}", check.name),
                None => format!("type {}", domain.name),
            })
        };
        let shown = of_relation().or_else(of_domain);
        let shown = shown.unwrap_or_else(|| described(catalog, Object::Routine(owner), path));
        Self { owner, part, shown, through: None }
    }

    /// Its line in the message about `what`.
    pub(super) fn line(&self, what: &str) -> (String, String) {
        (self.shown.clone(), self.through.as_deref().unwrap_or(what).to_owned())
    }

    /// When it was created, among all others.
    fn order(&self) -> (u32, Part) {
        match self.part {
            Part::Check(oid) | Part::Index(oid) | Part::Trigger(oid) => (oid, self.part),
            Part::Policy(oid) | Part::DomainCheck(oid) => (oid, self.part),
            part => (self.owner, part),
        }
    }
}

fn shown_part(relation: &Relation, part: Part) -> Option<String> {
    let table = &relation.name;
    Some(match part {
        Part::View if relation.has_rows() => format!("materialized view {table}"),
        Part::View => format!("view {table}"),
        Part::Default(place) => {
            let column = relation.columns.get(place)?;
            let what = if column.generated { "column" } else { "default value for column" };
            format!("{what} {} of table {table}", column.name)
        }
        Part::Check(oid) => {
            let check = relation.constraints.iter().find(|one| one.oid == oid)?;
            format!("constraint {} on table {table}", check.name)
        }
        Part::Index(oid) => {
            format!("index {}", relation.indexes.iter().find(|it| it.oid == oid)?.name)
        }
        Part::Trigger(oid) => {
            let trigger = relation.triggers.iter().find(|one| one.oid == oid)?;
            format!("trigger {} on table {table}", trigger.name)
        }
        Part::Policy(oid) => {
            let policy = relation.row_security.policies.iter().find(|one| one.oid == oid)?;
            format!("policy {} on table {table}", policy.name)
        }
        _ => format!("table {table}"),
    })
}

/// An object as messages name it.
fn described(catalog: &Catalog, object: Object, path: &[String]) -> String {
    let named = |oid| catalog.securable(oid).map(|found| format!("{} {}", found.noun, found.name));
    let found = match object {
        Object::Relation(oid) | Object::Collation(oid) => named(oid),
        Object::SearchConfiguration(oid) => Some(super::search::shown(catalog, oid, path)),
        Object::Column(oid, position) => catalog.relation(oid).and_then(|relation| {
            Some(format!("column {} of {}", relation.columns.get(position)?.name, named(oid)?))
        }),
        Object::Key(oid, _) => catalog.relation(oid).and_then(|table| {
            Some(format!("constraint {} on {}", table.declared_primary_key()?.name, named(oid)?))
        }),
        Object::Type(kind) => {
            Some(format!("type {}", catalog.shown_type(DataType::plain(kind), path)))
        }
        Object::Routine(oid) => {
            let routine = catalog.routines.get(&oid);
            routine.map(|routine| format!("function {}", catalog.shown_routine(routine, path)))
        }
        Object::Extension(oid) => {
            catalog.extensions.get(&oid).map(|it| format!("extension {}", it.name))
        }
    };
    found.unwrap_or_default()
}

/// The users in the order of their creation, each followed by all that needs it in turn.
fn dependents(context: &mut Context, catalog: &Catalog, users: &[User]) -> Result<Vec<Dependent>> {
    let sorted = |context: &Context, users: &[User], through: Option<&String>| {
        let new = |user: &User| Dependent {
            through: through.cloned(),
            ..Dependent::new(context, catalog, user.owner, user.part)
        };
        let mut found: Vec<Dependent> = users.iter().map(new).collect();
        found.sort_by_key(|one| std::cmp::Reverse(one.order()));
        found
    };
    let (mut open, mut seen, mut all) = (sorted(context, users, None), BTreeSet::new(), Vec::new());
    while let Some(next) = open.pop() {
        if !seen.insert((next.owner, next.part)) {
            continue;
        }
        let whole = match next.part {
            Part::View => Some(Object::Relation(next.owner)),
            Part::Routine => Some(Object::Routine(next.owner)),
            _ => None,
        };
        if let Some(whole) = whole {
            let further = users_of(context, catalog, &[whole])?;
            open.extend(sorted(context, &further, Some(&next.shown)));
        }
        all.push(next);
    }
    Ok(all)
}

/// All that needs an object, also through views and functions.
pub(super) fn of(
    context: &mut Context,
    catalog: &Catalog,
    object: Object,
) -> Result<Vec<Dependent>> {
    let users = users_of(context, catalog, &[object])?;
    dependents(context, catalog, &users)
}

/// What names a collation in its text or behind a key.
pub(super) fn of_collation(
    context: &mut Context,
    catalog: &Catalog,
    oid: u32,
) -> Result<Vec<Dependent>> {
    let mut found = of(context, catalog, Object::Collation(oid))?;
    for table in catalog.relations.values() {
        for index in &table.indexes {
            if index.keys.iter().any(|key| key.collation == Some(oid)) {
                found.push(Dependent::new(context, catalog, table.oid, Part::Index(index.oid)));
            }
        }
    }
    Ok(found)
}

/// What takes numbers of a sequence, but for relations that are dropped as well.
pub(super) fn of_sequence(
    context: &mut Context,
    catalog: &Catalog,
    sequence: &Relation,
    dropped: &[Arc<Relation>],
) -> Result<Vec<Dependent>> {
    let mut found = of(context, catalog, Object::Relation(sequence.oid))?;
    found.retain(|one| !dropped.iter().any(|other| other.oid == one.owner));
    Ok(found)
}

/// Refuses a change that drops what definitions need, or drops these too. The context still knows
/// the catalog `before`.
pub(crate) fn settle_drops(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    refuse_retyped_columns(context, before, after)?;
    let mut settled = BTreeSet::new();
    loop {
        let gone: Vec<Object> = dropped(before, after).filter(|it| settled.insert(*it)).collect();
        if gone.is_empty() {
            return Ok(());
        }
        let users = users_of(context, after, &gone)?;
        for object in gone {
            let is_meant = |user: &&User| user.object == object && !outlasts_session(user);
            let users: Vec<User> = users.iter().filter(is_meant).copied().collect();
            let users = dependents(context, after, &users)?;
            let what = described(before, object, &context.settings.search_path);
            let shown: Vec<_> = users.iter().map(|user| user.line(&what)).collect();
            drops::settle_dependents(context, &what, &shown, context.statement.cascades)?;
            drop_all(context, after, &users)?;
        }
    }
}

/// A temporary table ends with its session, whatever names it in a constant.
fn outlasts_session(user: &User) -> bool {
    matches!(user.object, Object::Relation(oid) if temporary::is_number(oid))
}

fn dropped(before: &Catalog, after: &Catalog) -> impl Iterator<Item = Object> {
    let mut gone = Vec::new();
    for changed in differences(&before.relations, &after.relations) {
        let (oid, Some(old)) = (changed.oid, changed.old) else { continue };
        let Some(new) = changed.new else {
            gone.extend([Object::Relation(oid), Object::Type(row_type(oid))]);
            continue;
        };
        let is_dropped = |at: &usize| new.columns.get(*at).is_none_or(|column| column.dropped);
        let columns = old.live_columns().map(|(at, _)| at).filter(is_dropped);
        gone.extend(columns.map(|at| Object::Column(oid, at)));
        let key = |table: &Relation| table.declared_primary_key().map(constraint_oid);
        gone.extend(key(old).filter(|old| key(new) != Some(*old)).map(|it| Object::Key(oid, it)));
    }
    fn missing<T>(before: &Descriptors<T>, after: &Descriptors<T>) -> std::vec::IntoIter<u32> {
        let gone = differences(before, after).into_iter().filter(|one| one.new.is_none());
        Vec::from_iter(gone.map(|one| one.oid)).into_iter()
    }
    let types =
        missing(&before.enums, &after.enums).chain(missing(&before.domains, &after.domains));
    gone.extend(types.map(Object::Type));
    gone.extend(missing(&before.routines, &after.routines).map(Object::Routine));
    gone.extend(missing(&before.collations, &after.collations).map(Object::Collation));
    let configurations = missing(&before.search_configurations, &after.search_configurations);
    gone.extend(configurations.map(Object::SearchConfiguration));
    let extensions = before.extensions.keys().filter(|oid| !after.extensions.contains_key(oid));
    gone.extend(extensions.copied().map(Object::Extension));
    gone.into_iter()
}

/// ALTER TABLE itself looks for views.
fn refuse_retyped_columns(context: &mut Context, before: &Catalog, after: &Catalog) -> Result<()> {
    let mut retyped = Vec::new();
    for changed in differences(&before.relations, &after.relations) {
        let Some((old, new)) = changed.old.zip(changed.new) else { continue };
        let pairs = old.columns.iter().zip(&new.columns).enumerate();
        let other = pairs.filter(|(_, (old, new))| !new.dropped && old.data_type != new.data_type);
        retyped.extend(other.map(|(at, _)| Object::Column(changed.oid, at)));
    }
    if retyped.is_empty() {
        return Ok(());
    }
    for user in users_of(context, after, &retyped)? {
        let by = match user.part {
            Part::Policy(_) => "in a policy definition",
            Part::Routine => "by a function or procedure",
            _ => continue,
        };
        let message = format!("cannot alter type of a column used {by}");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    Ok(())
}

pub(super) fn drop_all(
    context: &mut Context,
    catalog: &mut Catalog,
    dependents: &[Dependent],
) -> Result<()> {
    for &Dependent { owner, part, .. } in dependents.iter().rev() {
        if let Some(relation) = catalog.relation(owner).cloned() {
            drop_part(context, catalog, relation, part)?;
        } else if let Some(routine) = catalog.routines.get(&owner).cloned() {
            drops::drop_routine(context, catalog, &routine, true)?;
        } else if let Some(domain) = catalog.domains.get_mut(&owner) {
            match part {
                Part::DomainCheck(oid) => Arc::make_mut(domain).checks.retain(|it| it.oid != oid),
                _ => {
                    let domain = domain.clone();
                    domains::drop_one(context, catalog, &domain, true)?;
                }
            }
        }
    }
    Ok(())
}

fn drop_part(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: Arc<Relation>,
    part: Part,
) -> Result<()> {
    let mut changed = (*relation).clone();
    match part {
        Part::Default(place) if changed.columns[place].dropped => return Ok(()),
        Part::Default(place) if changed.columns[place].generated => {
            let name = changed.columns[place].name.clone();
            let mut table = Table { relation: changed, work: Work::default() };
            drop_column(context, catalog, &mut table, &name, false, true)?;
            if table.work.rewrite {
                let what = "DROP … CASCADE of what computes a primary key";
                return Err(Error::unsupported(what).into());
            }
            changed = table.relation;
        }
        Part::Default(place) => changed.columns[place].default = None,
        Part::Check(oid) => changed.constraints.retain(|constraint| constraint.oid != oid),
        Part::Index(oid) => {
            let storages = changed.indexes.iter().filter(|index| index.oid == oid);
            for storage in storages.map(|index| index.storage) {
                rebuild::abandon(context, storage)?;
            }
            changed.indexes.retain(|index| index.oid != oid);
        }
        Part::Trigger(oid) => changed.triggers.retain(|trigger| trigger.oid != oid),
        Part::Policy(oid) => {
            // Without a restrictive policy, more rows are visible.
            let principal = context.principal()?;
            if principal.permissions.writes && !principal.owns(&changed.access) {
                return Err(changed.securable().not_owned());
            }
            changed.row_security.policies.retain(|policy| policy.oid != oid);
        }
        _ => return drops::drop_relations(context, catalog, &[relation], true),
    }
    catalog.put_relation(changed);
    Ok(())
}
