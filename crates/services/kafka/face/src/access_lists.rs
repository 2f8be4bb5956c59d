//! Shows the rights of roles as Kafka's access control lists, for `kafka-acls --list`.
//!
//! Not here: changing them. Roles are changed with `quorate role` or etcd's tools.

use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::LISTED_MAX;
use crate::wire::operator_messages::{
    AclEntry, AclFilter, AclResource, DescribeAclsResponse, LITERAL,
};
use keyspace::Accounts;
use keyspace::command::PermissionKind;
use node::Access;
use std::collections::BTreeMap;

/// Kafka's number for any value of a filter.
const ANY: i8 = 1;

/// Kafka's numbers for kinds of resources, with the prefixes of their names in grants.
const KINDS: [(i8, &str); 3] = [(2, "topic:"), (3, "group:"), (5, "transaction:")];
const GROUP: i8 = 3;
const TRANSACTIONAL_ID: i8 = 5;
const CLUSTER: i8 = 4;

/// Kafka's numbers for patterns of names.
const MATCHING: i8 = 2;
const PREFIXED: i8 = 4;

/// Kafka's numbers for operations.
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const DELETE: i8 = 6;
const DESCRIBE: i8 = 8;

const ALLOW: i8 = 3;
const ANY_HOST: &str = "*";

/// Kind of the resource, its name, and the pattern.
type Resource = (i8, String, i8);

impl Dispatch {
    /// Only administrators may see what others may do.
    pub(crate) fn describe_acls(&self, filter: &AclFilter, who: &Identity) -> DescribeAclsResponse {
        let refused = |error: ErrorCode, why: &str| DescribeAclsResponse {
            error_code: error.into(),
            error_message: Some(why.to_owned()),
            ..DescribeAclsResponse::default()
        };
        let accounts = self.node.accounts();
        if !self.node.is_guarded() {
            return refused(ErrorCode::SecurityDisabled, "authentication is off");
        }
        if accounts.require_root(who.as_ref()).is_err() {
            return refused(ErrorCode::ClusterAuthorizationFailed, "this needs the role root");
        }
        let mut found: BTreeMap<Resource, Vec<AclEntry>> = BTreeMap::new();
        let rights = rights(&accounts).filter(|right| matches(filter, right));
        for (count, (resource, entry)) in rights.enumerate() {
            if count >= LISTED_MAX {
                return refused(ErrorCode::InvalidRequest, "there are too many: name a resource");
            }
            found.entry(resource).or_default().push(entry);
        }
        let resource = |((resource_type, resource_name, pattern_type), acls)| AclResource {
            resource_type,
            resource_name,
            pattern_type,
            acls,
        };
        let resources = found.into_iter().map(resource).collect();
        DescribeAclsResponse { resources, ..DescribeAclsResponse::default() }
    }
}

/// What each user may do, by its roles.
fn rights(accounts: &Accounts) -> impl Iterator<Item = (Resource, AclEntry)> {
    accounts.user_names().flat_map(move |user| {
        let roles = accounts.user(user).map_or(&[][..], |user| &user.roles);
        let grants = roles.iter().filter_map(|role| accounts.grants(role));
        let granted = grants.flat_map(|role| role.iter()).flat_map(of_grant);
        let is_root = roles.iter().any(|role| role == keyspace::ROOT);
        let everything = KINDS.iter().map(|(kind, _)| ((*kind, "*".to_owned(), LITERAL), ALL));
        let cluster = ((CLUSTER, "kafka-cluster".to_owned(), LITERAL), ALL);
        let everything = everything.chain([cluster]).filter(move |_| is_root);
        let entry = move |(resource, operation)| {
            let principal = format!("User:{user}");
            let host = ANY_HOST.to_owned();
            (resource, AclEntry { principal, host, operation, permission_type: ALLOW })
        };
        granted.chain(everything).map(entry)
    })
}

