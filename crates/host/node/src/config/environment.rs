//! Settings from environment variables: `QUORATE_*` and etcd's `ETCD_*`.
//!
//! An unknown `QUORATE_*` variable is refused. An unknown `ETCD_*` variable is only logged, as etcd
//! does, because images and orchestrators set variables of that form for other purposes.

use super::etcd_flags::{Meaning, meaning, without_meaning};
use super::setting_errors::sentence;
use super::{Protocol, Settings};
use toml::{Table, Value};

impl Settings {
    /// Reads the `QUORATE_*` and `ETCD_*` variables, with the addresses of these protocols.
    /// `QUORATE_*` has priority.
    ///
    /// # Errors
    /// One sentence about a variable that is unknown or malformed.
    pub fn from_environment(
        variables: impl IntoIterator<Item = (String, String)>,
        protocols: &[Protocol],
    ) -> Result<Settings, String> {
        let (mut own, mut etcds, mut notes) = (Table::new(), Table::new(), Vec::new());
        let mut faces = Settings::default();
        for (variable, value) in variables {
            if let Some(key) = variable.strip_prefix("QUORATE_") {
                if let Some(protocol) = Protocol::of_setting(protocols, &dashed(key)) {
                    faces.set_address(protocol, &dashed(key), value);
                } else if !is_foreign(key, &value) {
                    let key = dashed(key);
                    let value = typed(&key, &value)
                        .map_err(|error| format!("environment variable {variable}: {error}"))?;
                    own.insert(key, value);
                }
            } else if let Some(key) = variable.strip_prefix("ETCD_") {
                // An empty variable counts as not set, as in etcd.
                if !value.is_empty() {
                    take_etcds(&variable, &dashed(key), &value, &mut etcds, &mut notes)?;
                }
            }
        }
        notes.sort_unstable();
        let settings = |table: Table| table.try_into::<Settings>().map_err(|e| sentence(&e));
        let etcds = Settings { notes, ..settings(etcds)? };
        Ok(faces.or(settings(own)?).or(etcds))
    }
}

fn take_etcds(
    variable: &str,
    key: &str,
    value: &str,
    table: &mut Table,
    notes: &mut Vec<String>,
) -> Result<(), String> {
    let origin = format!("environment variable {variable}");
    let own = match meaning(key) {
        Some(Meaning::Same) => key.strip_prefix("experimental-").unwrap_or(key),
        Some(Meaning::Named(own)) => own,
        // The code that parses the command line has read the file already.
        Some(Meaning::ConfigFile) => return Ok(()),
        Some(meaning) => {
            notes.extend(without_meaning(&origin, meaning, value)?);
            return Ok(());
        }
        None => {
            notes.push(format!("{origin} is ignored: etcd has no such flag"));
            return Ok(());
        }
    };
    let value = typed(own, value).map_err(|error| format!("{origin}: {error}"))?;
    table.insert(own.to_owned(), value);
    Ok(())
}

fn dashed(key: &str) -> String {
    key.to_ascii_lowercase().replace('_', "-")
}

/// Converts text to the type of the setting.
pub(super) fn typed(key: &str, text: &str) -> Result<Value, String> {
    let fits = |value: &Value| {
        let single: Table = [(key.to_owned(), value.clone())].into_iter().collect();
        single.try_into::<Settings>().map(drop).map_err(|error| sentence(&error))
    };
    let as_text = Value::String(text.to_owned());
    let Err(complaint) = fits(&as_text) else { return Ok(as_text) };
    let number = text.parse().ok().map(Value::Integer);
    let switch = go_bool(text).map(Value::Boolean);
    let other = [number, switch].into_iter().flatten().find(|value| fits(value).is_ok());
    other.ok_or(complaint)
}

/// Parses a boolean as Go's flags do.
pub(super) fn go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Whether the variable is no setting: the log filter, one of the other commands, or one that
/// Kubernetes sets in every pod for a service called "quorate" or "quorate-…".
fn is_foreign(key: &str, value: &str) -> bool {
    let words: Vec<&str> = key.split('_').collect();
    let of_port = match words.iter().position(|word| *word == "PORT") {
        None => false,
        Some(0) => true,
        Some(at) => match words.get(at + 1) {
            None => value.contains("://"),
            Some(number) => number.parse::<u16>().is_ok(),
        },
    };
    let own = ["LOG", "LAB", "ENDPOINTS", "CACERT", "CERT", "KEY", "USER", "PASSWORD"];
    own.contains(&key) || words[0] == "DEV" || words.contains(&"SERVICE") || of_port
}
