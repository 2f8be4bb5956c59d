//! Checks the evidence about topics, with the checker that judges simulated clusters, too
//! (`checkers::record_log`).

use std::collections::BTreeSet;

use checkers::record_log::{RecordLogs, Violation};

use crate::loads::partition_reader::Isolation;
use crate::loads::topic_load::Told;
use crate::verdicts::topic_evidence::TopicEvidence;
use crate::verdicts::verdict::{Verdict, shortened};

/// A promise about topics, in the order of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Promise {
    Kept,
    Once,
    Order,
    Transactions,
    Consumers,
}

const PROMISES: [(Promise, &str, &str); 5] = [
    (
        Promise::Kept,
        "records kept",
        "every record that was acknowledged or read is at its offset on every node",
    ),
    (Promise::Once, "records once", "no record of a producer is there twice"),
    (Promise::Order, "record order", "the records of each producer are in the order of sending"),
    (
        Promise::Transactions,
        "transactions whole",
        "the records of a transaction count all or not at all, as its producer was told",
    ),
    (
        Promise::Consumers,
        "consumers",
        "every consumer read every record once and in order, and none that it did not ask for",
    ),
];

/// The promise that a violation breaks.
fn broken_by(violation: &Violation) -> Promise {
    match violation {
        Violation::TwoRecords { .. } | Violation::Lost { .. } | Violation::Deleted { .. } => {
            Promise::Kept
        }
        Violation::Doubled { .. } => Promise::Once,
        Violation::Disordered { .. } => Promise::Order,
        Violation::Torn { .. } | Violation::Unended { .. } => Promise::Transactions,
        Violation::Repeated { .. }
        | Violation::Skipped { .. }
        | Violation::Uncommitted { .. }
        | Violation::Passed { .. }
        | Violation::Forgotten { .. } => Promise::Consumers,
    }
}

/// Runs all checkers. Without a member's partitions, they decide nothing.
pub(crate) fn judge(evidence: &TopicEvidence) -> Vec<Verdict> {
    let mut logs = RecordLogs::default();
    logs.hears_of_commits();
    let mut broken: Vec<(Promise, String)> = Vec::new();
    for (_, told) in &evidence.told {
        if let Err(violation) = tell(&mut logs, *told) {
            broken.push((broken_by(&violation), violation.to_string()));
        }
    }
    for (name, replicas) in &evidence.members {
        let violations = logs.violations(replicas);
        broken.extend(violations.iter().map(|one| (broken_by(one), format!("{name}: {one}"))));
    }
    let mut verdicts = Vec::new();
    for (promise, checker, sentence) in PROMISES {
        let of_this = broken.iter().filter(|(broken, _)| *broken == promise);
        let complaints = of_this.map(|(_, complaint)| complaint.clone()).collect();
        let checked = if evidence.members.is_empty() { 0 } else { checked(evidence, promise) };
        verdicts.push(Verdict::new(checker, sentence, checked, shortened(complaints)));
    }
    verdicts.push(Verdict::new(
        "topic agreement",
        "every node has the same records, and the same transactions are committed",
        evidence.members.len(),
        diverging_members(evidence),
    ));
    verdicts.push(Verdict::new(
        "topic clients",
        "producers and consumers could continue after every fault",
        evidence.told.len(),
        shortened(evidence.complaints.clone()),
    ));
    verdicts
}

fn tell(logs: &mut RecordLogs, told: Told) -> Result<(), Violation> {
    match told {
        Told::Acknowledged { place, offset, record } => {
            logs.acknowledged(place.number(), offset, record)
        }
        Told::Read { consumer, isolation, place, offset, record } => {
            if isolation == Isolation::Uncommitted {
                logs.reads_uncommitted(consumer);
            }
            logs.polled(consumer, place.number(), offset, record)
        }
        Told::Committing { producer, transaction } => {
            logs.committing(producer, transaction);
            Ok(())
        }
        Told::Ended { producer, transaction, is_commit } => {
            logs.ended(producer, transaction, is_commit);
            Ok(())
        }
        Told::Finished { consumer, isolation, place } => {
            if isolation == Isolation::Uncommitted {
                logs.reads_uncommitted(consumer);
            }
            logs.finished(consumer, place.number());
            Ok(())
        }
    }
}

/// Number of answers that the promise is about.
fn checked(evidence: &TopicEvidence, promise: Promise) -> usize {
    let is_about = |told: &Told| match promise {
        Promise::Kept | Promise::Once | Promise::Order => matches!(told, Told::Acknowledged { .. }),
        Promise::Transactions => matches!(told, Told::Ended { is_commit: true, .. }),
        Promise::Consumers => matches!(told, Told::Read { .. }),
    };
    evidence.told.iter().filter(|(_, told)| is_about(told)).count()
}

