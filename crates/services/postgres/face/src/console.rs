//! The tables' part of the console: the page SQL, a tab of Data, and lines of Cluster and Space.

mod plans;
mod table_pages;
mod workload;

use crate::front_end::Shared;
use node::data_page::read_apart;
use node::{Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, Reporting};
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use table_pages::TablePages;

pub(crate) const CONSOLE: ConsolePart = ConsolePart {
    pages: &[
        Page { name: "sql", title: "SQL", tab: "", order: 50, module: "sql.js" },
        Page { name: "data", title: "Data", tab: "Tables", order: 72, module: "tables.js" },
    ],
    files: &[
        PageFile { name: "sql.js", text: include_str!("../page/sql.js") },
        PageFile { name: "costs.js", text: include_str!("../page/costs.js") },
        PageFile { name: "plans.js", text: include_str!("../page/plans.js") },
        PageFile { name: "tables.js", text: include_str!("../page/tables.js") },
    ],
    questions: &[
        QuestionRule { name: "sql", answered: Answered::Everywhere(Duration::from_secs(2)) },
        QuestionRule { name: "sql.plans", answered: Answered::Everywhere(Duration::from_secs(2)) },
        QuestionRule { name: "tables.findings", answered: Answered::Here(Duration::from_secs(2)) },
        QuestionRule { name: "tables.space", answered: Answered::Here(Duration::from_secs(30)) },
        QuestionRule { name: "tables.databases", answered: Answered::ForCaller },
        QuestionRule { name: "tables.names", answered: Answered::ForCaller },
        QuestionRule { name: "tables.rows", answered: Answered::ForCaller },
    ],
};

pub(crate) fn report(
    node: NodeHandle,
    shared: &Arc<Shared>,
    question: &Question,
    caller: Option<&Caller>,
) -> Option<Reporting> {
    let (shared, question) = (Arc::clone(shared), question.clone());
    let tables = Arc::clone(&shared.tables);
    let pages = TablePages { node: node.clone(), tables, caller: caller.cloned() };
    let reporting: Reporting = match &*question.name {
        "sql" | "sql.plans" | "tables.findings" | "tables.space"
            if let Err(unknown) = question.takes_only(&[]) =>
        {
            Box::pin(std::future::ready(Err(unknown)))
        }
        "sql" => Box::pin(workload::report(node, shared)),
        "tables.findings" => Box::pin(read_apart(move || workload::deliveries(&node, &shared))),
        "sql.plans" => Box::pin(read_apart(move || Ok(plans::of_member(&shared.costs)))),
        "tables.space" => Box::pin(pages.space()),
        "tables.databases" => Box::pin(pages.databases()),
        "tables.names" => Box::pin(pages.names(question)),
        "tables.rows" => Box::pin(pages.rows(question)),
        _ => return None,
    };
    Some(reporting)
}
