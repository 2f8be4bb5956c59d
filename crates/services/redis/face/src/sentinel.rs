//! Sentinel: tells clients which node to use, in the words of Redis Sentinel.
//!
//! Every node takes every command. The one named here leads the group with the keys, which saves a
//! hop; when another one leads, subscribers of `+switch-master` hear of it. This has a port of its
//! own, because some clients take a server for a Sentinel if it knows such commands.

use crate::available::Available;
use crate::connection::Connection;
use crate::front_end::{Port, Shared, serve_port};
use crate::limits::{SENTINEL_INTERVAL, SENTINEL_NAMES_MAX};
use crate::own_commands::{error, text, wrong_number};
use crate::subscriptions::Missed;
use bytes::Bytes;
use clocks::NodeId;
use node::{ClientPort, Face, ListenerName, NodeHandle, Serving};
use redis_commands::{Answer, Message, MessageKind};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

const FACE: &str = "sentinel";
/// The name that is listed. Clients may ask for any other.
const NAME: &str = "mymaster";
pub(crate) const SWITCHED: &[u8] = b"+switch-master";

/// Serves clients that look for a server.
#[derive(Clone)]
pub(crate) struct SentinelFace {
    shared: Arc<Shared>,
}

/// The names by which clients have asked.
#[derive(Default)]
pub(crate) struct Names {
    known: Mutex<BTreeSet<Bytes>>,
    /// Then subscribers are disconnected after a switch, and ask again.
    lacks_some: AtomicBool,
}

impl SentinelFace {
    pub(crate) fn new(available: Arc<Available>) -> SentinelFace {
        SentinelFace { shared: Arc::new(Shared::new(available, Port::Sentinel(Names::default()))) }
    }
}

impl Face for SentinelFace {
    fn name(&self) -> &'static str {
        FACE
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move {
            let watching = tokio::spawn(shared.supervised(&node, watch));
            let served = serve_port(node, shared, port).await;
            watching.abort();
            served
        })
    }
}

impl Names {
    fn note(&self, name: &Bytes) {
        // Subscribers split the event at spaces, so such a name could give them another address.
        if name.is_empty() || name.iter().any(u8::is_ascii_whitespace) {
            return;
        }
        let mut names = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() < SENTINEL_NAMES_MAX && name.len() <= SENTINEL_NAMES_MAX {
            names.insert(Bytes::copy_from_slice(name));
        } else if !names.contains(name) {
            self.lacks_some.store(true, Ordering::Relaxed);
        }
    }

    fn all(&self) -> BTreeSet<Bytes> {
        let mut names = self.known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        names.insert(Bytes::from_static(NAME.as_bytes()));
        names
    }
}

/// A node as clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Place {
    id: NodeId,
    host: String,
    port: String,
    is_connected: bool,
}

/// All nodes that serve a protocol. The first one leads the group with the keys, if it is known.
fn places(node: &NodeHandle, network: &ListenerName, face: &str) -> Vec<Place> {
    let Ok(core) = node.cluster() else { return Vec::new() };
    let groups = core.groups().unwrap_or_default();
    let group = groups.values().find(|group| group.kind == structures::CODE);
    // Without the group, any node will do. A node that is cut off does not know the leader.
    let known = group.map_or(Some(node.member_id()), |group| node.leader(group.id));
    let leader = known.unwrap_or(node.member_id());
    let place = |id| {
        let addresses = core.addresses(id).ok()?;
        let address = network.address(face, &addresses)?;
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let is_connected = id == node.member_id() || node.connected_for(id).is_some();
        let is_connected = is_connected && (id != leader || known.is_some());
        Some(Place { id, host, port: port.to_owned(), is_connected })
    };
    let members = core.members().unwrap_or_default().into_iter();
    let mut found: Vec<Place> = members.filter_map(|member| place(member.id)).collect();
    found.sort_by_key(|place| (place.id != leader, place.id));
    found
}

