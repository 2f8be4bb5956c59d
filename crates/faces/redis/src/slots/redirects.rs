//! Redirects: whether a node answers `MOVED`, or runs a call for a group that another node leads.
//!
//! - Requests that arrive together are all redirected, or none. ioredis repeats a pipeline only as
//!   a whole, and only if no write in it has run.
//! - But a range that was redirected on a connection stays so while another node leads it. A later
//!   write would otherwise run before the client has repeated the earlier one.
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
use std::collections::BTreeSet;

/// What a connection's client is sent elsewhere for.
#[derive(Default)]
pub(crate) struct Redirects {
    /// While requests are answered that may belong at other nodes.
    topology: Option<Box<Topology>>,
    ranges: BTreeSet<u8>,
}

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
    /// Decides which of these requests are sent elsewhere.
    pub(crate) async fn choose_redirects(&mut self, requests: &[Received]) {
        self.redirects.topology = None;
        let (node, router) = (&self.node, &self.shared.slots().router);
        if self.session.transaction.slot().is_some() || self.session.login.is_stranger(node) {
            return;
        }
        let Ok(Some(map)) = router.known(node) else { return };
        let (told, mut foreign, mut is_mixed) = (&mut self.redirects.ranges, Vec::new(), false);
        for range in requests.iter().filter_map(|request| range_in(&request.arguments)) {
            if node.leader(map.place(range).owner).is_some_and(|id| id != node.member_id()) {
                foreign.push(range);
                continue;
            }
            told.remove(&range);
            is_mixed = true;
            if told.is_empty() {
                return;
            }
        }
        let has_told = foreign.iter().any(|range| told.contains(range));
        if foreign.is_empty() || (is_mixed && !has_told) {
            return;
        }
        let barrier = node.read_barrier(GroupId::CONSISTENT_CORE, REDIRECTED_WITHIN);
        let is_sure = Box::pin(barrier).await.is_ok();
        let Ok(Some(map)) = router.known(node) else { return };
        let Ok(topology) = Topology::new(node, map, self.stream.local()) else { return };
        if is_sure
            && !is_mixed
            && foreign.iter().all(|range| topology.other_leader(*range).is_some())
        {
            told.extend(foreign);
        }
        self.redirects.topology = Some(Box::new(topology));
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
        let Redirects { topology, ranges } = &self.redirects;
        let (Route::Keys(slot), Some(topology)) = (route, topology) else { return Ok(()) };
        match topology.other_leader(range_of(slot)).filter(|_| ranges.contains(&range_of(slot))) {
            Some(to) => Err(format!("MOVED {slot} {}:{}", to.host, to.port)),
            None => Ok(()),
        }
    }
}
