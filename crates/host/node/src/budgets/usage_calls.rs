//! Usage Calls: a node asks another for its last measurement of a group. For the consistent core,
//! the response has the node's own rejections and free space instead. The encoding is in
//! docs/internals/formats.md.

use crate::NodeHandle;
use crate::task_host::CallKind;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use cluster::BUDGETS_LEVEL;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use store::codec::{get_flags, get_string, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, Shortage, Usage};
use tasks::join::all;

const CALL_TIMEOUT: Duration = Duration::from_millis(500);
/// Longer, since a late response fails an operator's command.
const ROOM_TIMEOUT: Duration = Duration::from_secs(3);

impl NodeHandle {
    pub(crate) fn on_usage_call(&self, content: &[u8]) -> Option<Bytes> {
        let group = GroupId(u32::from_be_bytes(content.try_into().ok()?));
        if group == GroupId::CONSISTENT_CORE {
            let rejected = self.shared.budgets.rejected().clone();
            return Some(encode(&Usage { bytes: self.own_room(), rejected, ..Usage::default() }));
        }
        let ledger = self.shared.budgets.ledger();
        let usage = ledger.services.iter().find_map(|service| service.groups.get(&group))?;
        self.engine().holds(group).then(|| encode(usage))
    }

    /// Asks the group's leader, or else the other nodes in turn. Keeps `known` if none responds.
    pub(super) async fn update_from_replica(&self, group: GroupId, known: &mut Arc<Usage>) {
        for member in self.leader(group).map_or_else(|| self.other_member_ids(), |one| vec![one]) {
            if let Some(usage) = self.usage_at(member, group, CALL_TIMEOUT).await {
                *known = Arc::new(usage);
                return;
            }
        }
    }

    /// The rejections by budget, for each other node that responds.
    pub(super) async fn rejections_elsewhere(&self) -> Vec<BTreeMap<String, u64>> {
        let ask = |member| self.usage_at(member, GroupId::CONSISTENT_CORE, CALL_TIMEOUT);
        let calls: Vec<_> = self.other_member_ids().into_iter().map(ask).collect();
        all(calls).await.into_iter().flatten().map(|usage| usage.rejected).collect()
    }

    /// The bytes that a member can add before it rejects writes. `None` if it does not respond.
    pub async fn room_at(&self, member: NodeId) -> Option<u64> {
        if member == self.member_id() {
            return Some(self.own_room());
        }
        Some(self.usage_at(member, GroupId::CONSISTENT_CORE, ROOM_TIMEOUT).await?.bytes)
    }

    fn own_room(&self) -> u64 {
        self.engine().room_before(Shortage::Streams)
    }

    async fn usage_at(&self, member: NodeId, group: GroupId, within: Duration) -> Option<Usage> {
        let level = self.shared.member_list.borrow().feature_level;
        if level < BUDGETS_LEVEL || self.connected_for(member).is_none() {
            return None;
        }
        let call = self.call_as(CallKind::Usage, member, &group.0.to_be_bytes());
        decode(tokio::time::timeout(within, call).await.ok()??).ok()
    }
}

fn encode(usage: &Usage) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u64(usage.bytes);
    out.put_u8(u8::from(usage.is_counting));
    for counts in [&usage.named, &usage.evicted, &usage.rejected] {
        put_count(&mut out, counts.len());
        for (name, count) in counts {
            put_bytes(&mut out, name.as_bytes());
            out.put_u64(*count);
        }
    }
    out.freeze()
}

fn decode(mut input: Bytes) -> Result<Usage, DecodeError> {
    let input = &mut input;
    let (bytes, is_counting) = (get_u64(input)?, get_flags(input, 1)? == 1);
    let mut counts = || -> Result<BTreeMap<String, u64>, DecodeError> {
        (0..get_u32(input)?).map(|_| Ok((get_string(input)?, get_u64(input)?))).collect()
    };
    Ok(Usage { bytes, is_counting, named: counts()?, evicted: counts()?, rejected: counts()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_read_as_written_or_not_at_all() {
        let [named, evicted, rejected] = [1, 2, 3].map(|count| [("a".to_owned(), count)].into());
        let usage = Usage { bytes: 7, is_counting: true, named, evicted, rejected };
        let bytes = encode(&usage);
        assert!((0..bytes.len()).all(|end| decode(bytes.slice(..end)).is_err()));
        assert_eq!(decode(bytes), Ok(usage));
    }
}
