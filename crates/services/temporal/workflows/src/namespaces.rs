//! Namespaces: each has its own workflow ids, queues and lists. `default` is always there.

pub(crate) mod deletion;

use crate::exchange::Answer;
use crate::failure::{Code, Failure, Refusal, Result, invalid};
use crate::limits::{EVENTS_SUGGESTED, NAME_BYTES, RETENTION};
use crate::names;
use crate::records::NamespaceRecord;
use crate::retry::Jitter;
use crate::work::{Work, refund};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use store::{StoreFailure, after_prefix};
use structures::Reader;
use temporal_api::enums::v1::{ArchivalState, NamespaceState, ReplicationState};
use temporal_api::errordetails::v1::{NamespaceAlreadyExistsFailure, NamespaceNotFoundFailure};
use temporal_api::namespace::v1::{BadBinaries, NamespaceConfig, NamespaceInfo, namespace_info};
use temporal_api::operatorservice::v1::{
    AddSearchAttributesRequest, RemoveSearchAttributesRequest,
};
use temporal_api::replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig};
use temporal_api::workflowservice::v1::{
    DescribeNamespaceResponse, RegisterNamespaceRequest, RegisterNamespaceResponse,
    UpdateNamespaceRequest, UpdateNamespaceResponse,
};

use crate::events::{duration, millis};
use crate::limits::PAYLOAD_BYTES;

/// It is always there.
pub const DEFAULT: &str = "default";
/// In a namespace's data: from how many events on its workers are told to continue as new.
pub const SUGGESTED_EVENTS: &str = "suggestContinueAsNew";
/// In a namespace's data: the bytes of a payload beyond which its workers refuse to send it.
pub const PAYLOAD_LIMIT: &str = "payloadBytes";
/// In a namespace's data: the share by which the backoff of an activity is shortened at most.
const RETRY_JITTER: &str = "activityRetryJitter";
/// What Temporal's tools call this cluster.
pub const CLUSTER_NAME: &str = "quorate";
/// Most namespaces of a cluster.
pub(crate) const NAMESPACES_MAX: u32 = 1000;

fn found(name: &str, record: Option<NamespaceRecord>) -> Option<NamespaceRecord> {
    let is_default = name == DEFAULT;
    record.or_else(|| {
        is_default.then(|| NamespaceRecord {
            number: 1,
            retention_ms: RETENTION.as_millis() as u64,
            ..NamespaceRecord::default()
        })
    })
}

pub(crate) fn unknown(name: &str) -> Refusal {
    let detail = NamespaceNotFoundFailure { namespace: name.to_owned() };
    let refusal = Refusal::new(Code::NotFound, format!("Namespace {name} is not found."));
    refusal.with("NamespaceNotFoundFailure", &detail)
}

pub(crate) fn find(work: &Work<'_>, name: &str) -> Result<NamespaceRecord> {
    let record = work.draft.get(&names::namespace(name))?;
    let record = record.map(|record| work.decode(record, "a namespace")).transpose()?;
    found(name, record).ok_or_else(|| unknown(name).into())
}

/// The number of a namespace.
pub(crate) fn number(work: &Work<'_>, name: &str) -> Result<u32> {
    if name == DEFAULT { Ok(1) } else { find(work, name).map(|record| record.number) }
}

/// As members read it.
pub(crate) fn read(
    reader: &Reader,
    name: &str,
) -> std::result::Result<Option<NamespaceRecord>, StoreFailure> {
    let record = reader.get(&names::namespace(name))?;
    let record = record.map(NamespaceRecord::decode).transpose();
    Ok(found(name, record.map_err(|_| reader.corrupt("a namespace"))?))
}

/// A namespace with its name.
type Named = std::result::Result<(String, NamespaceRecord), StoreFailure>;

