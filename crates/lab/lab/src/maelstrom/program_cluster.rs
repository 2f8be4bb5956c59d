//! The processes of a program that runs in real time, and the network between them.
//!
//! A message for a node that is down is lost. Until a node has answered `init`, it gets only the
//! services' answers, and other messages wait. A restarted node
//! gets `init` again and keeps its directory. For `broadcast`, `topology` follows each `init`. Not
//! here: clients (`real_time`), the choice of faults (`nemesis`).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::{Duration, Instant};

use determinism::Seed;
use protocol::{Fault, NodeId, Rng};
use runner::{Plan, Traffic};
use rustix::process::Signal;
use serde_json::json;
use viewer::{Crash, Event};

use super::nemesis::Strike;
use super::process::{Complaint, Envelope, Output, Process, Program, Trouble};
use super::recording::Recording;
use super::services::{self, Services};
use super::stepped_program::TIMEOUT;
use super::{BROADCAST, topology};

/// Messages that one node may send in a second.
const RATE_MAX: u32 = 10_000;

/// The sender of `init`.
const FOUNDER: &str = "c0";

pub(super) struct ProgramCluster {
    program: Program,
    directory: PathBuf,
    names: Vec<NodeId>,
    topology: Option<serde_json::Value>,
    running: BTreeMap<NodeId, Running>,
    sender: SyncSender<Heard>,
    heard: Receiver<Heard>,
    /// By time of arrival and number. The rate and the longest delay bound it.
    in_flight: BTreeMap<(Instant, u64), Envelope>,
    /// Numbers processes and messages.
    count: u64,
    strike: Option<Strike>,
    services: Services,
    random: Rng,
    traffic: Traffic,
    /// The messages between servers, and between servers and services.
    pub(super) messages: u64,
    pub(super) recording: Recording,
}

struct Running {
    process: Process,
    number: u64,
    /// `None` once it has answered `init`.
    answers_by: Option<Instant>,
    /// The messages that wait for that answer, by their numbers. The rate and the time bound them.
    held: Vec<(u64, Envelope)>,
    second: Instant,
    sent_this_second: u32,
}

struct Heard {
    node: NodeId,
    /// Output of an earlier process of the node is dropped.
    process: u64,
    output: Output,
}

impl ProgramCluster {
    pub(super) fn new(
        program: &Program,
        directory: PathBuf,
        plan: &Plan,
        traffic: Traffic,
    ) -> Self {
        let (nodes, seed) = (plan.nodes, Seed(plan.seed));
        let (sender, heard) = mpsc::sync_channel(1024);
        ProgramCluster {
            program: program.clone(),
            directory,
            names: (1..=nodes).map(NodeId::server).collect(),
            topology: (plan.workload == BROADCAST).then(|| topology::body(nodes, &plan.parameters)),
            running: BTreeMap::new(),
            sender,
            heard,
            in_flight: BTreeMap::new(),
            count: 0,
            strike: None,
            services: Services::new(seed.stream("services", 0)),
            random: seed.stream("network", 0),
            traffic,
            messages: 0,
            recording: Recording::start(),
        }
    }

    /// Whether all nodes run and have answered `init`.
    pub(super) fn is_ready(&self) -> bool {
        self.running.values().filter(|it| it.answers_by.is_none()).count() == self.names.len()
    }

    pub(super) fn begin(&mut self, strike: Strike) {
        for node in &strike.nodes {
            let name = node.to_string();
            if strike.fault == Fault::Pause {
                self.running.get(node).inspect(|it| it.process.signal(Signal::STOP));
                self.recording.step(Event::Pause { node: name });
            } else if matches!(strike.fault, Fault::Kill | Fault::Wipe) {
                self.running.remove(node);
                let how = if strike.fault == Fault::Kill { Crash::Kill } else { Crash::Wipe };
                if how == Crash::Wipe {
                    // What cannot be removed is the program's own doing.
                    let _ = std::fs::remove_dir_all(self.directory.join(&name));
                }
                self.recording.step(Event::Crash { node: name, how });
            }
        }
        self.recording.step(Event::Fault { number: 0, text: strike.describe() });
        self.strike = Some(strike);
    }

    /// Ends the fault, and starts the nodes that do not run.
    pub(super) fn heal(&mut self) -> Result<(), Complaint> {
        if let Some(Strike { fault, nodes }) = self.strike.take() {
            self.recording.step(Event::FaultEnd { number: 0 });
            for node in nodes.iter().filter(|_| fault == Fault::Pause) {
                self.running.get(node).inspect(|it| it.process.signal(Signal::CONT));
                self.recording.step(Event::Resume { node: node.to_string() });
            }
        }
        let down = self.names.iter().copied().filter(|node| !self.running.contains_key(node));
        down.collect::<Vec<_>>().into_iter().try_for_each(|node| self.start(node))
    }

    fn start(&mut self, node: NodeId) -> Result<(), Complaint> {
        self.count += 1;
        let (number, sender, name) = (self.count, self.sender.clone(), node.to_string());
        let hear = move |output| sender.send(Heard { node, process: number, output }).is_ok();
        let process = Process::start(&self.program, node, Some(&self.directory.join(&name)), hear)?;
        let body = json!({"type": "init", "msg_id": 0, "node_id": node, "node_ids": self.names});
        let sent = process.send(&Envelope { src: FOUNDER.to_owned(), dest: name.clone(), body });
        let (second, answers_by) = (Instant::now(), Some(Instant::now() + TIMEOUT));
        self.running.insert(
            node,
            Running { process, number, answers_by, held: Vec::new(), second, sent_this_second: 0 },
        );
        self.recording.step(Event::Start { node: name });
        sent.map_err(|trouble| self.complain(node, trouble))
    }

