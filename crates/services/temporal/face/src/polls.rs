//! Workers that wait for tasks.
//!
//! A worker's call can end at any moment, because its process dies or its time is up. So a task of
//! its own deals with the leader, and gives back what the worker never saw.

use crate::calls;
use crate::limits::{POLL_TIME, RENEWAL};
use crate::refusals;
use crate::shared::{Shared, Ticket};
use bytes::Bytes;
use node::NodeHandle;
use prost::Message;
use std::sync::Arc;
use structures::Reader;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tonic::{Code, Status};
use workflows::{Ask, Call, Given, GivenKind};

/// The field `worker_instance_key` in both kinds of polls.
const WORKFLOW_INSTANCE: u32 = 8;
const ACTIVITY_INSTANCE: u32 = 8;

/// Waits for a task until the deadline. An empty answer says that there was none.
pub(crate) async fn poll(
    node: NodeHandle,
    shared: Arc<Shared>,
    call: Call,
    request: Bytes,
    deadline: Option<Instant>,
) -> Result<Bytes, Status> {
    let until = Instant::now() + POLL_TIME;
    let until = deadline.map_or(until, |deadline| deadline.min(until));
    let (answer, answered) = oneshot::channel();
    let field = if call == Call::PollActivityTask { ACTIVITY_INSTANCE } else { WORKFLOW_INSTANCE };
    let instance = calls::text(request.clone(), field);
    tokio::spawn(Poll { node, shared, call, request, instance }.serve(answer, until));
    answered.await.unwrap_or_else(|_| Err(Status::unavailable("the node is stopping")))
}

struct Poll {
    node: NodeHandle,
    shared: Arc<Shared>,
    call: Call,
    request: Bytes,
    /// The worker's instance key, by which it says that it ends.
    instance: String,
}

type Client = oneshot::Sender<Result<Bytes, Status>>;

impl Poll {
    async fn serve(self, mut client: Client, mut until: Instant) {
        loop {
            match self.next(&mut client, &mut until).await {
                Ok(Some(given)) => match self.task(&given).await {
                    // It is over already.
                    Ok(None) => {}
                    Ok(Some(task)) => {
                        if client.send(Ok(task)).is_err() {
                            self.give_back(given).await;
                        }
                        return;
                    }
                    Err(error) => {
                        self.give_back(given).await;
                        let _ = client.send(Err(error));
                        return;
                    }
                },
                Ok(None) if Instant::now() >= until || client.is_closed() => {
                    let _ = client.send(Ok(Bytes::new()));
                    return;
                }
                Ok(None) => {}
                Err(error) => {
                    let _ = client.send(Err(error));
                    return;
                }
            }
        }
    }

    /// Asks for a task, and waits for it for a while. The time of a worker that ends is up.
    async fn next(
        &self,
        client: &mut Client,
        until: &mut Instant,
    ) -> Result<Option<Given>, Status> {
        let mut ticket = self.shared.ticket_of_worker(&self.instance);
        let more = Ask { ticket: ticket.number, ..Ask::default() };
        let asked = self.shared.ask(&self.node, self.call, self.request.clone(), more).await;
        let asked = match asked {
            Ok(asked) => asked,
            Err(error) => return self.give_up(ticket, Some(error)),
        };
        if asked.has_worker_ended {
            *until = Instant::now();
        }
        if asked.place == 0 {
            return Ok(asked.given.into_iter().next());
        }
        let renewal = (Instant::now() + RENEWAL).min(*until);
        tokio::select! {
            served = &mut ticket.served => {
                let given = served.ok().and_then(|answer| answer.given.into_iter().next());
                if given.is_some() {
                    return Ok(given);
                }
                // It has to ask again, and must not wait in two places.
            }
            () = sleep_until(renewal) => {}
            () = client.closed() => {}
            () = self.node.stopping() => {}
        }
        self.leave(ticket, asked.place).await
    }

    /// Waits no more. Somebody may have given it a task just now.
    async fn leave(&self, ticket: Ticket, place: u64) -> Result<Option<Given>, Status> {
        let given = Some(Given { kind: self.kind() as i32, ..Given::default() });
        let more = Ask { place, given, ..Ask::default() };
        let left = self.shared.ask(&self.node, Call::Leave, self.request.clone(), more).await;
        if let Err(error) = left {
            return self.give_up(ticket, Some(error));
        }
        // This node knows by now whatever was decided before that.
        let told = match self.shared.group.known(&self.node) {
            Some(group) => {
                let (shared, engine) = (Arc::clone(&self.shared), Arc::clone(self.node.engine()));
                let look = move || shared.deliver(&Reader::open(&engine, group)?);
                self.node.read_group(group, look).await
            }
            None => Ok(Vec::new()),
        };
        match told {
            Ok(unclaimed) => pass_on(&self.node, &self.shared, unclaimed),
            Err(failure) => {
                return self.give_up(ticket, Some(Status::unavailable(failure.to_string())));
            }
        }
        self.give_up(ticket, None)
    }

    /// Gives the place up here. A task that has come for it counts more than an error.
    fn give_up(&self, mut ticket: Ticket, error: Option<Status>) -> Result<Option<Given>, Status> {
        match (ticket.give_up(), error) {
            (None, Some(error)) => {
                if error.code() == Code::Unavailable {
                    self.shared.expect_strays();
                }
                Err(error)
            }
            (given, _) => Ok(given),
        }
    }

    fn kind(&self) -> GivenKind {
        match self.call {
            Call::PollActivityTask => GivenKind::Activity,
            _ => GivenKind::Workflow,
        }
    }

    async fn give_back(&self, given: Given) {
        give_back(&self.node, &self.shared, given).await;
    }

    async fn task(&self, given: &Given) -> Result<Option<Bytes>, Status> {
        task(&self.node, &self.shared, given).await
    }
}

/// Other workers may have a task that its worker never saw.
pub(crate) async fn give_back(node: &NodeHandle, shared: &Shared, given: Given) {
    let more = Ask { given: Some(given), ..Ask::default() };
    // If this fails, the task runs out of time.
    let _ = shared.ask(node, Call::GiveBack, Bytes::new(), more).await;
}

/// Gives back tasks that the group gave to workers after they had left.
pub(crate) fn pass_on(node: &NodeHandle, shared: &Arc<Shared>, unclaimed: Vec<Given>) {
    for given in unclaimed {
        let (node, shared) = (node.clone(), Arc::clone(shared));
        tokio::spawn(async move { give_back(&node, &shared, given).await });
    }
}

/// A task as its worker reads it. `None` if it is over already.
pub(crate) async fn task(
    node: &NodeHandle,
    shared: &Shared,
    given: &Given,
) -> Result<Option<Bytes>, Status> {
    let given = given.clone();
    let read = move |reader: &Reader| read(reader, &given);
    let task = shared.read_heard(node, read.clone()).await?;
    if task.is_some() {
        return Ok(task);
    }
    // If another member's copy has told of it, the own new one may be behind that.
    shared.read(node, read).await
}

fn read(reader: &Reader, given: &Given) -> Result<Option<Bytes>, Status> {
    let task = if given.kind == GivenKind::Activity as i32 {
        let task = workflows::reading::activity_task(reader, given);
        task.map(|task| task.map(|task| task.encode_to_vec().into()))
    } else {
        let task = workflows::reading::workflow_task(reader, given);
        task.map(|task| task.map(|task| task.encode_to_vec().into()))
    };
    task.map_err(refusals::of_read)
}
