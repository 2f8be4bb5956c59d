//! What a node keeps: the membership history, its own replicas, and those that it holds for others.
//!
//! Hinted Handoff (§4.6): a node that stands in for an owner stores a *hint* with the owner's name.
//! It offers the replica to that owner until it is accepted, and then deletes it. Keys that a
//! change of the ring takes away are handed over in the same way (§4.9).
//!
//! Invariant: a stored key is either owned and in a Merkle tree, or has at least one hint.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{Effects, NodeId, Setup, Value};
use serde::{Deserialize, Serialize};

use super::merkle_tree::{self, MerkleTree, ROOT, TreeNode};
use super::ring::{History, Ring};
use super::versions::{Dot, Reconciliation, Versions};
use super::{Put, Store};

/// The journal is rewritten when it has this many records more than twice the keys.
const JOURNAL_SLACK: usize = 64;

pub(super) struct Storage {
    setup: Setup,
    history: History,
    ring: Ring,
    replicas: BTreeMap<Value, Replica>,
    /// By key: the owners that have yet to accept it.
    hints: BTreeMap<Value, BTreeSet<NodeId>>,
    /// By range. A range without keys has none.
    trees: BTreeMap<usize, MerkleTree>,
    records: usize,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Replica {
    versions: Versions,
    /// Of the last version that this node made. `versions` cannot tell: a last write that wins
    /// leaves no trace of the losers. After a handoff, the node begins again under a new name.
    last_dot: Option<Dot>,
}

/// A key with its versions, as it travels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Object {
    pub(super) key: Value,
    pub(super) versions: Versions,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Stored { key: Value, replica: Replica, hints: BTreeSet<NodeId> },
    HandedOff { key: Value },
    Membership(History),
}

/// Where two trees differ.
#[derive(Default)]
pub(super) struct Comparison {
    /// This node's hashes of the children of differing nodes.
    pub(super) below: Vec<TreeNode>,
    /// This node's keys in differing leaves.
    pub(super) objects: Vec<Object>,
}

impl Storage {
    pub(super) fn recover(setup: &Setup, journal: Vec<Record>) -> Storage {
        let (mut history, mut replicas, mut hints) =
            <(History, BTreeMap<_, _>, BTreeMap<_, _>)>::default();
        let records = journal.len();
        for record in journal {
            match record {
                Record::Stored { key, replica, hints: owners } => {
                    hints.insert(key.clone(), owners);
                    replicas.insert(key, replica);
                }
                Record::HandedOff { key } => drop((replicas.remove(&key), hints.remove(&key))),
                Record::Membership(newer) => history = newer,
            }
        }
        let (setup, ring, trees) = (setup.clone(), Ring::new(setup, &history), BTreeMap::new());
        let mut storage = Storage { setup, history, ring, replicas, hints, trees, records };
        storage.place_all();
        storage
    }

    pub(super) fn history(&self) -> &History {
        &self.history
    }

