//! Whatever workflows do, they can all be ended, and nothing stays of them once their time is over.

use crate::callers::{child, named, start_and_update, update};
use crate::dates::every_ten_seconds;
use crate::server::{Server, queue, start};
use crate::{activity, cancel_timer, complete, seconds, signal, timer};
use bytes::Bytes;
use std::collections::BTreeSet;
use structures::Space;
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{
    Command, RequestCancelExternalWorkflowExecutionCommandAttributes as CancelOther,
    SignalExternalWorkflowExecutionCommandAttributes as SignalOther,
};
use temporal_api::common::v1::RetryPolicy;
use temporal_api::enums::v1::{ParentClosePolicy, ScheduleOverlapPolicy, TaskQueueKind};
use temporal_api::protocol::v1::Message;
use temporal_api::query::v1::WorkflowQuery;
use temporal_api::taskqueue::v1::{StickyExecutionAttributes, TaskQueue};
use temporal_api::workflowservice::v1::*;
use workflows::operator_reading::{OpenBreakers, open_workflows};
use workflows::{Ask, Call, Given, GivenKind, QueueLimits, reading};

/// Histories that are tried.
const SEEDS: u64 = 4;

/// Numbers that look random, and are the same in each run.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % sides
    }

    fn one<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.roll(all.len() as u64) as usize]
    }
}

fn namespace() -> String {
    "default".to_owned()
}

fn command(dice: &mut Dice) -> Attributes {
    let (id, other) = (dice.roll(4).to_string(), format!("w{}", dice.roll(6)));
    match dice.roll(12) {
        0..3 => activity(&id),
        3..5 => timer(&id, 1 + dice.roll(30) as i64),
        5 => cancel_timer(&id),
        6 | 7 => {
            let mut child = child(&other);
            if let Attributes::StartChildWorkflowExecutionCommandAttributes(command) = &mut child {
                use ParentClosePolicy::{Abandon, RequestCancel, Terminate};
                let policy = dice.one(&[Abandon, RequestCancel, Terminate]);
                command.parent_close_policy = policy as i32;
            }
            child
        }
        8 => {
            let (execution, signal_name) = (named(&other), "go".to_owned());
            let command = SignalOther { execution, signal_name, ..Default::default() };
            Attributes::SignalExternalWorkflowExecutionCommandAttributes(Box::new(command))
        }
        9 => {
            let command = CancelOther { workflow_id: other, ..Default::default() };
            Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(Box::new(command))
        }
        10 => Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default()),
        _ => complete(),
    }
}

/// What a worker says of the updates that came with a task.
fn answers(task: &PollWorkflowTaskQueueResponse, dice: &mut Dice) -> Vec<Message> {
    let mut said = Vec::new();
    for update in &task.messages {
        let kinds: [&[&str]; 4] =
            [&["Acceptance", "Response"], &["Acceptance"], &["Rejection"], &[]];
        said.extend(dice.one(&kinds).iter().map(|kind| {
            let type_url = format!("type.googleapis.com/temporal.api.update.v1.{kind}");
            Message {
                protocol_instance_id: update.protocol_instance_id.clone(),
                body: Some(prost_types::Any { type_url, value: Vec::new() }),
                ..Message::default()
            }
        }));
    }
    said
}

fn asks(name: &str, kind: TaskQueueKind) -> PollWorkflowTaskQueueRequest {
    let asked = TaskQueue { kind: kind as i32, ..queue(name).expect("it is one") };
    PollWorkflowTaskQueueRequest {
        namespace: namespace(),
        task_queue: Some(asked),
        ..Default::default()
    }
}

/// A worker takes a workflow task if there is one. Some never see it, and some die with it.
fn decide(server: &mut Server, dice: &mut Dice, poll: &PollWorkflowTaskQueueRequest) {
    let answer = server.ask(Call::PollWorkflowTask, poll, Ask::default());
    let Some(given) = answer.given.first() else {
        server.ask(Call::Leave, poll, Ask { place: answer.place, ..Ask::default() });
        return;
    };
    let fate = dice.roll(8);
    if fate == 0 {
        let given = Some(given.clone());
        server.ask(Call::GiveBack, &(), Ask { given, ..Ask::default() });
    }
    let Some(task) = server.workflow_task(given).filter(|_| fate > 1) else { return };
    let command =
        |dice: &mut Dice| Command { attributes: Some(command(dice)), ..Command::default() };
    let sticky = StickyExecutionAttributes {
        worker_task_queue: queue("own"),
        schedule_to_start_timeout: seconds(5),
    };
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: namespace(),
        messages: answers(&task, dice),
        task_token: task.task_token,
        commands: (0..dice.roll(4)).map(|_| command(dice)).collect(),
        sticky_attributes: (dice.roll(2) == 0).then_some(sticky),
        ..Default::default()
    };
    server.ask(Call::CompleteWorkflowTask, &request, Ask::default());
}

