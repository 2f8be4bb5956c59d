//! What workers say of themselves, and how they end.

use crate::server::{Server, queue};
use std::sync::Arc;
use store::MemEngine;
use temporal_api::enums::v1::{
    BuildIdTaskReachability, DescribeTaskQueueMode, TaskQueueType, WorkerStatus,
};
use temporal_api::taskqueue::v1::TaskQueueVersionSelection;
use temporal_api::worker::v1::WorkerHeartbeat;
use temporal_api::workflowservice::v1::*;
use workflows::{Answer, Ask, Call, notices, queue_reading, reading, worker_reading};

fn heartbeat(instance: &str, queue: &str) -> WorkerHeartbeat {
    WorkerHeartbeat {
        worker_instance_key: instance.to_owned(),
        task_queue: queue.to_owned(),
        status: WorkerStatus::Running as i32,
        ..WorkerHeartbeat::default()
    }
}

impl Server {
    fn hear(&mut self, worker_heartbeat: Vec<WorkerHeartbeat>) {
        let namespace = "default".to_owned();
        let request =
            RecordWorkerHeartbeatRequest { namespace, worker_heartbeat, ..Default::default() };
        self.done::<()>(Call::WorkerHeartbeats, &request);
    }

    /// The instance keys, from pages of one worker each.
    fn workers(&self, query: &str) -> Vec<String> {
        let (namespace, query) = ("default".to_owned(), query.to_owned());
        let mut request = ListWorkersRequest { namespace, query, ..Default::default() };
        let mut found = Vec::new();
        loop {
            let page = worker_reading::list(&self.reader(), &request, 1).expect("it is readable");
            found.extend(page.workers.into_iter().map(|worker| worker.worker_instance_key));
            request.next_page_token = page.next_page_token;
            if request.next_page_token.is_empty() {
                return found;
            }
        }
    }

    fn poll_by(&mut self, instance: &str) -> Answer {
        let request = PollWorkflowTaskQueueRequest {
            namespace: "default".to_owned(),
            task_queue: queue("q"),
            worker_instance_key: instance.to_owned(),
            ..Default::default()
        };
        self.ask(Call::PollWorkflowTask, &request, Ask::default())
    }

    fn end_worker(&mut self, instance: &str) {
        let request = ShutdownWorkerRequest {
            namespace: "default".to_owned(),
            worker_instance_key: instance.to_owned(),
            ..Default::default()
        };
        self.done::<()>(Call::EndWorker, &request);
    }
}

#[test]
fn workers_are_listed_until_they_have_been_silent_for_five_minutes() {
    let mut server = Server::new();
    let large = WorkerHeartbeat { sdk_name: "x".repeat(64 << 10), ..heartbeat("c", "q") };
    server.hear(vec![heartbeat("a", "q"), heartbeat("b", "other"), large]);
    assert_eq!(server.workers("Status = 'Running'"), ["a", "b"]);
    assert_eq!(server.workers("TaskQueue = 'other'"), ["b"]);
    server.pass(200);
    server.hear(vec![heartbeat("a", "q")]);
    server.change_leader();
    server.pass(200);
    assert_eq!(server.workers(""), ["a"]);
    let (namespace, worker_instance_key) = ("default".to_owned(), "a".to_owned());
    let request = DescribeWorkerRequest { namespace, worker_instance_key };
    let described = worker_reading::describe(&server.reader(), &request).expect("it is there");
    assert_eq!(
        described.worker_info.and_then(|info| info.worker_heartbeat),
        Some(heartbeat("a", "q"))
    );
    server.pass(200);
    worker_reading::describe(&server.reader(), &request).expect_err("it is forgotten");
}

#[test]
fn a_worker_that_ends_waits_for_no_task_and_gets_none() {
    let mut server = Server::new();
    let seen = server.reader().progress().number;
    server.end_worker("a");
    let batch = notices::since(&server.reader(), seen).expect("it is readable");
    assert_eq!(batch.notices[0].ended_workers, ["a"], "members wake its polls");
    server.start("w");
    assert_eq!(server.poll_by("a"), Answer { has_worker_ended: true, ..Answer::default() });
    assert_eq!(server.poll_by("b").given.len(), 1);
    server.pass(61);
    assert!(!server.poll_by("a").has_worker_ended, "its record is gone");
}

#[test]
fn workers_are_not_known_before_all_members_are_upgraded() {
    let mut server = Server::as_released(Arc::new(MemEngine::new()));
    let capabilities = |server: &Server| {
        let described = reading::namespace(&server.reader(), "default").expect("it is there");
        let said =
            described.namespace_info.and_then(|info| info.capabilities).expect("it has them");
        [said.worker_heartbeats, said.worker_poll_complete_on_shutdown]
    };
    server.hear(vec![heartbeat("a", "q")]);
    server.end_worker("a");
    assert_eq!((server.workers("").len(), server.poll_by("a").has_worker_ended), (0, false));
    assert_eq!(capabilities(&server), [false; 2]);
    server.upgrade();
    assert_eq!(capabilities(&server), [true; 2]);
}

#[test]
fn a_queue_is_described_for_the_builds_that_are_asked_for() {
    let mut server = Server::new();
    server.poll_by("a");
    let build_ids = vec![String::new(), "unknown".to_owned()];
    let request = DescribeTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("q"),
        api_mode: DescribeTaskQueueMode::Enhanced as i32,
        versions: Some(TaskQueueVersionSelection { build_ids, ..Default::default() }),
        task_queue_types: vec![TaskQueueType::Workflow as i32, TaskQueueType::Nexus as i32],
        report_task_reachability: true,
        ..Default::default()
    };
    let described = queue_reading::describe(&server.reader(), request).expect("it is readable");
    let shown = described.versions_info.values().map(|info| {
        let pollers: usize = info.types_info.values().map(|of_type| of_type.pollers.len()).sum();
        (info.task_reachability(), pollers)
    });
    let expected =
        [(BuildIdTaskReachability::Reachable, 1), (BuildIdTaskReachability::Unreachable, 0)];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}
