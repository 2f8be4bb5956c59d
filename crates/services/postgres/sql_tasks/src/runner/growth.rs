//! Growth: checks a transaction against the storage budgets by its effect.
//!
//! Only a transaction whose new values do not fit reads the rows that it replaces. So deletions,
//! and updates that add nothing, work in a full database. Definitions, sequences and locks do not
//! count, and outbox messages are checked at their destination.

use super::SessionRunner;
use super::waits::Limits;
use crate::client::Client;
use crate::limits::{BOOKKEEPING_BYTES, BOOKKEEPING_ROWS};
use bytes::Bytes;
use sql::Outcome;
use sql_rows::limits::FIXED_STORAGES;
use sql_rows::{Commit, Intent, Span, StagedKey, Write};
use sql_transactions::{Bulk, RowSnapshot};
use std::sync::Arc;

impl SessionRunner {
    pub(super) async fn check_commit_growth(
        &self,
        client: &mut impl Client,
        commit: &Commit,
    ) -> Result<(), Outcome> {
        let Some(room) = client.budget_room() else { return Ok(()) };
        let counted = || commit.writes.iter().filter(|write| is_counted(write));
        if counted().map(new_bytes).sum::<u64>() <= room {
            return Ok(());
        }
        let writes: Vec<Write> = counted().cloned().collect();
        Box::pin(self.check_growth(client, room, move || writes.clone().into_iter())).await
    }

    pub(super) async fn check_bulk_growth(
        &self,
        client: &mut impl Client,
        bulk: &Bulk,
    ) -> Result<(), Outcome> {
        let Some(room) = client.budget_room() else { return Ok(()) };
        let all = Span { start: Bytes::new(), end: Bytes::from_static(&[0xff; 16]) };
        let keys = Arc::clone(&bulk.keys);
        // Staging reports a temporary file that cannot be read.
        let writes = move || {
            let keys = Arc::clone(&keys).within(&all).map_while(Result::ok);
            keys.filter_map(write_of).filter(is_counted)
        };
        Box::pin(self.check_growth(client, room, writes)).await
    }

    async fn check_growth<I: Iterator<Item = Write>>(
        &self,
        client: &mut impl Client,
        room: u64,
        writes: impl Fn() -> I + Send + 'static,
    ) -> Result<(), Outcome> {
        let snapshot = self.snapshot.clone();
        let measuring = self.host.read(move |_| {
            let written: u64 = writes().map(|write| new_bytes(&write)).sum();
            snapshot
                .filter(|_| written > room)
                .map_or(written, |snapshot| net_growth(&*snapshot, writes()))
        });
        match self.wait(client, Limits::OF_WORK, measuring).await.flatten() {
            Some(bytes) => {
                client.check_growth(bytes).map_err(|error| Outcome::Refused(error.into()))
            }
            None => Err(self.interrupted()),
        }
    }
}

/// A row that cannot be read now counts as new.
fn net_growth(snapshot: &dyn RowSnapshot, writes: impl Iterator<Item = Write>) -> u64 {
    let (mut rows, mut replaced, mut bytes) = (0, 0, 0);
    for write in writes {
        let old = snapshot.get(&write.key).ok().flatten();
        if !sql_rows::is_piece(&write.key) {
            rows += i64::from(write.value.is_some()) - i64::from(old.is_some());
        }
        replaced += i64::from(write.value.is_some() && old.is_some());
        bytes += new_bytes(&write) as i64 - old.map_or(0, |old| write.key.len() + old.len()) as i64;
    }
    let allowed = BOOKKEEPING_BYTES * replaced.clamp(1, BOOKKEEPING_ROWS);
    if rows <= 0 && bytes <= allowed { 0 } else { bytes.max(0) as u64 }
}

fn new_bytes(write: &Write) -> u64 {
    write.value.as_ref().map_or(0, |value| (write.key.len() + value.len()) as u64)
}

fn is_counted(write: &Write) -> bool {
    write.key[..] >= FIXED_STORAGES.to_be_bytes()[..]
}

fn write_of(StagedKey { key, intent, .. }: StagedKey) -> Option<Write> {
    match intent {
        Intent::Put(value) => Some(Write { key, value: Some(value) }),
        Intent::Delete => Some(Write { key, value: None }),
        Intent::Read => None,
    }
}
