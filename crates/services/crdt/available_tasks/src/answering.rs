//! Answers the questions of other members, from what the keeper has published.

use crate::host::{Host, until, within};
use crate::{reach, release};
use bytes::Bytes;
use crdt_leaderless::{Answer, Question};
use std::time::Duration;

/// How long a question is held back if there are no changes.
pub const HELD: Duration = Duration::from_millis(1000);

/// Answers a question of another member. Waits for a while if there are no changes for it. `None`
/// if the question or the engine cannot be read.
pub async fn answer(host: &impl Host, question: Bytes) -> Option<Answer> {
    let question = Question::decode(question).ok()?;
    if let Question::Probe { member } = question {
        return Some(reach::answer_probe(host, member).await);
    }
    // Before the copy is open, the engine may lack what was acknowledged before the last stop.
    if !is_published(host, |version| *version > 0).await {
        return Some(Answer::NotReady);
    }
    if let Question::Leave { leaves } = question {
        return Some(release::answer_leave(host, leaves).await);
    }
    if let Question::Changes { read, .. } = &question
        && read.log == host.log()
    {
        // If nothing happens, the answer tells at least that this member is there.
        is_published(host, |version| *version != read.version).await;
    }
    let answer =
        crdt_merging::answer_within(&host.engine(), host.log(), &question, host.answer_bytes());
    let answer = answer.ok()?;
    if answer == Answer::NotReady {
        host.sleep(HELD / 4).await;
    }
    Some(answer)
}

/// Whether the keeper publishes such a version soon.
async fn is_published(host: &impl Host, is_wanted: impl Fn(&u64) -> bool) -> bool {
    within(host, HELD, until(|| host.version(), is_wanted)).await.is_some()
}
