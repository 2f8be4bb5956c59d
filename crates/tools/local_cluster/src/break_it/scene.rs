//! Scene: the board as the page gets it, in JSON. `page/lanes.js` has the same types.

use serde::Serialize;

use super::Cast;
use super::board::{Board, Experiment, Fault, Lane, Load, Role, Turn};
use super::ledger::Tally;
use super::limits::{BUCKET_MS, BUCKETS, FAULT_MS, WRITES_PER_SECOND};
use super::story::Story;

#[derive(Serialize)]
pub(super) struct Scene<'a> {
    /// The chart shows the times from `from` to `now`.
    from: i64,
    now: u64,
    bucket_ms: u64,
    fault_ms: u64,
    writes_per_second: u32,
    load: Load,
    /// Whether a fault may begin.
    is_free: bool,
    leader: Option<&'a str>,
    members: Vec<MemberScene<'a>>,
    /// The newest is the first one.
    experiments: Vec<ExperimentScene<'a>>,
    acknowledged: usize,
    tally: Option<Tally>,
    database: Option<u8>,
    declaration: Option<&'a str>,
    console: Option<&'a str>,
}

#[derive(Serialize)]
struct MemberScene<'a> {
    name: &'a str,
    /// Each lasts until the next one.
    roles: Vec<RoleScene>,
    /// Acknowledgements in each bucket of the chart.
    strong: Vec<u32>,
    available: Vec<u32>,
}

#[derive(Serialize)]
struct RoleScene {
    since: u64,
    #[serde(flatten)]
    role: Role,
}

#[derive(Serialize)]
struct ExperimentScene<'a> {
    fault: Fault,
    member: &'a str,
    began: u64,
    ended: Option<u64>,
    is_over: bool,
    tally: Option<Tally>,
    #[serde(flatten)]
    story: Story,
}

impl<'a> Scene<'a> {
    pub(super) fn of(board: &'a Board, cast: &'a Cast, now: u64) -> Scene<'a> {
        // The bucket that is still filling would look like a pause.
        let end = now / BUCKET_MS;
        let present = (0..board.names.len()).filter(|member| !cast.members[*member].is_removed());
        let experiments = board.experiments.iter().rev();
        Scene {
            from: (end * BUCKET_MS).cast_signed() - (BUCKETS * BUCKET_MS).cast_signed(),
            now,
            bucket_ms: BUCKET_MS,
            fault_ms: FAULT_MS,
            writes_per_second: WRITES_PER_SECOND,
            load: board.load,
            is_free: board.turn == Turn::Free,
            leader: board.leader().map(|(member, _)| board.names[member].as_str()),
            members: present.map(|member| MemberScene::of(board, member, end)).collect(),
            experiments: experiments.map(|it| ExperimentScene::of(board, it, now)).collect(),
            acknowledged: board.acknowledged(),
            tally: board.tally,
            database: board.database,
            declaration: cast.declaration.as_deref(),
            console: cast.console.as_deref(),
        }
    }
}

impl MemberScene<'_> {
    /// The chart ends before the bucket `end`.
    fn of(board: &Board, member: usize, end: u64) -> MemberScene<'_> {
        let counts = |lane: Lane| {
            let counts = &board.lanes[lane as usize].counts;
            let count = |age| counts.get(&(end.checked_sub(age)?, member)).copied();
            (1..=BUCKETS).rev().map(|age| count(age).unwrap_or(0)).collect()
        };
        let roles = board.roles[member].iter().map(|&(since, role)| RoleScene { since, role });
        MemberScene {
            name: &board.names[member],
            roles: roles.collect(),
            strong: counts(Lane::Strong),
            available: counts(Lane::Available),
        }
    }
}

impl<'a> ExperimentScene<'a> {
    fn of(board: &'a Board, experiment: &Experiment, now: u64) -> ExperimentScene<'a> {
        ExperimentScene {
            fault: experiment.fault,
            member: &board.names[experiment.member],
            began: experiment.began,
            ended: experiment.ended,
            is_over: experiment.outcome.is_some(),
            tally: experiment.outcome.clone().and_then(Result::ok),
            story: Story::of(experiment, &board.names, now),
        }
    }
}
