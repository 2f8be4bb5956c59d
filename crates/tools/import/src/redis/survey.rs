//! The first pass: verifies every file to its checksum, and names what Quorate cannot store.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rdb::{FileReader, Item, Key, Record, Text, shown};

use super::Choices;
use super::snapshot::Snapshot;
use super::target::Target;
use crate::failure::Result;
use crate::limits::{DATABASES, LIBRARY_BYTES_MAX, NAME_BYTES_MAX, NAMED_MAX, VALUE_BYTES_MAX};
use crate::progress::{Ticker, counted, object, say, size, warn};

/// What a request takes for each argument, beside its bytes.
const ARGUMENT_BYTES: usize = 40;

#[derive(Default)]
pub(super) struct Survey {
    /// Those with keys to import.
    pub(super) databases: BTreeSet<u64>,
    /// Each master of a cluster has the same ones.
    pub(super) libraries: BTreeSet<Text>,
    /// Keys and libraries.
    pub(super) unsupported: u64,
    pub(super) keys: u64,
    /// The snapshots that have keys to import, by their numbers, with each old database.
    pub(super) sources: BTreeSet<(usize, u64)>,
    expired: u64,
    /// By the number of the snapshot and the offset.
    left_out: BTreeSet<(usize, u64)>,
}

struct Surveyor<'a> {
    survey: Survey,
    target: &'a Target,
    choices: Choices,
    /// The snapshot at hand.
    name: &'a str,
    number: usize,
}

impl Survey {
    pub(super) fn of(snapshots: &[Snapshot], target: &Target, choices: Choices) -> Result<Survey> {
        let survey = Survey::default();
        let mut surveyor = Surveyor { survey, target, choices, name: "", number: 0 };
        for (snapshot, number) in snapshots.iter().zip(0..) {
            (surveyor.name, surveyor.number) = (&snapshot.name, number);
            let mut reader = snapshot.reader()?;
            surveyor.file(&mut reader, snapshot).map_err(|it| it.of(&snapshot.name))?;
            if !reader.has_checksum() && !snapshot.is_verified {
                warn(format!("{} has no checksum, so damage may go unnoticed", snapshot.name));
            }
        }
        Ok(surveyor.survey)
    }

    pub(super) fn is_left_out(&self, snapshot: usize, key: &Key) -> bool {
        self.left_out.contains(&(snapshot, key.place.offset))
    }

    pub(super) fn summary(&self) -> String {
        let databases = counted(self.databases.len() as u64, "database");
        let mut summary = format!("{} in {databases}", counted(self.keys, "key"));
        match self.libraries.len() {
            0 => {}
            1 => summary += " and 1 function library",
            count => summary += &format!(" and {count} function libraries"),
        }
        if self.expired > 0 {
            summary += &format!(" (without {})", counted(self.expired, "expired key"));
        }
        summary
    }
}

impl Surveyor<'_> {
    fn file(&mut self, reader: &mut FileReader<'_>, snapshot: &Snapshot) -> Result<()> {
        let (mut ticker, mut modules) = (Ticker::start(), BTreeSet::new());
        while let Some(record) = reader.next_record()? {
            match record {
                Record::Key(key) if snapshot.includes(&key) => self.key(reader, &key)?,
                Record::Library(code) => self.library(code, reader.offset()),
                Record::ModuleData(name) if modules.insert(name.clone()) => {
                    warn(format!("{}: the module data {name} is not copied", self.name));
                }
                Record::Key(_) | Record::ModuleData(_) => {}
            }
            if ticker.is_due() {
                say(format!(
                    "checking {}: {} of {}",
                    self.name,
                    size(reader.offset()),
                    size(snapshot.bytes)
                ));
            }
        }
        Ok(())
    }

    fn key(&mut self, reader: &mut FileReader<'_>, key: &Key) -> Result<()> {
        let (mut objection, mut omitted, mut is_empty) = (self.misplaced(key), None, true);
        reader.value(&mut |item| {
            is_empty = false;
            match item {
                Item::Omitted(what) => omitted = Some(what),
                _ if objection.is_none() => objection = unfit(&item),
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        let subject = || format!("key {}, offset {}", shown(&key.name), key.place.offset);
        if self.target.has_expired(key.expires_ms) {
            self.survey.expired += 1;
        } else if let Some(why) = objection {
            self.survey.left_out.insert((self.number, key.place.offset));
            self.unsupported(&subject(), &why);
        } else if is_empty {
            self.survey.left_out.insert((self.number, key.place.offset));
            warn(format!("{}: {}: it has no elements, so it does not exist", self.name, subject()));
        } else {
            self.survey.keys += 1;
            self.survey.databases.insert(self.target.database_of(key));
            self.survey.sources.insert((self.number, key.place.database));
            if let Some(what) = omitted {
                warn(format!("{}: {}: {what} are not copied", self.name, subject()));
            }
        }
        Ok(())
    }

    fn misplaced(&self, key: &Key) -> Option<String> {
        match self.target.database_of(key) {
            database @ 1.. if self.target.is_cluster() => {
                Some(format!("it is in database {database}, and the cluster's port has only 0"))
            }
            database @ DATABASES.. => {
                Some(format!("it is in database {database}, and Quorate has {DATABASES}"))
            }
            _ => above("its name", key.name.len(), NAME_BYTES_MAX),
        }
    }

    fn library(&mut self, code: Text, offset: u64) {
        let objection = match self.target.is_cluster() {
            true => Some("the cluster's port has no functions".to_owned()),
            false => above("its code", code.len(), LIBRARY_BYTES_MAX),
        };
        let title = code.split(|byte| *byte == b'\n').next().unwrap_or_default();
        match objection {
            Some(why) => {
                self.unsupported(&format!("library {}, offset {offset}", shown(title)), &why)
            }
            None => _ = self.survey.libraries.insert(code),
        }
    }

    fn unsupported(&mut self, subject: &str, why: &str) {
        self.survey.unsupported += 1;
        let (line, count) = (format!("{}: {subject}: {why}", self.name), self.survey.unsupported);
        if self.choices.skips_unsupported {
            warn(format!("{line}; it is left out"));
        } else if self.choices.only_checks || count <= NAMED_MAX as u64 {
            object(line);
        } else if count == NAMED_MAX as u64 + 1 {
            object("--check lists the further ones");
        }
    }
}

/// Why Quorate cannot store an item.
fn unfit(item: &Item) -> Option<String> {
    let name = |what, name: &Text| above(what, name.len(), NAME_BYTES_MAX);
    let value = |what, value: &Text| above(what, value.len(), VALUE_BYTES_MAX);
    match item {
        Item::Unsupported(why) => Some(why.clone()),
        Item::String(text) => value("its string", text),
        Item::Element(text) => value("an element", text),
        Item::Member(member) | Item::Scored { member, .. } => name("a member", member),
        Item::Field { name: field, value: text, .. } => {
            name("a field's name", field).or_else(|| value("a field", text))
        }
        Item::Entry { pairs, .. } => {
            above("an entry", item.bytes() + ARGUMENT_BYTES * pairs.len(), VALUE_BYTES_MAX)
        }
        Item::Group { name: group, .. } => name("a group's name", group),
        Item::Consumer { name: consumer, .. } => name("a consumer's name", consumer),
        Item::Marks(_) | Item::Pending { .. } | Item::Omitted(_) => None,
    }
}

fn above(what: &str, bytes: usize, limit: usize) -> Option<String> {
    (bytes > limit).then(|| format!("{what} has {bytes} bytes, and the limit is {limit}"))
}
