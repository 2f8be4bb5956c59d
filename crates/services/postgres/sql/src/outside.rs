//! Outside: what a session asks its host about topics, keys, workflows and other sessions.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_types::error::Error;

use crate::activity::{Activity, StatementCost};

/// A workflow that a transaction starts.
#[derive(Clone, Copy, Debug)]
pub struct WorkflowStart<'a> {
    pub namespace: &'a str,
    pub workflow_type: &'a str,
    pub id: &'a str,
    pub queue: &'a str,
    /// Its only argument, as JSON.
    pub input: Option<&'a str>,
}

/// A [`WorkflowStart`] that was read back from its request.
#[derive(Clone, Debug)]
pub struct StoredStart {
    pub namespace: String,
    pub workflow_type: String,
    pub id: String,
    pub queue: String,
    pub input: Option<String>,
}

/// Whose sessions a role's privileges let it see or stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Its login's, unless the cluster's permissions allow more.
    Own,
    All,
}

/// What the host knows outside the tables. It answers from memory.
pub trait Outside: Send + Sync {
    /// The id of a topic, if it takes such a record and the user may write to it. `bytes` are those
    /// of key, value and headers.
    fn topic(&self, name: &str, has_key: bool, bytes: usize) -> Result<u128, Error>;

    /// How many partitions the topic with this id has.
    fn partitions(&self, _topic: u128) -> Result<usize, Error> {
        Err(Error::unsupported("A partition here"))
    }

    /// Whether the user may create a topic of this name, and none exists.
    fn check_new_topic(&self, _name: &str) -> Result<(), Error> {
        Err(Error::unsupported("A topic here"))
    }

    /// The id of the topic with this name, if there is one. Fails unless the user may write to it.
    fn existing_topic(&self, _name: &str) -> Result<Option<u128>, Error> {
        Ok(None)
    }

    /// Whether the storage budgets let the topic of a changefeed grow.
    fn check_feed_budget(&self, _topic: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Whether the topic with this id exists, as far as the host knows.
    fn has_topic(&self, _id: u128) -> bool {
        true
    }

    /// Whether the user may write this to etcd's keyspace.
    fn check_put(&self, key: &Bytes, value: &Bytes) -> Result<(), Error>;

    /// The request that starts a workflow, if there is such a namespace and the user may start
    /// workflows in it.
    fn start(&self, _start: &WorkflowStart<'_>) -> Result<Bytes, Error> {
        Err(Error::unsupported("A workflow here"))
    }

    /// Whether [`Outside::start`] would wait for another member.
    fn is_start_remote(&self, _start: &WorkflowStart<'_>) -> bool {
        false
    }

    /// Reads a request of [`Outside::start`].
    fn read_start(&self, _request: &Bytes) -> Option<StoredStart> {
        None
    }

    /// Whether the user may see, retry and discard a message for a resource such as `topic:NAME`:
    /// with the permission to write it, and to read it unless the user is the sender.
    fn sees_message(&self, _resource: &str, _sender: Option<&str>) -> bool {
        false
    }

    /// The same for another user, who has written a function that is running. `None` if the host
    /// cannot tell what that user may do.
    fn for_author(&self, _user: &str) -> Option<Arc<dyn Outside>> {
        None
    }

    /// The session listens to these channels of its database from now on, to each for what was
    /// committed after this timestamp.
    fn listen(&self, _database: u32, _channels: &BTreeMap<String, Timestamp>) {}

    /// A query has passed an index by, since its expression depends on the session.
    fn unused_index(&self, _database: &str, _index: &str) {}

    /// Whether the user may know what this other one does. An empty name stands for all.
    fn sees(&self, _user: &str) -> bool {
        true
    }

    /// The sessions whose clients are connected to this node, wherever they run.
    fn logins(&self) -> Vec<Activity> {
        self.activity(Reach::All)
    }

    /// What this node's sessions do, as far as the user may know it.
    fn activity(&self, reach: Reach) -> Vec<Activity>;

    /// Hides what the user may not know of these sessions.
    fn conceal(&self, sessions: &mut [Activity], _reach: Reach) {
        sessions.iter_mut().for_each(Activity::hide);
    }

    /// Tells clusters apart.
    fn cluster_id(&self) -> u64 {
        0
    }

    /// Since when this node has run, in microseconds since 1970.
    fn started_at(&self) -> i64 {
        0
    }

    /// What statements have cost on this node, the most expensive first.
    fn statements(&self, reach: Reach) -> Vec<StatementCost>;

    /// Stops the statement of a session at any node, or the session. Returns whether it can.
    fn stop(&self, session: &Activity, ends_session: bool, reach: Reach) -> Result<bool, Error>;
}

/// For hosts that have only tables.
pub(crate) struct Nothing;

impl Outside for Nothing {
    fn topic(&self, _: &str, _: bool, _: usize) -> Result<u128, Error> {
        Err(Error::unsupported("A topic here"))
    }

    fn check_put(&self, _: &Bytes, _: &Bytes) -> Result<(), Error> {
        Err(Error::unsupported("A keyspace here"))
    }

    fn activity(&self, _: Reach) -> Vec<Activity> {
        Vec::new()
    }

    fn statements(&self, _: Reach) -> Vec<StatementCost> {
        Vec::new()
    }

    fn stop(&self, _: &Activity, _: bool, _: Reach) -> Result<bool, Error> {
        Ok(false)
    }
}
