//! The data directory: which member owns it, which process uses it, and where its files are.
//!
//! ```text
//! lock       held by the process that runs on it
//! identity   cluster, member and directory id (`directory_identity`)
//! applicant  the id with which a node without an identity applies to found or join a cluster
//! log-made   empty; the log exists (written before the member promises anything)
//! unfinished names an interrupted operation; while it exists no node starts (`unfinished`)
//! forced     empty; --force-new-cluster took effect and has been set at every start since
//! promoted   empty; the member began as a standby, and now ignores `standby-of`
//! removed    empty; the member was removed from its cluster
//! frozen     empty; the node is a clone that expires nothing (`freeze`)
//! joining    empty; the member has joined, and has not read the cluster's users yet
//! members    the other members' addresses, for a start without a state (`damaged_state`)
//! damaged    names damage for which the next start discards the state, if others can spare it
//! scrubbed   empty; its time of change is the end of the last scrub
//! log/       the write-ahead log
//! state/     the storage engine
//! state.damaged/  a discarded state, until the member has a new one
//! available/ changes of available databases that the engine may lack
//! temporary/ where temporary files are opened; they have no names
//! fixtures/  self-signed certificates that the node made
//! ```
//! The caller that starts the node may also keep a file `addresses` there, which this crate never
//! reads.
//!
//! Invariant: before the identity, only the lock, the fixtures and the applicant's id are written.
//! A first start that is refused therefore leaves a directory without an owner.
//!
//! The identity holds a random directory id, by which other members notice that a directory was
//! emptied. The mark `log-made` distinguishes a log that was lost (with its votes and entries) from
//! one that was never made.

mod damaged_state;
mod unfinished;

use crate::storage::damage::DamageLog;
use crate::{Journals, StatePlace};
use std::collections::BTreeSet;
use std::sync::Arc;
pub use unfinished::Unfinished;
use unfinished::read_mark;

use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use crate::storage::private_files::{FILE_MODE, close_to_others, create_directory, create_file};
use clocks::NodeId;
use std::fs::{File, Metadata, OpenOptions, TryLockError};
use std::io::{Error, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Component, Path, PathBuf};

const LOG_MADE: &str = "log-made";
const APPLICANT: &str = "applicant";
const APPLICANT_NEW: &str = "applicant.new";
/// Directory of self-signed certificates.
const FIXTURES: &str = "fixtures";
const FROZEN: &str = "frozen";
const JOINING: &str = "joining";
const REMOVED: &str = "removed";

/// The identity file while it is being written.
const IDENTITY_NEW: &str = "identity.new";

/// A data directory in use, with its lock.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    identity: Option<DirectoryIdentity>,
    /// Directories that `open` created for this path, innermost first.
    made: Vec<PathBuf>,
    lock: Lock,
}