/// The namespaces from a name on, in the order of their names.
pub(crate) fn all<'a>(
    reader: &'a Reader,
    from: &str,
) -> std::result::Result<impl Iterator<Item = Named> + use<'a>, StoreFailure> {
    let stored = move |from: Bytes, to: Bytes| {
        reader.scan(&from, &to).map(move |pair| -> Named {
            let (name, record) = pair?;
            let record =
                NamespaceRecord::decode(record).map_err(|_| reader.corrupt("a namespace"))?;
            Ok((String::from_utf8_lossy(&name[names::NAMESPACES.len()..]).into_owned(), record))
        })
    };
    // The default one needs no record.
    let default = read(reader, DEFAULT)?.filter(|_| from <= DEFAULT);
    let behind = names::namespace(from).max(names::namespace(&format!("{DEFAULT}\0")));
    Ok(stored(names::namespace(from), names::namespace(DEFAULT))
        .chain(default.map(|record| Ok((DEFAULT.to_owned(), record))))
        .chain(stored(behind, after_prefix(names::NAMESPACES))))
}

pub(crate) fn register(work: &mut Work<'_>, request: RegisterNamespaceRequest) -> Result<Answer> {
    let name = &request.namespace;
    if name.is_empty() || name.len() > NAME_BYTES {
        return invalid(format!("a namespace has a name of 1 to {NAME_BYTES} bytes"));
    }
    let key = names::namespace(name);
    if name == DEFAULT || work.draft.get(&key)?.is_some() {
        let refusal = Refusal::new(Code::AlreadyExists, "Namespace already exists.");
        let detail = NamespaceAlreadyExistsFailure {};
        return Err(refusal.with("NamespaceAlreadyExistsFailure", &detail).into());
    }
    let retention_ms = millis(request.workflow_execution_retention_period.as_ref());
    if retention_ms == 0 {
        return invalid("A valid retention period is not set on request.");
    }
    check_data(&request.data)?;
    let known = stored(work)?;
    let last = known.keys().copied().fold(deletion::greatest_deleted(work)?, u32::max);
    if known.len() >= NAMESPACES_MAX as usize {
        let text = format!("a cluster has at most {NAMESPACES_MAX} namespaces");
        return Err(Refusal::new(Code::ResourceExhausted, text).into());
    }
    let record = NamespaceRecord {
        number: last + 1,
        retention_ms,
        description: request.description,
        owner_email: request.owner_email,
        data: request.data,
        ..NamespaceRecord::default()
    };
    work.put(key, &record);
    Ok(Answer::of(&RegisterNamespaceResponse {}))
}

/// The names of all namespaces, by their numbers.
fn stored(work: &Work<'_>) -> Result<BTreeMap<u32, String>> {
    let mut found = BTreeMap::from([(1, DEFAULT.to_owned())]);
    for pair in work.draft.scan(names::NAMESPACES, &after_prefix(names::NAMESPACES)) {
        let (name, record) = pair?;
        refund(&record);
        let record: NamespaceRecord = work.decode(record, "a namespace")?;
        found.insert(
            record.number,
            String::from_utf8_lossy(&name[names::NAMESPACES.len()..]).into(),
        );
    }
    Ok(found)
}

fn check_data(data: &BTreeMap<String, String>) -> Result<()> {
    match data.get(RETRY_JITTER).filter(|text| Jitter::parse(text).is_none()) {
        Some(text) => invalid(format!("{RETRY_JITTER} is {text:?}; it can be 0% to 100%")),
        None => Ok(()),
    }
}

pub(crate) fn retry_jitter(work: &Work<'_>, name: &str) -> Result<Jitter> {
    let record = find(work, or_default(name))?;
    Ok(record.data.get(RETRY_JITTER).and_then(|text| Jitter::parse(text)).unwrap_or_default())
}

/// How long closed runs are kept.
pub(crate) fn retention_ms(work: &Work<'_>, name: &str) -> Result<u64> {
    match find(work, or_default(name)) {
        Err(Failure::Refused(_)) => Ok(RETENTION.as_millis() as u64),
        found => found.map(|record| record.retention_ms),
    }
}

/// From how many events on workers are told to continue as new.
pub(crate) fn events_suggested(work: &Work<'_>, name: &str) -> Result<i64> {
    let record = find(work, or_default(name))?;
    let said = record.data.get(SUGGESTED_EVENTS).and_then(|said| said.parse().ok());
    Ok(said.filter(|said| *said > 0).unwrap_or(EVENTS_SUGGESTED))
}

