//! Redirects: whether a node answers `MOVED`, or runs a call for a group that another node leads.
//!
//! - Requests that arrive together are all redirected, or none. ioredis repeats a pipeline only as
//!   a whole, and only if no write in it has run.
//! - But a range that was redirected on a connection stays so for [`REDIRECT_KEPT`], unless this
//!   node comes to lead it. A later write would otherwise run before the client has repeated the
//!   earlier one.
//! - Such a time begins only after a read barrier on group 0, and only for a leader that is up. So
//!   no circle of redirects outlasts it.
//! - Once a key is watched or a call is queued, no further range is redirected until EXEC.

use crate::connection::Connection;
use crate::limits::{REDIRECT_KEPT, REDIRECTED_WITHIN};
use crate::wire::request_reader::Received;
use bytes::Bytes;
use clocks::GroupId;
use redis_commands::ranges::{CROSS_SLOT, Route, range_of, slot};
use redis_commands::{Command, named};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// The ranges that a connection's client is sent elsewhere for.
#[derive(Default)]
pub(crate) struct Redirects(BTreeMap<u8, Moved>);

struct Moved {
    /// The leader's host and port.
    to: String,
    told: Instant,
}

/// The range of a request's keys.
fn range_in(arguments: &[Bytes]) -> Option<u8> {
    let name = arguments.first()?;
    if name.eq_ignore_ascii_case(b"watch") {
        return arguments.get(1).map(|key| range_of(slot(key)));
    }
    // MIGRATE follows no redirect.
    if name.eq_ignore_ascii_case(b"restore-asking") {
        return None;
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
        let (node, router, told) = (&self.node, &self.shared.slots().router, &mut self.redirects.0);
        told.retain(|_, moved| moved.told.elapsed() < REDIRECT_KEPT);
        let mut is_mixed =
            self.session.transaction.slot().is_some() || self.session.login.is_stranger(node);
        let Ok(Some(map)) = router.known(node) else { return };
        let mut foreign = BTreeSet::new();
        for range in requests.iter().filter_map(|request| range_in(&request.arguments)) {
            match node.leader(map.place(range).owner) {
                Some(leader) if leader != node.member_id() => _ = foreign.insert(range),
                Some(_) => {
                    told.remove(&range);
                    is_mixed = true;
                }
                None => is_mixed = true,
            }
            if is_mixed && told.is_empty() {
                return;
            }
        }
        foreign.retain(|range| !is_mixed || told.contains_key(range));
        if foreign.is_empty() {
            return;
        }
        let barrier = node.read_barrier(GroupId::CONSISTENT_CORE, REDIRECTED_WITHIN);
        let Ok(()) = Box::pin(barrier).await else { return };
        let Ok(Some(map)) = router.known(node) else { return };
        let Ok(topology) = self.topology_of(map) else { return };
        let told = &mut self.redirects.0;
        let are_all_away = foreign.iter().all(|range| topology.other_leader(*range).is_some());
        for range in foreign {
            match topology.other_leader(range) {
                Some(to) if are_all_away || told.contains_key(&range) => {
                    let to = format!("{}:{}", to.host, to.port);
                    told.insert(range, Moved { to, told: Instant::now() });
                }
                None if topology.leader_of(range).is_some() => _ = told.remove(&range),
                _ => {}
            }
        }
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
        let Route::Keys(slot) = route else { return Ok(()) };
        match self.redirects.0.get(&range_of(slot)) {
            Some(Moved { to, .. }) if self.session.transaction.slot() != Some(slot) => {
                Err(format!("MOVED {slot} {to}"))
            }
            _ => Ok(()),
        }
    }
}
