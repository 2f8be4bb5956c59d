//! Decides requests at the leader, one after the other.
//!
//! Each runs in a frame (`structures::frame`), which ends one that takes too much, or panics. It
//! then changes nothing, so neither this leader nor the next one suffers from it.

use crate::activities::activity_results::{self as results, Named};
use crate::activities::{activity, activity_operator};
use crate::dates::DateKeeper;
use crate::exchange::{Answer, Ask, Call, Given, GivenKind, QueueLimits, TaskEnd, Token};
use crate::failure::{Code, Failure, Refusal, Result, invalid, not_found};
use crate::limits::DEADLINES_AT_ONCE;
use crate::names::Line;
use crate::namespaces::deletion;
use crate::notices::NoticeBoard;
use crate::queues::limited_queues;
use crate::queues::queue_limits::Verdict;
use crate::queues::task_queue::{Learned, Lines, QueueMemory};
use crate::records::QueuedWorker;
use crate::runs::{
    commands, external, multi_operation, reset, run_options, signals, sql_starts, starts, updates,
    workflow_task,
};
use crate::search::index;
use crate::versioning::{deployments, routing};
use crate::work::Work;
use crate::{batches, counted_input, namespaces, queries, request_ids, schedules, timers, workers};
use bytes::Bytes;
use clocks::{Monotonic, Term};
use mutants::Threshold;
use prost::Message;
use store::{Decider, Kind, Shortage, StateView, StoreFailure};
use structures::frame::{Budget, Clock};
use structures::{Decisions, Draft, Input, Reader};
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::enums::v1::{TaskQueueKind, WorkflowTaskFailedCause};
use temporal_api::history::v1::{
    WorkflowExecutionSignaledEventAttributes, WorkflowTaskFailedEventAttributes,
};
use temporal_api::workflowservice::v1::*;

/// The number of this kind of groups (`store::MachineKind::code`).
pub const CODE: u8 = 6;
/// From this feature level on, members know the kind.
pub const FEATURE_LEVEL: u32 = 4;

/// The kind of groups that hold workflows.
#[must_use]
pub fn kind() -> Kind {
    kind_with(decider)
}

/// As [`kind`], with a host's decider.
#[must_use]
pub fn kind_with(decider: fn() -> Box<dyn Decider>) -> Kind {
    structures::kind_with(CODE, Shortage::Tables, decider)
}

/// As [`decider`], with a limit on the processor time of each decision.
#[must_use]
pub fn decider_with_clock(clock: Clock) -> Box<dyn Decider> {
    Box::new(WorkflowDecider { clock: Some(clock), ..WorkflowDecider::default() })
}

#[must_use]
pub fn decider() -> Box<dyn Decider> {
    Box::new(WorkflowDecider::default())
}

/// What the leader knows of one leadership.
#[derive(Default)]
struct WorkflowDecider {
    term: Term,
    decisions: Decisions,
    dates: DateKeeper,
    queues: QueueMemory,
    board: NoticeBoard,
    clock: Option<Clock>,
    /// Saves a read in each decision once the search index is complete.
    has_index: bool,
}

impl Decider for WorkflowDecider {
    fn begin(&mut self, term: Term) {
        self.term = term;
    }

    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> std::result::Result<Bytes, StoreFailure> {
        let reader = Reader::of(state)?;
        if self.decisions.begin(reader.progress()) {
            self.dates.begin(reader.progress().time_ms, now);
            self.queues.begin(&reader, now)?;
            self.board = NoticeBoard::open(&reader)?;
            self.has_index = false;
        }
        self.has_index = self.has_index || index::is_complete(&reader)?;
        let budget = Budget::of_decision(&request, self.clock);
        let ask = match Input::decode(request) {
            Input::DueTimers => None,
            Input::Request(body) => Some(Ask::decode(body).unwrap_or_default()),
            Input::Unreadable => Some(Ask { call: -1, ..Ask::default() }),
        };
        let is_fresh = |ask: &&Ask| ask.member != 0 && [0, self.term.0].contains(&ask.term);
        if let Some(ask) = ask.as_ref().filter(is_fresh) {
            self.dates.hear(ask.member, ask.wall_ms, ask.voters as usize, now);
            self.queues.hear(ask, now);
        }
        // Until the date is known, the last one stays. So deadlines that it has passed meanwhile
        // are noticed then.
        let is_dated = self.dates.is_known();
        let now_ms = if is_dated { self.dates.date_ms(now) } else { reader.progress().time_ms };
        let occasion = Occasion { reader: &reader, now_ms, now, budget };
        let is_report = ask.as_ref().is_some_and(|ask| ask.call == Call::Report as i32);
        let logged = match &ask {
            _ if !is_dated && !is_report => Err(Answer::too_early()),
            Some(ask) => self.on_ask(&occasion, ask)?,
            None => self.on_time(&occasion)?,
        };
        Ok(logged.unwrap_or_else(|refusal| {
            let refusal = refusal.encode_to_vec().into();
            let short = || Answer::refused(too_large()).encode_to_vec().into();
            self.decisions.log_or_refuse(now_ms, Vec::new(), refusal, short).encode()
        }))
    }
}