impl DataDirectory {
    /// Locks the directory, and creates it if it does not exist. A new directory has no identity
    /// until [`DataDirectory::record`].
    ///
    /// # Errors
    /// One sentence: the directory is in use, damaged, unreadable, of an unknown format, or of a
    /// removed member.
    pub fn open(path: &Path) -> Result<DataDirectory, String> {
        let made = create_durably(path).map_err(|error| {
            format!("cannot make the data directory {}: {error}", path.display())
        })?;
        let lock = lock(path)?;
        let place = path.join("identity");
        let identity = match std::fs::read_to_string(&place) {
            Ok(text) => Some(DirectoryIdentity::parse(&text, path)?),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                // `check_finished` reports an interrupted restore, with a sentence of its own.
                if read_mark(path)?.is_none() {
                    refuse_leftovers(path)?;
                }
                None
            }
            Err(error) => return Err(format!("cannot read {}: {error}", place.display())),
        };
        if DataDirectory::is_removed(path) {
            return Err(format!(
                "the data directory {} is of a node that was removed from its cluster: to join \
                 again, as a new node, start with an empty directory",
                path.display()
            ));
        }
        // A directory that holds only foreign files was probably named by mistake: keep its
        // permissions.
        if identity.is_some() || DataDirectory::refuse_if_not_empty(path).is_ok() {
            close_to_others(path)
                .map_err(|error| format!("cannot look at {}: {error}", path.display()))?;
        }
        Ok(DataDirectory { path: path.to_owned(), identity, made, lock })
    }

    /// The member that owns the directory; `None` for a new directory.
    #[must_use]
    pub fn identity(&self) -> Option<&DirectoryIdentity> {
        self.identity.as_ref()
    }

    /// Makes a new directory this member's, durably. Returns the identity, with its new directory
    /// id.
    ///
    /// # Errors
    /// One plain sentence.
    ///
    /// # Panics
    /// If the directory already has an identity.
    pub fn record(
        &mut self,
        cluster: u64,
        node: NodeId,
        known: Vec<KnownMember>,
    ) -> Result<DirectoryIdentity, String> {
        assert!(self.identity.is_none(), "an identity is for life");
        let drawn = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
        let directory = u128::from_be_bytes(drawn).max(1);
        let identity = DirectoryIdentity { cluster, node, directory, known };
        replace_durably(&self.path, "identity", &identity.render())?;
        self.identity = Some(identity.clone());
        // If it stayed, an operator who deletes the other files would bring this id back.
        drop(std::fs::remove_file(self.path.join(APPLICANT)));
        Ok(identity)
    }

    /// The id that this directory's member is to have, and the members that it has heard of. The id
    /// is drawn once, and then stored.
    pub(crate) fn applicant(&self) -> Result<(NodeId, BTreeSet<String>), String> {
        let stored = std::fs::read_to_string(self.path.join(APPLICANT)).unwrap_or_default();
        let mut lines = stored.lines();
        if let Ok(id @ 1..) = u64::from_str_radix(lines.next().unwrap_or_default(), 16) {
            return Ok((NodeId(id), lines.map(str::to_owned).collect()));
        }
        let drawn = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
        let id = NodeId(u64::from_be_bytes(drawn).max(1));
        self.record_applicant(id, &BTreeSet::new()).map(|()| (id, BTreeSet::new()))
    }

    pub(crate) fn record_applicant(
        &self,
        id: NodeId,
        members: &BTreeSet<String>,
    ) -> Result<(), String> {
        let members: String = members.iter().map(|address| format!("{address}\n")).collect();
        replace_durably(&self.path, APPLICANT, &format!("{:016x}\n{members}", id.0))
    }

    /// Undoes `open` after a start was refused: if only the lock was written, the directory is left
    /// as it was found. Files that cannot be removed stay and do no harm.
    pub(crate) fn give_back(self) {
        let is_nothing = |name: std::ffi::OsString| name == "lock" || name == IDENTITY_NEW;
        let only_lock = |entries: std::fs::ReadDir| {
            entries.flatten().all(|entry| is_nothing(entry.file_name()))
        };
        let is_ours = self.identity.is_none() && self.lock.made;
        if !is_ours || !std::fs::read_dir(&self.path).is_ok_and(only_lock) {
            return;
        }
        // The lock is still held. A process that opened this file meanwhile finds in `lock` that
        // the file was replaced.
        let remove = || {
            std::fs::remove_file(self.path.join("lock"))?;
            self.made.iter().try_for_each(std::fs::remove_dir)
        };
        drop(remove());
    }

    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Refuses a directory whose log was made at an earlier start and is gone.
    ///
    /// # Errors
    /// One plain sentence.
    pub fn check_log(&self) -> Result<(), String> {
        if !self.path.join(LOG_MADE).exists() || holds_a_segment(&self.log()) {
            return Ok(());
        }
        Err(format!(
            "the data directory {} has lost its log, and with it what this node promised: \
             restore the log from where it went, or replace the node",
            self.path.display()
        ))
    }

    /// Records durably that the log exists. Call it before the member votes or acknowledges
    /// anything.
    ///
    /// # Errors
    /// One plain sentence.
    pub fn log_is_made(&self) -> Result<(), String> {
        mark(&self.path, LOG_MADE)
    }

    /// Records durably that the member was removed from its cluster. The directory cannot start
    /// again.
    ///
    /// # Errors
    /// One plain sentence.
    pub(crate) fn member_is_removed(path: &Path) -> Result<(), String> {
        mark(path, REMOVED)
    }

    /// Whether the directory at `path` belongs to a member that was removed from its cluster.
    #[must_use]
    pub fn is_removed(path: &Path) -> bool {
        path.join(REMOVED).exists()
    }

    /// Marks the directory durably as that of a frozen clone.
    pub(crate) fn freeze(&self) -> Result<(), String> {
        mark(&self.path, FROZEN)
    }

    /// Records durably that the member has not read the cluster's users yet.
    pub(crate) fn begin_joining(&self) -> Result<(), String> {
        mark(&self.path, JOINING)
    }

    pub(crate) fn is_joining(&self) -> bool {
        self.path.join(JOINING).exists()
    }

    /// A mark that stays only makes the next start wait for a majority.
    pub(crate) fn end_joining(&self) {
        _ = std::fs::remove_file(self.path.join(JOINING));
    }

    /// Whether the directory at `path` belongs to a frozen clone.
    #[must_use]
    pub fn is_frozen(path: &Path) -> bool {
        path.join(FROZEN).exists()
    }

    /// Removes that mark durably, if it is there.
    ///
    /// # Errors
    /// One sentence: the directory cannot be written.
    pub fn thaw(path: &Path) -> Result<(), String> {
        let mark = path.join(FROZEN);
        let removed = match std::fs::remove_file(&mark) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => File::open(path).and_then(|directory| directory.sync_all()),
        };
        removed.map_err(|error| format!("cannot remove {}: {error}", mark.display()))
    }

    /// Where self-signed certificates are kept; etcd uses the same path.
    #[must_use]
    pub(crate) fn fixtures(&self) -> PathBuf {
        self.path.join(FIXTURES)
    }

    #[must_use]
    pub(crate) fn journals(&self, place: StatePlace, damage: &Arc<DamageLog>) -> Journals {
        Journals::new(self.path.join(place.name), damage)
    }

    #[must_use]
    pub fn state(&self) -> PathBuf {
        self.path.join("state")
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Replaces a file durably and atomically.
fn replace_durably(path: &Path, name: &str, text: &str) -> Result<(), String> {
    let unfinished = path.join(format!("{name}.new"));
    let write = || {
        let mut file = create_file(&unfinished)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&unfinished, path.join(name))?;
        File::open(path)?.sync_all()
    };
    write().map_err(|error| {
        // Only this process uses the file. If it stays, it does no harm.
        drop(std::fs::remove_file(&unfinished));
        format!("cannot write {}: {error}", unfinished.display())
    })
}

