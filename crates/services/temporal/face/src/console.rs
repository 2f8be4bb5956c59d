//! The workflows' part of the console: stuck and finished workflows, and task queues.
//!
//! All viewers share the answers, so each row names its namespace's right. Not here: histories,
//! searches and schedules, which Temporal's own web UI shows.

use crate::census::Counted;
use crate::limits::{FINISHED_LISTED, FINISHED_OF_NAMESPACE, FIRST_CENSUS_TIMEOUT, LISTED_BYTES};
use crate::refusals::of_read;
use crate::shared::Shared;
use node::data_page::first_rows;
use node::{
    Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, ReportError,
    Reporting,
};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use workflows::QueueFlow;
use workflows::census::QueueCensus;
use workflows::finished_runs::{self, STATUSES};
use workflows::operator_reading::{OpenWorkflow, StuckReason, namespace_names};

const LIVE: Answered = Answered::Here(Duration::from_secs(2));

pub(crate) const CONSOLE: ConsolePart = ConsolePart {
    pages: &[Page {
        name: "workflows",
        title: "Workflows",
        tab: "",
        order: 60,
        module: "workflows.js",
    }],
    files: &[PageFile { name: "workflows.js", text: include_str!("../page/workflows.js") }],
    questions: &[
        QuestionRule { name: "workflows", answered: LIVE },
        QuestionRule { name: "workflows.findings", answered: LIVE },
        QuestionRule { name: "workflows.finished", answered: LIVE },
    ],
};

pub(crate) fn report(
    node: NodeHandle,
    shared: &Arc<Shared>,
    question: &Question,
) -> Option<Reporting> {
    let (shared, question) = (Arc::clone(shared), question.clone());
    let reporting: Reporting = match &*question.name {
        "workflows" if let Err(unknown) = question.takes_only(&["namespace"]) => {
            Box::pin(std::future::ready(Err(unknown)))
        }
        "workflows.findings" if let Err(unknown) = question.takes_only(&[]) => {
            Box::pin(std::future::ready(Err(unknown)))
        }
        "workflows" => Box::pin(async move { overview(&node, &shared, &question).await }),
        "workflows.findings" => Box::pin(async move { Ok(findings(&shared)) }),
        "workflows.finished" => Box::pin(async move { finished(&node, &shared, &question).await }),
        _ => return None,
    };
    Some(reporting)
}

/// Answers `workflows?namespace=`. Without one, all namespaces share the room for rows.
async fn overview(
    node: &NodeHandle,
    shared: &Shared,
    question: &Question,
) -> Result<Value, ReportError> {
    let only: Option<String> = question.optional("namespace")?;
    let (mut changes, is_used) =
        (shared.censuses.latest.subscribe(), shared.group.known(node).is_some());
    if is_used {
        shared.censuses.wanted.notify_one();
        let is_whole = |all: &BTreeMap<String, Arc<Counted>>| all.values().any(|one| one.is_whole);
        drop(timeout(FIRST_CENSUS_TIMEOUT, changes.wait_for(is_whole)).await);
    }
    let latest = changes.borrow().clone();
    let namespaces = latest.iter().map(|(name, counted)| namespace(name, counted));
    let (namespaces, _) = first_rows(namespaces, LISTED_BYTES);
    let shown = || latest.iter().filter(|(name, _)| only.as_ref().is_none_or(|only| only == *name));
    let stuck = shown().flat_map(|(name, counted)| {
        counted.census.stuck_workflows.iter().map(|workflow| stuck(name, workflow))
    });
    let (stuck, lacks_stuck) = first_rows(stuck, LISTED_BYTES);
    let queues = shown().flat_map(|(namespace, counted)| {
        let queues = counted.census.queues.iter();
        queues.map(|(name, found)| queue(namespace, name, found, counted.flows.get(name)))
    });
    let (queues, lacks_queues) = first_rows(queues, LISTED_BYTES);
    Ok(json!({
        "namespaces": namespaces,
        "stuck": stuck,
        "queues": queues,
        "is_cut": lacks_stuck || lacks_queues,
        "is_counting": is_used && latest.is_empty(),
    }))
}