/// A grant as operations on a resource. Others than Kafka's have none.
fn of_grant((name, kind): (&str, PermissionKind)) -> Vec<(Resource, i8)> {
    let found = KINDS.iter().find_map(|(kind, prefix)| Some((*kind, name.strip_prefix(prefix)?)));
    let Some((resource, name)) = found else { return Vec::new() };
    let (name, pattern) = match name.strip_suffix('*') {
        None | Some("") => (name, LITERAL),
        Some(beginning) => (beginning, PREFIXED),
    };
    let read = if resource == TRANSACTIONAL_ID { DESCRIBE } else { READ };
    let write = if resource == GROUP { DELETE } else { WRITE };
    let operations = match kind {
        PermissionKind::Read => vec![read],
        PermissionKind::Write => vec![write],
        PermissionKind::ReadWrite => vec![read, write],
    };
    let of = |operation| ((resource, name.to_owned(), pattern), operation);
    operations.into_iter().map(of).collect()
}

fn matches(filter: &AclFilter, ((kind, name, pattern), entry): &(Resource, AclEntry)) -> bool {
    let is_named = match (&filter.resource_name, filter.pattern_type) {
        (None, ANY | MATCHING) => true,
        (None, wanted) => wanted == *pattern,
        (Some(wanted), ANY) => wanted == name,
        (Some(wanted), MATCHING) => {
            wanted == name
                || *pattern == LITERAL && name == "*"
                || *pattern == PREFIXED && wanted.starts_with(name.as_str())
        }
        (Some(wanted), of) => wanted == name && of == *pattern,
    };
    let is_in = |wanted: i8, value: i8| wanted == ANY || wanted == value;
    let is_text =
        |wanted: &Option<String>, value: &str| wanted.as_ref().is_none_or(|wanted| wanted == value);
    is_named
        && is_in(filter.resource_type, *kind)
        && is_in(filter.operation, entry.operation)
        && is_in(filter.permission_type, entry.permission_type)
        && is_text(&filter.principal, &entry.principal)
        && is_text(&filter.host, &entry.host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_becomes_an_entry_for_each_operation() {
        let topic = |name: &str, pattern| (2, name.to_owned(), pattern);
        let both = of_grant(("topic:o*", PermissionKind::ReadWrite));
        assert_eq!(both, [(topic("o", PREFIXED), READ), (topic("o", PREFIXED), WRITE)]);
        let all = of_grant(("topic:*", PermissionKind::Read));
        assert_eq!(all, [(topic("*", LITERAL), READ)]);
        let id = of_grant(("transaction:shop", PermissionKind::Write));
        assert_eq!(id, [((5, "shop".to_owned(), LITERAL), WRITE)]);
        assert_eq!(of_grant(("database:1", PermissionKind::Read)), []);
    }

    #[test]
    fn a_filter_finds_by_name_and_pattern() {
        let right = |(resource, operation): (Resource, i8)| {
            let (principal, host) = ("User:ann".to_owned(), ANY_HOST.to_owned());
            (resource, AclEntry { principal, host, operation, permission_type: ALLOW })
        };
        let rights = ["topic:o*", "topic:*", "topic:orders", "group:orders"];
        let rights = rights.map(|name| right(of_grant((name, PermissionKind::Read)).remove(0)));
        let found = |name: Option<&str>, pattern_type| {
            let filter = AclFilter {
                resource_type: 2,
                resource_name: name.map(str::to_owned),
                pattern_type,
                principal: None,
                host: None,
                operation: ANY,
                permission_type: ANY,
            };
            rights.iter().filter(|right| matches(&filter, right)).count()
        };
        assert_eq!((found(None, ANY), found(None, PREFIXED)), (3, 1));
        assert_eq!((found(Some("orders"), MATCHING), found(Some("orders"), LITERAL)), (3, 1));
        assert_eq!((found(Some("o"), PREFIXED), found(Some("o"), LITERAL)), (1, 0));
    }
}
