//! Conditional requests (RFC 9110, section 13), as S3 evaluates them.

use crate::records::File;
use crate::refusal::{Code, Refusal};
use prost::Message;

/// What a name must point at for a write to replace it. The texts are those of the headers.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WriteCondition {
    #[prost(string, optional, tag = "1")]
    pub if_match: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub if_none_match: Option<String>,
}

impl WriteCondition {
    pub(crate) fn test(&self, name: &str, file: Option<&File>) -> Result<(), Refusal> {
        let Some(file) = file else {
            return if self.if_match.is_some() { Err(Refusal::no_file(name)) } else { Ok(()) };
        };
        let is_met = self.if_match.as_ref().is_none_or(|tags| matches(tags, file))
            && self.if_none_match.as_ref().is_none_or(|tags| !matches(tags, file));
        if is_met { Ok(()) } else { Err(unmet(file)) }
    }
}

/// What a file must be for a read, or as the source of a copy. Dates are seconds since 1970.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReadCondition {
    #[prost(string, optional, tag = "1")]
    pub if_match: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub if_none_match: Option<String>,
    #[prost(uint64, optional, tag = "3")]
    pub if_modified_since: Option<u64>,
    #[prost(uint64, optional, tag = "4")]
    pub if_unmodified_since: Option<u64>,
}

/// How a [`ReadCondition`] fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// The client wants another version.
    Changed,
    /// The client has this version.
    NotModified,
}

impl ReadCondition {
    /// A condition on the ETag replaces the one on the date (RFC 9110, section 13.2.2).
    ///
    /// # Errors
    /// How it fails.
    pub fn test(&self, file: &File) -> Result<(), Unmet> {
        let date = file.date_ms / 1000;
        let is_changed = match &self.if_match {
            Some(tags) => !matches(tags, file),
            None => self.if_unmodified_since.is_some_and(|since| date > since),
        };
        let is_known = match &self.if_none_match {
            Some(tags) => matches(tags, file),
            None => self.if_modified_since.is_some_and(|since| date <= since),
        };
        match (is_changed, is_known) {
            (true, _) => Err(Unmet::Changed),
            (false, true) => Err(Unmet::NotModified),
            (false, false) => Ok(()),
        }
    }

    /// As [`ReadCondition::test`], where any failure refuses the request.
    ///
    /// # Errors
    /// The condition does not hold.
    pub fn require(&self, file: &File) -> Result<(), Refusal> {
        self.test(file).map_err(|_| unmet(file))
    }
}

/// Whether a list of ETags names the file. S3 also takes them without quotes, and a client that
/// quotes every ETag also quotes the wildcard.
pub(crate) fn matches(tags: &str, file: &File) -> bool {
    tags.split(',')
        .map(|tag| tag.trim().trim_matches('"'))
        .any(|tag| tag == "*" || tag == file.etag)
}

fn unmet(file: &File) -> Refusal {
    Refusal::new(
        Code::PreconditionFailed,
        format!("a condition does not hold for the object, which has {} bytes", file.bytes),
    )
}
