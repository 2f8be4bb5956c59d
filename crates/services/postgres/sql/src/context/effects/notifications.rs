//! Notifications: NOTIFY, LISTEN and UNLISTEN, which take effect once the transaction commits.
//!
//! A notification is a row of the transaction (`outbox`). The host delivers it to those who listen,
//! and knows from here to what this session does.

use std::collections::BTreeMap;

use bytes::Bytes;
use outbox::{NOTIFICATION_STORAGE, Notification};
use sql_rows::{Span, Timestamp};
use sql_transactions::SnapshotScope;
use sql_transactions::database_guards;
use sql_types::error::state;

use crate::Error;
use crate::catalog::databases::refuse_if_renamed;
use crate::context::Context;
use crate::outcome::{Result, refuse};

/// Bytes of a channel's name, as of all names.
const CHANNEL_BYTES_MAX: usize = 63;
/// Bytes of a payload, as in PostgreSQL.
const PAYLOAD_BYTES_MAX: usize = 7999;

/// A notification on this channel ends the listeners of its database. No client can send one.
pub const RENAME_CHANNEL: &str = "";

#[derive(Default)]
pub(crate) struct Notifications {
    /// What the session listens to, and since when.
    channels: BTreeMap<String, Timestamp>,
    /// What the transaction changes about that.
    changes: Vec<Change>,
    /// The last moment at which it has looked at the rows.
    since: Timestamp,
    /// What the transaction has sent, and under which keys.
    sent: BTreeMap<(String, String), Bytes>,
}

enum Change {
    Listen(String),
    Unlisten(String),
    UnlistenAll,
}

impl Notifications {
    pub(crate) fn channels(&self) -> impl Iterator<Item = &str> {
        self.channels.keys().map(String::as_str)
    }
}

impl Context {
    /// Sends a notification with the transaction, unless it has sent the same one already.
    pub(crate) fn notify(&mut self, channel: &str, payload: &str) -> Result<()> {
        if channel.is_empty() {
            return refuse(state::INVALID_PARAMETER_VALUE, "channel name cannot be empty");
        }
        if channel.len() > CHANNEL_BYTES_MAX {
            return refuse(state::INVALID_PARAMETER_VALUE, "channel name too long");
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return refuse(state::INVALID_PARAMETER_VALUE, "payload string too long");
        }
        // It fails if the database was renamed or dropped.
        let database = self.catalog()?.database;
        let content = (channel.to_owned(), payload.to_owned());
        if let Some(key) = self.notifications.sent.get(&content).cloned()
            // Otherwise a rollback to a savepoint took it back.
            && self.transaction()?.writes(&key)
        {
            return Ok(());
        }
        let key = self.put_notification(database, channel, payload)?;
        self.notifications.sent.insert(content, key);
        Ok(())
    }

    /// Idle listeners run no statement, and would keep the permissions of the old name.
    pub(crate) fn notify_of_rename(&mut self, database: u32) -> Result<()> {
        self.put_notification(database, RENAME_CHANNEL, "").map(drop)
    }

    fn put_notification(&mut self, database: u32, channel: &str, payload: &str) -> Result<Bytes> {
        let (channel, payload) = (channel.to_owned(), payload.to_owned());
        let notification = Notification { database, process_id: self.process_id, channel, payload };
        self.effects_made += 1;
        let (key, value) = notification.row(self.session_number(), self.effects_made);
        self.transaction()?.put(key.clone(), value);
        Ok(key)
    }

    pub(crate) fn is_listening(&self) -> bool {
        !self.notifications.channels.is_empty()
    }

    pub(crate) fn listen(&mut self, channel: String) {
        self.notifications.changes.push(Change::Listen(channel));
    }

    /// `None` for all channels.
    pub(crate) fn unlisten(&mut self, channel: Option<String>) {
        self.notifications.changes.push(channel.map_or(Change::UnlistenAll, Change::Unlisten));
    }

    /// How many changes there are. A savepoint notes that.
    pub(crate) fn listen_changes(&self) -> usize {
        self.notifications.changes.len()
    }

    pub(crate) fn take_back_listens(&mut self, changes: usize) {
        self.notifications.changes.truncate(changes);
    }

    /// Learns what is committed before the transaction is. The session hears of what comes later.
    pub(crate) fn prepare_listens(&mut self) -> Result<()> {
        if !self.notifications.changes.is_empty() {
            let is_first = !self.waits.needs_all_groups;
            self.read_all_groups()?;
            // The last statement is over, so its effects do not stand in the way of a new snapshot.
            if is_first && self.transaction()?.scope() != SnapshotScope::Cluster {
                self.renew_snapshot_to_commit();
            }
            self.refuse_late_listen()?;
            let (oid, name) = (self.known_catalog.database, self.database.clone());
            refuse_if_renamed(self.transaction()?, oid, &name)?;
            self.notifications.since = self.transaction()?.timestamp();
        }
        Ok(())
    }

    /// The timestamp of a moved database's snapshot does not say which notifications preceded it.
    fn refuse_late_listen(&mut self) -> Result<()> {
        let listens = self.notifications.changes.iter().any(|it| matches!(it, Change::Listen(_)));
        let (home, snapshot) =
            (database_guards(self.known_catalog.database), self.transaction()?.snapshot());
        if !listens || snapshot.scope() != SnapshotScope::Home {
            return Ok(());
        }
        let first = Span::prefix(&NOTIFICATION_STORAGE.to_be_bytes());
        let group =
            |span| snapshot.places(span).map(|places| places.first().map(|(_, group)| *group));
        if group(&home)? == group(&first)? {
            return Ok(());
        }
        let error =
            Error::unsupported("LISTEN after other work in a transaction of a moved database");
        Err(error.hint("Run LISTEN in a transaction of its own.").into())
    }

    /// The transaction has ended.
    pub(crate) fn end_listens(&mut self, is_committed: bool) {
        let Notifications { channels, changes, since, sent } = &mut self.notifications;
        sent.clear();
        let changes = std::mem::take(changes);
        if !is_committed || changes.is_empty() {
            return;
        }
        for change in changes {
            match change {
                Change::Listen(channel) => _ = channels.entry(channel).or_insert(*since),
                Change::Unlisten(channel) => _ = channels.remove(&channel),
                Change::UnlistenAll => channels.clear(),
            }
        }
        self.outside.listen(self.known_catalog.database, channels);
    }
}
