//! The audit events of Kafka's calls.
//!
//! The dispatch finds denials in the error codes of any answer. A request may change several topics
//! with different results, so the services report each change.

use crate::api;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::wire::messages::NamedValue;
use clocks::WallTime;
use node::audit::{self, Actor, Outcome};
use std::sync::PoisonError;

pub(crate) const PROTOCOL: &str = "kafka";

const DENIALS: [ErrorCode; 4] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
];

/// The change may still be applied after these.
const DOUBTS: [ErrorCode; 5] = [
    ErrorCode::RequestTimedOut,
    ErrorCode::NotController,
    ErrorCode::NotCoordinator,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::CoordinatorNotAvailable,
];

/// Calls whose services report only what they have done.
const REPORTED_IF_FAILED: [i16; 7] = [
    api::DELETE_TOPICS,
    api::DELETE_RECORDS,
    api::DELETE_GROUPS,
    api::OFFSET_DELETE,
    api::WRITE_TXN_MARKERS,
    api::CREATE_ACLS,
    api::DELETE_ACLS,
];

/// The administrative calls that have no name in [`api::NAMES`].
const NAMES: [(i16, &str); 10] = [
    (api::WRITE_TXN_MARKERS, "WriteTxnMarkers"),
    (api::CREATE_ACLS, "CreateAcls"),
    (api::DELETE_ACLS, "DeleteAcls"),
    (api::ALTER_CONFIGS, "AlterConfigs"),
    (api::CREATE_PARTITIONS, "CreatePartitions"),
    (api::DELETE_GROUPS, "DeleteGroups"),
    (api::ELECT_LEADERS, "ElectLeaders"),
    (api::INCREMENTAL_ALTER_CONFIGS, "IncrementalAlterConfigs"),
    (api::OFFSET_DELETE, "OffsetDelete"),
    (api::ALTER_QUOTAS, "AlterClientQuotas"),
];

/// The denial that an error code stands for, if any.
pub(crate) fn denial(code: i16) -> Option<ErrorCode> {
    DENIALS.into_iter().find(|denial| i16::from(*denial) == code)
}

pub(crate) fn call_name(key: i16) -> String {
    let named = api::NAMES.iter().chain(&NAMES).find(|(known, _)| *known == key);
    named.map_or_else(|| format!("API key {key}"), |(_, name)| (*name).to_owned())
}

/// ` name=value` for each setting.
pub(crate) fn settings<'a>(all: impl Iterator<Item = (&'a String, &'a Option<String>)>) -> String {
    let shown = all.map(|(name, value)| audit::setting(name, value.as_deref().unwrap_or_default()));
    shown.flat_map(|setting| [" ".to_owned(), setting]).collect()
}

pub(crate) fn named_values(all: &[NamedValue]) -> String {
    settings(all.iter().map(|one| (&one.name, &one.value)))
}

fn outcome_of(code: i16) -> Outcome {
    match code {
        0 => Outcome::Ok,
        _ if DOUBTS.map(i16::from).contains(&code) => Outcome::Unknown,
        _ => Outcome::Failed,
    }
}

impl Dispatch {
    pub(crate) fn actor(&self, who: &Identity) -> Actor {
        Actor::of(PROTOCOL, who.as_ref(), Some(self.from))
    }

    /// Takes the most telling error code of any answer.
    pub(crate) fn audit_failure(&self, who: &Identity, key: i16, code: i16) {
        match denial(code) {
            Some(ErrorCode::TopicAuthorizationFailed) => {
                let topic = self.denied_topic.lock().unwrap_or_else(PoisonError::into_inner);
                let reason = format!("no permission on topic:{topic}");
                self.actor(who).denied(&call_name(key), &reason);
            }
            Some(denial) => self.actor(who).denied(&call_name(key), &format!("{denial:?}")),
            None if REPORTED_IF_FAILED.contains(&key) => {
                let reason = format!("error code {code}");
                self.actor(who).administered(&call_name(key), outcome_of(code), &reason);
            }
            None => {}
        }
    }

    /// One change of a request has ended.
    pub(crate) fn audit_change(&self, who: &Identity, action: &str, error: Option<ErrorCode>) {
        let code = error.map_or(0, i16::from);
        if denial(code).is_none() {
            let reason = error.map(|error| format!("{error:?}")).unwrap_or_default();
            self.actor(who).administered(action, outcome_of(code), &reason);
        }
    }

    pub(crate) fn report_destructive(&self, began: WallTime, who: &Identity, what: &str) {
        self.node.report_destructive(began, &self.actor(who), what, Outcome::Ok);
    }
}
