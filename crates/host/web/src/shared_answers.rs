//! Shared Answers: all viewers of a question get the same answer for a while, so twenty tabs make
//! the cluster work as much as one.
//!
//! Invariant: at most one answer to a question is being made. It is made to its end even if its
//! first viewer leaves. Answers are kept unfiltered; `visibility` filters them for each viewer.
//!
//! Only questions with parameters compete for places. The others are as few as the services
//! declare, so one viewer's searches cannot take the page Cluster from the rest.

use crate::limits::{FAILURE_SHARED, SHARED_ANSWERS_MAX};
use node::{Answers, Question, ReportError};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

type Outcome = Result<Arc<Answers>, ReportError>;

/// An outcome with the end of its use; `None` while it is being made.
type Slot = watch::Receiver<Option<(Outcome, Instant)>>;

#[derive(Default)]
pub(crate) struct SharedAnswers {
    slots: Mutex<BTreeMap<Question, Slot>>,
}

impl SharedAnswers {
    /// The answer that is fresh or being made, or else that of `asking`.
    pub(crate) async fn get(
        &self,
        question: Question,
        shared_for: Duration,
        asking: impl Future<Output = Result<Answers, ReportError>> + Send + 'static,
    ) -> Outcome {
        let mut slot = self.slot(question, || begin(shared_for, asking))?;
        let made = slot.wait_for(Option::is_some).await.ok().and_then(|made| made.clone());
        let lost = || Err(ReportError::Unavailable("the report was broken off".to_owned()));
        made.map_or_else(lost, |(outcome, _)| outcome)
    }

    fn slot(&self, question: Question, begin: impl FnOnce() -> Slot) -> Result<Slot, ReportError> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        slots.retain(|_, slot| match expiry(slot) {
            Some(expiry) => now < expiry,
            None => slot.has_changed().is_ok(),
        });
        if let Some(slot) = slots.get(&question) {
            return Ok(slot.clone());
        }
        let placed = slots.iter().filter(|(question, _)| !question.parameters.is_empty());
        if !question.parameters.is_empty() && placed.clone().count() >= SHARED_ANSWERS_MAX {
            let made = placed.filter_map(|(question, slot)| Some((expiry(slot)?, question)));
            let first = made.min().map(|(_, question)| question.clone()).ok_or_else(|| {
                let sentence = format!("{SHARED_ANSWERS_MAX} questions are open; ask again");
                ReportError::Unavailable(sentence)
            })?;
            slots.remove(&first);
        }
        Ok(slots.entry(question).or_insert_with(begin).clone())
    }
}

fn expiry(slot: &Slot) -> Option<Instant> {
    slot.borrow().as_ref().map(|(_, expiry)| *expiry)
}

fn begin(
    shared_for: Duration,
    asking: impl Future<Output = Result<Answers, ReportError>> + Send + 'static,
) -> Slot {
    let (made, slot) = watch::channel(None);
    tokio::spawn(async move {
        let outcome = asking.await.map(Arc::new);
        let is_whole = outcome.as_ref().is_ok_and(|answers| !answers.answers.is_empty());
        let time = if is_whole { shared_for } else { shared_for.min(FAILURE_SHARED) };
        made.send_replace(Some((outcome, Instant::now() + time)));
    });
    slot
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::MemberAnswer;
    use std::future::{pending, ready};

    const HOUR: Duration = Duration::from_secs(3600);

    async fn made_by(node: &'static str) -> Result<Answers, ReportError> {
        let (member, id, answer) = (node.to_owned(), String::new(), serde_json::Value::Null);
        let answers = vec![MemberAnswer { member, id, started_ms: 0, at_ms: 0, answer }];
        Ok(Answers { node: node.to_owned(), answers, missing: Vec::new() })
    }

    #[tokio::test]
    async fn viewers_share_an_answer_until_it_is_old() {
        let shared = SharedAnswers::default();
        let ask = async |name, time, node| {
            shared.get(Question::named(name), time, made_by(node)).await.map(|all| all.node.clone())
        };
        let both = tokio::join!(ask("a", HOUR, "first"), ask("a", HOUR, "second"));
        assert_eq!(both, (Ok("first".into()), Ok("first".into())));
        assert_eq!(ask("a", HOUR, "third").await, Ok("first".into()));
        assert_eq!(ask("b", Duration::ZERO, "first").await, Ok("first".into()));
        assert_eq!(ask("b", Duration::ZERO, "second").await, Ok("second".into()));
    }

    #[tokio::test]
    async fn a_failure_is_not_kept_for_long() {
        let (shared, question) = (SharedAnswers::default(), Question::named("a"));
        let failing = ready(Err(ReportError::Unavailable("not now".into())));
        assert!(shared.get(question.clone(), HOUR, failing).await.is_err());
        let slot = shared.slots.lock().expect("unpoisoned")[&question].clone();
        assert!(expiry(&slot).expect("it is made") <= Instant::now() + FAILURE_SHARED);
    }

    #[tokio::test]
    async fn at_the_limit_only_finished_answers_make_room() {
        let shared = SharedAnswers::default();
        let search = |text: &str| Question {
            parameters: [("contains".to_owned(), text.to_owned())].into(),
            ..Question::named("topics")
        };
        let open = |text: &str| shared.slot(search(text), || begin(HOUR, pending()));
        shared.get(Question::named("disk"), HOUR, made_by("first")).await.expect("answered");
        shared.get(search("finished"), HOUR, made_by("n1")).await.expect("answered");
        for number in 0..SHARED_ANSWERS_MAX {
            assert!(open(&number.to_string()).is_ok(), "{number}");
        }
        assert!(matches!(open("one more"), Err(ReportError::Unavailable(_))));
        assert!(open("0").is_ok(), "a viewer may join an open question");
        for (name, maker) in [("disk", "first"), ("cluster", "second")] {
            let plain = shared.get(Question::named(name), HOUR, made_by("second")).await;
            assert_eq!(plain.expect("it needs no place").node, maker);
        }
    }
}
