//! Gossip: asks each other member for what this one lacks, again and again. The other member holds
//! a question back until it has changes, so changes travel at once and idle members are quiet.

use crate::host::{Host, Watched, until, within};
use crate::{HELD, reach};
use clocks::NodeId;
use crdt_available::{Input, Urgent};
use std::time::Duration;
use tasks::join::first_of;

/// How often there is housekeeping.
const TICK: Duration = Duration::from_millis(500);
/// How long a member may take for an answer, beside what it holds the question back.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);
/// Pause before a member is asked again that has not answered.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// The same for a question of a quorum call.
const REPEATED_AFTER: Duration = Duration::from_millis(30);

/// Runs until the keeper has ended. Begin it once the first database is declared.
pub async fn gossip(host: impl Host) {
    // After a panic, the tasks that followed them are gone.
    host.reach().forget_all();
    loop {
        let Watched { value: members, changed } = host.members();
        for member in members.into_iter().filter(|member| *member != host.member()) {
            if host.reach().add(member, host.now()) {
                host.spawn(Box::pin(follow(host.clone(), member)));
            }
        }
        if !host.send(Input::Tick).await {
            return;
        }
        within(&host, TICK, changed).await;
    }
}

/// Asks and probes a member until it is none any more.
async fn follow(host: impl Host, member: NodeId) {
    let has_left = until(|| host.members(), |members| !members.contains(&member));
    first_of(has_left, first_of(ask(&host, member), reach::watch(&host, member))).await;
    host.reach().forget(member);
}

async fn ask(host: &impl Host, member: NodeId) {
    let mut answer = None;
    loop {
        // The next question comes once what the last answer brought is synced.
        let question = host.request(|next| Input::Gossip { member, answer, next });
        let Some(question) = question.await else { return };
        let asked = host.ask(member, question.encode());
        answer = within(host, HELD + ANSWERED_WITHIN, asked).await.flatten();
        match answer {
            Some(_) => host.reach().heard(member, host.now()),
            None => host.sleep(AGAIN_AFTER).await,
        }
    }
}

/// Passes on a question of a quorum call, and its answer to the keeper.
pub async fn ask_at_once(host: impl Host, urgent: Urgent) {
    let Urgent { member, round, question, is_repeated } = urgent;
    if is_repeated {
        host.sleep(REPEATED_AFTER).await;
    }
    let asked = host.ask(member, question.encode());
    let answer = within(&host, ANSWERED_WITHIN, asked).await.flatten();
    // The keeper may have ended.
    host.send(Input::Told { member, round, answer }).await;
}
