//! The applier's part for members without a copy of a group: it tells them the outcomes of their
//! requests. All voters do, so that the death of one loses none. Voters that wait for their copy
//! are told by the leader, which sends it.

use super::Applier;
use crate::LogEvent;
use crate::remote_answer::{RemoteAnswer, RemoteAnswers, RemoteOutcome};
use clocks::GroupId;
use store::{Answered, Kind, Outcome, StoreFailure};

impl Applier {
    pub(super) fn answer_remote(
        &mut self,
        group: GroupId,
        answers: &[Answered],
    ) -> Result<(), StoreFailure> {
        let us = self.node;
        let is_of_others = |answered: &Answered| answered.session.member != us;
        if self.of_all.contains(&group) || !answers.iter().any(is_of_others) {
            return Ok(());
        }
        let state = self.group(group);
        let voters = state.membership()?.voters;
        if !voters.contains(&us) {
            return Ok(());
        }
        let mut remote = RemoteAnswers::new();
        for answered in answers.iter().filter(|answered| is_of_others(answered)) {
            let member = answered.session.member;
            // A voter applies the entry itself. One that leaves may not come to it, and one that
            // gets a new copy may have given up the old one.
            if (!voters.contains(&member) || state.snapshots.contains_key(&member))
                && let Some(answer) = encode(state.machine.kind(), answered)
            {
                remote.entry(member).or_default().push(answer);
            }
        }
        if !remote.is_empty() {
            self.tell_log(LogEvent::Answered { group, answers: remote });
        }
        Ok(())
    }
}

fn encode(kind: &Kind, answered: &Answered) -> Option<RemoteAnswer> {
    let outcome = match &answered.outcome {
        Outcome::SessionOpened => RemoteOutcome::SessionOpened,
        Outcome::Refused(refusal) => RemoteOutcome::Refused(*refusal),
        Outcome::Done(answer) => RemoteOutcome::Done(kind.encode_answer(answer)?),
    };
    let (incarnation, sequence) = (answered.session.incarnation, answered.sequence);
    Some(RemoteAnswer { incarnation, sequence, index: answered.index, outcome })
}
