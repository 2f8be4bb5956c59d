//! Databases: which there are, and the counter that gives numbers to what they hold.
//!
//! Invariant: no number is given out twice, in whatever databases. So the storages of a dropped
//! database can be collected at any time.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_transactions::{Check, Transaction};
use sql_types::error::state;

use super::collations::Locale;
use super::number_blocks::NumberBlocks;
use super::storage::{FIRST_STORAGE, Root, damaged, descriptor_key, encode, root_key};
use crate::catalog::temporary;
use crate::outcome::{Result, refuse};

/// Always exists, and is not in the list.
pub(crate) const DEFAULT_DATABASE: u32 = 5;
const DEFAULT_NAME: &str = "postgres";
/// `template1`, to which installers connect to create roles and databases. It stays empty, and is
/// not listed.
pub(crate) const TEMPLATE_DATABASE: u32 = 1;

/// The number under which this list lies, in the place of a catalog.
const SHARED: u32 = 0;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Databases {
    /// The next number that nothing has.
    next_oid: u32,
    created: BTreeMap<u32, String>,
    /// Of the databases that were given one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    locales: BTreeMap<u32, Locale>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    settings: Vec<InitialSettings>,
}

/// What sessions begin with.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InitialSettings {
    /// `None` for all.
    pub(crate) database: Option<u32>,
    /// `None` for all.
    pub(crate) role: Option<String>,
    pub(crate) values: BTreeMap<String, String>,
}

impl Databases {
    pub(crate) fn load(transaction: &mut Transaction, check: Check) -> Result<Self> {
        Self::decode(transaction.get(&descriptor_key(SHARED, 0), check)?)
    }

    fn decode(stored: Option<Bytes>) -> Result<Self> {
        match stored {
            Some(value) => serde_json::from_slice(&value).map_err(damaged),
            None => Ok(Self::default()),
        }
    }

    pub(crate) fn save(&self, transaction: &mut Transaction) {
        transaction.put(descriptor_key(SHARED, 0), encode(self));
    }

    /// All names, and the numbers of their catalogs.
    pub(crate) fn all(&self) -> impl Iterator<Item = (u32, &str)> {
        let created = self.created.iter().map(|(oid, name)| (*oid, name.as_str()));
        std::iter::once((DEFAULT_DATABASE, DEFAULT_NAME)).chain(created)
    }

    pub(crate) fn named(&self, name: &str) -> Option<u32> {
        self.all().find(|(_, known)| *known == name).map(|(oid, _)| oid)
    }

    /// Adds a database, whose catalog is empty. `next_oid` is that of the catalog that is open.
    pub(crate) fn add(&mut self, name: &str, locale: Locale, next_oid: u32) -> u32 {
        let oid = self.next_oid.max(next_oid).max(FIRST_STORAGE);
        self.next_oid = oid + 1;
        self.insert(oid, name, locale);
        oid
    }

    /// Adds a database whose number was taken before.
    pub(crate) fn insert(&mut self, oid: u32, name: &str, locale: Locale) {
        if locale != Locale::default() {
            self.locales.insert(oid, locale);
        }
        self.created.insert(oid, name.to_owned());
    }

    pub(crate) fn locale(&self, oid: u32) -> Locale {
        self.locales.get(&oid).cloned().unwrap_or_default()
    }

    pub(crate) fn rename(&mut self, oid: u32, name: &str) {
        self.created.insert(oid, name.to_owned());
    }

    pub(crate) fn remove(&mut self, oid: u32) {
        self.created.remove(&oid);
        self.locales.remove(&oid);
        self.settings.retain(|settings| settings.database != Some(oid));
    }

    pub(crate) fn settings(&self) -> &[InitialSettings] {
        &self.settings
    }

    /// The size of a role's settings in all databases; without a role, of one database's.
    pub(crate) fn settings_bytes(&self, database: Option<u32>, role: Option<&str>) -> usize {
        let own = self.settings.iter().filter(|settings| {
            settings.role.as_deref() == role && (role.is_some() || settings.database == database)
        });
        own.map(|settings| encode(settings).len()).sum()
    }

