//! The archive's thread, from a node's start to its stop.
//!
//! A starting node looks for a seal before it serves, so a returning primary takes no write. A
//! stopping one waits for a cut after its last client has left. Neither waits long for the store.

use super::archiving;
use crate::handle::Shared;
use crate::runtime::supervisor;
use crate::storage::directory_identity::DirectoryIdentity;
use crate::storage::private_files::create_file;
use crate::{DataDirectory, NodeHandle};
use archive::{Archiver, Error};
use clocks::GroupId;
use cluster::WriteFence;
use replica::{Ask, RequestError};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// How long a starting node waits for the archive's head.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stopping node waits for its last cut. Docker kills after ten seconds.
const LAST_CUT_TIMEOUT: Duration = Duration::from_secs(8);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// In the data directory: the events that the last process could not upload, as JSON.
const WAITING_EVENTS: &str = "archive-events";

pub(crate) enum LastCut {
    Due,
    /// The node has failed, or starts again at once.
    Skipped,
}

impl Shared {
    pub(crate) fn is_sealed(&self) -> bool {
        self.archiver.as_ref().is_some_and(|archiver| archiver.is_sealed())
    }

    /// Stands in for the write fence until the leader of group 0 has read the seal too.
    pub(crate) fn reject_if_sealed(&self, ask: &Ask) -> Result<(), RequestError> {
        match ask {
            Ask::Write(it) if self.is_sealed() && it.changes_data() => Err(RequestError::Fenced),
            _ => Ok(()),
        }
    }

    /// See [`Archiver::look_for_seal`]. `None` if the write fence says the same already.
    fn directories(&self, own: &DirectoryIdentity) -> Option<BTreeMap<u64, u128>> {
        let core = cluster::Reader::open(&self.engine).ok()?;
        let members = core.members().ok()?.into_iter().map(|it| (it.id.0, it.directory_id));
        let all = members.chain([(own.node.0, own.directory)]).collect();
        (core.write_fence().ok()? != WriteFence::Permanent).then_some(all)
    }
}

impl NodeHandle {
    /// Whether this node has found in its archive that a standby was promoted.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.shared.is_sealed()
    }

    fn reaches_majority(&self) -> bool {
        let others = self.other_member_ids();
        let connected = others.iter().filter(|id| self.connected_for(**id).is_some()).count();
        self.leader(GroupId::CONSISTENT_CORE).is_some() || 2 * (connected + 1) > others.len() + 1
    }
}

/// Blocks the thread. No other thread of the node runs yet.
pub(crate) fn before_start(shared: &Shared, identity: &DirectoryIdentity, data_dir: &Path) {
    let Some(archiver) = &shared.archiver else { return };
    if let Ok(events) = std::fs::read(data_dir.join(WAITING_EVENTS)) {
        archiver.inherit_events(serde_json::from_slice(&events).unwrap_or_default());
    }
    let Some(directories) = shared.directories(identity) else { return };
    let look = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        runtime.block_on(await_head(archiver, &directories))
    };
    // The caller may be a task of a runtime.
    match std::thread::scope(|scope| scope.spawn(look).join()) {
        Ok(Ok(true)) => tracing::warn!("a standby was promoted: writes are rejected"),
        Ok(Err(why)) => {
            tracing::warn!("archive: cannot tell whether a standby was promoted: {why}")
        }
        Ok(Ok(false)) | Err(_) => {}
    }
}

async fn await_head(
    archiver: &Archiver,
    directories: &BTreeMap<u64, u128>,
) -> Result<bool, String> {
    let mut last = "the store does not answer".to_owned();
    let looking = async {
        loop {
            match archiver.look_for_seal(directories).await {
                Err(Error::Unavailable(why)) => last = why,
                ended => return ended.map_err(|error| error.to_string()),
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    let ended = timeout(SEAL_TIMEOUT, looking).await;
    ended.unwrap_or(Err(last))
}

/// Archives until `ended` says that the front ends have stopped.
pub(crate) async fn run(
    node: NodeHandle,
    archiver: Arc<Archiver>,
    directory: Arc<DataDirectory>,
    ended: oneshot::Receiver<LastCut>,
) -> Result<(), String> {
    // The archiver has inherited them.
    drop(std::fs::remove_file(directory.path().join(WAITING_EVENTS)));
    let own = Arc::clone(&archiver);
    tokio::spawn(node.supervise(supervisor::NODE, move |it| archiving::run(it, Arc::clone(&own))));
    tokio::spawn(look_until_led(node.clone(), Arc::clone(&archiver), Arc::clone(&directory)));
    if let Ok(LastCut::Due) = ended.await {
        archive_last_writes(&node, &archiver).await;
    }
    if let Err(error) = keep_events(&archiver, &directory.path().join(WAITING_EVENTS)) {
        tracing::warn!("archive: cannot keep the events that it lacks: {error}");
    }
    Ok(())
}

/// The standby may be promoted while this node waits for the others.
async fn look_until_led(node: NodeHandle, archiver: Arc<Archiver>, directory: Arc<DataDirectory>) {
    let directories = directory.identity().and_then(|own| node.shared.directories(own));
    let Some(directories) = directories else { return };
    loop {
        sleep(RETRY_INTERVAL * 5).await;
        if node.leader(GroupId::CONSISTENT_CORE).is_some() || archiver.is_sealed() {
            return;
        }
        if archiver.look_for_seal(&directories).await == Ok(true) {
            node.shared.note_members();
        }
    }
}

async fn archive_last_writes(node: &NodeHandle, archiver: &Archiver) {
    let alone = async {
        while node.reaches_majority() {
            sleep(RETRY_INTERVAL).await;
        }
    };
    let drained = tokio::select! {
        biased;
        drained = archiver.drain(node, LAST_CUT_TIMEOUT) => drained,
        () = alone => Err(Error::Unavailable("a cut needs a majority of the nodes".to_owned())),
    };
    match drained {
        Ok(Some(cut)) => tracing::info!("archive: {cut} has all that this node has acknowledged"),
        Ok(None) => return,
        Err(why) => {
            let last = archiver.health(node).last_cut;
            let after = last.map_or("all writes".to_owned(), |cut| format!("writes after {cut}"));
            tracing::warn!("archive: it may lack {after} until the cluster runs again: {why}");
        }
    }
    // It may have become a leader again meanwhile.
    if node.reaches_majority() {
        node.hand_over(node.timings().election_timeout).await;
    }
}

fn keep_events(archiver: &Archiver, path: &Path) -> std::io::Result<()> {
    let events = archiver.waiting_events();
    if events.is_empty() {
        return Ok(());
    }
    let mut file = create_file(path)?;
    file.write_all(&serde_json::to_vec(&events)?)?;
    file.sync_all()
}
