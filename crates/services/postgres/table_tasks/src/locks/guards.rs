//! Guards: rows by which a commit learns that its session has lost its advisory locks.
//!
//! No row protects a transaction that depends on an advisory lock. So before a keeper gives up a
//! silent member's locks, it changes that member's guard, on which the member's sessions depend.
//! The common keeper has its guards in the first group, and a database has its own among its rows.

use crate::{Attempts, Ending, Tables};
use bytes::Bytes;
use clocks::NodeId;
use sql_rows::{Command, Commit, Direction, Outcome, Read, Reader, Row, Span, Timestamp, Write};
use sql_transactions::{
    GUARD_STORAGE, Home, KeeperRole, LockSite, RowSnapshot, database_guard_key, database_guards,
    guard_key,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use tasks::SharedHost;

pub(super) type Guards = BTreeMap<NodeId, u64>;

fn decode(rows: &[Row]) -> Guards {
    let number = |bytes: &[u8]| bytes.last_chunk().map_or(0, |number| u64::from_be_bytes(*number));
    rows.iter().map(|(key, value)| (NodeId(number(key)), number(value))).collect()
}

fn key_of(site: LockSite, member: NodeId) -> Bytes {
    if site.is_common() { guard_key(member) } else { database_guard_key(site.database, member) }
}

impl Tables {
    /// The guards of all members that have one, as of this timestamp. It fails if the site's
    /// database has another keeper by now.
    pub(super) async fn read_guards(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
    ) -> Result<(Timestamp, Guards), String> {
        if site.is_common() {
            let reader =
                Reader::open(&host.engine(), site.group).map_err(|error| error.to_string())?;
            let all = Span::prefix(&GUARD_STORAGE.to_be_bytes());
            return match reader.scan(&all, Direction::Ascending, usize::MAX, reader.clock()) {
                Ok(rows) => Ok((reader.clock(), decode(&rows))),
                Err(sql_rows::ReadError::Failed(failure)) => Err(failure.to_string()),
                Err(_) => Err("the guards cannot be read now".to_owned()),
            };
        }
        let snapshot = self.verify_home(host, site.database).await?;
        if !self.locks.is_current(site) {
            return Err("the database has other keepers".to_owned());
        }
        if site.role == KeeperRole::Rows {
            return Ok((snapshot.timestamp(), Guards::new()));
        }
        let all = database_guards(site.database);
        let read = move |rows: Arc<dyn RowSnapshot>| {
            rows.scan(&all, Direction::Ascending, usize::MAX).ok()
        };
        Ok((snapshot.timestamp(), decode(&self.read_settled(&**host, &snapshot, read).await?)))
    }

    /// Has all commits refused that depend on advisory locks of these members.
    pub(super) async fn raise_guards(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        guards: &mut Guards,
        members: &[NodeId],
    ) -> Result<(), String> {
        if members.is_empty() || site.role == KeeperRole::Rows {
            return Ok(());
        }
        // A leader that was deposed changes nothing more.
        let since;
        (since, *guards) = self.read_guards(host, site).await?;
        let read = |key: Bytes| Read { span: Span::key(&key), since };
        let mut reads: Vec<Read> =
            members.iter().map(|member| read(key_of(site, *member))).collect();
        reads.extend((!site.is_common()).then(|| read(Home::key(site.database))));
        // A whole database needs no stamp, and so no other group.
        let is_whole = !site.is_common() && self.database(site.database).whole_in().is_some();
        reads.extend(is_whole.then(|| Home::watch(site.database, since)));
        let write = |member: &NodeId| {
            let guard = guards.get(member).copied().unwrap_or_default() + 1;
            Write { key: key_of(site, *member), value: Some(guard.to_be_bytes().to_vec().into()) }
        };
        let commit =
            Commit { reads, writes: members.iter().map(write).collect(), ..Commit::default() };
        let is_committed = if site.is_common() {
            let written = host.write(site.group, Command::Commit(commit)).await;
            matches!(written.map_err(|error| error.to_string())?, Outcome::Committed(_))
        } else {
            matches!(
                self.commit(host, &Attempts::new(host.random()), commit).await,
                Ending::Committed(_)
            )
        };
        is_committed.then_some(()).ok_or("the change of the guards was refused")?;
        members.iter().for_each(|member| *guards.entry(*member).or_default() += 1);
        Ok(())
    }
}
