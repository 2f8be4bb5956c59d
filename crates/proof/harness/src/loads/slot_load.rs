//! The load on Redis Cluster's slots in a chaos run: the clients of `structure_load`, and an
//! operator who keeps moving the slots of their keys from group to group.

use std::rc::Rc;
use std::time::Duration;

use admin::slot_lists::SlotContact;
use clients::client_access::ClientAccess;
use clients::redis_connection::{Answer, RedisConnection};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use crate::loads::client_load::Load;
use crate::loads::structure_load::{COUNTER, QUEUE, StructureLoad};
use crate::verdicts::verdict::Verdict;

const PACE: Duration = Duration::from_millis(200);
/// The operator then begins the next move. The last one goes on.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);
const RANGE_SLOTS: u16 = 64;

pub(crate) struct SlotLoad {
    clients: StructureLoad,
    /// Returns how many moves it saw end.
    operator: JoinHandle<usize>,
    members: Vec<String>,
}

impl SlotLoad {
    /// Starts local tasks. `members` are the addresses for the clients of Redis Cluster.
    pub(crate) fn start(load: &Rc<Load>, members: &[String]) -> SlotLoad {
        let operator = spawn_local(keep_moving(Rc::clone(load), members.to_vec()));
        SlotLoad {
            clients: StructureLoad::start(load, members),
            operator,
            members: members.to_vec(),
        }
    }

    /// Waits for the tasks once the whole load is finished, and judges.
    pub(crate) async fn end(self) -> Vec<Verdict> {
        let moves = self.operator.await.unwrap_or(0);
        let mut verdicts = self.clients.end().await;
        let report = async {
            SlotContact::open(&ClientAccess::default(), &[], &self.members).await?.report().await
        };
        let wrong = match report.await {
            Ok(report) if !report.lost.is_empty() => {
                Some(format!("slots {} are lost", report.lost))
            }
            Ok(report) if moves == 0 && report.groups.len() > 1 => Some("no move has ended".into()),
            Ok(_) => None,
            Err(why) => Some(why),
        };
        let promise = "slots move between groups, and none is lost";
        verdicts.push(Verdict::new("slots", promise, moves, wrong.into_iter().collect()));
        verdicts
    }
}

async fn keep_moving(load: Rc<Load>, mut members: Vec<String>) -> usize {
    let (mut moves, mut turn) = (0, 0);
    while !load.finished.get() {
        let key = [COUNTER, QUEUE][turn % 2];
        let moved = timeout(MOVE_TIMEOUT, move_key(&members[0], key, turn / 2)).await;
        moves += usize::from(matches!(moved, Ok(Ok(()))));
        members.rotate_left(1);
        turn += 1;
        sleep(PACE).await;
    }
    moves
}

/// Moves the range of a key to the group whose turn it is.
async fn move_key(member: &str, key: &str, turn: usize) -> Result<(), String> {
    let asked = RedisConnection::open(member).await?.ask(&["CLUSTER", "KEYSLOT", key]).await?;
    let Answer::Integer(slot) = asked else { return Err(format!("{asked:?}")) };
    let first = u16::try_from(slot).map_err(|error| error.to_string())? / RANGE_SLOTS * RANGE_SLOTS;
    let mut contact =
        SlotContact::open(&ClientAccess::default(), &[], &[member.to_owned()]).await?;
    let groups = contact.report().await?.groups;
    let to = groups.get(turn % groups.len().max(1)).ok_or("there are no groups yet")?.group;
    contact.move_slots(first, first + (RANGE_SLOTS - 1), to).await
}
