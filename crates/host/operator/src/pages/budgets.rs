//! Storage budgets in the console. A viewer sees all services, and the resources that it may read.

use node::data_page::first_rows;
use node::{BudgetReport, NodeHandle, REPORT_BYTES_MAX};
use serde_json::{Value, json};
use std::cmp::Reverse;
use store::EvictionPolicy;

/// A budget is nearly full from this many hundredths of its limit on.
const NEARLY_FULL_PERCENT: u128 = 90;
const LISTED_BYTES: usize = REPORT_BYTES_MAX / 2;

/// All services, and the resources with a budget.
pub(super) fn list(node: &NodeHandle) -> Value {
    let (rows, _) = rows(node.budget_reports(), |one| {
        (!one.is_resource() || one.limit.is_some()).then(|| {
            json!({
                "name": one.name,
                "used": one.used,
                "limit": one.limit,
                "policy": one.policy.name(),
                "is_counting": one.is_counting,
                "rejected": one.rejected,
                "evicted": one.evicted,
                "tone": warning(one).unwrap_or("well"),
            })
        })
    });
    json!({ "budgets": rows })
}

/// The budgets that reject writes, or soon will.
pub(super) fn findings(node: &NodeHandle) -> Value {
    let (rows, _) = rows(node.budget_reports(), |one| {
        Some(json!({
            "tone": warning(one)?,
            "subject": "Storage",
            "cause": format!("{} uses over {NEARLY_FULL_PERCENT} % of its budget", one.name),
            "remedy": "Delete data, or raise the limit with quorate budget set.",
        }))
    });
    json!({ "findings": rows })
}

/// What uses the space in the services that have no list of their own.
pub(super) fn space(node: &NodeHandle) -> Value {
    let mut reports = node.budget_reports();
    reports.retain(|one| one.used > 0);
    reports.sort_by_key(|one| Reverse(one.used));
    let (items, more) = rows(reports, |one| {
        let (kind, name) = match one.name.as_str() {
            "keys" => ("etcd", "keys and their history"),
            other => ("namespace", other.strip_prefix("namespace:")?),
        };
        Some(json!({ "kind": kind, "name": name, "bytes": one.used }))
    });
    json!({ "items": items, "more": more })
}

/// Also returns whether rows were left out.
fn rows(reports: Vec<BudgetReport>, row: fn(&BudgetReport) -> Option<Value>) -> (Vec<Value>, bool) {
    let guarded = reports.into_iter().filter_map(|report| {
        let mut row = row(&report)?;
        if report.is_resource() {
            row["needs"] = report.name.into();
        }
        Some(row)
    });
    first_rows(guarded, LISTED_BYTES)
}

/// A cache is meant to be full.
fn warning(report: &BudgetReport) -> Option<&'static str> {
    let limit = report.limit.filter(|_| report.policy == EvictionPolicy::NoEviction)?;
    let is_near = u128::from(report.used) * 100 >= u128::from(limit) * NEARLY_FULL_PERCENT;
    is_near.then_some(if report.used >= limit { "bad" } else { "warn" })
}
