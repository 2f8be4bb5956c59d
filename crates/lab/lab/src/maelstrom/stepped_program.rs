//! A stepped program as a node of the simulated world: each event is a line, answered until `done`.
//!
//! The program reads no clock and keeps nothing but its journal, so its runs replay and shrink.
//! What it does wrong ends the step with a panic, which the world reports as a finding.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::path::Path;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use protocol::host::{Datum, Effect, Event, Node, Start};
use protocol::{Field, LogEntry, NodeId, Now, Report, Request, RequestId, Setup, View};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::process::{Complaint, Envelope, Output, Process, Program, Trouble};
use super::step_protocol::{Call, Description, Init, Input, Notice, ShownEntry, ShownState};
use super::{BROADCAST, bodies, services, topology};

/// How long a program may take to answer `init`, or to end a step.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

/// Messages in one step.
const STEP_MESSAGES_MAX: usize = 10_000;

/// Different names of fields, counts and facts.
const NAMES_MAX: usize = 1_000;

thread_local! {
    /// Shrinking repeats a hang many times, so only the first one gets the whole timeout.
    static HAS_HUNG: Cell<bool> = const { Cell::new(false) };
    /// Processes of reusable programs whose nodes have ended. Starting one costs as much as a run.
    static IDLE: RefCell<Vec<(Program, Conversation)>> = const { RefCell::new(Vec::new()) };
}

/// A message's body or a record. `Debug` begins with the kind, by which runs name messages.
#[derive(Serialize)]
struct Json(Value);

/// A timer's name.
#[derive(Serialize)]
struct TimerName(String);

pub(super) struct SteppedProgram {
    program: Program,
    me: NodeId,
    nodes: u32,
    /// `view` asks the program too.
    conversation: RefCell<Conversation>,
    description: Description,
    now: Now,
    /// The last request of each client.
    requests: BTreeMap<NodeId, Request>,
    shown: ShownState,
    /// The last one that it has sent.
    pub(super) fingerprint: Option<String>,
}

struct Conversation {
    /// `None` after a complaint.
    process: Option<Process>,
    output: Receiver<Output>,
}

impl Conversation {
    fn begin(program: &Program, me: NodeId) -> Result<Conversation, Complaint> {
        let idle = IDLE.with_borrow_mut(|idle| idle.pop_if(|(of, _)| of == program));
        if let Some((_, mut conversation)) = idle {
            conversation.process.iter_mut().for_each(|process| process.rename(me));
            return Ok(conversation);
        }
        let (sender, output) = mpsc::sync_channel(STEP_MESSAGES_MAX);
        let process = Process::start(program, me, None, move |heard| sender.send(heard).is_ok())?;
        Ok(Conversation { process: Some(process), output })
    }

    fn step(&mut self, message: Envelope, now: Now) -> Result<Vec<Envelope>, Trouble> {
        let Some(process) = &self.process else { return Ok(Vec::new()) };
        let is_hasty = HAS_HUNG.get() && message.kind() != "init";
        process.send(&Input { message, now: now.into() })?;
        let mut messages = Vec::new();
        let give_up = Instant::now() + if is_hasty { TIMEOUT / 20 } else { TIMEOUT };
        while messages.len() <= STEP_MESSAGES_MAX {
            match self.output.recv_timeout(give_up.saturating_duration_since(Instant::now())) {
                Ok(Output::Message(message)) => messages.push(message),
                Ok(Output::Done) => return Ok(messages),
                Ok(Output::Trouble(trouble)) => return Err(trouble),
                Err(_) => {
                    HAS_HUNG.set(true);
                    return Err(Trouble::Hangs("line `done`", TIMEOUT));
                }
            }
        }
        Err(Trouble::Floods(format!("{STEP_MESSAGES_MAX} messages in a step")))
    }

    /// Unwinds without the panic hook, since the lab's own stack says nothing of the program.
    fn fail(&mut self, trouble: Trouble) -> ! {
        let complaint = self.process.take().expect("a program fails once").complain(trouble);
        std::panic::resume_unwind(Box::new(complaint.to_string()))
    }
}

