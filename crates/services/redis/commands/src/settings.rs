//! CONFIG: settings of the whole cluster.
//!
//! Two of them have an effect: which keyspace events clients are told, and at which nodes. Those
//! that only tune how Redis stores and cleans up are kept for programs that set them, and change
//! nothing here. All others are fixed, but for `maxmemory` and its policy. These are a budget in
//! group 0: the command only checks them, and the face stores and shows them.

use crate::answer::Answer;
use crate::arguments::is_subcommand;
use crate::available::declarations::{DATABASE, Declared};
use crate::command::Access::Write;
use crate::command::Merging::Apart;
use crate::command::{Command, command};
use crate::command_help::unknown_subcommand;
use crate::failure::{Result, refuse};
use crate::glob::fits;
use crate::key_places::Keys;
use crate::limits::{
    DATABASES, EVENT_SCOPE_FEATURE_LEVEL, SETTING_BYTES_MAX, SETTINGS_FEATURE_LEVEL,
    SLOT_SETTINGS_FEATURE_LEVEL, STRING_BYTES_MAX,
};
use crate::notifications::events::Notices;
use crate::numbers;
use crate::state::State;
use crate::value::{DatabaseRecord, SETTINGS};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use store::codec::{get_bytes, get_u32, put_bytes, put_count};
use store::{Budget, DecodeError, EvictionPolicy, StoreFailure};

pub(crate) const COMMANDS: &[Command] = &[command("config", -2, Write, Apart, config)
    .keys(Keys::NONE)
    .reads_only_if(is_get)
    .spans_databases_if(|call| !is_get(call))
    .docs("server", "2.0.0", "Reads and changes settings")];

const NOTICES: &str = "notify-keyspace-events";
/// Whether a key's events are published by the node that leads its slot, or by all.
const SCOPE: &str = "notify-keyspace-scope";
const ONE_NODE: &str = "node";
const ALL_NODES: &str = "cluster";
const MAXMEMORY: &str = "maxmemory";
const POLICY: &str = "maxmemory-policy";
/// A database has this value unless it was declared available.
const STRONG: &str = "strong";

/// What a value of a setting may be.
#[derive(Clone, Copy)]
enum Kind {
    Number,
    YesOrNo,
    Notices,
    Scope,
    Fixed,
    Size,
    Policy,
    /// Whether a database has one order of all writes.
    Database,
}

