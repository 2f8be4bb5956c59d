//! Clients of keys that stay at one member, and the histories of what they believe happened.
//!
//! Invariant: what a client could not have known is recorded as unknown, never as failed. Not here:
//! what they ask for (`operations`), judging what they saw (`final_checks`).

use crate::cluster::front_end::{FrontWork, Origin, refused_for_space};
use crate::cluster::network::Slot;
use crate::cluster::process::Machine;
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::{Phase, World};
use crate::faults::mutant::Mutant;
use crate::mark::Mark;
use crate::report::trace_stream::TraceEvent;
use crate::run::OPERATIONS_PER_SECOND_MIN;
use crate::swarm::KEYSPACES;
use crate::workloads::keys::judge::KeyJudge;
use crate::workloads::keys::operations::{Operation, OperationGenerator, pair_keys};
use bytes::Bytes;
use checkers::history::{History, Input, OperationId, Output};
use clocks::GroupId;
use determinism::{MILLISECOND, SECOND, Seed};
use keyspace::range::Revision;
use keyspace::reply::{AuthError, KeyspaceError, Outcome, RangeReply, TxnOpReply, TxnReply};
use replica::{Ask, Reply, Request, RequestError, RequestId};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// A run with fewer is behind, once so many are missing: before it could end with too few.
const REQUESTS_PER_SECOND: u64 = OPERATIONS_PER_SECOND_MIN * 13 / 10;
const REQUESTS_MISSING_MAX: u64 = 650;

/// All of them.
#[derive(Default)]
struct PinnedClients {
    all: Vec<PinnedClient>,
    histories: BTreeMap<GroupId, History>,
    progress: BTreeMap<(Slot, GroupId), Progress>,
}

struct PinnedClient {
    slot: Slot,
    generator: OperationGenerator,
    pending: Option<Pending>,
    /// Highest revision that the member has shown it in this life.
    floor: Revision,
}

/// Answers since the core was healed.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    writes: u64,
    reads: u64,
}

/// Creates the clients, which begin within a second.
pub(crate) fn create(world: &mut World, seed: Seed) {
    let nodes = world.swarm.nodes;
    for index in 0..nodes * world.swarm.clients.clients_per_node {
        let (number, group) = (index as u64, KEYSPACES[index / nodes % KEYSPACES.len()]);
        let generator = OperationGenerator::new(number, group, seed.stream("client", number));
        let client = PinnedClient { slot: index % nodes, generator, pending: None, floor: 0 };
        pinned(world).all.push(client);
        let delay = world.rng.below(SECOND);
        world.after(delay, move |world| on_wake(world, index));
    }
}

fn pinned(world: &mut World) -> &mut PinnedClients {
    world.workloads.of()
}

/// What the clients of a keyspace saw.
pub(crate) fn history(world: &mut World, group: GroupId) -> &mut History {
    pinned(world).histories.entry(group).or_default()
}

/// The operation of a client, if it still waits for this request.
fn waiting(world: &mut World, index: usize, request: RequestId) -> Option<Operation> {
    let pending = pinned(world).all[index].pending.as_ref()?;
    (pending.request == request).then(|| pending.operation.clone())
}

/// From now on, every member of the healed quorum must answer.
pub(crate) fn expect_progress(world: &mut World) {
    pinned(world).progress.clear();
    KEYSPACES.into_iter().for_each(|group| world.watchdog.expect(group, world.heap.now().0));
}

/// Every member of the healed quorum has answered writes and reads of every keyspace.
pub(crate) fn check_progress(world: &mut World) -> Result<(), Violation> {
    for slot in 0..world.swarm.nodes {
        if world.nodes[slot].abandoned || world.is_newcomer(slot) {
            continue;
        }
        for group in KEYSPACES {
            let progress = pinned(world).progress.get(&(slot, group)).copied().unwrap_or_default();
            if progress.writes == 0 || progress.reads == 0 {
                let seconds = world.plan.liveness / SECOND;
                let detail = format!(
                    "{seconds} s after a quorum was healed, node {} had answered {progress:?} of \
                     {group}; {}",
                    slot + 1,
                    world.describe()
                );
                return violation("a healed quorum makes progress", detail);
            }
        }
    }
    Ok(())
}

