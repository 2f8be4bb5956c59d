//! The files by which a member replaces a damaged state.
//!
//! ```text
//! state/                    sound, or damaged and still in use
//! state.damaged/            set aside; the log and the new state have yet to be prepared
//! state.damaged/ + state/   the member copies the groups
//! ```
//! The file `copying` is there from the first step to the last, since operators may delete the
//! damaged state. Each step is one rename, and the work between two steps can be repeated after a
//! crash.

use super::{DataDirectory, replace_durably};
use crate::storage::damage::{Damage, FileKind};
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use crate::storage::private_files::create_file;
use std::fs::File;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const MEMBERS: &str = "members";
const DAMAGED: &str = "damaged";
const SCRUBBED: &str = "scrubbed";
const DAMAGED_STATE: &str = "state.damaged";
const COPYING: &str = "copying";
const NEW_STATE: &str = "state.new";

impl DataDirectory {
    /// The members as last remembered, or else those at the first start.
    pub(crate) fn known_members(&self) -> Vec<KnownMember> {
        let Some(identity) = &self.identity else { return Vec::new() };
        let text = std::fs::read_to_string(self.path.join(MEMBERS)).unwrap_or_default();
        let remembered = DirectoryIdentity::parse(&text, &self.path).ok();
        // A forced new cluster has another directory id.
        let remembered = remembered.filter(|one| one.directory == identity.directory);
        remembered.map_or_else(|| identity.known.clone(), |remembered| remembered.known)
    }

    /// Records the members, since only the state says who they are now.
    pub(crate) fn remember_members(&self, known: Vec<KnownMember>) -> Result<(), String> {
        let Some(identity) = &self.identity else { return Ok(()) };
        replace_durably(
            &self.path,
            MEMBERS,
            &DirectoryIdentity { known, ..identity.clone() }.render(),
        )
    }

    /// Tells the next start to discard the state.
    pub(crate) fn mark_damage(&self, damage: &Damage) -> Result<(), String> {
        replace_durably(&self.path, DAMAGED, &format!("{} {damage}\n", damage.kind.label()))
    }

    /// Removes what [`DataDirectory::mark_damage`] wrote. Returns its kind and its sentence.
    pub(crate) fn take_damage_mark(&self) -> Option<(FileKind, String)> {
        let text = std::fs::read_to_string(self.path.join(DAMAGED)).ok()?;
        std::fs::remove_file(self.path.join(DAMAGED)).ok()?;
        let (label, sentence) = text.trim_end().split_once(' ')?;
        Some((FileKind::labelled(label)?, sentence.to_owned()))
    }

    pub(crate) fn damaged_state(&self) -> PathBuf {
        self.path.join(DAMAGED_STATE)
    }

    /// Moves the state aside.
    pub(crate) fn set_state_aside(&self) -> Result<(), String> {
        replace_durably(&self.path, COPYING, "")?;
        self.change(|| remove_all(&self.damaged_state()))?;
        self.change(|| std::fs::rename(self.state(), self.damaged_state()))
    }

    /// Whether the state was discarded, and may still lack groups.
    pub(crate) fn is_copying(&self) -> bool {
        self.path.join(COPYING).exists() || self.damaged_state().exists()
    }

    /// An empty place for the state that takes over from the damaged one.
    pub(crate) fn begin_new_state(&self) -> Result<PathBuf, String> {
        let path = self.path.join(NEW_STATE);
        self.change(|| remove_all(&path)).map(|()| path)
    }

    pub(crate) fn use_new_state(&self) -> Result<(), String> {
        self.change(|| std::fs::rename(self.path.join(NEW_STATE), self.state()))
    }

    /// Gives back the space of the damaged state, while the member still copies.
    pub(crate) fn empty_damaged_state(&self) -> Result<(), String> {
        self.change(|| {
            for entry in std::fs::read_dir(self.damaged_state())? {
                let path = entry?.path();
                if path.is_dir() { remove_all(&path) } else { std::fs::remove_file(&path) }?;
            }
            Ok(())
        })
    }

    /// The member has all its copies again.
    pub(crate) fn remove_damaged_state(&self) -> Result<(), String> {
        self.change(|| remove_all(&self.damaged_state()))?;
        self.change(|| match std::fs::remove_file(self.path.join(COPYING)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    /// When the last scrub ended. Without one, when the directory was made.
    pub(crate) fn scrubbed_at(&self) -> SystemTime {
        let changed = |name| std::fs::metadata(self.path.join(name))?.modified();
        changed(SCRUBBED).or_else(|_| changed("identity")).unwrap_or(SystemTime::UNIX_EPOCH)
    }

    pub(crate) fn scrub_has_ended(&self) -> Result<(), String> {
        self.change(|| create_file(&self.path.join(SCRUBBED))?.set_modified(SystemTime::now()))
    }

    fn change(&self, change: impl FnOnce() -> Result<(), Error>) -> Result<(), String> {
        let changed = change().and_then(|()| File::open(&self.path)?.sync_all());
        changed.map_err(|error| format!("cannot write to {}: {error}", self.path.display()))
    }
}

fn remove_all(path: &Path) -> Result<(), Error> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
