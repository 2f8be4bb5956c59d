//! A group with one member, with its time in the test's hands.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term};
use prost::Message;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use store::{
    Content, Engine, Envelope, MemEngine, Outcome, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use structures::{Outcome as Decided, Reader, Request};
use temporal_api::command::v1::Command;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::{WorkflowExecution, WorkflowType};
use temporal_api::history::v1::HistoryEvent;
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::*;
use workflows::reading::{self, Place};
use workflows::{Answer, Ask, Call, Given};

pub(crate) const GROUP: GroupId = GroupId(16);
/// The date at the beginning.
const BEGUN_MS: u64 = 1_700_000_000_000;

pub(crate) struct Server {
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    term: Term,
    pub(crate) now: Monotonic,
    /// The member whose clients ask: its number, and that of its start.
    pub(crate) member: (u64, u64),
    pub(crate) voters: u32,
    /// How far wall clocks are ahead.
    pub(crate) ahead_ms: u64,
    /// Whether that member has a copy of the group, and so knows the term.
    pub(crate) has_copy: bool,
    /// Another one after a restore.
    pub(crate) cluster: u64,
    tickets: u64,
    logged: VecDeque<Bytes>,
}

impl Server {
    pub(crate) fn new() -> Server {
        Server::on(Arc::new(MemEngine::new()))
    }

    pub(crate) fn on(engine: Arc<dyn Engine>) -> Server {
        let mut server = Server::as_released(engine);
        server.upgrade();
        server
    }

    /// As in a rolling upgrade: the group is at feature level 4.
    pub(crate) fn as_released(engine: Arc<dyn Engine>) -> Server {
        let kind = workflows::kind();
        let opened = StateMachine::open(Arc::clone(&engine), GROUP, kind, StoreLimits::default());
        let machine = opened.expect("it is empty");
        let (now, logged) = (Monotonic(0), VecDeque::new());
        let (term, member, voters, ahead_ms, tickets) = (Term(1), (1, 77), 1, 0, 0);
        Server {
            engine,
            machine,
            term,
            now,
            member,
            voters,
            ahead_ms,
            has_copy: true,
            cluster: 1,
            tickets,
            logged,
        }
    }

    /// All members speak feature level 6.
    pub(crate) fn upgrade(&mut self) {
        self.raise_level(6);
    }

    /// As before an upgrade from the last release is finalized.
    pub(crate) fn at_level_5(engine: Arc<dyn Engine>) -> Server {
        let mut server = Server::as_released(engine);
        server.raise_level(5);
        server
    }

    pub(crate) fn raise_level(&mut self, level: u32) {
        let command = store::FrameCommand::RaiseRules { level }.encode();
        let envelope = Envelope { session: SessionId::LEADER, command, ..Envelope::default() };
        let position = LogPosition::new(self.term, self.machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        self.machine.apply(vec![entry]).expect("the engine works");
        assert_eq!(self.reader().feature_level(), level);
    }

    /// Another leader begins, with nothing but the state. Members tell it their clocks.
    pub(crate) fn change_leader(&mut self) {
        self.term = Term(self.term.0 + 1);
        self.ask(Call::Report, &(), Ask::default());
    }

    fn decide(&mut self, body: Bytes) {
        let command = Request { takes_space: true, body }.to_bytes();
        let envelope = Envelope { session: SessionId::LEADER, command, ..Envelope::default() };
        let decided = self.machine.decide(self.term, vec![envelope.encode()], self.now);
        self.logged.extend(decided.expect("the engine works"));
    }

    fn apply(&mut self) -> Bytes {
        let command = self.logged.pop_front().expect("it was decided");
        let index = self.machine.applied().index + 1;
        let session = SessionId { member: NodeId(1), incarnation: index };
        let opening = store::FrameCommand::OpenSession.encode();
        let command = Envelope::decode(command).expect("it was encoded").command;
        let envelope = |command, sequence| {
            Envelope { session, sequence, command, ..Envelope::default() }.encode()
        };
        let entry = |index, bytes| {
            let position = LogPosition::new(self.term, index);
            ToApply { position, content: Content::Command(bytes) }
        };
        let entries =
            vec![entry(index, envelope(opening, 0)), entry(index + 1, envelope(command, 1))];
        let applied = self.machine.apply(entries).expect("the engine works");
        match &applied.answers.last().expect("it is answered").outcome {
            Outcome::Done(answer) => match answer.open::<Decided>() {
                Some(Decided::Done(answer)) => answer.clone(),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Lets time pass, and deadlines with it.
    pub(crate) fn pass(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
        for _ in 0..3 {
            self.decide(Bytes::new());
            self.apply();
        }
    }

    /// Lets so many steps of background work happen, each under a new leader.
    pub(crate) fn pass_with_failovers(&mut self, steps: usize) {
        for _ in 0..steps {
            self.change_leader();
            self.pass(1);
        }
    }

    /// The number of records whose names begin with this, once deleted ones are removed.
    pub(crate) fn records(&mut self, prefix: &[u8]) -> usize {
        while self.machine.background_step(1000).expect("the engine works") {}
        self.reader().scan(prefix, &store::after_prefix(prefix)).count()
    }

    pub(crate) fn count(&self, query: &str) -> u64 {
        reading::count(&self.reader(), "default", query, &|| true).expect(query).0
    }

    pub(crate) fn ask(&mut self, call: Call, message: &impl Message, more: Ask) -> Answer {
        let wall_ms = BEGUN_MS + self.now.since(Monotonic(0)).as_millis() as u64 + self.ahead_ms;
        let wall_ms = if self.has_copy { wall_ms } else { 0 };
        let ask = Ask {
            call: call as i32,
            message: message.encode_to_vec().into(),
            member: self.member.0,
            face: self.member.1,
            wall_ms,
            voters: self.voters,
            cluster: self.cluster,
            term: if more.term == 0 { self.term.0 } else { more.term },
            ..more
        };
        self.decide(ask.encode_to_vec().into());
        Answer::decode(self.apply()).expect("it was encoded")
    }

    /// As `ask`, for calls that must succeed.
    pub(crate) fn done<M: Message + Default>(&mut self, call: Call, message: &impl Message) -> M {
        let answer = self.ask(call, message, Ask::default());
        assert_eq!((answer.code, answer.text.as_str()), (0, ""));
        M::decode(answer.message).expect("it was encoded")
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader::open(&self.engine, GROUP).expect("it is readable")
    }

    pub(crate) fn start(&mut self, id: &str) -> String {
        let response: StartWorkflowExecutionResponse = self.done(Call::StartWorkflow, &start(id));
        response.run_id
    }

    /// A worker asks for a workflow task, and waits if there is none.
    pub(crate) fn poll(&mut self) -> (Option<PollWorkflowTaskQueueResponse>, Ask) {
        let request = PollWorkflowTaskQueueRequest {
            namespace: "default".to_owned(),
            task_queue: queue("q"),
            identity: "worker".to_owned(),
            ..Default::default()
        };
        self.tickets += 1;
        let more = Ask { ticket: self.tickets, ..Ask::default() };
        let answer = self.ask(Call::PollWorkflowTask, &request, more.clone());
        assert_eq!(answer.text, "");
        let more = Ask { place: answer.place, ..more };
        (answer.given.first().and_then(|given| self.workflow_task(given)), more)
    }

    pub(crate) fn workflow_task(&self, given: &Given) -> Option<PollWorkflowTaskQueueResponse> {
        reading::workflow_task(&self.reader(), given).expect("it is readable")
    }

    pub(crate) fn poll_activity(&mut self) -> Option<PollActivityTaskQueueResponse> {
        let request = PollActivityTaskQueueRequest {
            namespace: "default".to_owned(),
            task_queue: queue("q"),
            identity: "worker".to_owned(),
            ..Default::default()
        };
        let answer = self.ask(Call::PollActivityTask, &request, Ask::default());
        let given = answer.given.first()?;
        reading::activity_task(&self.reader(), given).expect("it is readable")
    }

    pub(crate) fn complete(
        &mut self,
        task: &PollWorkflowTaskQueueResponse,
        commands: Vec<Attributes>,
    ) -> Answer {
        let command = |attributes| Command { attributes: Some(attributes), ..Command::default() };
        let request = RespondWorkflowTaskCompletedRequest {
            namespace: "default".to_owned(),
            task_token: task.task_token.clone(),
            commands: commands.into_iter().map(command).collect(),
            identity: "worker".to_owned(),
            ..Default::default()
        };
        self.ask(Call::CompleteWorkflowTask, &request, Ask::default())
    }

    pub(crate) fn describe(&self, id: &str) -> DescribeWorkflowExecutionResponse {
        let execution = WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() };
        reading::describe(&self.reader(), "default", &execution).expect("there is a run")
    }

    /// The queue gives out one activity at a time.
    pub(crate) fn allow_one_activity(&mut self) -> workflows::QueueLimits {
        let limits = workflows::QueueLimits {
            namespace: "default".to_owned(),
            queue: "q".to_owned(),
            in_flight: 1,
            ..workflows::QueueLimits::default()
        };
        self.done::<()>(Call::SetQueue, &limits);
        limits
    }

    /// The id of a workflow's last run.
    pub(crate) fn current(&self, id: &str) -> String {
        let info = self.describe(id).workflow_execution_info.expect("it is described");
        info.execution.expect("it is named").run_id
    }

    /// What this member was told last for a client of its own.
    pub(crate) fn served(&self, since: u64) -> Vec<Answer> {
        let batch = workflows::notices::since(&self.reader(), since).expect("it is readable");
        let served = batch.notices.into_iter().flat_map(|notice| notice.served);
        served.filter_map(|served| served.answer).collect()
    }

    /// The names of all events, as people see them. Their ids are dense.
    pub(crate) fn history(&self, id: &str, run_id: &str) -> Vec<String> {
        let name = |(at, event): (usize, &HistoryEvent)| {
            assert_eq!(event.event_id, at as i64 + 1);
            event.event_type().as_str_name().trim_start_matches("EVENT_TYPE_").to_lowercase()
        };
        self.events(id, run_id).iter().enumerate().map(name).collect()
    }

    pub(crate) fn events(&self, id: &str, run_id: &str) -> Vec<HistoryEvent> {
        let execution = WorkflowExecution { workflow_id: id.to_owned(), run_id: run_id.to_owned() };
        let reader = self.reader();
        let place: Place =
            reading::place(&reader, "default", &execution, false).expect("there is a run");
        reading::events(&reader, &place, usize::MAX).expect("it is readable").events
    }
}

pub(crate) fn queue(name: &str) -> Option<TaskQueue> {
    Some(TaskQueue { name: name.to_owned(), ..TaskQueue::default() })
}

pub(crate) fn start(id: &str) -> StartWorkflowExecutionRequest {
    StartWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
        task_queue: queue("q"),
        request_id: format!("start-{id}"),
        ..Default::default()
    }
}
