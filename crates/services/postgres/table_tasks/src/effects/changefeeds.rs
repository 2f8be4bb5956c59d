//! What the copier of changefeeds needs from the cluster: its work, and the feeds' topics.
//!
//! Not here: the copier itself, which runs SQL sessions (`sql_tasks`).

use crate::Tables;
use crate::effects::relay;
use crate::limits::DELIVERY_TIMEOUT;
use clocks::GroupId;
use outbox::limits::FEED_RECORD_BYTES;
use outbox::{Lane, PendingCopy, waiting_bytes, waiting_count};
use replica::RequestError;
use std::sync::Arc;
use store::StoreFailure;
use tasks::{Host, Pending, SharedHost};
use topic_tasks::{NewTopic, create_topic};

/// For so long a topic keeps every change. Afterwards compaction keeps each row's last one.
const HISTORY_MS: u64 = 7 * 24 * 3_600_000;

/// What the leader of the first group has to copy.
#[derive(Debug, Default)]
pub struct CopyWork {
    pub copies: Vec<PendingCopy>,
    /// Rows with the undelivered records of all changefeeds, and their bytes.
    pub waiting_rows: u64,
    pub waiting_bytes: u64,
}

/// Why a changefeed has no topic.
#[derive(Debug)]
pub enum NoTopic {
    /// It stays so until a user acts. One sentence.
    Refused(String),
    /// The cluster has not answered.
    Unanswered,
}

/// Delivers the records of changefeeds while this member leads. It works until it is dropped.
pub fn feed_relay(host: &SharedHost, tables: &Arc<Tables>) -> Pending<()> {
    Box::pin(relay::run((Arc::clone(host), Arc::clone(tables)), Lane::Feeds))
}

impl Tables {
    /// Nothing, unless this member leads the first group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn copy_work(&self, host: &dyn Host) -> Result<CopyWork, StoreFailure> {
        let first = self.find_first(host)?.filter(|first| host.leads(*first).is_some());
        let Some(first) = first else { return Ok(CopyWork::default()) };
        let reader = self.newest.of(host, first)?;
        let copies = PendingCopy::all(&reader)?.unwrap_or_default();
        if copies.is_empty() {
            return Ok(CopyWork::default());
        }
        let waiting_rows = waiting_count(&reader, Lane::Feeds)?;
        Ok(CopyWork { copies, waiting_rows, waiting_bytes: waiting_bytes(&reader, Lane::Feeds)? })
    }
}

/// Creates the topic of a changefeed, unless that was done before.
///
/// # Errors
/// See [`NoTopic`].
pub async fn create_feed_topic(host: &dyn Host, copy: &PendingCopy) -> Result<(), NoTopic> {
    let named = async || {
        let caught_up = host.barrier_within(GroupId::CONSISTENT_CORE, DELIVERY_TIMEOUT).await;
        caught_up.map_err(|_| NoTopic::Unanswered)?;
        let topic = host.cluster().and_then(|core| core.topic_named(&copy.topic));
        match topic.map_err(|_| NoTopic::Unanswered)? {
            Some(topic) if topic.id != copy.topic_id => {
                Err(NoTopic::Refused(format!("another topic has the name \"{}\"", copy.topic)))
            }
            topic => Ok(topic.is_some()),
        }
    };
    if named().await? {
        return Ok(());
    }
    match create_topic(host, new_topic(copy)).await {
        Ok(_) => Ok(()),
        // Another copier may have been faster.
        Err(_) if named().await? => Ok(()),
        Err(error @ RequestError::Refused(_)) => {
            Err(NoTopic::Refused(format!("topic \"{}\" cannot be created: {error}", copy.topic)))
        }
        Err(_) => Err(NoTopic::Unanswered),
    }
}

fn new_topic(copy: &PendingCopy) -> NewTopic {
    let settings = [
        ("cleanup.policy", "compact".to_owned()),
        ("delete.retention.ms", HISTORY_MS.to_string()),
        ("max.message.bytes", FEED_RECORD_BYTES.to_string()),
        ("min.compaction.lag.ms", HISTORY_MS.to_string()),
    ];
    NewTopic {
        name: copy.topic.clone(),
        id: copy.topic_id,
        partitions: copy.partitions,
        settings: settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
    }
}
