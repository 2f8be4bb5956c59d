//! Settings of files, beside the address of S3's port.

use super::Settings;

/// Larger windows only delay other writes, and the log machine's queue would refuse them.
const WINDOW_MIB_MAX: u32 = 32;

/// How files are addressed, written and backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileConfig {
    /// Bytes that all uploads at this node may have under way.
    pub window_bytes: u32,
    /// Whether backups that are taken at this node hold the files.
    pub is_backed_up: bool,
    /// Hosts of clients' endpoints, in lower case. The names below them are buckets.
    pub domains: Vec<String>,
}

impl Default for FileConfig {
    fn default() -> FileConfig {
        FileConfig { window_bytes: 2 << 20, is_backed_up: true, domains: Vec::new() }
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
        let domains = settings.s3_domains.as_deref().unwrap_or_default().split(',').map(str::trim);
        Ok(FileConfig {
            window_bytes,
            is_backed_up: settings.backup_files.unwrap_or(true),
            domains: domains.filter(|one| !one.is_empty()).map(domain).collect::<Result<_, _>>()?,
        })
    }
}

fn domain(given: &str) -> Result<String, String> {
    let name = given.trim_end_matches('.').to_ascii_lowercase();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if name.split('.').all(|label| !label.is_empty() && label.bytes().all(is_plain)) {
        return Ok(name);
    }
    Err(format!(
        "s3-domains has {given:?}; give host names such as s3.example.com, without a scheme, \
         port or wildcard"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_are_host_names() {
        let domains = |given: &str| {
            let settings = Settings { s3_domains: Some(given.to_owned()), ..Settings::default() };
            FileConfig::of(&settings).map(|config| config.domains.join(" "))
        };
        assert_eq!(domains("S3.Example.com., minio"), Ok("s3.example.com minio".to_owned()));
        assert_eq!(domains(""), Ok(String::new()));
        for wrong in ["http://s3.example", "s3.example:9000", "*.s3.example", ".example", "."] {
            assert!(domains(wrong).is_err_and(|why| why.contains(wrong)), "{wrong}");
        }
    }
}
