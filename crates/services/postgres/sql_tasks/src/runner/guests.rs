//! Guests: a session that runs for a gateway commits only while that gateway waits for it.
//!
//! A gateway that has given the session up has told its client, who goes on elsewhere. A request
//! that this node reads after a pause or a partition must not come after the client's later ones.
//! Gateways give up early only if another node leads, so a node that has just led need not ask.

use super::SessionRunner;
use crate::limits::PROBE_INTERVAL;
use clocks::{GroupId, Monotonic, Term};
use table_tasks::RelayName;

pub(super) struct Guest {
    relay: RelayName,
    /// This node's leadership of the home when the gateway was last known to wait.
    led: Option<(GroupId, Term)>,
    /// When the session has last asked for a snapshot, whose read barrier confirms a leadership.
    pub(super) read_at: Monotonic,
}

impl SessionRunner {
    /// For a session that a gateway has opened here just now.
    pub fn serve_relay(&mut self, relay: RelayName) {
        self.guest = Some(Guest { relay, led: self.leadership(), read_at: self.host.now() });
    }

    /// Must come before a commit.
    pub(super) async fn check_gateway(&mut self) -> Result<(), String> {
        let led = self.guest.as_ref().and_then(|_| self.leadership());
        let Some(guest) = &mut self.guest else { return Ok(()) };
        let is_recent = self.host.now().since(guest.read_at) < PROBE_INTERVAL;
        if led.is_some() && led == guest.led && is_recent {
            return Ok(());
        }
        if !Box::pin(guest.relay.is_open(&*self.host)).await {
            return Err("the node of its client does not answer".to_owned());
        }
        guest.led = led;
        Ok(())
    }

    fn leadership(&self) -> Option<(GroupId, Term)> {
        let home = self.database().and_then(|database| database.home());
        let group = home.map(|home| home.group).or(self.tables.first())?;
        Some((group, self.host.leads(group)?))
    }
}
