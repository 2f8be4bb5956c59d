//! From a request's bytes to the service that answers it, and back.

use crate::api::{self, Api};
use crate::audit;
use crate::connection::Answer;
use crate::directory::Directory;
use crate::error_code::ErrorCode;
use crate::front_end::Shared;
use crate::records::fetch_service::Fetched;
use crate::records::fetch_session::FetchSessions;
use crate::records::partition_watch::PartitionWatch;
use crate::sasl::Sasl;
use crate::settings::quotas::CONSUMED;
use crate::wire::group_messages::SaslAuthenticateRequest;
use crate::wire::messages::{ApiVersionsRequest, ApiVersionsResponse, FetchRequest};
use crate::wire::operator_messages::{AclFilter, ListReassignmentsRequest};
use crate::wire::{Input, Malformed, Output, Wire};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use cluster::Topic;
use keyspace::command::PermissionKind;
use node::{Access, CallSummary, ListenerName, NodeHandle};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

/// A request whose header was read.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) key: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: String,
    api: Option<Api>,
    body: Input,
}

impl Request {
    /// Reads the header.
    pub(crate) fn read(frame: Bytes) -> Result<Request, String> {
        let plain = |Malformed(why)| format!("a request's header cannot be read: {why}");
        let mut input = Input::new(frame, 0, false);
        let key = i16::read(&mut input).map_err(plain)?;
        input.version = i16::read(&mut input).map_err(plain)?;
        let correlation_id = i32::read(&mut input).map_err(plain)?;
        let client_id = Option::<String>::read(&mut input).map_err(plain)?.unwrap_or_default();
        let api = Api::find(key);
        input.is_flexible = api.is_some_and(|api| api.is_flexible(input.version));
        let is_served = api.is_some_and(|api| api.serves(input.version));
        if is_served {
            input.tags(|_, _| Ok(())).map_err(plain)?;
        } else if key != api::API_VERSIONS {
            let version = input.version;
            return Err(format!("the call {key} is not served in version {version}"));
        }
        Ok(Request { key, correlation_id, client_id, api, body: input })
    }

    pub(crate) fn parse<T: Wire>(&self) -> io::Result<T> {
        T::read(&mut self.body.clone()).map_err(|Malformed(why)| {
            let (key, version) = (self.key, self.body.version);
            let why = format!("call {key}, version {version}, cannot be read: {why}");
            io::Error::new(io::ErrorKind::InvalidData, why)
        })
    }

    fn reply<T: Wire>(&self, response: &T) -> Answer {
        let Output { bytes, failure, .. } = self.write(response);
        Answer { bytes: Some(bytes.freeze()), failure, ..Answer::default() }
    }

    /// An answer with records, which can be read again.
    fn reply_with(&self, Fetched { response, batches, memory }: Fetched) -> Answer {
        let out = self.write(&response);
        let batches = out.batches.into_iter().zip(batches).collect();
        let (bytes, failure) = (Some(out.bytes.freeze()), out.failure);
        Answer { bytes, memory, batches, failure, ..Answer::default() }
    }

    pub(crate) fn write<T: Wire>(&self, response: &T) -> Output {
        let mut out = Output::new(self.body.version, self.body.is_flexible);
        out.bytes = BytesMut::with_capacity(256);
        out.bytes.put_i32(0);
        out.bytes.put_i32(self.correlation_id);
        // The client does not know yet which versions are flexible.
        if self.key != api::API_VERSIONS {
            out.tags(&[]);
        }
        response.write(&mut out);
        let length = (out.bytes.len() - 4) as u32;
        out.bytes[..4].copy_from_slice(&length.to_be_bytes());
        out
    }
}

/// The client of one connection.
pub(crate) struct Caller {
    pub(crate) host: String,
    from: SocketAddr,
    pub(crate) identity: Identity,
    pub(crate) sasl: Sasl,
    fetches: FetchSessions,
    watch: PartitionWatch,
}

/// On whose behalf requests are answered.
pub(crate) type Identity = Option<store::Caller>;

