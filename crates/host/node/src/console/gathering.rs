//! Gathering: asks a question of this member or of all, and names those without an answer.
//!
//! The call between members carries a [`Question`] as JSON, and returns an answer or a
//! [`ReportError`] as JSON. It needs no majority. Invariant: another member gets answers only to
//! questions that are declared as [`Answered::Everywhere`].

use super::{Answered, ConsolePart, Question, REPORT_BYTES_MAX, ReportError};
use crate::task_host::CallKind;
use crate::{NodeHandle, wall_now};
use bytes::Bytes;
use clocks::NodeId;
use cluster::Member;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;
use store::Caller;
use tasks::Pending;
use tasks::join::all;
use tokio::time::timeout;

/// From this level on, members answer the questions of others.
const FEATURE_LEVEL: u32 = 5;
/// The time that each member has if all are asked.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(4);
/// Members tell each other their condition once a second.
const SILENT_AFTER: Duration = Duration::from_secs(3);

const _: () = assert!(MEMBER_TIMEOUT.as_secs() < super::report_queue::REPORT_TIMEOUT.as_secs());
const _: () = assert!(2 * REPORT_BYTES_MAX < peer::limits::FRAME_BYTES_MAX);

/// What came of a question.
#[derive(Clone, Debug, Serialize)]
pub struct Answers {
    /// The name of the member that has asked.
    pub node: String,
    /// Ascending by name.
    pub answers: Vec<MemberAnswer>,
    pub missing: Vec<MissingAnswer>,
}

/// One member's answer. Times are milliseconds since 1970 by its clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberAnswer {
    pub member: String,
    /// In hexadecimal.
    pub id: String,
    /// The start of its process, from which its counters count.
    pub started_ms: u64,
    pub at_ms: u64,
    pub answer: Value,
}

/// A member without an answer.
#[derive(Clone, Debug, Serialize)]
pub struct MissingAnswer {
    pub member: String,
    /// In hexadecimal.
    pub id: String,
    pub reason: String,
}

impl NodeHandle {
    /// What the services add to the console.
    pub fn console_parts(&self) -> impl Iterator<Item = ConsolePart> {
        self.shared.services.iter().map(|service| service.console)
    }

    /// How a question is answered; `None` if no service declares it.
    #[must_use]
    pub fn rule_of(&self, question: &Question) -> Option<Answered> {
        let mut rules = self.console_parts().flat_map(|part| part.questions);
        rules.find(|rule| rule.name == question.name).map(|rule| rule.answered)
    }

    /// Asks this member.
    ///
    /// # Errors
    /// The face refuses, or its answer is late or too long.
    pub async fn ask_here(
        &self,
        question: Question,
        caller: Option<Caller>,
    ) -> Result<Answers, ReportError> {
        let answers = vec![self.own_answer(question, caller).await?];
        Ok(Answers { node: self.identity().name.clone(), answers, missing: Vec::new() })
    }

    /// Asks all members at once. It does not wait for those that have been silent.
    ///
    /// # Errors
    /// This member finds the question invalid.
    pub async fn ask_everywhere(&self, question: &Question) -> Result<Answers, ReportError> {
        let mut members: Vec<(String, NodeId)> = {
            let list = self.shared.member_list.borrow();
            let members = list.members.iter().map(|listed| &listed.member);
            let others = members.filter(|member| member.id != self.member_id());
            others.map(|member| (shown_name(member), member.id)).collect()
        };
        let node = self.identity().name.clone();
        members.push((node.clone(), self.member_id()));
        let ask = |(name, id): (String, NodeId)| async move {
            let answer = timeout(MEMBER_TIMEOUT, self.answer_of(id, question)).await;
            (name, id, answer.unwrap_or_else(|_| Err(unavailable("its answer took too long"))))
        };
        let mut results = all(members.into_iter().map(ask)).await;
        results.sort_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
        let (mut answers, mut missing) = (Vec::new(), Vec::new());
        for (member, id, result) in results {
            match result {
                Ok(answer) => answers.push(answer),
                Err(error @ ReportError::Invalid(_)) if id == self.member_id() => {
                    return Err(error);
                }
                Err(error) => {
                    let (id, reason) = (id.to_string(), error.to_string());
                    missing.push(MissingAnswer { member, id, reason });
                }
            }
        }
        Ok(Answers { node, answers, missing })
    }

    /// Whether the messages of another member arrive here.
    #[must_use]
    pub fn hears(&self, member: NodeId) -> bool {
        self.silence_of(member).is_some_and(|silence| silence < SILENT_AFTER)
    }

    /// The time since a member's last message; `None` without a connection.
    #[must_use]
    pub fn silence_of(&self, member: NodeId) -> Option<Duration> {
        self.meters().peer(&member.to_string()).silence()
    }

    /// Answers the call of another member.
    pub(crate) fn on_report_call(&self, content: &[u8]) -> Pending<Option<Bytes>> {
        let (node, question) = (self.clone(), serde_json::from_slice::<Question>(content).ok());
        Box::pin(async move {
            let question = question?;
            let result = match node.rule_of(&question) {
                Some(Answered::Everywhere(_)) => {
                    node.own_answer(question, Some(Caller::Cluster)).await
                }
                _ => Err(unavailable("its version does not answer this question")),
            };
            serde_json::to_vec(&result).ok().map(Bytes::from)
        })
    }

    async fn answer_of(
        &self,
        member: NodeId,
        question: &Question,
    ) -> Result<MemberAnswer, ReportError> {
        if member == self.member_id() {
            return self.own_answer(question.clone(), Some(Caller::Cluster)).await;
        }
        let silent = || unavailable("it does not answer");
        if !self.hears(member) {
            return Err(silent());
        }
        if self.shared.member_list.borrow().feature_level < FEATURE_LEVEL {
            return Err(unavailable(&format!(
                "the cluster is below feature level {FEATURE_LEVEL}"
            )));
        }
        let content = serde_json::to_vec(question).expect("a question has only texts");
        let returned = self.call_as(CallKind::Report, member, &content).await.ok_or_else(silent)?;
        serde_json::from_slice(&returned).map_err(|_| unavailable("its answer is malformed"))?
    }

    async fn own_answer(
        &self,
        question: Question,
        caller: Option<Caller>,
    ) -> Result<MemberAnswer, ReportError> {
        let answer = self.ask_faces(question, caller).await?;
        if !serde_json::to_vec(&answer).is_ok_and(|text| text.len() <= REPORT_BYTES_MAX) {
            return Err(unavailable(&format!("the answer exceeds {REPORT_BYTES_MAX} bytes")));
        }
        Ok(MemberAnswer {
            member: self.identity().name.clone(),
            id: self.member_id().to_string(),
            started_ms: self.shared.started.0,
            at_ms: wall_now().0,
            answer,
        })
    }
}

/// A member's name. Until its first start it has none, and its peer address stands for it.
#[must_use]
pub fn shown_name(member: &Member) -> String {
    match member.peer_addresses.first() {
        Some(address) if member.name.is_empty() => address.clone(),
        _ => member.name.clone(),
    }
}

fn unavailable(why: &str) -> ReportError {
    ReportError::Unavailable(why.to_owned())
}