pub(crate) fn are_idle(world: &mut World) -> bool {
    pinned(world).all.iter().all(|client| client.pending.is_none())
}

/// A request under way.
struct Pending {
    request: RequestId,
    operation: Operation,
    recorded: Vec<OperationId>,
}

/// How a request ended, as the client knows it.
enum Ending {
    /// Certainly without effect.
    Failed,
    /// Perhaps with an effect, now or later.
    Unknown,
}

/// The client's next operation.
fn on_wake(world: &mut World, index: usize) {
    let slot = pinned(world).all[index].slot;
    if world.phase == Phase::Settle || world.nodes[slot].abandoned {
        return;
    }
    if !world.nodes[slot].is_up() {
        let retry = world.rng.between(20, 100) * MILLISECOND;
        return world.after(retry, move |world| on_wake(world, index));
    }
    let now = world.heap.now();
    let client = &mut world.workloads.of::<PinnedClients>().all[index];
    assert!(client.pending.is_none(), "a client asks one thing at a time");
    let (group, operation) =
        (client.generator.group, client.generator.decide(now, &world.swarm.clients));
    if let Operation::Compact { revision } = operation {
        world.judges.of::<KeyJudge>().compacting(group, revision);
    }
    let recorded = begin(history(world, group), index as u64, &operation, now.0);
    let request = world.next_request();
    world.counts.operations += 1;
    world.observe(|| {
        let operation = format!("{operation:?}");
        TraceEvent::Call { client: index, node: slot, group: group.0, operation }
    });
    pinned(world).all[index].pending = Some(Pending { request, operation, recorded });
    world.after(world.swarm.clients.timeout, move |world| {
        if waiting(world, index, request).is_some() {
            give_up(world, index, &Ending::Unknown);
        }
    });
    let work = FrontWork::Run(Box::new(move |world| serve(world, index, request)));
    world.process(slot).front_queue.push_back(work);
    world.wake(slot, Machine::Front);
}

/// The member died: its clients do not know what became of their requests.
pub(crate) fn abandon_pinned(world: &mut World, slot: Slot) {
    for index in 0..pinned(world).all.len() {
        if pinned(world).all[index].slot != slot {
            continue;
        }
        pinned(world).all[index].floor = 0;
        if pinned(world).all[index].pending.is_some() {
            give_up(world, index, &Ending::Unknown);
        }
    }
}

/// The front end takes the request of a client.
fn serve(world: &mut World, index: usize, request: RequestId) {
    let Some(operation) = waiting(world, index, request) else { return };
    let ask = match operation.command() {
        Some(command) => Ask::Write(command.into()),
        None if matches!(operation, Operation::Serializable { .. })
            || world.mutant == Some(Mutant::ReadWithoutBarrier) =>
        {
            return read(world, index);
        }
        None => Ask::ReadBarrier,
    };
    if world.mutant == Some(Mutant::RetryUnderNewNumber) && matches!(ask, Ask::Write(_)) {
        // The planted bug: the request is still under way, and sent again as another one.
        let ask = ask.clone();
        world.after(30 * MILLISECOND, move |world| {
            if waiting(world, index, request).is_some() {
                let again = world.next_request();
                submit(world, index, again, ask);
            }
        });
    }
    submit(world, index, request, ask);
}