/// A worker takes an activity if there is one.
fn act(server: &mut Server, dice: &mut Dice) {
    let (namespace, task_queue) = (namespace(), queue("q"));
    let poll = PollActivityTaskQueueRequest { namespace, task_queue, ..Default::default() };
    let answer = server.ask(Call::PollActivityTask, &poll, Ask::default());
    let Some(given) = answer.given.first() else {
        let given = Some(Given { kind: GivenKind::Activity as i32, ..Given::default() });
        server.ask(Call::Leave, &poll, Ask { place: answer.place, given, ..Ask::default() });
        return;
    };
    let task = reading::activity_task(&server.reader(), given).expect("it is readable");
    let (namespace, Some(task)) = (poll.namespace, task) else { return };
    let task_token = task.task_token;
    match dice.roll(4) {
        0 => {}
        1 => {
            let failed =
                RespondActivityTaskFailedRequest { namespace, task_token, ..Default::default() };
            server.ask(Call::FailActivity, &failed, Ask::default());
        }
        _ => {
            let done =
                RespondActivityTaskCompletedRequest { namespace, task_token, ..Default::default() };
            server.ask(Call::CompleteActivity, &done, Ask::default());
        }
    }
}

/// A caller wants something of a workflow.
fn call(server: &mut Server, dice: &mut Dice, (id, request_id): (&str, &str)) {
    let (namespace, execution) = (namespace(), named(id));
    match dice.roll(10) {
        0..3 => {
            let workflow_run_timeout = seconds(dice.one(&[0, 40]));
            let request_id = request_id.to_owned();
            let start =
                StartWorkflowExecutionRequest { request_id, workflow_run_timeout, ..start(id) };
            server.ask(Call::StartWorkflow, &start, Ask::default());
        }
        3 | 4 => drop(server.ask(Call::Signal, &signal(id, request_id), Ask::default())),
        5 => drop(server.ask(Call::Update, &update(id, dice.one(&["1", "2"])), Ask::default())),
        6 => {
            let query = Some(WorkflowQuery { query_type: "q".to_owned(), ..Default::default() });
            let query = QueryWorkflowRequest { namespace, execution, query, ..Default::default() };
            server.ask(Call::Query, &query, Ask::default());
        }
        7 => {
            let start = start_and_update(id, request_id);
            server.ask(Call::MultiOperation, &start, Ask::default());
        }
        8 => {
            let start = SignalWithStartWorkflowExecutionRequest {
                namespace,
                workflow_id: id.to_owned(),
                workflow_type: start(id).workflow_type,
                task_queue: queue("q"),
                signal_name: "go".to_owned(),
                request_id: request_id.to_owned(),
                workflow_start_delay: seconds(dice.one(&[0, 9])),
                ..Default::default()
            };
            server.ask(Call::SignalWithStart, &start, Ask::default());
        }
        _ => {
            let start = StartWorkflowExecutionRequest {
                request_id: request_id.to_owned(),
                cron_schedule: "* * * * *".to_owned(),
                workflow_execution_timeout: seconds(200),
                retry_policy: Some(RetryPolicy::default()),
                ..start(id)
            };
            server.ask(Call::StartWorkflow, &start, Ask::default());
        }
    }
}

