//! Board: all that the page knows. The tasks tell it what they see, with the time as an argument.
//!
//! Everything here is bounded (`limits`). Not here: the form in which the page gets it (`scene`).

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::ledger::{Tally, Write};
use super::limits::{
    BUCKET_MS, BUCKETS, CERTAIN_FAULT_MS, EXPERIMENTS_MAX, LEDGER_WRITES, LOAD_MS, ROLES_MAX,
    UNWATCHED_MS,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    Kill,
    Cut,
    Slow,
}

/// The two kinds of writes of the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// Puts of etcd's keys.
    Strong,
    /// Writes to an available database.
    Available,
}

/// What a member says of itself in the group of the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "role", content = "term")]
pub(super) enum Role {
    /// It is not asked.
    #[default]
    Unknown,
    Silent,
    Leaderless(u64),
    Follower(u64),
    Leader(u64),
}

/// The state of the load, and why it stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub(super) enum Load {
    On { since: u64 },
    Off,
    Unwatched,
    Expired,
}

/// What one lane has done.
#[derive(Debug, Default)]
pub(super) struct LaneRecord {
    pub(super) ledger: Vec<Write>,
    /// Acknowledgements by bucket and member.
    pub(super) counts: BTreeMap<(u64, usize), u32>,
    /// `None` before the first acknowledgement of this load.
    acknowledged_at: Option<u64>,
}

/// What a fault did to one lane.
#[derive(Clone, Debug, Default)]
pub(super) struct Effect {
    /// The longest time in which no member acknowledged a write.
    pub(super) pause_ms: u64,
    /// For each member: the writes that it took and acknowledged while the fault lasted.
    pub(super) served: BTreeMap<usize, Served>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Served {
    pub(super) writes: u64,
    pub(super) total_ms: u64,
}

/// One fault, from its begin to the comparison behind it.
#[derive(Clone, Debug)]
pub(super) struct Experiment {
    pub(super) fault: Fault,
    pub(super) member: usize,
    pub(super) began: u64,
    /// The leader before the fault, and its term.
    pub(super) leader: (usize, u64),
    /// The first leader of a later term, and when it was seen.
    pub(super) elected: Option<(usize, u64)>,
    /// By lane.
    pub(super) effects: [Effect; 2],
    pub(super) ended: Option<u64>,
    /// What the comparison found, or why there was none.
    pub(super) outcome: Option<Result<Tally, String>>,
}

/// Whether a fault runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Free,
    Taken,
    /// The user wants the fault to end early.
    HealWanted,
}

#[derive(Debug)]
pub(super) struct Board {
    pub(super) names: Vec<String>,
    pub(super) load: Load,
    pub(super) lanes: [LaneRecord; 2],
    /// For each member: its roles, each with its begin.
    pub(super) roles: Vec<VecDeque<(u64, Role)>>,
    /// The newest is the last one.
    pub(super) experiments: VecDeque<Experiment>,
    pub(super) turn: Turn,
    /// Changes with each fault and each new ledger. A comparison across a change is void.
    pub(super) epoch: u64,
    /// The number of the available database that the second lane writes.
    pub(super) database: Option<u8>,
    /// The last comparison of the ledgers.
    pub(super) tally: Option<Tally>,
    polled_at: Option<u64>,
}

impl Board {
    pub(super) fn new(names: Vec<String>) -> Board {
        Board {
            roles: vec![VecDeque::new(); names.len()],
            names,
            load: Load::Off,
            lanes: Default::default(),
            experiments: VecDeque::new(),
            turn: Turn::Free,
            epoch: 0,
            database: None,
            tally: None,
            polled_at: None,
        }
    }

    pub(super) fn is_loaded(&self) -> bool {
        matches!(self.load, Load::On { .. })
    }

    /// Whether the members' roles are of interest.
    pub(super) fn is_watched(&self, now: u64) -> bool {
        self.is_polled(now) || self.turn != Turn::Free
    }

