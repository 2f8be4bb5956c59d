//! The promises that only the course has: a cluster elects a leader, and words are counted right.

use std::collections::BTreeMap;

use protocol::{NodeId, Operation, Reply, Report, Value};

use super::{Call, Checker, Finding, Promise};

pub(super) const PROMISES: &[Promise] = &[
    Promise { name: "election", checker: || Box::<Election>::default() },
    Promise { name: "word-count", checker: || Box::new(WordCount) },
];

/// After healing, the leader of the highest epoch runs.
#[derive(Default)]
struct Election {
    epoch: u64,
    /// `None` before the first election, and after that leader's crash.
    leader: Option<NodeId>,
}

impl Checker for Election {
    fn report(&mut self, node: NodeId, report: &Report) -> Result<(), Finding> {
        if let Report::Leads { epoch } = *report
            && epoch >= self.epoch
        {
            (self.epoch, self.leader) = (epoch, Some(node));
        }
        Ok(())
    }

    fn crashed(&mut self, node: NodeId) {
        self.leader.take_if(|leader| *leader == node);
    }

    fn eventually(&self) -> Result<(), Finding> {
        let sentence = match self.epoch {
            0 => "no node has become the leader; do all candidates time out together?".to_owned(),
            epoch => format!(
                "the leader of epoch {epoch} was killed, and no other node has become the leader \
                 since; do all candidates time out together?"
            ),
        };
        self.leader.map(drop).ok_or(Finding::Broken { sentence, witnesses: Vec::new() })
    }
}

/// Each answer to `count` has every word of its documents once, with its number.
struct WordCount;

impl Checker for WordCount {
    fn judge(&self, history: &[Call]) -> Result<(), Finding> {
        for call in history {
            let (Operation::Other { arguments, .. }, Some(reply)) =
                (&call.request.operation, call.answer())
            else {
                continue;
            };
            let mut found = if let Reply::Values(all) = reply { all.clone() } else { Vec::new() };
            found.sort();
            let expected = counts(arguments);
            if found != expected {
                let (request, expected) = (&call.request, Reply::Values(expected));
                let sentence = format!("{request} gave {reply}, and not {expected}");
                return Err(Finding::Broken { sentence, witnesses: vec![request.id.client] });
            }
        }
        Ok(())
    }
}

fn counts(documents: &[Value]) -> Vec<Value> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for document in documents {
        let Value::Text(text) = document else { continue };
        text.split_whitespace().for_each(|word| *counts.entry(word).or_default() += 1);
    }
    counts.iter().map(|(word, count)| Value::Text(format!("{word} {count}"))).collect()
}

#[cfg(test)]
mod tests {
    use determinism::Instant;
    use protocol::{Request, RequestId};

    use super::*;
    use crate::promises::Judge;

    #[test]
    fn a_count_may_come_in_any_order_but_must_be_exact() {
        let holds = |lines: &[&str]| {
            let (mut judge, client) = (Judge::new(&["word-count"]).unwrap(), NodeId::client(1));
            let (id, operation) =
                (RequestId { client, number: 1 }, r#"count "b a" b"#.parse().unwrap());
            judge.call(Instant(0), Request { id, operation });
            judge.outcome(
                Instant(0),
                id,
                Reply::Values(lines.iter().map(|it| (*it).into()).collect()),
            );
            judge.verdict().violation().is_none()
        };
        assert!(holds(&["b 2", "a 1"]));
        assert!(!holds(&["a 1", "b 3"]) && !holds(&["b 2"]) && !holds(&["a 1", "a 1", "b 2"]));
    }

    #[test]
    fn an_older_leader_does_not_stand_in_for_a_crashed_one() {
        let mut judge = Judge::new(&["election"]).unwrap();
        judge.report(NodeId::server(2), &Report::Leads { epoch: 2 });
        assert_eq!(judge.awaited(), None);
        judge.crashed(NodeId::server(2));
        judge.report(NodeId::server(1), &Report::Leads { epoch: 1 });
        assert!(judge.awaited().is_some());
    }
}
