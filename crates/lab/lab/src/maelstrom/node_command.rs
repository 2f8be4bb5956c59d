//! `node`: a protocol of the lab as a stepped program, on standard input and output.
//!
//! It is the other end of `stepped_program`, and an example of all that such a program may say.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};

use protocol::host::{Datum, Effect, Event, Node, Start};
use protocol::{Implementation, LogEntry, NodeId, Request, RequestId, Rng, View};
use runner::Plan;
use serde::Deserialize;
use serde_json::{Value, json};

use super::bodies;
use super::process::Envelope;
use super::step_protocol::nanoseconds;
use super::step_protocol::{Call, Description, Init, Input, Notice, ShownEntry, ShownState};
use crate::failure::{Failure, Status};
use crate::protocols::Protocols;

#[derive(clap::Args)]
pub(crate) struct NodeCommand {
    /// A protocol from `list`
    protocol: String,
    /// Switch on a case that `show` lists
    #[arg(long)]
    case: Option<String>,
}

impl NodeCommand {
    pub(crate) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let protocol = protocols.find(&self.protocol)?;
        let mut plan = Plan::new(protocol.about);
        self.case.iter().try_for_each(|case| plan.set_case(case))?;
        let failed = |error| Failure::Io { action: "go on".to_owned(), error };
        converse(protocol, plan).map(|()| Status::Held).map_err(failed)
    }
}

/// Answers until the input ends.
fn converse(protocol: Implementation, plan: Plan) -> io::Result<()> {
    let mut inputs = io::stdin().lock().lines().map(|line| {
        serde_json::from_str::<Input>(&line?).map_err(|error| {
            io::Error::other(format!("`node` reads what `run --bin` writes, and not this: {error}"))
        })
    });
    let Some(Input { message, now }) = inputs.next().transpose()? else { return Ok(()) };
    let init = Init::deserialize(&message.body)?;
    // The lab may only want to know this, so it comes before anything that can fail.
    let (about, number) = (Description::of(protocol.about), &message.body["msg_id"]);
    let body = json!({"type": "init_ok", "in_reply_to": number, "stepped": true, "about": about});
    writeln!(io::stdout(), "{}", json!({"src": message.dest, "dest": message.src, "body": body}))?;
    let mut setup = init.setup(protocol.about, now.into());
    setup
        .parameters
        .iter()
        .try_for_each(|(name, value)| plan.clone().set(name, value))
        .map_err(io::Error::other)?;
    setup.case = plan.case.map(|case| case.name.to_owned());
    let of_case =
        plan.case.iter().flat_map(|case| case.parameters).filter_map(|it| it.split_once('='));
    setup.parameters.extend(of_case.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let records = init.records.into_iter().map(protocol.decode_record);
    let records = &records.collect::<Result<Vec<_>, _>>()?;
    let (random, mut effects) = (Rng::from_state(init.seed), Vec::new());
    let node = (protocol.start)(Start { setup: &setup, records, random }, &mut effects);
    let mut host = Host { protocol, me: setup.me, node, timers: BTreeMap::new(), said: Vec::new() };
    host.end_step(effects)?;
    inputs.try_for_each(|input| {
        let Input { message, now } = input?;
        let mut effects = Vec::new();
        if message.kind() == "topology" {
            // A protocol of the lab chooses its own neighbours.
            let body = json!({"type": "topology_ok", "in_reply_to": message.body["msg_id"]});
            return host.say(message.src, body).and_then(|()| host.end_step(effects));
        }
        match host.event(message)? {
            Some(event) => host.node.handle(now.into(), event, &mut effects),
            None => host.call(&Call::View(shown(host.node.view())))?,
        }
        host.end_step(effects)
    })
}

struct Host {
    protocol: Implementation,
    me: NodeId,
    node: Box<dyn Node>,
    /// Those that run, by name.
    timers: BTreeMap<String, Datum>,
    /// The lines of this step.
    said: Vec<u8>,
}

impl Host {
    /// `None` if the lab asks for the node's state.
    fn event(&mut self, Envelope { src, mut body, .. }: Envelope) -> io::Result<Option<Event>> {
        let unknown = |what| io::Error::other(format!("{src} sent an unknown {what}"));
        let Ok(from) = src.parse::<NodeId>() else {
            return Ok(Some(match Notice::deserialize(&body)? {
                Notice::Fire { name } => {
                    Event::Timer(self.timers.remove(&name).ok_or_else(|| unknown("timer"))?)
                }
                Notice::SyncOk => Event::Synced,
                Notice::LinkReset { peer } => Event::LinkReset(peer),
                Notice::EndOfBatch => Event::EndOfBatch,
                Notice::Show => return Ok(None),
            }));
        };
        let Some(number) = body["msg_id"].as_u64() else {
            let content = body.get_mut("content").ok_or_else(|| unknown("message"))?.take();
            return Ok(Some(Event::Message {
                from,
                message: (self.protocol.decode_message)(content)?,
            }));
        };
        let operation = bodies::operation(&body).ok_or_else(|| unknown("operation"))?;
        Ok(Some(Event::Request(Request { id: RequestId { client: from, number }, operation })))
    }

    fn end_step(&mut self, effects: Vec<Effect>) -> io::Result<()> {
        effects.into_iter().try_for_each(|effect| self.carry_out(effect))?;
        self.said.extend(b"done\n");
        io::stdout().write_all(&std::mem::take(&mut self.said))
    }

    fn carry_out(&mut self, effect: Effect) -> io::Result<()> {
        let call = match effect {
            Effect::Send { to, message } => {
                let body = json!({"type": message.kind(), "content": message.to_json()?});
                return self.say(to.to_string(), body);
            }
            Effect::Reply { request, reply } => {
                let mut body = bodies::of_reply(&reply);
                body["in_reply_to"] = request.number.into();
                return self.say(request.client.to_string(), body);
            }
            Effect::SetTimer { timer, after } => {
                let name = timer.name();
                self.timers.insert(name.clone(), timer);
                Call::Set { name, after: nanoseconds(after) }
            }
            Effect::CancelTimer(timer) => {
                let name = timer.name();
                self.timers.remove(&name);
                Call::Cancel { name }
            }
            Effect::Append(record) => Call::Append { record: record.to_json()? },
            Effect::Rewrite(records) => Call::Rewrite {
                records: records.iter().map(Datum::to_json).collect::<Result<_, _>>()?,
            },
            Effect::Sync => Call::Sync,
            Effect::Report(report) => report.into(),
        };
        self.call(&call)
    }

    fn call(&mut self, call: &Call) -> io::Result<()> {
        self.say(call.service().to_owned(), json!(call))
    }

    fn say(&mut self, dest: String, body: Value) -> io::Result<()> {
        serde_json::to_writer(&mut self.said, &Envelope { src: self.me.to_string(), dest, body })?;
        self.said.write_all(b"\n")
    }
}

fn shown(View { role, fields, log }: View) -> ShownState {
    let fields = fields.into_iter().map(|field| [field.name.to_owned(), field.value]).collect();
    let entry = |LogEntry { position, term, text, committed }| ShownEntry {
        position,
        term,
        text,
        committed,
    };
    ShownState { role, fields, log: log.into_iter().map(entry).collect() }
}
