//! Shrinking: removes steps from a run for as long as it breaks the same promise.
//!
//! It is delta debugging (Zeller and Hildebrandt 2002) over single steps. A candidate is replayed,
//! and what then really happened becomes the new run; so the steps that a removal made impossible
//! go with it. No step is ever added, and so no fault. A stall keeps its closing `heal`.

use std::collections::BTreeSet;

use protocol::NodeId;

use crate::limits::SHRINK_STEPS_MAX;
use crate::promises::PROGRESS;
use crate::{Bug, Crash, Detail, Impossible, Line, Outcome, Plan, Script, Selector, Step};
use crate::{Subject, Travel, World};

/// Up to this length, pairs of steps are removed too.
const PAIRS_LENGTH_MAX: usize = 80;

/// Up to this length, a removal is tried with each later delivery pointed at an older message.
const REPOINT_LENGTH_MAX: usize = 60;

/// A shorter script that breaks the same promise. A run that broke none stays as it is.
#[must_use]
pub fn shrink(subject: &Subject, outcome: &Outcome) -> Script {
    shrink_while(subject, outcome, &|| true)
}

/// The same, but it returns the shortest script so far once `has_time` is false.
#[must_use]
pub fn shrink_while(subject: &Subject, outcome: &Outcome, has_time: &dyn Fn() -> bool) -> Script {
    let script = outcome.script();
    let Some(violation) = outcome.verdict.violation() else { return script };
    let keeps_case = shows_its_case(subject, &script);
    let (plan, promise, best) = (script.plan, violation.promise, script.lines);
    let mut shrinker = Shrinker { subject, plan, promise, keeps_case, best, spent: 0, has_time };
    if promise != PROGRESS {
        // A safety bug that showed while healing needs only a few steps of that phase.
        shrinker.best = shrinker.replay(&outcome.steps).unwrap_or(shrinker.best.clone());
    }
    loop {
        let before = shrinker.best.clone();
        shrinker.simplify();
        shrinker.remove_chunks();
        if shrinker.best == before {
            shrinker.remove_pairs();
            shrinker.repoint();
        }
        if shrinker.best == before {
            return Script { plan: shrinker.plan, lines: shrinker.best };
        }
    }
}

/// Whether a broken run owes that to its case. A case may name a promise that its protocol does not
/// make, such as the accuracy of a failure detector; harsh schedules break it without any switch.
#[must_use]
pub fn shows_its_case(subject: &Subject, script: &Script) -> bool {
    let plan = &script.plan;
    let Some(case) = plan.case.filter(|case| !plan.about.promises.contains(&case.breaks)) else {
        return true;
    };
    let without = Script { plan: Plan { bug: Bug::Off, ..plan.clone() }, ..script.clone() };
    crate::replay(subject, &without, Detail::Verdict)
        .is_ok_and(|it| !it.verdict.breaks(case.breaks))
}

struct Shrinker<'a> {
    subject: &'a Subject,
    plan: Plan,
    promise: &'static str,
    /// Whether the run [shows its case](shows_its_case), and so must each shorter one.
    keeps_case: bool,
    best: Vec<Line>,
    /// The steps replayed so far.
    spent: usize,
    has_time: &'a dyn Fn() -> bool,
}

