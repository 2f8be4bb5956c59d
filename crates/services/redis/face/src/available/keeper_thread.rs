//! The thread that runs the keeper (`crdt_available`), with the node's clocks, journal and channel.

use super::node_hooks::SERVICE;
use super::salvage::{self, open_journal};
use super::{Available, Input, Message};
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, NodeId, WallTime};
use crdt_available::{Electorate, Host, Keeper, KeyChanges, Limits, Urgent};
use crdt_leaderless::{Origin, Vector};
use crdt_merging::Start;
use node::{Journal, Journals, MemberList, NodeHandle, monotonic_now, random_bytes, wall_now};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use store::{BudgetExceeded, EngineError, Flushed, Shortage, StoreFailure};
use tokio::sync::{mpsc, oneshot, watch};

/// Inputs of one batch. What follows them waits for the next one.
const TOGETHER: usize = 1000;

/// A node as the host of its keeper.
pub(crate) struct NodeHost {
    node: NodeHandle,
    available: Arc<Available>,
    journals: Journals,
    journal: Journal,
    /// Removes old files of the journal. Returns false if they have to stay for now.
    flushing: Option<JoinHandle<bool>>,
}

/// Runs the thread until the node stops. The copy is opened once it is needed.
///
/// # Errors
/// One sentence: the node must stop.
pub(super) fn run(
    available: Arc<Available>,
    node: NodeHandle,
    journals: Journals,
) -> Result<(), String> {
    let Some(mut inputs) = available.take_inputs() else { return Ok(()) };
    let first = match inputs.blocking_recv() {
        None | Some(Message::Stop) => return Ok(()),
        Some(first) => first,
    };
    let mut members = node.members();
    let mut keeper = open(available, node, journals, &mut members)?;
    let ran = serve(&mut keeper, first, &mut inputs, &mut members);
    if let Some(flushing) = keeper.host().flushing.take() {
        // The panic hook reports a panic.
        let _ = flushing.join();
    }
    ran.map_err(|failure| failure.to_string())
}

fn open(
    available: Arc<Available>,
    node: NodeHandle,
    journals: Journals,
    members: &mut watch::Receiver<MemberList>,
) -> Result<Keeper<NodeHost>, String> {
    let (engine, member) = (Arc::clone(node.own_engine()), node.member_id());
    let (journal, salvage) = open_journal(&*engine, &journals)?;
    let databases = node.cluster().and_then(|core| core.available_databases());
    let databases = databases.map_err(|failure| failure.to_string())?;
    let is_founder = databases.values().any(|known| known.founders.contains(&member));
    let random = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
    let start = Start { member, origin: Origin(u64::from_be_bytes(random).max(1)), is_founder };
    let electorate = electorate(&members.borrow_and_update(), member);
    let limits = Limits { log_bytes: journals.away_log_bytes(), ..Limits::default() };
    let host = NodeHost { node, available, journals, journal, flushing: None };
    let keeper = Keeper::open(host, engine, start, salvage, electorate, limits);
    let mut keeper = keeper.map_err(|failure| failure.to_string())?;
    let version = keeper.version();
    keeper.host().available.version.send_replace(version);
    keeper.host().remove_earlier();
    Ok(keeper)
}

fn serve(
    keeper: &mut Keeper<NodeHost>,
    first: Message,
    inputs: &mut mpsc::Receiver<Message>,
    members: &mut watch::Receiver<MemberList>,
) -> Result<(), StoreFailure> {
    let (mut next, own) = (Some(first), keeper.host().node.member_id());
    loop {
        let mut stops = false;
        let has_salvaged = keeper.merge_salvaged()?;
        if members.has_changed().unwrap_or(false) {
            let electorate = electorate(&members.borrow_and_update(), own);
            keeper.note_members(electorate);
        }
        for _ in 0..TOGETHER {
            match next.take().or_else(|| inputs.try_recv().ok()) {
                Some(Message::Keeper(input)) if matches!(*input, Input::Tick) => {
                    keeper.take(Input::Tick)?;
                    keeper.host().repeat_removal();
                }
                Some(Message::Keeper(input)) => keeper.take(*input)?,
                Some(Message::ReplaceJournal) => keeper.host().replace_journal()?,
                Some(Message::Stop) => stops = true,
                None => break,
            }
        }
        let is_busy = keeper.end_batch()? || has_salvaged;
        if stops {
            return Ok(());
        }
        if !is_busy {
            next = inputs.blocking_recv();
            if next.is_none() {
                return Ok(());
            }
        }
    }
}

