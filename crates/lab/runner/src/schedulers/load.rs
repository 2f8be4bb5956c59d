//! Load: the clients of the timed scheduler. They call, follow redirects, retry and give up.
//!
//! Each client has a home server, in whose region it lives. Clients with the same home share what
//! they know about which server answers.

use std::collections::BTreeMap;

use determinism::SECOND;
use protocol::{Clients, ErrorCode, NodeId, Reply, Request};

use super::timed::{Due, Timed};
use crate::limits::CLIENTS_MAX;
use crate::workloads::{self, Generator, Shape};
use crate::{Plan, Step, Travel, nanos};

/// A client that may retry gives up after this many timeouts, unless all faults have ended.
const TIMEOUTS_MAX: u32 = 6;

/// After this many redirects in a row a client pauses, because servers may point at each other.
const REDIRECTS_MAX: u32 = 3;

pub(crate) struct Load {
    pub(super) generator: Box<dyn Generator>,
    pub(super) pace: Pace,
    callers: BTreeMap<NodeId, Caller>,
    /// By home: the server to ask first.
    hints: BTreeMap<NodeId, NodeId>,
    /// By home: the clients of an open loop that have no operation.
    idle: BTreeMap<NodeId, Vec<NodeId>>,
    /// By home: how many clients an open loop has there.
    hired: BTreeMap<NodeId, u32>,
    /// The operations of an open loop for which no client was left.
    pub(crate) turned_away: usize,
}

/// When operations begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Each client begins one after its last, with a pause of this mean in nanoseconds.
    Closed { clients: u32, pause: u64 },
    /// So many a second, however long they take.
    Open { rate: u64 },
    /// Each client runs the workload's closing operations.
    Closing { clients: u32 },
    /// None begins.
    Stopped,
}

struct Caller {
    server: NodeId,
    timeouts: u32,
    redirects: u32,
    /// Grows with each event of the client, and so cancels what was planned before.
    serial: u64,
}

pub(super) enum ClientEvent {
    Call(NodeId),
    /// The next operation of an open loop.
    Arrival,
    Resend {
        client: NodeId,
        serial: u64,
    },
    Timeout {
        client: NodeId,
        serial: u64,
    },
}

impl Load {
    pub(crate) fn new(plan: &Plan, shape: Shape, pace: Pace) -> Load {
        let workload = workloads::find(&plan.workload).expect("the world has checked it");
        let (callers, hints, idle, hired) = Default::default();
        let generator = (workload.generator)(shape);
        Load { generator, pace, callers, hints, idle, hired, turned_away: 0 }
    }
}

