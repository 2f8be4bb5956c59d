//! A worker of batch jobs: drives them with the shipped driver, and publishes with the shipped
//! commit. It takes one step at a time, and may die or stand still between any two.

use super::Site;
use super::job_output;
use super::random_job::{Job, command, input_line, partition};
use super::workflow_calls::{self, NAMESPACE, WorkflowCalls};
use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use bytes::Bytes;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use mapreduce_jobs::assignment::Worker;
use mapreduce_jobs::attempt::{AttemptError, Order, Report, Work};
use mapreduce_jobs::commit::{self, Commit, Progress, Store};
use mapreduce_jobs::driver::{self, Decision, Driver, JOB_TYPE, Receipt};
use mapreduce_jobs::payload;
use mapreduce_jobs::plan::Source;
use prost::Message;
use structures::Reader;
use temporal_api::common::v1::Payloads;
use temporal_api::enums::v1::TaskQueueType;
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::*;
use workflows::{Answer, Ask, Call, Given, GivenKind, queue_reading, reading};

/// At each step with work in hand, until the faults end.
const DIES: Chance = Chance(8_000);
const STANDS_STILL: Chance = Chance(8_000);
/// Of an attempt.
const IS_SLOW: Chance = Chance::percent(10);
/// Of a task's first two attempts, so that no job fails by it.
const COMMAND_FAILS: Chance = Chance::percent(5);
/// A poll tells the leader a member's clock, and keeps the sticky queue in service.
const POLL_INTERVAL: u64 = 700 * MILLISECOND;

pub(super) struct JobWorker {
    calls: WorkflowCalls,
    rng: Rng,
    me: Worker,
    lives: u64,
    driver: Driver,
    next: Next,
    asked: Asked,
    running: Option<Running>,
    /// When it last polled its sticky queue unasked.
    polled_at: Instant,
    /// Nanoseconds for which it stands still before its next step.
    standstill: u64,
}

/// What it does besides its attempt.
enum Next {
    Look,
    Poll(Poll),
    Leave(Poll, u64),
    Read(Given),
    Answer(Bytes, Box<Decision>),
}

#[derive(Clone)]
struct Poll {
    kind: GivenKind,
    queue: TaskQueue,
}

enum Asked {
    Poll(Poll),
    Completion(Box<Decision>),
    Heartbeat,
    /// The end of its attempt.
    End,
    Other,
}

struct Running {
    job: String,
    token: Bytes,
    order: Order,
    /// Its command takes until then.
    busy_until: Instant,
    heartbeat_at: Instant,
    stage: Stage,
}

enum Stage {
    Begun,
    Written(Vec<String>, Report),
    Publishing(Box<Commit>),
    Ended(Result<Payloads, AttemptError>),
    Cancelled,
}

impl JobWorker {
    pub(super) fn new(number: u64, rng: Rng) -> JobWorker {
        let me =
            Worker { machine: format!("m{number}"), token: "0".to_owned(), slots: 1, member: None };
        JobWorker {
            calls: WorkflowCalls::new(number),
            rng,
            driver: Driver::new(me.clone()),
            me,
            lives: 0,
            next: Next::Look,
            asked: Asked::Other,
            running: None,
            polled_at: Instant(0),
            standstill: 0,
        }
    }

    /// Its machine starts again, with a new worker.
    fn die(&mut self, site: &mut Site) {
        site.jobs.values_mut().for_each(|job| job.files.on_machine_lost(self.calls.number));
        self.lives += 1;
        self.me.token = self.lives.to_string();
        self.driver = Driver::new(self.me.clone());
        (self.next, self.running) = (Next::Look, None);
    }

    fn poll(&self, now: Instant, call: Call, poll: &Poll, more: Ask) -> Action {
        let (namespace, task_queue) = (NAMESPACE.to_owned(), Some(poll.queue.clone()));
        // The polls of both kinds begin with these two fields.
        let request = PollWorkflowTaskQueueRequest { namespace, task_queue, ..Default::default() };
        self.calls.propose(now, call, &request, more)
    }

