//! Renames: stored definitions follow when what they name gets another name.
//!
//! Each change of the catalog is compared with the catalog before it. A definition whose text holds
//! a changed name is bound under the old catalog, and printed under the new one. All others cost a
//! search for that name, and nothing if no name has changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid, row_type};

use super::drops;
use crate::bind::definitions::{Definition, Site};
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Column, ConstraintKind, Domain, Enum, Relation, Routine};
use crate::context::Context;
use crate::outcome::{Result, refuse};

/// Has all that is stored use the names of `after`. The context still knows the catalog `before`.
pub(crate) fn follow_renames(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let changes = Changes::between(before, after);
    if changes.is_empty() {
        return Ok(());
    }
    let mut follower = Follower { context, changes: &changes, before, after };
    let (relations, domains, routines) =
        (follower.relations()?, follower.domains()?, follower.routines()?);
    relations.into_iter().for_each(|relation| after.put_relation(relation));
    after.domains.extend(domains.into_iter().map(|one| (one.oid, Arc::new(one))));
    after.routines.extend(routines.into_iter().map(|one| (one.oid, Arc::new(one))));
    for oid in &changes.relabeled {
        let labels = after.enums.get_mut(oid).map(|entry| &mut Arc::make_mut(entry).labels);
        labels.into_iter().flatten().for_each(|label| label.former.clear());
    }
    Ok(())
}

/// What tells two catalogs apart, with the names of the first.
#[derive(Default)]
struct Changes<'a> {
    /// Any definition may use these names.
    renamed: Vec<String>,
    /// Relations with other columns. Only queries and policies see those of other relations.
    reshaped: Vec<&'a Relation>,
    /// What is gone. Only policies are searched for it here: see `dependents`.
    dropped: Vec<&'a str>,
    /// Objects whose own definitions all have to follow.
    owners: BTreeSet<u32>,
    /// Enums with other labels.
    relabeled: Vec<u32>,
}

impl<'a> Changes<'a> {
    fn between(before: &'a Catalog, after: &Catalog) -> Self {
        let mut changes = Self::default();
        for oid in after.changed_securables(before) {
            let Some((old, new)) = before.securable(oid).zip(after.securable(oid)) else {
                continue;
            };
            if (old.name, old.schema) != (new.name, new.schema) {
                changes.renamed.push(old.name.to_owned());
            }
            // Text of earlier releases finds its names in the schema of its owner.
            if old.schema != new.schema {
                changes.owners.insert(oid);
            }
            if let Some((old, new)) = before.relation(oid).zip(after.relation(oid)) {
                changes.add_relation(before, old, new);
            } else if let Some((old, new)) = before.enums.get(&oid).zip(after.enums.get(&oid)) {
                changes.add_labels(old, new);
            }
        }
        if after.relations.values().any(|one| !one.row_security.policies.is_empty()) {
            let dropped = before.securables().filter(|old| after.securable(old.oid).is_none());
            changes.dropped.extend(dropped.map(|old| old.name));
        }
        changes
    }

    fn add_relation(&mut self, before: &Catalog, old: &'a Relation, new: &Relation) {
        for index in &old.indexes {
            if new.indexes.iter().any(|one| one.oid == index.oid && one.name != index.name) {
                self.renamed.push(index.name.clone());
            }
        }
        let pairs = || old.columns.iter().zip(&new.columns);
        let renamed = pairs().filter(|(old, new)| old.name != new.name && !new.dropped);
        let renamed: Vec<String> = renamed.map(|(old, _)| old.name.clone()).collect();
        let is_same = |(old, new): (&Column, &Column)| {
            (old.dropped, old.data_type) == (new.dropped, new.data_type)
        };
        let added = new.columns.get(old.columns.len()..).unwrap_or_default();
        let has_same_columns = renamed.is_empty() && added.is_empty() && pairs().all(is_same);
        if !has_same_columns || old.name != new.name {
            self.reshaped.push(old);
        }
        if !renamed.is_empty() {
            self.owners.insert(old.oid);
        }
        // A definition can have the columns of a row type without naming the type.
        if !has_same_columns && is_used_as_type(before, old) {
            self.renamed.extend(renamed);
            self.renamed.extend(added.iter().map(|column| column.name.clone()));
        } else if !renamed.is_empty() {
            self.renamed.push(old.name.clone());
        }
    }

