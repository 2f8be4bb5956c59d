//! Report Queue: passes questions to the faces, on a thread of their own.
//!
//! A report may read much. On this thread it delays no client, and no call of another member. The
//! thread owns the faces, since faces may hold a handle.

use super::{Question, ReportError, Reporting};
use crate::{Face, NodeHandle, Service};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use store::Caller;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The time that a face has for a report.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(8);
/// Reports in progress, and questions that wait for the thread.
const REPORTS_MAX: usize = 64;
/// Further reports for shared questions without parameters, which no viewer can multiply.
const RESERVED_REPORTS: usize = 32;

/// Empty until the thread has started.
pub(crate) type ReportQueue = OnceLock<mpsc::Sender<Asked>>;

/// A question on its way to the thread.
pub(crate) struct Asked {
    question: Question,
    caller: Option<Caller>,
    answer: oneshot::Sender<Result<Value, ReportError>>,
}

/// The faces that may answer each question.
pub(crate) struct Reporters(BTreeMap<&'static str, Vec<Arc<dyn Face>>>);

impl Reporters {
    /// # Panics
    /// If two services declare the same question.
    pub(crate) fn of(services: &[Service]) -> Reporters {
        let mut faces = BTreeMap::new();
        for service in services {
            for rule in service.console.questions {
                let earlier = faces.insert(rule.name, service.faces.clone());
                assert!(earlier.is_none(), "two services declare the question {}", rule.name);
            }
        }
        Reporters(faces)
    }

    /// Opens the node's queue. The future answers its questions until the node stops.
    pub(crate) fn open(self, node: &NodeHandle) -> impl Future<Output = ()> + Send + use<> {
        let (queue, asked) = mpsc::channel(REPORTS_MAX);
        assert!(node.shared.reports.set(queue).is_ok(), "a node has one queue");
        let (node, delivering) = node.with_mailbox();
        async move {
            if node.has_state(&[]).await {
                tokio::select! {
                    () = self.answer_all(&node, asked) => {}
                    () = delivering => {}
                    () = node.stopping() => {}
                }
            }
        }
    }

    async fn answer_all(&self, node: &NodeHandle, mut asked: mpsc::Receiver<Asked>) {
        let mut running = JoinSet::new();
        while let Some(Asked { question, caller, mut answer }) = asked.recv().await {
            while running.try_join_next().is_some() {}
            let is_plain =
                question.parameters.is_empty() && matches!(caller, Some(Caller::Cluster));
            if running.len() >= REPORTS_MAX + if is_plain { RESERVED_REPORTS } else { 0 } {
                // The asker may have gone.
                drop(answer.send(Err(busy())));
                continue;
            }
            let reporting = self.begin(node, &question, caller.as_ref());
            running.spawn(async move {
                tokio::select! {
                    result = reporting => drop(answer.send(result)),
                    () = answer.closed() => {}
                }
            });
        }
    }

    fn begin(&self, node: &NodeHandle, question: &Question, caller: Option<&Caller>) -> Reporting {
        let mut faces = self.0.get(question.name.as_str()).into_iter().flatten();
        faces.find_map(|face| face.report(node.clone(), question, caller)).unwrap_or_else(|| {
            let unknown = format!("this node does not know the question {:?}", question.name);
            Box::pin(std::future::ready(Err(ReportError::Invalid(unknown))))
        })
    }
}

impl NodeHandle {
    /// Waits for the report of this member's faces.
    pub(super) async fn ask_faces(
        &self,
        question: Question,
        caller: Option<Caller>,
    ) -> Result<Value, ReportError> {
        let unavailable = |why: &str| ReportError::Unavailable(why.to_owned());
        let queue = self.shared.reports.get().ok_or_else(|| unavailable("the node is starting"))?;
        let (answer, answered) = oneshot::channel();
        queue.try_send(Asked { question, caller, answer }).map_err(|_| busy())?;
        let answered = timeout(REPORT_TIMEOUT, answered).await;
        let answered = answered.map_err(|_| unavailable("the report took too long"))?;
        answered.map_err(|_| unavailable("the report was broken off"))?
    }
}

fn busy() -> ReportError {
    ReportError::Unavailable(format!("{REPORTS_MAX} reports are in progress; ask again"))
}
