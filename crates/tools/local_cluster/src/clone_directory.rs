//! The directory of `quorate dev --from`: one member, and the empty file `clone` beside it.
//!
//! Invariant: the member's addresses are recorded last, so a clone without them is unfinished.
//! Not here: the restore.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clients::client_protocols::CLIENT_PROTOCOLS;

use crate::local_member::{self, LocalMember};
use crate::port_plan::MemberAddresses;

const MARK: &str = "clone";
const MEMBER: &str = "n1";
/// Above all standard ports, and above those that Linux uses for outgoing connections.
const PORTS: Range<u16> = 61_000..65_500;
/// Each clone has so many consecutive ports.
const BLOCK_PORTS: u16 = 20;
const _: () = assert!(CLIENT_PROTOCOLS.len() + 2 <= BLOCK_PORTS as usize);

/// Whether `directory` holds a clone, frozen or thawed.
///
/// # Errors
/// One sentence: its restore has not finished.
pub fn is_clone(directory: &Path) -> Result<bool, String> {
    let is_marked = directory.join(MARK).is_file();
    if is_marked && local_member::recorded(&member_directory(directory))?.is_none() {
        return Err(format!(
            "the restore into {} has not finished: if it was interrupted, delete the directory \
             and repeat quorate dev --from",
            directory.display()
        ));
    }
    Ok(is_marked)
}

/// The data directory of the clone's only member.
pub fn member_directory(directory: &Path) -> PathBuf {
    directory.join(MEMBER)
}

/// A clone that is being restored. Unless it is finished, dropping it removes what was made.
pub struct NewClone {
    directory: PathBuf,
    pub member: LocalMember,
    ports: Range<u16>,
    /// Keeps other clones off the ports meanwhile.
    _listeners: Vec<TcpListener>,
    /// The directories that were created, innermost first.
    made: Vec<PathBuf>,
    is_finished: bool,
}

impl NewClone {
    /// Takes an empty or missing directory, and free ports other than `avoided`.
    ///
    /// # Errors
    /// One sentence: the directory has data or cannot be written, or no ports are free.
    pub fn begin(directory: &Path, avoided: &BTreeSet<u16>) -> Result<NewClone, String> {
        refuse_data(directory)?;
        let (ports, listeners) = free_ports(avoided)?;
        let mut clients: Vec<String> =
            ports.clone().map(|port| format!("127.0.0.1:{port}")).collect();
        let own = clients.split_off(CLIENT_PROTOCOLS.len());
        let addresses = MemberAddresses { clients, peer: own[0].clone(), admin: own[1].clone() };
        let cannot = |error| format!("cannot write {}: {error}", directory.display());
        let absolute = std::path::absolute(directory).map_err(cannot)?;
        let made = absolute.ancestors().take_while(|level| !level.exists());
        let made = made.map(Path::to_owned).collect();
        DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(cannot)?;
        // Of two commands with the same directory, only one gets past this.
        File::create_new(directory.join(MARK)).map_err(cannot)?;
        let member = LocalMember { name: MEMBER.to_owned(), addresses };
        Ok(NewClone {
            directory: absolute,
            member,
            ports,
            _listeners: listeners,
            made,
            is_finished: false,
        })
    }

    pub fn uses_any(&self, ports: &BTreeSet<u16>) -> bool {
        ports.iter().any(|port| self.ports.contains(port))
    }

    /// Call it once the member's directory is restored.
    ///
    /// # Errors
    /// One sentence: the directory cannot be written.
    pub fn finish(mut self) -> Result<(), String> {
        local_member::record(&member_directory(&self.directory), &self.member)?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for NewClone {
    fn drop(&mut self) {
        if !self.is_finished {
            // The caller reports why the restore has failed.
            drop(std::fs::remove_dir_all(member_directory(&self.directory)));
            drop(std::fs::remove_file(self.directory.join(MARK)));
            drop(self.made.iter().try_for_each(std::fs::remove_dir));
        }
    }
}

fn refuse_data(directory: &Path) -> Result<(), String> {
    let shown = directory.display();
    let mut entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(format!("cannot read {shown}: {error}")),
    };
    if entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found")) {
        return Ok(());
    }
    let again = if is_clone(directory)? { "; leave --from out to start this clone" } else { "" };
    Err(format!("{shown} is not empty, and --from needs a new --data-dir{again}"))
}

fn free_ports(avoided: &BTreeSet<u16>) -> Result<(Range<u16>, Vec<TcpListener>), String> {
    let blocks = PORTS.step_by(BLOCK_PORTS.into()).map(|first| first..first + BLOCK_PORTS);
    let mut allowed = blocks.filter(|block| !avoided.iter().any(|port| block.contains(port)));
    let bound = allowed.find_map(|block| {
        let listeners = block.clone().map(|port| TcpListener::bind(("127.0.0.1", port)).ok());
        Some((block, listeners.collect::<Option<_>>()?))
    });
    bound.ok_or_else(|| format!("no {BLOCK_PORTS} consecutive ports in {PORTS:?} are free"))
}
