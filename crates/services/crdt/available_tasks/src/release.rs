//! Release: before a member is removed, it hands over the writes that only it has.

use crate::host::{Clock, Host, within};
use clocks::NodeId;
use crdt_available::Input;
use crdt_leaderless::{Answer, Question};
use std::time::Duration;

/// How long a member waits before it says that it has not handed over everything yet.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(2);
/// How long its answer may take beyond that.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);
/// How long a member that is to be removed is asked.
const ASKED_FOR: Duration = Duration::from_secs(3);
/// Pause before it is asked again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What a member has done that is to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Others have all of its changes.
    HandedOver,
    /// No member reaches it, so it can hand nothing over.
    Down,
    /// It still has changes that no other member has.
    Unfinished,
}

/// Call it before a member is removed: it takes no more changes, and others get what only it has.
pub async fn release_member(host: &impl Host, member: NodeId) -> Release {
    if !host.members().value.contains(&member) {
        return Release::HandedOver;
    }
    release(host, || tell_leaving(host, member, true), || host.reach().is_down(member)).await
}

/// Call it if the member was not removed after all.
pub async fn keep_member(host: &impl Host, member: NodeId) {
    tell_leaving(host, member, false).await;
}

pub(crate) async fn answer_leave(host: &impl Host, leaves: bool) -> Answer {
    let handed_over = host.request(|done| Input::Leave { leaves, done });
    match within(host, HANDED_OVER_WITHIN, handed_over).await.flatten() {
        Some(_) => Answer::Yes,
        None => Answer::No,
    }
}

/// `None` if the member does not answer.
async fn tell_leaving(host: &impl Host, member: NodeId, leaves: bool) -> Option<Answer> {
    if member == host.member() {
        return Some(answer_leave(host, leaves).await);
    }
    let asked = host.ask(member, Question::Leave { leaves }.encode());
    let answer = within(host, HANDED_OVER_WITHIN + ANSWERED_WITHIN, asked).await.flatten();
    answer.and_then(|answer| Answer::decode(answer).ok())
}

/// Asks a member to leave until it has handed over everything, is down, or takes too long.
async fn release<Asked: Future<Output = Option<Answer>>>(
    clock: &impl Clock,
    ask: impl Fn() -> Asked,
    is_down: impl Fn() -> bool,
) -> Release {
    let begun = clock.now();
    loop {
        if is_down() {
            return Release::Down;
        }
        if ask().await == Some(Answer::Yes) {
            return Release::HandedOver;
        }
        // A member that has just failed is not known to be down yet.
        if clock.now().since(begun) >= ASKED_FOR && !is_down() {
            return Release::Unfinished;
        }
        clock.sleep(AGAIN_AFTER).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::Monotonic;
    use std::cell::Cell;
    use std::future::ready;
    use std::pin::pin;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::task::{Context, Poll, Waker};
    use tasks::Pending;

    /// Each sleep ends at once, and moves the time.
    #[derive(Default)]
    struct JumpingClock(AtomicU64);

    impl Clock for JumpingClock {
        fn now(&self) -> Monotonic {
            Monotonic(self.0.load(Ordering::Relaxed))
        }

        fn sleep(&self, length: Duration) -> Pending<()> {
            self.0.store(self.now().after(length).0, Ordering::Relaxed);
            Box::pin(ready(()))
        }
    }

    fn released(ask: impl Fn() -> Option<Answer>, is_down: impl Fn() -> bool) -> Poll<Release> {
        let clock = JumpingClock::default();
        let release = pin!(release(&clock, || ready(ask()), is_down));
        release.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn a_member_that_answers_is_removed_only_after_it_has_handed_over_everything() {
        let asked = Cell::new(0);
        let third = || {
            asked.set(asked.get() + 1);
            Some(if asked.get() < 3 { Answer::No } else { Answer::Yes })
        };
        assert_eq!(released(third, || false), Poll::Ready(Release::HandedOver));
        assert_eq!(asked.get(), 3);
        for answer in [Some(Answer::No), None] {
            assert_eq!(released(|| answer.clone(), || false), Poll::Ready(Release::Unfinished));
        }
        let is_noticed = Cell::new(false);
        let fails = || {
            is_noticed.set(true);
            None
        };
        assert_eq!(released(fails, || is_noticed.get()), Poll::Ready(Release::Down));
    }
}