fn electorate(list: &MemberList, own: NodeId) -> Electorate {
    crdt_available_tasks::electorate(own, &list.members, &list.regions, list.changed_at)
}

impl NodeHost {
    fn replace_journal(&mut self) -> Result<(), StoreFailure> {
        self.journal.turn().map_err(|error| failed(&error))?;
        // A flush that is under way removes only earlier files.
        self.flushing.take().map(JoinHandle::join);
        self.remove_earlier();
        Ok(())
    }

    /// Tries again if the earlier files had to stay.
    fn repeat_removal(&mut self) {
        if let Some(ended) = self.flushing.take_if(|flushing| flushing.is_finished())
            && !ended.join().unwrap_or(true)
        {
            self.remove_earlier();
        }
    }

    /// Removes the journal's earlier files once the engine has what they hold.
    fn remove_earlier(&mut self) {
        if self.flushing.as_ref().is_some_and(|flushing| !flushing.is_finished()) {
            return;
        }
        let (engine, earlier) = (Arc::clone(self.node.own_engine()), self.journal.earlier());
        let flush = move || {
            if engine.flush_if_room() != Ok(Flushed::Yes) {
                return false;
            }
            if let Err(error) = earlier.remove() {
                tracing::warn!("old files of the journal stay: {error}");
            }
            true
        };
        let thread = std::thread::Builder::new().name("available-flush".to_owned());
        self.flushing = thread.spawn(flush).ok();
    }
}

impl Host for NodeHost {
    type Reply<T> = oneshot::Sender<T>;

    fn reply<T>(to: oneshot::Sender<T>, answer: T) {
        drop(to.send(answer));
    }

    fn has_left<T>(asker: &oneshot::Sender<T>) -> bool {
        asker.is_closed()
    }

    fn now(&self) -> Monotonic {
        monotonic_now()
    }

    fn expiry_now(&self) -> Monotonic {
        self.node.expiry_now()
    }

    fn wall(&self) -> WallTime {
        wall_now()
    }

    fn sync(&mut self, batch: &Bytes) -> Result<(), StoreFailure> {
        self.journal.add(batch).map_err(|error| failed(&error))
    }

    fn gives_way_at(&self) -> Shortage {
        self.node.gives_way_at(SERVICE).unwrap_or(Shortage::Streams)
    }

    fn check_budgets(&self, database: u8) -> Result<(), BudgetExceeded> {
        self.node.check_budgets(SERVICE, Some(&database.to_string()))
    }

    fn archived(&self) -> Option<Vector> {
        self.available.archiving.archived()
    }

    fn has_listeners(&self) -> bool {
        self.available.changes.receiver_count() > 0
    }

    fn published(&mut self, version: u64, changes: Option<KeyChanges>) -> Result<(), StoreFailure> {
        // The last listener may have left.
        drop(changes.map(|keys| self.available.changes.send(keys.map(Arc::new))));
        self.available.version.send_replace(version);
        if self.journal.is_long() {
            self.journal.turn().map_err(|error| failed(&error))?;
            self.remove_earlier();
        }
        Ok(())
    }

    fn ask(&mut self, question: Urgent) {
        // It fails only if the node is ending.
        let _ = self.available.urgent.send(question);
    }

    fn settled(&mut self, changed_at: LogIndex, voters: &BTreeSet<NodeId>) {
        self.node.tell_settled(changed_at, voters.clone());
    }

    fn allow_member_changes(&mut self) {
        self.node.tell_leaderless_damaged();
    }

    fn set_mending(&mut self, is_mending: bool) {
        self.available.is_mending.store(is_mending, Ordering::Release);
    }

    fn end_copying(&mut self) -> bool {
        salvage::end_copying(&self.journals)
    }

    fn end_salvage(&mut self) {
        salvage::discard(&self.journals);
    }

    fn title_of(&self, member: NodeId) -> String {
        self.node.title_of(member)
    }
}

fn failed(error: &std::io::Error) -> StoreFailure {
    EngineError(format!("the journal of active-active databases: {error}")).into()
}
