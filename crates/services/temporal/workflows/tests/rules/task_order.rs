//! When workers get tasks: by priority, and with jitter after a failure.

use crate::limited_queues::{order, steps, take_all};
use crate::operators::{fail, finish};
use crate::server::{Server, start};
use std::sync::Arc;
use store::MemEngine;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::Priority;
use temporal_api::namespace::v1::UpdateNamespaceInfo;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call};

fn priority(priority_key: i32) -> Priority {
    Priority { priority_key, ..Priority::default() }
}

fn start_with(server: &mut Server, id: &str, key: i32) {
    server.done::<()>(
        Call::StartWorkflow,
        &StartWorkflowExecutionRequest { priority: Some(priority(key)), ..start(id) },
    );
}

#[test]
fn workflow_tasks_go_by_priority_and_older_ones_have_the_default() {
    let mut server = Server::at_level_5(Arc::new(MemEngine::new()));
    start_with(&mut server, "old", 1);
    server.upgrade();
    for (id, key) in [("a", 99), ("b", 5), ("c", -1), ("d", 2), ("e", 4)] {
        start_with(&mut server, id, key);
    }
    let next = |server: &mut Server| Some(server.poll().0?.workflow_execution?.workflow_id);
    assert_eq!(next(&mut server).as_deref(), Some("d"));
    start_with(&mut server, "urgent", 1);
    assert_eq!(next(&mut server).as_deref(), Some("urgent"));
    server.change_leader();
    assert_eq!(
        Vec::from_iter(std::iter::from_fn(|| next(&mut server))),
        ["old", "c", "e", "a", "b"]
    );
}

#[test]
fn activities_have_their_own_priority_or_their_workflow_s() {
    for has_limits in [false, true] {
        let mut server = Server::new();
        if has_limits {
            server.allow_one_activity();
        }
        start_with(&mut server, "a", 2);
        let mut commands = steps(4);
        for (command, key) in commands.iter_mut().zip([5, 3, 0, 1]) {
            if let Attributes::ScheduleActivityTaskCommandAttributes(command) = command {
                command.priority = Some(priority(key));
            }
        }
        let task = server.poll().0.expect("it is scheduled");
        server.complete(&task, commands);
        let first = server.poll_activity().expect("it is scheduled");
        fail(&mut server, &first);
        server.pass(1);
        for (id, attempt) in [("3", 2), ("2", 1), ("1", 1), ("0", 1)] {
            let next = server.poll_activity().expect("it is scheduled");
            assert_eq!((next.activity_id.as_str(), next.attempt), (id, attempt));
            finish(&mut server, &next);
        }
    }
}

fn set_jitter(server: &mut Server, text: &str) -> String {
    let data = [("activityRetryJitter".to_owned(), text.to_owned())].into();
    let update_info = Some(UpdateNamespaceInfo { data, ..Default::default() });
    let request = UpdateNamespaceRequest {
        namespace: "default".to_owned(),
        update_info,
        ..Default::default()
    };
    server.ask(Call::UpdateNamespace, &request, Ask::default()).text
}

#[test]
fn jitter_spreads_retries_over_its_share_of_the_backoff() {
    for (jitter, least_ms) in [("", 1000), ("50%", 500), ("1", 0)] {
        let mut server = Server::new();
        assert_eq!(set_jitter(&mut server, jitter), "");
        order(&mut server, "a", steps(100));
        take_all(&mut server, None).iter().for_each(|attempt| fail(&mut server, attempt));
        let times = server
            .describe("a")
            .pending_activities
            .into_iter()
            .filter_map(|it| it.next_attempt_schedule_time);
        let pauses: Vec<_> =
            times.map(|at| at.seconds % 100 * 1000 + i64::from(at.nanos) / 1_000_000).collect();
        assert_eq!(pauses.len(), 100);
        assert!(pauses.iter().all(|ms| (least_ms..=1000).contains(ms)), "{pauses:?}");
        for tenth in least_ms / 100..10 {
            assert!(pauses.iter().any(|ms| ms / 100 == tenth), "{pauses:?}");
        }
    }
    for wrong in ["50", "101%", "-1%", "NaN", "yes"] {
        assert!(set_jitter(&mut Server::new(), wrong).contains("0% to 100%"), "{wrong}");
    }
}
