//! Setting changes: what functions set while a statement runs, and what settings show.
//!
//! Each change is applied at once and logged. The session applies the log to its transaction when
//! the statement has its effects (`session::portal`).

use sql_types::error::{Error, state};

use super::Context;
use crate::outcome::Result;
use crate::settings::{Isolation, Settings};

impl Context {
    /// The value that SHOW and `current_setting` return.
    pub(crate) fn shown_setting(&self, name: &str) -> Result<&str, Error> {
        let key = name.to_ascii_lowercase();
        let value = match key.as_str() {
            "transaction_isolation" => Some(match self.transaction.isolation {
                Isolation::Serializable => "serializable",
                Isolation::RepeatableRead => "repeatable read",
                Isolation::ReadCommitted if self.is_read_uncommitted => "read uncommitted",
                Isolation::ReadCommitted => "read committed",
            }),
            "transaction_read_only" => Some(if self.transaction.read_only { "on" } else { "off" }),
            key => self.settings.get(key).or(self.placeholders.contains(key).then_some("")),
        };
        value.ok_or_else(|| {
            let message = format!("unrecognized configuration parameter \"{name}\"");
            Error::new(state::UNDEFINED_OBJECT, message)
        })
    }

    /// A custom setting exists from its first change to the end of the session.
    pub(crate) fn add_placeholder(&mut self, name: &str) {
        if name.contains('.') && !self.placeholders.contains(name) {
            self.placeholders.insert(name.to_ascii_lowercase());
        }
    }

    /// Changes a setting for a function. `None` resets it.
    pub(crate) fn set_within_statement(
        &mut self,
        name: String,
        value: Option<String>,
        is_local: bool,
    ) -> Result<()> {
        let value = value.unwrap_or_else(|| self.settings.reset_value(&name).to_owned());
        self.check_setting(&name, &value)?;
        self.settings.set(&name, &value)?;
        self.add_placeholder(&name);
        self.changed_settings.push((name, value, is_local));
        Ok(())
    }

    /// Runs a function with its SET clauses. Only the settings that they name are restored, unless
    /// the function has set these for the session.
    pub(crate) fn with_set_clauses<T>(
        &mut self,
        clauses: &[(String, String)],
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer = if clauses.is_empty() { None } else { Some(self.apply_clauses(clauses)?) };
        let logged = self.changed_settings.len();
        let result = inside(self);
        if let Some(outer) = outer {
            self.settings = outer;
            self.reapply_changes(logged, clauses)?;
        }
        result
    }

    /// Returns the settings from before.
    fn apply_clauses(&mut self, clauses: &[(String, String)]) -> Result<Settings> {
        let mut settings = self.settings.clone();
        for (name, value) in clauses {
            settings.set(name, value)?;
            self.add_placeholder(name);
        }
        Ok(std::mem::replace(&mut self.settings, settings))
    }

    /// Applies the log from `first` on, and removes the changes that end with the function.
    fn reapply_changes(&mut self, first: usize, clauses: &[(String, String)]) -> Result<()> {
        let mut restored: Vec<&String> = clauses.iter().map(|(name, _)| name).collect();
        for (name, value, is_local) in self.changed_settings.split_off(first) {
            if !is_local {
                restored.retain(|named| !named.eq_ignore_ascii_case(&name));
            }
            if !restored.iter().any(|named| named.eq_ignore_ascii_case(&name)) {
                self.settings.set(&name, &value)?;
                self.changed_settings.push((name, value, is_local));
            }
        }
        Ok(())
    }
}