/// Settings with their values, unless they were changed. Sorted by name.
const KNOWN: &[(&str, Kind, &str)] = &[
    ("active-expire-effort", Kind::Number, "1"),
    ("activedefrag", Kind::YesOrNo, "no"),
    ("activerehashing", Kind::YesOrNo, "yes"),
    ("appendfsync", Kind::Fixed, "always"),
    ("appendonly", Kind::Fixed, "yes"),
    ("auto-aof-rewrite-percentage", Kind::Number, "100"),
    ("busy-reply-threshold", Kind::Number, "5000"),
    ("close-on-oom", Kind::YesOrNo, "no"),
    ("cluster-enabled", Kind::Fixed, "no"),
    ("database-0", Kind::Fixed, STRONG),
    ("database-1", Kind::Database, STRONG),
    ("database-10", Kind::Database, STRONG),
    ("database-11", Kind::Database, STRONG),
    ("database-12", Kind::Database, STRONG),
    ("database-13", Kind::Database, STRONG),
    ("database-14", Kind::Database, STRONG),
    ("database-15", Kind::Database, STRONG),
    ("database-2", Kind::Database, STRONG),
    ("database-3", Kind::Database, STRONG),
    ("database-4", Kind::Database, STRONG),
    ("database-5", Kind::Database, STRONG),
    ("database-6", Kind::Database, STRONG),
    ("database-7", Kind::Database, STRONG),
    ("database-8", Kind::Database, STRONG),
    ("database-9", Kind::Database, STRONG),
    ("databases", Kind::Fixed, ""),
    ("hash-max-listpack-entries", Kind::Number, "512"),
    ("hash-max-listpack-value", Kind::Number, "64"),
    ("hash-max-ziplist-entries", Kind::Number, "512"),
    ("hash-max-ziplist-value", Kind::Number, "64"),
    ("hll-sparse-max-bytes", Kind::Number, "3000"),
    ("hz", Kind::Number, "10"),
    ("lazyfree-lazy-eviction", Kind::YesOrNo, "no"),
    ("lazyfree-lazy-expire", Kind::YesOrNo, "no"),
    ("lazyfree-lazy-server-del", Kind::YesOrNo, "no"),
    ("lazyfree-lazy-user-del", Kind::YesOrNo, "no"),
    ("lazyfree-lazy-user-flush", Kind::YesOrNo, "no"),
    ("lfu-decay-time", Kind::Number, "1"),
    ("lfu-log-factor", Kind::Number, "10"),
    ("list-compress-depth", Kind::Number, "0"),
    ("list-max-listpack-size", Kind::Number, "-2"),
    ("list-max-ziplist-size", Kind::Number, "-2"),
    ("lua-time-limit", Kind::Number, "5000"),
    (MAXMEMORY, Kind::Size, "0"),
    (POLICY, Kind::Policy, "noeviction"),
    ("maxmemory-samples", Kind::Number, "5"),
    (NOTICES, Kind::Notices, ""),
    (SCOPE, Kind::Scope, ALL_NODES),
    ("proto-max-bulk-len", Kind::Fixed, ""),
    ("rdbcompression", Kind::YesOrNo, "yes"),
    ("replica-read-only", Kind::Fixed, "yes"),
    ("sanitize-dump-payload", Kind::YesOrNo, "no"),
    ("save", Kind::Fixed, ""),
    ("set-max-intset-entries", Kind::Number, "512"),
    ("set-max-listpack-entries", Kind::Number, "128"),
    ("set-max-listpack-value", Kind::Number, "64"),
    ("slave-read-only", Kind::Fixed, "yes"),
    ("stream-node-max-bytes", Kind::Number, "4096"),
    ("stream-node-max-entries", Kind::Number, "100"),
    ("timeout", Kind::Fixed, "0"),
    ("zset-max-listpack-entries", Kind::Number, "128"),
    ("zset-max-listpack-value", Kind::Number, "64"),
    ("zset-max-ziplist-entries", Kind::Number, "128"),
    ("zset-max-ziplist-value", Kind::Number, "64"),
];

fn standard(name: &str, value: &str) -> String {
    match name {
        "databases" => DATABASES.to_string(),
        "proto-max-bulk-len" => STRING_BYTES_MAX.to_string(),
        _ => value.to_owned(),
    }
}

/// Settings that were changed.
type Changed = BTreeMap<Bytes, Bytes>;

fn decode(record: Option<Bytes>) -> std::result::Result<Changed, DecodeError> {
    let Some(mut record) = record else { return Ok(Changed::new()) };
    let count = get_u32(&mut record)?;
    (0..count).map(|_| Ok((get_bytes(&mut record)?, get_bytes(&mut record)?))).collect()
}

fn changed(state: &State<'_>) -> Result<Changed> {
    Ok(decode(state.records.get(SETTINGS)?).map_err(|_| state.corrupt("the settings"))?)
}

fn put(state: &mut State<'_>, changed: &Changed) {
    let mut record = BytesMut::new();
    put_count(&mut record, changed.len());
    for (name, value) in changed {
        put_bytes(&mut record, name);
        put_bytes(&mut record, value);
    }
    state.records.put(Bytes::from_static(SETTINGS), record.freeze());
}

/// Which events clients are told, from the record of the settings.
pub(crate) fn notices(
    reader: &structures::Reader,
    record: Option<Bytes>,
) -> std::result::Result<Notices, StoreFailure> {
    let changed = decode(record).map_err(|_| reader.corrupt("the settings"))?;
    let text = changed.get(NOTICES.as_bytes());
    let notices = text.and_then(|text| Notices::parse(text)).unwrap_or_default();
    let is_at_one_node = changed.get(SCOPE.as_bytes()).is_some_and(|scope| scope == ONE_NODE);
    Ok(if is_at_one_node { notices.at_one_node() } else { notices })
}

