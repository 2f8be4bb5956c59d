//! Relays: what a gateway and the member that runs its session ask each other beside the session.
//!
//! A gateway lists the relays that it has not given up. Not here: when they ask (`sql_tasks`).

use crate::limits::LOCK_CALL;
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tasks::Host;

/// The first byte of these calls. A call without more only asks for an answer.
pub(crate) const KIND: u8 = 69;
/// The number of a relay follows these.
const IS_OPEN: u8 = 1;
const END: u8 = 2;

#[derive(Default)]
pub(crate) struct Relays {
    /// By number, with whether the session has ended for good.
    open: Mutex<BTreeMap<u64, bool>>,
    /// When each member was last sent a call that it has answered.
    heard: Mutex<BTreeMap<NodeId, Monotonic>>,
}

/// Names one stay of a session at another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayName {
    pub gateway: NodeId,
    pub number: u64,
}

/// The gateway gives the relay up by dropping this.
pub struct OpenRelay {
    tables: Arc<Tables>,
    name: RelayName,
}

impl OpenRelay {
    #[must_use]
    pub fn name(&self) -> RelayName {
        self.name
    }

    /// Whether the other member has [ended](RelayName::end) the session.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        lock(&self.tables.relays.open).get(&self.name.number) == Some(&true)
    }
}

impl Drop for OpenRelay {
    fn drop(&mut self) {
        lock(&self.tables.relays.open).remove(&self.name.number);
    }
}

impl RelayName {
    /// Whether the gateway answers that it still waits for the session.
    pub async fn is_open(self, host: &dyn Host) -> bool {
        self.ask(host, IS_OPEN).await.is_some_and(|answer| answer[..] == [1])
    }

    /// Tells the gateway not to reopen the session.
    pub async fn end(self, host: &dyn Host) {
        self.ask(host, END).await;
    }

    async fn ask(self, host: &dyn Host, question: u8) -> Option<Bytes> {
        let call = [&[KIND, question][..], &self.number.to_be_bytes()].concat();
        host.within(LOCK_CALL, host.call(self.gateway, call.into())).await?
    }
}

impl Tables {
    /// For a session that is about to leave this member.
    pub fn open_relay(self: &Arc<Tables>, host: &dyn Host) -> OpenRelay {
        let name = RelayName { gateway: host.member(), number: host.random() as u64 };
        lock(&self.relays.open).insert(name.number, false);
        OpenRelay { tables: Arc::clone(self), name }
    }

    /// Whether a member answers a call within this time, or has done so no longer ago. So many
    /// sessions cause few calls.
    pub async fn is_reachable(&self, host: &dyn Host, member: NodeId, time: Duration) -> bool {
        let now = host.now();
        if lock(&self.relays.heard).get(&member).is_some_and(|at| now.since(*at) < time) {
            return true;
        }
        let answer = host.within(time, host.call(member, Bytes::from_static(&[KIND]))).await;
        answer.flatten().inspect(|_| _ = lock(&self.relays.heard).insert(member, now)).is_some()
    }

    pub(crate) fn on_relay_call(&self, call: &[u8]) -> Bytes {
        let Some(([KIND, question], number)) = call.split_last_chunk() else { return Bytes::new() };
        let mut open = lock(&self.relays.open);
        let is_ended = open.get_mut(&u64::from_be_bytes(*number));
        let is_open = is_ended.map(|is_ended| *is_ended |= *question == END).is_some();
        vec![u8::from(is_open)].into()
    }
}
