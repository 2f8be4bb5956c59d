//! Checks the tree's list of its tables. The tree writes a checksum of the list but does not verify
//! it. A flipped bit in the list could make old values hide new ones.

use super::TABLES;
use super::checks::is_damage;
use crate::storage::damage::{Damage, FileKind};
use bytes::{Buf, TryGetError};
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::{Checksum, TableId};
use std::io::{ErrorKind, Write};
use std::path::Path;
use store::EngineError;

/// The file that names the current list: its number and its checksum (both little-endian).
const CURRENT: &str = "current";

/// The list of tables, as it was found.
pub(super) enum Manifest {
    /// The directory is new.
    Absent,
    Sound(Vec<u8>),
    Damaged(Damage),
}

impl Manifest {
    /// Reads the list, and compares it with its checksum.
    ///
    /// # Errors
    /// A file cannot be read for another reason than damage.
    pub(super) fn read(directory: &Path) -> Result<Manifest, EngineError> {
        let damaged = |name: &str, detail: String| {
            let file = directory.join(name);
            Ok(Manifest::Damaged(Damage { kind: FileKind::Manifest, file, offset: 0, detail }))
        };
        let unreadable = |name: &str, error: std::io::Error| match is_damage(&error) {
            true => damaged(name, error.to_string()),
            false => Err(EngineError(format!("{}: {error}", directory.join(name).display()))),
        };
        let has_tables =
            || std::fs::read_dir(directory.join(TABLES)).is_ok_and(|mut all| all.next().is_some());
        let current = match std::fs::read(directory.join(CURRENT)) {
            Ok(current) => current,
            Err(error) if error.kind() == ErrorKind::NotFound && !has_tables() => {
                return Ok(Manifest::Absent);
            }
            Err(error) => return unreadable(CURRENT, error),
        };
        let Some((number, checksum)) = current.split_first_chunk::<8>() else {
            return damaged(CURRENT, "it is not as it was written".to_owned());
        };
        let name = format!("v{}", u64::from_le_bytes(*number));
        let list = match std::fs::read(directory.join(&name)) {
            Ok(list) => list,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return damaged(CURRENT, format!("it names the list {name}, which is missing"));
            }
            Err(error) => return unreadable(&name, error),
        };
        let mut summing = ChecksummedWriter::new(std::io::sink());
        summing.write_all(&list).expect("a sink takes everything");
        if checksum.starts_with(&summing.checksum().into_u128().to_le_bytes()) {
            return Ok(Manifest::Sound(list));
        }
        let current = directory.join(CURRENT);
        let detail =
            format!("it or its checksum in {} is not as it was written", current.display());
        damaged(&name, detail)
    }

    /// The tables in the list, with the checksums of their files.
    pub(super) fn tables(&self) -> Vec<(TableId, Checksum)> {
        let Manifest::Sound(list) = self else { return Vec::new() };
        section_of_tables(list).and_then(|section| tables_in(section).ok()).unwrap_or_default()
    }
}

/// The list ends with a table of contents: for each section its offset, its length and its name.
fn section_of_tables(list: &[u8]) -> Option<&[u8]> {
    let name = b"\x06\x00tables";
    let at = list.windows(name.len()).rposition(|found| found == name)?;
    let mut entry = list.get(at.checked_sub(16)?..at)?;
    list.get(usize::try_from(entry.get_u64_le()).ok()?..)
}

/// Levels consist of runs, and runs of tables.
fn tables_in(mut section: &[u8]) -> Result<Vec<(TableId, Checksum)>, TryGetError> {
    let mut tables = Vec::new();
    for _level in 0..section.try_get_u8()? {
        for _run in 0..section.try_get_u8()? {
            for _table in 0..section.try_get_u32_le()? {
                let (table, _checksum_type) = (section.try_get_u64_le()?, section.try_get_u8()?);
                tables.push((table, Checksum::from_raw(section.try_get_u128_le()?)));
                let _sequence = section.try_get_u64_le()?;
            }
        }
    }
    Ok(tables)
}
