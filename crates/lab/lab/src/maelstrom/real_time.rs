//! A run of a program that reads real clocks: load and faults, then healing and the closing reads.
//!
//! Generators and checkers are those of simulated runs. Such a run cannot be replayed or shrunk,
//! but its page ends at the first answer that breaks a promise.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use determinism::Seed;
use protocol::{ErrorCode, NodeId, Operation, Reply, Request, RequestId, Rng};
use runner::limits::{ANSWERS_MIN, PROGRESS_TIMEOUTS};
use runner::promises::{Call, Judge, NO_PANIC, PROGRESS};
use runner::workloads::{self, Generator, Shape};
use runner::{Figures, Plan, PlanError, Traffic, Verdict, Violation};
use viewer::{Event, Outcome, Trace};

use super::process::{Complaint, Envelope, Program, Trouble};
use super::program_cluster::ProgramCluster;
use super::{bodies, nemesis};

const CLIENTS_PER_NODE: u32 = 2;

/// With few keys, new writes would hide lost ones before a read comes.
const KEYS: usize = 8;

/// Between an operation's end and the client's next one.
const PACE: Duration = Duration::from_millis(100);

/// After this time, a client gives its operation up.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest time for one fault and the calm before it.
const SLOT_MAX: Duration = Duration::from_secs(12);

/// Without load, before the closing operations.
const QUIET: Duration = Duration::from_secs(1);

/// Replicas that need only converge get half the time of the load, up to this.
const CONVERGENCE_MAX: Duration = Duration::from_secs(10);

const TICK: Duration = Duration::from_millis(5);

/// What a run showed.
pub(crate) struct Finished {
    pub(crate) verdict: Verdict,
    pub(crate) operations: usize,
    pub(crate) answers: usize,
    pub(crate) figures: Figures,
    pub(crate) trace: Trace,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Off,
    On,
    Closing,
}

struct Client {
    server: NodeId,
    number: u64,
    open: Option<Operation>,
    /// When it gives up the open operation, or else begins the next.
    due: Instant,
    /// With a rate: when its next call is to begin.
    next_call: Instant,
    answers: usize,
    has_closed: bool,
}

struct Run<'a> {
    plan: &'a Plan,
    cluster: ProgramCluster,
    clients: BTreeMap<NodeId, Client>,
    generator: Box<dyn Generator>,
    judge: Judge,
    random: Rng,
    /// With a rate: the mean time between two calls of one client.
    interval: Option<Duration>,
}

/// Faults last for `duration`. The nodes' directories and logs are below `directory`.
pub(super) fn run(
    program: &Program,
    plan: &Plan,
    (duration, traffic): (Duration, Traffic),
    directory: &Path,
) -> Result<Finished, PlanError> {
    let client = |number| {
        let (name, due) = (NodeId::client(number), Instant::now());
        let server = plan.setup(name).home();
        (
            name,
            Client {
                server,
                number: 0,
                open: None,
                due,
                next_call: due,
                answers: 0,
                has_closed: false,
            },
        )
    };
    let mut run = Run {
        plan,
        cluster: ProgramCluster::new(program, directory.to_owned(), plan, traffic),
        clients: (1..=plan.nodes * CLIENTS_PER_NODE).map(client).collect(),
        generator: (workloads::find(&plan.workload)?.generator)(Shape {
            keys: KEYS,
            ..Shape::default()
        }),
        judge: Judge::new(&plan.promises())?,
        random: Seed(plan.seed).stream("load", 0),
        interval: traffic.rate.map(|rate| {
            Duration::from_secs_f64(f64::from(plan.nodes * CLIENTS_PER_NODE) / rate as f64)
        }),
    };
    if let Err(complaint) = run.go(duration) {
        let (sentence, witnesses) = (complaint.to_string(), Vec::new());
        run.judge.stop(Verdict::Broken(Violation { promise: NO_PANIC, sentence, witnesses }));
    }
    let Run { cluster, judge, .. } = run;
    let figures = Figures::of(judge.history(), cluster.messages);
    let (recording, history) = (cluster.into_recording(), judge.history());
    let answers = history.iter().filter(|call| call.answer().is_some()).count();
    let (mut verdict, mut end) = (judge.verdict(), recording.now());
    match &mut verdict {
        Verdict::Held(_) if answers < ANSWERS_MIN => {
            verdict = Verdict::Undecided(format!("only {answers} operations were answered"));
        }
        Verdict::Held(promises) => promises.push(PROGRESS),
        Verdict::Broken(violation) if !judge.has_stopped() => {
            (*violation, end) =
                first_violation(violation.promise, history).unwrap_or((violation.clone(), end));
        }
        _ => {}
    }
    let trace = recording.into_trace(plan.about.name, end);
    Ok(Finished { verdict, operations: history.len(), answers, figures, trace })
}

