//! Clients, as sessions of SQL behave: they read, commit, and restart where they are told to.
//!
//! Each row holds a number, and transactions add to several rows at once. So rows that are always
//! changed together are equal at every moment.

use bytes::Bytes;
use sql_rows::{Commit, Read, Span, Timestamp, Write};
use sql_transactions::{RowSnapshot, Unready};
use std::sync::{Arc, PoisonError};
use table_tasks::{Attempts, ClusterSnapshot, Ending, LastWaitReason, Tables, WaitReason};
use tasks::SharedHost;

use crate::cluster::Cluster;

/// A client of one member.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) host: SharedHost,
    pub(crate) tables: Arc<Tables>,
}

/// The numbers in some rows at one moment.
pub(crate) type Numbers = (Timestamp, Vec<u64>);

pub(crate) fn row(storage: u32, row: u32) -> Bytes {
    [storage.to_be_bytes(), row.to_be_bytes()].concat().into()
}

pub(crate) fn storage(storage: u32) -> Span {
    Span::prefix(&storage.to_be_bytes())
}

/// A transaction that has read these numbers, and adds one to each.
pub(crate) fn addition(rows: &[Bytes], (since, numbers): &Numbers) -> Commit {
    let read = |key: &Bytes| Read { span: Span::key(key), since: *since };
    let write = |(key, number): (&Bytes, &u64)| {
        let value = Bytes::copy_from_slice(&(number + 1).to_be_bytes());
        Write { key: key.clone(), value: Some(value) }
    };
    let writes = rows.iter().zip(numbers).map(write).collect();
    Commit { reads: rows.iter().map(read).collect(), writes, ..Commit::default() }
}

fn number(value: Option<Bytes>) -> u64 {
    value.map_or(0, |value| u64::from_be_bytes(value[..8].try_into().expect("it has a number")))
}

impl Client {
    /// Its member has just started.
    pub(crate) fn of(cluster: &Cluster, member: usize) -> Client {
        Client { host: cluster.host(member), tables: Arc::default() }
    }

    pub(crate) async fn snapshot(&self) -> (ClusterSnapshot, LastWaitReason) {
        let met = LastWaitReason::default();
        (self.tables.read(&self.host, &met).await.expect("the tables can be read"), met)
    }

    /// Waits for what a snapshot has met. `None`: its transaction has to restart.
    async fn after(&self, unready: Unready, met: &LastWaitReason) -> Option<()> {
        match unready {
            Unready::Unsettled => {
                let wait_reason = met.lock().unwrap_or_else(PoisonError::into_inner).take();
                let wait_reason: WaitReason = wait_reason.expect("the view has told");
                self.tables.settle(&*self.host, wait_reason).await.expect("it can be settled");
                Some(())
            }
            Unready::Missed => None,
            other => panic!("the rows can be read: {other:?}"),
        }
    }

    /// `None`: the transaction has to restart.
    pub(crate) async fn read_in(
        &self,
        (snapshot, met): &(ClusterSnapshot, LastWaitReason),
        rows: &[Bytes],
    ) -> Option<Numbers> {
        let mut numbers = Vec::new();
        while numbers.len() < rows.len() {
            match snapshot.get(&rows[numbers.len()]) {
                Ok(value) => numbers.push(number(value)),
                Err(unready) => self.after(unready, met).await?,
            }
        }
        Some((snapshot.timestamp(), numbers))
    }

    pub(crate) async fn read(&self, rows: &[Bytes]) -> Numbers {
        loop {
            let snapshot = self.snapshot().await;
            if let Some(numbers) = self.read_in(&snapshot, rows).await {
                return numbers;
            }
        }
    }

    pub(crate) async fn commit(&self, commit: Commit) -> Ending {
        self.tables.commit(&self.host, &Attempts::new(self.host.random()), commit).await
    }

    /// Adds one to each row, however often others come first.
    pub(crate) async fn add(&self, rows: &[Bytes]) -> Timestamp {
        let attempts = Attempts::new(self.host.random());
        loop {
            self.tables.reserve(&self.host, &attempts).await;
            let numbers = self.read(rows).await;
            match self.tables.commit(&self.host, &attempts, addition(rows, &numbers)).await {
                Ending::Committed(at) => return at,
                Ending::Conflict => {}
                other => panic!("nothing hinders it: {other:?}"),
            }
        }
    }

    /// Moves these storages to the group of this number.
    pub(crate) async fn move_to(&self, group: u32, storages: &[u32]) {
        let spans: Vec<Span> = storages.iter().copied().map(storage).collect();
        // It is founded first if there is none.
        let moved = self.tables.move_rows(&*self.host, &spans, Some(group)).await;
        moved.expect("the rows can move");
    }
}