/// Tells subscribers when another node leads.
async fn watch(node: NodeHandle, shared: Arc<Shared>) {
    let mut known: Option<Place> = None;
    while !node.is_stopping() {
        let servers = places(&node, &ListenerName::default(), "redis");
        let leader = servers.into_iter().next().filter(|place| place.is_connected);
        if let Some((old, new)) = known.as_ref().zip(leader.as_ref()).filter(|(a, b)| a.id != b.id)
        {
            let names = shared.sentinel.as_ref().map(Names::all).unwrap_or_default();
            for name in names {
                let addresses = format!(" {} {} {} {}", old.host, old.port, new.host, new.port);
                shared.subscriptions.tell(&Message {
                    database: 0,
                    kind: MessageKind::Plain,
                    channel: Bytes::from_static(SWITCHED),
                    text: [&name, addresses.as_bytes()].concat().into(),
                });
            }
            if shared.sentinel.as_ref().is_some_and(|all| all.lacks_some.load(Ordering::Relaxed)) {
                shared.subscriptions.end_subscribers(Missed::Messages);
            }
        }
        known = leader.or(known);
        tokio::time::sleep(SENTINEL_INTERVAL).await;
    }
}

/// What a client may say here beside what subscribers say.
pub(crate) fn is_for_sentinel(name: &[u8]) -> bool {
    const KNOWN: [&str; 10] =
        ["acl", "auth", "client", "command", "echo", "hello", "info", "role", "sentinel", "time"];
    KNOWN.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
        || crate::subscribing::is_for_subscribers(name)
}

impl Place {
    fn describe(&self, name: Answer, kind: &'static str, more: &[(&'static str, u64)]) -> Answer {
        let down = if self.is_connected { "" } else { ",s_down,disconnected" };
        let number = |number: u64| text(number.to_string());
        let mut parts = vec![
            ("name", name),
            ("ip", text(self.host.clone())),
            ("port", text(self.port.clone())),
            ("runid", text(format!("{:040x}", self.id.0))),
            ("flags", text(format!("{kind}{down}"))),
            ("link-pending-commands", number(0)),
            ("link-refcount", number(1)),
            ("last-ping-sent", number(0)),
            ("last-ok-ping-reply", number(0)),
            ("last-ping-reply", number(0)),
            ("down-after-milliseconds", number(SENTINEL_INTERVAL.as_millis() as u64)),
        ];
        parts.extend(more.iter().map(|(part, value)| (*part, number(*value))));
        Answer::Map(parts.into_iter().flat_map(|(part, value)| [text(part), value]).collect())
    }

    fn address(&self) -> Answer {
        text(format!("{}:{}", self.host, self.port))
    }
}

fn master(name: Bytes, servers: &[Place], sentinels: usize) -> Option<Answer> {
    let (leader, others) = servers.split_first()?;
    let more = [
        ("info-refresh", 0),
        ("config-epoch", 0),
        ("num-slaves", others.len() as u64),
        ("num-other-sentinels", sentinels.saturating_sub(1) as u64),
        ("quorum", (sentinels / 2 + 1) as u64),
        ("failover-timeout", 0),
        ("parallel-syncs", 1),
    ];
    Some(leader.describe(text(name), "master", &more))
}

impl Connection {
    /// The text of a switch, with the addresses for this client's network. It is published with
    /// those of the listeners without a name.
    pub(crate) fn switch_in_network(&self, text: &[u8]) -> Bytes {
        let unnamed = places(&self.node, &ListenerName::default(), "redis");
        let own = places(&self.node, &self.network, "redis");
        let mut words: Vec<&[u8]> = text.split(|byte| *byte == b' ').collect();
        for [host, port] in words.get_mut(1..).unwrap_or_default().as_chunks_mut().0 {
            let is_meant = |it: &&Place| it.host.as_bytes() == *host && it.port.as_bytes() == *port;
            let id = unnamed.iter().find(is_meant).map(|place| place.id);
            if let Some(place) = own.iter().find(|place| Some(place.id) == id) {
                (*host, *port) = (place.host.as_bytes(), place.port.as_bytes());
            }
        }
        words.join(&b' ').into()
    }

