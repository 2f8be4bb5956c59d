//! Key table: a hash table that numbers the different keys of a join, a grouping or DISTINCT.
//!
//! It uses open addressing with linear probing. The hash is SipHash with the session's secret, so a
//! client cannot choose keys for one slot. Keys whose 32 bits of it are those of an earlier one
//! lie in a B-tree. Under `quorate.plan = plain` all keys have one hash, so only comparisons count.
//!
//! Invariant: keys are numbered in the order in which they came, and no result depends on a hash.
//! Not here: rows beyond a grant (`partitions`).

mod partitions;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

pub(super) use self::partitions::{Level, Merged, PartitionRows, Partitioned, Partitions};
use crate::context::Context;
use crate::settings::PlanChoice;

const FIRST_SLOTS: usize = 8;

/// All its keys have one width. NULL equals NULL.
#[derive(Clone)]
pub(super) struct KeyTable {
    hasher: KeyHasher,
    length: usize,
    width: usize,
    /// The values of one key after the other.
    values: Vec<Datum>,
    /// Their number is a power of two. Invariant: at least a quarter are free.
    slots: Vec<Slot>,
    collisions: BTreeMap<Row, usize>,
    bytes: usize,
}

/// A hash, with the number of its first key.
#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    first: u32,
    /// That key's [`lone_integer`]. It spares the look at the values, which often misses the cache.
    integer: i64,
}

/// Stands for any key that is not one integer, and for itself.
const OTHER_KEY: i64 = i64::MIN;

fn lone_integer(key: &[Datum]) -> i64 {
    if let [Datum::Int(integer)] = key { *integer } else { OTHER_KEY }
}

impl Slot {
    const FREE: Self = Self { hash: 0, first: u32::MAX, integer: OTHER_KEY };

    fn is_free(self) -> bool {
        self.first == Self::FREE.first
    }
}

/// `None` if hashing is switched off.
#[derive(Clone)]
struct KeyHasher(Option<DefaultHasher>);

impl KeyHasher {
    fn of(context: &Context) -> Self {
        Self((context.settings.plan_choice != PlanChoice::Plain).then(|| context.secrets.hasher()))
    }

    fn hash(&self, key: &[Datum]) -> u64 {
        self.0.clone().map_or(0, |mut state| {
            Datum::hash_slice(key, &mut state);
            state.finish()
        })
    }
}

impl KeyTable {
    pub(super) fn new(context: &Context) -> Self {
        Self {
            hasher: KeyHasher::of(context),
            length: 0,
            width: 0,
            values: Vec::new(),
            slots: Vec::new(),
            collisions: BTreeMap::new(),
            bytes: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// What it takes in memory. That follows from the keys alone.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn key(&self, number: usize) -> &[Datum] {
        &self.values[number * self.width..][..self.width]
    }

    pub(super) fn find(&self, key: &[Datum]) -> Option<usize> {
        if key.is_empty() || self.length == 0 {
            return (self.length > 0).then_some(0);
        }
        let slot = self.slots[self.place_of(self.hasher.hash(key) as u32)];
        if slot.is_free() { None } else { self.among_equal_hashes(slot, key) }
    }

    /// The number of a key. A new one gets the number that [`Self::len`] was.
    pub(super) fn insert(&mut self, key: &[Datum]) -> usize {
        if key.is_empty() {
            self.length = 1;
            return 0;
        }
        if 4 * self.length >= 3 * self.slots.len() {
            self.grow();
        }
        let (hash, number) = (self.hasher.hash(key) as u32, self.length);
        let place = self.place_of(hash);
        if self.slots[place].is_free() {
            let first = u32::try_from(number).expect("a grant holds fewer keys");
            self.slots[place] = Slot { hash, first, integer: lone_integer(key) };
        } else if let Some(known) = self.among_equal_hashes(self.slots[place], key) {
            return known;
        } else {
            self.collisions.insert(key.to_vec(), number);
        }
        assert!(number == 0 || key.len() == self.width, "the keys of a table have one width");
        self.values.extend_from_slice(key);
        // The list of values doubles when it is full.
        self.bytes += footprint(key) + size_of_val(key);
        (self.length, self.width) = (number + 1, key.len());
        number
    }

    /// Returns whether the key is new.
    pub(super) fn add(&mut self, key: &[Datum]) -> bool {
        let next = self.length;
        self.insert(key) == next
    }

    /// The numbers of all keys, in the order of their values.
    pub(super) fn ascending(&self) -> Vec<usize> {
        let mut numbers = Vec::from_iter(0..self.length);
        numbers.sort_by(|one, other| self.key(*one).cmp(self.key(*other)));
        numbers
    }

    /// Moves the values of a key to the end of a row. The table cannot be searched afterwards.
    pub(super) fn take_key(&mut self, number: usize, row: &mut Row) {
        row.extend(self.values[number * self.width..][..self.width].iter_mut().map(std::mem::take));
    }

    /// The slot that has a hash, or the free one that would take it.
    fn place_of(&self, hash: u32) -> usize {
        let mask = self.slots.len() - 1;
        let mut place = hash as usize & mask;
        while !self.slots[place].is_free() && self.slots[place].hash != hash {
            place = (place + 1) & mask;
        }
        place
    }

    fn grow(&mut self) {
        let slots = vec![Slot::FREE; FIRST_SLOTS.max(2 * self.slots.len())];
        for slot in std::mem::replace(&mut self.slots, slots) {
            if !slot.is_free() {
                let place = self.place_of(slot.hash);
                self.slots[place] = slot;
            }
        }
    }

    fn among_equal_hashes(&self, slot: Slot, key: &[Datum]) -> Option<usize> {
        let first = slot.first as usize;
        let is_first = (slot.integer != OTHER_KEY && slot.integer == lone_integer(key))
            || self.key(first) == key;
        if is_first { Some(first) } else { self.collisions.get(key).copied() }
    }
}