/// Compares all members with the first one.
fn diverging_members(evidence: &TopicEvidence) -> Vec<String> {
    let Some((first, expected)) = evidence.members.first() else { return Vec::new() };
    let mut complaints = Vec::new();
    for (name, replicas) in &evidence.members[1..] {
        let partitions: BTreeSet<_> = expected.keys().chain(replicas.keys()).collect();
        let differing = partitions.into_iter().filter(|at| expected.get(at) != replicas.get(at));
        complaints
            .extend(differing.map(|at| format!("{first} and {name} differ in partition {at}")));
    }
    shortened(complaints)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loads::topic_records::Place;
    use crate::verdicts::topic_evidence::Replicas;
    use crate::verdicts::verdict::Outcome;
    use checkers::record_log::{Fate, Record, Replica};

    fn record(number: u64) -> Record {
        Record { producer: 1, number, transaction: 0 }
    }

    fn within(transaction: u64, number: u64) -> Record {
        Record { producer: 2, number, transaction }
    }

    fn first_place() -> Place {
        Place::all().next().expect("there are partitions")
    }

    /// Two records and a transaction, acknowledged and read by two consumers, on two members.
    fn good() -> TopicEvidence {
        let place = first_place();
        let records = [record(1), record(2), within(1, 1)];
        let mut told = vec![Told::Committing { producer: 2, transaction: 1 }];
        for (offset, record) in (0..).zip(records) {
            told.push(Told::Acknowledged { place, offset, record });
            for (consumer, isolation) in [(1, Isolation::Committed), (2, Isolation::Uncommitted)] {
                told.push(Told::Read { consumer, isolation, place, offset, record });
            }
        }
        told.push(Told::Ended { producer: 2, transaction: 1, is_commit: true });
        for (consumer, isolation) in [(1, Isolation::Committed), (2, Isolation::Uncommitted)] {
            told.push(Told::Finished { consumer, isolation, place });
        }
        let records = (0..).zip(records.map(|record| (record, Fate::Committed))).collect();
        let replicas = Replicas::from([(place.number(), Replica { start: 0, records })]);
        TopicEvidence {
            told: (0..).zip(told).collect(),
            complaints: Vec::new(),
            members: ["n1", "n2"].map(|name| (name.to_owned(), replicas.clone())).to_vec(),
        }
    }

    /// The records of the second member.
    fn second(evidence: &mut TopicEvidence) -> &mut Replica {
        evidence.members[1].1.get_mut(&first_place().number()).expect("one partition")
    }

    /// The checkers that did not hold, and all complaints.
    fn failed(evidence: &TopicEvidence) -> (Vec<&'static str>, String) {
        let verdicts = judge(evidence);
        let failed = verdicts.iter().filter(|verdict| verdict.outcome != Outcome::Held);
        let names = failed.clone().map(|verdict| verdict.checker).collect();
        (
            names,
            failed.flat_map(|verdict| verdict.complaints.clone()).collect::<Vec<_>>().join("\n"),
        )
    }

    #[test]
    fn kept_promises_hold() {
        assert_eq!(failed(&good()), (Vec::new(), String::new()));
    }

    #[test]
    fn a_lost_record_and_a_doubled_one_are_found_on_the_member_that_has_them() {
        let mut evidence = good();
        second(&mut evidence).records.remove(&0);
        second(&mut evidence).records.insert(3, (record(2), Fate::Committed));
        let (failed, said) = failed(&evidence);
        assert_eq!(failed, ["records kept", "records once", "consumers", "topic agreement"]);
        assert!(said.contains("n2: record 1.1 is not at offset 0 of partition 0"), "{said}");
        assert!(said.contains("n2: record 1.2 is in partition 0 again, at offset 3"), "{said}");
    }

    #[test]
    fn records_out_of_order_are_found() {
        let mut evidence = good();
        for (_, replicas) in &mut evidence.members {
            let records = &mut replicas.get_mut(&first_place().number()).expect("one").records;
            records.insert(3, (record(4), Fate::Committed));
            records.insert(4, (record(3), Fate::Committed));
        }
        assert_eq!(failed(&evidence).0, ["record order", "consumers"]);
    }

    #[test]
    fn a_transaction_that_ended_otherwise_is_found() {
        let mut evidence = good();
        evidence.told.push((99, Told::Ended { producer: 2, transaction: 1, is_commit: false }));
        assert_eq!(failed(&evidence).0, ["transactions whole"]);
    }

    #[test]
    fn a_consumer_that_skips_a_record_is_found() {
        for (consumer, skipped) in [(1, 0), (1, 1), (1, 2), (2, 0), (2, 1), (2, 2)] {
            let mut evidence = good();
            let is_skipped = |told: &Told| match told {
                Told::Read { consumer: reader, offset, .. } => {
                    (*reader, *offset) == (consumer, skipped)
                }
                _ => false,
            };
            evidence.told.retain(|(_, told)| !is_skipped(told));
            assert_eq!(failed(&evidence).0, ["consumers"], "{consumer} skips {skipped}");
        }
    }

    #[test]
    fn a_consumer_that_reads_a_transaction_before_its_commit_is_found() {
        let mut evidence = good();
        let begun = evidence.told.remove(0);
        evidence.told.push(begun);
        assert_eq!(failed(&evidence).0, ["consumers"]);
    }

    #[test]
    fn without_any_commit_nothing_is_decided_about_transactions() {
        let mut evidence = good();
        evidence.told.retain(|(_, told)| !matches!(told, Told::Ended { .. }));
        assert_eq!(failed(&evidence).0, ["transactions whole"]);
    }

    #[test]
    fn without_evidence_nothing_is_decided() {
        let (failed, _) = failed(&TopicEvidence::default());
        assert_eq!(failed.len(), PROMISES.len() + 2);
    }
}
