//! Redis' part of the console: a tab of Data, and lines of Cluster and Space.

mod databases;
mod key_pages;

use crate::front_end::Shared;
use key_pages::KeyPages;
use node::data_page::read_apart;
use node::{Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, Reporting};
use std::sync::Arc;
use std::time::Duration;
use store::Caller;

const LIVE: Answered = Answered::Here(Duration::from_secs(2));

pub(crate) const CONSOLE: ConsolePart = ConsolePart {
    pages: &[Page { name: "data", title: "Data", tab: "Redis", order: 73, module: "redis.js" }],
    files: &[PageFile { name: "redis.js", text: include_str!("../page/redis.js") }],
    questions: &[
        QuestionRule { name: "redis.findings", answered: LIVE },
        QuestionRule { name: "redis.space", answered: LIVE },
        QuestionRule { name: "redis.keys", answered: Answered::ForCaller },
        QuestionRule { name: "redis.elements", answered: Answered::ForCaller },
    ],
};

pub(crate) fn report(
    node: NodeHandle,
    shared: &Arc<Shared>,
    question: &Question,
    caller: Option<&Caller>,
) -> Option<Reporting> {
    let (shared, question, caller) = (Arc::clone(shared), question.clone(), caller.cloned());
    let reporting: Reporting = match &*question.name {
        "redis.findings" | "redis.space" if let Err(unknown) = question.takes_only(&[]) => {
            Box::pin(std::future::ready(Err(unknown)))
        }
        "redis.findings" => Box::pin(read_apart(move || databases::findings(&node, &shared))),
        "redis.space" => Box::pin(read_apart(move || databases::space(&node, &shared))),
        "redis.keys" => Box::pin(async move {
            KeyPages::open(node, shared, &question, caller.as_ref())?.keys(&question).await
        }),
        "redis.elements" => Box::pin(async move {
            KeyPages::open(node, shared, &question, caller.as_ref())?.elements(&question).await
        }),
        _ => return None,
    };
    Some(reporting)
}