/// Creates an empty file durably.
fn mark(path: &Path, name: &str) -> Result<(), String> {
    let mark = path.join(name);
    if mark.exists() {
        return Ok(());
    }
    create_file(&mark)
        .and_then(|file| file.sync_all())
        .and_then(|()| File::open(path)?.sync_all())
        .map_err(|error| format!("cannot write {}: {error}", mark.display()))
}

/// Refuses a directory that holds a log or a state but no identity.
fn refuse_leftovers(path: &Path) -> Result<(), String> {
    for leftover in ["log", "state"] {
        if path.join(leftover).exists() {
            return Err(format!(
                "the data directory {} holds data but no identity file: it is corrupt, and the \
                 node must be replaced",
                path.display()
            ));
        }
    }
    Ok(())
}

fn holds_a_segment(log: &Path) -> bool {
    let is_segment = |entry: std::fs::DirEntry| entry.path().extension() == Some("log".as_ref());
    std::fs::read_dir(log).is_ok_and(|entries| entries.flatten().any(is_segment))
}

#[derive(Debug)]
struct Lock {
    file: File,
    /// Whether this process created the file.
    made: bool,
}

/// Unlocks explicitly. Closing the file is not enough: a child process that was just forked shares
/// the open file until it executes its own program.
impl Drop for Lock {
    fn drop(&mut self) {
        // A failure to unlock cannot be handled here.
        let _ = self.file.unlock();
    }
}

fn lock(path: &Path) -> Result<Lock, String> {
    let place = path.join("lock");
    let cannot = |error: Error| format!("cannot lock {}: {error}", place.display());
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(FILE_MODE);
    let (made, mut file) = match options.clone().create_new(true).open(&place) {
        Ok(file) => (true, file),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            (false, options.open(&place).map_err(cannot)?)
        }
        Err(error) => return Err(cannot(error)),
    };
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            // Only for the error text. The file may still be empty.
            let _ = (&file).take(32).read_to_string(&mut holder);
            return Err(format!(
                "the data directory {} is in use by another process (pid {})",
                path.display(),
                holder.trim()
            ));
        }
        Err(TryLockError::Error(error)) => return Err(cannot(error)),
    }
    let is_current = |now: Metadata| Ok(now.ino() == file.metadata()?.ino());
    if !std::fs::metadata(&place).and_then(is_current).unwrap_or(false) {
        return Err(format!(
            "the data directory {} was just given up by another process: try again",
            path.display()
        ));
    }
    file.set_len(0).map_err(cannot)?;
    writeln!(file, "{}", std::process::id()).map_err(cannot)?;
    Ok(Lock { file, made })
}

