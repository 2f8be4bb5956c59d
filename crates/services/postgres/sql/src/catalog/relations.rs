//! Relations: the descriptors of tables, views and sequences, with indexes over them.
//!
//! A statement finds what it names, and what depends on that, without passing all descriptors.
//! Invariant: a name or an index leads to the relation that was last added with it.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{element_of, oid};

use super::memo::Memo;
use super::persistent_map::{Descriptors, PersistentMap};
use super::{ConstraintKind, Relation};

/// A property by which relations are found. Most of them name another object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    InSchema(u32),
    PartitionOf(u32),
    ChildOf(u32),
    SequenceOf(u32),
    /// By a foreign key, or by the FROM of a constraint trigger.
    RefersTo(u32),
    /// A trigger runs this function.
    Runs(u32),
    /// Its rows lie there.
    Storage(u32),
    /// A column has this type or domain of a user, or arrays of it.
    HasType(u32),
    /// A column has the rows of some relation as its values.
    HasRowType,
    HasChangefeed,
    /// An index caches its bound expressions.
    HasBoundIndex,
    /// A stored text has this word before a dot. See [`qualifier`].
    Qualifies(Arc<str>),
    /// It is older than feature level 6, so its texts may lack the schemas of their names.
    HasOldTexts,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Relations {
    all: Descriptors<Relation>,
    /// The next three give the number of a relation. For an index, that is its table.
    names: PersistentMap<(u32, Arc<str>), u32>,
    index_names: PersistentMap<(u32, Arc<str>), u32>,
    index_numbers: PersistentMap<u32, u32>,
    links: PersistentMap<(Link, u32), ()>,
    /// For each partitioned table. It is replaced whenever the table or a partition changes.
    partition_memos: Descriptors<Memo>,
}

