//! Reads which member owns a data directory, from its file `identity` (docs/internals/formats.md,
//! "Data directory"). `quorate dev` needs that before it starts the member.
//!
//! The member itself checks the file and reports errors in it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::SystemTime;

/// Most bytes that are read from the file; more than 64 members need.
const IDENTITY_BYTES_MAX: u64 = 64 << 10;

/// The member that owns a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Owner {
    /// Id of the cluster, in hexadecimal.
    pub(crate) cluster: String,
    /// Id of the member, in hexadecimal as stock clients print it.
    pub(crate) member: String,
    /// Ids of the members when the directory was made. Empty in directories from before the first
    /// release.
    pub(crate) known: BTreeSet<String>,
    /// Whether it joined an existing cluster.
    pub(crate) has_joined: bool,
    /// When the directory was made.
    pub(crate) since: SystemTime,
}

impl Owner {
    /// `None` if the directory has no owner or cannot be read.
    pub(crate) fn read(data_dir: &Path) -> Option<Owner> {
        let file = File::open(data_dir.join("identity")).ok()?;
        let since = file.metadata().and_then(|file| file.modified()).ok()?;
        let mut text = String::new();
        file.take(IDENTITY_BYTES_MAX).read_to_string(&mut text).ok()?;
        Owner::parse(&text, since)
    }

    fn parse(text: &str, since: SystemTime) -> Option<Owner> {
        let fields: Vec<(&str, &str)> =
            text.lines().filter_map(|line| line.split_once(' ')).collect();
        // The id of a member is followed by its address.
        let ids = |names: &[&str]| -> Vec<String> {
            let fields = fields.iter().filter(|(field, _)| names.contains(field));
            let ids = fields.filter_map(|(_, value)| value.split(' ').next());
            let ids = ids.filter_map(|id| u64::from_str_radix(id, 16).ok());
            ids.map(|id| format!("{id:x}")).collect()
        };
        let one = |name: &str| ids(&[name]).into_iter().next();
        let known = ids(&["founder", "contact"]).into_iter().collect();
        let has_joined = one("contact").is_some();
        Some(Owner { cluster: one("cluster")?, member: one("member")?, known, has_joined, since })
    }

    /// Whether the directory lists the members. It then has priority over other lists, which may be
    /// outdated.
    pub(crate) fn knows_the_members(&self) -> bool {
        !self.known.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_member_its_cluster_and_the_others_are_read() {
        let text = "quorate data directory\nformat 2\ncluster 00000000000000c1\n\
                    member 00000000000000a1\ndirectory 000000000000000000000000000000d1\n\
                    contact 00000000000000a1 127.0.0.1:2380\n\
                    contact 00000000000000a2 127.0.0.1:12380\nchecksum 80ace12c\n";
        let since = SystemTime::UNIX_EPOCH;
        let owner = Owner::parse(text, since).expect("sound");
        assert_eq!((owner.cluster.as_str(), owner.member.as_str()), ("c1", "a1"));
        assert!(owner.has_joined && owner.knows_the_members());
        assert_eq!(owner.known.into_iter().collect::<Vec<_>>(), ["a1", "a2"]);
        let founder = Owner::parse(&text.replace("contact", "founder"), since).expect("sound");
        assert!(!founder.has_joined && founder.knows_the_members());
        let (old, _) = text.split_once("contact").expect("it has some");
        assert!(!Owner::parse(old, since).expect("sound").knows_the_members());
        assert_eq!(Owner::parse("", since), None);
    }
}
