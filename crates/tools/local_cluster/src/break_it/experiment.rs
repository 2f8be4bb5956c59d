//! Experiment: injects one fault, ends it, waits until all members have caught up, and compares.
//!
//! Invariant: a fault ends even if this task does not get to end it. A node drops its injected
//! faults by itself, and `dev` knows when to start a killed one.

use std::sync::Arc;
use std::time::Instant;

use serde::Deserialize;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Order;
use super::board::{Fault, Turn};
use super::comparison::compare;
use super::ledger::Tally;
use super::limits::{DISK_DELAY_MS, FAULT_MS, HEALING_MS, TICK, VOTERS_MIN};
use super::observer::look;
use super::stage::Stage;
use crate::fault_endpoint::{LAPSE_AFTER, PretendedFaults, pretend};

/// What the page asks for. It can name no process, address or path.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FaultRequest {
    pub(super) fault: Fault,
    /// The name of a member.
    pub(super) member: String,
}

/// Returns once the fault is in effect, or with one sentence about why it is not. The experiment
/// has a task of its own, so it goes on if the page's connection ends.
pub(super) async fn begin(stage: Arc<Stage>, fault: Fault, member: usize) -> Result<(), String> {
    if !stage.board().take_turn() {
        return Err("one fault runs at a time: wait until the cluster has healed".to_owned());
    }
    let (tell, told) = oneshot::channel();
    tokio::spawn(async move {
        if let Err(why) = inject(&stage, fault, member).await {
            stage.board().turn = Turn::Free;
            return drop(tell.send(Err(why)));
        }
        drop(tell.send(Ok(())));
        let until = stage.now() + FAULT_MS;
        while stage.now() < until && stage.board().turn != Turn::HealWanted {
            sleep(TICK).await;
        }
        let outcome = heal(&stage, fault, member).await;
        stage.board().conclude(outcome);
    });
    told.await.unwrap_or_else(|_| Err(STOPPING.to_owned()))
}

const STOPPING: &str = "quorate dev is stopping";

async fn inject(stage: &Stage, fault: Fault, member: usize) -> Result<(), String> {
    let others = others_of_whole_cluster(stage, member).await?;
    let leader = stage.board().leader();
    let leader = leader.ok_or("no node of this quorate dev leads the keys at the moment")?;
    let admin = &stage.cast.members[member].addresses.admin;
    let none = PretendedFaults::default();
    match fault {
        Fault::Kill => {
            let (done, answer) = oneshot::channel();
            let order = Order::Kill { member, until: Instant::now() + LAPSE_AFTER, done };
            drop(stage.orders.send(order).await);
            answer.await.map_err(|_| STOPPING)??;
        }
        Fault::Cut => {
            let cut = PretendedFaults { drop_to: others.clone(), drop_from: others, ..none };
            pretend(admin, &cut).await?;
        }
        Fault::Slow => {
            pretend(admin, &PretendedFaults { disk_delay_ms: DISK_DELAY_MS, ..none }).await?;
        }
    }
    stage.board().begin(fault, member, leader, stage.now());
    Ok(())
}

/// The ids of all members but this one, also of those that have joined since `dev` started. Fails
/// if the cluster may not survive a fault.
async fn others_of_whole_cluster(stage: &Stage, member: usize) -> Result<Vec<String>, String> {
    for (number, spec) in stage.members() {
        let answered = look(stage, number).await;
        answered.map_err(|why| format!("{} does not answer; start it first ({why})", spec.name))?;
    }
    let listed = stage.client(member).await?.members().await;
    let listed = listed.map_err(|error| stage.failed(member, &error))?;
    let voters = listed.iter().filter(|listed| !listed.is_learner).count();
    if voters < VOTERS_MIN {
        return Err(format!(
            "a cluster needs {VOTERS_MIN} voters to survive a fault, and this one has {voters}"
        ));
    }
    let others = listed.iter().filter(|listed| listed.name != stage.cast.members[member].name);
    Ok(others.map(|other| format!("{:x}", other.id)).collect())
}

async fn heal(stage: &Stage, fault: Fault, member: usize) -> Result<Tally, String> {
    let ended = stage.now();
    stage.board().running().expect("it has begun").ended = Some(ended);
    let admin = &stage.cast.members[member].addresses.admin;
    match fault {
        Fault::Kill => drop(stage.orders.send(Order::Revive { member }).await),
        Fault::Cut | Fault::Slow => drop(pretend(admin, &PretendedFaults::default()).await),
    }
    loop {
        match compare(stage).await {
            Err(_) if stage.now() < ended + HEALING_MS => sleep(TICK).await,
            outcome => return outcome,
        }
    }
}