impl Timed<'_> {
    pub(crate) fn set_pace(&mut self, pace: Pace) {
        if let (Pace::Closed { clients, .. }, Pace::Open { .. }) = (self.load.pace, pace) {
            // The closed loop's clients join the open one as they come to rest.
            for home in
                (1..=clients).map(NodeId::client).map(|it| self.home(it)).collect::<Vec<_>>()
            {
                *self.load.hired.entry(home).or_default() += 1;
            }
        }
        self.load.pace = pace;
        self.begin_load();
    }

    pub(crate) fn turned_away(&self) -> usize {
        self.load.turned_away
    }

    pub(super) fn begin_load(&mut self) {
        match self.load.pace {
            Pace::Closed { clients, .. } | Pace::Closing { clients } => {
                (1..=clients).map(NodeId::client).for_each(|client| self.rest(client));
            }
            Pace::Open { .. } => self.after(0, Due::Client(ClientEvent::Arrival)),
            Pace::Stopped => {}
        }
    }

    pub(super) fn on_client(&mut self, event: ClientEvent) {
        let is_current = |client, serial| self.load.callers[&client].serial == serial;
        match event {
            ClientEvent::Call(client) => self.call(client),
            ClientEvent::Arrival => self.on_arrival(),
            ClientEvent::Resend { client, serial } if is_current(client, serial) => {
                self.resend(client)
            }
            ClientEvent::Timeout { client, serial } if is_current(client, serial) => {
                self.on_timeout(client);
            }
            ClientEvent::Resend { .. } | ClientEvent::Timeout { .. } => {}
        }
    }

    pub(super) fn on_redirect(&mut self, client: NodeId, by: NodeId, to: Option<NodeId>) {
        let next = self.server_after(by);
        let Some(caller) = self.load.callers.get_mut(&client) else { return };
        if caller.server != by {
            return;
        }
        caller.server = to.unwrap_or(next);
        caller.redirects += 1;
        caller.serial += 1;
        let (serial, hurries) = (caller.serial, to.is_some() && caller.redirects <= REDIRECTS_MAX);
        let pause = if hurries { 0 } else { nanos(self.world.plan.timing.heartbeat) };
        self.after(pause, Due::Client(ClientEvent::Resend { client, serial }));
    }

    pub(super) fn on_reply(&mut self, request: &Request, reply: &Reply) {
        let client = request.id.client;
        let home = self.home(client);
        let Some(caller) = self.load.callers.get_mut(&client) else { return };
        caller.serial += 1;
        let server = caller.server;
        let stays = reply.is_answer() || *reply == Reply::Error(ErrorCode::TRANSACTION_CONFLICT);
        let hint = if stays { server } else { self.server_after(server) };
        self.load.hints.insert(home, hint);
        self.load.generator.observe(client, &request.operation, reply);
        self.rest(client);
    }

    fn on_arrival(&mut self) {
        let Pace::Open { rate } = self.load.pace else { return };
        let gap = self.random.exponential(SECOND / rate);
        self.after(gap, Due::Client(ClientEvent::Arrival));
        let nodes = self.world.plan.nodes;
        let home = NodeId::server(self.random.index(nodes as usize) as u32 + 1);
        if let Some(client) = self.load.idle.entry(home).or_default().pop() {
            return self.call(client);
        }
        let hired = self.load.hired.entry(home).or_default();
        let number = *hired * nodes + home.number();
        if number > CLIENTS_MAX {
            self.load.turned_away += 1;
        } else {
            *hired += 1;
            self.call(NodeId::client(number));
        }
    }

    /// Plans what a client without an operation does next.
    fn rest(&mut self, client: NodeId) {
        let pause = match self.load.pace {
            Pace::Closed { pause, .. } => self.random.exponential(pause),
            Pace::Closing { .. } => 0,
            Pace::Open { .. } => {
                let home = self.home(client);
                return self.load.idle.entry(home).or_default().push(client);
            }
            Pace::Stopped => return,
        };
        self.after(pause, Due::Client(ClientEvent::Call(client)));
    }

    fn call(&mut self, client: NodeId) {
        let operation = match self.load.pace {
            Pace::Stopped => None,
            Pace::Closing { .. } => self.load.generator.closing(client),
            _ => Some(self.load.generator.next(client, &mut self.random)),
        };
        let Some(operation) = operation else { return };
        let home = self.home(client);
        let server = self.load.hints.get(&home).copied().unwrap_or(home);
        let serial = self.load.callers.get(&client).map_or(0, |caller| caller.serial);
        self.load.callers.insert(client, Caller { server, timeouts: 0, redirects: 0, serial });
        self.plan_timeout(client);
        self.try_step(&Step::Call { client, server, operation, travel: Travel::InFlight });
    }

    fn resend(&mut self, client: NodeId) {
        let server = self.load.callers[&client].server;
        self.plan_timeout(client);
        self.try_step(&Step::Retry { client, server, travel: Travel::InFlight });
    }

    fn plan_timeout(&mut self, client: NodeId) {
        let caller = self.load.callers.get_mut(&client).expect("it has called");
        caller.serial += 1;
        let serial = caller.serial;
        let timeouts = match self.world.plan.about.clients {
            Clients::Retrying => 1,
            Clients::AtMostOnce => 3,
            Clients::Own => TIMEOUTS_MAX,
        };
        let max_wait = nanos(self.world.plan.timing.timeout * timeouts);
        self.after(max_wait, Due::Client(ClientEvent::Timeout { client, serial }));
    }

    fn on_timeout(&mut self, client: NodeId) {
        let (home, silent) = (self.home(client), self.load.callers[&client].server);
        let next = self.server_after(silent);
        let hint = self.load.hints.entry(home).or_insert(home);
        if *hint == silent {
            *hint = next;
        }
        let caller = self.load.callers.get_mut(&client).expect("it has called");
        (caller.server, caller.redirects) = (next, 0);
        caller.timeouts += 1;
        let may_wait = caller.timeouts < TIMEOUTS_MAX || self.world.healed_after.is_some();
        if self.world.plan.about.clients == Clients::Retrying && may_wait {
            self.resend(client);
        } else {
            self.try_step(&Step::GiveUp(client));
            self.rest(client);
        }
    }

    fn home(&self, client: NodeId) -> NodeId {
        NodeId::server((client.number() - 1) % self.world.plan.nodes + 1)
    }

    fn server_after(&self, server: NodeId) -> NodeId {
        NodeId::server(server.number() % self.world.plan.nodes + 1)
    }
}
