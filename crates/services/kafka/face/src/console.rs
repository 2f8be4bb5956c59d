//! The topics' part of the console: the page Topics, a tab of Data, and lines of Cluster and Space.
//!
//! Answers show what this member has applied, so they need no leader.

mod record_pages;
mod topic_lists;

use node::data_page::read_apart;
use node::{
    Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, ReportError,
    Reporting,
};
use serde_json::Value;
use std::time::Duration;
use store::Caller;

const LIVE: Answered = Answered::Here(Duration::from_secs(2));

pub(crate) const CONSOLE: ConsolePart = ConsolePart {
    pages: &[
        Page { name: "topics", title: "Topics", tab: "", order: 40, module: "topics.js" },
        Page { name: "data", title: "Data", tab: "Topics", order: 71, module: "records.js" },
    ],
    files: &[
        PageFile { name: "topics.js", text: include_str!("../page/topics.js") },
        PageFile { name: "trends.js", text: include_str!("../page/trends.js") },
        PageFile { name: "records.js", text: include_str!("../page/records.js") },
    ],
    questions: &[
        QuestionRule { name: "topics", answered: LIVE },
        QuestionRule { name: "topics.partitions", answered: LIVE },
        QuestionRule { name: "topics.findings", answered: Answered::Here(Duration::from_secs(10)) },
        QuestionRule { name: "topics.space", answered: Answered::Here(Duration::from_secs(30)) },
        QuestionRule { name: "topics.names", answered: Answered::ForCaller },
        QuestionRule { name: "topics.records", answered: Answered::ForCaller },
    ],
};

type Read = fn(&NodeHandle, &Question, Option<&Caller>) -> Result<Value, ReportError>;

pub(crate) fn report(
    node: NodeHandle,
    question: &Question,
    caller: Option<&Caller>,
) -> Option<Reporting> {
    let read: Read = match &*question.name {
        "topics" => |node, question, _| topic_lists::overview(node, question),
        "topics.partitions" => |node, question, _| topic_lists::partitions(node, question),
        "topics.findings" => |node, question, _| topic_lists::findings(node, question),
        "topics.space" => |node, question, _| topic_lists::space(node, question),
        "topics.names" => record_pages::names,
        "topics.records" => record_pages::records,
        _ => return None,
    };
    let (question, caller) = (question.clone(), caller.cloned());
    Some(Box::pin(read_apart(move || read(&node, &question, caller.as_ref()))))
}
