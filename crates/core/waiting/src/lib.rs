//! Which threads may wait for another member.
//!
//! A thread that serves other clients must not block for a round trip. Its owner says so with
//! [`without_waiting`], and code that is about to block asks [`may_wait`]. Invariant: the rule
//! holds only during that call. Not here: running refused work on another thread (`sql_tasks`).
#![forbid(unsafe_code)]

use std::cell::Cell;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    MayWait,
    MustNotWait,
    /// The same, after a read that would have.
    HasRefused,
}

/// Is called before a thread waits for a member for the first time.
pub type WaitNotice = Box<dyn FnOnce()>;

thread_local! {
    static RULE: Cell<Rule> = const { Cell::new(Rule::MayWait) };
    static NOTICE: Cell<Option<WaitNotice>> = const { Cell::new(None) };
}

/// Restores the thread's rule, also after a panic.
struct Restore(Rule);

impl Drop for Restore {
    fn drop(&mut self) {
        RULE.set(self.0);
    }
}

/// Runs work whose views must not wait for another member. Also returns whether one would have.
pub fn without_waiting<T>(work: impl FnOnce() -> T) -> (T, bool) {
    let _restore = Restore(RULE.replace(Rule::MustNotWait));
    (work(), RULE.get() == Rule::HasRefused)
}

/// Runs work, and calls `notice` before a view waits for another member. It is dropped at the end.
pub fn noticing_waits<T>(notice: WaitNotice, work: impl FnOnce() -> T) -> T {
    struct Forget;
    impl Drop for Forget {
        fn drop(&mut self) {
            NOTICE.set(None);
        }
    }
    NOTICE.set(Some(notice));
    let _forget = Forget;
    work()
}

/// Must come before a view reads at another member.
pub fn may_wait() -> bool {
    if RULE.get() != Rule::MayWait {
        RULE.set(Rule::HasRefused);
        return false;
    }
    if let Some(notice) = NOTICE.take() {
        notice();
    }
    true
}
