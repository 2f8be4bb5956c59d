//! Text search configurations: those of users, and how a name finds one.
//!
//! Invariant: the plain name of a built-in configuration means that one under every search path,
//! because stored definitions have such names without a schema.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_types::error::{Error, state};
use sql_types::identifier::{quoted, split_name};
use sql_types::search::dictionaries::Configuration;
use sql_types::search::mapping::Mapping;

use super::Catalog;
use crate::access::Access;

/// From feature level 8 on.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SearchConfiguration {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    /// See [`Mapping::Listed`].
    pub(crate) dictionaries: Vec<Vec<u32>>,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone)]
pub(crate) enum AnyConfiguration {
    Builtin(Configuration),
    OfUser(Arc<SearchConfiguration>),
}

impl AnyConfiguration {
    pub(crate) fn oid(&self) -> u32 {
        match self {
            Self::Builtin(configuration) => configuration.oid(),
            Self::OfUser(configuration) => configuration.oid,
        }
    }

    pub(crate) fn mapping(&self) -> Mapping<'_> {
        match self {
            Self::Builtin(configuration) => Mapping::Builtin(*configuration),
            Self::OfUser(configuration) => Mapping::Listed(&configuration.dictionaries),
        }
    }
}

impl Catalog {
    pub(crate) fn configuration_in(
        &self,
        schema: u32,
        name: &str,
    ) -> Option<&Arc<SearchConfiguration>> {
        self.search_configurations.values().find(|it| it.schema == schema && it.name == name)
    }

    pub(crate) fn find_configuration(
        &self,
        parts: &[&str],
        search_path: &[String],
    ) -> Result<AnyConfiguration, Error> {
        if let Some(builtin) = Configuration::named(parts) {
            return Ok(AnyConfiguration::Builtin(builtin));
        }
        let within = |schema: &str, name| self.configuration_in(self.schema_named(schema)?, name);
        let found = match *parts {
            [.., schema, name] => within(schema, name),
            [name] => search_path.iter().find_map(|schema| within(schema, name)),
            [] => None,
        };
        found.cloned().map(AnyConfiguration::OfUser).ok_or_else(|| {
            let name = parts.join(".");
            let message = format!("text search configuration \"{name}\" does not exist");
            Error::new(state::UNDEFINED_OBJECT, message)
        })
    }

    /// By the text of a `regconfig`.
    pub(crate) fn configuration_named(
        &self,
        text: &str,
        search_path: &[String],
    ) -> Result<AnyConfiguration, Error> {
        let parts = split_name(text);
        self.find_configuration(&Vec::from_iter(parts.iter().map(String::as_str)), search_path)
    }

    /// Whether the plain name finds it.
    pub(crate) fn is_configuration_visible(&self, oid: u32, search_path: &[String]) -> bool {
        self.search_configurations.get(&oid).is_none_or(|one| {
            self.find_configuration(&[&one.name], search_path).is_ok_and(|found| found.oid() == oid)
        })
    }

    /// The name, with its schema if the plain name would find another one.
    pub(crate) fn shown_configuration(&self, oid: u32, search_path: &[String]) -> Option<String> {
        let Some(found) = self.search_configurations.get(&oid) else {
            return Configuration::numbered(oid).map(|builtin| builtin.name().to_owned());
        };
        let [schema, name] = [self.schema_name(found.schema), &found.name].map(quoted);
        let is_visible = self.is_configuration_visible(oid, search_path);
        Some(if is_visible { name } else { format!("{schema}.{name}") })
    }
}
