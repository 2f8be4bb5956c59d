//! Story: an experiment in sentences. They say what was seen, never what should have happened.

use serde::Serialize;

use super::board::{Effect, Experiment, Fault, Lane};
use super::limits::{DISK_DELAY_MS, FAULT_MS, PAUSE_MS};

#[derive(Debug, Serialize)]
pub(super) struct Story {
    /// The fault.
    cause: String,
    /// What became of the leader.
    election: String,
    /// What happens next, or how it has ended.
    sequel: String,
    /// What became of each lane; `None` if it had no writes.
    strong: Option<String>,
    available: Option<String>,
}

impl Story {
    pub(super) fn of(experiment: &Experiment, names: &[String], now: u64) -> Story {
        let name = &names[experiment.member];
        let lane = |lane: Lane| lane_effect(&experiment.effects[lane as usize], experiment, names);
        Story {
            cause: match experiment.fault {
                Fault::Kill => format!("{name} was killed."),
                Fault::Cut => format!("{name} was partitioned."),
                Fault::Slow => format!("Each fsync of {name} was delayed by {DISK_DELAY_MS} ms."),
            },
            election: election(experiment, names),
            sequel: sequel(experiment, name, now),
            strong: lane(Lane::Strong),
            available: lane(Lane::Available),
        }
    }
}

fn election(experiment: &Experiment, names: &[String]) -> String {
    let (leader, _) = experiment.leader;
    let is_gone = experiment.fault != Fault::Slow;
    let others = (0..names.len()).filter(|member| *member != experiment.member);
    let others = list(others, names);
    match experiment.elected {
        Some((elected, at)) => {
            let (name, took) = (&names[elected], seconds(at - experiment.began));
            match is_gone {
                true => format!("{others} are a majority, and elected {name} after {took}."),
                false => format!("{name} became the leader after {took}."),
            }
        }
        None if is_gone && leader == experiment.member => match experiment.ended {
            None => format!("{others} have not elected a leader yet."),
            Some(_) => "The fault ended before an election.".to_owned(),
        },
        None => format!("{} remained the leader.", names[leader]),
    }
}

fn sequel(experiment: &Experiment, name: &str, now: u64) -> String {
    match (&experiment.outcome, experiment.ended) {
        (Some(Ok(_)), _) => format!("{name} has caught up."),
        (Some(Err(why)), _) => format!("The writes were not compared, since {why}."),
        (None, Some(_)) => format!("{name} is catching up."),
        (None, None) => {
            let left = (experiment.began + FAULT_MS).saturating_sub(now).div_ceil(1000);
            let verb = if experiment.fault == Fault::Slow { "recovers" } else { "returns" };
            format!("{name} {verb} in {left} s.")
        }
    }
}

fn lane_effect(effect: &Effect, experiment: &Experiment, names: &[String]) -> Option<String> {
    let pause =
        (effect.pause_ms >= PAUSE_MS).then(|| format!("paused for {}", seconds(effect.pause_ms)));
    let serving = match effect.served.len() {
        0 => return pause,
        all if all == names.len() => format!("all {all} nodes"),
        _ => list(effect.served.keys().copied(), names),
    };
    let pause = pause.map(|pause| format!("{pause}, then ")).unwrap_or_default();
    let mut text = format!("{pause}continued at {serving}");
    if experiment.fault == Fault::Slow {
        let means = effect.served.iter().map(|(member, served)| {
            format!("{} ms at {}", served.total_ms / served.writes, names[*member])
        });
        text = format!("{text}; a write took {}", means.collect::<Vec<_>>().join(", "));
    }
    Some(text)
}

/// Such as `n1, n2 and n3`.
fn list(members: impl Iterator<Item = usize>, names: &[String]) -> String {
    let names: Vec<&str> = members.map(|member| names[member].as_str()).collect();
    match names.split_last() {
        Some((last, before @ [_, ..])) => format!("{} and {last}", before.join(", ")),
        _ => names.concat(),
    }
}

fn seconds(ms: u64) -> String {
    let tenths = ms.div_ceil(100);
    format!("{}.{} s", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::super::board::{Board, Role};
    use super::super::ledger::Write;
    use super::*;

    const WRITE: Write = Write { number: 1, revision: 1 };

    fn broken(fault: Fault, member: usize) -> Board {
        let mut board = Board::of_three();
        board.on_write(Lane::Strong, 1, WRITE, 990, 1_000);
        assert!(board.take_turn());
        board.begin(fault, member, (1, 1), 1_000);
        board
    }

    fn told(board: &Board, now: u64) -> Story {
        Story::of(&board.experiments[0], &board.names, now)
    }

    #[test]
    fn a_leader_that_is_cut_off_is_replaced() {
        let mut board = broken(Fault::Cut, 1);
        let story = told(&board, 1_500);
        assert_eq!(story.election, "n1 and n3 have not elected a leader yet.");
        assert_eq!((story.strong, story.available), (None, None));
        board.on_role(0, Role::Leader(2), 2_100);
        [0, 2].into_iter().for_each(|at| board.on_write(Lane::Strong, at, WRITE, 1_100, 2_200));
        (0..3).for_each(|at| board.on_write(Lane::Available, at, WRITE, 2_200, 2_201));
        let Story { cause, election, sequel, strong, available } = told(&board, 7_000);
        assert_eq!(
            [cause, election, sequel].join(" "),
            "n2 was partitioned. n1 and n3 are a majority, and elected n1 after 1.1 s. \
             n2 returns in 9 s."
        );
        assert_eq!(strong.as_deref(), Some("paused for 1.2 s, then continued at n1 and n3"));
        assert_eq!(available.as_deref(), Some("continued at all 3 nodes"));
    }

    #[test]
    fn a_slow_disk_is_told_by_the_time_of_a_write() {
        let mut board = broken(Fault::Slow, 0);
        board.on_write(Lane::Strong, 2, WRITE, 1_000, 1_004);
        board.on_write(Lane::Strong, 0, WRITE, 1_000, 1_110);
        let Story { election, strong, .. } = told(&board, 2_000);
        assert_eq!(election, "n2 remained the leader.");
        let expected = "continued at n1 and n3; a write took 110 ms at n1, 4 ms at n3";
        assert_eq!(strong.as_deref(), Some(expected));
    }

    #[test]
    fn a_member_that_does_not_return_gives_no_tally() {
        let mut board = broken(Fault::Kill, 2);
        board.conclude(Err("n3 has not caught up".to_owned()));
        let expected = "The writes were not compared, since n3 has not caught up.";
        assert_eq!((told(&board, 80_000).sequel.as_str(), board.tally), (expected, None));
    }
}