/// Creates the directory and its missing parents, durably. Returns those that it created, innermost
/// first.
fn create_durably(path: &Path) -> Result<Vec<PathBuf>, Error> {
    let resolved = resolved(path)?;
    let missing = resolved.ancestors().take_while(|level| !level.exists());
    let missing: Vec<PathBuf> = missing.map(Path::to_owned).collect();
    create_directory(path)?;
    let mut above = resolved.ancestors().skip(1).take(missing.len());
    above.try_for_each(|above| File::open(above)?.sync_all())?;
    Ok(missing)
}

/// The path, absolute and without `..`. Missing levels are taken for directories, not links.
fn resolved(path: &Path) -> Result<PathBuf, Error> {
    let mut resolved = PathBuf::new();
    for component in std::path::absolute(path)?.components() {
        if component == Component::ParentDir {
            resolved = resolved.canonicalize().unwrap_or(resolved);
            resolved.pop();
        } else {
            resolved.push(component);
        }
    }
    Ok(resolved)
}

/// Random bytes of the system, for ids and seeds.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::private_files::mode_of;

    const CLUSTER: u64 = 0xc1;
    const NODE: NodeId = NodeId(0xa1);

    fn sentence(path: &Path) -> String {
        let sentence = DataDirectory::open(path).expect_err("it should be refused");
        assert!(!sentence.contains('\n'), "{sentence}");
        sentence
    }

    fn made(path: &Path) -> DataDirectory {
        let mut directory = DataDirectory::open(path).expect("new");
        assert_eq!(directory.identity(), None);
        directory.record(CLUSTER, NODE, Vec::new()).expect("recorded");
        directory
    }

    #[test]
    fn keeps_its_identity_until_it_is_emptied() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("n1");
        let first = made(&path);
        let identity = first.identity().expect("recorded").clone();
        assert_eq!((identity.cluster, identity.node), (CLUSTER, NODE));
        drop(first);
        let again = DataDirectory::open(&path).expect("again");
        assert_eq!(again.identity(), Some(&identity));
        drop(again);
        std::fs::remove_dir_all(&path).expect("emptied");
        let emptied = made(&path);
        assert_ne!(emptied.identity().expect("recorded").directory, identity.directory);
    }

    #[test]
    fn it_is_closed_to_other_users() {
        use std::os::unix::fs::PermissionsExt;
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("n1");
        let directory = made(&path);
        directory.log_is_made().expect("marked");
        directory.begin(Unfinished::Restore).expect("marked");
        assert_eq!(mode_of(&path), 0o700);
        for file in ["lock", "identity", LOG_MADE, "unfinished"] {
            assert_eq!(mode_of(&path.join(file)), 0o600, "{file}");
        }
        drop(directory);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("set");
        drop(DataDirectory::open(&path).expect("again"));
        assert_eq!(mode_of(&path), 0o700);
        let open = |path: &Path| {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("set");
            drop(DataDirectory::open(path).expect("new"));
            mode_of(path)
        };
        let other = root.path().join("etc");
        std::fs::create_dir(&other).expect("made");
        assert_eq!(open(&other), 0o700, "an empty one");
        std::fs::write(other.join("passwd"), "").expect("written");
        assert_eq!(open(&other), 0o755, "named by mistake");
    }

    /// Trap: a child forked between two starts keeps the directory locked until it runs.
    #[test]
    fn a_closed_directory_is_free_even_if_another_process_has_its_lock_open() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = DataDirectory::open(root.path()).expect("first");
        let _as_a_child_has_it = directory.lock.file.try_clone().expect("duplicated");
        drop(directory);
        drop(DataDirectory::open(root.path()).expect("it is free"));
    }

    #[test]
    fn a_second_start_is_refused() {
        let root = tempfile::tempdir().expect("a directory");
        let _first = DataDirectory::open(root.path()).expect("first");
        let sentence = sentence(root.path());
        let expected = format!("is in use by another process (pid {})", std::process::id());
        assert!(sentence.ends_with(&expected), "{sentence}");
    }

    #[test]
    fn a_refused_start_leaves_no_trace() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("data/n1");
        let open = || DataDirectory::open(&path).expect("new");
        open().give_back();
        assert!(!root.path().join("data").exists(), "nor what was made above it");
        std::fs::create_dir_all(&path).expect("made");
        open().give_back();
        assert_eq!(std::fs::read_dir(&path).expect("it was there before").count(), 0);
        std::fs::write(path.join("notes"), "").expect("written");
        open().give_back();
        assert!(path.join("notes").exists());
        std::fs::remove_file(path.join("notes")).expect("removed");
        made(&path).give_back();
        assert!(path.join("identity").exists(), "it has an owner");
    }

    #[test]
    fn a_refused_start_removes_nothing_that_was_there() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("n1");
        let open = |path: &Path| DataDirectory::open(path).expect("new");
        std::fs::create_dir(&path).expect("made");
        std::fs::write(path.join("lock"), "").expect("another program's");
        open(&path).give_back();
        assert!(path.join("lock").exists());
        std::fs::remove_file(path.join("lock")).expect("removed");
        // The path leads through a missing directory, while most of its target exists.
        open(&root.path().join("none/../n1/new")).give_back();
        assert!(path.exists() && !path.join("new").exists());
    }

    #[test]
    fn an_identity_that_could_not_be_written_blocks_no_later_start() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("n1");
        let mut directory = DataDirectory::open(&path).expect("new");
        std::fs::create_dir(path.join("identity")).expect("in its way");
        directory.record(CLUSTER, NODE, Vec::new()).expect_err("it cannot be written");
        assert!(!path.join(IDENTITY_NEW).exists());
        std::fs::remove_dir(path.join("identity")).expect("removed");
        // As a crash leaves it.
        std::fs::write(path.join(IDENTITY_NEW), "").expect("written");
        DataDirectory::refuse_if_not_empty(&path).expect("as good as empty");
        directory.give_back();
        assert!(!path.join("lock").exists());
    }

    #[test]
    fn an_unknown_format_is_refused_before_anything_else_is_read() {
        let root = tempfile::tempdir().expect("a directory");
        let text = "quorate data directory\nformat 3\nsomething else entirely\n";
        std::fs::write(root.path().join("identity"), text).expect("write");
        let sentence = sentence(root.path());
        assert!(sentence.contains("has format 3; this version knows only formats up to 2"));
    }

    #[test]
    fn an_identity_that_is_damaged_or_gone_is_noticed() {
        let root = tempfile::tempdir().expect("a directory");
        drop(made(root.path()));
        let file = root.path().join("identity");
        let sound = std::fs::read(&file).expect("read");
        std::fs::write(&file, &sound[1..]).expect("write");
        assert!(sentence(root.path()).contains("identity is corrupt"));
        std::fs::write(&file, &sound).expect("write");
        drop(DataDirectory::open(root.path()).expect("mended"));
        std::fs::remove_file(&file).expect("remove");
        std::fs::create_dir(root.path().join("log")).expect("data");
        assert!(sentence(root.path()).contains("holds data but no identity file"));
    }

    #[test]
    fn a_removed_member_is_not_started_again() {
        let root = tempfile::tempdir().expect("a directory");
        drop(made(root.path()));
        DataDirectory::member_is_removed(root.path()).expect("marked");
        assert!(sentence(root.path()).contains("was removed from its cluster"));
    }

    #[test]
    fn a_log_that_is_gone_is_noticed_once_it_was_made() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = made(root.path());
        directory.check_log().expect("a crash may have come before the log was made");
        std::fs::create_dir(directory.log()).expect("a log");
        let segment = directory.log().join("0000000000000001.log");
        std::fs::write(&segment, "").expect("a segment");
        directory.log_is_made().expect("marked");
        directory.check_log().expect("it is there");
        std::fs::remove_file(segment).expect("lost");
        let sentence = directory.check_log().expect_err("it is gone");
        assert!(sentence.contains("has lost its log"), "{sentence}");
        std::fs::remove_dir(directory.log()).expect("lost");
        directory.check_log().expect_err("it is gone");
    }
}