/// What all tries at one decision have in common.
struct Occasion<'a> {
    reader: &'a Reader,
    now_ms: u64,
    now: Monotonic,
    /// Of each try.
    budget: Budget,
}

/// An entry for the log, or the answer to a request that changes nothing.
type Logged = std::result::Result<Bytes, Answer>;

/// Why a try has left no entry.
enum Undone {
    Refused(Refusal),
    /// See [`Failure::BadCommand`].
    BadCommand(i32, String),
    /// It takes more than its frame or the log allows.
    TooMuch(Refusal),
}

fn too_large() -> Refusal {
    Refusal::new(Code::ResourceExhausted, "the change is too large for one entry of the log")
}

impl Undone {
    fn into_answer(self) -> Answer {
        Answer::refused(match self {
            Undone::Refused(refusal) | Undone::TooMuch(refusal) => refusal,
            Undone::BadCommand(_, text) => Refusal::new(Code::InvalidArgument, text),
        })
    }
}

impl WorkflowDecider {
    fn on_ask(
        &mut self,
        occasion: &Occasion<'_>,
        ask: &Ask,
    ) -> std::result::Result<Logged, StoreFailure> {
        let (cause, text) = match self.attempt(occasion, |work| answer(work, ask))? {
            Ok(entry) => return Ok(Ok(entry)),
            Err(Undone::BadCommand(cause, text)) => (cause, text),
            Err(Undone::TooMuch(refusal)) if ask.call == Call::CompleteWorkflowTask as i32 => {
                (WorkflowTaskFailedCause::RequestTooLarge as i32, refusal.text)
            }
            Err(undone) => return Ok(Err(undone.into_answer())),
        };
        // Nothing of the workflow task counts but that it has failed.
        let failed = self.attempt(occasion, |work| {
            let end: TaskEnd = read(ask)?;
            let token = held(work, &end.namespace, &end.task_token)?;
            commands::refuse(work, &token, cause, &text)?;
            Ok(Answer::refused(Refusal::new(Code::InvalidArgument, &text)))
        })?;
        Ok(failed.map_err(Undone::into_answer))
    }

    /// Handles deadlines that have come. One that cannot be carried out must not hold up the
    /// others: those before it get a decision of their own, and it is put off once it is the first.
    fn on_time(&mut self, occasion: &Occasion<'_>) -> std::result::Result<Logged, StoreFailure> {
        let mut count_max = Threshold::WorkflowDeadlines.of(DEADLINES_AT_ONCE);
        loop {
            let mut round = timers::Round { count_max, begun: 0, handled: 0 };
            let handle =
                |work: &mut Work<'_>| timers::on_time(work, &mut round).map(|()| Answer::default());
            count_max = match self.attempt(occasion, handle)? {
                Ok(entry) => {
                    Threshold::WorkflowDeadlines.crossed_if(round.begun == count_max);
                    return Ok(Ok(entry));
                }
                Err(undone) if count_max == 0 => return Ok(Err(undone.into_answer())),
                Err(_) if round.handled < round.begun => round.handled,
                // What they cause together is too much.
                Err(_) => usize::from(round.begun > 1),
            };
        }
    }

