//! Numbers that no other node of the cluster gets, such as those that process ids begin with.

use crate::ClusterSnapshot;
use crate::without_waiting;
use crate::{Attempts, Ending, LastWaitReason, Tables};
use bytes::Bytes;
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{Commit, Read, Span, Write};
use sql_transactions::{RowSnapshot, Unready};
use std::sync::Arc;
use tasks::SharedHost;

/// The row with the last number. It stays in the first group.
const LAST_NUMBER: Bytes = Bytes::from_static(&[0, 0, 0, 13]);

/// Follows the number if the cluster's first session has found feature level 8 or a later one.
const BEGAN_WITH_HOMES: u8 = 1;

impl Tables {
    /// Whether no client has used these tables before databases had homes.
    pub(crate) async fn began_with_homes(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
    ) -> Result<bool, String> {
        let last = self.read_settled(&**host, snapshot, |rows| rows.get(&LAST_NUMBER).ok()).await?;
        Ok(last.is_none_or(|last| last.get(8) == Some(&BEGAN_WITH_HOMES)))
    }

    /// The next number, from 1 on. It is used up even if the caller does not get it. If nothing can
    /// be written now, it is a random one.
    ///
    /// # Errors
    /// One sentence: why there is none now.
    pub async fn next_number(self: &Arc<Tables>, host: &SharedHost) -> Result<u64, String> {
        let (wait_reason, attempts) = (LastWaitReason::default(), Attempts::new(host.random()));
        loop {
            let snapshot = Arc::new(self.read(host, &wait_reason).await?);
            let mut last = without_waiting(|| snapshot.get(&LAST_NUMBER)).0;
            if last == Err(Unready::Remote) {
                let snapshot = Arc::clone(&snapshot);
                last =
                    host.read(move |_| snapshot.get(&LAST_NUMBER)).await.ok_or("the node stops")?;
            }
            let last = match last {
                Ok(last) => last,
                Err(Unready::Failed(why)) => return Err(why),
                Err(_) => {
                    let met = super::lock(&wait_reason).take();
                    if let Some(wait_reason) = met {
                        self.settle(&**host, wait_reason).await?;
                    }
                    continue;
                }
            };
            let mark = match &last {
                Some(last) => last.get(8).copied(),
                None => self.has_level(&**host, HOMES_LEVEL).then_some(BEGAN_WITH_HOMES),
            };
            let last = last.and_then(|last| last.first_chunk().copied());
            let next = last.map_or(0, u64::from_be_bytes) + 1;
            let value = Some(next.to_be_bytes().into_iter().chain(mark).collect());
            let commit = Commit {
                reads: vec![Read { span: Span::key(&LAST_NUMBER), since: snapshot.timestamp() }],
                writes: vec![Write { key: LAST_NUMBER, value }],
                ..Commit::default()
            };
            match self.commit(host, &attempts, commit).await {
                Ending::Committed(_) => return Ok(next),
                Ending::Conflict | Ending::Unknown => {}
                // Clients have to get in although the disks are full.
                Ending::Refused(_) => return Ok(host.random() as u64),
            }
        }
    }
}