    /// The heartbeat or the answer of its attempt, if one is due.
    fn report(&mut self, now: Instant, timeout: u64) -> Option<Action> {
        let running = self.running.as_mut()?;
        let (namespace, task_token) = (NAMESPACE.to_owned(), running.token.clone());
        let (calls, more) = (&self.calls, Ask::default());
        self.asked = Asked::End;
        Some(match &running.stage {
            Stage::Ended(Ok(result)) => {
                let (result, rest) = (Some(result.clone()), Default::default());
                let end =
                    RespondActivityTaskCompletedRequest { namespace, task_token, result, ..rest };
                calls.propose(now, Call::CompleteActivity, &end, more)
            }
            Stage::Ended(Err(error)) => {
                let (failure, rest) = (Some(payload::encode_error(error)), Default::default());
                let end =
                    RespondActivityTaskFailedRequest { namespace, task_token, failure, ..rest };
                calls.propose(now, Call::FailActivity, &end, more)
            }
            Stage::Cancelled => {
                let rest = Default::default();
                let end = RespondActivityTaskCanceledRequest { namespace, task_token, ..rest };
                calls.propose(now, Call::CancelActivity, &end, more)
            }
            _ if now.0 >= running.heartbeat_at.0 + timeout / 3 => {
                (self.asked, running.heartbeat_at) = (Asked::Heartbeat, now);
                let rest = Default::default();
                let beat = RecordActivityTaskHeartbeatRequest { namespace, task_token, ..rest };
                calls.propose(now, Call::Heartbeat, &beat, more)
            }
            _ => {
                self.asked = Asked::Other;
                return None;
            }
        })
    }

    /// Takes the next step of its attempt.
    fn work(&mut self, now: Instant, site: &mut Site) {
        let Some(running) = self.running.as_mut().filter(|it| now >= it.busy_until) else { return };
        let job = site.jobs.get_mut(&running.job).expect("jobs are kept");
        let Order { attempt, work, .. } = &running.order;
        let done = || payload::encode(&Report::default());
        running.stage = match (std::mem::replace(&mut running.stage, Stage::Begun), work) {
            (Stage::Begun, Work::Clear) => Stage::Ended(job.files.clear().map(|()| done())),
            (Stage::Begun, Work::Publish { stage, parts, counters }) => {
                let output = job.plan.stages[*stage].output.clone().expect("it has one");
                let (parts, counters) = (parts.clone(), counters.clone());
                let commit = Commit::new(&running.job, *attempt, output, parts, counters);
                Stage::Publishing(Box::new(commit))
            }
            (Stage::Begun, _) if attempt.number <= 2 && self.rng.chance(COMMAND_FAILS) => {
                Stage::Ended(Err(AttemptError::Failed("exit status 1".to_owned())))
            }
            (Stage::Begun, _) => run_command(job, &running.order, self.calls.number)
                .unwrap_or_else(|error| Stage::Ended(Err(error))),
            (Stage::Written(files, report), _) => {
                Stage::Ended(commit::complete(&mut job.files, &files, &report))
            }
            (Stage::Publishing(mut commit), _) => match commit.step(&mut job.files) {
                Ok(Progress::Unfinished) => Stage::Publishing(commit),
                ended => Stage::Ended(ended.map(|_| done())),
            },
            (ended, _) => ended,
        };
    }