/// The violation in the shortest beginning of the history that has one, and when that ends.
fn first_violation(promise: &str, history: &[Call]) -> Option<(Violation, runner::Instant)> {
    let judged_at = |now| {
        let mut events: Vec<_> = history.iter().map(|call| (call.at, call, None)).collect();
        let ends = history.iter().filter_map(|call| Some((call, call.end.as_ref()?)));
        events.extend(ends.map(|(call, end)| (end.at, call, Some(&end.reply))));
        events.sort_by_key(|(at, ..)| *at);
        let mut judge = Judge::new(&[promise]).ok()?;
        for (at, Call { request, .. }, reply) in events.into_iter().take_while(|it| it.0 <= now) {
            match reply {
                None => judge.call(at, request.clone()),
                Some(reply) => judge.outcome(at, request.id, reply.clone()),
            }
        }
        judge.verdict().violation().cloned()
    };
    let mut ends: Vec<_> = history.iter().filter_map(|call| Some(call.end.as_ref()?.at)).collect();
    ends.sort_unstable();
    let end = *ends.get(ends.partition_point(|end| judged_at(*end).is_none()))?;
    Some((judged_at(end)?, end))
}

impl Run<'_> {
    fn go(&mut self, duration: Duration) -> Result<(), Complaint> {
        let max_wait = self.plan.timing.timeout * PROGRESS_TIMEOUTS as u32;
        self.cluster.heal()?;
        self.serve(Load::Off, max_wait, |run| run.cluster.is_ready())?;
        // A fault before the first answers would test nothing.
        if !self.all_get_answers(max_wait, "since the start")? {
            return Ok(());
        }
        let faults = self.plan.faults.clone().unwrap_or_default();
        let slots =
            (duration.as_millis().div_ceil(SLOT_MAX.as_millis()) as usize).max(faults.len());
        let mut random = Seed(self.plan.seed).stream("faults", 0);
        for number in 0..slots {
            let half = duration / (2 * slots as u32);
            self.serve(Load::On, half, |_| false)?;
            if !faults.is_empty() {
                self.cluster.begin(nemesis::strike(&faults, number, self.plan.nodes, &mut random));
            }
            self.serve(Load::On, half, |_| false)?;
            self.cluster.heal()?;
            self.serve(Load::On, max_wait, |run| run.cluster.is_ready())?;
        }
        if self.all_get_answers(max_wait, "after the last fault")? {
            self.serve(Load::Off, max_wait, |run| {
                run.clients.values().all(|it| it.open.is_none())
            })?;
            let converges = |promise: &&str| ["convergence", "broadcast"].contains(promise);
            let most =
                if self.plan.promises().iter().any(converges) { CONVERGENCE_MAX } else { QUIET };
            self.serve(Load::Off, (duration / 2).clamp(QUIET, most), |_| false)?;
            self.judge.begin_closing();
            self.interval = None;
            self.serve(Load::Closing, max_wait, |run| {
                run.clients.values().all(|it| it.has_closed)
            })?;
        }
        Ok(())
    }

    fn all_get_answers(&mut self, max_wait: Duration, when: &str) -> Result<bool, Complaint> {
        self.clients.values_mut().for_each(|client| client.answers = 0);
        let starving = |run: &Run| run.clients.iter().find(|it| it.1.answers == 0).map(|it| *it.0);
        self.serve(Load::On, max_wait, |run| starving(run).is_none())?;
        let Some(client) = starving(self) else { return Ok(true) };
        // A wrong answer says more than a missing one.
        if self.judge.verdict().violation().is_none() {
            let server = self.clients[&client].server;
            let sentence = format!("{client} got no answer from {server} in {max_wait:?} {when}");
            let witnesses = vec![client, server];
            self.judge.stop(Verdict::Broken(Violation { promise: PROGRESS, sentence, witnesses }));
        }
        Ok(false)
    }

    fn serve(
        &mut self,
        load: Load,
        at_most: Duration,
        is_over: impl Fn(&Run) -> bool,
    ) -> Result<(), Complaint> {
        let end = Instant::now() + at_most;
        while Instant::now() < end && !is_over(self) {
            let due = self.clients.iter().filter(|(_, client)| client.due <= Instant::now());
            for name in due.map(|(name, _)| *name).collect::<Vec<_>>() {
                self.act(name, load);
            }
            if let Some(reply) = self.cluster.receive(Instant::now() + TICK)? {
                self.on_reply(reply)?;
            }
        }
        Ok(())
    }

    fn act(&mut self, name: NodeId, load: Load) {
        let client = self.clients.get_mut(&name).expect("a client");
        if client.open.is_some() {
            return self.end(name, Reply::Error(ErrorCode::TIMEOUT));
        }
        let operation = match load {
            Load::Off => return,
            Load::On => Some(self.generator.next(name, &mut self.random)),
            Load::Closing => self.generator.closing(name),
        };
        client.has_closed = operation.is_none();
        let Some(operation) = operation else { return };
        let mut body = bodies::of_operation(&operation).expect("programs know these workloads");
        (client.number, client.due) = (client.number + 1, Instant::now() + CLIENT_TIMEOUT);
        (body["msg_id"], client.open) = (client.number.into(), Some(operation.clone()));
        if let Some(interval) = self.interval {
            // A client that is late by more than one call does not catch up.
            let planned = client.next_call.max(Instant::now() - interval.min(PACE));
            client.next_call = planned + interval.mul_f64(self.random.below(2_001) as f64 / 1e3);
        }
        let recording = &mut self.cluster.recording;
        recording.step(Event::Call { client: name.to_string(), operation: operation.to_string() });
        let id = RequestId { client: name, number: client.number };
        self.judge.call(recording.now(), Request { id, operation });
        self.cluster.send(Envelope {
            src: name.to_string(),
            dest: client.server.to_string(),
            body,
        });
    }

    fn on_reply(&mut self, message: Envelope) -> Result<(), Complaint> {
        let node = |name: &str| name.parse::<NodeId>().expect("the cluster has checked it");
        let (server, name) = (node(&message.src), node(&message.dest));
        let parsed = bodies::reply(&message.body).zip(message.body["in_reply_to"].as_u64());
        let Some((reply, number)) = parsed else {
            let why = "a reply without in_reply_to, or one that no workload has";
            return Err(self.cluster.complain(server, Trouble::Misdirected(message.into(), why)));
        };
        if self.clients.get(&name).is_some_and(|client| client.number == number) {
            self.end(name, reply);
        }
        Ok(())
    }

    fn end(&mut self, name: NodeId, reply: Reply) {
        let client = self.clients.get_mut(&name).expect("a client");
        let Some(operation) = client.open.take() else { return };
        let reply = match bodies::as_answer_to(&operation, reply) {
            Reply::Redirect(server) => {
                client.server = server
                    .filter(|it| self.plan.servers().any(|own| own == *it))
                    .unwrap_or(client.server);
                Reply::Error(ErrorCode::UNAVAILABLE)
            }
            reply => reply,
        };
        client.due = if self.interval.is_some() { client.next_call } else { Instant::now() + PACE };
        client.answers += usize::from(reply.is_answer());
        let (outcome, result) = match reply {
            _ if reply.is_answer() => (Outcome::Answered, reply.to_string()),
            Reply::Error(code) if code.is_definite() => (Outcome::Failed, reply.to_string()),
            _ => (Outcome::Unknown, String::new()),
        };
        let recording = &mut self.cluster.recording;
        recording.step(Event::Reply { client: name.to_string(), outcome, result });
        self.generator.observe(name, &operation, &reply);
        self.judge.outcome(
            recording.now(),
            RequestId { client: name, number: client.number },
            reply,
        );
    }
}
