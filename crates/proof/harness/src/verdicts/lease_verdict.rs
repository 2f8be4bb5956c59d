//! Checks the leases of a run: none ends before the time that its holder was promised, none lives
//! much longer, none comes back, and the keys of each are deleted at one revision.
//!
//! `checkers::lease` has the rules. This module brings the records of holders and watchers into the
//! order of time. Watchers learn of an end late, and a read shows the state after its request was
//! sent. Neither can therefore make a correct end look too early or too late. Not here: the holders
//! (`lease_holders`).

use std::collections::{BTreeMap, BTreeSet};

use checkers::lease::{LeaseId, Leases, Promise, Violation};

use crate::chaos::journal::milliseconds;
use crate::loads::cluster_observer::{Sighting, View};
use crate::loads::lease_holders::{Deletion, LeaseEvent};
use crate::verdicts::evidence::Evidence;
use crate::verdicts::verdict::{Verdict, shortened};

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MILLISECOND;

/// Quorate's promise (docs/reference/guarantees.md), with three more seconds for a busy machine.
pub(crate) const OURS: Promise = Promise {
    drift_ppm: 500,
    // The slack, without the drift of clocks and a rounded millisecond.
    margin: 998 * MILLISECOND,
    late: 5 * SECOND,
    late_per_leader: 2 * SECOND,
    silence: 300 * MILLISECOND,
};

/// The promise of any server with this protocol. Time counts from the request, and a new leader may
/// restart the time of every lease, as etcd does.
pub(crate) const ANY: Promise = Promise { margin: 0, late_per_leader: 10 * SECOND, ..OURS };

/// How long after its request an unanswered renewal may still take effect. A node tries it for
/// seven seconds, and a link may delay it for as long as a fault lasts.
const UNANSWERED: u64 = 15 * SECOND;

/// Most changes of leader that are assumed between two observations.
const TERMS_MAX: u64 = 100;

/// More than any server grants for a request of a few seconds.
const TTL_MAX_S: u64 = 24 * 3600;

