//! CLUSTER and its subcommands. Every node is a master without replicas, since Redis knows no node
//! that has both roles.

use super::topology::{ClusterNode, node_name};
use super::{Topology, answer_of, report};
use crate::administration::number;
use crate::command_info::unknown_subcommand;
use crate::connection::Connection;
use crate::own_commands::{error, text, wrong_number};
use bytes::Bytes;
use clocks::GroupId;
use redis_commands::Answer;
use redis_commands::ranges::{RANGE_SLOTS, SLOTS, SlotCall, range_of, slot};
use redis_slot_tasks::Served;
use std::fmt::Write;

/// What a subcommand needs.
#[derive(Clone, Copy)]
enum Right {
    /// To read or to write the keys: clients ask for the map before anything else.
    Use,
    Read,
    Root,
}

/// The subcommands, with their numbers of arguments. The last three are our own.
const SUBCOMMANDS: &[(&str, usize, Right)] = &[
    ("countkeysinslot", 1, Right::Read),
    ("getkeysinslot", 2, Right::Read),
    ("info", 0, Right::Use),
    ("keyslot", 1, Right::Use),
    ("myid", 0, Right::Use),
    ("myshardid", 0, Right::Use),
    ("nodes", 0, Right::Use),
    ("replicas", 1, Right::Use),
    ("shards", 0, Right::Use),
    ("slaves", 1, Right::Use),
    ("slots", 0, Right::Use),
    ("groups", 0, Right::Read),
    ("moveslots", 3, Right::Root),
    ("forgetlosses", 0, Right::Root),
];

/// What Redis' tools change a cluster with, or ask to do so.
const UNSUPPORTED: &str = "addslots addslotsrange bumpepoch count-failure-reports delslots \
    delslotsrange failover flushslots forget links meet replicate reset saveconfig \
    set-config-epoch setslot";

impl Connection {
    pub(crate) async fn cluster_command(&self, subcommand: &Bytes, rest: &[Bytes]) -> Answer {
        let name = String::from_utf8_lossy(subcommand).to_ascii_lowercase();
        let Some((_, arguments, right)) = SUBCOMMANDS.iter().find(|(known, ..)| *known == name)
        else {
            return error(match UNSUPPORTED.split(' ').any(|known| known == name) {
                true => format!("ERR CLUSTER {name} is not supported: see quorate slots"),
                false => unknown_subcommand("CLUSTER", subcommand),
            });
        };
        if rest.len() != *arguments {
            return error(wrong_number(&format!("cluster|{name}")));
        }
        let may = |rights| self.session.login.check(&self.node, None, rights);
        let allowed = match right {
            Right::Use => may((false, true)).or_else(|_| may((true, false))),
            Right::Read => may((true, false)),
            Right::Root => self.session.login.check_root(&self.node),
        };
        if let Err(why) = allowed {
            return error(why);
        }
        let answer = answer_of(self.run_subcommand(&name, rest).await);
        if let Right::Root = right {
            let numbers = rest.iter().filter_map(number).map(|number| format!(" {number}"));
            let action = format!("CLUSTER {}{}", name.to_uppercase(), String::from_iter(numbers));
            self.audit_change(&action, &answer);
        }
        answer
    }

    async fn run_subcommand(&self, name: &str, rest: &[Bytes]) -> Served {
        Ok(match name {
            "keyslot" => Answer::Integer(slot(&rest[0]).into()),
            "myid" | "myshardid" => text(node_name(self.node.member_id())),
            "replicas" | "slaves" => Answer::List(Vec::new()),
            "info" => text(information(&self.topology().await?)),
            "nodes" => text(nodes(&self.topology().await?)),
            "shards" => shards(&self.topology().await?),
            "slots" => slots(&self.topology().await?),
            "groups" => text(report::groups(&self.node).await?.to_string()),
            "countkeysinslot" | "getkeysinslot" => return self.keys_in_slot(rest).await,
            "moveslots" => return self.move_slots(rest).await,
            _ => redis_slot_tasks::acknowledge_losses(&self.node).await.map(|()| Answer::OK)?,
        })
    }

    /// Counts the keys of a slot, or lists so many. As in Redis, only the slot's node has any.
    async fn keys_in_slot(&self, arguments: &[Bytes]) -> Served {
        let Some(numbers) = arguments.iter().map(number).collect::<Option<Vec<_>>>() else {
            return Ok(error("ERR value is not an integer or out of range"));
        };
        let most = arguments.get(1).cloned();
        let (invalid, nothing) = match most {
            Some(_) => ("ERR Invalid slot or number of keys", Answer::List(Vec::new())),
            None => ("ERR Invalid slot", Answer::Integer(0)),
        };
        if numbers[0] >= i64::from(SLOTS) || numbers.iter().any(|number| *number < 0) {
            return Ok(error(invalid));
        }
        let slot = numbers[0] as u16;
        if !self.topology().await?.is_own(range_of(slot)) {
            return Ok(nothing);
        }
        self.route(&[SlotCall::keys_in_slot(slot, most)], true).await.remove(0)
    }