fn submit(world: &mut World, index: usize, id: RequestId, ask: Ask) {
    let (slot, group) = (pinned(world).all[index].slot, pinned(world).all[index].generator.group);
    let (deadline, caller) = (world.deadline(slot), world.admitted(slot, group, None));
    let request = Request { id, flow: replica::FlowId(id.0), group, deadline, caller, ask };
    world.submit(slot, Origin::Call, request, move |world, result| {
        let Some(operation) = waiting(world, index, id) else { return };
        match result {
            Ok(Reply::Written(answer)) => {
                on_written(world, index, answer.unpack().expect("a keyspace answers"))
            }
            Ok(Reply::ReadReady) => read(world, index),
            Ok(other) => unreachable!("no client asks for {other:?}"),
            Err(error) => on_refused(world, index, &operation, &error),
        }
    });
}

fn on_refused(world: &mut World, index: usize, operation: &Operation, error: &RequestError) {
    match error {
        RequestError::Refused(refusal) => {
            let refused = KeyspaceError::from(*refusal);
            let expected = match refused {
                KeyspaceError::Compacted { .. } | KeyspaceError::FutureRevision { .. } => {
                    matches!(operation, Operation::Compact { .. })
                }
                KeyspaceError::SessionExpired | KeyspaceError::Auth(AuthError::UserEmpty) => true,
                _ => false,
            };
            if !expected {
                let detail = format!("{operation:?} was refused: {refused:?}");
                return world.violate("sound requests are not refused", detail);
            }
            give_up(world, index, &Ending::Failed);
        }
        RequestError::NotCapable => {
            world.marks.reach(Mark::NotCapable);
            give_up(world, index, &Ending::Failed);
        }
        RequestError::NoSpace => {
            let command = operation.command();
            let takes_space = command.is_some_and(|command| command.takes_space());
            let checked = refused_for_space(takes_space, operation);
            world.check_told(checked);
            give_up(world, index, &Ending::Failed);
        }
        RequestError::Overloaded
        | RequestError::Fenced
        | RequestError::TooLarge
        | RequestError::NotLeader
        | RequestError::BadLeaderTransferee => {
            give_up(world, index, &Ending::Failed);
        }
        RequestError::TimedOut
        | RequestError::Behind
        | RequestError::OutcomeUnknown
        | RequestError::Stopping => {
            give_up(world, index, &Ending::Unknown);
        }
    }
}

/// Ends the client's request without an answer.
fn give_up(world: &mut World, index: usize, ending: &Ending) {
    let client = &mut pinned(world).all[index];
    let group = client.generator.group;
    let pending = client.pending.take().expect("it waits for something");
    let outcome = if matches!(ending, Ending::Failed) { "failed" } else { "unknown" };
    let harmless = pending.operation.command().is_none();
    if harmless || matches!(ending, Ending::Failed) {
        pending.recorded.into_iter().for_each(|id| history(world, group).fail(id));
    }
    world.observe(|| TraceEvent::Reply { client: index, outcome, revision: None });
    think(world, index);
}

fn think(world: &mut World, index: usize) {
    let pause =
        world.workloads.of::<PinnedClients>().all[index].generator.think(&world.swarm.clients);
    // Where faults took the time of many, clients ask sooner: a run must do enough.
    let expected = world.heap.now().0 / (SECOND / REQUESTS_PER_SECOND);
    let is_late = world.counts.operations + REQUESTS_MISSING_MAX < expected;
    let pause = if is_late { pause / 2 } else { pause };
    world.after(pause, move |world| on_wake(world, index));
}

