//! The evidence of a run: the replies to clients, the events of watchers, and at the end each
//! member's own history and keys.
//!
//! Missing evidence is reported as a complaint. Not here: the checks (`verdict`).

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::history::Operation;
use clients::client_access::ClientAccess;
use clients::member_client::{MemberClient, Versioned};
pub(crate) use load::open_loop::LocalRead;
use tokio::task::JoinHandle;

use crate::loads::lease_holders::LeaseEvidence;
use crate::loads::watch_recorder::{WatchRecord, WatchScope, WatchedChange, record};
use crate::verdicts::topic_evidence::TopicEvidence;
use crate::verdicts::verdict::Verdict;

/// How long a member may take to send its history, and a watcher to see the last change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How long the last write is repeated, and the timeout of each attempt.
const LAST_WRITE_RETRY_LIMIT: Duration = Duration::from_secs(30);
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of one member at the end.
#[derive(Debug, Clone)]
pub(crate) struct MemberEvidence {
    pub(crate) name: String,
    /// Every change since the start of the run, as the member sends it to a new watcher.
    pub(crate) log: Vec<WatchedChange>,
    /// All keys in the member's state.
    pub(crate) keys: Vec<Versioned>,
}

/// All evidence of a run.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) operations: Vec<Operation>,
    pub(crate) members: Vec<MemberEvidence>,
    /// Each watcher with its name.
    pub(crate) watchers: Vec<(String, WatchRecord)>,
    pub(crate) local_reads: Vec<LocalRead>,
    pub(crate) leases: LeaseEvidence,
    /// `None` if the load used no topics.
    pub(crate) topics: Option<TopicEvidence>,
    /// What Redis' clients found, judged already.
    pub(crate) of_redis: Vec<Verdict>,
    /// Of a protocol of the lab: the writes that were not read back. `None` if nothing was read.
    pub(crate) lost_registers: Option<Vec<Operation>>,
}

/// Makes a last write, which marks the end of every history. Tries the members, given by name and
/// address, until one accepts it.
pub(crate) async fn last_write(
    access: &ClientAccess,
    prefix: &str,
    members: &[(String, String)],
) -> Result<u64, String> {
    let give_up = Instant::now() + LAST_WRITE_RETRY_LIMIT;
    let key = format!("{prefix}z/last").into_bytes();
    let mut why = String::new();
    while Instant::now() < give_up {
        for (_, address) in members {
            match MemberClient::connect_by(access, address, LAST_WRITE_TIMEOUT).await {
                Err(error) => why = error,
                Ok(client) => match client.put(&key, b"last").await {
                    Ok(revision) => return Ok(revision),
                    Err(error) => why = format!("{address}: {error}"),
                },
            }
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(format!("nothing can be written any more: {why}"))
}

/// Waits until every watcher has seen the revision `last`. Reports those that have not.
pub(crate) async fn end_of_watches(
    watchers: Vec<(String, JoinHandle<WatchRecord>)>,
    last: u64,
) -> (Vec<(String, WatchRecord)>, Vec<String>) {
    let (mut records, mut complaints) = (Vec::new(), Vec::new());
    for (name, mut watcher) in watchers {
        match tokio::time::timeout(TIMEOUT, &mut watcher).await {
            Ok(Ok(watched)) => records.push((name, watched)),
            Ok(Err(error)) => complaints.push(format!("the watcher of {name} failed: {error}")),
            Err(_) => {
                watcher.abort();
                complaints.push(format!("the watcher of {name} never saw revision {last}"));
            }
        }
    }
    (records, complaints)
}

/// Reads the history and the keys of every member up to the revision `last`. The members are given
/// by name and address.
pub(crate) async fn of_members(
    access: &ClientAccess,
    members: &[(String, String)],
    scope: &WatchScope,
    last: u64,
) -> (Vec<MemberEvidence>, Vec<String>) {
    let (mut evidence, mut complaints) = (Vec::new(), Vec::new());
    for (name, address) in members {
        match of_member(access, name, address, scope, last).await {
            Ok(of_member) => evidence.push(of_member),
            Err(complaint) => complaints.push(complaint),
        }
    }
    (evidence, complaints)
}

async fn of_member(
    access: &ClientAccess,
    name: &str,
    address: &str,
    scope: &WatchScope,
    last: u64,
) -> Result<MemberEvidence, String> {
    let until = Rc::new(Cell::new(last));
    let log = record(access.clone(), address.to_owned(), scope.clone(), until);
    let log = tokio::time::timeout(TIMEOUT, log).await;
    let log = log.map_err(|_| format!("{name} does not tell its history"))?;
    if let Some(complaint) = log.complaint {
        return Err(format!("collecting the history of {name} was {complaint}"));
    }
    let client = MemberClient::connect_by(access, address, TIMEOUT).await?;
    let keys = client.local_range(&scope.prefix).await;
    let (_, keys) = keys.map_err(|error| format!("{name}: {error}"))?;
    Ok(MemberEvidence { name: name.to_owned(), log: log.changes, keys })
}