/// Starts the program once, in `directory`, to learn whether it is stepped.
pub(super) fn probe(
    program: &Program,
    setup: &Setup,
    directory: &Path,
) -> Result<Option<Description>, Complaint> {
    let (sender, output) = mpsc::sync_channel(1);
    let hear = move |heard| sender.send(heard).is_ok();
    let process = Process::start(program, setup.me, Some(directory), hear)?;
    let init =
        Input { message: Init::new(setup, 0, Vec::new()).into_message(), now: setup.now.into() };
    let give_up = Instant::now() + TIMEOUT;
    let answer = process.send(&init).and_then(|()| {
        while let Some(left) = give_up.checked_duration_since(Instant::now()) {
            match output.recv_timeout(left) {
                Ok(Output::Message(message)) if message.kind() == "init_ok" => return Ok(message),
                // Only a program in real time has these services, so the question is settled.
                Ok(Output::Message(message)) if services::NAMES.contains(&&*message.dest) => {
                    return Ok(Envelope { body: json!({}), ..message });
                }
                Ok(Output::Trouble(trouble)) => return Err(trouble),
                _ => {}
            }
        }
        Err(Trouble::Hangs("init_ok", TIMEOUT))
    });
    let description = answer.and_then(|answer| match Option::deserialize(&answer.body["about"]) {
        _ if answer.body["stepped"] != true => Ok(None),
        Ok(description) => Ok(Some(description.unwrap_or_default())),
        Err(_) => Err(Trouble::Misdirected(answer.into(), "an `about` with a wrong field")),
    });
    description.map_err(|trouble| process.complain(trouble))
}

impl SteppedProgram {
    pub(super) fn start(program: &Program, start: Start<'_>, effects: &mut Vec<Effect>) -> Self {
        let records = start.records.iter().map(json_of).collect();
        let init = Init::new(start.setup, start.random.state(), records);
        SteppedProgram::start_with(program, start.setup, init, effects)
    }

    pub(super) fn start_with(
        program: &Program,
        setup: &Setup,
        init: Init,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let conversation = Conversation::begin(program, setup.me);
        let mut node = SteppedProgram {
            program: program.clone(),
            me: setup.me,
            nodes: setup.nodes,
            conversation: RefCell::new(conversation.unwrap_or_else(|why| panic!("{why}"))),
            description: Description::default(),
            now: setup.now,
            requests: BTreeMap::new(),
            shown: ShownState::default(),
            fingerprint: None,
        };
        node.step(init.into_message(), effects);
        if setup.workload == BROADCAST && !setup.me.is_client() {
            node.step(node.envelope("c0", topology::body(setup.nodes, &setup.parameters)), effects);
        }
        node
    }

    fn step(&mut self, input: Envelope, effects: &mut Vec<Effect>) {
        let stepped = self.conversation.get_mut().step(input, self.now).and_then(|messages| {
            messages.into_iter().try_for_each(|message| {
                let effect = self.effect(&message);
                effects.extend(effect.map_err(|why| Trouble::Misdirected(message.into(), why))?);
                Ok(())
            })
        });
        if let Err(trouble) = stepped {
            self.conversation.get_mut().fail(trouble);
        }
    }

    /// The error says what kind of message this is.
    fn effect(&mut self, message: &Envelope) -> Result<Option<Effect>, &'static str> {
        let Envelope { dest, body, .. } = message;
        if message.kind() == "init_ok" {
            self.description = Description::deserialize(&body["about"]).unwrap_or_default();
            return Ok(None);
        }
        if message.kind() == "topology_ok" {
            return Ok(None);
        }
        let Ok(to) = dest.parse::<NodeId>() else {
            let call = Call::deserialize(body).ok().filter(|call| call.service() == dest);
            return self
                .call(call.ok_or("a message that no node, `timer`, `disk` or `lab` takes")?);
        };
        let Some(number) = body["in_reply_to"].as_u64().filter(|_| to.is_client()) else {
            if !to.is_client() && to.number() > self.nodes {
                return Err("a message to a node that does not exist");
            }
            return Ok(Some(Effect::Send { to, message: Datum::new(Json(body.clone())) }));
        };
        let request = RequestId { client: to, number };
        let mut reply = bodies::reply(body).ok_or("a reply that no workload has")?;
        if let Some(asked) = self.requests.get(&to).filter(|asked| asked.id == request) {
            reply = bodies::as_answer_to(&asked.operation, reply);
        }
        Ok(Some(Effect::Reply { request, reply }))
    }

    fn call(&mut self, call: Call) -> Result<Option<Effect>, &'static str> {
        let record = |record| Datum::new(Json(record));
        let report = Effect::Report;
        let kept = |name| intern(name).ok_or("too many different names");
        Ok(Some(match call {
            Call::Set { name, after } => {
                let timer = Datum::new(TimerName(name));
                Effect::SetTimer { timer, after: Duration::from_nanos(after) }
            }
            Call::Cancel { name } => Effect::CancelTimer(Datum::new(TimerName(name))),
            Call::Append { record: appended } => Effect::Append(record(appended)),
            Call::Rewrite { records } => Effect::Rewrite(records.into_iter().map(record).collect()),
            Call::Sync => Effect::Sync,
            Call::Executed { log, position, entry } => {
                report(Report::Executed { log, position, entry })
            }
            Call::State { position, digest } => report(Report::State { position, digest }),
            Call::Leads { epoch } => report(Report::Leads { epoch }),
            Call::Recovered => report(Report::Recovered),
            Call::Count { name } => report(Report::Count(kept(&name)?)),
            Call::Fact { name, value } => report(Report::Fact { name: kept(&name)?, value }),
            Call::Fingerprint { state } => {
                self.fingerprint = Some(state.to_string());
                return Ok(None);
            }
            Call::View(shown) => {
                self.shown = shown;
                return Ok(None);
            }
        }))
    }

    fn envelope(&self, from: impl ToString, body: Value) -> Envelope {
        Envelope { src: from.to_string(), dest: self.me.to_string(), body }
    }

    fn notice(&self, notice: &Notice) -> Envelope {
        self.envelope(notice.service(), json!(notice))
    }
}

