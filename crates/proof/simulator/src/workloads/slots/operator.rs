//! Operators: keep the ranges that clients use on the move.

use super::stalling_host::StallingHost;
use super::{SIZES, TAGS, map_in, range_of};
use crate::client::{Action, Call, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::task_host::Lifetime;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use clocks::GroupId;
use cluster::{Command, SlotCommand};
use determinism::{Instant, MILLISECOND, Rng, SECOND};
use redis_slot_tasks::{Unserved, move_range, slot_groups, want};
use std::time::Duration;
use tasks::SharedHost;
use tasks::join::first_of;

const CORE: GroupId = GroupId::CONSISTENT_CORE;
/// How long a further mover waits for a move to begin.
const LURKS_FOR: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) enum Duty {
    Move,
    /// Drains a member, or lets the drained ones take their share again.
    Drain,
    /// Carries out a move beside the leader whose work that is.
    Stall,
    Repair,
}

pub(super) struct Operator {
    duty: Duty,
    rng: Rng,
}

impl Operator {
    pub(super) fn new(duty: Duty, rng: Rng) -> Operator {
        Operator { duty, rng }
    }
}

impl Client for Operator {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let (range, choice) = (range_of(self.rng.pick(&TAGS)), self.rng.index(1 << 16));
        let action = Action::call(Operation { duty: self.duty, range, choice });
        Request { group: CORE, caller: None, action }
    }

    fn on_response(&mut self, _: Response, _: Span, _: &mut Judges) -> Result<(), Violation> {
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(match self.duty {
            Duty::Move => 250 * MILLISECOND,
            Duty::Drain => 12 * SECOND,
            Duty::Stall => 200 * MILLISECOND,
            Duty::Repair => 1_500 * MILLISECOND,
        })
    }
}

struct Operation {
    duty: Duty,
    range: u8,
    /// Picks a group or a member.
    choice: usize,
}

impl Call for Operation {
    fn max_wait(&self, timeout: u64) -> u64 {
        timeout + 2 * SECOND
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let host = world.process(sent.slot).tasks.host();
        world.begin_call(sent, Lifetime::OfClient, async move {
            // The judges look at what is logged, not at what an operator hears.
            let _ = self.run(host).await;
            Response::Unknown
        });
    }
}

impl Operation {
    async fn run(self, host: SharedHost) -> Result<(), Unserved> {
        let Operation { duty, range, choice } = self;
        if map_in(&host.engine()).is_none() {
            return Ok(());
        }
        let command = match duty {
            Duty::Move => {
                let groups = slot_groups(&*host)?;
                return want(&*host, range..=range, groups[choice % groups.len()]).await;
            }
            Duty::Stall => return stall(host).await,
            Duty::Repair => Command::Slots(SlotCommand::Doubt { ranges: vec![range], above: 0 }),
            Duty::Drain => {
                let Some(table) = host.cluster()?.member_table()? else { return Ok(()) };
                let chosen = table.voters.iter().nth(choice % table.voters.len());
                let Some(id) = table.drained.first().or(chosen) else { return Ok(()) };
                Command::DrainMember { id: *id, drains: table.drained.is_empty() }
            }
        };
        Ok(host.write(CORE, command).await.map(drop)?)
    }
}

async fn stall(host: SharedHost) -> Result<(), Unserved> {
    let give_up = host.now().after(LURKS_FOR);
    while host.now() < give_up {
        let (applied, map) = (host.visible(CORE), map_in(&host.engine()));
        let moving = |range: u8| Some((range, map.as_ref()?.place(range).moving()?));
        if let Some((range, moving)) = TAGS.map(range_of).into_iter().find_map(moving) {
            return move_range(&StallingHost(host), range, moving, SIZES).await;
        }
        first_of(host.applied_beyond(CORE, applied), host.sleep(give_up)).await;
    }
    Ok(())
}