fn on_written(world: &mut World, index: usize, outcome: Outcome) {
    let operation = pinned(world).all[index].pending.as_ref().expect("it owns a request");
    let operation = operation.operation.clone();
    let (revision, output) = match (&operation, outcome) {
        (Operation::Put { .. }, Outcome::Put { revision, .. }) => (revision, Some(Output::Put)),
        (Operation::CompareAndSet { key, expect, .. }, Outcome::Txn { revision, reply }) => {
            if contradicts(key, expect.as_ref(), &reply) {
                let detail = format!("expecting {expect:?} failed on {reply:?}");
                return world.violate("a comparison means what it says", detail);
            }
            (revision, Some(Output::CompareAndSet { succeeded: reply.succeeded }))
        }
        (Operation::Delete { .. }, Outcome::DeleteRange { revision, deleted, .. }) => {
            (revision, Some(Output::Delete { deleted: deleted > 0 }))
        }
        (Operation::Compact { .. }, Outcome::Compacted { revision })
        | (Operation::PutPair { .. }, Outcome::Txn { revision, .. }) => (revision, None),
        (operation, outcome) => {
            let detail = format!("{operation:?} was answered by {outcome:?}");
            return world.violate("answers fit their requests", detail);
        }
    };
    check_written(world, index, &operation, &output, revision);
    if let (Some(value), Some(key)) = (written_value(&operation, &output), key_of(&operation)) {
        pinned(world).all[index].generator.saw(key, value, revision);
    }
    let outputs = output.into_iter().collect();
    answer(world, index, revision, outputs);
}

/// An acknowledged write must be in the history of the keyspace, at its revision.
fn check_written(
    world: &mut World,
    index: usize,
    operation: &Operation,
    output: &Option<Output>,
    revision: Revision,
) {
    let group = pinned(world).all[index].generator.group;
    let Some(value) = written_value(operation, output) else { return };
    let Some(key) = key_of(operation) else { return };
    let found = world
        .judges
        .of::<KeyJudge>()
        .revisions
        .keyspace(group)
        .and_then(|all| all.version(key, revision));
    if found.map(|pair| &pair.value) != value {
        let detail = format!("{operation:?} at revision {revision}: there is {found:?}");
        world.check(Err(Violation { invariant: "an acknowledged write is applied", detail }));
    }
}

/// Reads from the member's state, as of now.
fn read(world: &mut World, index: usize) {
    let (slot, group) = (pinned(world).all[index].slot, pinned(world).all[index].generator.group);
    let pending = pinned(world).all[index].pending.as_ref().expect("it owns a request");
    let operation = pending.operation.clone();
    let range = operation.range().expect("only reads come here");
    let reader = world.process(slot).keyspace(group);
    match reader.range(&range).expect("memory does not fail") {
        Ok(reply) => on_read(world, index, &operation, &reply),
        Err(KeyspaceError::Compacted { .. } | KeyspaceError::FutureRevision { .. })
            if matches!(operation, Operation::Historical { .. }) =>
        {
            let revision = reader.revision();
            answer(world, index, revision, Vec::new());
        }
        Err(error) => {
            let detail = format!("{operation:?} was refused: {error:?}");
            world.violate("sound requests are not refused", detail);
        }
    }
}

fn on_read(world: &mut World, index: usize, operation: &Operation, reply: &RangeReply) {
    let group = pinned(world).all[index].generator.group;
    let keys = keys_read(operation);
    let as_of = match operation {
        Operation::Historical { revision, .. } => *revision,
        _ => reply.revision,
    };
    let checked = match world.judges.of::<KeyJudge>().revisions.keyspace(group) {
        Some(keyspace) => keyspace.explains(&keys, as_of, reply),
        None => Ok(()),
    };
    world.check(checked);
    let client = &mut pinned(world).all[index];
    let floor = client.floor;
    let value_of = |key: &Bytes| reply.pairs.iter().find(|pair| pair.key == *key);
    if !matches!(operation, Operation::Historical { .. } | Operation::GetPair { .. }) {
        for key in &keys {
            client.generator.saw(key, value_of(key).map(|pair| &pair.value), reply.revision);
        }
    }
    let mut outputs = Vec::new();
    if matches!(operation, Operation::Read { .. }) {
        outputs.extend(keys.iter().map(|key| Output::Get {
            value: value_of(key).map(|pair| pair.value.to_vec()),
            mod_revision: value_of(key).map(|pair| pair.mod_revision.unsigned_abs()),
        }));
    }
    if reply.revision < floor {
        let detail = format!("{operation:?} at {} after {floor}", reply.revision);
        world.violate("a member does not go back in time", detail);
    }
    answer(world, index, reply.revision, outputs);
}