    pub(crate) fn answer_as_sentinel(&self, arguments: &[Bytes]) -> Answer {
        let (subcommand, rest) = (arguments[0].to_ascii_lowercase(), &arguments[1..]);
        let servers = places(&self.node, &self.network, "redis");
        let sentinels = || places(&self.node, &self.network, FACE);
        if let Some((name, names)) = rest.first().zip(self.shared.sentinel.as_ref()) {
            names.note(name);
        }
        let Some((leader, others)) = servers.split_first() else {
            return error("ERR no node serves Redis' clients");
        };
        match (&*subcommand, rest) {
            (b"get-master-addr-by-name", [_]) if !leader.is_connected => Answer::NullList,
            (b"get-master-addr-by-name", [_]) => {
                Answer::List(vec![text(leader.host.clone()), text(leader.port.clone())])
            }
            (b"masters", []) => {
                let count = sentinels().len();
                Answer::List(master(NAME.into(), &servers, count).into_iter().collect())
            }
            (b"master", [name]) => {
                master(name.clone(), &servers, sentinels().len()).unwrap_or(Answer::Null)
            }
            (b"replicas" | b"slaves", [_]) => {
                let link = [("master-link-down-time", 0), ("slave-priority", 100)];
                let others = others.iter();
                let others = others.map(|place| place.describe(place.address(), "slave", &link));
                Answer::List(others.collect())
            }
            (b"sentinels", [_]) => {
                let all = sentinels().into_iter();
                let others = all.filter(|place| place.id != self.node.member_id());
                let others = others.map(|place| place.describe(place.address(), "sentinel", &[]));
                Answer::List(others.collect())
            }
            (b"myid", []) => text(format!("{:040x}", self.node.member_id().0)),
            (b"ckquorum", [_]) => {
                let usable = sentinels().iter().filter(|place| place.is_connected).count();
                Answer::Status(
                    format!("OK {usable} usable Sentinels. Quorum and failover are Quorate's own")
                        .into(),
                )
            }
            (
                b"get-master-addr-by-name"
                | b"masters"
                | b"master"
                | b"replicas"
                | b"slaves"
                | b"sentinels"
                | b"myid"
                | b"ckquorum",
                _,
            ) => error(wrong_number(&format!("sentinel|{}", String::from_utf8_lossy(&subcommand)))),
            _ => error(crate::command_info::unknown_subcommand("SENTINEL", &arguments[0])),
        }
    }

    /// INFO: where the servers are.
    pub(crate) fn report_as_sentinel(&self) -> Answer {
        let (servers, sentinels) = (
            places(&self.node, &self.network, "redis"),
            places(&self.node, &self.network, FACE).len(),
        );
        let mut out = format!(
            "# Server\r\nredis_version:{}\r\nredis_mode:sentinel\r\n\r\n# Sentinel\r\n\
             sentinel_masters:{}\r\n",
            redis_commands::REDIS_VERSION,
            servers.len().min(1),
        );
        if let Some(Place { host, port, is_connected, .. }) = servers.first() {
            let status = if *is_connected { "ok" } else { "sdown" };
            let others = servers.len() - 1;
            out += &format!(
                "master0:name={NAME},status={status},address={host}:{port},slaves={others},\
                 sentinels={sentinels}\r\n"
            );
        }
        text(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_is_announced_that_could_pass_for_an_address() {
        let names = Names::default();
        names.note(&Bytes::from("mymaster x 0 127.0.0.1 1"));
        names.note(&Bytes::from("jobs"));
        assert_eq!(names.all(), ["jobs", "mymaster"].map(Bytes::from).into());
    }
}
