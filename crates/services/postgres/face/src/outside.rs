//! Outside: what SQL functions ask about topics, the keyspace and workflows.

use crate::database_sizes::budget_error;
use crate::front_end::Shared;
use crate::notifications::Inbox;
use crate::session_calls::{self, SessionCall};
use bytes::Bytes;
use cluster::Topic;
use keyspace::command::PermissionKind;
use keyspace::limits::KEY_BYTES_MAX;
use keyspace::range::KeyRange;
use node::audit::{Actor, Outcome};
use node::{Access, NodeHandle};
use sql::{Activity, Error, Reach, StatementCost, StoredStart, WorkflowStart, state};
use sql_rows::Timestamp;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use store::{Caller, StoreFailure};
use workflows::sql_starts::{self, SqlStart};

/// Kafka's default of `max.message.bytes`.
const MESSAGE_BYTES_MAX: usize = 1_048_588;
/// Bytes of a batch besides the key and value of its only record, at most.
const BATCH_OVERHEAD: usize = 100;

/// Longest value that a transaction writes to the keyspace.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// Unused indexes that the log names once. With more of them, it names them again.
const NAMED_INDEXES_MAX: usize = 10_000;

/// Answers for one user.
pub(crate) struct OutsideTables {
    pub(crate) node: NodeHandle,
    pub(crate) caller: Arc<Mutex<Option<Caller>>>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) user: String,
    pub(crate) session: u64,
    pub(crate) inbox: Arc<Inbox>,
    /// A long statement runs on a thread outside of it.
    pub(crate) runtime: tokio::runtime::Handle,
}

impl OutsideTables {
    fn caller(&self) -> Option<Caller> {
        self.caller.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn reaches_all(&self, reach: Reach) -> bool {
        reach == Reach::All
            || Rights { node: &self.node, caller: self.caller().as_ref() }.is_administrator()
    }
}

impl Drop for OutsideTables {
    fn drop(&mut self) {
        self.shared.notifications.leave(self.session);
    }
}

/// What a user may do to topics and keys.
struct Rights<'a> {
    node: &'a NodeHandle,
    caller: Option<&'a Caller>,
}

impl Rights<'_> {
    /// Whether the user may see and stop what others do.
    fn is_administrator(&self) -> bool {
        // Only a grant of `database:*` covers the empty name.
        !self.node.is_guarded()
            || self.node.may_use(self.caller, "database:", PermissionKind::Write).is_ok()
    }

    /// See [`sql::Outside::sees`].
    fn sees(&self, user: &str) -> bool {
        self.is_user(user) || self.is_administrator()
    }

    fn is_user(&self, user: &str) -> bool {
        matches!(self.caller, Some(Caller::User { name, .. }) if name == user)
    }

    /// See [`sql::Outside::sees_message`].
    fn sees_message(&self, resource: &str, sender: Option<&str>) -> bool {
        let may = |kind| self.node.may_use(self.caller, resource, kind).is_ok();
        let is_own = sender.is_some_and(|sender| self.is_user(sender));
        may(PermissionKind::Write) && (is_own || may(PermissionKind::Read))
    }

    /// The topic of this name, for a writer. Without the right, nothing tells whether it exists.
    fn topic_to_write(&self, name: &str) -> Result<Option<Topic>, Error> {
        let resource = format!("topic:{name}");
        self.node.may_use(self.caller, &resource, PermissionKind::Write).map_err(|_| {
            let message = format!("permission denied for topic \"{name}\"");
            let hint = format!("An administrator can grant {resource} to a role of the user.");
            Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint)
        })?;
        let found = self.node.cluster().and_then(|core| core.topic_named(name));
        found.map_err(|error| Error::new(state::IO_ERROR, error.to_string()))
    }

    /// See [`sql::Outside::existing_topic`].
    fn existing_topic(&self, name: &str) -> Result<Option<u128>, Error> {
        table_tasks::check_topic_name(name).map_err(|why| {
            let hint = "Name another topic with INTO.";
            Error::new(state::INVALID_PARAMETER_VALUE, why).hint(hint)
        })?;
        Ok(self.topic_to_write(name)?.map(|topic| topic.id))
    }

    /// See [`sql::Outside::check_new_topic`].
    fn check_new_topic(&self, name: &str) -> Result<(), Error> {
        if self.existing_topic(name)?.is_some() {
            let hint = "Name it with INTO to continue it, or name another one.";
            let message = format!("topic \"{name}\" already exists");
            return Err(Error::new(state::DUPLICATE_OBJECT, message).hint(hint));
        }
        check_topic_budget(self.node, name)
    }

    /// The id of a topic that takes such a record.
    fn topic(&self, name: &str, has_key: bool, bytes: usize) -> Result<u128, Error> {
        let topic = self.topic_to_write(name)?.ok_or_else(|| {
            let message = format!("topic \"{name}\" does not exist");
            Error::new(state::UNDEFINED_OBJECT, message)
                .hint("Create it with a Kafka client first, such as kafka-topics.sh --create.")
        })?;
        check_record(&topic, has_key, bytes)?;
        check_topic_budget(self.node, name)?;
        Ok(topic.id)
    }

    fn check_put(&self, key: &Bytes, value: &Bytes) -> Result<(), Error> {
        if key.is_empty() || key.len() > KEY_BYTES_MAX {
            let message = format!("a key of the keyspace has 1 to {KEY_BYTES_MAX} bytes");
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        if value.len() > VALUE_BYTES_MAX {
            let message = format!("quorate.put() takes values of up to {VALUE_BYTES_MAX} bytes");
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        let accounts = self.node.accounts();
        let standing = accounts.standing(self.caller);
        let allowed = standing.and_then(|one| one.may_write(&KeyRange::Key(key.clone())));
        allowed.map_err(|_| {
            let message = format!("permission denied for key {:?}", String::from_utf8_lossy(key));
            let hint =
                "An administrator can grant it to a role of the user, as for etcd's clients.";
            Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint)
        })?;
        self.node.check_budgets("keys", None).map_err(budget_error)
    }
}

