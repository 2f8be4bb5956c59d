//! The errors of access checks.

use sql_types::error::{Error, state};

use super::Securable;
use crate::outcome::Fail;

pub(crate) fn denied(object: Securable<'_>) -> Error {
    let message = format!("permission denied for {} {}", object.noun, object.name);
    Error::new(state::INSUFFICIENT_PRIVILEGE, message)
}

pub(crate) fn missing_role(name: &str) -> Error {
    Error::new(state::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
}

impl Securable<'_> {
    pub(crate) fn not_owned(self) -> Fail {
        let message = format!("must be owner of {} {}", self.noun, self.name);
        Error::new(state::INSUFFICIENT_PRIVILEGE, message).into()
    }
}
