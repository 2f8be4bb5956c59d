//! Inputs and outputs as users name them: `PATH`, `MACHINE:/PATH`, `s3://BUCKET/PATH`,
//! `topic:NAME` and `table:DATABASE.TABLE`.

use crate::graph::GraphError;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The database of a table that is named without one.
pub const DEFAULT_DATABASE: &str = "postgres";

/// Begins the paths of files in buckets.
pub const BUCKET_SCHEME: &str = "s3://";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Location {
    Files(Place),
    Topic(String),
    Table(Table),
}

/// A path, on one machine or on all, or in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    pub machine: Option<String>,
    pub path: RawPath,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Table {
    pub database: String,
    /// `TABLE` or `SCHEMA.TABLE`.
    pub name: String,
}

/// The bytes of a path, which need not be UTF-8. In JSON each byte is the character of its number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct RawPath(pub Vec<u8>);

impl Location {
    pub fn parse(text: &[u8]) -> Result<Location, GraphError> {
        let shown = String::from_utf8_lossy(text);
        let wrong = |expected| GraphError::Location { given: shown.to_string(), expected };
        let files = |machine: Option<&str>, path: &[u8]| {
            let machine = machine.map(str::to_owned);
            Ok(Location::Files(Place { machine, path: RawPath(path.to_vec()) }))
        };
        match shown.split_once(':') {
            _ if text.is_empty() || text.contains(&0) => Err(wrong("a path")),
            Some(("topic", name)) if is_name(name) => Ok(Location::Topic(name.to_owned())),
            Some(("topic", _)) => Err(wrong("topic:NAME")),
            Some(("table", name)) if name.split('.').any(str::is_empty) => {
                Err(wrong("table:DATABASE.TABLE"))
            }
            Some(("table", name)) => {
                let (database, name) = name.split_once('.').unwrap_or((DEFAULT_DATABASE, name));
                Ok(Location::Table(Table { database: database.into(), name: name.into() }))
            }
            Some(("s3", rest)) if rest.starts_with("//") => {
                let is_text = matches!(shown, std::borrow::Cow::Borrowed(_));
                match is_text && rest[2..].split('/').next().is_some_and(is_name) {
                    true => files(None, shown.trim_end_matches('/').as_bytes()),
                    false => Err(wrong("s3://BUCKET/PATH")),
                }
            }
            Some((scheme, rest)) if is_name(scheme) && rest.starts_with("//") => {
                Err(wrong("PATH, MACHINE:/PATH, s3://BUCKET/PATH, topic:NAME or table:DB.TABLE"))
            }
            Some((machine, rest)) if is_name(machine) && rest.starts_with('/') => {
                files(Some(machine), &text[machine.len() + 1..])
            }
            _ => files(None, text),
        }
    }
}

/// Whether it can be the name of a topic or a machine.
pub fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !text.is_empty() && text.len() < 256 && text.bytes().all(is_allowed)
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Files(place) => place.fmt(f),
            Location::Topic(name) => write!(f, "topic:{name}"),
            Location::Table(table) => table.fmt(f),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.machine {
            Some(machine) => write!(f, "{machine}:{}", self.path),
            None => self.path.fmt(f),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table:{}.{}", self.database, self.name)
    }
}

impl fmt::Display for RawPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        String::from_utf8_lossy(&self.0).fmt(f)
    }
}

impl From<String> for RawPath {
    fn from(text: String) -> RawPath {
        RawPath(text.chars().map(|character| character as u8).collect())
    }
}

impl From<RawPath> for String {
    fn from(path: RawPath) -> String {
        path.0.into_iter().map(char::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_names_a_machine_only_before_an_absolute_path() {
        let machine = |text: &str| match Location::parse(text.as_bytes()) {
            Ok(Location::Files(place)) => place.machine,
            other => panic!("{other:?}"),
        };
        assert_eq!(machine("web1:/var/log/*.gz").as_deref(), Some("web1"));
        for path in ["12:30.log", "logs/a:/b", "./topic:x"] {
            assert_eq!(machine(path), None);
        }
        for wrong in ["", "gs://lake/report", "s3://", "topic:", "topic:a b", "table:shop.", "a\0"]
        {
            Location::parse(wrong.as_bytes()).expect_err(wrong);
        }
        assert_eq!(Location::parse(b"table:users").unwrap().to_string(), "table:postgres.users");
    }

    #[test]
    fn any_bytes_of_a_path_survive_json() {
        let path = RawPath((1..=255).collect());
        let text = serde_json::to_string(&path).unwrap();
        assert_eq!(serde_json::from_str::<RawPath>(&text).unwrap(), path);
    }
}
