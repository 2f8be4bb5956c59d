//! Redirects: whether a node answers `MOVED`, or runs a call for a group that another node leads.
//!
//! - Requests that arrive together are all redirected, or none. ioredis repeats a pipeline only as
//!   a whole, and only if no write in it has run.
//! - A node redirects only after a read barrier on group 0, and only to a leader that is up. Each
//!   further redirect thus needs a later map or a later term, and none returns to where it began.
//! - Once a key is watched or a call is queued, nothing is redirected until EXEC.

use super::Topology;
use crate::connection::Connection;
use crate::limits::REDIRECTED_WITHIN;
use crate::wire::request_reader::Received;
use bytes::Bytes;
use clocks::GroupId;
use commands::ranges::{CROSS_SLOT, Route, range_of, slot};
use commands::{Command, named};

/// The range of a request's keys.
fn range_in(arguments: &[Bytes]) -> Option<u8> {
    let name = arguments.first()?;
    if name.eq_ignore_ascii_case(b"watch") {
        return arguments.get(1).map(|key| range_of(slot(key)));
    }
    let command = named(name).filter(|command| command.check(arguments).is_ok())?;
    match Route::of(command, arguments) {
        Ok(Route::Keys(slot)) => Some(range_of(slot)),
        _ => None,
    }
}

impl Connection {
    /// Where these requests are sent instead. `None`: this node runs them.
    pub(crate) async fn choose_redirects(&self, requests: &[Received]) -> Option<Box<Topology>> {
        let (node, router) = (&self.node, &self.shared.slots().router);
        if self.session.transaction.slot().is_some() || self.session.login.is_stranger(node) {
            return None;
        }
        let (map, mut ranges) = (router.known(node).ok()??, Vec::new());
        for range in requests.iter().filter_map(|request| range_in(&request.arguments)) {
            let owner = map.place(range).owner;
            if node.leader(owner).is_none_or(|leader| leader == node.member_id()) {
                return None;
            }
            ranges.push(range);
        }
        ranges.first()?;
        Box::pin(node.read_barrier(GroupId::CONSISTENT_CORE, REDIRECTED_WITHIN)).await.ok()?;
        let topology = Topology::new(node, router.known(node).ok()??, self.stream.local()).ok()?;
        let is_elsewhere =
            |range| topology.leader_of(range).is_some_and(|to| to.id != topology.own);
        ranges.into_iter().all(is_elsewhere).then(|| Box::new(topology))
    }

    /// Whether a call can run on this port and at this node.
    pub(crate) fn check_route(&self, command: &Command, arguments: &[Bytes]) -> Result<(), String> {
        let (route, transaction) = (Route::of(command, arguments)?, &self.session.transaction);
        match route {
            Route::Ranges | Route::Groups if transaction.is_open() => Err(format!(
                "ERR '{}' cannot be used between MULTI and EXEC in cluster mode",
                command.name
            )),
            Route::Keys(slot)
                if transaction.is_open() && transaction.slot().is_some_and(|one| one != slot) =>
            {
                Err(CROSS_SLOT.to_owned())
            }
            _ => self.check_redirect(route),
        }
    }

    pub(super) fn check_redirect(&self, route: Route) -> Result<(), String> {
        let (Route::Keys(slot), Some(topology)) = (route, &self.redirects) else { return Ok(()) };
        match topology.leader_of(range_of(slot)) {
            Some(to) => Err(format!("MOVED {slot} {}:{}", to.host, to.port)),
            None => Ok(()),
        }
    }
}