impl Rights<'_> {
    /// The request for a workflow. Without the right, nothing tells whether the namespace exists.
    fn start(&self, start: &WorkflowStart<'_>) -> Result<Bytes, Error> {
        let WorkflowStart { namespace, workflow_type, id, queue, input } = *start;
        let resource = format!("namespace:{namespace}");
        self.node.may_use(self.caller, &resource, PermissionKind::Write).map_err(|_| {
            let message = format!("permission denied for namespace \"{namespace}\"");
            let hint = format!("An administrator can grant {resource} to a role of the user.");
            Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint)
        })?;
        let unread = |error: StoreFailure| Error::new(state::IO_ERROR, error.to_string());
        let core = self.node.cluster().map_err(unread)?;
        if core.feature_level() < workflows::FEATURE_LEVEL {
            return Err(Error::unsupported("A workflow before all nodes run this version"));
        }
        let has_namespace = || {
            let groups = core.groups()?;
            let group = groups.values().find(|group| group.kind == workflows::CODE);
            let Some(group) = group else { return Ok(false) };
            let reader = structures::Reader::open(self.node.engine(), group.id)?;
            sql_starts::has_namespace(&reader, namespace)
        };
        // This one is always there.
        if namespace != sql_starts::DEFAULT_NAMESPACE && !has_namespace().map_err(unread)? {
            let message = format!("namespace \"{namespace}\" of workflows does not exist");
            return Err(Error::new(state::UNDEFINED_OBJECT, message));
        }
        self.node.check_budgets("workflows", Some(namespace)).map_err(budget_error)?;
        let request = sql_starts::request(&SqlStart { namespace, workflow_type, id, queue, input });
        request.map_err(|why| Error::new(state::PROGRAM_LIMIT, why))
    }
}

/// Answers for the author of a function, while another user runs it.
struct OutsideOfAuthor {
    node: NodeHandle,
    caller: Caller,
}

impl sql::Outside for OutsideOfAuthor {
    fn topic(&self, name: &str, has_key: bool, bytes: usize) -> Result<u128, Error> {
        let rights = Rights { node: &self.node, caller: Some(&self.caller) };
        rights.topic(name, has_key, bytes)
    }

    fn check_new_topic(&self, name: &str) -> Result<(), Error> {
        Rights { node: &self.node, caller: Some(&self.caller) }.check_new_topic(name)
    }

    fn existing_topic(&self, name: &str) -> Result<Option<u128>, Error> {
        Rights { node: &self.node, caller: Some(&self.caller) }.existing_topic(name)
    }