/// The client has its answer.
fn answer(world: &mut World, index: usize, revision: Revision, outputs: Vec<Output>) {
    let now = world.heap.now();
    let client = &mut pinned(world).all[index];
    let pending = client.pending.take().expect("it waits for something");

    client.floor = client.floor.max(revision);
    let (slot, group) = (client.slot, client.generator.group);
    assert_eq!(pending.recorded.len(), outputs.len(), "one answer per recorded operation");
    for (id, output) in pending.recorded.into_iter().zip(outputs) {
        history(world, group).succeed(id, Some(revision.unsigned_abs()), output, now.0);
    }
    world.counts.acknowledged += 1;
    world.watchdog.moved(group, now.0);
    world.trace.number(revision.unsigned_abs());
    let progress = pinned(world).progress.entry((slot, group)).or_default();
    match pending.operation {
        Operation::Serializable { .. } => {}
        operation => match operation.command() {
            // Others are answered even if there is no disk space.
            Some(command) => progress.writes += u64::from(command.takes_space()),
            None => progress.reads += 1,
        },
    }
    let revision = Some(revision);
    world.observe(|| TraceEvent::Reply { client: index, outcome: "answered", revision });
    think(world, index);
}

fn begin(history: &mut History, client: u64, operation: &Operation, now: u64) -> Vec<OperationId> {
    let mut record = |key: &Bytes, input| history.begin(client, key, input, now);
    match operation {
        Operation::Put { key, value } => vec![record(key, Input::Put { value: value.to_vec() })],
        Operation::CompareAndSet { key, expect, set } => {
            let expect = expect.as_ref().map(|value| value.to_vec());
            vec![record(key, Input::CompareAndSet { expect, set: set.to_vec() })]
        }
        Operation::Delete { key } => vec![record(key, Input::Delete)],
        Operation::Read { keys } => keys.iter().map(|key| record(key, Input::Get)).collect(),
        Operation::Serializable { .. }
        | Operation::Historical { .. }
        | Operation::Compact { .. }
        | Operation::PutPair { .. }
        | Operation::GetPair { .. } => Vec::new(),
    }
}

/// Whether a failed comparison shows the very value that it expected.
fn contradicts(key: &Bytes, expect: Option<&Bytes>, reply: &TxnReply) -> bool {
    if reply.succeeded {
        return false;
    }
    let [TxnOpReply::Range(found)] = &reply.replies[..] else { return true };
    found.pairs.iter().find(|pair| pair.key == *key).map(|pair| &pair.value) == expect
}

/// What the key holds after the write, if it had an effect.
fn written_value<'a>(
    operation: &'a Operation,
    output: &Option<Output>,
) -> Option<Option<&'a Bytes>> {
    match (operation, output) {
        (Operation::Put { value, .. }, _) => Some(Some(value)),
        (Operation::CompareAndSet { set, .. }, Some(Output::CompareAndSet { succeeded: true })) => {
            Some(Some(set))
        }
        (Operation::Delete { .. }, _) => Some(None),
        _ => None,
    }
}

fn key_of(operation: &Operation) -> Option<&Bytes> {
    match operation {
        Operation::Put { key, .. }
        | Operation::CompareAndSet { key, .. }
        | Operation::Delete { key } => Some(key),
        _ => None,
    }
}

fn keys_read(operation: &Operation) -> Vec<Bytes> {
    match operation {
        Operation::Read { keys } => keys.clone(),
        Operation::Serializable { key } | Operation::Historical { key, .. } => vec![key.clone()],
        Operation::GetPair { pair } => pair_keys(*pair).to_vec(),
        _ => Vec::new(),
    }
}