    /// A poll costs two entries of the log, so it seldom polls a queue without a task.
    fn find_task(&mut self, reader: &Reader, now: Instant) -> Option<Poll> {
        if now.0 >= self.polled_at.0 + POLL_INTERVAL {
            self.polled_at = now;
            return Some(Poll { kind: GivenKind::Workflow, queue: driver::sticky_queue(&self.me) });
        }
        let has_task = |poll: &Poll| {
            let is_activity = poll.kind == GivenKind::Activity;
            let kind = if is_activity { TaskQueueType::Activity } else { TaskQueueType::Workflow };
            let request = DescribeTaskQueueRequest {
                namespace: NAMESPACE.to_owned(),
                task_queue: Some(poll.queue.clone()),
                task_queue_type: kind as i32,
                ..Default::default()
            };
            let stats = queue_reading::describe(reader, request).ok().and_then(|it| it.stats);
            stats.is_some_and(|stats| stats.approximate_backlog_count > 0)
                && !(is_activity && self.running.is_some())
        };
        let polls = [
            Poll { kind: GivenKind::Workflow, queue: driver::sticky_queue(&self.me) },
            Poll { kind: GivenKind::Activity, queue: driver::queue(self.me.queue()) },
            Poll { kind: GivenKind::Workflow, queue: driver::queue(JOB_TYPE.to_owned()) },
        ];
        polls.into_iter().find(has_task)
    }

    fn read_task(&mut self, reader: &Reader, given: &Given, now: Instant, site: &Site) -> Next {
        if given.kind == GivenKind::Activity as i32 {
            let task = reading::activity_task(reader, given).expect("it is readable");
            let is_slow = site.answers_since_healing.is_none() && self.rng.chance(IS_SLOW);
            let timeout = site.timeout_ms * MILLISECOND;
            let time = if is_slow { self.rng.between(timeout, 2 * timeout) } else { 0 };
            self.running = task.map(|task| Running {
                job: task.workflow_execution.unwrap_or_default().workflow_id,
                token: task.task_token,
                order: payload::decode(task.input.as_ref()).expect("the driver has written it"),
                busy_until: Instant(now.0 + time),
                heartbeat_at: now,
                stage: Stage::Begun,
            });
            return Next::Look;
        }
        let Some(task) = reading::workflow_task(reader, given).expect("it is readable") else {
            return Next::Look;
        };
        let run = task.workflow_execution.unwrap_or_default();
        let events = task.history.unwrap_or_default().events;
        let workers: Vec<Worker> = site.workers.values().cloned().collect();
        let decision = self.driver.decide(&run.run_id, &events, &workers).or_else(|| {
            let mut all = workflow_calls::history(reader, &run.workflow_id);
            all.retain(|event| event.event_id < events[0].event_id);
            all.extend(events);
            self.driver.decide(&run.run_id, &all, &workers)
        });
        Next::Answer(task.task_token, Box::new(decision.expect("it has the whole history")))
    }

    fn hear(&mut self, answer: Option<Answer>) {
        match (std::mem::replace(&mut self.asked, Asked::Other), answer) {
            (Asked::Completion(decision), answer) => {
                let is_accepted = answer.is_some_and(|answer| answer.code == 0);
                let receipt = if is_accepted { Receipt::Accepted } else { Receipt::InDoubt };
                self.driver.on_receipt(*decision, receipt);
            }
            (Asked::Poll(poll), Some(mut answer)) => match answer.given.pop() {
                Some(given) => self.next = Next::Read(given),
                None if answer.place != 0 => self.next = Next::Leave(poll, answer.place),
                None => {}
            },
            (Asked::Heartbeat, Some(answer)) => {
                let heard = RecordActivityTaskHeartbeatResponse::decode(answer.message);
                if answer.code != 0 || heard.expect("it was encoded").cancel_requested {
                    self.running.iter_mut().for_each(|running| running.stage = Stage::Cancelled);
                }
            }
            (Asked::End, Some(_)) => self.running = None,
            _ => {}
        }
    }
}