    fn check_put(&self, key: &Bytes, value: &Bytes) -> Result<(), Error> {
        Rights { node: &self.node, caller: Some(&self.caller) }.check_put(key, value)
    }

    fn start(&self, start: &WorkflowStart<'_>) -> Result<Bytes, Error> {
        Rights { node: &self.node, caller: Some(&self.caller) }.start(start)
    }

    fn sees(&self, user: &str) -> bool {
        Rights { node: &self.node, caller: Some(&self.caller) }.sees(user)
    }

    fn sees_message(&self, resource: &str, sender: Option<&str>) -> bool {
        Rights { node: &self.node, caller: Some(&self.caller) }.sees_message(resource, sender)
    }

    fn activity(&self, _: Reach) -> Vec<Activity> {
        Vec::new()
    }

    fn statements(&self, _: Reach) -> Vec<StatementCost> {
        Vec::new()
    }

    fn stop(&self, _: &Activity, _: bool, _: Reach) -> Result<bool, Error> {
        Ok(false)
    }
}

impl sql::Outside for OutsideTables {
    fn topic(&self, name: &str, has_key: bool, bytes: usize) -> Result<u128, Error> {
        Rights { node: &self.node, caller: self.caller().as_ref() }.topic(name, has_key, bytes)
    }

    fn check_put(&self, key: &Bytes, value: &Bytes) -> Result<(), Error> {
        Rights { node: &self.node, caller: self.caller().as_ref() }.check_put(key, value)
    }

    fn start(&self, start: &WorkflowStart<'_>) -> Result<Bytes, Error> {
        Rights { node: &self.node, caller: self.caller().as_ref() }.start(start)
    }

    fn is_start_remote(&self, start: &WorkflowStart<'_>) -> bool {
        let has_remote = || {
            let groups = self.node.cluster().and_then(|core| core.groups()).unwrap_or_default();
            let mut of_workflows = groups.values().filter(|group| group.kind == workflows::CODE);
            of_workflows.any(|group| !self.node.engine().holds(group.id))
        };
        start.namespace != sql_starts::DEFAULT_NAMESPACE && has_remote()
    }

    fn check_new_topic(&self, name: &str) -> Result<(), Error> {
        Rights { node: &self.node, caller: self.caller().as_ref() }.check_new_topic(name)
    }

    fn existing_topic(&self, name: &str) -> Result<Option<u128>, Error> {
        Rights { node: &self.node, caller: self.caller().as_ref() }.existing_topic(name)
    }

    fn check_feed_budget(&self, topic: &str) -> Result<(), Error> {
        check_topic_budget(&self.node, topic)
    }

    fn has_topic(&self, id: u128) -> bool {
        self.partitions(id) != Ok(0)
    }

    fn partitions(&self, topic: u128) -> Result<usize, Error> {
        let found = self.node.cluster().and_then(|core| core.topic(topic));
        let found = found.map_err(|error| Error::new(state::IO_ERROR, error.to_string()))?;
        Ok(found.map_or(0, |topic| topic.partitions.len()))
    }

    fn read_start(&self, request: &Bytes) -> Option<StoredStart> {
        sql_starts::read_request(request.clone(), |start| StoredStart {
            namespace: start.namespace.to_owned(),
            workflow_type: start.workflow_type.to_owned(),
            id: start.id.to_owned(),
            queue: start.queue.to_owned(),
            input: start.input.map(str::to_owned),
        })
    }

    fn sees(&self, user: &str) -> bool {
        Rights { node: &self.node, caller: self.caller().as_ref() }.sees(user)
    }

    fn sees_message(&self, resource: &str, sender: Option<&str>) -> bool {
        Rights { node: &self.node, caller: self.caller().as_ref() }.sees_message(resource, sender)
    }

    fn for_author(&self, user: &str) -> Option<Arc<dyn sql::Outside>> {
        let revision = self.node.accounts().revision();
        let caller = Caller::User { name: user.to_owned(), revision };
        Some(Arc::new(OutsideOfAuthor { node: self.node.clone(), caller }))
    }

    fn listen(&self, database: u32, channels: &BTreeMap<String, Timestamp>) {
        self.shared.notifications.listen(self.session, (database, channels), &self.inbox);
    }

