//! Large objects. Logical replication leaves them out, so the cutover compares them by checksums
//! and copies those that differ. A copy that was cut short differs, so no progress is stored.

use std::collections::{BTreeMap, BTreeSet};

use super::Sessions;
use super::session::{Session, identifier, literal, parsed};
use crate::failure::Result;
use crate::limits::{COPY_BYTES, LARGE_OBJECT_BATCH, LARGE_OBJECT_PIECE_BYTES as PIECE};
use crate::progress::{Ticker, counted, say};

/// The objects `m` with their privileges `a`.
const PRIVILEGES: &str =
    "pg_largeobject_metadata m, aclexplode(coalesce(m.lomacl, acldefault('L', m.lomowner))) a";

/// Holds if the user cannot read all objects.
pub(super) const UNREADABLE: &str = "current_setting('is_superuser') = 'off' and exists (select \
    from pg_largeobject_metadata where not exists (select from \
    aclexplode(coalesce(lomacl, acldefault('L', lomowner))) where privilege_type = 'SELECT' \
    and case grantee when 0 then true else pg_has_role(grantee, 'usage') end))";

#[derive(PartialEq, Eq)]
struct Object {
    owner: String,
    /// An SQL literal, or NULL.
    comment: String,
    /// Grantee and privilege, and whether it has the grant option. PUBLIC has an empty name.
    grants: BTreeMap<[String; 2], bool>,
    /// One for each piece.
    checksums: Vec<String>,
}

/// An object, and what each server has under its number.
type Difference = (u32, Option<Object>, Option<Object>);

/// The owners and grantees.
pub(super) fn roles(old: &mut Session) -> Result<Vec<String>> {
    let sql = format!(
        "select rolname from pg_roles where oid in (select lomowner from pg_largeobject_metadata \
        union select a.grantee from {PRIVILEGES})"
    );
    Ok(old.rows::<1>(&sql)?.into_iter().flatten().collect())
}

/// Gives Quorate the objects of the old database, and no others.
pub(super) fn copy(sessions: &mut Sessions, skipped: &BTreeSet<String>) -> Result<()> {
    let (mut count, mut ticker) = (0, Ticker::start());
    each_batch(sessions, skipped, |Sessions { old, new }, differences| {
        let mut script = String::new();
        for (oid, wanted, present) in differences {
            if present.is_some() {
                script += &format!("select lo_unlink({oid});");
            }
            let Some(wanted) = wanted else { continue };
            script += &wanted.definition(oid);
            for offset in (0..wanted.checksums.len()).map(|piece| piece * PIECE) {
                let bytes: String =
                    old.value(&format!("select lo_get({oid}, {offset}, {PIECE})"))?;
                script += &format!("select lo_put({oid}, {offset}, {});", literal(&bytes));
                if script.len() >= COPY_BYTES {
                    new.execute(&std::mem::take(&mut script))?;
                }
            }
            count += 1;
        }
        if ticker.is_due() {
            say(format!("copying large objects: {count} so far"));
        }
        new.execute(&script).map(drop)
    })?;
    if count > 0 {
        say(format!("copied {}", counted(count, "large object")));
    }
    Ok(())
}

pub(super) fn differ(sessions: &mut Sessions, skipped: &BTreeSet<String>) -> Result<bool> {
    let mut differ = false;
    each_batch(sessions, skipped, |_, differences| {
        differ |= !differences.is_empty();
        Ok(())
    })?;
    Ok(differ)
}

/// Compares the objects in the order of their numbers. What a skipped role owns goes to the user
/// of the import, and its privileges are left out.
fn each_batch(
    sessions: &mut Sessions,
    skipped: &BTreeSet<String>,
    mut take: impl FnMut(&mut Sessions, Vec<Difference>) -> Result<()>,
) -> Result<()> {
    let is_skipped = |role: &str| skipped.contains(&format!("ROLE {role}"));
    let user: String = sessions.new.value("select current_user")?;
    let mut after = 0;
    while after < u32::MAX {
        let last: u32 = sessions.old.value(&format!(
            "select coalesce((select oid from pg_largeobject_metadata where oid > {after}::oid \
            order by oid offset {LARGE_OBJECT_BATCH} limit 1), {}::oid)",
            u32::MAX
        ))?;
        let range = format!("m.oid > {after}::oid and m.oid <= {last}::oid");
        let mut present = objects(&mut sessions.new, &range)?;
        let mut differences = Vec::new();
        for (oid, mut wanted) in objects(&mut sessions.old, &range)? {
            wanted.grants.retain(|[grantee, _], _| !is_skipped(grantee));
            if is_skipped(&wanted.owner) {
                wanted.owner.clone_from(&user);
            }
            match present.remove(&oid) {
                Some(same) if same == wanted => {}
                other => differences.push((oid, Some(wanted), other)),
            }
        }
        differences.extend(present.into_iter().map(|(oid, extra)| (oid, None, Some(extra))));
        take(sessions, differences)?;
        after = last;
    }
    Ok(())
}

/// The objects `m` that meet the condition.
fn objects(session: &mut Session, condition: &str) -> Result<BTreeMap<u32, Object>> {
    let piece = |oid: &str, offset: usize| {
        format!("md5(lo_get({oid}, {offset}, {PIECE})), lo_get({oid}, {}, 1) <> ''", offset + PIECE)
    };
    let mut found = BTreeMap::new();
    for [oid, owner, comment, checksum, mut has_more] in session.rows(&format!(
        "select m.oid, pg_get_userbyid(m.lomowner), \
        quote_nullable(obj_description(m.oid, 'pg_largeobject')), {} \
        from pg_largeobject_metadata m where {condition}",
        piece("m.oid", 0)
    ))? {
        let mut checksums = vec![checksum];
        while has_more == "t" {
            let next = format!("select {}", piece(&oid, checksums.len() * PIECE));
            let [checksum, more] = session.rows(&next)?.pop().unwrap_or_default();
            checksums.push(checksum);
            has_more = more;
        }
        found.insert(parsed(&oid)?, Object { owner, comment, grants: BTreeMap::new(), checksums });
    }
    for [oid, grantee, privilege, has_option] in session.rows(&format!(
        "select m.oid, case a.grantee when 0 then '' else pg_get_userbyid(a.grantee) end, \
        a.privilege_type, a.is_grantable from {PRIVILEGES} where {condition}"
    ))? {
        if let Some(object) = found.get_mut(&parsed::<u32>(&oid)?) {
            *object.grants.entry([grantee, privilege]).or_default() |= has_option == "t";
        }
    }
    Ok(found)
}

impl Object {
    /// The statements that make it, without its bytes. The owner becomes the grantor of all.
    fn definition(&self, oid: u32) -> String {
        let (name, owner) = (format!("large object {oid}"), identifier(&self.owner));
        let mut script = format!("select lo_create({oid}); alter {name} owner to {owner};");
        if self.comment != "NULL" {
            script += &format!("comment on {name} is {};", self.comment);
        }
        let usual = ["SELECT", "UPDATE"].map(|it| ([self.owner.clone(), it.to_owned()], false));
        if self.grants != BTreeMap::from(usual) {
            script += &format!("revoke all on {name} from {owner};");
            for ([grantee, privilege], has_option) in &self.grants {
                let to = if grantee.is_empty() { "public".to_owned() } else { identifier(grantee) };
                let option = if *has_option { " with grant option" } else { "" };
                script += &format!("grant {privilege} on {name} to {to}{option};");
            }
        }
        script
    }
}