impl Caller {
    pub(crate) fn new(node: &NodeHandle, from: SocketAddr, certified: Option<String>) -> Caller {
        let identity = certified.map(|name| {
            let revision = node.accounts().revision();
            store::Caller::User { name, revision }
        });
        let (host, sasl) = (format!("/{}", from.ip()), Sasl::default());
        let (fetches, watch) = Default::default();
        Caller { host, from, identity, sasl, fetches, watch }
    }

    /// A password counts at the login, as in Kafka: the connection outlives a new one.
    pub(crate) fn identity(&self, node: &NodeHandle) -> Identity {
        let accounts = node.accounts();
        self.identity.as_ref().map(|caller| accounts.renewed(caller))
    }

    /// Whether the client has logged in, if it must.
    pub(crate) fn is_let_in(&self, node: &NodeHandle) -> bool {
        self.identity.is_some() || !node.is_guarded()
    }
}

/// The span of a call. Kafka's requests name no trace of the caller; only records do.
pub(crate) fn summary(call: &str, failure: Option<String>) -> CallSummary {
    let summary = CallSummary::new(format!("kafka/{call}"));
    summary.text("rpc.system", "kafka").text("rpc.method", call).failure(failure)
}

/// Whether an error code is the answer to a question: which versions are served, or whether a topic
/// exists.
fn is_inquiry(key: i16, code: i16) -> bool {
    let is = |expected: ErrorCode| code == i16::from(expected);
    key == api::API_VERSIONS && is(ErrorCode::UnsupportedVersion)
        || key == api::METADATA && is(ErrorCode::UnknownTopicOrPartition)
}

/// The services of one connection.
pub(crate) struct Dispatch {
    pub(crate) node: NodeHandle,
    pub(crate) shared: Arc<Shared>,
    pub(crate) from: SocketAddr,
    /// The listener by which the client came. It is told the brokers' listeners of that name.
    pub(crate) listener: ListenerName,
    /// The last topic that the client lacked a permission on, for the audit log.
    pub(crate) denied_topic: Mutex<String>,
}

impl Dispatch {
    pub(crate) fn new(
        node: NodeHandle,
        shared: Arc<Shared>,
        from: SocketAddr,
        listener: ListenerName,
    ) -> Dispatch {
        Dispatch { node, shared, from, listener, denied_topic: Mutex::default() }
    }

    pub(crate) fn directory(&self) -> Arc<Directory> {
        self.shared.directories.get(&self.node)
    }

    pub(crate) fn leads(&self, group: GroupId) -> bool {
        self.node.leader(group) == Some(self.node.member_id())
    }

    pub(crate) fn may_use(&self, who: &Identity, topic: &str, kind: PermissionKind) -> bool {
        let may = self.node.may_use(who.as_ref(), &format!("topic:{topic}"), kind).is_ok();
        if !may {
            topic.clone_into(&mut self.denied_topic.lock().unwrap_or_else(PoisonError::into_inner));
        }
        may
    }