    fn unused_index(&self, database: &str, index: &str) {
        let mut named = self.shared.unused_indexes.lock().unwrap_or_else(PoisonError::into_inner);
        if named.len() == NAMED_INDEXES_MAX {
            named.clear();
        }
        if named.insert((database.to_owned(), index.to_owned())) {
            tracing::warn!(
                database,
                index,
                "queries do not use this index, since its expression depends on the session or the \
                 clock: replace it"
            );
        }
    }

    fn activity(&self, reach: Reach) -> Vec<Activity> {
        let mut sessions = self.shared.sessions.activity();
        self.conceal(&mut sessions, reach);
        sessions
    }

    fn logins(&self) -> Vec<Activity> {
        self.shared.sessions.logins()
    }

    fn conceal(&self, sessions: &mut [Activity], reach: Reach) {
        if !self.reaches_all(reach) {
            for session in sessions.iter_mut().filter(|session| session.user != self.user) {
                session.hide();
            }
        }
    }

    fn cluster_id(&self) -> u64 {
        self.node.cluster_id()
    }

    fn started_at(&self) -> i64 {
        self.shared.started_at
    }

    fn statements(&self, reach: Reach) -> Vec<StatementCost> {
        if self.reaches_all(reach) { self.shared.costs.all() } else { Vec::new() }
    }

    fn stop(&self, session: &Activity, ends_session: bool, reach: Reach) -> Result<bool, Error> {
        if session.user != self.user && !self.reaches_all(reach) {
            let message = "permission denied to stop another user's session";
            let hint = "An administrator can grant database:* to a role of the user.";
            return Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint));
        }
        // The call arrives later, and would cancel the next statement of an idle session.
        let has_work = ends_session || !session.state.starts_with("idle");
        if !self.shared.sessions.stop(session.number, ends_session) && has_work {
            let (node, call) =
                (self.node.clone(), SessionCall::Stop { number: session.number, ends_session });
            let passing = async move { session_calls::pass_on(&node, &call).await };
            self.runtime.spawn(passing);
        }
        let own = self.shared.sessions.activity().into_iter().find(|it| it.number == self.session);
        let function = if ends_session { "pg_terminate_backend" } else { "pg_cancel_backend" };
        let action = format!("{function} {} of user {}", session.process_id, session.user);
        let actor = Actor::new("postgres", &self.user, own.and_then(|own| own.client));
        actor.administered(&action, Outcome::Ok, "");
        Ok(true)
    }
}

pub(crate) fn check_topic_budget(node: &NodeHandle, topic: &str) -> Result<(), Error> {
    node.check_budgets("topics", Some(topic)).map_err(budget_error)
}

/// Refuses what the topic would refuse from a Kafka client.
fn check_record(topic: &Topic, has_key: bool, bytes: usize) -> Result<(), Error> {
    let name = &topic.name;
    let setting = |name: &str| topic.settings.get(name).map(|value| value.trim());
    let compacts = setting("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
    if compacts && !has_key {
        let message = format!("records of topic \"{name}\" need a key, since it is compacted");
        return Err(Error::new(state::NULL_NOT_ALLOWED, message));
    }
    let most = setting("max.message.bytes").and_then(|most| most.parse().ok());
    let most: usize = most.unwrap_or(MESSAGE_BYTES_MAX);
    if bytes + BATCH_OVERHEAD > most {
        let message = format!("the record has {bytes} bytes; topic \"{name}\" takes {most}");
        let hint = "The topic's setting max.message.bytes can be raised.";
        return Err(Error::new(state::PROGRAM_LIMIT, message).hint(hint));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_that_a_topic_would_refuse_are_refused() {
        let check = |setting: Option<(&str, &str)>, has_key, bytes| {
            let settings = setting.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let settings = settings.into_iter().collect();
            let topic = Topic { name: "t".to_owned(), id: 1, partitions: Vec::new(), settings };
            check_record(&topic, has_key, bytes).map_err(|error| error.code)
        };
        assert_eq!(check(None, false, 1_000_000), Ok(()));
        assert_eq!(check(None, true, 1_048_588), Err(state::PROGRAM_LIMIT));
        assert_eq!(check(Some(("max.message.bytes", "200")), true, 101), Err(state::PROGRAM_LIMIT));
        let compacted = Some(("cleanup.policy", "compact,delete"));
        assert_eq!(check(compacted, false, 1), Err(state::NULL_NOT_ALLOWED));
        assert_eq!(check(compacted, true, 1), Ok(()));
    }
}
