//! The environment variables that configure the client of a store.

use std::collections::BTreeMap;
use std::str::FromStr;

/// Has no `Debug`, since it holds secrets.
#[derive(Clone, Default)]
pub(crate) struct Variables {
    pub(crate) values: BTreeMap<String, String>,
    /// What the names had in front of them, for messages.
    pub(crate) prefix: String,
}

impl Variables {
    pub(crate) fn of_process() -> Variables {
        let texts =
            std::env::vars_os().map(|(name, value)| (name.into_string(), value.into_string()));
        let values = texts.filter_map(|(name, value)| name.ok().zip(value.ok())).collect();
        Variables { values, prefix: String::new() }
    }

    /// Only those that begin with `NAME_`, without that. Keys of two accounts must never mix.
    pub(crate) fn below(&self, name: &str) -> Variables {
        let prefix = format!("{name}_");
        let stripped = |(name, value): (&String, &String)| {
            Some((name.strip_prefix(&prefix)?.to_owned(), value.clone()))
        };
        Variables { values: self.values.iter().filter_map(stripped).collect(), prefix }
    }

    /// The first of these that is not empty.
    pub(crate) fn first(&self, names: &[&str]) -> Option<&str> {
        let mut values = names.iter().filter_map(|name| self.values.get(*name));
        values.find(|value| !value.is_empty()).map(String::as_str)
    }

    /// Those of one provider, as keys of its builder.
    pub(crate) fn settings<Key: FromStr>(&self, provider: &str) -> Vec<(Key, &str)> {
        let own = self.values.iter().filter(|(name, _)| name.starts_with(provider));
        own.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, &**value)))
            .collect()
    }
}
