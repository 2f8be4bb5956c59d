//! The directed scenarios of Raft, and of the services that are built on it.
//!
//! They rely only on the reports `leads` and `executed`. A node is elected by firing its timers and
//! no others. So they fit any correct Raft without leader leases, with or without a no-op entry.

use std::time::Duration;

use protocol::{NodeId, Report};
use runner::{Cast, Director};

use super::scenarios::{Finding, LONG, SECOND, THREE, done, expect, number, require};

const SECOND_GROUP: &str = "n4 n5 n6";
const FIVE: &str = "n1 n2 n3 n4 n5";
const SIX: &str = "n1 n2 n3 n4 n5 n6";
/// A program takes a snapshot at the latest after 30 entries.
const WRITES_PAST_A_SNAPSHOT: i64 = 70;

/// Who has reported that it leads, and in which term.
fn elections(director: &Director) -> Vec<(NodeId, u64)> {
    let election = |it: &runner::Reported| match it.report {
        Report::Leads { epoch } => Some((it.node, epoch)),
        _ => None,
    };
    let mut all: Vec<_> = director.reports().iter().filter_map(election).collect();
    all.dedup();
    all
}

/// The highest position that a node has reported as executed.
fn executed(director: &Director, node: &str) -> u64 {
    let own = director.reports().iter().filter(|it| it.node.to_string() == node);
    let positions = own.filter_map(|it| match it.report {
        Report::Executed { position, .. } => Some(position),
        _ => None,
    });
    positions.max().unwrap_or(0)
}

/// Only the first of these nodes times out. Returns at the step in which it wins, if it does.
fn campaign(director: &mut Director, voters: &str) -> bool {
    let before = elections(director).len();
    let cast = Cast { talking: voters, timing_out: &voters[..2] };
    director.run_until(cast, LONG, |director| elections(director).len() > before)
}

fn elect(director: &mut Director, voters: &str) -> Finding {
    let (candidate, others) = (&voters[..2], &voters[3..]);
    let sentence = format!(
        "{candidate} timed out for {LONG:?} and could reach {others}, but did not report that it \
         leads"
    );
    require(campaign(director, voters), "election", sentence)
}

/// Elects n1, and lets all three nodes hear of it.
fn begin(director: &mut Director) -> Finding {
    elect(director, THREE)?;
    director.run_for(Cast { talking: THREE, timing_out: "n1" }, SECOND / 4);
    Ok(())
}

/// Runs a node until it has sent something in a new term, as a candidate does.
fn time_out(director: &mut Director, node: &str) {
    let (reports, timers) = (director.reports().len(), director.timers_fired());
    director.run_until(node, LONG, |director| {
        director.timers_fired() > timers || director.reports().len() > reports
    });
    director.take(&format!("settle {node}"));
}

/// Asks the first of these servers, while only that one times out.
fn write_at(director: &mut Director, servers: &str, client: &str, value: i64) {
    director.take(&format!("call {client} {} write x {value}", &servers[..2]));
    let talking = format!("{servers} {client}");
    director.run_for(Cast { talking: &talking, timing_out: &servers[..2] }, SECOND / 2);
}

fn write_many(director: &mut Director, servers: &str, first: i64, count: i64) -> Finding {
    (first..first + count)
        .try_for_each(|value| done(director, &format!("write y {value}"), servers))
}

fn restart_all(director: &mut Director) {
    director
        .take("power-loss n1; power-loss n2; power-loss n3; restart n1; restart n2; restart n3");
    director.lose_messages();
}

pub(super) fn the_leader_stays(director: &mut Director) -> Finding {
    let has_leader = director.run_until(THREE, LONG, |director| director.leader().is_some());
    require(
        has_leader,
        "election",
        format!("no node reported that it leads within {LONG:?}; do the votes arrive?"),
    )?;
    director.run_for(THREE, SECOND / 4);
    let before = elections(director);
    director.run_until(THREE, LONG, |director| elections(director).len() > before.len());
    let Some((node, term)) = elections(director).get(before.len()).copied() else { return Ok(()) };
    let (leader, old) = before[before.len() - 1];
    let sentence = format!(
        "{leader} led in term {old} and no message was lost, but {node} was elected in term {term}"
    );
    require(false, "stable-leader", sentence)
}

