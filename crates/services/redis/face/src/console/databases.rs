//! What all viewers share of Redis' databases: their sizes, and whether the available ones agree.

use crate::front_end::Shared;
use crdt_merging::limits::LOG_BYTES_MAX;
use node::data_page::unavailable;
use node::{NodeHandle, ReportError};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// A member that has not answered for so long counts as silent.
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// Answers `redis.space`: the databases with keys. The bytes of available ones are not counted.
pub(super) fn space(node: &NodeHandle, shared: &Shared) -> Result<Value, ReportError> {
    let (mut counts, mut bytes) = (BTreeMap::new(), BTreeMap::new());
    if let Some(group) = shared.group.known(node) {
        let reader = structures::Reader::open(node.engine(), group).map_err(unavailable)?;
        let strong = redis_commands::keyspaces(&reader).map_err(unavailable)?;
        bytes = redis_commands::usage(&reader, redis_commands::Layout::Databases)
            .map_err(unavailable)?
            .named;
        counts.extend((0..).zip(strong.iter().map(|keyspace| keyspace.keys)));
    }
    let available = shared.available.keys(node).map_err(unavailable)?;
    counts.extend(available.into_iter().map(|(index, count)| (u16::from(index), count.keys)));
    let items = counts.into_iter().filter(|(_, keys)| *keys > 0).map(|(index, keys)| {
        json!({
            "kind": "Redis database",
            "name": index.to_string(),
            "bytes": bytes.get(&format!("database:{index}")),
            "count": keys,
            "needs": format!("database:{index}"),
        })
    });
    Ok(json!({ "items": items.collect::<Vec<_>>(), "more": false }))
}

/// Answers `redis.findings`: a line for each available database. They share one log.
pub(super) fn findings(node: &NodeHandle, shared: &Shared) -> Result<Value, ReportError> {
    let databases = node.members().borrow().available.clone();
    let mut silent = shared.available.silences(node);
    silent.retain(|(_, silence)| *silence >= SILENT_AFTER);
    let silent: Vec<String> = silent.into_iter().map(|(name, _)| name).collect();
    let log = crdt_merging::Backup::open(node.own_engine()).map_err(unavailable)?;
    let kept_kib = log.map_or(0, |log| log.log_bytes()).div_ceil(1 << 10);
    let kept = match kept_kib >> 10 {
        0 => format!("{kept_kib} KiB"),
        kept_mib => format!("{kept_mib} MiB"),
    };
    let (names, limit_gib) = (silent.join(", "), LOG_BYTES_MAX >> 30);
    let (tone, state, remedy) = if silent.is_empty() {
        ("well", "all nodes exchange changes".to_owned(), None)
    } else {
        let kept = format!("{kept} kept for {names}, of at most {limit_gib} GiB");
        ("warn", kept, Some(format!("Beyond the limit, {names} will have to compare all keys.")))
    };
    let with_keys = databases.iter().filter(|(_, database)| database.view.is_none());
    let findings = with_keys.map(|(index, database)| {
        let copies = match database.copies {
            cluster::ALL_COPIES => "all".to_owned(),
            copies => copies.to_string(),
        };
        json!({
            "tone": tone,
            "subject": "Active-active",
            "cause": format!("Database {index}, w={copies}: {state}"),
            "remedy": remedy,
            "needs": format!("database:{index}"),
        })
    });
    Ok(json!({ "findings": findings.collect::<Vec<_>>() }))
}
