//! What a server for tests has from its start. Clients are served once it is there.

use crate::shared::Shared;
use bytes::Bytes;
use node::NodeHandle;
use prost::Message;
use std::collections::BTreeMap;
use std::time::Duration;
use temporal_api::enums::v1::IndexedValueType;
use temporal_api::namespace::v1::UpdateNamespaceInfo;
use temporal_api::operatorservice::v1::AddSearchAttributesRequest;
use temporal_api::workflowservice::v1::{RegisterNamespaceRequest, UpdateNamespaceRequest};
use tokio::time::sleep;
use tonic::Code;
use workflows::{Ask, Call, PAYLOAD_LIMIT, SUGGESTED_EVENTS};

/// How long closed workflows are kept in namespaces that are made here.
const RETENTION: prost_types::Duration = prost_types::Duration { seconds: 24 * 3600, nanos: 0 };
/// Pause before a call is tried again while the node starts.
const PAUSE: Duration = Duration::from_millis(20);
const TRIES: u32 = 500;

/// Namespaces, besides `default`, and what all of them have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialSetup {
    namespaces: Vec<String>,
    search_attributes: BTreeMap<String, i32>,
    /// What their data says of their limits.
    data: BTreeMap<String, String>,
}

impl InitialSetup {
    /// Adds a namespace.
    pub fn add_namespace(&mut self, name: String) {
        self.namespaces.push(name);
    }

    /// Adds a search attribute of a type such as `Keyword`.
    ///
    /// # Errors
    /// There is no such type.
    pub fn add_search_attribute(&mut self, name: &str, kind: &str) -> Result<(), String> {
        let known = [
            ("Text", IndexedValueType::Text),
            ("Keyword", IndexedValueType::Keyword),
            ("Int", IndexedValueType::Int),
            ("Double", IndexedValueType::Double),
            ("Bool", IndexedValueType::Bool),
            ("Datetime", IndexedValueType::Datetime),
            ("KeywordList", IndexedValueType::KeywordList),
        ];
        let found = known.iter().find(|(name, _)| name.eq_ignore_ascii_case(kind));
        let Some((_, kind)) = found else {
            let names = known.map(|(name, _)| name).join(", ");
            return Err(format!("the type of {name} is {kind:?}; it should be one of {names}"));
        };
        self.search_attributes.insert(name.to_owned(), *kind as i32);
        Ok(())
    }

    /// Has workers continue as new from so many events on.
    pub fn suggest_after(&mut self, events: u64) {
        self.data.insert(SUGGESTED_EVENTS.to_owned(), events.to_string());
    }

    /// Has workers refuse to send larger payloads.
    pub fn limit_payloads(&mut self, bytes: u64) {
        self.data.insert(PAYLOAD_LIMIT.to_owned(), bytes.to_string());
    }

    /// The calls that bring all this about.
    fn calls(&self) -> Vec<(Call, Bytes)> {
        let mut calls: Vec<(Call, Bytes)> = Vec::new();
        for name in &self.namespaces {
            let request = RegisterNamespaceRequest {
                namespace: name.clone(),
                workflow_execution_retention_period: Some(RETENTION),
                ..RegisterNamespaceRequest::default()
            };
            calls.push((Call::RegisterNamespace, request.encode_to_vec().into()));
        }
        let default = "default".to_owned();
        for namespace in self.namespaces.iter().chain([&default]) {
            if !self.search_attributes.is_empty() {
                let request = AddSearchAttributesRequest {
                    namespace: namespace.clone(),
                    search_attributes: self.search_attributes.clone(),
                };
                calls.push((Call::AddSearchAttributes, request.encode_to_vec().into()));
            }
            if !self.data.is_empty() {
                let data = self.data.clone();
                let request = UpdateNamespaceRequest {
                    namespace: namespace.clone(),
                    update_info: Some(UpdateNamespaceInfo { data, ..Default::default() }),
                    ..UpdateNamespaceRequest::default()
                };
                calls.push((Call::UpdateNamespace, request.encode_to_vec().into()));
            }
        }
        calls
    }
}

/// Makes what is not there yet.
pub(crate) async fn prepare(node: &NodeHandle, shared: &Shared) {
    for (call, request) in shared.initial_setup.calls() {
        for _ in 0..TRIES {
            match shared.ask(node, call, request.clone(), Ask::default()).await {
                Ok(_) => break,
                Err(status) if status.code() == Code::AlreadyExists => break,
                // There is no leader yet.
                Err(status) if status.code() == Code::Unavailable && !node.is_stopping() => {
                    sleep(PAUSE).await;
                }
                Err(status) => {
                    tracing::warn!("a namespace is not as it should be: {}", status.message());
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_namespace_gets_everything() {
        assert_eq!(InitialSetup::default().calls(), []);
        let mut all = InitialSetup::default();
        all.add_namespace("orders".to_owned());
        all.add_search_attribute("Customer", "keyword").expect("there is such a type");
        all.add_search_attribute("Customer", "Name").expect_err("there is none");
        all.suggest_after(50);
        let calls: Vec<Call> = all.calls().into_iter().map(|(call, _)| call).collect();
        let each = [Call::AddSearchAttributes, Call::UpdateNamespace];
        assert_eq!(calls, [&[Call::RegisterNamespace][..], &each, &each].concat());
    }
}