pub(super) fn a_minority_elects_nobody(director: &mut Director) -> Finding {
    require(!campaign(director, "n1"), "majority", "n1 leads, although no other node has heard it")
}

pub(super) fn two_candidates(director: &mut Director) -> Finding {
    time_out(director, "n1");
    time_out(director, "n3");
    director.run_until(Cast { talking: "n1 n2", timing_out: "" }, SECOND / 10, |it| {
        it.leader().is_some()
    });
    director.take("settle n2 n3");
    Ok(())
}

pub(super) fn a_vote_arrives_twice(director: &mut Director) -> Finding {
    time_out(director, "n1");
    director.take("deliver n1 n2; settle n2; duplicate n2 n1; deliver n2 n1; settle n1");
    require(director.leader().is_none(), "majority", "n1 leads five nodes with the votes of two")
}

pub(super) fn an_old_leader_returns(director: &mut Director) -> Finding {
    begin(director)?;
    elect(director, "n2 n3")?;
    director.lose_messages();
    director.run_for(THREE, SECOND / 2);
    director.take("call c1 n1 leader; settle n1 c1");
    let is_deposed = director.leader() == Some(NodeId::server(1)) || !director.has_reply("c1");
    require(
        is_deposed,
        "one-leader",
        "n1 has talked to the leader of a later term, and still answers `leader`",
    )
}

pub(super) fn all_nodes_execute(director: &mut Director) -> Finding {
    begin(director)?;
    done(director, "write x 1", THREE)?;
    expect(director, "read x", THREE, &number(1))?;
    director.run_for(THREE, SECOND);
    let idle = THREE.split(' ').find(|node| executed(director, node) == 0);
    require(
        idle.is_none(),
        "reports",
        format!("{} has reported no `executed`", idle.unwrap_or_default()),
    )
}

pub(super) fn a_stale_candidate_loses(director: &mut Director) -> Finding {
    begin(director)?;
    write_at(director, "n1 n2", "c1", 1);
    director.lose_messages();
    if campaign(director, "n3 n2") {
        write_at(director, "n3 n2", "c2", 2);
    }
    Ok(())
}

pub(super) fn conflicting_entries_are_replaced(director: &mut Director) -> Finding {
    begin(director)?;
    director.take("call c1 n1 write x 1; call c2 n1 write x 2; call c3 n1 write x 3; settle n1");
    director.lose_messages();
    elect(director, "n2 n3")?;
    write_at(director, "n2 n3", "c4", 4);
    write_at(director, "n2 n3", "c4", 5);
    director.lose_messages();
    // This leader assumes at first that n1 has all of its log.
    elect(director, "n3 n2")?;
    write_at(director, "n3 n1 n2", "c4", 6);
    Ok(())
}

/// The node sends what it has to send, even if it waits for its next heartbeat.
fn send_heartbeats(director: &mut Director, node: &str) {
    director.run_for(node, SECOND / 5);
}

/// A batch has one entry.
pub(super) fn a_heartbeat_matches_in_part(director: &mut Director) -> Finding {
    let [n1, n2, n3] = [1, 2, 3].map(NodeId::server);
    begin(director)?;
    // All nodes get the first write, and only n1 has the second one.
    director.take("call c1 n1 write x 1");
    send_heartbeats(director, "n1");
    director.deliver_all(n1, n2);
    director.deliver_all(n1, n3);
    director.take("call c2 n1 write x 2; settle n1");
    director.lose_messages();
    elect(director, "n2 n3")?;
    write_at(director, "n2 n3", "c3", 3);
    elect(director, "n3 n2")?;
    write_at(director, "n3 n2", "c4", 4);
    director.lose_messages();
    // Copies of a rejection take the leader back before the place where the logs differ.
    send_heartbeats(director, "n3");
    director.take("deliver n3 n1; settle n1");
    (0..8).for_each(|_| director.take("duplicate n1 n3"));
    send_heartbeats(director, "n3");
    director.take("deliver n3 n1; settle n1");
    Ok(())
}

