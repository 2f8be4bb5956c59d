//! Questions between members and their answers, as packets on the cluster's links.
//!
//! In production they have connections of their own. So there are outages in which some members
//! cannot ask some others, while their groups go on.

use super::gossip_host::run_tasks;
use super::member::member_at;
use super::{judge, keeper_host};
use crate::cluster::network::{Packet, Slot};
use crate::cluster::world::{Phase, World};
use crate::faults::fault_kind::FaultKind;
use crate::mark::Mark;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::NodeId;
use crdt_available_tasks::Host;
use crdt_leaderless::Answer;
use determinism::{Chance, Instant, MILLISECOND, SECOND};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// Nanoseconds after which a question without an answer fails.
const GIVEN_UP: u64 = 4 * SECOND;
/// Nanoseconds of the longest outage.
const OUTAGE_MAX: u64 = 8 * SECOND;

/// A frame is one of these, the number of the question, and the content.
const QUESTION: u8 = 0;
const ANSWER: u8 = 1;

/// Until when the first of two machines cannot ask the second one.
#[derive(Default)]
struct Outages(BTreeMap<(Slot, Slot), Instant>);

/// Plans the next outage. They come as often as connections of groups are reset.
pub(super) fn plan_outage(world: &mut World) {
    let Some(mean) = world.swarm.faults.get(&FaultKind::ConnectionReset).copied() else { return };
    let delay = world.rng.exponential(mean);
    world.after(delay, |world| {
        if world.phase == Phase::Safety {
            begin_outage(world);
            plan_outage(world);
        }
    });
}

fn begin_outage(world: &mut World) {
    let (machines, rng) = (world.nodes.len(), &mut world.rng);
    let mean = rng.pick(&[300, 1_500, 4_000]) * MILLISECOND;
    let until = world.heap.now().after(rng.exponential(mean).min(OUTAGE_MAX));
    let (one, form) = (rng.index(machines), rng.below(5));
    let Outages(outages) = world.workloads.of();
    for (asker, asked) in (0..machines).flat_map(|a| (0..machines).map(move |b| (a, b))) {
        let is_hit = match form {
            0 => asker == one,
            1 => asked == one,
            2 => asker == one || asked == one,
            3 => rng.chance(Chance::percent(30)),
            _ => rng.chance(Chance::percent(80)),
        };
        if is_hit {
            outages.insert((asker, asked), until);
        }
    }
}

/// Sends a question. The sender is dropped if no answer comes.
pub(super) fn ask(
    world: &mut World,
    from: Slot,
    member: NodeId,
    question: &[u8],
    sender: oneshot::Sender<Bytes>,
) {
    let Some(to) = world.slot_of(member).filter(|to| *to != from) else { return };
    let until = world.workloads.of::<Outages>().0.get(&(from, to)).copied();
    let is_out = world.phase == Phase::Safety && Some(world.heap.now()) < until;
    if is_out || !world.network.is_up(from, to) {
        return;
    }
    let number = world.next_request().0;
    member_at(world, from).expect("it asks").questions.insert(number, sender);
    world.send_for_workload(from, to, frame(QUESTION, number, question));
    world.in_process(from, GIVEN_UP, move |world| {
        if member_at(world, from).expect("it runs").questions.remove(&number).is_some() {
            run_tasks(world, from);
        }
    });
}

fn frame(kind: u8, number: u64, content: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(9 + content.len());
    frame.put_u8(kind);
    frame.put_u64(number);
    frame.put_slice(content);
    frame.freeze()
}

pub(super) fn receive(world: &mut World, packet: &Packet) {
    let (from, to, mut content) = (packet.from, packet.to, packet.frame.clone());
    let (kind, number) = (content.get_u8(), content.get_u64());
    world.in_process(to, 0, move |world| {
        let Some(member) = member_at(world, to) else {
            return refuse(world, to, from, kind, number);
        };
        if kind == QUESTION {
            let host = member.host.clone();
            member.host.spawn(Box::pin(async move {
                let answer = crdt_available_tasks::answer(&host, content).await;
                let answer = answer.expect("the question and the engine are sound");
                host.order(move |world, slot| send_answer(world, slot, from, number, &answer));
            }));
        } else if let Some(sender) = member.questions.remove(&number) {
            // The task may have stopped waiting.
            drop(sender.send(content));
        }
        run_tasks(world, to);
    });
}

/// A member knows of no available database yet.
fn refuse(world: &mut World, from: Slot, to: Slot, kind: u8, number: u64) {
    if kind == QUESTION {
        world.send_for_workload(from, to, frame(ANSWER, number, &Answer::NotReady.encode()));
    }
}

fn send_answer(world: &mut World, from: Slot, to: Slot, number: u64, answer: &Answer) {
    let (member, asker) = (world.nodes[from].id, world.nodes[to].id);
    if matches!(answer, Answer::State { .. }) {
        world.marks.reach(Mark::StatesCompared);
        keeper_host::forget_older_disk(world, member);
    }
    let checked = judge(world).on_answer(member, asker, answer);
    world.check(checked);
    world.send_for_workload(from, to, frame(ANSWER, number, &answer.encode()));
}
