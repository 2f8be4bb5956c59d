//! Passes a workflow task to the driver, and its decision to the server.

use mapreduce_jobs::driver::Receipt;
use temporal_api::history::v1::HistoryEvent;
use temporal_api::workflowservice::v1::{
    GetWorkflowExecutionHistoryRequest, PollWorkflowTaskQueueResponse,
    RespondWorkflowTaskCompletedRequest,
};
use tonic::Status;

use super::Worker;

pub(super) async fn answer(
    worker: &Worker,
    task: PollWorkflowTaskQueueResponse,
) -> Result<(), Status> {
    if task.query.is_some() {
        return Err(Status::unimplemented("a job answers no query"));
    }
    let run = task.workflow_execution.clone().unwrap_or_default().run_id;
    let history = worker.client.history("");
    let history =
        GetWorkflowExecutionHistoryRequest { execution: task.workflow_execution, ..history };
    let mut events = task.history.unwrap_or_default().events;
    if !task.next_page_token.is_empty() {
        let next_page_token = task.next_page_token;
        let rest = GetWorkflowExecutionHistoryRequest { next_page_token, ..history.clone() };
        events.extend(read(worker, rest, task.started_event_id).await?);
    }
    let workers = match worker.settings.private {
        Some(_) => Vec::new(),
        None => worker.client.workers().await?,
    };
    // The next task of the job may come before the answer to this one.
    let mut driver = worker.driver.lock().await;
    let mut decision = driver.decide(&run, &events, &workers);
    if let (None, Some(first)) = (&decision, events.first()) {
        let mut all = read(worker, history, first.event_id - 1).await?;
        all.extend(events);
        decision = driver.decide(&run, &all, &workers);
    }
    let mut decision = decision.ok_or_else(|| Status::data_loss("the history has no beginning"))?;
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: worker.client.namespace.clone(),
        task_token: task.task_token,
        identity: worker.me.identity(),
        commands: std::mem::take(&mut decision.commands),
        sticky_attributes: decision.sticky.take(),
        ..Default::default()
    };
    let result = worker.client.call(request).await.map(drop);
    driver.on_receipt(decision, if result.is_ok() { Receipt::Accepted } else { Receipt::InDoubt });
    result
}

/// The events of a page and of those after it, up to an id.
async fn read(
    worker: &Worker,
    mut request: GetWorkflowExecutionHistoryRequest,
    last_id: i64,
) -> Result<Vec<HistoryEvent>, Status> {
    let mut events = Vec::new();
    loop {
        let page = worker.client.call(request.clone()).await?;
        events.extend(page.history.unwrap_or_default().events);
        if page.next_page_token.is_empty() {
            events.retain(|event| event.event_id <= last_id);
            let is_whole = events.last().is_some_and(|last| last.event_id == last_id);
            return if is_whole { Ok(events) } else { Err(Status::aborted("events are missing")) };
        }
        request.next_page_token = page.next_page_token;
    }
}