fn has_scopes(state: &State<'_>) -> bool {
    state.scope.is_some() && state.records.reader.feature_level() >= EVENT_SCOPE_FEATURE_LEVEL
}

/// The settings with the scope of events that holds unless one was chosen. Earlier releases had
/// every node publish all events, and clients of a cluster that enabled them then may rely on it.
fn with_scope(state: &State<'_>, mut changed: Changed) -> Changed {
    if has_scopes(state) && !changed.contains_key(NOTICES.as_bytes()) {
        changed.entry(SCOPE.into()).or_insert(ONE_NODE.into());
    }
    changed
}

/// Which events clients are told now.
///
/// # Errors
/// The node must stop.
pub fn notices_now(reader: &structures::Reader) -> std::result::Result<Notices, StoreFailure> {
    notices(reader, reader.get(SETTINGS)?)
}

fn config(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let subcommand = call[1].to_ascii_lowercase();
    match (&*subcommand, &call[2..]) {
        (b"get", patterns @ [_, ..]) => get(state, patterns),
        (b"set", pairs @ [_, _, ..]) if pairs.len().is_multiple_of(2) => set(state, pairs),
        (b"resetstat", []) => Ok(Answer::OK),
        (b"rewrite", []) => refuse("ERR The server is running without a config file"),
        _ => unknown_subcommand("config", &call[1], &["get", "set", "resetstat", "rewrite"]),
    }
}

/// The settings that fit one of the patterns. There are few of them, with short names.
fn get(state: &State<'_>, patterns: &[Bytes]) -> Result<Answer> {
    const PATTERNS: usize = 1000;
    const NAME_BYTES_MAX: usize = 1000;
    if patterns.len() > PATTERNS {
        return refuse(format!("ERR CONFIG GET takes at most {PATTERNS} patterns"));
    }
    let patterns = patterns.iter().map(|pattern| pattern.to_ascii_lowercase());
    let patterns: Vec<_> = patterns.filter(|pattern| pattern.len() < NAME_BYTES_MAX).collect();
    let changed = with_scope(state, changed(state)?);
    let asked = KNOWN
        .iter()
        .filter(|(name, ..)| patterns.iter().any(|pattern| fits(pattern, name.as_bytes())));
    let pairs = asked.flat_map(|(name, _, value)| {
        let changed = changed.get(name.as_bytes()).cloned();
        let value = match *name {
            "cluster-enabled" if state.scope.is_some() => "yes".into(),
            "databases" if state.scope.is_some() => "1".into(),
            _ => changed.unwrap_or_else(|| standard(name, value).into()),
        };
        [Answer::Text(Bytes::from_static(name.as_bytes())), Answer::Text(value)]
    });
    Ok(Answer::Map(pairs.collect()))
}

