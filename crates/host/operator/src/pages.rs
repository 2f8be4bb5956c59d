//! The console's own pages, Cluster, Metrics and Storage, and the questions that they ask. Any
//! user may see them.

mod budgets;
mod cluster;
mod space;
mod time;

use crate::history::History;
use crate::machine::DataDisk;
use node::{Answered, NodeHandle, Page, Question, QuestionRule, ReportError};
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const PAGES: &[Page] = &[
    Page { name: "cluster", title: "Cluster", tab: "", order: 10, module: "cluster.js" },
    Page { name: "time", title: "Metrics", tab: "", order: 20, module: "time.js" },
    Page { name: "space", title: "Storage", tab: "", order: 30, module: "space.js" },
];

const CLUSTER: &str = "cluster";
const MEMBER: &str = "member";
const HISTORY: &str = "history";
const DISK: &str = "disk";
const BUDGETS: &str = "budgets";
const BUDGET_FINDINGS: &str = "budgets.findings";
const BUDGET_SPACE: &str = "budgets.space";

/// The interval at which pages poll.
const POLL: Duration = Duration::from_secs(2);

pub(crate) const QUESTIONS: &[QuestionRule] = &[
    QuestionRule { name: CLUSTER, answered: Answered::Here(POLL) },
    QuestionRule { name: MEMBER, answered: Answered::Everywhere(POLL) },
    QuestionRule { name: HISTORY, answered: Answered::Everywhere(POLL) },
    QuestionRule { name: DISK, answered: Answered::Everywhere(POLL) },
    QuestionRule { name: BUDGETS, answered: Answered::Here(POLL) },
    QuestionRule { name: BUDGET_FINDINGS, answered: Answered::Here(POLL) },
    QuestionRule { name: BUDGET_SPACE, answered: Answered::Here(POLL) },
];

/// What the answers are made from, beside the node.
#[derive(Clone)]
pub(crate) struct OwnPages {
    /// `None` without a web port.
    pub(crate) history: Option<Arc<History>>,
    pub(crate) disk: DataDisk,
    pub(crate) slow_from: Option<Duration>,
}

impl OwnPages {
    pub(crate) async fn answer(
        self,
        node: NodeHandle,
        question: Question,
    ) -> Result<Value, ReportError> {
        question.takes_only(if question.name == HISTORY { time::PARAMETERS } else { &[] })?;
        let history = self.history.as_deref();
        match question.name.as_str() {
            CLUSTER => cluster::of_all(&node, history).await.map(value),
            MEMBER => Ok(value(cluster::of_member(&node, history, &self.disk).await)),
            HISTORY => time::answer(history, self.slow_from, &question).map(value),
            DISK => space::answer(&node, history, &self.disk).await.map(value),
            BUDGETS => Ok(budgets::list(&node)),
            BUDGET_FINDINGS => Ok(budgets::findings(&node)),
            BUDGET_SPACE => Ok(budgets::space(&node)),
            other => unreachable!("the node asks only declared questions, not {other}"),
        }
    }
}

fn value(answer: impl Serialize) -> Value {
    serde_json::to_value(answer).expect("all keys are texts")
}

/// Three decimals are enough for a chart, and keep its JSON short.
fn rounded(values: Vec<Option<f64>>) -> Vec<Option<f64>> {
    values.into_iter().map(|value| value.map(|value| (value * 1e3).round() / 1e3)).collect()
}