impl Node for SteppedProgram {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        self.now = now;
        let input = match event {
            Event::Message { from, message } => self.envelope(from, json_of(&message)),
            Event::Request(request) => {
                let body = bodies::of_operation(&request.operation);
                let mut body = body.unwrap_or_else(|| panic!("no program is asked `{request}`"));
                let RequestId { client, number } = request.id;
                body["msg_id"] = number.into();
                self.requests.insert(client, request);
                self.envelope(client, body)
            }
            Event::Timer(timer) => self.notice(&Notice::Fire { name: format!("{timer:?}") }),
            Event::Synced => self.notice(&Notice::SyncOk),
            Event::LinkReset(peer) => self.notice(&Notice::LinkReset { peer }),
            Event::EndOfBatch if self.description.batches => self.notice(&Notice::EndOfBatch),
            Event::EndOfBatch => return,
        };
        self.step(input, effects);
    }

    fn view(&self) -> View {
        if !self.description.views {
            return view_of(&self.shown);
        }
        let mut conversation = self.conversation.borrow_mut();
        let answers = conversation.step(self.notice(&Notice::Show), self.now).unwrap_or_default();
        let shown = answers.first().and_then(|answer| ShownState::deserialize(&answer.body).ok());
        view_of(&shown.unwrap_or_default())
    }
}

impl Drop for SteppedProgram {
    fn drop(&mut self) {
        let ended = Conversation { process: None, output: mpsc::sync_channel(0).1 };
        let conversation = self.conversation.replace(ended);
        if self.description.reusable && conversation.process.is_some() {
            IDLE.with_borrow_mut(|idle| idle.push((self.program.clone(), conversation)));
        }
    }
}

fn view_of(ShownState { role, fields, log }: &ShownState) -> View {
    let field =
        |[name, value]: &[String; 2]| Some(Field { name: intern(name)?, value: value.clone() });
    let entry = |ShownEntry { position, term, text, committed }: &ShownEntry| LogEntry {
        position: *position,
        term: term.clone(),
        text: text.clone(),
        committed: *committed,
    };
    let fields = fields.iter().filter_map(field).collect();
    View { role: role.clone(), fields, log: log.iter().map(entry).collect() }
}

/// The same text for the life of the process. `None` if there are too many.
fn intern(name: &str) -> Option<&'static str> {
    thread_local!(static NAMES: RefCell<BTreeSet<&'static str>> = RefCell::default());
    NAMES.with_borrow_mut(|names| {
        if !names.contains(name) && names.len() < NAMES_MAX {
            names.insert(name.to_owned().leak());
        }
        names.get(name).copied()
    })
}

pub(super) fn json_of(datum: &Datum) -> Value {
    datum.get::<Json>().expect("the world hands a node its own types").0.clone()
}

impl Debug for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.0["type"].as_str().unwrap_or("record"), self.0)
    }
}

impl Debug for TimerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