/// With five nodes.
pub(super) fn an_acknowledgement_arrives_late(director: &mut Director) -> Finding {
    let [n1, n2] = [1, 2].map(NodeId::server);
    elect(director, FIVE)?;
    director.run_for(Cast { talking: FIVE, timing_out: "n1" }, SECOND / 4);
    (1..=4).for_each(|it| director.take(&format!("call c{it} n1 write x {it}")));
    send_heartbeats(director, "n1");
    director.deliver_all(n1, n2);
    director.take("drop n1 n3; drop n1 n4; drop n1 n5");
    // n1 loses those entries, leads again, and stores others at their positions.
    elect(director, "n3 n4 n5")?;
    write_at(director, "n3 n1 n4 n5", "c5", 5);
    elect(director, "n1 n4 n5")?;
    write_at(director, "n1 n4", "c6", 6);
    director.deliver_all(n2, n1);
    director.lose_messages();
    if campaign(director, "n3 n2 n5") {
        write_at(director, "n3 n2 n5", "c7", 7);
    }
    Ok(())
}

/// Figure 8 of the Raft paper, with three nodes. A batch has one entry.
pub(super) fn figure_8(director: &mut Director) -> Finding {
    begin(director)?;
    director.take("call c1 n1 write x 1; settle n1");
    director.lose_messages();
    elect(director, "n3 n2")?;
    director.take("call c2 n3 write x 2; settle n3");
    director.lose_messages();
    // n1 returns, and copies its old entry to n2. It must not commit it by counting.
    let before = executed(director, "n1");
    elect(director, "n1 n2")?;
    let cast = Cast { talking: "n1 n2", timing_out: "n1" };
    director.run_until(cast, SECOND, |director| executed(director, "n1") > before);
    director.lose_messages();
    // n3's log ends in a later term than that entry, so n3 can still win and replace it.
    if campaign(director, "n3 n2") {
        write_at(director, "n3 n2", "c3", 3);
    }
    Ok(())
}

pub(super) fn a_vote_survives(director: &mut Director) -> Finding {
    time_out(director, "n3");
    time_out(director, "n1");
    // A vote that leaves before its sync is lost in the crash.
    director.take("deliver n1 n2; deliver n2 n1");
    director.run_until(Cast { talking: "n1 n2", timing_out: "" }, SECOND / 10, |it| {
        it.leader().is_some()
    });
    director.take("power-loss n2; restart n2; settle n2 n3");
    Ok(())
}

pub(super) fn a_write_survives(director: &mut Director) -> Finding {
    begin(director)?;
    director.take("call c1 n1 write x 1; deliver n1 n2; sync n1; deliver n1 n2; deliver n2 n1");
    director.run_until("n1 n2 c1", SECOND, |director| director.has_reply("c1"));
    restart_all(director);
    director.ask("c2", "read x", "n2 n3").map(drop)
}

pub(super) fn the_journal_stays_small(director: &mut Director) -> Finding {
    let largest = |director: &Director| {
        (1..=3).map(|number| director.journal_bytes(NodeId::server(number))).max().unwrap_or(0)
    };
    let mut early = 0;
    for value in 1..=40 {
        write_many(director, THREE, value, 1)?;
        early = early.max(largest(director));
    }
    write_many(director, THREE, 41, 160)?;
    let late = largest(director);
    let sentence =
        format!("a journal had at most {early} bytes during 40 writes, and has {late} after 200");
    require(late <= 2 * early, "compaction", sentence)?;
    restart_all(director);
    expect(director, "read y", THREE, &number(200))
}

pub(super) fn a_follower_gets_a_snapshot(director: &mut Director) -> Finding {
    begin(director)?;
    done(director, "write x 1", "n1 n2")?;
    write_many(director, "n1 n2", 2, WRITES_PAST_A_SNAPSHOT)?;
    restart_all(director);
    // n3 is needed for the majority, and then it is the one with the newest log.
    done(director, "write z 1", "n1 n3")?;
    expect(director, "read x", "n3 n2", &number(1))?;
    director.take("power-loss n3; restart n3");
    expect(director, "read x", "n3 n1", &number(1))
}

