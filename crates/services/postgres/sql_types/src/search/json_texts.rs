//! Texts within documents, which are searched one by one.

use crate::error::{Error, state};
use crate::value::json::Json;
use crate::work::Result;

/// What of a document is searched.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kinds {
    keys: bool,
    strings: bool,
    numbers: bool,
    booleans: bool,
}

impl Kinds {
    pub const STRINGS: Self = Self { keys: false, strings: true, numbers: false, booleans: false };

    /// `"all"`, or an array such as `["string", "numeric"]`.
    pub fn read(json: &Json) -> Result<Self, Error> {
        let names = match json {
            Json::Array(names) => names.as_slice(),
            Json::String(_) => std::slice::from_ref(json),
            _ => {
                let message = "wrong flag type, only arrays and scalars are allowed";
                return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
            }
        };
        let mut kinds = Self::default();
        for name in names {
            let Json::String(name) = name else {
                let message = "flag array element is not a string";
                return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).hint(HINT));
            };
            match name.to_lowercase().as_str() {
                "all" => kinds = Self { keys: true, strings: true, numbers: true, booleans: true },
                "key" => kinds.keys = true,
                "string" => kinds.strings = true,
                "numeric" => kinds.numbers = true,
                "boolean" => kinds.booleans = true,
                _ => {
                    let message = format!("wrong flag in flag array: \"{name}\"");
                    return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).hint(HINT));
                }
            }
        }
        Ok(kinds)
    }

    pub fn collect(self, json: &Json, found: &mut Vec<String>) {
        match json {
            Json::Object(fields) => {
                for (key, value) in fields {
                    if self.keys {
                        found.push(key.clone());
                    }
                    self.collect(value, found);
                }
            }
            Json::Array(values) => values.iter().for_each(|value| self.collect(value, found)),
            Json::String(text) if self.strings => found.push(text.clone()),
            Json::Number(_) if self.numbers => found.push(json.to_string()),
            Json::Bool(_) if self.booleans => found.push(json.to_string()),
            _ => {}
        }
    }
}

const HINT: &str =
    "Possible values are: \"string\", \"numeric\", \"boolean\", \"key\", and \"all\".";

/// The document with other strings. Its keys stay.
pub fn changed(json: &Json, change: &mut dyn FnMut(&str) -> Result<String>) -> Result<Json> {
    Ok(match json {
        Json::String(text) => Json::String(change(text)?),
        Json::Array(values) => {
            let values = values.iter().map(|value| changed(value, change));
            Json::Array(values.collect::<Result<_>>()?)
        }
        Json::Object(fields) => {
            let fields =
                fields.iter().map(|(key, value)| Ok((key.clone(), changed(value, change)?)));
            Json::Object(fields.collect::<Result<_>>()?)
        }
        other => other.clone(),
    })
}
