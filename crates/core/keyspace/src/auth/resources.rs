//! Permissions for topics, databases, namespaces, buckets, consumer groups and transactional ids.
//!
//! Invariant: these permissions never allow access to keys, and permissions for keys never allow
//! access to anything else. They are stored separately, so a key named `topic:x` is not a topic.

use crate::command::PermissionKind;
use crate::limits::{RESOURCE_NAME_BYTES_MAX, ROLE_BYTES_MAX, ROLE_PERMISSIONS_MAX};
use crate::reply::AuthError;
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use store::DecodeError;
use store::codec::{get_string, get_u8, get_u32, put_bytes, put_count};

/// The prefixes of names, one for each kind of resource.
pub const RESOURCE_KINDS: [&str; 7] =
    ["topic:", "database:", "namespace:", "group:", "transaction:", "slots:", "bucket:"];

/// The feature level from which members know the kind of a resource.
pub(crate) fn feature_level_of(resource: &str) -> u32 {
    match resource.split_once(':') {
        Some(("group" | "transaction", _)) => 4,
        Some(("slots" | "bucket", _)) => 5,
        _ => 3,
    }
}

/// The grants of one role. A name that ends with `*` matches all names with this prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants {
    by_name: BTreeMap<String, PermissionKind>,
}

fn check_name(name: &str) -> Result<(), AuthError> {
    if is_resource_name(name) { Ok(()) } else { Err(AuthError::InvalidManagement) }
}

/// Whether the name is valid for a grant.
#[must_use]
pub fn is_resource_name(name: &str) -> bool {
    let rest = RESOURCE_KINDS.iter().find_map(|kind| name.strip_prefix(kind)).unwrap_or_default();
    let is_plain = !rest
        .trim_end_matches('*')
        .contains(|letter: char| letter == '*' || letter.is_whitespace() || letter.is_control());
    let is_one = rest.bytes().filter(|byte| *byte == b'*').count() <= 1;
    !rest.is_empty() && is_plain && is_one && name.len() <= RESOURCE_NAME_BYTES_MAX
}

impl Grants {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// All granted names with their permissions, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (&str, PermissionKind)> {
        self.by_name.iter().map(|(name, kind)| (name.as_str(), *kind))
    }

    /// Adds a permission to those that exist already.
    pub(crate) fn add(&mut self, name: &str, kind: PermissionKind) -> Result<(), AuthError> {
        check_name(name)?;
        let both = |before: PermissionKind| match before == kind {
            true => kind,
            false => PermissionKind::ReadWrite,
        };
        let after = self.by_name.get(name).map_or(kind, |before| both(*before));
        self.by_name.insert(name.to_owned(), after);
        let is_small = self.by_name.len() <= ROLE_PERMISSIONS_MAX;
        if is_small && self.encode().len() <= ROLE_BYTES_MAX {
            return Ok(());
        }
        Err(AuthError::TooMany)
    }

    /// Removes a permission. If both reading and writing were allowed, the other one stays.
    pub(crate) fn remove(&mut self, name: &str, kind: PermissionKind) -> Result<(), AuthError> {
        let before = *self.by_name.get(name).ok_or(AuthError::PermissionNotGranted)?;
        let left = match (before, kind) {
            (_, PermissionKind::ReadWrite) => None,
            (PermissionKind::ReadWrite, PermissionKind::Read) => Some(PermissionKind::Write),
            (PermissionKind::ReadWrite, PermissionKind::Write) => Some(PermissionKind::Read),
            (before, kind) if before == kind => None,
            _ => return Err(AuthError::PermissionNotGranted),
        };
        match left {
            Some(left) => self.by_name.insert(name.to_owned(), left),
            None => self.by_name.remove(name),
        };
        Ok(())
    }

    /// Whether `kind` is allowed for `name`. Reading and writing may come from different grants.
    pub(crate) fn allow(&self, name: &str, kind: PermissionKind) -> bool {
        let covers = |granted: &str| match granted.strip_suffix('*') {
            Some(beginning) => name.starts_with(beginning),
            None => name == granted,
        };
        self.iter().any(|(granted, allowed)| {
            (allowed == kind || allowed == PermissionKind::ReadWrite) && covers(granted)
        })
    }

    /// Whether it allows anything with `name`.
    pub(crate) fn covers(&self, name: &str) -> bool {
        self.allow(name, PermissionKind::Read) || self.allow(name, PermissionKind::Write)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_count(&mut out, self.by_name.len());
        for (name, kind) in &self.by_name {
            put_bytes(&mut out, name.as_bytes());
            out.put_u8(kind.code());
        }
        out.freeze()
    }

    pub(crate) fn decode(mut input: Bytes) -> Result<Grants, DecodeError> {
        let count = get_u32(&mut input)? as usize;
        if count > ROLE_PERMISSIONS_MAX {
            return Err(DecodeError("a role has too many grants"));
        }
        let mut by_name = BTreeMap::new();
        for _ in 0..count {
            let name = get_string(&mut input)?;
            check_name(&name).map_err(|_| DecodeError("a grant has an impossible name"))?;
            if by_name.last_key_value().is_some_and(|(last, _)| *last >= name) {
                return Err(DecodeError("the grants of a role are out of order"));
            }
            by_name.insert(name, PermissionKind::of_code(get_u8(&mut input)?)?);
        }
        if input.is_empty() {
            Ok(Grants { by_name })
        } else {
            Err(DecodeError("bytes follow a record's end"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PermissionKind::{Read, ReadWrite, Write};

    fn granted(list: &[(&str, PermissionKind)]) -> Grants {
        let mut grants = Grants::default();
        for (name, kind) in list {
            grants.add(name, *kind).expect("it can be granted");
        }
        grants
    }

    #[test]
    fn a_star_stands_for_all_that_begin_so() {
        let grants = granted(&[("topic:orders", Read), ("topic:logs-*", Write)]);
        assert!(grants.allow("topic:orders", Read) && !grants.allow("topic:orders", Write));
        assert!(!grants.allow("topic:orders2", Read) && !grants.allow("database:orders", Read));
        assert!(grants.allow("topic:logs-a", Write) && !grants.allow("topic:log", Write));
        assert!(granted(&[("topic:*", ReadWrite)]).allow("topic:x", Read));
    }

    #[test]
    fn halves_are_granted_and_revoked_one_by_one() {
        let mut grants = granted(&[("topic:a", Read), ("topic:a", Write)]);
        assert_eq!(grants, granted(&[("topic:a", ReadWrite)]));
        assert_eq!(Grants::decode(grants.encode()), Ok(grants.clone()));
        assert_eq!(grants.remove("topic:a", Read), Ok(()));
        assert_eq!(grants.remove("topic:a", Read), Err(AuthError::PermissionNotGranted));
        assert_eq!(grants.remove("topic:a", ReadWrite), Ok(()));
        assert!(grants.is_empty());
    }

    #[test]
    fn names_say_what_they_are_of() {
        for name in ["", "orders", "topic:", "key:x", "topic:a b", "topic:a*b", "topic:**"] {
            assert_eq!(check_name(name), Err(AuthError::InvalidManagement), "{name:?}");
        }
        for name in ["topic:orders", "topic:*", "database:shop", "namespace:default"] {
            assert_eq!(check_name(name), Ok(()), "{name:?}");
        }
    }
}
