//! Finds keys that differ between two sources, and keys that only Quorate has.
//!
//! Names are held as hashes. With more than [`NAMES_IN_MEMORY`], each pass over the snapshots takes
//! one share of them.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use rdb::{FileReader, Item, Key, Record, shown};

use super::server::Server;
use super::snapshot::Snapshot;
use super::survey::Survey;
use super::target::Target;
use super::value_chunks::each_chunk;
use crate::failure::{Result, retrying};
use crate::limits::{NAMED_MAX, NAMES_IN_MEMORY};

/// The hash of a key's name and new database.
type Name = [u64; 2];
/// The number of a snapshot, and an old database.
type Source = (usize, u64);
type Visit<'a> = dyn FnMut(Source, &Key, &mut FileReader<'_>) -> Result<()> + 'a;

/// A sentence for each of the first keys, and how many there are.
#[derive(Default, Clone)]
pub(super) struct Listed {
    pub(super) first: Vec<String>,
    pub(super) count: u64,
}

#[derive(Default)]
pub(super) struct KeyNames {
    pub(super) collisions: Listed,
    pub(super) surplus: Listed,
}

impl Listed {
    fn add(&mut self, sentence: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < NAMED_MAX {
            self.first.push(sentence());
        }
    }
}

impl KeyNames {
    /// Looks for surplus keys in the `used` databases of Quorate.
    pub(super) fn of(
        snapshots: &[Snapshot],
        survey: &Survey,
        new: &Server,
        used: &[u64],
    ) -> Result<KeyNames> {
        let mut found = KeyNames::default();
        if used.is_empty() && survey.sources.len() == survey.databases.len() {
            return Ok(found);
        }
        let (target, hashers) =
            (retrying(|_| Target::open(new))?, [(); 2].map(|()| RandomState::new()));
        let hash =
            |database: u64, name: &[u8]| hashers.each_ref().map(|it| it.hash_one((database, name)));
        let shares = survey.keys.div_ceil(NAMES_IN_MEMORY).max(1);
        for share in 0..shares {
            let name_of = |number: usize, key: &Key| {
                let hash = hash(target.database_of(key), &key.name);
                let is_imported = snapshots[number].includes(key)
                    && !survey.is_left_out(number, key)
                    && !target.has_expired(key.expires_ms);
                (is_imported && hash[0] % shares == share).then_some(hash)
            };
            let (mut sources, mut shared) = (HashMap::new(), HashSet::new());
            each_key(snapshots, &mut |source, key, _| {
                // SCAN can give a key twice.
                let is_shared = |name: &Name| *sources.entry(*name).or_insert(source) != source;
                shared.extend(name_of(source.0, key).filter(is_shared));
                Ok(())
            })?;
            if !shared.is_empty() {
                let name_of =
                    |number, key: &Key| name_of(number, key).filter(|it| shared.contains(it));
                found.add_collisions(snapshots, &name_of)?;
            }
            for &database in used {
                found.surplus = retrying(|_| {
                    let mut surplus = found.surplus.clone();
                    Target::open(new)?.each_key(database, &mut |name| {
                        let hash = hash(database, name);
                        if hash[0] % shares == share && !sources.contains_key(&hash) {
                            surplus.add(|| {
                                format!(
                                    "only Quorate has key {} in database {database}",
                                    shown(name)
                                )
                            });
                        }
                    })?;
                    Ok(surplus)
                })?;
            }
        }
        Ok(found)
    }

    /// Sources may share a key whose values are equal: it does not matter which one is loaded.
    fn add_collisions(
        &mut self,
        snapshots: &[Snapshot],
        name_of: &dyn Fn(usize, &Key) -> Option<Name>,
    ) -> Result<()> {
        let (hasher, mut values) = (RandomState::new(), HashMap::new());
        each_key(snapshots, &mut |source, key, reader| {
            let Some(name) = name_of(source.0, key) else { return Ok(()) };
            let (mut value, mut place) = (hasher.hash_one(key.expires_ms), 0_u64);
            each_chunk(reader, &mut |chunk| {
                for item in chunk {
                    // Only the elements of a list have an order of their own.
                    place += u64::from(matches!(item, Item::Element(_)));
                    value = value.wrapping_add(hasher.hash_one((place, format!("{item:?}"))));
                }
                Ok(())
            })?;
            let (first, first_value) = *values.entry(name).or_insert((source, value));
            if first != source && first_value != value {
                self.collisions.add(|| collision(snapshots, &key.name, [first, source]));
            }
            Ok(())
        })
    }
}

fn each_key(snapshots: &[Snapshot], visit: &mut Visit<'_>) -> Result<()> {
    for (number, snapshot) in snapshots.iter().enumerate() {
        let mut reader = snapshot.reader()?;
        while let Some(record) = reader.next_record()? {
            if let Record::Key(key) = record {
                visit((number, key.place.database), &key, &mut reader)?;
            }
        }
    }
    Ok(())
}

fn collision(snapshots: &[Snapshot], name: &[u8], sources: [Source; 2]) -> String {
    let [first, second] = sources
        .map(|(number, database)| format!("database {database} of {}", snapshots[number].name));
    format!("key {} is in {first}, and in {second}", shown(name))
}