    /// A topic that the caller may use. The right is checked first, so that the answer does not
    /// tell which topics exist. Ids are random: a client that has one knows of the topic.
    pub(crate) fn usable_topic<'a>(
        &self,
        directory: &'a Directory,
        (name, id): (&str, u128),
        (who, kind): (&Identity, PermissionKind),
    ) -> Result<&'a Arc<Topic>, ErrorCode> {
        let by_id = match id {
            0 => None,
            id => Some(directory.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?),
        };
        if !self.may_use(who, by_id.map_or(name, |topic| &topic.name), kind) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        by_id.or_else(|| directory.topic(name)).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Whether a user may use consumer groups and transactions at all: with a permission on any
    /// topic. The topics that they touch are checked besides.
    pub(crate) fn is_known(&self, who: &Identity) -> bool {
        self.node.accounts().may_use_some(who.as_ref(), "topic:").is_ok()
    }

    /// Whether a user may write to any topic, be it one that does not exist yet.
    pub(crate) fn writes_some_topic(&self, who: &Identity) -> bool {
        let accounts = self.node.accounts();
        if accounts.may_use(who.as_ref(), "topic:*", PermissionKind::Write).is_ok() {
            return true;
        }
        let Some(store::Caller::User { name, .. }) = who else { return false };
        let roles = accounts.user(name).into_iter().flat_map(|user| &user.roles);
        let mut grants =
            roles.filter_map(|role| accounts.grants(role)).flat_map(|role| role.iter());
        grants.any(|(name, kind)| name.starts_with("topic:") && kind != PermissionKind::Read)
    }

    /// Whether a user may use a consumer group or transactional id. One that is granted to a role
    /// belongs to this role's users alone.
    pub(crate) fn may_share(&self, who: &Identity, resource: &str, kind: PermissionKind) -> bool {
        let accounts = self.node.accounts();
        match accounts.is_enabled() && accounts.is_reserved(resource) {
            true => accounts.may_use(who.as_ref(), resource, kind).is_ok(),
            false => self.is_known(who),
        }
    }

    async fn consume(
        &self,
        request: &Request,
        caller: &mut Caller,
        who: &Identity,
    ) -> io::Result<Answer> {
        let mut asked: FetchRequest = request.parse()?;
        let most = self.consumed_at_once(who, &request.client_id);
        asked.max_bytes = asked.max_bytes.min(i32::try_from(most).unwrap_or(i32::MAX));
        let mut fetched = self.fetch(asked, &mut caller.fetches, &mut caller.watch, who).await;
        let taken = (CONSUMED, fetched.response.record_bytes());
        let pause = self.throttle((who, &request.client_id), taken);
        fetched.response.throttle_time_ms = pause.as_millis() as i32;
        Ok(Answer { pause, ..request.reply_with(fetched) })
    }

    /// Continues a login whose messages have no headers, as after SaslHandshake version 0.
    pub(crate) async fn log_in_bare(&self, said: Bytes, caller: &mut Caller) -> io::Result<Answer> {
        let asked = SaslAuthenticateRequest { auth_bytes: said };
        let response = caller.sasl.authenticate(&self.node, asked, caller.from).await;
        if response.error_code != 0 {
            // These clients know no other answer to a wrong password.
            let why = response.error_message.unwrap_or_default();
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        if let Some(identity) = caller.sasl.proved() {
            caller.identity = Some(identity);
        }
        let mut bytes = BytesMut::with_capacity(4 + response.auth_bytes.len());
        bytes.put_u32(response.auth_bytes.len() as u32);
        bytes.put_slice(&response.auth_bytes);
        Ok(Answer { bytes: Some(bytes.freeze()), ..Answer::default() })
    }

    /// Answers any other request.
    pub(crate) async fn answer(&self, request: Request, caller: &mut Caller) -> io::Result<Answer> {
        let (key, begun) = (request.key, Instant::now());
        let trace = self.node.begin_trace(|| None);
        let answered = trace.follow(pin!(self.answer_uncounted(request, caller))).await;
        let name = api::NAMES.iter().find(|(known, _)| *known == key).map_or("", |(_, name)| name);
        let failure = match &answered {
            Ok(answer) => answer.failure.filter(|code| !is_inquiry(key, *code)).map(Ok),
            Err(error) => Some(Err(error.kind())),
        };
        if let Some(Ok(code)) = failure {
            self.audit_failure(&caller.identity, key, code);
        }
        self.shared.calls.add(name, begun.elapsed(), failure.is_some());
        let text = |failure: Result<i16, io::ErrorKind>| {
            failure.map_or_else(|kind| kind.to_string(), |code| code.to_string())
        };
        trace.end(|| summary(name, failure.map(text)));
        answered
    }

    async fn answer_uncounted(&self, request: Request, caller: &mut Caller) -> io::Result<Answer> {
        if request.key == api::API_VERSIONS {
            return self.versions(request);
        }
        if let api::SASL_HANDSHAKE | api::SASL_AUTHENTICATE = request.key {
            return if request.key == api::SASL_HANDSHAKE {
                let response = caller.sasl.handshake(&request.parse()?, request.body.version);
                Ok(request.reply(&response))
            } else {
                let asked = request.parse()?;
                let response = caller.sasl.authenticate(&self.node, asked, caller.from).await;
                if let Some(identity) = caller.sasl.proved() {
                    caller.identity = Some(identity);
                }
                Ok(request.reply(&response))
            };
        }
        if !caller.is_let_in(&self.node) {
            // Kafka closes the connection, too. A stranger learns no names and addresses.
            return Err(self.deny_stranger(request.key));
        }
        // Otherwise topics would seem not to exist. The client asks another broker.
        self.shared.directories.current(&self.node).map_err(io::Error::other)?;
        let who = caller.identity(&self.node);
        if request.key >= api::OFFSET_COMMIT && request.key <= api::LIST_GROUPS {
            return self.answer_group(request, caller, &who).await;
        }
        Ok(match request.key {
            api::FETCH => self.consume(&request, caller, &who).await?,
            api::LIST_OFFSETS => request.reply(&self.list_offsets(request.parse()?, &who).await),
            api::METADATA => {
                let version = request.body.version;
                request.reply(&self.metadata(request.parse()?, version, &who).await)
            }
            api::CREATE_TOPICS => request.reply(&self.create_topics(request.parse()?, &who).await),
            api::DELETE_TOPICS => request.reply(&self.delete_topics(request.parse()?, &who).await),
            api::DELETE_RECORDS => {
                request.reply(&self.delete_records(request.parse()?, &who).await)
            }
            api::INIT_PRODUCER_ID => {
                let version = request.body.version;
                request.reply(&self.init_producer_id(request.parse()?, version, &who).await)
            }
            api::ADD_PARTITIONS_TO_TXN..=api::TXN_OFFSET_COMMIT => {
                return self.answer_transaction(&request, &who).await;
            }
            api::OFFSET_FOR_LEADER_EPOCH => {
                request.reply(&self.offsets_for_epochs(request.parse()?, &who).await)
            }
            api::DESCRIBE_CONFIGS => {
                request.reply(&self.describe_configs(request.parse()?, &who).await)
            }
            api::ALTER_CONFIGS => request.reply(&self.alter_configs(request.parse()?, &who).await),
            api::INCREMENTAL_ALTER_CONFIGS => {
                request.reply(&self.change_configs(request.parse()?, &who).await)
            }
            api::CREATE_PARTITIONS => {
                request.reply(&self.create_partitions(request.parse()?, &who).await)
            }
            api::CONSUMER_GROUP_HEARTBEAT => {
                let client = (request.client_id.clone(), caller.host.clone());
                request.reply(&self.hear_consumer(request.parse()?, client, &who).await)
            }
            api::DELETE_GROUPS => request.reply(&self.delete_groups(request.parse()?, &who).await),
            api::OFFSET_DELETE => request.reply(&self.delete_offsets(request.parse()?, &who).await),
            api::DESCRIBE_CLUSTER => request.reply(&self.describe_cluster(&request.parse()?)),
            _ => return self.answer_operator(&request, &who).await,
        })
    }

    fn deny_stranger(&self, key: i16) -> io::Error {
        let why = "a request came before the login";
        self.actor(&None).denied(&audit::call_name(key), why);
        io::Error::new(io::ErrorKind::PermissionDenied, why)
    }

    async fn answer_operator(&self, request: &Request, who: &Identity) -> io::Result<Answer> {
        Ok(match request.key {
            api::DESCRIBE_ACLS => {
                let filter: AclFilter = request.parse()?;
                request.reply(&self.describe_acls(&filter, who))
            }
            api::CREATE_ACLS => request.reply(&self.create_acls(&request.parse()?)),
            api::DELETE_ACLS => request.reply(&self.delete_acls(&request.parse()?)),
            api::DESCRIBE_LOG_DIRS => request.reply(&self.describe_log_dirs(request.parse()?, who)),
            api::ELECT_LEADERS => request.reply(&self.elect_leaders(request.parse()?, who)),
            api::LIST_REASSIGNMENTS => {
                let _: ListReassignmentsRequest = request.parse()?;
                request.reply(&self.list_reassignments())
            }
            api::DESCRIBE_PRODUCERS => {
                request.reply(&self.describe_producers(request.parse()?, who))
            }
            api::DESCRIBE_TRANSACTIONS => {
                request.reply(&self.describe_transactions(request.parse()?, who).await)
            }
            api::CONSUMER_GROUP_DESCRIBE => {
                request.reply(&self.describe_consumer_groups(request.parse()?, who).await)
            }
            api::LIST_TRANSACTIONS => {
                request.reply(&self.list_transactions(request.parse()?, who).await)
            }
            api::DESCRIBE_QUOTAS => {
                request.reply(&self.describe_quotas(request.parse()?, who).await)
            }
            api::ALTER_QUOTAS => request.reply(&self.alter_quotas(request.parse()?, who).await),
            api::DESCRIBE_SCRAM => request.reply(&self.describe_scram(request.parse()?, who)),
            _ => unreachable!("only calls that are served are read"),
        })
    }

    async fn answer_transaction(&self, request: &Request, who: &Identity) -> io::Result<Answer> {
        let version = request.body.version;
        Ok(match request.key {
            api::ADD_PARTITIONS_TO_TXN => {
                let added = self.add_partitions_to_transaction(request.parse()?, version, who);
                request.reply(&added.await)
            }
            api::ADD_OFFSETS_TO_TXN => {
                let added = self.add_offsets_to_transaction(request.parse()?, version, who);
                request.reply(&added.await)
            }
            api::END_TXN => {
                request.reply(&self.end_transaction(request.parse()?, version, who).await)
            }
            api::WRITE_TXN_MARKERS => {
                request.reply(&self.write_markers(request.parse()?, who).await)
            }
            api::TXN_OFFSET_COMMIT => {
                request.reply(&self.commit_offsets_in_transaction(request.parse()?, who).await)
            }
            _ => unreachable!("only calls that are served are read"),
        })
    }

    async fn answer_group(
        &self,
        request: Request,
        caller: &Caller,
        who: &Identity,
    ) -> io::Result<Answer> {
        Ok(match request.key {
            api::OFFSET_COMMIT => request.reply(&self.commit_offsets(request.parse()?, who).await),
            api::OFFSET_FETCH => {
                let version = request.body.version;
                request.reply(&self.fetch_offsets(request.parse()?, version, who).await)
            }
            api::FIND_COORDINATOR => {
                let version = request.body.version;
                request.reply(&self.find_coordinator(request.parse()?, version, who).await)
            }
            api::JOIN_GROUP => {
                let version = request.body.version;
                let client = (request.client_id.clone(), caller.host.clone());
                request.reply(&self.join_group(request.parse()?, version, client, who).await)
            }
            api::HEARTBEAT => request.reply(&self.heartbeat(request.parse()?, who).await),
            api::LEAVE_GROUP => {
                let version = request.body.version;
                request.reply(&self.leave_group(request.parse()?, version, who).await)
            }
            api::SYNC_GROUP => request.reply(&self.sync_group(request.parse()?, who).await),
            api::DESCRIBE_GROUPS => {
                let version = request.body.version;
                request.reply(&self.describe_groups(request.parse()?, version, who).await)
            }
            api::LIST_GROUPS => request.reply(&self.list_groups(&request.parse()?, who).await),
            _ => unreachable!("only calls that are served are read"),
        })
    }

    fn versions(&self, mut request: Request) -> io::Result<Answer> {
        let mut response = ApiVersionsResponse {
            api_keys: api::versions(),
            finalized_features_epoch: -1,
            ..ApiVersionsResponse::default()
        };
        let version = request.body.version;
        if request.api.is_some_and(|api| api.serves(version)) {
            let _: ApiVersionsRequest = request.parse()?;
        } else {
            // The client tries again with a version that it finds in the answer.
            response.error_code = ErrorCode::UnsupportedVersion.into();
            (request.body.version, request.body.is_flexible) = (0, false);
        }
        Ok(request.reply(&response))
    }
}
