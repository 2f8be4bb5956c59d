//! Guests: a session that runs for a gateway commits only while that gateway waits for it.
//!
//! A gateway that has given the session up has told its client, who goes on elsewhere. A request
//! that this node reads after a pause or a partition must not come after the client's later ones.
//! Gateways give up early only if another node leads, so a node that has just led need not ask.

use super::SessionRunner;
use crate::limits::PROBE_INTERVAL;
use clocks::{GroupId, Monotonic, Term};
use table_tasks::{Groups, RelayName};

pub(super) struct Guest {
    relay: RelayName,
    /// This node's leadership of the session's group when the gateway was last known to wait.
    led: Option<(GroupId, Term)>,
    /// When it has last asked the gateway, or for a snapshot whose barrier confirms that
    /// leadership.
    read_at: Monotonic,
}

impl SessionRunner {
    /// For a session that a gateway has opened here just now.
    pub fn serve_relay(&mut self, relay: RelayName) {
        self.guest = Some(Guest { relay, led: self.leadership(), read_at: self.host.now() });
    }

    /// Must come before a snapshot of these groups is asked for.
    pub(super) fn note_barrier(&mut self, groups: Groups) {
        if self.guest.is_none() {
            return;
        }
        let is_confirming = match groups {
            Groups::One(group) => self.is_routed() && self.own_group() == Some(group),
            Groups::Home => self.database().is_none_or(|database| !database.is_spread()),
            Groups::All => true,
        };
        if let Some(guest) = self.guest.as_mut().filter(|_| is_confirming) {
            guest.read_at = self.host.now();
        }
    }

    /// Must come before a commit.
    pub(super) async fn check_gateway(&mut self) -> Result<(), String> {
        let led = self.guest.as_ref().and_then(|_| self.leadership());
        let Some(guest) = &mut self.guest else { return Ok(()) };
        let is_recent = self.host.now().since(guest.read_at) < PROBE_INTERVAL;
        if led.is_some() && led == guest.led && is_recent {
            return Ok(());
        }
        let asked_at = self.host.now();
        if !Box::pin(guest.relay.is_open(&*self.host)).await {
            return Err("the node of its client does not answer".to_owned());
        }
        (guest.led, guest.read_at) = (led, asked_at);
        Ok(())
    }

    fn own_group(&self) -> Option<GroupId> {
        let home = || self.database()?.home().map(|home| home.group);
        self.placement.led_group.filter(|_| self.is_routed()).or_else(home).or(self.tables.first())
    }

    fn leadership(&self) -> Option<(GroupId, Term)> {
        let group = self.own_group()?;
        Some((group, self.host.leads(group)?))
    }
}
