//! Freeze: a clone expires nothing until it is thawed.
//!
//! Leases and TTLs are measured by the *expiry clock*. It is the monotonic clock, but stands still
//! while the node is frozen and continues from there. Groups that keep deadlines get this clock,
//! and their leaders' sides propose nothing meanwhile. Tasks that delete by date ask
//! [`NodeHandle::is_frozen`].
//!
//! Invariant: only leaders' decisions change, never what an entry does. A clone has one node, so
//! a file in its data directory is enough.

mod frozen_kind;

use crate::{DataDirectory, NodeHandle, monotonic_now};
use clocks::Monotonic;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The state of a node that has started frozen.
#[derive(Debug)]
pub(crate) struct Freeze {
    data_dir: PathBuf,
    began: Monotonic,
    thawed: OnceLock<Monotonic>,
}

impl Freeze {
    /// `None` unless the directory is marked as frozen.
    pub(crate) fn of(data_dir: &Path) -> Option<Arc<Freeze>> {
        DataDirectory::is_frozen(data_dir).then(|| {
            tracing::info!("this clone is frozen: nothing expires until quorate thaw");
            let data_dir = data_dir.to_owned();
            Arc::new(Freeze { data_dir, began: monotonic_now(), thawed: OnceLock::new() })
        })
    }

    /// For how long the expiry clock stood still. `None` while it does.
    fn length(&self) -> Option<Duration> {
        self.thawed.get().map(|thawed| thawed.since(self.began))
    }

    /// The expiry clock at a moment of the monotonic one.
    fn expiry_time(&self, moment: Monotonic) -> Monotonic {
        self.thawed.get().map_or(self.began, |thawed| self.began.after(moment.since(*thawed)))
    }
}

impl NodeHandle {
    /// Whether this node is a clone that must delete nothing because of its age.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.shared.freeze.as_ref().is_some_and(|freeze| freeze.length().is_none())
    }

    /// The monotonic clock, less the time for which this node was frozen.
    #[must_use]
    pub fn expiry_now(&self) -> Monotonic {
        self.expiry_time(monotonic_now())
    }

    pub(crate) fn expiry_time(&self, moment: Monotonic) -> Monotonic {
        self.shared.freeze.as_ref().map_or(moment, |freeze| freeze.expiry_time(moment))
    }

    /// Ends the freeze, and blocks until that is durable. Returns whether the node was frozen.
    ///
    /// # Errors
    /// One sentence: the data directory cannot be written.
    pub fn thaw(&self) -> Result<bool, String> {
        let Some(freeze) = &self.shared.freeze else { return Ok(false) };
        DataDirectory::thaw(&freeze.data_dir)?;
        let was_frozen = freeze.thawed.set(monotonic_now()).is_ok();
        if was_frozen {
            tracing::info!("this clone is thawed: retention, expiry and timers run");
        }
        Ok(was_frozen)
    }
}