enum Moment<'a> {
    /// A write was acknowledged, so there is a leader.
    Decided,
    /// The leader changed.
    LeaderChanged,
    Held(&'a LeaseEvent),
    Deleted(&'a Deletion),
}

/// Checks the leases against `promise`.
pub(crate) fn judge(evidence: &Evidence, sightings: &[Sighting], promise: Promise) -> Verdict {
    let mut judge = Judge { leases: Leases::new(promise), lives: BTreeMap::new() };
    let mut complained = BTreeSet::new();
    let mut complaints = evidence.leases.complaints.clone();
    for (now, moment) in moments(evidence, sightings) {
        let Err(violation) = judge.take(&moment, now) else { continue };
        let lease = lease_of(&violation);
        if complained.insert(lease) {
            complaints.push(describe(&violation));
        }
    }
    let ends = usize::try_from(judge.leases.ends_seen()).expect("they are in memory");
    Verdict::new(
        "leases",
        "no lease ends before its time as told while it is kept alive, or lives on unbounded; its \
         keys go together and stay gone",
        ends,
        shortened(complaints),
    )
}

fn moments<'a>(evidence: &'a Evidence, sightings: &[Sighting]) -> Vec<(u64, Moment<'a>)> {
    let mut moments: Vec<(u64, Moment<'a>)> = Vec::new();
    let writes = evidence.operations.iter().filter(|op| op.acknowledged_write().is_some());
    moments.extend(writes.filter_map(|op| Some((op.returned()?, Moment::Decided))));
    let deletions = evidence.leases.deletions.iter();
    moments.extend(deletions.map(|deletion| (deletion.at, Moment::Deleted(deletion))));
    let events = evidence.leases.events.iter();
    moments.extend(events.map(|event| (time_of(event), Moment::Held(event))));
    let mut newest = None;
    for sighting in sightings {
        let View::Following { term, .. } = sighting.view else { continue };
        let changes = term.saturating_sub(*newest.get_or_insert(term)).min(TERMS_MAX);
        moments.extend((0..changes).map(|_| (sighting.at, Moment::LeaderChanged)));
        newest = newest.max(Some(term));
    }
    moments.sort_by_key(|(at, _)| *at);
    moments
}

/// The time at which the event is known or takes effect.
fn time_of(event: &LeaseEvent) -> u64 {
    match event {
        LeaseEvent::Promised { told, .. } | LeaseEvent::Gone { told, .. } => *told,
        LeaseEvent::Unanswered { asked, .. }
        | LeaseEvent::Attached { asked, .. }
        | LeaseEvent::Revoking { asked, .. }
        | LeaseEvent::Seen { asked, .. } => *asked,
    }
}

/// The last granted time to live, and until when a pending renewal may restart it.
#[derive(Clone, Copy, Default)]
struct Lives {
    ttl: u64,
    renewed_until: u64,
}

struct Judge {
    leases: Leases,
    lives: BTreeMap<LeaseId, Lives>,
}

impl Judge {
    fn take(&mut self, moment: &Moment<'_>, now: u64) -> Result<(), Violation> {
        match moment {
            Moment::Decided => self.leases.decided(now),
            Moment::LeaderChanged => self.leases.leader_changed(),
            Moment::Held(event) => return self.held(event),
            Moment::Deleted(Deletion { revision, keys, .. }) => {
                self.leases.decided(now);
                let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
                return self.leases.deleted(&keys, *revision, now);
            }
        }
        Ok(())
    }

    fn held(&mut self, event: &LeaseEvent) -> Result<(), Violation> {
        match *event {
            LeaseEvent::Promised { lease, ttl_s, asked, told } => {
                let ttl = ttl_s.min(TTL_MAX_S) * SECOND;
                self.lives.entry(lease).or_default().ttl = ttl;
                self.lives_on(lease, told);
                self.leases.promised(lease, ttl, asked, told)
            }
            LeaseEvent::Unanswered { lease, asked } => {
                self.lives.entry(lease).or_default().renewed_until = asked + UNANSWERED;
                self.lives_on(lease, asked);
                Ok(())
            }
            LeaseEvent::Attached { lease, ref key, .. } => {
                self.leases.attached(key, Some(lease));
                Ok(())
            }
            LeaseEvent::Revoking { lease, asked } => {
                self.leases.revoking(lease, asked);
                Ok(())
            }
            LeaseEvent::Seen { lease, asked } => {
                self.leases.seen(lease, asked)?;
                self.leases.overdue(lease, asked)
            }
            LeaseEvent::Gone { lease, told } => self.leases.lost(lease, told),
        }
    }

    fn lives_on(&mut self, lease: LeaseId, now: u64) {
        let Lives { ttl, renewed_until } = self.lives[&lease];
        self.leases.lives_on(lease, renewed_until.max(now) - now + ttl, now);
    }
}

fn lease_of(violation: &Violation) -> LeaseId {
    match violation {
        Violation::Early { lease, .. }
        | Violation::Late { lease, .. }
        | Violation::Revived { lease, .. }
        | Violation::Apart { lease, .. } => *lease,
    }
}

/// Describes a violation for readers of the report. Ids are printed as by etcdctl.
fn describe(violation: &Violation) -> String {
    let ms = |time: &u64| format!("{} ms", milliseconds(*time));
    match violation {
        Violation::Early { lease, promised, now } => format!(
            "lease {lease:x} was gone at {}, although its holder could count on it until {}",
            ms(now),
            ms(promised)
        ),
        Violation::Late { lease, due, now } => {
            format!("lease {lease:x} was still there at {}; it was to end by {}", ms(now), ms(due))
        }
        Violation::Revived { lease, ended, asked } => format!(
            "lease {lease:x} was gone at {}, and there again when asked for at {}",
            ms(ended),
            ms(asked)
        ),
        Violation::Apart { lease, revision, left } => format!(
            "at revision {revision} keys went with lease {lease:x}, but {} stayed",
            String::from_utf8_lossy(left)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loads::lease_holders::LeaseEvidence;
    use crate::verdicts::verdict::Outcome;
    use checkers::history::{Input, Operation, Outcome as Fate, Output};

    const MS: u64 = MILLISECOND;

    /// Lease 7 of two seconds is granted at 0.1 s, holds two keys, is kept alive at 1 s and ends at
    /// 4 s; a write every tenth of a second, of which the first is numbered 0.
    fn good() -> Evidence {
        let (lease, ttl_s) = (7, 2);
        let promised =
            |asked, told| LeaseEvent::Promised { lease, ttl_s, asked: asked * MS, told: told * MS };
        let key = |name: &str| format!("l/0/0/{name}").into_bytes();
        let attached = |name| LeaseEvent::Attached { lease, key: key(name), asked: 110 * MS };
        let keys = vec![key("a"), key("b")];
        let leases = LeaseEvidence {
            events: vec![promised(90, 100), attached("a"), attached("b"), promised(1_000, 1_010)],
            deletions: vec![Deletion { at: 4_000 * MS, revision: 9, keys }],
            complaints: Vec::new(),
        };
        let operations = (0..200).map(|n| write(n * 100 * MS)).collect();
        Evidence { operations, leases, ..Evidence::default() }
    }

    fn write(at: u64) -> Operation {
        Operation {
            client: 0,
            key: b"k".to_vec(),
            input: Input::Put { value: b"v".to_vec() },
            call: at,
            outcome: Fate::Ok { at, revision: Some(1), output: Output::Put },
        }
    }

    fn seen(evidence: &mut Evidence, at_ms: u64) {
        evidence.leases.events.push(LeaseEvent::Seen { lease: 7, asked: at_ms * MS });
    }

    fn led(term: u64, at_ms: u64) -> Sighting {
        Sighting { at: at_ms * MS, member: 0, view: View::Following { leader: 1, term, own: 1 } }
    }

    fn says(evidence: &Evidence, sightings: &[Sighting]) -> Result<usize, String> {
        let verdict = judge(evidence, sightings, OURS);
        match verdict.outcome {
            Outcome::Held => Ok(verdict.checked),
            Outcome::Broken | Outcome::Undecided => Err(verdict.complaints.join("; ")),
        }
    }

    fn complaint(evidence: &Evidence) -> String {
        says(evidence, &[]).expect_err("the history is bad")
    }

    #[test]
    fn a_lease_that_ends_in_its_time_is_fine() {
        let mut evidence = good();
        seen(&mut evidence, 3_900);
        assert_eq!(says(&evidence, &[]), Ok(1));
    }

    #[test]
    fn an_end_before_the_time_that_was_told_is_found() {
        let mut by_watcher = good();
        by_watcher.leases.deletions[0].at = 3_000 * MS;
        let said = complaint(&by_watcher);
        assert!(said.contains("lease 7 was gone at 3000 ms") && said.contains("3009 ms"), "{said}");
        let mut by_holder = good();
        by_holder.leases.events.push(LeaseEvent::Gone { lease: 7, told: 2_500 * MS });
        assert!(complaint(&by_holder).contains("gone at 2500 ms"));
        by_holder.leases.events.push(LeaseEvent::Revoking { lease: 7, asked: 2_400 * MS });
        assert_eq!(says(&by_holder, &[]), Ok(1), "its holder wanted that");
    }

    #[test]
    fn time_counts_from_the_request_if_only_that_is_promised() {
        let mut evidence = good();
        evidence.leases.deletions[0].at = 3_005 * MS;
        assert_eq!(judge(&evidence, &[], ANY).outcome, Outcome::Held);
        assert_eq!(judge(&evidence, &[], OURS).outcome, Outcome::Broken);
    }

    #[test]
    fn a_lease_that_lives_on_unbounded_is_found() {
        let mut evidence = good();
        evidence.leases.deletions[0].at = 10_000 * MS;
        seen(&mut evidence, 8_000);
        assert_eq!(says(&evidence, &[]), Ok(1));
        seen(&mut evidence, 8_100);
        assert!(
            complaint(&evidence).contains("still there at 8100 ms"),
            "{}",
            complaint(&evidence)
        );
        assert_eq!(says(&evidence, &[led(1, 0), led(2, 5_000)]), Ok(1), "another leader took over");
        evidence.operations.retain(|write| !(2_000 * MS..4_000 * MS).contains(&write.call));
        assert_eq!(says(&evidence, &[]), Ok(1), "there was no leader for two seconds");
    }

    #[test]
    fn a_renewal_without_an_answer_may_count_later() {
        let mut evidence = good();
        evidence.leases.deletions[0].at = 19_000 * MS;
        evidence.leases.events.push(LeaseEvent::Unanswered { lease: 7, asked: 500 * MS });
        seen(&mut evidence, 18_000);
        assert_eq!(says(&evidence, &[]), Ok(1), "it may have been decided at 15.5 s");
    }

    #[test]
    fn a_lease_that_comes_back_is_found() {
        let mut seen_again = good();
        seen(&mut seen_again, 4_100);
        assert!(complaint(&seen_again).contains("there again"));
        let mut renewed = good();
        let (asked, told) = (4_100 * MS, 4_110 * MS);
        renewed.leases.events.push(LeaseEvent::Promised { lease: 7, ttl_s: 2, asked, told });
        assert!(complaint(&renewed).contains("there again when asked for at 4100 ms"));
    }

    #[test]
    fn keys_of_a_lease_that_do_not_go_together_are_found() {
        let mut evidence = good();
        evidence.leases.deletions[0].keys.pop();
        assert!(complaint(&evidence).contains("but l/0/0/b stayed"));
    }

    #[test]
    fn a_lease_without_evidence_of_its_end_is_undecided() {
        assert_eq!(judge(&Evidence::default(), &[], OURS).outcome, Outcome::Undecided);
        let mut unknown = good();
        unknown.leases.complaints.push("the end of lease 7 could not be learnt at n1".to_owned());
        assert!(complaint(&unknown).contains("could not be learnt"));
    }
}
