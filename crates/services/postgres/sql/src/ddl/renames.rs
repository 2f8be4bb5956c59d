//! Renames: stored definitions follow when what they name gets another name.
//!
//! Each change of the catalog is compared with the catalog before it. A definition whose text holds
//! a changed name is bound under the old catalog, and printed under the new one. All others cost a
//! search for that name, and nothing if no name has changed.
//!
//! The name of a new function counts as changed. So a definition of an earlier release records its
//! functions before another one could take over its calls.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::data_type::{DataType, oid};

use crate::bind::definitions::{CALLEES_LEVEL, Definition, Site};
use crate::catalog::stored_text::{has_call, may_hold_name};
use crate::catalog::{
    Catalog, Column, ConstraintKind, Domain, Enum, Relation, Routine, differences,
};
use crate::context::Context;
use crate::outcome::Result;

/// Has all that is stored use the names of `after`. The context still knows the catalog `before`.
pub(crate) fn follow_renames(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let mut changes = Changes::between(before, after);
    if context.transaction()?.feature_level() >= CALLEES_LEVEL {
        changes.add_functions(before, after);
    }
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
    /// Functions have got these names. Only calls can mean them.
    functions: Vec<String>,
    /// Objects whose own definitions all have to follow.
    owners: BTreeSet<u32>,
    /// The schemas of all these objects. `None` if a text can use one without naming its schema.
    schemas: BTreeSet<Option<u32>>,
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
            let known = (changes.renamed.len(), changes.reshaped.len());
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
            if known != (changes.renamed.len(), changes.reshaped.len()) {
                changes.schemas.insert(old.schema);
            }
        }
        changes
    }

    fn add_functions(&mut self, before: &Catalog, after: &Catalog) {
        for changed in differences(&before.routines, &after.routines) {
            let is_same = |new: &Routine| {
                changed.old.is_some_and(|old| (old.schema, &old.name) == (new.schema, &new.name))
            };
            if let Some(new) = changed.new.filter(|new| !is_same(new)) {
                self.functions.push(new.name.clone());
                self.schemas.insert(Some(new.schema));
            }
        }
    }

    fn has_names(&self) -> bool {
        !self.renamed.is_empty() || !self.functions.is_empty()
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
        if !has_same_columns && before.is_used_as_type(old.oid) {
            self.schemas.insert(None);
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
        self.schemas.insert(None);
    }

    fn is_empty(&self) -> bool {
        !self.has_names() && self.reshaped.is_empty()
    }

    fn affect_expression(&self, owner: u32, text: &str) -> bool {
        self.owners.contains(&owner)
            || self.renamed.iter().any(|name| may_hold_name(text, name))
            || self.functions.iter().any(|name| has_call(text, name))
    }

    fn affect_query(&self, owner: u32, text: &str) -> bool {
        self.affect_expression(owner, text)
            || self.reshaped.iter().any(|relation| may_hold_name(text, &relation.name))
    }

    fn affect_policy(&self, table: u32, text: &str) -> bool {
        self.affect_query(table, text) || self.reshaped.iter().any(|relation| relation.oid == table)
    }

    fn affect(&self, relation: &Relation) -> bool {
        let (oid, policies) = (relation.oid, relation.row_security.policies.iter());
        (self.has_names() && relation.texts().any(|text| self.affect_expression(oid, text)))
            || relation.query.as_deref().is_some_and(|text| self.affect_query(oid, text))
            || policies.flat_map(|one| one.conditions()).any(|text| self.affect_policy(oid, text))
    }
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
        for old in before.naming(changes.schemas.iter().copied()) {
            let Some(known) = after.relation(old.oid).filter(|it| changes.affect(it)) else {
                continue;
            };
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

    fn policies(&mut self, old: &Relation, new: &mut Relation) -> Result<bool> {
        let mut is_changed = false;
        for policy in &mut new.row_security.policies {
            for text in policy.using.iter_mut().chain(&mut policy.check) {
                if self.changes.affect_policy(old.oid, text) {
                    is_changed |= self.follow(Site::Policy(old), old.schema, text)?;
                }
            }
        }
        Ok(is_changed)
    }

    fn domains(&mut self) -> Result<Vec<Domain>> {
        let (before, after, changes) = (self.before, self.after, self.changes);
        let mut changed = Vec::new();
        for known in after.domains.values().filter(|_| changes.has_names()) {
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
        for known in after.routines.values() {
            let is_affected = |text: &str| changes.affect_expression(known.oid, text);
            let mut defaults = known.parameters.iter().filter_map(|one| one.default.as_deref());
            // A function that this change has replaced has its names already.
            let old = before.routines.get(&known.oid);
            let Some(old) = old.filter(|old| old.standard_body == known.standard_body) else {
                continue;
            };
            let mut body = known.standard_body.iter();
            if !defaults.any(is_affected) && !body.any(|it| changes.affect_query(old.oid, &it.text))
            {
                continue;
            }
            let (mut new, mut is_changed) = (Routine::clone(known), false);
            for parameter in &mut new.parameters {
                let site = Site::Default(parameter.data_type);
                if let Some(text) = &mut parameter.default {
                    is_changed |= self.follow(site, old.schema, text)?;
                }
            }
            if let Some(body) = &mut new.standard_body {
                is_changed |= self.follow(Site::Body(old), old.schema, &mut body.text)?;
            }
            changed.extend(is_changed.then_some(new));
        }
        Ok(changed)
    }
}
