//! Relay: runs the message relays of the outbox (`outbox`) at the leader of the first group with
//! rows.
//!
//! Each lane works on its own. If a member still believes that it leads, two relays work at once
//! for a while, and none of their effects takes place twice.

use crate::Tables;
use crate::effects::workflow_starts;
use crate::limits::{DELIVERY_TIMEOUT, FEED_REST, LEAD_INTERVAL, RELAY_REST, RETRY_INTERVAL};
use clocks::{GroupId, LogIndex, Monotonic, Term};
use outbox::limits::{FEED_TIMEOUT, TIMEOUT};
use outbox::{Action, Failures, Lane, Relay, Shipment, Topic};
use replica::RequestError;
use sql_rows::Reader;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;
use store::{Caller, Proposal, StoreFailure};
use tasks::join::{UnderWay, first_of};
use tasks::{Host, SharedHost};
use workflows::sql_starts::{Round, Started};

/// Why a relay starts over.
#[derive(Debug)]
pub(crate) struct Interrupted(pub(crate) String);

impl From<StoreFailure> for Interrupted {
    fn from(failure: StoreFailure) -> Interrupted {
        Interrupted(failure.to_string())
    }
}

impl From<RequestError> for Interrupted {
    fn from(error: RequestError) -> Interrupted {
        Interrupted(error.to_string())
    }
}

/// Delivers the effects of one lane until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>), lane: Lane) {
    loop {
        let change = tables.next_change(&*host);
        // A node whose engine fails stops by itself.
        let outbox = tables.find_first(&*host).ok().flatten();
        if let Some(outbox) = outbox
            && let Some(term) = host.leads(outbox)
            && let Err(Interrupted(why)) = deliver(&*host, &tables, (outbox, term), lane).await
        {
            tracing::debug!("outbox messages are delivered later: {why}");
        }
        host.pause(LEAD_INTERVAL).await;
        tables.idle_unless_leading(&*host, change).await;
    }
}

/// Delivers effects as long as the member leads in this term.
async fn deliver(
    host: &dyn Host,
    tables: &Tables,
    (outbox, term): (GroupId, Term),
    lane: Lane,
) -> Result<(), Interrupted> {
    host.barrier_within(outbox, DELIVERY_TIMEOUT).await?;
    let mut relay = Relay::new(lane, outbox);
    let mut under_way = UnderWay::new();
    let timeout = if lane == Lane::Feeds { FEED_TIMEOUT } else { TIMEOUT };
    let mut is_silent_at = host.now().after(timeout);
    let mut rests_until = host.now();
    while host.leads(outbox) == Some(term) {
        if host.now() >= is_silent_at {
            relay.on_silence();
            is_silent_at = host.now().after(timeout);
        }
        let (seen, now) = (host.visible(outbox), host.wall_ms());
        // It may read many rows.
        let next = host.read(move |engine| {
            let action = relay.next(&Reader::open(engine, outbox)?, now)?;
            Ok::<_, StoreFailure>((relay, action))
        });
        let action;
        (relay, action) = next.await.ok_or_else(|| Interrupted("the node stops".to_owned()))??;
        match action {
            Action::Record(command) => {
                if lane == Lane::Feeds && !relay.is_behind() {
                    rests_until = host.now().after(FEED_REST);
                }
                record(host, tables, (outbox, lane), command, relay.take_failures()).await?;
                // Otherwise no backlog would be sent while further effects keep coming.
                for _ in 0..under_way.len() {
                    hear(&mut relay, &mut under_way, ready(())).await?;
                }
                is_silent_at = host.now().after(timeout);
            }
            Action::Describe(topics) => describe(host, &mut relay, topics).await?,
            Action::Refresh(topics) => {
                host.barrier_within(GroupId::CONSISTENT_CORE, DELIVERY_TIMEOUT).await?;
                describe(host, &mut relay, topics).await?;
            }
            Action::Deliver(shipments) => {
                let send = |shipment| send(host, (outbox, term), shipment);
                shipments.into_iter().map(send).for_each(|sent| under_way.push(sent));
            }
            Action::Await => {
                hear(&mut relay, &mut under_way, host.sleep(is_silent_at)).await?;
                if under_way.is_empty() && host.now() < rests_until {
                    host.sleep(rests_until).await;
                }
            }
            Action::Write(delivery) => write_keys(host, &mut relay, delivery).await?,
            Action::Start { round, requests, keeps_refusals } => {
                let round = Round { number: round, requests, keeps_refusals };
                on_started(tables, &mut relay, workflow_starts::run(host, round).await?);
            }
            Action::Rest if under_way.is_empty() => {
                await_effects(host, tables, &relay, outbox, seen, is_silent_at).await?;
            }
            Action::Rest => {
                host.pause(RELAY_REST).await;
                hear(&mut relay, &mut under_way, next_change(host, outbox, seen)).await?;
            }
        }
    }
    Ok(())
}