/// An operator interferes.
fn interfere(server: &mut Server, dice: &mut Dice, (id, request_id): (&str, &str)) {
    let (namespace, execution) = (namespace(), named(id));
    let workflow_execution = execution.clone();
    macro_rules! ask {
        ($call:ident, $request:ident { $($field:ident $(: $value:expr)?),* }) => {{
            let request = $request { namespace, $($field $(: $value)?,)* ..Default::default() };
            server.ask(Call::$call, &request, Ask::default())
        }};
    }
    let all = true;
    match dice.roll(9) {
        0 => ask!(RequestCancel, RequestCancelWorkflowExecutionRequest { workflow_execution }),
        1 => ask!(Terminate, TerminateWorkflowExecutionRequest { workflow_execution }),
        2 => {
            let request = DeleteWorkflowExecutionRequest { namespace, workflow_execution };
            server.ask(Call::Delete, &request, Ask::default())
        }
        3 => {
            let workflow_task_finish_event_id = dice.one(&[4, 7, 10]);
            let request_id = request_id.to_owned();
            ask!(
                Reset,
                ResetWorkflowExecutionRequest {
                    workflow_execution,
                    workflow_task_finish_event_id,
                    request_id
                }
            )
        }
        4 => {
            let activity = Some(pause_activity_request::Activity::Type("Pay".to_owned()));
            ask!(PauseActivity, PauseActivityRequest { execution, activity })
        }
        5 => {
            let activity = Some(unpause_activity_request::Activity::UnpauseAll(all));
            ask!(UnpauseActivity, UnpauseActivityRequest { execution, activity })
        }
        6 => {
            let activity = Some(reset_activity_request::Activity::MatchAll(all));
            let restore_original_options = dice.one(&[false, true]);
            ask!(
                ResetActivity,
                ResetActivityRequest { execution, activity, restore_original_options }
            )
        }
        7 => {
            let (in_flight, rate) = (dice.one(&[0, 1, 2]), dice.one(&[0.0, 1.0]));
            ask!(SetQueue, QueueLimits { queue: "q".to_owned(), in_flight, rate })
        }
        _ => {
            use ScheduleOverlapPolicy::{AllowAll, BufferAll, CancelOther, TerminateOther};
            let policy = dice.one(&[AllowAll, BufferAll, CancelOther, TerminateOther]);
            server.ask(Call::CreateSchedule, &every_ten_seconds(policy), Ask::default())
        }
    };
}

/// Workers that do not die have all workflows complete. Those that wait for nothing need a signal.
fn end_all(server: &mut Server) {
    let no_limits =
        QueueLimits { namespace: namespace(), queue: "q".to_owned(), ..Default::default() };
    server.ask(Call::SetQueue, &no_limits, Ask::default());
    let (namespace, schedule_id) = (namespace(), "s".to_owned());
    let schedule = DeleteScheduleRequest { namespace, schedule_id, ..Default::default() };
    server.ask(Call::DeleteSchedule, &schedule, Ask::default());
    let poll = asks("q", TaskQueueKind::Normal);
    for round in 0..10 {
        let open =
            open_workflows(&server.reader(), "default", false, 1000, &OpenBreakers::new(), 0);
        for one in open.expect("there is such a namespace").0 {
            server.ask(Call::Signal, &signal(&one.id, &format!("end {round}")), Ask::default());
        }
        loop {
            let (task, place) = server.poll();
            let Some(task) = task else {
                server.ask(Call::Leave, &poll, place);
                break;
            };
            server.complete(&task, vec![complete()]);
        }
        // A task that was tried often has more time.
        server.pass(700);
    }
}

pub(crate) fn records(server: &Server, space: Space) -> Vec<Bytes> {
    let reader = server.reader();
    let found = reader.scan(&[space as u8], &[space as u8 + 1]);
    found.map(|pair| pair.expect("it is readable").0).collect()
}

#[test]
#[ignore = "processes"]
fn all_workflows_can_be_ended_and_nothing_stays_of_them() {
    let own = asks("own", TaskQueueKind::Sticky);
    for seed in 1..=SEEDS {
        let (mut server, mut dice) = (Server::new(), Dice(seed));
        for step in 0..300 {
            let who = (&*format!("w{}", dice.roll(6)), &*step.to_string());
            if dice.roll(3) == 0 {
                interfere(&mut server, &mut dice, who);
            } else {
                call(&mut server, &mut dice, who);
            }
            decide(&mut server, &mut dice, &own);
            decide(&mut server, &mut dice, &asks("q", TaskQueueKind::Normal));
            act(&mut server, &mut dice);
            match dice.roll(40) {
                0 => server.change_leader(),
                1..9 => server.pass(step % 12),
                _ => {}
            }
        }
        end_all(&mut server);
        let open = open_workflows(&server.reader(), "default", false, 9, &OpenBreakers::new(), 0);
        assert_eq!(open, Ok((Vec::new(), false)), "seed {seed}");
        server.pass(4 * 24 * 3600);
        (0..20).for_each(|_| server.pass(0));
        for space in [Space::Keys, Space::Order, Space::Deadlines] {
            assert_eq!(records(&server, space), Vec::<Bytes>::new(), "{space:?}, seed {seed}");
        }
        // Those of deleted runs go in the background.
        let deleted = records(&server, Space::Deleted);
        let deleted: BTreeSet<&[u8]> = deleted.iter().map(|name| &name[1..]).collect();
        let elements = records(&server, Space::Elements);
        let left = elements.iter().find(|name| !deleted.contains(&name[1..13]));
        assert_eq!(left, None, "seed {seed}");
    }
}
