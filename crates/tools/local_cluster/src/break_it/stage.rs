//! Stage: what all tasks of the page share. It has the board, the clock and the connections.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use clients::member_client::{CallError, MemberClient};
use clients::redis_connection::{Answer, RedisConnection};
use tokio::sync::mpsc;

use super::board::Board;
use super::limits::READ_TIMEOUT;
use super::{Cast, Order};
use crate::member_process::MemberSpec;

pub(super) struct Stage {
    pub(super) cast: Cast,
    pub(super) orders: mpsc::Sender<Order>,
    board: Mutex<Board>,
    opened: Instant,
    /// One for each member. A client connects again by itself, but does not log in again.
    clients: Mutex<Vec<Option<MemberClient>>>,
}

impl Stage {
    pub(super) fn new(cast: Cast, orders: mpsc::Sender<Order>) -> Stage {
        let names = cast.members.iter().map(|member| member.name.clone()).collect();
        let clients = Mutex::new(vec![None; cast.members.len()]);
        Stage {
            cast,
            orders,
            board: Mutex::new(Board::new(names)),
            opened: Instant::now(),
            clients,
        }
    }

    /// The time of the board.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The members that were not removed from the cluster, with their numbers.
    pub(super) fn members(&self) -> Vec<(usize, &MemberSpec)> {
        self.cast.members.iter().enumerate().filter(|(_, spec)| !spec.is_removed()).collect()
    }

    /// A client of etcd's protocol. Fails with one sentence.
    pub(super) async fn client(&self, member: usize) -> Result<MemberClient, String> {
        if let Some(client) = self.clients()[member].clone() {
            return Ok(client);
        }
        let address = self.cast.members[member].addresses.etcd();
        let client = MemberClient::connect_by(&self.cast.access, address, READ_TIMEOUT).await?;
        self.clients()[member] = Some(client.clone());
        Ok(client)
    }

    /// Returns the reason of a failed call. If its token has expired, the next client logs in.
    pub(super) fn failed(&self, member: usize, error: &CallError) -> String {
        if error.why().starts_with("Unauthenticated") {
            self.clients()[member] = None;
        }
        error.why().to_owned()
    }

    /// A new connection to one of Redis' databases. Fails with one sentence.
    pub(super) async fn redis(&self, member: usize, database: u8) -> Result<Redis, String> {
        let address = self.cast.members[member].addresses.redis();
        let address = address.ok_or("it does not serve Redis' clients")?;
        let mut redis = Redis(RedisConnection::open_by(&self.cast.access, address).await?);
        redis.ask(&["SELECT", &database.to_string()]).await?;
        Ok(redis)
    }

    fn clients(&self) -> MutexGuard<'_, Vec<Option<MemberClient>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection on which a refusal is an error.
pub(super) struct Redis(RedisConnection);

impl Redis {
    /// The texts of the answer, if that is a list.
    pub(super) async fn ask(&mut self, words: &[&str]) -> Result<Vec<String>, String> {
        match self.0.ask(words).await? {
            Answer::Refused(why) => Err(why),
            Answer::List(items) => Ok(items.into_iter().filter_map(Answer::text).collect()),
            _ => Ok(Vec::new()),
        }
    }
}