    /// `CLUSTER MOVESLOTS first last group` begins a move, and does not wait for it.
    async fn move_slots(&self, arguments: &[Bytes]) -> Served {
        let slot_at =
            |at: usize| u16::try_from(number(&arguments[at])?).ok().filter(|one| *one < SLOTS);
        let (Some(first), Some(last)) = (slot_at(0), slot_at(1)) else {
            return Ok(error(format!("ERR slots are numbers from 0 to {}", SLOTS - 1)));
        };
        let Some(Ok(group)) = number(&arguments[2]).map(u32::try_from) else {
            return Ok(error("ERR a group is named by its number: see quorate slots"));
        };
        let (low, high) = (first.min(last), first.max(last));
        let whole = (low - low % RANGE_SLOTS, high | (RANGE_SLOTS - 1));
        if whole != (first, last) {
            let (low, high) = whole;
            return Ok(error(format!(
                "ERR slots move in ranges of {RANGE_SLOTS}: use {low}-{high}, not {first}-{last}"
            )));
        }
        redis_slot_tasks::want(&self.node, range_of(first)..=range_of(last), GroupId(group))
            .await?;
        Ok(Answer::OK)
    }
}

/// The number of the last move or repair that has ended.
fn epoch(topology: &Topology) -> u64 {
    topology.map.places().map(|(_, place)| place.since).max().unwrap_or(0)
}

fn information(topology: &Topology) -> String {
    let (nodes, epoch) = (&topology.nodes, epoch(topology));
    let size = nodes.iter().filter(|node| !topology.slots_at(node.id).is_empty()).count();
    let failed = topology.failed_slots();
    let (state, served) = (if failed == 0 { "ok" } else { "fail" }, usize::from(SLOTS) - failed);
    format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{served}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:{failed}\r\ncluster_known_nodes:{}\r\n\
         cluster_size:{size}\r\ncluster_current_epoch:{epoch}\r\ncluster_my_epoch:{epoch}\r\n",
        nodes.len()
    )
}

/// There is no cluster bus, so its port is 0.
fn nodes(topology: &Topology) -> String {
    let (mut lines, epoch) = (String::new(), epoch(topology));
    for ClusterNode { id, host, port, is_up } in &topology.nodes {
        let (flags, link) = match is_up {
            true if *id == topology.own => ("myself,master", "connected"),
            true => ("master", "connected"),
            false => ("master,fail", "disconnected"),
        };
        let _ = write!(lines, "{} {host}:{port}@0 {flags} - 0 0 {epoch} {link}", node_name(*id));
        for run in topology.slots_at(*id) {
            let _ = write!(lines, " {}-{}", run.start(), run.end());
        }
        lines.push('\n');
    }
    lines
}

fn slots(topology: &Topology) -> Answer {
    let mut runs = Vec::new();
    for node in &topology.nodes {
        runs.extend(topology.slots_at(node.id).into_iter().map(|run| (run, node)));
    }
    runs.sort_by_key(|(run, _)| *run.start());
    let entries = runs.into_iter().map(|(run, node)| {
        let (host, port) = (text(node.host.clone()), Answer::Integer(node.port.into()));
        let master = vec![host, port, text(node_name(node.id)), Answer::Map(Vec::new())];
        let [first, last] = [run.start(), run.end()].map(|slot| Answer::Integer((*slot).into()));
        Answer::List(vec![first, last, Answer::List(master)])
    });
    Answer::List(entries.collect())
}

fn shards(topology: &Topology) -> Answer {
    let shard = |node: &ClusterNode| {
        let bounds =
            topology.slots_at(node.id).into_iter().flat_map(|run| [*run.start(), *run.end()]);
        let fields = [
            ("id", text(node_name(node.id))),
            ("port", Answer::Integer(node.port.into())),
            ("ip", text(node.host.clone())),
            ("endpoint", text(node.host.clone())),
            ("role", text("master")),
            ("replication-offset", Answer::Integer(0)),
            ("health", text(if node.is_up { "online" } else { "fail" })),
        ];
        let fields = fields.into_iter().flat_map(|(name, value)| [text(name), value]);
        Answer::Map(vec![
            text("slots"),
            Answer::List(bounds.map(|slot| Answer::Integer(slot.into())).collect()),
            text("nodes"),
            Answer::List(vec![Answer::Map(fields.collect())]),
        ])
    };
    Answer::List(topology.nodes.iter().map(shard).collect())
}