    pub(super) fn role(&self, member: usize) -> Role {
        self.roles[member].back().map_or(Role::Unknown, |(_, role)| *role)
    }

    /// The leader and its term. A deposed leader may not know that yet, so the newest term counts.
    pub(super) fn leader(&self) -> Option<(usize, u64)> {
        let leading = (0..self.names.len()).filter_map(|member| match self.role(member) {
            Role::Leader(term) => Some((member, term)),
            _ => None,
        });
        leading.max_by_key(|(_, term)| *term)
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.lanes.iter().map(|lane| lane.ledger.len()).sum()
    }

    /// The experiment that has no outcome yet.
    pub(super) fn running(&mut self) -> Option<&mut Experiment> {
        self.experiments.back_mut().filter(|experiment| experiment.outcome.is_none())
    }

    pub(super) fn on_poll(&mut self, now: u64) {
        self.polled_at = Some(now);
    }

    pub(super) fn on_tick(&mut self, now: u64) {
        match self.load {
            Load::On { .. } if !self.is_polled(now) => self.load = Load::Unwatched,
            Load::On { since } if now >= since + LOAD_MS => self.load = Load::Expired,
            _ => {}
        }
        if !self.is_watched(now) {
            (0..self.names.len()).for_each(|member| self.on_role(member, Role::Unknown, now));
        }
    }

    pub(super) fn on_role(&mut self, member: usize, role: Role, now: u64) {
        if self.role(member) == role {
            return;
        }
        let roles = &mut self.roles[member];
        if roles.len() == ROLES_MAX {
            roles.pop_front();
        }
        roles.push_back((now, role));
        if let (Role::Leader(term), Some(experiment)) = (role, self.running())
            && term > experiment.leader.1
            && experiment.ended.is_none()
        {
            experiment.elected.get_or_insert((member, now));
        }
    }

    /// `member` has acknowledged a write that it got at `sent`.
    pub(super) fn on_write(
        &mut self,
        lane: Lane,
        member: usize,
        write: Write,
        sent: u64,
        now: u64,
    ) {
        let record = &mut self.lanes[lane as usize];
        record.ledger.push(write);
        let bucket = now / BUCKET_MS;
        *record.counts.entry((bucket, member)).or_default() += 1;
        record.counts = record.counts.split_off(&(bucket.saturating_sub(BUCKETS), 0));
        let before = record.acknowledged_at.replace(now);
        let Some(experiment) = self.running() else { return };
        let effect = &mut experiment.effects[lane as usize];
        effect.pause_ms = effect.pause_ms.max(before.map_or(0, |before| now - before));
        let lasts = experiment.ended.is_none() && now < experiment.began + CERTAIN_FAULT_MS;
        if sent >= experiment.began && lasts {
            let served = effect.served.entry(member).or_default();
            served.writes += 1;
            served.total_ms += now - sent;
        }
    }

    pub(super) fn start_load(&mut self, now: u64) {
        self.on_poll(now);
        if self.is_loaded() {
            return;
        }
        if self.lanes.iter().any(|lane| lane.ledger.len() >= LEDGER_WRITES) {
            self.lanes.iter_mut().for_each(|lane| lane.ledger.clear());
            (self.tally, self.epoch) = (None, self.epoch + 1);
        }
        // The time without a load is no pause.
        self.lanes.iter_mut().for_each(|lane| lane.acknowledged_at = None);
        self.load = Load::On { since: now };
    }

    /// Takes the turn for a fault. Returns false if another one has it.
    pub(super) fn take_turn(&mut self) -> bool {
        if self.turn != Turn::Free {
            return false;
        }
        (self.turn, self.epoch) = (Turn::Taken, self.epoch + 1);
        true
    }

