//! Settings of files, beside the address of S3's port.

use super::Settings;

/// Larger windows only delay other writes, and the log machine's queue would refuse them.
const WINDOW_MIB_MAX: u32 = 32;

/// How files are written and backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileConfig {
    /// Bytes that all uploads at this node may have under way.
    pub window_bytes: u32,
    /// Whether backups that are taken at this node hold the files.
    pub is_backed_up: bool,
}

impl Default for FileConfig {
    fn default() -> FileConfig {
        FileConfig { window_bytes: 2 << 20, is_backed_up: true }
    }
}

impl FileConfig {
    pub(super) fn of(settings: &Settings) -> Result<FileConfig, String> {
        let window_bytes = match settings.files_window_mib {
            None => FileConfig::default().window_bytes,
            Some(mib @ 1..=WINDOW_MIB_MAX) => mib << 20,
            Some(mib) => {
                return Err(format!("files-window-mib is {mib}; it must be 1 to {WINDOW_MIB_MAX}"));
            }
        };
        Ok(FileConfig { window_bytes, is_backed_up: settings.backup_files.unwrap_or(true) })
    }
}
