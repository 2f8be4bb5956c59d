//! Finds keys of one name in two sources, and keys that only Quorate has.
//!
//! Names are held as hashes. With more than [`NAMES_IN_MEMORY`], each pass over the snapshots takes
//! one share of them.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};

use rdb::{Record, shown};

use super::server::Server;
use super::snapshot::Snapshot;
use super::survey::Survey;
use super::target::Target;
use crate::failure::{Result, retrying};
use crate::limits::{NAMED_MAX, NAMES_IN_MEMORY};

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
            // The number of each name's snapshot, and its old database.
            let mut sources = HashMap::<[u64; 2], (usize, u64)>::new();
            for (number, snapshot) in snapshots.iter().enumerate() {
                let mut reader = snapshot.reader()?;
                while let Some(record) = reader.next_record()? {
                    let Record::Key(key) = record else { continue };
                    let (hash, source) =
                        (hash(target.database_of(&key), &key.name), (number, key.place.database));
                    let is_imported = snapshot.includes(&key)
                        && !survey.is_left_out(number, &key)
                        && !target.has_expired(key.expires_ms);
                    match (is_imported && hash[0] % shares == share).then(|| sources.entry(hash)) {
                        Some(Entry::Vacant(free)) => _ = free.insert(source),
                        // SCAN can give a key twice.
                        Some(Entry::Occupied(first)) if *first.get() != source => {
                            found
                                .collisions
                                .add(|| collision(snapshots, &key.name, [*first.get(), source]));
                        }
                        _ => {}
                    }
                }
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
}

fn collision(snapshots: &[Snapshot], name: &[u8], sources: [(usize, u64); 2]) -> String {
    let [first, second] = sources
        .map(|(number, database)| format!("database {database} of {}", snapshots[number].name));
    format!("key {} is in {first}, and in {second}", shown(name))
}