    /// Records a fault that has just been injected.
    pub(super) fn begin(&mut self, fault: Fault, member: usize, leader: (usize, u64), now: u64) {
        assert!(self.turn != Turn::Free && self.running().is_none(), "one fault at a time");
        if self.experiments.len() == EXPERIMENTS_MAX {
            self.experiments.pop_front();
        }
        let (elected, effects, ended, outcome) = Default::default();
        let began = now;
        let experiment =
            Experiment { fault, member, began, leader, elected, effects, ended, outcome };
        self.experiments.push_back(experiment);
    }

    /// Ends the running experiment, and frees the turn.
    pub(super) fn conclude(&mut self, outcome: Result<Tally, String>) {
        self.tally = outcome.as_ref().ok().copied();
        self.running().expect("only its own task concludes an experiment").outcome = Some(outcome);
        self.turn = Turn::Free;
    }

    fn is_polled(&self, now: u64) -> bool {
        self.polled_at.is_some_and(|polled_at| now < polled_at + UNWATCHED_MS)
    }
}

#[cfg(test)]
impl Board {
    /// Three members under load, of which n2 leads in term 1.
    pub(super) fn of_three() -> Board {
        let mut board = Board::new(["n1", "n2", "n3"].map(str::to_owned).to_vec());
        board.start_load(0);
        let roles = [Role::Follower(1), Role::Leader(1), Role::Follower(1)];
        roles.into_iter().enumerate().for_each(|(member, role)| board.on_role(member, role, 0));
        board
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: Write = Write { number: 1, revision: 1 };

    #[test]
    fn the_load_stops_when_no_page_polls_and_after_ten_minutes() {
        let mut board = Board::of_three();
        board.on_tick(UNWATCHED_MS - 1);
        assert!(board.is_loaded());
        board.on_tick(UNWATCHED_MS);
        assert_eq!((board.load, board.leader()), (Load::Unwatched, None));
        board.start_load(10_000);
        for (now, load) in [(609_999, Load::On { since: 10_000 }), (610_000, Load::Expired)] {
            board.on_poll(now);
            board.start_load(now);
            board.on_tick(now);
            assert_eq!(board.load, load);
        }
    }

    #[test]
    fn a_fault_keeps_its_turn_until_its_writes_are_compared() {
        let mut board = Board::of_three();
        assert!(board.take_turn() && !board.take_turn());
        board.begin(Fault::Cut, 1, (1, 1), 0);
        assert!(board.is_watched(UNWATCHED_MS), "the tab is closed");
        board.conclude(Ok(Tally::default()));
        assert!(!board.is_watched(UNWATCHED_MS) && board.take_turn());
    }

    #[test]
    fn the_time_without_a_load_is_no_pause() {
        let mut board = Board::of_three();
        assert!(board.take_turn());
        board.begin(Fault::Slow, 0, (1, 1), 0);
        board.on_write(Lane::Strong, 0, WRITE, 0, 10);
        board.load = Load::Off;
        board.start_load(4_000);
        board.on_write(Lane::Strong, 0, WRITE, 4_000, 4_010);
        board.on_write(Lane::Strong, 0, WRITE, 4_020, 4_050);
        assert_eq!(board.experiments[0].effects[Lane::Strong as usize].pause_ms, 40);
    }

    #[test]
    fn a_long_session_takes_no_more_memory() {
        let mut board = Board::of_three();
        for turn in 0..LEDGER_WRITES as u64 {
            let now = turn * 20;
            board.on_write(Lane::Strong, 0, WRITE, now, now);
            board.on_role(0, Role::Follower(turn), now);
            assert!(board.take_turn());
            board.begin(Fault::Kill, 0, (1, 1), now);
            board.conclude(Ok(Tally::default()));
        }
        assert_eq!(board.lanes[0].counts.len() as u64, BUCKETS + 1);
        assert_eq!((board.roles[0].len(), board.experiments.len()), (ROLES_MAX, EXPERIMENTS_MAX));
        board.load = Load::Expired;
        board.start_load(LOAD_MS);
        assert_eq!((board.acknowledged(), board.tally), (0, None));
    }
}
