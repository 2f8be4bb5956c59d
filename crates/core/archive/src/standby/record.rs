//! Record: how far a standby's copies have come. It lies in the engine with them.
//!
//! Invariant: it never claims more than the engine has, since batches become durable in order.

use crate::manifest::{decode, encode};
use crate::{Cut, CutName, Error, Position, Takeover};
use bytes::Bytes;
use clocks::GroupId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use store::{Engine, Layout, WriteBatch};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// The cluster that is followed.
    pub(super) cluster: u64,
    /// Drawn when the engine was empty.
    pub(super) random: u64,
    /// The last cut that all copies have reached.
    pub(super) reached: Option<CutName>,
    /// The newest cut of which a copy may have entries.
    pub(super) target: Option<CutName>,
    /// By group. `None`: the engine may have a part of a copy, which is of no use.
    pub(super) copies: BTreeMap<u32, Option<Cursor>>,
    /// The copies are converted for the new cluster.
    pub(super) is_promoted: bool,
    /// How. 0.6.0 does not write this field and the next three.
    #[serde(default)]
    pub(super) takeover: Option<Takeover>,
    /// The cut at which the engine has all copies. `None` while they change.
    #[serde(default)]
    pub(super) whole_at: Option<Cut>,
    /// The spool has all that the copies need to reach `target`.
    #[serde(default)]
    pub(super) is_spooled: bool,
    /// See `Manifest::directories`; those at `target`.
    #[serde(default)]
    pub(super) directories: BTreeMap<u64, u128>,
}

/// The place of a copy in its group's stream.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// See `Stream::epoch`.
    pub(super) epoch: u64,
    /// See `Manifest::era`.
    pub(super) era: u64,
    /// No earlier manifest has entries that the copy lacks.
    pub(super) since: u64,
    /// Of a leaderless state, which does not store them: its last entry, and the time of that.
    pub(super) applied: Position,
    pub(super) time_ms: u64,
}

/// No group has this number.
fn key() -> Bytes {
    Layout { group: GroupId(u32::MAX), generation: 0 }.meta(b'f')
}

impl Record {
    pub(super) fn read(engine: &dyn Engine) -> Result<Option<Record>, Error> {
        let Some(stored) = engine.snapshot().get(&key())? else { return Ok(None) };
        let unknown = || Error::Failed("the standby's state has an unknown format".to_owned());
        Ok(Some(decode(stored).ok_or_else(unknown)?.0))
    }

    pub(super) fn write(&self, engine: &dyn Engine) -> Result<(), Error> {
        let mut batch = WriteBatch::default();
        batch.put(key(), encode(self, &[]));
        Ok(engine.write(batch)?)
    }

    pub(super) fn cursor(&mut self, group: u32) -> &mut Cursor {
        self.copies.get_mut(&group).and_then(Option::as_mut).expect("its base is installed")
    }
}