    fn add_labels(&mut self, old: &Enum, new: &Enum) {
        let is_kept = |label: &&crate::catalog::Label| {
            new.labels.iter().any(|one| one.oid == label.oid && one.name == label.name)
        };
        let renamed = old.labels.iter().filter(|label| !is_kept(label));
        let renamed: Vec<String> = renamed.map(|label| label.name.clone()).collect();
        if renamed.is_empty() && old.labels.len() == new.labels.len() {
            return;
        }
        // Earlier releases left old labels in the texts. Another label may take one of them now.
        let former = old.labels.iter().flat_map(|label| &label.former);
        self.renamed.extend(former.cloned().chain(renamed));
        self.relabeled.push(old.oid);
    }

    fn is_empty(&self) -> bool {
        self.renamed.is_empty() && self.reshaped.is_empty() && self.dropped.is_empty()
    }

    fn affect_expression(&self, owner: u32, text: &str) -> bool {
        self.owners.contains(&owner) || self.renamed.iter().any(|name| may_hold_name(text, name))
    }

    fn affect_query(&self, owner: u32, text: &str) -> bool {
        self.affect_expression(owner, text)
            || self.reshaped.iter().any(|relation| may_hold_name(text, &relation.name))
    }

    fn affect_policy(&self, table: u32, text: &str) -> bool {
        self.affect_query(table, text)
            || self.reshaped.iter().any(|relation| relation.oid == table)
            || self.dropped.iter().any(|name| may_hold_name(text, name))
    }

    fn affect(&self, relation: &Relation) -> bool {
        let (oid, policies) = (relation.oid, relation.row_security.policies.iter());
        let has_names = !self.renamed.is_empty();
        (has_names && relation.texts().any(|text| self.affect_expression(oid, text)))
            || relation.query.as_deref().is_some_and(|text| self.affect_query(oid, text))
            || policies.flat_map(|one| one.conditions()).any(|text| self.affect_policy(oid, text))
    }
}

fn is_used_as_type(catalog: &Catalog, relation: &Relation) -> bool {
    let kinds = [0, 1].map(|array| row_type(relation.oid) + array);
    let mut columns = catalog.relations.values().flat_map(|one| &one.columns);
    catalog.routines_with_rows_of(relation.oid).next().is_some()
        || catalog.domains.values().any(|domain| kinds.contains(&domain.base.oid))
        || columns.any(|column| kinds.contains(&column.data_type.oid))
}

struct Follower<'a> {
    context: &'a mut Context,
    changes: &'a Changes<'a>,
    before: &'a Catalog,
    after: &'a Catalog,
}

