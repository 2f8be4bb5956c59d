//! The two generals: over a link that may lose messages, two nodes cannot make sure that they act
//! together (Akkoyunlu, Ekanadham and Huber 1975; Gray 1978).
//!
//! Two runs of two-phase commit lose one message each. The participant gets the same messages in
//! both, but one transaction commits and the other aborts. So it cannot decide, and waits.

use std::path::Path;

use protocol::{NodeId, Report};
use runner::{Detail, Outcome, Step, Verdict};

use crate::failure::Failure;
use crate::protocols::{Loaded, Protocols};
use crate::results::Claim;

const COORDINATOR: NodeId = NodeId::server(1);
const PARTICIPANT: NodeId = NodeId::server(2);

/// Both have prepared, and the participant's vote is in flight.
const BEGINNING: &str = "protocol 2pc
    settle
    call c1 n1 txn append x 1 append y 2
    settle n1
    deliver n1 n2 Prepare
    sync n2";
const VOTE_IS_LOST: &str = "drop n2 n1 Yes";
const DECISION_IS_LOST: &str = "deliver n2 n1 Yes
    settle n1
    drop n1 n2 Commit";

/// One run, right after the loss and after healing.
struct Run {
    cut: Outcome,
    healed: Outcome,
}

pub(super) fn reproduce(protocols: &Protocols) -> Result<Vec<Claim>, Failure> {
    let (vote, decision) = (run(protocols, VOTE_IS_LOST)?, run(protocols, DECISION_IS_LOST)?);
    let states = |outcome| [COORDINATOR, PARTICIPANT].map(|node| state(outcome, node));
    let told = |vote, decision| {
        let ([a, b], [c, d]) = (states(vote), states(decision));
        format!("vote lost: n1 {a}, n2 {b}; decision lost: n1 {c}, n2 {d}")
    };
    let is_sound =
        |run: &Run| run.cut.skipped.is_empty() && matches!(run.healed.verdict, Verdict::Held(_));
    Ok(vec![
        Claim {
            expected: "n2 cannot tell a lost vote from a lost decision, so one side acts without \
                       the other (Gray 1978)"
                .into(),
            here: told(&vote.cut, &decision.cut),
            holds: states(&vote.cut) == ["prepared", "prepared"]
                && states(&decision.cut) == ["committed", "prepared"],
        },
        Claim {
            expected: "both agree only when a retry gets through".into(),
            here: told(&vote.healed, &decision.healed),
            holds: states(&vote.healed) == ["aborted", "aborted"]
                && states(&decision.healed) == ["committed", "committed"]
                && is_sound(&vote)
                && is_sound(&decision),
        },
    ])
}

fn run(protocols: &Protocols, loss: &str) -> Result<Run, Failure> {
    let text = format!("{BEGINNING}\n{loss}");
    let Loaded { subject, mut script } = protocols.parse(&text, Path::new("two-generals.run"))?;
    let cut = runner::replay(&subject, &script, Detail::Steps)?;
    script.lines.push(Step::Heal.into());
    Ok(Run { cut, healed: runner::replay(&subject, &script, Detail::Steps)? })
}

/// The last fact that the node has reported about the script's transaction.
fn state(outcome: &Outcome, node: NodeId) -> &'static str {
    let of_node = outcome.reports.iter().rev().filter(|reported| reported.node == node);
    let mut facts = of_node.filter_map(|reported| match &reported.report {
        Report::Fact { name, value } if value["transaction"] == "c1#1" => Some(*name),
        _ => None,
    });
    facts.next().unwrap_or("knows nothing")
}