    /// Gives a role's settings to another name, or removes them. Returns whether it has any.
    pub(crate) fn move_settings(&mut self, old: &str, new: Option<&str>) -> bool {
        let own = self.settings.extract_if(.., |settings| settings.role.as_deref() == Some(old));
        let moved = |settings| InitialSettings { role: new.map(str::to_owned), ..settings };
        let moved: Vec<InitialSettings> = own.map(moved).collect();
        let has_any = !moved.is_empty();
        self.settings.extend(moved.into_iter().filter(|_| new.is_some()));
        has_any
    }

    /// The settings of a user's sessions in a database: those for both come last, and count.
    pub(crate) fn settings_of(&self, database: u32, user: &str) -> BTreeMap<&str, &str> {
        let fits = |settings: &&InitialSettings| {
            settings.database.is_none_or(|one| one == database)
                && settings.role.as_ref().is_none_or(|one| one == user)
        };
        let mut fitting: Vec<&InitialSettings> = self.settings.iter().filter(fits).collect();
        fitting.sort_by_key(|settings| (settings.role.is_some(), settings.database.is_some()));
        let values = fitting.into_iter().flat_map(|settings| &settings.values);
        values.map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    /// Changes what sessions begin with. Without a value the setting is reset, without a name all.
    pub(crate) fn set(
        &mut self,
        database: Option<u32>,
        role: Option<&str>,
        name: Option<&str>,
        value: Option<&str>,
    ) {
        let is_same = |settings: &InitialSettings| {
            settings.database == database && settings.role.as_deref() == role
        };
        let at = self.settings.iter().position(is_same).unwrap_or_else(|| {
            let (role, values) = (role.map(str::to_owned), BTreeMap::new());
            self.settings.push(InitialSettings { database, role, values });
            self.settings.len() - 1
        });
        let values = &mut self.settings[at].values;
        match (name, value) {
            (Some(name), Some(value)) => {
                values.insert(name.to_owned(), value.to_owned());
            }
            (Some(name), None) => {
                values.remove(name);
            }
            (None, _) => values.clear(),
        }
        self.settings.retain(|settings| !settings.values.is_empty());
    }
}

/// Permissions and budgets go by the name that a session has opened, so it must not outlive that.
pub(crate) fn refuse_if_renamed(transaction: &mut Transaction, oid: u32, name: &str) -> Result<()> {
    if matches!(oid, DEFAULT_DATABASE | TEMPLATE_DATABASE)
        || Databases::load(transaction, Check::Never)?.named(name) == Some(oid)
    {
        return Ok(());
    }
    refuse(state::INVALID_DATABASE, "the database was renamed or dropped")
}

/// The numbers that no object has had. `get` reads a committed row.
pub(crate) fn unused_numbers(
    get: impl Fn(&[u8]) -> Result<Option<Bytes>>,
) -> Result<Vec<Range<u32>>> {
    let databases = Databases::decode(get(&descriptor_key(SHARED, 0))?)?;
    let (mut first, mut unused) = (databases.next_oid, Vec::new());
    for (database, _) in databases.all() {
        let root = Root::decode(get(&root_key(database))?, database)?;
        first = first.max(root.map_or(0, |root| root.next_oid));
        unused.push(NumberBlocks::decode(get(&NumberBlocks::key(database))?)?.unused());
    }
    unused.push(first..temporary::NUMBERS.start);
    unused.retain(|numbers| !numbers.is_empty());
    Ok(unused)
}

/// Takes as many numbers as `wanted` has, and no smaller ones.
pub(crate) fn take_numbers(
    transaction: &mut Transaction,
    wanted: &Range<u32>,
) -> Result<Range<u32>> {
    let mut databases = Databases::load(transaction, Check::AtCommit)?;
    let first = databases.next_oid.max(wanted.start);
    databases.next_oid = first.saturating_add(wanted.end - wanted.start);
    if databases.next_oid >= temporary::NUMBERS.start {
        return refuse(state::PROGRAM_LIMIT, "the database has used up its numbers for relations");
    }
    databases.save(transaction);
    Ok(first..databases.next_oid)
}