    pub(super) fn ring(&self) -> &Ring {
        &self.ring
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &Value> {
        self.replicas.keys()
    }

    pub(super) fn hints(&self) -> &BTreeMap<Value, BTreeSet<NodeId>> {
        &self.hints
    }

    pub(super) fn get(&self, key: &Value) -> Object {
        let versions = self.replicas.get(key).map(|replica| replica.versions.clone());
        Object { key: key.clone(), versions: versions.unwrap_or_default() }
    }

    /// Creates and stores a new version. Returns it together with those that are concurrent.
    pub(super) fn put(
        &mut self,
        put: Put,
        hint: Option<NodeId>,
        out: &mut Effects<impl Store>,
    ) -> Object {
        let (key, me) = (put.key.clone(), self.setup.me);
        let Replica { versions, last_dot } = self.replicas.entry(key.clone()).or_default();
        let last_dot = last_dot.get_or_insert_with(|| Dot {
            writer: format!("{me}.{:x}", out.random().bits() >> 32),
            counter: 0,
        });
        last_dot.counter += 1;
        versions.merge(Versions::of(last_dot.clone(), put), Reconciliation::of(&self.setup));
        self.save(&key, hint, out);
        self.get(&key)
    }

    /// Merges versions from another node. Returns whether any was new.
    pub(super) fn merge(
        &mut self,
        Object { key, versions }: Object,
        hint: Option<NodeId>,
        out: &mut Effects<impl Store>,
    ) -> bool {
        let replica = self.replicas.entry(key.clone()).or_default();
        let has_changed = replica.versions.merge(versions, Reconciliation::of(&self.setup));
        if has_changed {
            self.save(&key, hint, out);
        }
        has_changed
    }

    /// An owner has stored the versions with this digest. Returns whether that settles a hint.
    pub(super) fn handed_off(
        &mut self,
        key: Value,
        owner: NodeId,
        digest: u64,
        out: &mut Effects<impl Store>,
    ) -> bool {
        let Some(owners) = self.hints.get_mut(&key) else { return false };
        let is_settled = self.replicas[&key].versions.digest() == digest && owners.remove(&owner);
        if owners.is_empty() {
            self.hints.remove(&key);
            self.replicas.remove(&key);
            self.append(Record::HandedOff { key }, out);
        }
        is_settled
    }

    /// Takes in changes of membership. Ranges may have moved, so all trees are built again.
    pub(super) fn learn(&mut self, mut changes: History, out: &mut Effects<impl Store>) {
        if changes.is_subset(&self.history) {
            return;
        }
        self.history.append(&mut changes);
        self.ring = Ring::new(&self.setup, &self.history);
        self.place_all();
        self.append(Record::Membership(self.history.clone()), out);
    }

    /// The other owners of the ranges in which this node has keys.
    pub(super) fn fellow_owners(&self) -> BTreeSet<NodeId> {
        let owners = self.trees.keys().flat_map(|range| self.ring.owners(*range));
        owners.copied().filter(|owner| *owner != self.setup.me).collect()
    }

    /// The roots of the ranges that this node owns together with `peer`.
    pub(super) fn roots(&self, peer: NodeId) -> Vec<TreeNode> {
        let shared = self.trees.iter().filter(|(it, _)| self.ring.owners(**it).contains(&peer));
        shared.map(|(&range, it)| TreeNode { range, number: ROOT, hash: it.hash(ROOT) }).collect()
    }

    pub(super) fn compare(&self, theirs: &[TreeNode]) -> Comparison {
        let (mut comparison, empty) = (Comparison::default(), MerkleTree::default());
        for &TreeNode { range, number, hash } in theirs {
            let tree = self.trees.get(&range).unwrap_or(&empty);
            if tree.hash(number) != hash {
                let node = |number| TreeNode { range, number, hash: tree.hash(number) };
                comparison.below.extend(merkle_tree::children(number).map(node));
                comparison.objects.extend(tree.keys(number).map(|key| self.get(key)));
            }
        }
        comparison
    }

    fn save(&mut self, key: &Value, hint: Option<NodeId>, out: &mut Effects<impl Store>) {
        self.place(key, hint);
        self.append(self.record(key), out);
    }

    fn place_all(&mut self) {
        self.trees.clear();
        for key in self.replicas.keys().cloned().collect::<Vec<_>>() {
            self.place(&key, None);
        }
    }

    /// Restores the invariant for one key. Without a hint that fits the ring, all owners get it.
    fn place(&mut self, key: &Value, hint: Option<NodeId>) {
        let range = self.ring.range_of(key);
        let owners = self.ring.owners(range);
        if owners.contains(&self.setup.me) {
            self.hints.remove(key);
            self.trees.entry(range).or_default().set(key, self.replicas[key].versions.digest());
            return;
        }
        let hints = self.hints.entry(key.clone()).or_default();
        hints.extend(hint);
        hints.retain(|node| owners.contains(node));
        if hints.is_empty() {
            hints.extend(owners);
        }
    }

    fn record(&self, key: &Value) -> Record {
        let hints = self.hints.get(key).cloned().unwrap_or_default();
        Record::Stored { key: key.clone(), replica: self.replicas[key].clone(), hints }
    }

    fn append(&mut self, record: Record, out: &mut Effects<impl Store>) {
        self.records += 1;
        if self.records <= 2 * self.replicas.len() + JOURNAL_SLACK {
            return out.append(record);
        }
        let stored = self.replicas.keys().map(|key| self.record(key));
        out.rewrite([Record::Membership(self.history.clone())].into_iter().chain(stored));
        self.records = 1 + self.replicas.len();
    }
}
