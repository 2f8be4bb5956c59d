//! What `quorate slots`, the console and `/metrics` tell of the slots.

use super::read_apart;
use super::topology::listed;
use crate::limits::REPORTED_WITHIN;
use clocks::GroupId;
use cluster::{RangePlace, SlotMap};
use node::{MetricFamily, NodeHandle, shown_name};
use redis_commands::ranges::{self, Counts};
use redis_slot_tasks::{Unserved, slot_groups};
use serde_json::{Value, json};
use store::StoreFailure;
use structures::Reader;
use tasks::join;

/// The right that a viewer of the console needs.
const NEEDS: &str = "slots:*";

/// The ranges that a group serves.
pub(super) fn served(reader: &Reader) -> Result<Vec<Counts>, StoreFailure> {
    let records = ranges::records(reader)?;
    let is_served = |range: &u8| records.get(range).is_some_and(ranges::RangeRecord::is_served);
    let counts = ranges::counts(reader)?.into_iter();
    Ok(counts.filter(|(range, _)| is_served(range)).map(|(_, counts)| counts).collect())
}

fn keys_of(reader: &Reader) -> Result<u64, StoreFailure> {
    Ok(served(reader)?.iter().map(|counts| counts.keys).sum())
}

fn ranges_where(map: &SlotMap, is_so: impl Fn(&RangePlace) -> bool) -> Vec<u8> {
    map.places().filter(|(_, place)| is_so(place)).map(|(range, _)| range).collect()
}

/// `None` if the group does not answer in time.
async fn keys_in(node: &NodeHandle, group: GroupId) -> Option<u64> {
    node.read_barrier(group, REPORTED_WITHIN).await.ok()?;
    let read = read_apart(node, move |node| keys_of(&Reader::open(node.engine(), group)?));
    tokio::time::timeout(REPORTED_WITHIN, read).await.ok()?.ok()
}

/// Each group with its slots. It founds none, and needs no majority.
pub(super) async fn groups(node: &NodeHandle) -> Result<Value, Unserved> {
    // Without a majority, the map is what this node knows.
    let _ = node.read_barrier(GroupId::CONSISTENT_CORE, REPORTED_WITHIN).await;
    let cluster = format!("{:016x}", node.cluster_id());
    let Some(map) = node.cluster()?.slot_map()? else {
        return Ok(json!({ "cluster": cluster, "groups": [], "lost": "", "repaired": "" }));
    };
    let counted = |group| async move { (group, keys_in(node, group).await) };
    let mut counted =
        join::all(slot_groups(node)?.into_iter().map(counted).collect::<Vec<_>>()).await;
    counted.sort_unstable();
    let members = node.cluster()?.members()?;
    let row = |&(group, keys): &(GroupId, Option<u64>)| {
        let leader = members.iter().find(|member| Some(member.id) == node.leader(group));
        let owned = ranges_where(&map, |place| place.owner == group);
        let leaving = counted.iter().filter_map(|(to, _)| {
            let is_bound = |place: &RangePlace| {
                let moving = place.moving().filter(|moving| moving.from == group);
                moving.is_some_and(|moving| moving.to == *to)
                    || (place.owner == group && place.wanted == *to && *to != group)
            };
            let slots = listed(ranges_where(&map, is_bound));
            (!slots.is_empty()).then(|| json!({ "slots": slots, "to": to.0 }))
        });
        json!({
            "group": group.0,
            "leader": leader.map(shown_name),
            "ranges": owned.len(),
            "slots": listed(owned),
            "keys": keys,
            "moving": leaving.collect::<Vec<_>>(),
            "needs": NEEDS,
        })
    };
    Ok(json!({
        "cluster": cluster,
        "groups": counted.iter().map(row).collect::<Vec<_>>(),
        "lost": listed(ranges_where(&map, |place| place.is_lost)),
        "repaired": listed(ranges_where(&map, |place| place.repair().is_some())),
    }))
}

/// Answers `slots.space`.
pub(super) fn space(node: &NodeHandle, groups: &Value) -> Value {
    let all = groups["groups"].as_array().into_iter().flatten();
    let keys: u64 = all.filter_map(|group| group["keys"].as_u64()).sum();
    let bytes = node.used_bytes(redis_commands::CLUSTER_PORT_BUDGET);
    let item = json!({
        "kind": "Redis Cluster", "name": "slots", "bytes": bytes, "count": keys, "needs": NEEDS,
    });
    json!({ "items": Vec::from_iter((keys > 0).then_some(item)), "more": false })
}

/// Answers `slots.findings`: what is lost, and what moves.
pub(super) fn findings(node: &NodeHandle) -> Result<Value, StoreFailure> {
    let mut findings = Vec::new();
    let mut add = |tone, cause: String, remedy: Option<&str>| {
        let finding = json!({
            "tone": tone, "subject": "Slots", "cause": cause, "remedy": remedy, "needs": NEEDS,
        });
        findings.push(finding);
    };
    if let Some(map) = node.cluster()?.slot_map()? {
        let lost = listed(ranges_where(&map, |place| place.is_lost));
        if !lost.is_empty() {
            let remedy = "Fill them again, then run: quorate slots forget-losses";
            add("warn", format!("The keys of the slots {lost} are lost"), Some(remedy));
        }
        let moving = ranges_where(&map, |place| !place.is_at_rest()).len();
        if moving > 0 {
            add("well", format!("{moving} of 256 ranges have yet to reach their group"), None);
        }
    }
    Ok(json!({ "findings": findings }))
}

pub(super) fn render(node: &NodeHandle, text: &mut String) {
    // A node whose engine fails stops by itself.
    let map = node.cluster().and_then(|core| core.slot_map()).ok().flatten();
    let help = "Keys of Redis Cluster's slots in the groups that this node keeps.";
    let mut gauge = MetricFamily::gauge(text, "quorate_slots_keys", help);
    for group in slot_groups(node).unwrap_or_default() {
        let keys = Reader::open(node.own_engine(), group).and_then(|reader| keys_of(&reader));
        if let Some(keys) = keys.ok().filter(|_| node.engine().holds(group)) {
            gauge.sample(&[("group", &group.0.to_string())], keys as f64);
        }
    }
    let count = |is_so: fn(&RangePlace) -> bool| {
        map.as_ref().map_or(0.0, |map| ranges_where(map, is_so).len() as f64)
    };
    let help = "Ranges of slots that have yet to reach their group.";
    MetricFamily::gauge(text, "quorate_slots_moving_ranges", help)
        .sample(&[], count(|place| !place.is_at_rest()));
    let help = "Ranges of slots whose keys were lost with their group.";
    MetricFamily::gauge(text, "quorate_slots_lost_ranges", help)
        .sample(&[], count(|place| place.is_lost));
}
