//! `~` in `data-dir`, which no shell has expanded in a settings file or a variable.

use std::path::{Path, PathBuf};

use node::Settings;

/// Puts the home directory in the place of a leading `~`. Earlier versions took it as a name, so a
/// directory of that name stays in use if it holds data.
///
/// One sentence: the home directory is not known.
pub(super) fn expand(mut settings: Settings) -> Result<Settings, String> {
    let Some(written) = settings.data_dir.take() else { return Ok(settings) };
    let holds_data = || std::fs::read_dir(&written).is_ok_and(|mut all| all.next().is_some());
    settings.data_dir = Some(match written.starts_with("~") && holds_data() {
        true => {
            let shown = written.display();
            let note = format!("data-dir is ./{shown}, not in the home directory: it holds data");
            settings.notes.push(note);
            written
        }
        false => below_home(&written, std::env::home_dir())?,
    });
    Ok(settings)
}

fn below_home(written: &Path, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let Ok(rest) = written.strip_prefix("~") else { return Ok(written.to_path_buf()) };
    let unknown = || format!("data-dir is {}, and HOME is not set", written.display());
    Ok(home.ok_or_else(unknown)?.join(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_tilde_means_the_home_directory() {
        let expanded = |written: &str| below_home(Path::new(written), Some("/home/ann".into()));
        assert_eq!(expanded("~/quorate"), Ok("/home/ann/quorate".into()));
        for other in ["~data", "data/~", "/var/lib/quorate"] {
            assert_eq!(expanded(other), Ok(other.into()));
        }
        assert!(below_home(Path::new("~/quorate"), None).is_err());
    }
}