impl Shrinker<'_> {
    /// What happens under these lines, if it breaks the promise.
    fn replay(&mut self, lines: &[Line]) -> Option<Vec<Line>> {
        if !(self.has_time)() {
            self.spent = SHRINK_STEPS_MAX;
        }
        if self.spent >= SHRINK_STEPS_MAX {
            return None;
        }
        let mut world = World::new(self.subject, &self.plan, Detail::Steps).ok()?;
        for line in lines {
            match (world.take_line(line), &line.step) {
                (Err(Impossible::Ended), _) => break,
                // A newer message of this kind is gone, so the one that was meant is the oldest.
                (Err(Impossible::NoMessage), Step::Deliver(selector)) if selector.older > 0 => {
                    if let Some(older) = world.network.matches(selector).count().checked_sub(1) {
                        let _ = world.take(&Step::Deliver(Selector { older, ..selector.clone() }));
                    }
                }
                _ => {}
            }
        }
        self.spent += world.taken() + lines.len() / 4 + 10;
        let outcome = world.finish();
        let script = outcome.verdict.breaks(self.promise).then(|| outcome.script())?;
        (!self.keeps_case || shows_its_case(self.subject, &script)).then_some(script.lines)
    }

    /// Keeps a candidate if it breaks the promise in no more steps than the best run.
    fn attempt(&mut self, lines: &[Line]) -> bool {
        if lines == self.best {
            return false;
        }
        let happened = self.replay(lines);
        let better = happened.filter(|it| it.len() <= self.best.len() && *it != self.best);
        better.map(|lines| self.best = lines).is_some()
    }

    fn attempt_without(&mut self, is_removed: impl Fn(usize, &Step) -> bool) -> bool {
        let kept = self.best.iter().enumerate().filter(|(index, it)| !is_removed(*index, &it.step));
        let lines: Vec<Line> = kept.map(|(_, line)| line.clone()).collect();
        self.attempt(&lines)
    }

    /// Tries changes to many steps at once, and plainer forms of single steps.
    fn simplify(&mut self) {
        self.attempt_without(|_, step| matches!(step, Step::Batch(_) | Step::EndBatch(_)));
        self.attempt_without(|_, step| {
            matches!(step, Step::Partition(_) | Step::Reconnect | Step::Pause(_) | Step::Resume(_))
        });
        let untimed: Vec<Line> = self.best.iter().map(|line| line.step.clone().into()).collect();
        self.attempt(&untimed);
        let nodes: BTreeSet<NodeId> = self.best.iter().flat_map(|it| it.step.nodes()).collect();
        for node in nodes.into_iter().rev() {
            self.attempt_without(|_, step| step.nodes().contains(&node));
        }
        for index in 0..self.best.len().min(4 * PAIRS_LENGTH_MAX) {
            if let Some(step) = self.best.get(index).and_then(|line| plainer(&line.step)) {
                let mut lines = self.best.clone();
                lines[index].step = step;
                self.attempt(&lines);
            }
        }
    }

    /// From the end, because a later step is less likely to have others depend on it.
    fn remove_chunks(&mut self) {
        let mut size = self.best.len().div_ceil(2);
        while size > 0 && self.spent < SHRINK_STEPS_MAX {
            let mut end = self.best.len();
            while end > 0 && self.spent < SHRINK_STEPS_MAX {
                let start = end.saturating_sub(size);
                self.attempt_without(|index, _| (start..end).contains(&index));
                end = start.min(self.best.len());
            }
            size = if size > 8 { size / 2 } else { size - 1 };
        }
    }

    /// Some steps can only go together, such as a crash and its restart.
    fn remove_pairs(&mut self) {
        for second in (1..self.best.len()).rev().filter(|it| *it < PAIRS_LENGTH_MAX) {
            for first in 0..second {
                let in_reach = self.best.len() <= PAIRS_LENGTH_MAX && second < self.best.len();
                if in_reach {
                    self.attempt_without(|index, _| index == first || index == second);
                }
            }
        }
    }

    /// A delivery may pass over a message that only a needless step has sent.
    fn repoint(&mut self) {
        for later in (1..self.best.len()).rev() {
            for removed in 0..later {
                let mut lines = self.best.clone();
                match lines.get_mut(later).map(|line| &mut line.step) {
                    Some(Step::Deliver(it))
                        if it.older > 0 && self.best.len() <= REPOINT_LENGTH_MAX =>
                    {
                        it.older -= 1;
                    }
                    _ => break,
                }
                lines.remove(removed);
                self.attempt(&lines);
            }
        }
    }
}

/// A step that does less, or is easier to read.
fn plainer(step: &Step) -> Option<Step> {
    let mut step = step.clone();
    match &mut step {
        Step::Call { travel, .. } | Step::Retry { travel, .. } if *travel == Travel::InFlight => {
            *travel = Travel::AtOnce;
        }
        Step::Duplicate(selector) => return Some(Step::Deliver(selector.clone())),
        Step::Crash(_, Crash::PowerLoss { keep: keep @ 1.. }) => *keep = 0,
        _ => return None,
    }
    Some(step)
}