/// All of the settings are changed, or none.
fn set(state: &mut State<'_>, pairs: &[Bytes]) -> Result<Answer> {
    let before = changed(state)?;
    let mut changed = with_scope(state, before.clone());
    let mut seen = Vec::new();
    for pair in pairs.as_chunks::<2>().0 {
        let (given, value) = (String::from_utf8_lossy(&pair[0]).to_ascii_lowercase(), &pair[1]);
        let known = KNOWN.iter().find(|(name, ..)| *name == given);
        let Some((name, kind, default)) = known else {
            let shown: String = given.chars().take(128).collect();
            return refuse(format!(
                "ERR Unknown option or number of arguments for CONFIG SET - '{shown}'"
            ));
        };
        let failed = |why: &str| {
            refuse(format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {why}"))
        };
        if seen.contains(name) {
            return failed("duplicate parameter");
        }
        seen.push(name);
        match check(*kind, value, &standard(name, default)) {
            Ok(value) if *name == SCOPE && value == ONE_NODE && !has_scopes(state) => {
                return failed("it needs the Redis Cluster port, and a finalized upgrade");
            }
            Ok(_) if matches!(kind, Kind::Size | Kind::Policy) => None,
            Ok(value) => changed.insert(Bytes::from_static(name.as_bytes()), value),
            Err(why) => return failed(why),
        };
    }
    let level =
        if state.scope.is_some() { SLOT_SETTINGS_FEATURE_LEVEL } else { SETTINGS_FEATURE_LEVEL };
    if state.records.reader.feature_level() < level {
        return refuse("ERR settings can be changed once all members have been upgraded");
    }
    for name in seen {
        if let Some(index) = name.strip_prefix(DATABASE).and_then(|index| index.parse().ok())
            && let Err(why) = declare(state, (index, name), &before, &changed)?
        {
            return refuse(format!("ERR CONFIG SET failed ({name}) - {why}"));
        }
    }
    put(state, &changed);
    Ok(Answer::OK)
}

/// Gives up an empty database here, as far as it is declared available. No write can come between,
/// since the leader decides one after the other. The inner error is a reason for the client.
fn declare(
    state: &mut State<'_>,
    (index, name): (u8, &str),
    before: &Changed,
    changed: &Changed,
) -> Result<std::result::Result<(), &'static str>> {
    let known = state.database_at(index)?;
    let is_available = known.number == DatabaseRecord::ELSEWHERE;
    let find = |settings: &Changed, name: &str| {
        settings.get(name.as_bytes()).and_then(|value| Declared::parse(value))
    };
    let is_view = |declared| matches!(declared, Some(Declared::View { .. }));
    let declared = find(changed, name);
    if declared.is_some_and(|it| it.feature_level() > state.records.reader.feature_level()) {
        return Ok(Err(
            "this can be chosen once all members have been upgraded, and that is finalized",
        ));
    }
    if let Some(Declared::View { of, .. }) = declared {
        let shown = find(changed, &format!("{DATABASE}{of}"));
        if !matches!(shown, Some(Declared::Available { .. })) {
            return Ok(Err("only an active-active database has views"));
        }
    }
    if is_available && declared.is_some() && is_view(find(before, name)) != is_view(declared) {
        return Ok(Err("a view stays one, and no other database becomes one"));
    }
    if declared.is_none() {
        return Ok(if is_available {
            Err("an active-active database stays active-active")
        } else {
            Ok(())
        });
    }
    if !is_available && known.keys > 0 {
        return Ok(Err("the database has keys, so its kind cannot change"));
    }
    let record = DatabaseRecord::empty(DatabaseRecord::ELSEWHERE);
    state.records.put_database(index, record);
    Ok(Ok(()))
}

/// The value as it is kept.
fn check(kind: Kind, value: &Bytes, fixed: &str) -> std::result::Result<Bytes, &'static str> {
    if value.len() > SETTING_BYTES_MAX {
        return Err("the value is too long");
    }
    match kind {
        Kind::Number if numbers::integer(value).is_none() => {
            Err("argument couldn't be parsed into an integer")
        }
        Kind::YesOrNo if ![&b"yes"[..], b"no"].contains(&&*value.to_ascii_lowercase()) => {
            Err("argument must be 'yes' or 'no'")
        }
        Kind::Fixed if value.to_ascii_lowercase() != fixed.as_bytes() => {
            Err("can't set immutable config")
        }
        Kind::Database if value.eq_ignore_ascii_case(STRONG.as_bytes()) => Ok(STRONG.into()),
        Kind::Database => match Declared::parse(value) {
            Some(declared) => Ok(declared.to_string().into()),
            None => Err("argument must be 'strong', 'available w=1', 'available w=1 \
                 conditions=local' or such as 'view-of 8 w=quorum r=quorum'; w and a view's r may \
                 be 'all'"),
        },
        Kind::Notices => match Notices::parse(value) {
            Some(notices) => Ok(notices.text().into()),
            None => Err("Invalid event class character. Use 'Ag$lshzxeKEtdn'."),
        },
        Kind::Scope => match [ONE_NODE, ALL_NODES]
            .into_iter()
            .find(|it| value.eq_ignore_ascii_case(it.as_bytes()))
        {
            Some(scope) => Ok(scope.into()),
            None => Err("argument must be 'node' or 'cluster'"),
        },
        Kind::Size if size(value).is_none() => Err("argument must be a memory value"),
        Kind::Policy if policy(value).is_none() => {
            Err("argument(s) must be one of the following: volatile-lru, volatile-lfu, \
             volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random, noeviction")
        }
        Kind::Number | Kind::YesOrNo | Kind::Fixed | Kind::Size | Kind::Policy => {
            Ok(Bytes::copy_from_slice(value))
        }
    }
}

