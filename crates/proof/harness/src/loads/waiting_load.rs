//! Clients of Redis that wait for a list, until a member is given its only element.
//!
//! No later write of that key could make up for a missed wake-up.

use std::rc::Rc;
use std::time::Duration;

use clients::redis_connection::Answer;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use crate::loads::client_load::Load;
use crate::loads::pipeline_load::{connect, key_named};
use crate::verdicts::verdict::{Verdict, shortened};

/// The element comes after so long, in turns. Faults begin and end during the longer waits.
const WAITS_MS: [u64; 4] = [10, 50, 300, 2000];
const PACE: Duration = Duration::from_millis(50);
/// A client's member is asked this often whether it has the element …
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// … and has forgotten the client if it says yes so many times in a row.
const CHECKS_SLEPT_MAX: usize = 15;
const CHECKS_MAX: usize = 60;

/// One client for each member. Each returns how often it was woken, and its complaints.
pub(super) struct WaitingLoad(Vec<JoinHandle<(usize, Vec<String>)>>);

impl WaitingLoad {
    pub(super) fn start(load: &Rc<Load>, members: &Rc<[String]>) -> WaitingLoad {
        let start = |number| spawn_local(run(Rc::clone(load), Rc::clone(members), number));
        WaitingLoad((0..members.len()).map(start).collect())
    }

    pub(super) async fn end(self) -> Verdict {
        let (mut woken, mut wrong) = (0, Vec::new());
        for task in self.0 {
            let failed = |why| (0, vec![format!("a client of Redis failed: {why}")]);
            let (count, complaints) = task.await.unwrap_or_else(failed);
            woken += count;
            wrong.extend(complaints);
        }
        let promise = "a blocked client gets the element that its node has";
        Verdict::new("wake-ups", promise, woken, shortened(wrong))
    }
}

async fn run(load: Rc<Load>, members: Rc<[String]>, number: usize) -> (usize, Vec<String>) {
    let (mut woken, mut wrong, mut turn) = (0, Vec::new(), 0);
    while !load.finished.get() {
        let key = key_named(&format!("awaited:{number}.{turn}"));
        let wait = Duration::from_millis(WAITS_MS[turn % WAITS_MS.len()]);
        let (member, giver) = (&members[number], &members[(number + turn) % members.len()]);
        match is_woken(member, giver, &key, wait).await {
            Ok(true) => woken += 1,
            Ok(false) => {
                wrong.push(format!("{member} has an element in {key}, and wakes no client"))
            }
            Err(_) => sleep(PACE).await,
        }
        turn += 1;
    }
    (woken, wrong)
}

/// An error leaves the question open.
async fn is_woken(member: &str, giver: &str, key: &str, wait: Duration) -> Result<bool, String> {
    let mut waiting = connect(member).await?;
    waiting.send(&[&["BLPOP", key, "0"]]).await?;
    sleep(wait).await;
    let pushed = connect(giver).await?.ask_following(&["RPUSH", key, "element"]).await?;
    if pushed != Answer::Integer(1) {
        return Err(format!("{pushed:?}"));
    }
    let mut slept = 0;
    for _ in 0..CHECKS_MAX {
        if let Ok(answer) = timeout(CHECK_INTERVAL, waiting.answer_without_timeout()).await {
            return if let Answer::Refused(why) = answer? { Err(why) } else { Ok(true) };
        }
        let length = async { connect(member).await?.ask(&["LLEN", key]).await };
        slept = if length.await == Ok(Answer::Integer(1)) { slept + 1 } else { 0 };
        if slept == CHECKS_SLEPT_MAX {
            return Ok(false);
        }
    }
    Err("the node does not answer".to_owned())
}
