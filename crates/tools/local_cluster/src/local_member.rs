//! Name and addresses of a member of a local cluster, and the file `addresses` in its data
//! directory that records them. The next `quorate dev` reads it, and so does `quorate start`
//! without other options.
//!
//! docs/internals/formats.md describes the file under "Data directory". Not here: the list of
//! members (`dev_directory`).

use std::fs::{DirBuilder, File};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use clients::client_protocols::{CLIENT_PROTOCOLS, beside_etcd};

use crate::port_plan::{self, MemberAddresses};

/// Name of the file.
const ADDRESSES: &str = "addresses";

/// Most bytes that are read from it.
const ADDRESSES_BYTES_MAX: u64 = 4096;

/// The name and the addresses of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalMember {
    /// Its name, unique in the cluster.
    pub name: String,
    pub addresses: MemberAddresses,
}

impl LocalMember {
    /// Member number `number` in a cluster with this port offset.
    pub(crate) fn planned(number: usize, offset: u16) -> Result<LocalMember, String> {
        let addresses = port_plan::of(number, offset)?;
        Ok(LocalMember { name: format!("n{number}"), addresses })
    }

    fn to_text(&self) -> String {
        let lines = self.addresses.by_name().map(|(name, address)| format!("{name} {address}\n"));
        format!("name {}\n{}", self.name, lines.collect::<String>())
    }

    /// A client protocol that the file does not list was added later. It gets the same distance
    /// from its standard port as etcd's.
    fn parse(text: &str) -> Option<LocalMember> {
        let lines = text.lines().map(|line| line.split_once(' ').filter(|(_, it)| !it.is_empty()));
        let lines: Vec<(&str, &str)> = lines.collect::<Option<_>>()?;
        let field = |name: &str| {
            lines.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        let etcd = field("etcd")?;
        let clients = CLIENT_PROTOCOLS
            .iter()
            .map(|protocol| field(protocol.name).or_else(|| beside_etcd(&etcd, protocol)));
        let clients = clients.collect::<Option<_>>()?;
        let addresses = MemberAddresses { clients, peer: field("peer")?, admin: field("admin")? };
        Some(LocalMember { name: field("name")?, addresses })
    }
}

/// Records the name and addresses of the member with this data directory, durably. Creates the
/// directory if it does not exist.
///
/// # Errors
/// One sentence.
pub fn record(data_dir: &Path, member: &LocalMember) -> Result<(), String> {
    let path = data_dir.join(ADDRESSES);
    let text = member.to_text();
    if std::fs::read(&path).is_ok_and(|known| known == text.as_bytes()) {
        return Ok(());
    }
    let unfinished = data_dir.join(format!("{ADDRESSES}.new"));
    let write = || {
        let absolute = std::path::absolute(data_dir)?;
        let missing = absolute.ancestors().take_while(|level| !level.exists()).count();
        // With the same permissions as the member itself would set.
        DirBuilder::new().recursive(true).mode(0o700).create(data_dir)?;
        let mut file = File::create(&unfinished)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&unfinished, &path)?;
        File::open(data_dir)?.sync_all()?;
        let mut above = absolute.ancestors().skip(1).take(missing);
        above.try_for_each(|level| File::open(level)?.sync_all())
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Deletes the record, because the directory is not part of the cluster.
pub fn forget(data_dir: &Path) -> Result<(), String> {
    let path = data_dir.join(ADDRESSES);
    let remove = || {
        std::fs::remove_file(&path)?;
        File::open(data_dir)?.sync_all()
    };
    remove().map_err(|error| format!("cannot remove {}: {error}", path.display()))
}

/// The recorded name and addresses of the member with this data directory, if there is one.
///
/// # Errors
/// One sentence: the file cannot be read, or is malformed.
pub fn recorded(data_dir: &Path) -> Result<Option<LocalMember>, String> {
    let path = data_dir.join(ADDRESSES);
    let mut text = String::new();
    let read =
        File::open(&path).and_then(|file| file.take(ADDRESSES_BYTES_MAX).read_to_string(&mut text));
    let member = match read {
        Ok(_) => LocalMember::parse(&text),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        // The file is not text.
        Err(error) if error.kind() == ErrorKind::InvalidData => None,
        Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
    };
    let damaged = || {
        format!(
            "{} is corrupt: write the node's name and addresses into it, as in those of the other \
             nodes",
            path.display()
        )
    };
    member.map(Some).ok_or_else(damaged)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A data directory of the test's own.
    struct Scratch(std::path::PathBuf);

    impl Scratch {
        fn new(name: &str) -> Scratch {
            Scratch(std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id())))
        }
    }

    impl Drop for Scratch {
        fn drop(&mut self) {
            drop(std::fs::remove_dir_all(&self.0));
        }
    }

    #[test]
    fn the_file_says_what_was_recorded() {
        let Scratch(data_dir) = &Scratch::new("golden-addresses");
        let member = LocalMember::planned(2, 7).expect("a free port");
        record(data_dir, &member).expect("recorded");
        let golden = "name n2\netcd 127.0.0.1:12386\nkafka 127.0.0.1:19099\n\
                      postgres 127.0.0.1:15440\nredis 127.0.0.1:16386\n\
                      sentinel 127.0.0.1:17386\ntemporal 127.0.0.1:17240\nweb 127.0.0.1:12392\n\
                      redis-cluster 127.0.0.1:17007\n\
                      s3 127.0.0.1:19007\npeer 127.0.0.1:12387\nadmin 127.0.0.1:12388\n";
        let path = data_dir.join(ADDRESSES);
        assert_eq!(std::fs::read_to_string(&path).expect("written"), golden);
        assert_eq!(recorded(data_dir), Ok(Some(member.clone())));
        // Of a version with one more protocol.
        std::fs::write(&path, format!("{golden}gopher 127.0.0.1:70\n")).expect("written");
        assert_eq!(recorded(data_dir), Ok(Some(member)));
        for damaged in [&golden[1..], &golden[..40], "name \netcd a\npeer b\nadmin c\n", ""] {
            std::fs::write(&path, damaged).expect("written");
            assert!(recorded(data_dir).expect_err("damaged").contains("is corrupt"));
        }
    }

    #[test]
    fn the_file_is_written_only_if_it_says_something_else() {
        use std::os::unix::fs::MetadataExt;
        let Scratch(data_dir) = &Scratch::new("addresses");
        let inode = || std::fs::metadata(data_dir.join(ADDRESSES)).expect("written").ino();
        record(data_dir, &LocalMember::planned(1, 0).expect("a free port")).expect("recorded");
        let first = inode();
        record(data_dir, &LocalMember::planned(1, 0).expect("a free port")).expect("recorded");
        assert_eq!(inode(), first);
        let other = LocalMember::planned(1, 7).expect("a free port");
        record(data_dir, &other).expect("recorded");
        assert_eq!(recorded(data_dir), Ok(Some(other)));
    }
}