impl Deref for Relations {
    type Target = Descriptors<Relation>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl Relations {
    pub(super) fn named(&self, schema: u32, name: &str) -> Option<&Arc<Relation>> {
        self.all.get(self.names.get(&(schema, name.into()))?)
    }

    pub(super) fn with_index_named(&self, schema: u32, name: &str) -> Option<&Arc<Relation>> {
        self.all.get(self.index_names.get(&(schema, name.into()))?)
    }

    pub(super) fn with_index(&self, index: u32) -> Option<&Arc<Relation>> {
        self.all.get(self.index_numbers.get(&index)?)
    }

    /// In the order of their numbers.
    pub(crate) fn with(&self, link: Link) -> impl Iterator<Item = &Arc<Relation>> {
        let linked = self.links.range((link.clone(), 0)..=(link, u32::MAX));
        linked.filter_map(|((_, oid), ())| self.all.get(oid))
    }

    /// Those with any of the links, each once, in the order of their numbers.
    pub(crate) fn with_any(&self, links: impl IntoIterator<Item = Link>) -> Vec<&Arc<Relation>> {
        let mut found: Vec<_> = links.into_iter().flat_map(|link| self.with(link)).collect();
        found.sort_by_key(|relation| relation.oid);
        found.dedup_by_key(|relation| relation.oid);
        found
    }

    /// The place for what a higher layer computes from a table and all its partitions.
    pub(crate) fn partition_memo(&self, table: u32) -> Option<&Memo> {
        self.partition_memos.get(&table).map(|memo| &**memo)
    }

    pub(super) fn put(&mut self, new: Arc<Relation>) {
        let old = self.all.insert(new.oid, new.clone());
        self.follow(old.as_deref(), Some(&new));
    }

    pub(super) fn remove(&mut self, oid: u32) {
        let old = self.all.remove(&oid);
        self.follow(old.as_deref(), None);
    }

    /// Replaces a relation by a changed copy, if it exists.
    pub(crate) fn change(&mut self, oid: u32, change: impl FnOnce(&mut Relation)) {
        if let Some(mut relation) = self.all.get(&oid).map(|known| Relation::clone(known)) {
            change(&mut relation);
            self.put(Arc::new(relation));
        }
    }

    /// Brings the indexes up to date with one replaced relation.
    fn follow(&mut self, old: Option<&Relation>, new: Option<&Relation>) {
        let Some(oid) = old.or(new).map(|relation| relation.oid) else { return };
        if !old.zip(new).is_some_and(|(old, new)| have_same_names(old, new)) {
            old.into_iter().for_each(|old| self.remove_names(old));
            new.into_iter().for_each(|new| self.add_names(new));
        }
        let [before, after] = [old, new].map(|one| one.map(links_of).unwrap_or_default());
        before.difference(&after).for_each(|link| _ = self.links.remove(&(link.clone(), oid)));
        self.links.extend(after.difference(&before).map(|link| ((link.clone(), oid), ())));

        match new.is_some_and(|new| new.partitioning.is_some()) {
            true => self.partition_memos.insert(oid, Arc::default()),
            false => self.partition_memos.remove(&oid),
        };
        let parent = |table: &Relation| {
            self.all.get(&table.partition.as_ref()?.parent).map(|parent| &**parent)
        };
        for relation in old.into_iter().chain(new) {
            // The catalog of a transaction that cannot commit may have a cycle.
            let above = std::iter::successors(parent(relation), |table| parent(table));
            let above = above.take(self.partition_memos.len());
            self.partition_memos.extend(above.map(|table| (table.oid, Arc::default())));
        }
    }

    fn add_names(&mut self, relation: &Relation) {
        self.names.insert((relation.schema, relation.name.as_str().into()), relation.oid);
        for index in &relation.indexes {
            self.index_names.insert((relation.schema, index.name.as_str().into()), relation.oid);
            self.index_numbers.insert(index.oid, relation.oid);
        }
    }

    /// Keeps the entries that another relation has taken over.
    fn remove_names(&mut self, relation: &Relation) {
        fn remove_own<K: Ord + Clone>(map: &mut PersistentMap<K, u32>, key: &K, owner: u32) {
            if map.get(key) == Some(&owner) {
                map.remove(key);
            }
        }
        let name = |name: &str| (relation.schema, name.into());
        remove_own(&mut self.names, &name(&relation.name), relation.oid);
        for index in &relation.indexes {
            remove_own(&mut self.index_names, &name(&index.name), relation.oid);
            remove_own(&mut self.index_numbers, &index.oid, relation.oid);
        }
    }
}

fn have_same_names(before: &Relation, after: &Relation) -> bool {
    let mut pairs = before.indexes.iter().zip(&after.indexes);
    (before.schema, &before.name) == (after.schema, &after.name)
        && before.indexes.len() == after.indexes.len()
        && pairs.all(|(old, new)| old.oid == new.oid && old.name == new.name)
}

fn links_of(relation: &Relation) -> BTreeSet<Link> {
    let mut links = BTreeSet::from([Link::InSchema(relation.schema)]);
    links.extend(relation.partition.as_ref().map(|own| Link::PartitionOf(own.parent)));
    links.extend(relation.parents.iter().copied().map(Link::ChildOf));
    let owner = relation.sequence.as_ref().and_then(|sequence| sequence.owner);
    links.extend(owner.map(|(table, _)| Link::SequenceOf(table)));
    for constraint in &relation.constraints {
        if let ConstraintKind::ForeignKey(key) = &constraint.kind {
            links.insert(Link::RefersTo(key.table));
        }
    }
    for trigger in &relation.triggers {
        links.insert(Link::Runs(trigger.function));
        links.extend(trigger.constraint.and_then(|own| own.referenced).map(Link::RefersTo));
    }
    for column in &relation.columns {
        let kinds = column.domain.into_iter().chain([column.data_type.oid]);
        let kinds = kinds.filter(|kind| *kind >= oid::FIRST_USER);
        links.extend(kinds.map(|kind| Link::HasType(element_of(kind).unwrap_or(kind))));
        links.extend(relation_within(column.data_type.oid).map(|_| Link::HasRowType));
    }
    let flags = [
        (relation.has_rows(), Link::Storage(relation.storage)),
        (!relation.changefeeds.is_empty(), Link::HasChangefeed),
        (!relation.indexes.iter().all(|index| index.is_plain()), Link::HasBoundIndex),
        (relation.access.owner.is_none(), Link::HasOldTexts),
    ];
    links.extend(flags.into_iter().filter(|(holds, _)| *holds).map(|(_, link)| link));
    let policies = relation.row_security.policies.iter().flat_map(|policy| policy.conditions());
    for text in relation.texts().chain(policies) {
        let before_dots = text.rsplit('.').skip(1);
        let ends = before_dots.map(|part| part.trim_end().trim_end_matches('"'));
        links.extend(ends.filter_map(qualifier));
    }
    links
}

/// The link of all relations whose texts name something in a schema with this name. It has the
/// letters and digits at the end of the name. `None` if there are none.
pub(super) fn qualifier(name: &str) -> Option<Link> {
    let word = name.rsplit(|letter: char| !letter.is_ascii_alphanumeric()).next()?;
    (!word.is_empty()).then(|| Link::Qualifies(word.to_ascii_lowercase().into()))
}