/// Bytes in Redis' units: `1k` is 1,000, and `1kb` is 1,024.
fn size(value: &[u8]) -> Option<u64> {
    let digits = value.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let unit: u64 = match &*value[digits..].to_ascii_lowercase() {
        b"" | b"b" => 1,
        b"k" => 1_000,
        b"kb" => 1 << 10,
        b"m" => 1_000_000,
        b"mb" => 1 << 20,
        b"g" => 1_000_000_000,
        b"gb" => 1 << 30,
        _ => return None,
    };
    unit.checked_mul(std::str::from_utf8(&value[..digits]).ok()?.parse().ok()?)
}

fn policy(value: &[u8]) -> Option<EvictionPolicy> {
    EvictionPolicy::from_name(std::str::from_utf8(value).ok()?)
}

/// The port's budget after a call of CONFIG that has succeeded. `None` if it sets no part of it.
#[must_use]
pub fn budget_set_by(call: &[Bytes], before: Budget) -> Option<Budget> {
    let mut after = None;
    for pair in call.get(2..).filter(|_| is_subcommand(call, &["SET"]))?.as_chunks::<2>().0 {
        if pair[0].eq_ignore_ascii_case(MAXMEMORY.as_bytes()) {
            after.get_or_insert(before).limit = size(&pair[1]).filter(|bytes| *bytes > 0);
        } else if pair[0].eq_ignore_ascii_case(POLICY.as_bytes()) {
            after.get_or_insert(before).policy = policy(&pair[1])?;
        }
    }
    after
}

/// Puts the port's budget into the names and values that CONFIG GET has answered.
pub fn show_budget(settings: &mut [Answer], budget: Budget) {
    for pair in settings.as_chunks_mut::<2>().0 {
        pair[1] = Answer::Text(match &pair[0] {
            Answer::Text(name) if name == MAXMEMORY => budget.limit.unwrap_or(0).to_string().into(),
            Answer::Text(name) if name == POLICY => budget.policy.name().into(),
            _ => continue,
        });
    }
}

/// The settings of one group with slots, if another lacks some because it was founded later.
///
/// # Errors
/// The node must stop.
pub fn missing_settings(
    source: &structures::Reader,
    target: &structures::Reader,
) -> std::result::Result<Option<Bytes>, StoreFailure> {
    if source.feature_level() < SLOT_SETTINGS_FEATURE_LEVEL {
        return Ok(None);
    }
    let Some(record) = source.get(SETTINGS)? else { return Ok(None) };
    let all = decode(Some(record.clone())).map_err(|_| source.corrupt("the settings"))?;
    let known = decode(target.get(SETTINGS)?).map_err(|_| target.corrupt("the settings"))?;
    Ok(all.keys().any(|name| !known.contains_key(name)).then_some(record))
}

/// Adds the settings of another group. This group's own values stay, since they may be newer.
pub(crate) fn adopt(state: &mut State<'_>, record: &Bytes) -> Result<()> {
    let Ok(mut all) = decode(Some(record.clone())) else {
        return refuse("ERR the settings cannot be read");
    };
    all.extend(changed(state)?);
    put(state, &all);
    Ok(())
}

fn is_get(call: &[Bytes]) -> bool {
    is_subcommand(call, &["GET"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_sorted() {
        assert!(KNOWN.is_sorted_by(|one, next| one.0 < next.0));
    }
}
