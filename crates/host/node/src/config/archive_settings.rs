//! Settings of the continuous backup. Commands that read an archive take the same ones.

use super::Settings;
use crate::go_duration;
use archive::{Error, Keys};
use archive_store::Location;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

const DEFAULT_KEEP: &str = "14d";
/// A longer file is no key file, and is not read to its end.
const KEY_FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveConfig {
    pub location: Location,
    pub keys: Keys,
    /// The retention time; `None` keeps everything.
    pub keep: Option<Duration>,
}

impl ArchiveConfig {
    /// Reads the key file too. `None` without the setting `archive`.
    ///
    /// # Errors
    /// One sentence about the setting that is wrong.
    pub fn of(settings: &Settings) -> Result<Option<ArchiveConfig>, String> {
        let Some(location) = &settings.archive else { return Ok(None) };
        let plain = |error: Error| error.to_string();
        let credentials = settings.archive_credentials.as_deref().map(str::parse).transpose();
        let credentials = credentials.map_err(plain)?.unwrap_or_default();
        let location = Location::parse(location, settings.archive_endpoint.clone(), credentials);
        let location = location.map_err(plain)?;
        let key = settings.archive_key.as_deref().ok_or(
            "an archive needs --archive-key: a file that quorate archive keygen has made, or none",
        )?;
        let keep = match settings.archive_keep.as_deref().unwrap_or(DEFAULT_KEEP) {
            "forever" => None,
            text => Some(long_duration(text).ok_or_else(|| {
                format!("archive-keep is {text:?}; give a duration such as 14d or 36h, or forever")
            })?),
        };
        Ok(Some(ArchiveConfig { location, keys: archive_keys(key)?, keep }))
    }
}

/// The archive that a standby follows. It has the keys of the node's own archive, and also its
/// credentials unless the location names others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyConfig {
    pub location: Location,
    pub keys: Keys,
    /// Where they are read again after a rotation.
    pub key_file: PathBuf,
    pub cluster: Option<u64>,
}

impl StandbyConfig {
    pub(super) fn of(settings: &Settings) -> Result<Option<StandbyConfig>, String> {
        let Settings { standby_of, standby_cluster, standby_endpoint, .. } = settings.clone();
        if standby_of.is_none() && (standby_cluster.is_some() || standby_endpoint.is_some()) {
            return Err("standby-cluster and standby-endpoint need standby-of".to_owned());
        }
        let parse = |id: String| {
            u64::from_str_radix(&id, 16).map_err(|_| {
                format!("standby-cluster is {id:?}; give an id that quorate archive status shows")
            })
        };
        let cluster = standby_cluster.map(parse).transpose()?;
        let [own, followed] = [&settings.archive, &standby_of].map(|location| {
            Some(location.as_ref()?.split_once("://")?.0.to_owned()).filter(|it| it != "file")
        });
        // An endpoint speaks the protocol of one provider.
        let shared = settings.archive_endpoint.clone().filter(|_| own.is_none() || own == followed);
        let archive_endpoint = standby_endpoint.or(shared);
        let source = Settings { archive: standby_of, archive_endpoint, ..settings.clone() };
        let source = ArchiveConfig::of(&source)?;
        Ok(source.map(|ArchiveConfig { location, keys, .. }| StandbyConfig {
            location,
            keys,
            key_file: settings.archive_key.clone().unwrap_or_default(),
            cluster,
        }))
    }
}

/// Reads a key file. The name `none` stands for no encryption.
///
/// # Errors
/// One sentence that names the file.
pub fn archive_keys(path: &Path) -> Result<Keys, String> {
    if path.as_os_str() == "none" {
        return Ok(Keys::none());
    }
    let unusable = |why: String| format!("cannot use the archive key {}: {why}", path.display());
    let mut text = String::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(KEY_FILE_BYTES_MAX).read_to_string(&mut text));
    read.map_err(|error| unusable(error.to_string()))?;
    Keys::parse(&text).map_err(|error| unusable(error.to_string()))
}

/// Reads a number of days such as `14d`, or a duration in Go's format. It is at least a second.
#[must_use]
pub fn long_duration(text: &str) -> Option<Duration> {
    let duration = match text.strip_suffix('d') {
        Some(days) => Duration::from_hours(24).checked_mul(days.parse().ok()?),
        None => go_duration(text),
    };
    duration.filter(|duration| duration.as_secs() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(lines: &str) -> Result<Option<ArchiveConfig>, String> {
        ArchiveConfig::of(&Settings::from_toml(&format!("archive = 'a'\n{lines}"), "test")?)
    }

    #[test]
    fn encryption_is_off_only_on_request() {
        assert!(config("").unwrap_err().contains("needs --archive-key"));
        assert!(config("archive-key = './none'").unwrap_err().contains("./none"));
        assert_eq!(config("archive-key = 'none'").unwrap().unwrap().keys, Keys::none());
    }

    #[test]
    fn the_retention_time_has_a_unit_and_is_positive() {
        let keep = |text| config(&format!("archive-key = 'none'\narchive-keep = '{text}'"));
        let hours = |text| keep(text).unwrap().unwrap().keep.map(|keep| keep.as_secs() / 3600);
        assert_eq!(["14d", "36h", "forever"].map(hours), [Some(336), Some(36), None]);
        for wrong in ["14", "0", "0d", "-3h", "two weeks", "99999999999d"] {
            assert!(keep(wrong).unwrap_err().contains(wrong));
        }
    }
}
