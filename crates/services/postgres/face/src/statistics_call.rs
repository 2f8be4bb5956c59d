//! Statistics Call: one node asks the others for their counts, or has them reset.
//!
//! The call is [`KIND`] and a [`StatisticsRequest`] as JSON. It returns a [`Report`] as JSON, and
//! needs no majority. An earlier release does not know it, and counts as a node without an answer.

use crate::connection::now_micros;
use bytes::Bytes;
use clocks::NodeId;
use node::NodeHandle;
use node::data_page::read_apart;
use sql::{OtherNodes, Report, Statistics, StatisticsRequest};
use std::sync::Arc;
use std::time::Duration;
use tasks::join::all;
use tasks::{Host, Pending};
use tokio::time::timeout;

/// The first byte of the call. Calls about locks count from 1.
pub(crate) const KIND: u8 = 83;

/// How long a statement waits for a node that was not silent before.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A longer report would not fit into a frame between members.
const REPORT_BYTES_MAX: usize = 15 << 20;

pub(crate) async fn ask_others(node: &NodeHandle, request: &StatisticsRequest) -> OtherNodes {
    let Ok(mut members) = node.cluster().and_then(|core| core.members()) else {
        return OtherNodes { reports: Vec::new(), missing: vec!["the other nodes".to_owned()] };
    };
    // A member without a name has never started.
    members.retain(|member| member.id != node.member_id() && !member.name.is_empty());
    let mut content = vec![KIND];
    serde_json::to_writer(&mut content, request).expect("a request has only numbers and texts");
    let content = Bytes::from(content);
    let asked = members.into_iter().map(|member| {
        let content = content.clone();
        async move { ask(node, member.id, content).await.ok_or(member.name) }
    });
    let mut others = OtherNodes::default();
    for answer in all(asked).await {
        match answer {
            Ok(report) => others.reports.push(report),
            Err(name) => others.missing.push(name),
        }
    }
    others.missing.sort();
    others
}

async fn ask(node: &NodeHandle, member: NodeId, content: Bytes) -> Option<Report> {
    if !node.hears(member) {
        return None;
    }
    let answer = timeout(TIMEOUT, Host::call(node, member, content)).await.ok()??;
    read_apart(move || Ok(serde_json::from_slice(&answer).ok())).await.ok()?
}

/// `content` begins with [`KIND`].
pub(crate) fn answer(statistics: &Arc<Statistics>, content: Bytes) -> Pending<Option<Bytes>> {
    let statistics = Arc::clone(statistics);
    Box::pin(async move {
        let request: StatisticsRequest = serde_json::from_slice(content.get(1..)?).ok()?;
        let report =
            move || Ok(serde_json::to_vec(&statistics.answer(&request, now_micros())).ok());
        let report = read_apart(report).await.ok()??;
        (report.len() <= REPORT_BYTES_MAX).then(|| report.into())
    })
}