pub(super) fn a_snapshot_arrives_late(director: &mut Director) -> Finding {
    begin(director)?;
    write_many(director, "n1 n2", 1, WRITES_PAST_A_SNAPSHOT)?;
    director.lose_messages();
    director.keep_copies(true);
    director.run_for(Cast { talking: THREE, timing_out: "n1" }, SECOND / 2);
    director.keep_copies(false);
    write_at(director, "n1 n3", "c2", 1);
    // n3 has acknowledged that write, and n2 lacks it.
    director.deliver_copies("n1 n3");
    director.lose_messages();
    expect(director, "read x", "n3 n2", &number(1))
}

/// c2 writes 1, and its reply is lost. c1 sees that value and overwrites it.
fn lose_a_reply(director: &mut Director, servers: &str) -> Finding {
    done(director, "write z 0", servers)?;
    director.take("call c2 n1 write x 1; retry c2 n2; retry c2 n3");
    director.run_for(servers, SECOND / 2);
    director.lose_messages();
    expect(director, "read x", servers, &number(1))?;
    done(director, "write x 2", servers)
}

/// c2 sends its write again.
fn repeat_the_write(director: &mut Director, servers: &str) -> Finding {
    director.await_reply("c2", servers)?;
    director.ask("c1", "read x", servers).map(drop)
}

pub(super) fn a_write_is_repeated(director: &mut Director) -> Finding {
    begin(director)?;
    lose_a_reply(director, THREE)?;
    repeat_the_write(director, "n2 n3")
}

pub(super) fn a_write_is_repeated_after_a_snapshot(director: &mut Director) -> Finding {
    lose_a_reply(director, THREE)?;
    write_many(director, THREE, 3, WRITES_PAST_A_SNAPSHOT)?;
    restart_all(director);
    repeat_the_write(director, THREE)
}

pub(super) fn a_deposed_leader_is_read(director: &mut Director) -> Finding {
    begin(director)?;
    done(director, "write x 1", THREE)?;
    done(director, "write x 2", "n2 n3")?;
    director.lose_messages();
    director.take("call c2 n1 read x; settle n1 c2");
    Ok(())
}

/// The reply may come while the shard is on its way.
fn move_x(director: &mut Director) -> Finding {
    done(director, "move x 2", SIX)?;
    director.run_for(SIX, 3 * SECOND);
    Ok(())
}

pub(super) fn a_shard_moves(director: &mut Director) -> Finding {
    done(director, "write x 1", THREE)?;
    move_x(director)?;
    expect(director, "read x", SECOND_GROUP, &number(1))?;
    done(director, "write x 2", SECOND_GROUP)?;
    director.take("call c2 n1 read x; retry c2 n2; retry c2 n3");
    director.run_for("n1 n2 n3 c2", 2 * SECOND);
    done(director, "write y 3", THREE)
}

pub(super) fn a_handover_is_lost(director: &mut Director) -> Finding {
    done(director, "write x 1", THREE)?;
    director.take("call c2 n1 move x 2; retry c2 n2; retry c2 n3");
    director.run_for(THREE, SECOND);
    restart_all(director);
    expect(director, "read x", SIX, &number(1))
}

pub(super) fn a_handover_arrives_late(director: &mut Director) -> Finding {
    done(director, "write x 1", THREE)?;
    director.run_for(SIX, 2 * SECOND);
    director.keep_copies(true);
    move_x(director)?;
    director.keep_copies(false);
    done(director, "write x 2", SECOND_GROUP)?;
    director.deliver_copies(SIX);
    director.run_for(SIX, Duration::from_millis(300));
    director.ask("c1", "read x", SIX).map(drop)
}

pub(super) fn a_write_is_repeated_after_a_move(director: &mut Director) -> Finding {
    lose_a_reply(director, THREE)?;
    move_x(director)?;
    repeat_the_write(director, SECOND_GROUP)
}