impl Follower<'_> {
    /// Returns whether the text has changed. One that can no longer be bound stays as it is.
    fn follow(&mut self, site: Site<'_>, schema: u32, text: &mut String) -> Result<bool> {
        let Some(definition) = Definition::read(self.context, site, schema, text)? else {
            return Ok(false);
        };
        let new = definition.stored(self.context, self.after)?;
        Ok(std::mem::replace(text, new) != *text)
    }

    fn relations(&mut self) -> Result<Vec<Relation>> {
        let (before, after, changes) = (self.before, self.after, self.changes);
        let mut changed = Vec::new();
        for known in after.relations.values().filter(|one| changes.affect(one)) {
            let Some(old) = before.relation(known.oid) else { continue };
            let mut new = Relation::clone(known);
            if self.expressions(old, &mut new)?
                | self.query(old, &mut new)?
                | self.policies(old, &mut new)?
            {
                changed.push(new);
            }
        }
        Ok(changed)
    }

    fn expressions(&mut self, old: &Relation, new: &mut Relation) -> Result<bool> {
        let row = Site::Row(old, DataType::plain(oid::ANY));
        let mut texts: Vec<(Site<'_>, &mut String)> = Vec::new();
        for (column, known) in new.columns.iter_mut().zip(&old.columns) {
            let site = match known.generated {
                true => Site::Row(old, known.data_type),
                false => Site::Default(known.data_type),
            };
            texts.extend(column.default.as_mut().map(|text| (site, text)));
        }
        for constraint in &mut new.constraints {
            if let ConstraintKind::Check(check) = &mut constraint.kind {
                texts.push((row, &mut check.condition));
            }
        }
        for index in &mut new.indexes {
            let keys = index.keys.iter_mut().filter_map(|key| key.expression.as_mut());
            texts.extend(keys.chain(&mut index.predicate).map(|text| (row, text)));
        }
        let keys = new.partitioning.iter_mut().flat_map(|partitioning| &mut partitioning.keys);
        texts.extend(keys.filter_map(|key| key.expression.as_mut()).map(|text| (row, text)));
        let conditions = new.triggers.iter_mut().filter_map(|one| one.condition.as_mut());
        texts.extend(conditions.map(|text| (Site::Trigger(old), text)));
        let mut is_changed = false;
        for (site, text) in texts {
            // What this change has added has its names already.
            if self.changes.affect_expression(old.oid, text) && old.texts().any(|it| it == text) {
                is_changed |= self.follow(site, old.schema, text)?;
            }
        }
        Ok(is_changed)
    }

    fn query(&mut self, old: &Relation, new: &mut Relation) -> Result<bool> {
        let is_old = new.query == old.query;
        match &mut new.query {
            Some(text) if is_old && self.changes.affect_query(old.oid, text) => {
                self.follow(Site::View, old.schema, text)
            }
            _ => Ok(false),
        }
    }

    /// Also keeps what policies use from being dropped without CASCADE.
    fn policies(&mut self, old: &Relation, new: &mut Relation) -> Result<bool> {
        let (changes, mut kept) = (self.changes, Vec::new());
        for mut policy in new.row_security.policies.clone() {
            let mut lost = None;
            let texts = policy.using.iter_mut().chain(&mut policy.check);
            for text in texts.filter(|text| changes.affect_policy(old.oid, text)) {
                let read = Definition::read(self.context, Site::Policy(old), old.schema, text)?;
                let Some(definition) = read else { continue };
                lost = lost.or(self.lost_object(&definition)?);
                if lost.is_none() {
                    *text = definition.stored(self.context, self.after)?;
                }
            }
            let Some(lost) = lost else {
                kept.push(policy);
                continue;
            };
            // Without a restrictive policy, more rows are visible.
            let principal = self.context.principal()?;
            if principal.permissions.writes && !principal.owns(&new.access) {
                return Err(new.securable().not_owned());
            }
            let dependent = format!("policy {} on table {}", policy.name, new.name);
            let cascade = self.context.statement.cascades;
            drops::settle_dependents(self.context, &lost, &[(dependent, lost.clone())], cascade)?;
        }
        Ok(std::mem::replace(&mut new.row_security.policies, kept) != new.row_security.policies)
    }

    /// Describes something that a policy uses and the change drops.
    fn lost_object(&self, policy: &Definition) -> Result<Option<String>> {
        let (before, after) = (self.before, self.after);
        let lost = policy.objects(before).into_iter().find(|oid| after.securable(*oid).is_none());
        if let Some(object) = lost.and_then(|oid| before.securable(oid)) {
            return Ok(Some(format!("{} {}", object.noun, object.name)));
        }
        for (oid, at) in policy.columns() {
            let Some((table, new)) = before.relation(oid).zip(after.relation(oid)) else {
                continue;
            };
            let Some((old, new)) = table.columns.get(at).zip(new.columns.get(at)) else { continue };
            if new.dropped {
                return Ok(Some(format!("column {} of table {}", old.name, table.name)));
            }
            if new.data_type != old.data_type {
                let message = "cannot alter type of a column used in a policy definition";
                return refuse(state::FEATURE_NOT_SUPPORTED, message);
            }
        }
        Ok(None)
    }

    fn domains(&mut self) -> Result<Vec<Domain>> {
        let (before, after, changes) = (self.before, self.after, self.changes);
        let mut changed = Vec::new();
        for known in after.domains.values().filter(|_| !changes.renamed.is_empty()) {
            let Some(old) = before.domains.get(&known.oid) else { continue };
            let (mut new, mut is_changed) = (Domain::clone(known), false);
            let checks = new.checks.iter_mut().map(|check| &mut check.condition);
            let checks = checks.map(|text| (Site::Domain(old.base), text));
            let default = new.default.as_mut().map(|text| (Site::Default(old.base), text));
            for (site, text) in checks.chain(default) {
                if changes.affect_expression(old.oid, text) {
                    is_changed |= self.follow(site, old.schema, text)?;
                }
            }
            changed.extend(is_changed.then_some(new));
        }
        Ok(changed)
    }

    fn routines(&mut self) -> Result<Vec<Routine>> {
        let (before, after, changes) = (self.before, self.after, self.changes);
        let mut changed = Vec::new();
        for known in after.routines.values().filter(|_| !changes.renamed.is_empty()) {
            let is_affected = |text: &str| changes.affect_expression(known.oid, text);
            let mut defaults = known.parameters.iter().filter_map(|one| one.default.as_deref());
            let old = before.routines.get(&known.oid).filter(|_| defaults.any(is_affected));
            let Some(old) = old else { continue };
            let (mut new, mut is_changed) = (Routine::clone(known), false);
            for parameter in &mut new.parameters {
                let site = Site::Default(parameter.data_type);
                if let Some(text) = &mut parameter.default {
                    is_changed |= self.follow(site, old.schema, text)?;
                }
            }
            changed.extend(is_changed.then_some(new));
        }
        Ok(changed)
    }
}