    /// Routes messages until one is for a client, or until `deadline`.
    pub(super) fn receive(&mut self, deadline: Instant) -> Result<Option<Envelope>, Complaint> {
        loop {
            self.deliver_due()?;
            let now = Instant::now();
            let late = self.running.iter().find(|(_, it)| it.answers_by.is_some_and(|by| by < now));
            if let Some((node, _)) = late {
                return Err(self.complain(*node, Trouble::Hangs("init_ok", TIMEOUT)));
            }
            if now >= deadline {
                return Ok(None);
            }
            let until = self.in_flight.keys().next().map_or(deadline, |(at, _)| deadline.min(*at));
            let heard = self.heard.recv_timeout(until.saturating_duration_since(now));
            let Ok(Heard { node, process, output }) = heard else { continue };
            if self.running.get(&node).is_some_and(|running| running.number == process)
                && let Some(reply) =
                    self.hear(node, output).map_err(|it| self.complain(node, it))?
            {
                return Ok(Some(reply));
            }
        }
    }

    /// Returns a message for a client.
    fn hear(&mut self, node: NodeId, output: Output) -> Result<Option<Envelope>, Trouble> {
        let mut message = match output {
            Output::Message(message) => message,
            Output::Done => return Err(Trouble::Garbage("done".to_owned())),
            Output::Trouble(trouble) => return Err(trouble),
        };
        let running = self.running.get_mut(&node).expect("the caller has checked");
        if running.second.elapsed() > Duration::from_secs(1) {
            (running.second, running.sent_this_second) = (Instant::now(), 0);
        }
        running.sent_this_second += 1;
        if running.sent_this_second > RATE_MAX {
            return Err(Trouble::Floods(format!("{RATE_MAX} messages a second")));
        }
        match message.dest.parse::<NodeId>() {
            _ if message.dest == FOUNDER => {
                // A node reads in order, so no other message can come before the topology.
                if let (Some(_), Some(body)) = (running.answers_by.take(), self.topology.clone()) {
                    let (src, dest) = (FOUNDER.to_owned(), node.to_string());
                    running.process.send(&Envelope { src, dest, body })?;
                }
                let now = Instant::now();
                let held = running.held.drain(..).map(|(number, message)| ((now, number), message));
                self.in_flight.extend(held);
            }
            Ok(to) if to.is_client() => {
                message.src = node.to_string();
                self.count += 1;
                self.recording.send(self.count, &message);
                self.recording.step(Event::Deliver { message: self.count });
                return Ok(Some(message));
            }
            Ok(to) if self.names.contains(&to) => {
                let strike = self.strike.as_ref().filter(|_| to != node);
                let delays = strike.map(|strike| strike.delays(node, to, &mut self.random));
                let latency = self.latency();
                let delays = delays.unwrap_or_else(|| vec![Duration::ZERO]).into_iter();
                self.post(message, &delays.map(|delay| delay + latency).collect::<Vec<_>>());
            }
            _ => {
                let unknown = "a message to a node or service that does not exist";
                // Before it has read `init`, a node does not know its name.
                message.src = node.to_string();
                let answer = self.services.answer(&message);
                let answer = answer.ok_or_else(|| Trouble::Misdirected(message.into(), unknown))?;
                let round_trip = self.latency() + self.latency();
                self.post(answer, &[round_trip]);
            }
        }
        Ok(None)
    }

    /// Counts a message, and returns how long it takes.
    fn latency(&mut self) -> Duration {
        self.messages += 1;
        self.traffic.draw_latency(&mut self.random)
    }

    /// Sends a message of a client. No fault of the network touches it.
    pub(super) fn send(&mut self, message: Envelope) {
        self.post(message, &[Duration::ZERO]);
    }

    fn post(&mut self, message: Envelope, delays: &[Duration]) {
        self.count += 1;
        self.recording.send(self.count, &message);
        for delay in delays {
            self.in_flight.insert((Instant::now() + *delay, self.count), message.clone());
        }
    }

    fn deliver_due(&mut self) -> Result<(), Complaint> {
        while let Some(first) = self.in_flight.first_entry()
            && first.key().0 <= Instant::now()
        {
            let ((_, number), message) = first.remove_entry();
            let Ok(to) = message.dest.parse::<NodeId>() else { continue };
            if let Some(starting) = self.running.get_mut(&to).filter(|it| it.answers_by.is_some())
                && !services::NAMES.contains(&&*message.src)
            {
                starting.held.push((number, message));
                continue;
            }
            let receiver = self.running.get(&to);
            let is_struck = self.strike.as_ref().is_some_and(|strike| strike.nodes.contains(&to));
            match receiver.map(|receiver| receiver.process.send(&message)) {
                Some(Ok(())) => self.recording.step(Event::Deliver { message: number }),
                Some(Err(trouble)) if !is_struck => return Err(self.complain(to, trouble)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Ends all processes.
    pub(super) fn into_recording(self) -> Recording {
        self.recording
    }

    /// Ends the node's process.
    pub(super) fn complain(&mut self, node: NodeId, trouble: Trouble) -> Complaint {
        self.running.remove(&node).expect("only a process does wrong").process.complain(trouble)
    }
}
