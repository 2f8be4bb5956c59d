//! Public access: what anyone may read without a grant, by a bucket's policy or by the ACL
//! `public-read`. Nothing here allows a write.
//!
//! Invariant: a read is judged on the same state that it returns, so a private file that replaces
//! a public one is never served.

use crate::names;
use crate::reader::Reader;
use crate::records::{Bucket, File};
use crate::refusal::{Code, Result, refuse};
use crate::settings::{Setting, SettingKind};
use crate::work::Work;
use bytes::Bytes;
use prost::Message;

/// What a bucket policy allows. In patterns, `*` stands for any text and `?` for one character.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Policy {
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    /// Patterns of names.
    #[prost(string, repeated, tag = "2")]
    pub files: Vec<String>,
    /// The prefixes that listings may ask for: exactly these, or by pattern.
    #[prost(string, repeated, tag = "3")]
    pub prefixes: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub prefix_patterns: Vec<String>,
    #[prost(bool, tag = "5")]
    pub shows_location: bool,
}

impl Setting for Policy {
    const KIND: SettingKind = SettingKind::Policy;
}

/// S3's Block Public Access. To *block* refuses new ACLs or policies; to *ignore* suspends all.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PublicAccessBlock {
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    #[prost(bool, tag = "2")]
    pub blocks_acls: bool,
    #[prost(bool, tag = "3")]
    pub ignores_acls: bool,
    #[prost(bool, tag = "4")]
    pub blocks_policy: bool,
    #[prost(bool, tag = "5")]
    pub ignores_policy: bool,
}

impl Setting for PublicAccessBlock {
    const KIND: SettingKind = SettingKind::PublicAccessBlock;
}

/// The reads that can be public.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublicRead {
    File(String),
    /// With this prefix.
    Listing(String),
    Location,
}

impl Policy {
    #[must_use]
    pub fn allows(&self, read: &PublicRead) -> bool {
        let any = |patterns: &[String], text| patterns.iter().any(|one| matches(one, text));
        match read {
            PublicRead::File(name) => any(&self.files, name),
            PublicRead::Listing(prefix) => {
                self.prefixes.contains(prefix) || any(&self.prefix_patterns, prefix)
            }
            PublicRead::Location => self.shows_location,
        }
    }
}

impl Reader {
    /// Whether anyone may read this. A bucket that does not exist has nothing public.
    pub fn is_public(&self, bucket: &str, read: &PublicRead) -> Result<bool> {
        let Some(bucket) = self.get::<Bucket>(&names::bucket(bucket))? else { return Ok(false) };
        let block = self.setting::<PublicAccessBlock>(&bucket)?.unwrap_or_default();
        let policy = self.setting::<Policy>(&bucket)?.filter(|_| !block.ignores_policy);
        if policy.is_some_and(|policy| policy.allows(read)) {
            return Ok(true);
        }
        let has_acl = match read {
            PublicRead::File(name) => {
                self.get::<File>(&names::file(bucket.number, name))?.is_some_and(|it| it.is_public)
            }
            PublicRead::Listing(_) => bucket.has(SettingKind::PublicListing),
            PublicRead::Location => false,
        };
        Ok(has_acl && !block.ignores_acls)
    }
}

/// Refuses the ACL `public-read` in a bucket that blocks it.
pub(crate) fn admit_acl(work: &Work<'_>, bucket: &Bucket, is_public: bool) -> Result<()> {
    if is_public && work.setting::<PublicAccessBlock>(bucket)?.is_some_and(|it| it.blocks_acls) {
        return refuse(Code::AccessDenied, format!("{} has BlockPublicAcls set", bucket.name));
    }
    Ok(())
}

/// Refuses a setting that would make something public, in a bucket that blocks it.
pub(crate) fn admit_setting(work: &Work<'_>, bucket: &Bucket, kind: SettingKind) -> Result<()> {
    let block = work.setting::<PublicAccessBlock>(bucket)?.unwrap_or_default();
    if kind == SettingKind::Policy && block.blocks_policy {
        return refuse(Code::AccessDenied, format!("{} has BlockPublicPolicy set", bucket.name));
    }
    admit_acl(work, bucket, kind == SettingKind::PublicListing)
}

/// After a mismatch, only the last `*` takes one more character. So the cost is at most the product
/// of the lengths.
fn matches(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (pattern.chars(), text.chars());
    let mut last_star = None;
    loop {
        let wanted = pattern.next();
        if wanted == Some('*') {
            last_star = Some((pattern.clone(), text.clone()));
            continue;
        }
        match (wanted, text.next()) {
            (None, None) => return true,
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => {}
            _ => {
                let Some((after, rest)) = &mut last_star else { return false };
                if rest.next().is_none() {
                    return false;
                }
                (pattern, text) = (after.clone(), rest.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    fn plainly(pattern: &[char], text: &[char]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            (['*', rest @ ..], _) => (0..=text.len()).any(|at| plainly(rest, &text[at..])),
            ([wanted, rest @ ..], [found, more @ ..]) => {
                (*wanted == '?' || wanted == found) && plainly(rest, more)
            }
            (_, []) => false,
        }
    }

    /// All words of up to so many letters.
    fn words(letters: &str, length: usize) -> Vec<Vec<char>> {
        let shorter = if length == 0 { Vec::new() } else { words(letters, length - 1) };
        let longer = |word: Vec<char>| letters.chars().map(move |one| [&word[..], &[one]].concat());
        shorter.into_iter().flat_map(longer).chain([Vec::new()]).collect()
    }

    #[test]
    fn patterns_match_as_their_definition_says() {
        let texts = words("aé*", 4);
        for pattern in words("aé*?", 4) {
            for text in &texts {
                let [one, other] = [&pattern, text].map(String::from_iter);
                assert_eq!(matches(&one, &other), plainly(&pattern, text), "{one} {other}");
            }
        }
    }
}
