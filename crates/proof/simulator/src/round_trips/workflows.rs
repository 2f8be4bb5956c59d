//! A workflow of one activity, from its start to its result. Its worker polls at the same node.

use super::Cluster;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use structures::Reader;
use tasks::{DecidedGroup, SharedHost};
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{Command, ScheduleActivityTaskCommandAttributes};
use temporal_api::common::v1::{ActivityType, WorkflowExecution, WorkflowType};
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::{
    PollActivityTaskQueueRequest, PollWorkflowTaskQueueRequest,
    RespondActivityTaskCompletedRequest, RespondWorkflowTaskCompletedRequest,
    StartWorkflowExecutionRequest,
};
use workflows::{Answer, Ask, Call, Given, reading};

const NAMESPACE: &str = "default";
const WALL_MS: u64 = 1_700_000_000_000;
/// The tickets of a worker's polls, in the order in which they are served.
const FIRST_TASK: u64 = 1;
const ACTIVITY: u64 = 2;
const LAST_TASK: u64 = 3;

/// The client and the worker of one workflow.
#[derive(Clone)]
struct Worker {
    host: SharedHost,
    group: Arc<DecidedGroup>,
    member: u64,
    /// Names its face, its queue and its workflow.
    number: u64,
}

pub(super) fn count(cluster: &mut Cluster) {
    let decided = Arc::new(DecidedGroup::new(workflows::CODE, 3));
    let (host, founding) = (cluster.host(0), Arc::clone(&decided));
    let group = cluster.run(0, async move { founding.id(&*host).await.expect("it is founded") });
    cluster.await_placement();
    let mut number = 0;
    cluster.count("workflow", group, |cluster, slot| {
        number += 1;
        let (host, member) = (cluster.host(slot), cluster.world.nodes[slot].id.0);
        let worker = Worker { host, group: Arc::clone(&decided), member, number };
        let polling = worker.clone();
        cluster.run(slot, async move { polling.poll().await });
        Box::pin(async move { worker.run().await })
    });
}

impl Worker {
    /// A worker's polls wait before there is work.
    async fn poll(&self) {
        let (namespace, task_queue) = (NAMESPACE.to_owned(), self.queue());
        let poll = PollActivityTaskQueueRequest { namespace, task_queue, ..Default::default() };
        self.decide(Call::PollActivityTask, &poll, ACTIVITY).await;
        let PollActivityTaskQueueRequest { namespace, task_queue, .. } = poll;
        let poll = PollWorkflowTaskQueueRequest { namespace, task_queue, ..Default::default() };
        self.decide(Call::PollWorkflowTask, &poll, FIRST_TASK).await;
        self.decide(Call::PollWorkflowTask, &poll, LAST_TASK).await;
    }

    async fn run(&self) {
        let workflow_id = self.number.to_string();
        let start = StartWorkflowExecutionRequest {
            namespace: NAMESPACE.to_owned(),
            workflow_id: workflow_id.clone(),
            workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
            task_queue: self.queue(),
            ..Default::default()
        };
        self.decide(Call::StartWorkflow, &start, 0).await;
        let activity = ScheduleActivityTaskCommandAttributes {
            activity_id: "pay".to_owned(),
            activity_type: Some(ActivityType { name: "Pay".to_owned() }),
            task_queue: self.queue(),
            start_to_close_timeout: Some(prost_types::Duration { seconds: 60, nanos: 0 }),
            ..Default::default()
        };
        let schedule = Attributes::ScheduleActivityTaskCommandAttributes(Box::new(activity));
        self.complete(FIRST_TASK, schedule).await;
        let (reader, given) = self.given(ACTIVITY);
        let task = reading::activity_task(&reader, &given).ok().flatten().expect("it is open");
        let done = RespondActivityTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            ..Default::default()
        };
        self.decide(Call::CompleteActivity, &done, 0).await;
        let end = Attributes::CompleteWorkflowExecutionCommandAttributes(Box::default());
        self.complete(LAST_TASK, end).await;
        let (reader, execution) =
            (self.reader(), WorkflowExecution { workflow_id, run_id: String::new() });
        let place = reading::place(&reader, NAMESPACE, &execution, false).expect("it exists");
        assert!(reading::events(&reader, &place, usize::MAX).is_ok_and(|page| !page.is_open));
    }

    async fn complete(&self, ticket: u64, attributes: Attributes) {
        let (reader, given) = self.given(ticket);
        let task = reading::workflow_task(&reader, &given).ok().flatten().expect("it is open");
        let done = RespondWorkflowTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            commands: vec![Command { attributes: Some(attributes), ..Command::default() }],
            ..Default::default()
        };
        self.decide(Call::CompleteWorkflowTask, &done, 0).await;
    }

    /// What the last decision has given to a poll.
    fn given(&self, ticket: u64) -> (Reader, Given) {
        let reader = self.reader();
        let batch = workflows::notices::since(&reader, 0).expect("memory does not fail");
        let mut served = batch.notices.into_iter().flat_map(|notice| notice.served);
        let own = served.find(|served| served.face == self.number && served.ticket == ticket);
        (reader, own.and_then(|served| served.answer).expect("it is served").given.remove(0))
    }

    fn reader(&self) -> Reader {
        let group = self.group.known(&*self.host).expect("it was founded");
        Reader::open(&self.host.engine(), group).expect("memory does not fail")
    }

    fn queue(&self) -> Option<TaskQueue> {
        Some(TaskQueue { name: self.number.to_string(), ..TaskQueue::default() })
    }

    async fn decide(&self, call: Call, message: &impl Message, ticket: u64) {
        let ask = Ask {
            call: call as i32,
            message: message.encode_to_vec().into(),
            member: self.member,
            face: self.number,
            ticket,
            wall_ms: WALL_MS + self.host.wall_ms().unsigned_abs(),
            // The leader then takes the date from the first member that asks.
            voters: 1,
            ..Ask::default()
        };
        loop {
            let answer = self.group.run(&*self.host, true, ask.encode_to_vec().into()).await;
            let answer = Answer::decode(answer.expect("it is decided")).expect("it was encoded");
            if !answer.is_too_early {
                return assert_eq!(answer.code, 0, "{answer:?}");
            }
            self.host.pause(Duration::from_millis(100)).await;
        }
    }
}