    /// Runs a request and what it causes in a frame, and logs the changes.
    fn attempt(
        &mut self,
        occasion: &Occasion<'_>,
        run: impl FnOnce(&mut Work<'_>) -> Result<Answer>,
    ) -> std::result::Result<std::result::Result<Bytes, Undone>, StoreFailure> {
        let Occasion { reader, now_ms, now, .. } = *occasion;
        let number = self.decisions.number();
        let ran = occasion.budget.clone().run(|| {
            let draft = Draft::new(reader, self.decisions.pending());
            let lines = Lines { memory: &self.queues, now, learned: Learned::default() };
            let mut work = Work::new(draft, number, now_ms, lines);
            if !self.has_index {
                index::begin(&mut work)?;
            }
            let answer = run(&mut work)?;
            finish(&mut work)?;
            self.board.post(&mut work, number);
            let has_numbers = work.has_numbers(number);
            Ok(has_numbers.then(|| (answer, work.draft.into_changes(), work.lines.learned)))
        });
        let (answer, changes, mut learned) = match ran {
            Ok(Ok(Some(decided))) => decided,
            Ok(Ok(None)) => return Ok(Err(Undone::TooMuch(too_large()))),
            Ok(Err(Failure::Refused(refusal))) => return Ok(Err(Undone::Refused(refusal))),
            Ok(Err(Failure::BadCommand(cause, text))) => {
                return Ok(Err(Undone::BadCommand(cause, text)));
            }
            Ok(Err(Failure::Broken(failure))) => return Err(failure),
            Err(stopped) => return Ok(Err(Undone::TooMuch(stopped.into()))),
        };
        let Some(logged) = self.decisions.log(now_ms, changes, answer.encode_to_vec().into())
        else {
            return Ok(Err(Undone::TooMuch(too_large())));
        };
        self.board.learn(std::mem::take(&mut learned.posted));
        self.queues.learn(learned, &logged.changes, now);
        Ok(Ok(logged.encode()))
    }
}

/// Carries out what runs do to each other, and writes them.
fn finish(work: &mut Work<'_>) -> Result<()> {
    let mut done = 0;
    while let Some(effect) = work.next_effect(done) {
        external::carry_out(work, effect)?;
        done += 1;
    }
    for (namespace, queue) in std::mem::take(&mut work.freed) {
        limited_queues::dispatch_all(work, namespace, &queue)?;
    }
    work.finish();
    Ok(())
}

fn read<M: Message + Default>(ask: &Ask) -> Result<M> {
    counted_input::decode(ask.message.clone())
        .or_else(|error| invalid(format!("the request: {error}")))
}

fn token_of(bytes: &Bytes) -> Result<Token> {
    match Token::decode(bytes.clone()) {
        Ok(token) if token != Token::default() => Ok(token),
        _ => invalid("Invalid TaskToken."),
    }
}

/// Reads a request, with the number of its namespace.
macro_rules! named {
    ($work:ident, $ask:ident, $request:ty, |$namespace:ident, $found:ident| $run:expr) => {{
        let $found: $request = read($ask)?;
        let $namespace = namespaces::number($work, &$found.namespace)?;
        $run
    }};
}

/// The task that a worker names. Its rights are those on the namespace that it says.
fn held(work: &Work<'_>, namespace: &str, token: &Bytes) -> Result<Token> {
    let token = token_of(token)?;
    let is_it = namespaces::number(work, namespaces::or_default(namespace))? == token.namespace;
    if is_it { Ok(token) } else { invalid("Invalid TaskToken.") }
}

fn answer(work: &mut Work<'_>, ask: &Ask) -> Result<Answer> {
    let done = |()| Answer::default();
    match Call::try_from(ask.call) {
        Ok(Call::Report) => Ok(Answer::default()),
        Ok(Call::Leave) => leave(work, ask).map(done),
        Ok(Call::GiveBack) => give_back(work, &ask.given.clone().unwrap_or_default()).map(done),
        Ok(Call::PollWorkflowTask | Call::PollActivityTask) => poll(work, ask),
        Ok(Call::CompleteWorkflowTask) => {
            let request: RespondWorkflowTaskCompletedRequest = read(ask)?;
            let token = held(work, &request.namespace, &request.task_token)?;
            commands::complete(work, &token, request)
        }
        Ok(Call::FailWorkflowTask) => {
            let request: RespondWorkflowTaskFailedRequest = read(ask)?;
            let token = held(work, &request.namespace, &request.task_token)?;
            let failed = WorkflowTaskFailedEventAttributes {
                cause: request.cause,
                failure: request.failure,
                identity: request.identity,
                binary_checksum: request.binary_checksum,
                ..WorkflowTaskFailedEventAttributes::default()
            };
            commands::fail(work, &token, failed).map(done)
        }
        Ok(Call::AnswerQuery) => {
            let request: RespondQueryTaskCompletedRequest = read(ask)?;
            let token = held(work, &request.namespace, &request.task_token)?;
            queries::answer_alone(work, &token, request).map(done)
        }
        Ok(Call::ResetSticky) => {
            let found = named!(work, ask, ResetStickyTaskQueueRequest, |namespace, request| {
                let execution = request.execution.unwrap_or_default();
                signals::find_open(work, namespace, &execution, "")
            });
            let mut run = found?;
            run.record.sticky = None;
            work.keep(run);
            Ok(Answer::default())
        }
        Ok(Call::EndWorker) => {
            named!(work, ask, ShutdownWorkerRequest, |namespace, request| {
                workers::end(work, namespace, request).map(done)
            })
        }
        Ok(Call::WorkerHeartbeats) => {
            named!(work, ask, RecordWorkerHeartbeatRequest, |namespace, request| {
                workers::hear(work, namespace, request.worker_heartbeat).map(done)
            })
        }
        Ok(call) if call <= Call::HeartbeatById && call >= Call::CompleteActivity => {
            activity_call(work, ask)
        }
        Ok(call) => caller_s(work, ask, call),
        Err(_) => {
            let text = "the leader does not know this request; upgrade all nodes";
            Err(Refusal::new(Code::Unimplemented, text).into())
        }
    }
}

/// What callers ask for, who are no workers.
fn caller_s(work: &mut Work<'_>, ask: &Ask, call: Call) -> Result<Answer> {
    macro_rules! with {
        ($request:ty, |$namespace:ident, $found:ident| $run:expr) => {
            named!(work, ask, $request, |$namespace, $found| $run?)
        };
    }
    let waiter = (ask.face, ask.ticket);
    Ok(match call {
        Call::StartWorkflow => with!(StartWorkflowExecutionRequest, |namespace, request| {
            let started = starts::start(work, namespace, request);
            started.map(|(started, given)| Answer {
                given: given.into_iter().collect(),
                ..Answer::of(&started)
            })
        }),
        Call::SignalWithStart => {
            with!(SignalWithStartWorkflowExecutionRequest, |namespace, request| {
                let signaled = starts::signal_with_start(work, namespace, request);
                signaled.map(|signaled| Answer::of(&signaled))
            })
        }
        Call::Query => with!(QueryWorkflowRequest, |namespace, request| {
            queries::begin(work, namespace, request, waiter)
        }),
        Call::Update => with!(UpdateWorkflowExecutionRequest, |namespace, request| {
            updates::begin(work, namespace, request, waiter)
        }),
        Call::PollUpdate => with!(PollWorkflowExecutionUpdateRequest, |namespace, request| {
            updates::poll(work, namespace, request, waiter)
        }),
        Call::MultiOperation => multi_operation::start_and_update(work, read(ask)?, ask)?,
        Call::CreateSchedule => with!(CreateScheduleRequest, |namespace, request| {
            schedules::create(work, namespace, request)
        }),
        Call::Reset => with!(ResetWorkflowExecutionRequest, |namespace, request| {
            reset::reset(work, namespace, request).map(|reset| Answer::of(&reset))
        }),
        Call::UpdateActivityOptions => {
            with!(UpdateActivityOptionsRequest, |namespace, request| {
                let updated = activity_operator::update_options(work, namespace, request);
                updated.map(|updated| Answer::of(&updated))
            })
        }
        Call::SetCurrentVersion | Call::SetRampingVersion | Call::SetDeploymentManager => {
            deployment_call(work, ask, call)?
        }
        Call::UpdateWorkflowOptions => {
            with!(UpdateWorkflowExecutionOptionsRequest, |namespace, request| {
                run_options::update(work, namespace, request)
            })
        }
        Call::SetQueue => with!(QueueLimits, |namespace, request| {
            limited_queues::set(work, namespace, request)
        }),
        Call::DescribeQueue => with!(QueueLimits, |namespace, request| {
            Ok::<_, Failure>(limited_queues::describe(work, (namespace, &request.queue)))
        }),
        Call::StartRound => sql_starts::start_all(work, read(ask)?)?,
        Call::RegisterNamespace => namespaces::register(work, read(ask)?)?,
        Call::UpdateNamespace => namespaces::update(work, read(ask)?)?,
        Call::DeleteNamespace => deletion::delete(work, read(ask)?)?,
        Call::StartBatch | Call::StartSignalBatch => batches::start(work, read(ask)?)?,
        Call::StopBatch => batches::stop(work, read(ask)?)?,
        Call::AddSearchAttributes => namespaces::add_attributes(work, read(ask)?)?,
        Call::RemoveSearchAttributes => namespaces::remove_attributes(work, &read(ask)?)?,
        _ => change(work, ask, call).map(|()| Answer::default())?,
    })
}

/// Which version of workers gets new work.
fn deployment_call(work: &mut Work<'_>, ask: &Ask, call: Call) -> Result<Answer> {
    if call == Call::SetDeploymentManager {
        named!(work, ask, SetWorkerDeploymentManagerRequest, |namespace, request| {
            deployments::set_manager(work, namespace, request)
        })
    } else if call == Call::SetRampingVersion {
        named!(work, ask, SetWorkerDeploymentRampingVersionRequest, |namespace, request| {
            deployments::set_ramping(work, namespace, request)
        })
    } else {
        named!(work, ask, SetWorkerDeploymentCurrentVersionRequest, |namespace, request| {
            deployments::set_current(work, namespace, request)
        })
    }
}

/// What is answered without a message.
fn change(work: &mut Work<'_>, ask: &Ask, call: Call) -> Result<()> {
    match call {
        Call::Signal => signal(work, read(ask)?),
        Call::RequestCancel => {
            named!(work, ask, RequestCancelWorkflowExecutionRequest, |namespace, request| {
                signals::request_cancel(work, namespace, request)
            })
        }
        Call::Terminate => {
            named!(work, ask, TerminateWorkflowExecutionRequest, |namespace, request| {
                signals::terminate(work, namespace, request)
            })
        }
        Call::PauseActivity => named!(work, ask, PauseActivityRequest, |namespace, request| {
            activity_operator::pause(work, namespace, request)
        }),
        Call::UnpauseActivity => named!(work, ask, UnpauseActivityRequest, |namespace, request| {
            activity_operator::unpause(work, namespace, request)
        }),
        Call::ResetActivity => named!(work, ask, ResetActivityRequest, |namespace, request| {
            activity_operator::reset(work, namespace, request)
        }),
        Call::UpdateSchedule => named!(work, ask, UpdateScheduleRequest, |namespace, request| {
            schedules::update(work, namespace, request)
        }),
        Call::PatchSchedule => named!(work, ask, PatchScheduleRequest, |namespace, request| {
            schedules::patch(work, namespace, request)
        }),
        Call::DeleteSchedule => named!(work, ask, DeleteScheduleRequest, |namespace, request| {
            schedules::delete(work, namespace, &request.schedule_id)
        }),
        _ => named!(work, ask, DeleteWorkflowExecutionRequest, |namespace, request| {
            let execution: WorkflowExecution = request.workflow_execution.unwrap_or_default();
            signals::delete(work, namespace, &execution)
        }),
    }
}

fn signal(work: &mut Work<'_>, request: SignalWorkflowExecutionRequest) -> Result<()> {
    if request.signal_name.is_empty() {
        return invalid("SignalName is not set on request.");
    }
    let namespace = namespaces::number(work, &request.namespace)?;
    let execution = request.workflow_execution.unwrap_or_default();
    let mut run = signals::find_run(work, namespace, &execution)?;
    if !run.is_open() {
        // The signal may have ended it, and the answer was lost.
        let is_known = request_ids::is_known(work, &run, &request.request_id)?;
        return if is_known { Ok(()) } else { not_found(signals::CLOSED) };
    }
    let signaled = WorkflowExecutionSignaledEventAttributes {
        signal_name: request.signal_name,
        input: request.input,
        identity: request.identity,
        header: request.header,
        ..WorkflowExecutionSignaledEventAttributes::default()
    };
    signals::tell(work, &mut run, &request.request_id, signaled)?;
    work.keep(run);
    Ok(())
}

/// What a worker asks for.
struct Asked {
    namespace: u32,
    queue: String,
    /// The queue's line for workers of its version.
    line: String,
    identity: String,
    /// The same in all calls of one worker.
    instance: String,
    /// Activities a second for the whole queue.
    rate: Option<f64>,
}

fn asked(work: &mut Work<'_>, ask: &Ask) -> Result<Asked> {
    let mut rate = None;
    let instance;
    let is_workflow = ask.call == Call::PollWorkflowTask as i32;
    let (namespace, queue, identity, options) = if is_workflow {
        let request: PollWorkflowTaskQueueRequest = read(ask)?;
        instance = request.worker_instance_key;
        (request.namespace, request.task_queue, request.identity, request.deployment_options)
    } else {
        let request: PollActivityTaskQueueRequest = read(ask)?;
        instance = request.worker_instance_key;
        rate = request.task_queue_metadata.and_then(|metadata| metadata.max_tasks_per_second);
        (request.namespace, request.task_queue, request.identity, request.deployment_options)
    };
    let queue = queue.unwrap_or_default();
    if queue.name.is_empty() || queue.name.len() > crate::limits::NAME_BYTES {
        return invalid("TaskQueue is not set on request, or too long.");
    }
    let namespace = namespaces::number(work, &namespace)?;
    // A worker's own queue is for no other version anyway.
    let is_own = queue.kind == TaskQueueKind::Sticky as i32;
    let version = routing::version_of(options.as_ref()).filter(|_| !is_own);
    if let Some(version) = &version {
        let tasks = if is_workflow { Line::WorkflowTasks } else { Line::ActivityTasks };
        deployments::note(work, namespace, version, &queue.name, tasks)?;
    }
    let line = routing::line_of(&queue.name, version.as_ref());
    Ok(Asked { namespace, queue: queue.name, line, identity, instance, rate })
}

/// Gives a worker the first task of its queue, or has it wait.
fn poll(work: &mut Work<'_>, ask: &Ask) -> Result<Answer> {
    let Asked { namespace, queue, line, identity, instance, rate } = asked(work, ask)?;
    if workers::has_ended(work, namespace, &instance)? {
        return Ok(Answer { has_worker_ended: true, ..Answer::default() });
    }
    let is_workflow = ask.call == Call::PollWorkflowTask as i32;
    let (tasks, workers) = if is_workflow {
        (Line::WorkflowTasks, Line::WorkflowWorkers)
    } else {
        (Line::ActivityTasks, Line::ActivityWorkers)
    };
    if let Some(rate) = rate {
        work.hear_rate(namespace, &queue, rate);
    }
    let has_limits = !is_workflow && work.has_limits(namespace, &queue);
    let queue = (namespace, line.as_str());
    if has_limits {
        let given = limited_queues::poll(work, queue, &identity)?;
        if let Some(given) = given {
            return Ok(Answer { given: vec![given], ..Answer::default() });
        }
        let worker = QueuedWorker { face: ask.face, ticket: ask.ticket, identity };
        let place = work.wait(queue, workers, &worker);
        return Ok(Answer { place, ..Answer::default() });
    }
    while let Some(task) = work.next_task(queue, tasks)? {
        let Some(mut run) = work.open(namespace, task.run)? else { continue };
        let given = if task.query != 0 {
            Some(queries::given(&run, task.query))
        } else if is_workflow {
            let waits = run.record.task.as_ref().is_some_and(|task| !task.is_started());
            if waits { Some(workflow_task::start(work, &mut run, &identity)?) } else { None }
        } else {
            activity::start_queued(work, &run, task.scheduled_event_id, &identity)?
        };
        work.keep(run);
        if let Some(given) = given {
            return Ok(Answer { given: vec![given], ..Answer::default() });
        }
    }
    let worker = QueuedWorker { face: ask.face, ticket: ask.ticket, identity };
    let place = work.wait(queue, workers, &worker);
    Ok(Answer { place, ..Answer::default() })
}

/// A worker waits no more. If it was given a task meanwhile, its member has heard of that.
fn leave(work: &mut Work<'_>, ask: &Ask) -> Result<()> {
    let is_workflow =
        ask.given.as_ref().is_none_or(|given| given.kind == GivenKind::Workflow as i32);
    let ask = Ask {
        call: if is_workflow { Call::PollWorkflowTask } else { Call::PollActivityTask } as i32,
        ..ask.clone()
    };
    let Asked { namespace, line, .. } = asked(work, &ask)?;
    let workers = if is_workflow { Line::WorkflowWorkers } else { Line::ActivityWorkers };
    work.unqueue((namespace, &line), workers, ask.place);
    Ok(())
}

/// A worker has left with a task that it never saw.
fn give_back(work: &mut Work<'_>, given: &Given) -> Result<()> {
    if deletion::is_deleted(work, given.namespace)? {
        return Ok(());
    }
    let Some(mut run) = work.open(given.namespace, given.run)? else { return Ok(()) };
    match GivenKind::try_from(given.kind) {
        Ok(GivenKind::Workflow) => {
            let is_it = run.record.task.as_ref();
            let is_it = is_it.is_some_and(|task| given.is_of(task.stamp, task.started_ms));
            if is_it {
                workflow_task::give_back(work, &mut run)?;
            }
        }
        Ok(GivenKind::Activity) => {
            let of = given.scheduled_event_id;
            if let Some(mut found) = activity::find(work, &run, of)?
                && given.is_of(found.stamp, found.started_ms)
                && found.started_ms != 0
            {
                work.attempt_ended(&found, Verdict::Withdrawn);
                (found.started_ms, found.stamp) = (0, 0);
                activity::offer(work, &mut run, of, found)?;
            }
        }
        _ => queries::give_back(work, &mut run, given.query)?,
    }
    work.keep(run);
    Ok(())
}

/// Runs `call` on the attempt that a token or an activity's id names.
macro_rules! by_token {
    ($work:ident, $request:ident) => {{
        let token = held($work, &$request.namespace, &$request.task_token)?;
        results::attempt($work, &Named::Token(&token))?
    }};
}
macro_rules! by_id {
    ($work:ident, $request:ident) => {
        by_id!($work, $request, attempt)
    };
    ($work:ident, $request:ident, $find:ident) => {{
        let namespace = namespaces::number($work, &$request.namespace)?;
        let execution = WorkflowExecution {
            workflow_id: $request.workflow_id.clone(),
            run_id: $request.run_id.clone(),
        };
        results::$find($work, &Named::Id(namespace, &execution, &$request.activity_id))?
    }};
}

fn activity_call(work: &mut Work<'_>, ask: &Ask) -> Result<Answer> {
    let done = |()| Answer::default();
    match Call::try_from(ask.call) {
        Ok(Call::CompleteActivity) => {
            let request: RespondActivityTaskCompletedRequest = read(ask)?;
            let attempt = by_token!(work, request);
            results::complete(work, attempt, request.result, request.identity).map(done)
        }
        Ok(Call::CompleteActivityById) => {
            let request: RespondActivityTaskCompletedByIdRequest = read(ask)?;
            let attempt = by_id!(work, request, open_activity);
            results::complete(work, attempt, request.result, request.identity).map(done)
        }
        Ok(Call::FailActivity) => {
            let request: RespondActivityTaskFailedRequest = read(ask)?;
            let attempt = by_token!(work, request);
            let (failure, details) = (request.failure, request.last_heartbeat_details);
            results::fail(work, attempt, failure, details, request.identity).map(done)
        }
        Ok(Call::FailActivityById) => {
            let request: RespondActivityTaskFailedByIdRequest = read(ask)?;
            let attempt = by_id!(work, request);
            let (failure, details) = (request.failure, request.last_heartbeat_details);
            results::fail(work, attempt, failure, details, request.identity).map(done)
        }
        Ok(Call::CancelActivity) => {
            let request: RespondActivityTaskCanceledRequest = read(ask)?;
            let attempt = by_token!(work, request);
            results::cancel(work, attempt, request.details, request.identity).map(done)
        }
        Ok(Call::CancelActivityById) => {
            let request: RespondActivityTaskCanceledByIdRequest = read(ask)?;
            let attempt = by_id!(work, request);
            results::cancel(work, attempt, request.details, request.identity).map(done)
        }
        Ok(Call::Heartbeat) => {
            let request: RecordActivityTaskHeartbeatRequest = read(ask)?;
            let attempt = by_token!(work, request);
            Ok(Answer::of(&results::heartbeat(work, attempt, request.details)))
        }
        _ => {
            let request: RecordActivityTaskHeartbeatByIdRequest = read(ask)?;
            let attempt = by_id!(work, request);
            // The answers to both calls have the same fields.
            Ok(Answer::of(&results::heartbeat(work, attempt, request.details)))
        }
    }
}
