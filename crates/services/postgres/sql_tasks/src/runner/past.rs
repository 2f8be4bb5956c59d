//! The past: gets the snapshots of a transaction that reads as of a wall time.

use super::SessionRunner;
use crate::client::{Client, Right};
use sql::{Answer, Error, PastRows, state};
use sql_transactions::RowSnapshot;
use std::sync::Arc;

/// An older snapshot is held at once, which takes an entry in the log.
const UNHELD_AGE_MS: u64 = 120_000;

impl SessionRunner {
    pub(super) async fn read_past(&mut self, client: &mut impl Client, wall_ms: u64) -> Answer {
        let found = match self.database() {
            Some(own) => self.tables.read_past(&self.host, (own, wall_ms), &self.wait_reason).await,
            None => Err("the session has no database yet".to_owned()),
        };
        let found = found.map_err(|why| Error::new(state::IO_ERROR, why));
        let found = self.check_right(client, Right::Read).and(found);
        if let Ok(Some([present, past])) = &found {
            self.snapshot = Some(Arc::clone(present));
            self.earlier_snapshots.push(Arc::downgrade(past));
            if self.host.wall_ms().unsigned_abs().saturating_sub(wall_ms) > UNHELD_AGE_MS {
                self.snapshot_use.import(&*self.host, past.timestamp()).await;
            }
        }
        let rows =
            |[present, past]: [Arc<table_tasks::ClusterSnapshot>; 2]| PastRows { present, past };
        Answer::Past(Box::new(found.map(|found| found.map(rows))))
    }
}