/// Records a round, and reports the undeliverable messages that leave the outbox with it.
async fn record(
    host: &dyn Host,
    tables: &Tables,
    (outbox, lane): (GroupId, Lane),
    command: sql_rows::Command,
    failures: Option<Failures>,
) -> Result<(), Interrupted> {
    // No trace of these is left afterwards, so a report too many is better than none.
    if let Some(Failures::Dropped(reasons)) = &failures {
        tables.undelivered.on_dropped(lane, reasons);
    }
    let command = Proposal::from(command);
    let outcome =
        host.write_within::<sql_rows::Command>(None, outbox, command, DELIVERY_TIMEOUT).await?;
    if let (sql_rows::Outcome::Committed(_), Some(Failures::DeadLetters(reasons))) =
        (outcome, failures)
    {
        tables.undelivered.on_dead_letters(lane, &reasons);
    }
    Ok(())
}

async fn write_keys(
    host: &dyn Host,
    relay: &mut Relay,
    delivery: keyspace::Delivery,
) -> Result<(), RequestError> {
    let (caller, group, keys) = (Some(Caller::Cluster), GroupId::KEYSPACE, delivery.into());
    let written = host.write_within::<keyspace::Delivery>(caller, group, keys, DELIVERY_TIMEOUT);
    relay.on_written(&written.await?);
    Ok(())
}

fn on_started(tables: &Tables, relay: &mut Relay, started: Started) {
    tables.undelivered.on_dropped(Lane::Workflows, &started.refused);
    for refusal in started.refusals {
        relay.on_refused(refusal.place as usize, refusal.reason);
    }
    relay.on_started(!started.is_outdated);
}

/// Lets commits without effects pass, so that they cost the relay no job on another thread. Returns
/// at `until` in any case, unless the lane is drained and the group applies nothing.
async fn await_effects(
    host: &dyn Host,
    tables: &Tables,
    relay: &Relay,
    outbox: GroupId,
    mut seen: LogIndex,
    until: Monotonic,
) -> Result<(), StoreFailure> {
    // Most clusters use few lanes. Only the first effect of another one waits longer.
    let slack = if relay.is_unused() { 2 * RELAY_REST } else { Duration::ZERO };
    loop {
        host.pause(RELAY_REST).await;
        if relay.is_drained() {
            host.idle(outbox, seen, slack).await;
        }
        if host.visible(outbox) == seen {
            next_change(host, outbox, seen).await;
        }
        if host.now() >= until || host.leads(outbox).is_none() {
            return Ok(());
        }
        let before = std::mem::replace(&mut seen, host.visible(outbox));
        if seen != before && relay.has_effects(&*tables.newest.of(host, outbox)?)? {
            return Ok(());
        }
    }
}

/// Returns once the group has applied more, or after a while.
async fn next_change(host: &dyn Host, outbox: GroupId, seen: LogIndex) {
    first_of(host.applied_beyond(outbox, seen), host.pause(LEAD_INTERVAL)).await;
}

async fn describe(host: &dyn Host, relay: &mut Relay, ids: Vec<u128>) -> Result<(), Interrupted> {
    for id in ids {
        relay.describe(id, topic(host, id).await?);
    }
    Ok(())
}

async fn topic(host: &dyn Host, id: u128) -> Result<Topic, Interrupted> {
    let mut found = host.cluster()?.topic(id)?;
    if found.is_none() {
        // This member may not know it yet.
        host.barrier_within(GroupId::CONSISTENT_CORE, DELIVERY_TIMEOUT).await?;
        found = host.cluster()?.topic(id)?;
    }
    let Some(found) = found else { return Ok(Topic::default()) };
    let time = found.settings.get("message.timestamp.type");
    Ok(Topic {
        partitions: found.partitions.iter().map(|place| (place.group, place.id)).collect(),
        keeps_append_time: time.is_some_and(|time| time == "LogAppendTime"),
    })
}

type Answered = Result<(Shipment, topics::Outcome), RequestError>;

/// Passes the next answer on if it comes before something else has happened.
async fn hear(
    relay: &mut Relay,
    under_way: &mut UnderWay<impl Future<Output = Answered>>,
    other: impl Future<Output = ()>,
) -> Result<(), Interrupted> {
    let answer = async {
        match under_way.next().await {
            None => pending().await,
            answer => answer,
        }
    };
    let other = async {
        other.await;
        None
    };
    if let Some(answered) = first_of(answer, other).await {
        let (shipment, answer) = answered?;
        relay.on_answer(&shipment, &answer);
    }
    Ok(())
}

/// Sends a shipment again until it is answered.
async fn send(host: &dyn Host, (outbox, term): (GroupId, Term), shipment: Shipment) -> Answered {
    let command = Proposal::from(shipment.command.clone());
    loop {
        let command = command.clone();
        let group = shipment.group;
        let sent = host.write_within::<topics::Command>(None, group, command, DELIVERY_TIMEOUT);
        match sent.await {
            Ok(answer) => {
                if Shipment::has_missed(&answer) {
                    host.pause(RETRY_INTERVAL).await;
                }
                return Ok((shipment, answer));
            }
            Err(error) if host.leads(outbox) != Some(term) => return Err(error),
            Err(error) => tracing::debug!(%group, "records are sent again: {error}"),
        }
        host.pause(RETRY_INTERVAL).await;
    }
}