/// Reads the task's lines, and writes its files.
fn run_command(job: &mut Job, order: &Order, worker: u64) -> Result<Stage, AttemptError> {
    let (Job { plan, files, .. }, attempt) = (job, order.attempt);
    let (task, mut lines) = (&plan.tasks[attempt.task], Vec::new());
    match (&task.source, &order.work) {
        (Source::Splits { splits, .. }, _) => {
            let offsets = splits.iter().flat_map(|split| split.range.clone());
            lines.extend(offsets.map(|offset| input_line(task.stage, offset)));
        }
        (_, Work::Follow(part)) => lines = files.read(&part.attempt.lines_file())?,
        (_, Work::Merge(winners)) => {
            let partitions = plan.stages[task.stage].partitions.expect("it is grouped");
            for winner in winners {
                lines.extend(files.read(&winner.run_file(partitions))?);
            }
            lines.retain(|line| partition(line, partitions) == task.index);
        }
        other => unreachable!("the order fits the plan: {other:?}"),
    }
    let mut lines = command(plan, task.stage, lines);
    lines.iter_mut().for_each(|line| line.stamps.extend([attempt]));
    let names = plan.products(task.stage).files(attempt);
    names.iter().try_for_each(|name| files.write(name, lines.clone(), worker))?;
    Ok(Stage::Written(names, Report { bytes: lines.len() as u64, ..Report::default() }))
}

impl Client for JobWorker {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        if let Some(founding) = self.calls.founding() {
            return founding;
        }
        let site = judges.of::<Site>();
        site.workers.insert(self.calls.number, self.me.clone());
        self.work(now, site);
        if let Some(action) = self.report(now, site.timeout_ms * MILLISECOND) {
            return self.calls.request(action);
        }
        let action = match std::mem::replace(&mut self.next, Next::Look) {
            Next::Poll(poll) => {
                let is_activity = poll.kind == GivenKind::Activity;
                let call =
                    if is_activity { Call::PollActivityTask } else { Call::PollWorkflowTask };
                self.asked = Asked::Poll(poll.clone());
                self.poll(now, call, &poll, Ask { ticket: now.0, ..Ask::default() })
            }
            Next::Leave(poll, place) => {
                let given = Some(Given { kind: poll.kind as i32, ..Given::default() });
                self.poll(now, Call::Leave, &poll, Ask { place, given, ..Ask::default() })
            }
            Next::Answer(task_token, mut decision) => {
                let request = RespondWorkflowTaskCompletedRequest {
                    namespace: NAMESPACE.to_owned(),
                    task_token,
                    commands: std::mem::take(&mut decision.commands),
                    sticky_attributes: decision.sticky.take(),
                    ..Default::default()
                };
                self.asked = Asked::Completion(decision);
                self.calls.propose(now, Call::CompleteWorkflowTask, &request, Ask::default())
            }
            look @ (Next::Look | Next::Read(_)) => {
                self.next = look;
                Action::LookAfter
            }
        };
        self.calls.request(action)
    }

    fn on_response(
        &mut self,
        response: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let (answer, reader) = (self.calls.hear(&response), workflow_calls::reader(&response));
        if self.running.as_ref().is_some_and(|running| running.order.attempt.number > 1) {
            judges.marks.reach(Mark::TaskRanAgain);
        }
        let site = judges.of::<Site>();
        if let Some(answers) = &mut site.answers_since_healing {
            *answers += u64::from(answer.is_some() || reader.is_some());
        }
        if let Some(running) = &self.running {
            job_output::check(&site.jobs[&running.job])?;
        }
        self.hear(answer);
        if let Some(reader) = reader {
            self.next = match std::mem::replace(&mut self.next, Next::Look) {
                Next::Read(given) => self.read_task(&reader, &given, span.answered, site),
                _ => self.find_task(&reader, span.answered).map_or(Next::Look, Next::Poll),
            };
        }
        let has_work = self.running.is_some() || !matches!(self.next, Next::Look);
        if has_work && site.answers_since_healing.is_none() {
            if self.rng.chance(DIES) {
                self.die(site);
            } else if self.rng.chance(STANDS_STILL) {
                self.standstill = self.rng.between(1, 3) * site.timeout_ms * MILLISECOND;
            }
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        let mean = if matches!(self.next, Next::Look) { 15 * MILLISECOND } else { MILLISECOND };
        std::mem::take(&mut self.standstill) + self.rng.exponential(mean)
    }
}
