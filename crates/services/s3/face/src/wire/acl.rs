//! ACLs. Permissions belong to roles, so an ACL says only whether anyone may read.

use super::head::Head;
use super::xml::{Element, OWNER, Xml, malformed};
use crate::refusal::{Refusal, Result, refuse};

pub(crate) const HEADER: &str = "x-amz-acl";

/// `request_fields` rejects the others. All but `public-read` are private.
pub(crate) const CANNED: [&str; 4] =
    ["private", "public-read", "bucket-owner-read", "bucket-owner-full-control"];

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

pub(crate) fn is_public(head: &Head) -> bool {
    head.header(HEADER).is_some_and(|acl| acl.eq_ignore_ascii_case("public-read"))
}

/// Reads an ACL from a canned one's name or from a body. Returns whether it is public.
pub(crate) fn parse(canned: Option<bool>, body: &[u8]) -> Result<bool> {
    match (canned, body.is_empty()) {
        (Some(is_public), true) => return Ok(is_public),
        (None, false) => {}
        _ => return refuse("InvalidRequest", format!("send the ACL in {HEADER} or in the body")),
    }
    let policy = Element::parse(body, "AccessControlPolicy")?;
    policy.has_only(&["Owner", "AccessControlList"], &[])?;
    let mut is_public = false;
    for grant in policy.all("AccessControlList").flat_map(|list| &list.children) {
        let grantee = grant.all("Grantee").next().ok_or_else(|| malformed("it lacks a Grantee"))?;
        let who = ["URI", "EmailAddress", "ID"].map(|name| grantee.child(name));
        match (who.into_iter().flatten().find(|who| !who.is_empty()), grant.child("Permission")) {
            (Some(ALL_USERS), Some("READ")) => is_public = true,
            // MinIO's owner has no id.
            (Some(OWNER) | None, _) => {}
            (Some(who), right) => {
                return Err(Refusal::unbuilt(&format!("{} for {who}", right.unwrap_or("a grant"))));
            }
        }
    }
    Ok(is_public)
}

pub(crate) fn document(is_public: bool) -> String {
    let grant = |xml: &mut Xml, kind: &str, who: &[(&str, &str)], right: &str| {
        xml.group("Grant", |xml| {
            xml.typed_group("Grantee", kind, |xml| {
                who.iter().for_each(|(name, text)| _ = xml.text(name, text));
            });
            xml.text("Permission", right);
        });
    };
    Xml::document("AccessControlPolicy", |xml| {
        xml.owner("Owner").group("AccessControlList", |xml| {
            grant(xml, "CanonicalUser", &[("ID", OWNER), ("DisplayName", OWNER)], "FULL_CONTROL");
            if is_public {
                grant(xml, "Group", &[("URI", ALL_USERS)], "READ");
            }
        });
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reading_by_all_users_can_be_granted() {
        let read = |text: String| parse(None, text.as_bytes()).map_err(|refusal| refusal.code);
        assert_eq!([false, true].map(|one| read(document(one))), [Ok(false), Ok(true)]);
        for (from, to) in
            [(">READ<", ">WRITE<"), ("AllUsers", "AuthenticatedUsers"), (OWNER, "ann")]
        {
            assert_eq!(read(document(true).replace(from, to)), Err("NotImplemented"), "{to}");
        }
    }
}
