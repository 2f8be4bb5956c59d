//! The steps of clients: call, retry and give up. A client has one operation open at a time.

use protocol::host::Event;
use protocol::{Clients, ErrorCode, NodeId, Operation, Reply, Request, RequestId};

use super::{Copies, Impossible, SchedulerEvent, World};
use crate::network::Content;
use crate::{Step, Travel};

#[derive(Default)]
pub(super) struct Client {
    calls: u64,
    open: Option<Request>,
    /// Whether the server that was asked last has said that it did nothing.
    was_redirected: bool,
}

impl World {
    /// The operation for whose reply the client waits.
    pub(crate) fn open_request(&self, client: NodeId) -> Option<&Request> {
        self.clients.get(&client)?.open.as_ref()
    }

    pub(super) fn call(
        &mut self,
        name: NodeId,
        server: NodeId,
        operation: &Operation,
        travel: Travel,
    ) {
        self.abandon(name);
        let client = self.clients.entry(name).or_default();
        client.calls += 1;
        let id = RequestId { client: name, number: client.calls };
        let request = Request { id, operation: operation.clone() };
        client.open = Some(request.clone());
        self.judge.call(self.now, request.clone());
        let (client, operation) = (name, &request.operation);
        self.draw(|| viewer::Event::Call {
            client: client.to_string(),
            operation: operation.to_string(),
        });
        if self.plan.about.clients != Clients::Own {
            return self.send_request(request, server, travel);
        }
        if !self.machines.contains_key(&name) {
            self.start(name);
        }
        self.input(name, Event::Request(request));
    }

    pub(super) fn retry(
        &mut self,
        client: NodeId,
        server: NodeId,
        travel: Travel,
    ) -> Result<(), Impossible> {
        let may_repeat = match self.plan.about.clients {
            Clients::Retrying => true,
            Clients::AtMostOnce => self.clients.get(&client).is_some_and(|it| it.was_redirected),
            Clients::Own => false,
        };
        let request = self.open_request(client).filter(|_| may_repeat).cloned();
        let request = request.ok_or(Impossible::NoRequest)?;
        self.begin(|_| Step::Retry { client, server, travel });
        self.send_request(request, server, travel);
        Ok(())
    }

    pub(super) fn give_up(&mut self, client: NodeId) -> Result<(), Impossible> {
        self.open_request(client).ok_or(Impossible::NoRequest)?;
        self.begin(|_| Step::GiveUp(client));
        self.abandon(client);
        Ok(())
    }

    pub(super) fn receive_reply(&mut self, by: NodeId, id: RequestId, reply: Reply) {
        let Some(client) = self.clients.get_mut(&id.client) else { return };
        if client.open.as_ref().is_none_or(|open| open.id != id) {
            return;
        }
        let redirect = match (self.plan.about.clients, &reply) {
            (_, Reply::Redirect(to)) => Some(*to),
            // Another copy of the request may still take effect, so this is no outcome.
            (Clients::Retrying, Reply::Error(ErrorCode::UNAVAILABLE)) => Some(None),
            _ => None,
        };
        if let Some(to) = redirect {
            client.was_redirected = true;
            let to = to.filter(|to| !to.is_client() && to.number() <= self.plan.nodes);
            return self.announce(|| SchedulerEvent::Redirected { client: id.client, by, to });
        }
        let request = client.open.take().expect("it is open");
        let outcome = match &reply {
            Reply::Error(code) if !code.is_definite() => viewer::Outcome::Unknown,
            reply if reply.is_answer() => viewer::Outcome::Answered,
            _ => viewer::Outcome::Failed,
        };
        let client = id.client;
        self.draw(|| viewer::Event::Reply {
            client: client.to_string(),
            outcome,
            result: reply.to_string(),
        });
        self.judge.outcome(self.now, id, reply.clone());
        self.announce(|| SchedulerEvent::Ended { request, reply });
    }

    fn send_request(&mut self, request: Request, server: NodeId, travel: Travel) {
        let client = request.id.client;
        self.clients.entry(client).or_default().was_redirected = false;
        let ticket = self.send(client, server, Content::Request(request));
        if travel == Travel::AtOnce && self.is_open(ticket.link).is_ok() {
            self.arrive(ticket, Copies::Last);
        }
    }

    fn abandon(&mut self, client: NodeId) {
        if self.clients.get_mut(&client).and_then(|it| it.open.take()).is_some() {
            let (outcome, result) = (viewer::Outcome::Unknown, "gave up".to_owned());
            self.draw(|| viewer::Event::Reply { client: client.to_string(), outcome, result });
        }
    }
}
