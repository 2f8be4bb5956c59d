//! Observer: asks each member for its role many times a second, looks for an available database,
//! and compares new writes while no fault runs.

use std::sync::Arc;

use etcd_api::etcdserverpb::StatusResponse;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::board::{Role, Turn};
use super::comparison::compare;
use super::limits::{COMPARISON_INTERVAL, REQUEST_TIMEOUT, TICK};
use super::stage::Stage;

/// The tasks end when the result is dropped.
pub(super) fn start(stage: &Arc<Stage>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for member in 0..stage.cast.members.len() {
        tasks.spawn(watch_role(Arc::clone(stage), member));
    }
    tasks.spawn(find_database(Arc::clone(stage)));
    tasks.spawn(compare_between_faults(Arc::clone(stage)));
    tasks
}

/// Asks a member for its role, and tells the board. Fails with the reason if it is silent.
pub(super) async fn look(stage: &Stage, member: usize) -> Result<(), String> {
    let status = async {
        let status = stage.client(member).await?.status().await;
        status.map_err(|error| stage.failed(member, &error))
    };
    let status = timeout(REQUEST_TIMEOUT, status).await;
    let status = status.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    stage.board().on_role(member, status.as_ref().map_or(Role::Silent, role), stage.now());
    status.map(drop)
}

fn role(status: &StatusResponse) -> Role {
    let own = status.header.as_ref().map_or(0, |header| header.member_id);
    match status.leader {
        0 => Role::Leaderless(status.raft_term),
        leader if leader == own => Role::Leader(status.raft_term),
        _ => Role::Follower(status.raft_term),
    }
}

async fn watch_role(stage: Arc<Stage>, member: usize) {
    loop {
        drop(look(&stage, member).await);
        sleep(TICK).await;
    }
}

/// A declaration cannot be undone, so the first database that is found stays.
async fn find_database(stage: Arc<Stage>) {
    for member in (0..stage.cast.members.len()).cycle() {
        if stage.board().database.is_some() {
            return;
        }
        let settings =
            async { stage.redis(member, 0).await?.ask(&["CONFIG", "GET", "database-*"]).await };
        let database = available_database(&settings.await.unwrap_or_default());
        stage.board().database = database;
        sleep(REQUEST_TIMEOUT).await;
    }
}

/// `settings` has names and values in turn.
fn available_database(settings: &[String]) -> Option<u8> {
    let available =
        settings.as_chunks::<2>().0.iter().filter(|pair| pair[1].starts_with("available"));
    available.filter_map(|pair| pair[0].strip_prefix("database-")?.parse().ok()).min()
}

async fn compare_between_faults(stage: Arc<Stage>) {
    let mut compared = 0;
    loop {
        sleep(COMPARISON_INTERVAL).await;
        let (epoch, acknowledged) = match &*stage.board() {
            board if board.turn != Turn::Free || board.acknowledged() == compared => continue,
            board => (board.epoch, board.acknowledged()),
        };
        // If a member is down, the page goes on showing the last result.
        let Ok(tally) = compare(&stage).await else { continue };
        let mut board = stage.board();
        if board.epoch == epoch {
            (board.tally, compared) = (Some(tally), acknowledged);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_available_database_with_the_lowest_number_is_taken() {
        let settings = ["0", "strong", "12", "available w=2", "8", "available w=1"];
        let mut settings = settings.map(str::to_owned);
        settings.iter_mut().step_by(2).for_each(|name| name.insert_str(0, "database-"));
        assert_eq!(available_database(&settings), Some(8));
        assert_eq!(available_database(&settings[..2]), None);
    }
}