pub(crate) fn update(work: &mut Work<'_>, request: UpdateNamespaceRequest) -> Result<Answer> {
    let mut record = find(work, &request.namespace)?;
    if let Some(info) = request.update_info {
        if !info.description.is_empty() {
            record.description = info.description;
        }
        if !info.owner_email.is_empty() {
            record.owner_email = info.owner_email;
        }
        check_data(&info.data)?;
        record.data.extend(info.data);
    }
    let retention = request.config.and_then(|config| config.workflow_execution_retention_ttl);
    // Clients that change something else may send a time of 0.
    let said_ms = Some(millis(retention.as_ref())).filter(|said_ms| *said_ms != 0);
    record.retention_ms = said_ms.unwrap_or(record.retention_ms);
    work.put(names::namespace(&request.namespace), &record);
    let described = described(work.draft.reader(), &request.namespace, &record);
    Ok(Answer::of(&UpdateNamespaceResponse {
        namespace_info: described.namespace_info,
        config: described.config,
        replication_config: described.replication_config,
        ..UpdateNamespaceResponse::default()
    }))
}

pub(crate) fn add_attributes(
    work: &mut Work<'_>,
    request: AddSearchAttributesRequest,
) -> Result<Answer> {
    let name = or_default(&request.namespace);
    let mut record = find(work, name)?;
    record.search_attributes.extend(request.search_attributes);
    work.put(names::namespace(name), &record);
    Ok(Answer { message: Bytes::new(), ..Answer::default() })
}

pub(crate) fn remove_attributes(
    work: &mut Work<'_>,
    request: &RemoveSearchAttributesRequest,
) -> Result<Answer> {
    let name = or_default(&request.namespace);
    let mut record = find(work, name)?;
    for attribute in &request.search_attributes {
        record.search_attributes.remove(attribute);
    }
    work.put(names::namespace(name), &record);
    Ok(Answer { message: Bytes::new(), ..Answer::default() })
}

pub(crate) fn or_default(name: &str) -> &str {
    if name.is_empty() { DEFAULT } else { name }
}

/// The id of the namespace with this number.
pub(crate) fn id(number: u32) -> String {
    format!("00000000-0000-8000-8000-{number:012x}")
}

/// A namespace as SDKs read it. They choose what they do by its capabilities and limits.
pub(crate) fn described(
    reader: &Reader,
    name: &str,
    record: &NamespaceRecord,
) -> DescribeNamespaceResponse {
    let knows_workers = reader.feature_level() >= 5;
    let payload_bytes = record.data.get(PAYLOAD_LIMIT).and_then(|said| said.parse().ok());
    let info = NamespaceInfo {
        name: name.to_owned(),
        state: NamespaceState::Registered as i32,
        description: record.description.clone(),
        owner_email: record.owner_email.clone(),
        data: record.data.clone(),
        id: id(record.number),
        capabilities: Some(namespace_info::Capabilities {
            sync_update: true,
            async_update: true,
            worker_heartbeats: knows_workers,
            worker_poll_complete_on_shutdown: knows_workers,
            ..namespace_info::Capabilities::default()
        }),
        limits: Some(namespace_info::Limits {
            blob_size_limit_error: payload_bytes
                .filter(|said| *said > 0)
                .unwrap_or(PAYLOAD_BYTES as i64),
            memo_size_limit_error: PAYLOAD_BYTES as i64,
            ..namespace_info::Limits::default()
        }),
        ..NamespaceInfo::default()
    };
    let config = NamespaceConfig {
        workflow_execution_retention_ttl: duration(record.retention_ms),
        history_archival_state: ArchivalState::Disabled as i32,
        visibility_archival_state: ArchivalState::Disabled as i32,
        bad_binaries: Some(BadBinaries::default()),
        ..NamespaceConfig::default()
    };
    // Temporal's command line relies on it.
    let replication = NamespaceReplicationConfig {
        active_cluster_name: CLUSTER_NAME.to_owned(),
        clusters: vec![ClusterReplicationConfig {
            cluster_name: CLUSTER_NAME.to_owned(),
            ..ClusterReplicationConfig::default()
        }],
        state: ReplicationState::Normal as i32,
    };
    DescribeNamespaceResponse {
        namespace_info: Some(info),
        config: Some(config),
        replication_config: Some(replication),
        ..DescribeNamespaceResponse::default()
    }
}