/// Answers `workflows.finished?namespace=&status=`. Each namespace has its own share of the rows,
/// so a busy one does not displace those that a viewer may see.
async fn finished(
    node: &NodeHandle,
    shared: &Shared,
    question: &Question,
) -> Result<Value, ReportError> {
    question.takes_only(&["namespace", "status"])?;
    let only: Option<String> = question.optional("namespace")?;
    let status: Option<String> = question.optional("status")?;
    if let Some(status) = status.as_deref().filter(|status| !STATUSES.contains(status)) {
        return Err(ReportError::Invalid(format!(
            "status is {status}; it can be {}",
            STATUSES.join(", ")
        )));
    }
    let Some(group) = shared.group.known(node) else { return Ok(json!({ "finished": [] })) };
    let read = shared.read_applied(node, group, move |reader| {
        let mut names = namespace_names(reader).map_err(of_read)?;
        names.retain(|name| only.as_ref().is_none_or(|only| only == name));
        let mut found = Vec::new();
        for name in &names {
            let count = (FINISHED_LISTED / names.len()).clamp(1, FINISHED_OF_NAMESPACE);
            let runs = finished_runs::latest(reader, name, status.as_deref(), count);
            found.extend(runs.map_err(of_read)?.into_iter().map(|run| (name.clone(), run)));
        }
        Ok(found)
    });
    let mut found =
        read.await.map_err(|status| ReportError::Unavailable(status.message().to_owned()))?;
    found.sort_by_key(|(_, run)| Reverse(run.closed_ms));
    let rows = found.iter().map(|(namespace, run)| {
        json!({
            "namespace": namespace,
            "id": run.id,
            "run_id": run.run_id,
            "type": run.workflow_type,
            "status": run.status,
            "started_ms": run.started_ms,
            "closed_ms": run.closed_ms,
            "needs": needs(namespace),
        })
    });
    Ok(json!({ "finished": first_rows(rows, LISTED_BYTES).0 }))
}

/// Answers `workflows.findings`. It asks for no census of its own.
fn findings(shared: &Shared) -> Value {
    let latest = shared.censuses.latest.borrow().clone();
    let troubled = latest.iter().filter(|(_, counted)| counted.census.stuck > 0);
    let findings = troubled.map(|(name, counted)| {
        let (stuck, open) = (counted.census.stuck, counted.census.open);
        let verb = if stuck == 1 { "is" } else { "are" };
        json!({
            "tone": "warn",
            "subject": "Workflows",
            "cause": format!("{stuck} of {open} open in namespace {name} {verb} stuck"),
            "remedy": "The page Workflows says why.",
            "needs": needs(name),
        })
    });
    json!({ "findings": first_rows(findings, LISTED_BYTES).0 })
}

fn needs(namespace: &str) -> String {
    format!("namespace:{namespace}")
}

fn namespace(name: &str, counted: &Counted) -> Value {
    json!({
        "name": name,
        "open": counted.census.open,
        "stuck": counted.census.stuck,
        "is_whole": counted.is_whole,
        "age_ms": counted.begun.elapsed().as_millis() as u64,
        "needs": needs(name),
    })
}

fn stuck(namespace: &str, workflow: &OpenWorkflow) -> Value {
    let stuck_reason = workflow.stuck_reason.map(|stuck_reason| match stuck_reason {
        StuckReason::Failures => "failing",
        StuckReason::NoWorker => "no worker",
        StuckReason::OpenBreaker => "breaker open",
    });
    json!({
        "namespace": namespace,
        "id": workflow.id,
        "run_id": workflow.run_id,
        "type": workflow.workflow_type,
        "queue": workflow.task_queue,
        "started_ms": workflow.started_ms,
        "waits_for": workflow.waits_for,
        "obstacle": stuck_reason,
        "needs": needs(namespace),
    })
}

fn queue(
    namespace: &str,
    name: &str,
    found: &QueueCensus,
    flows: Option<&Vec<QueueFlow>>,
) -> Value {
    let flows = flows.into_iter().flatten().map(|flow| {
        json!({
            "type": flow.activity_type,
            "in_flight": flow.in_flight,
            "failed_percent": flow.failed_percent,
            "is_open": flow.is_open,
        })
    });
    let limits = &found.limits;
    json!({
        "namespace": namespace,
        "name": name,
        "tasks": found.length.workflow_tasks + found.length.activity_tasks,
        "polls": found.length.workers,
        "without_worker": found.without_worker,
        "limits": {
            "in_flight": limits.in_flight,
            "rate": limits.rate,
            "breaker": limits.breaker,
            "retry_budget": limits.retry_budget,
        },
        "activities": flows.collect::<Vec<_>>(),
        "needs": needs(namespace),
    })
}
