//! How a job's values stand in Temporal's messages: as JSON, so that Temporal's tools show them.

use crate::attempt::AttemptError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use temporal_api::common::v1::{Payload, Payloads};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{ApplicationFailureInfo, Failure};

const FAILED: &str = "Failed";
const LOST: &str = "Lost";
const FINAL: &str = "Final";

pub fn encode(value: &impl Serialize) -> Payloads {
    let data = serde_json::to_vec(value).expect("all keys of maps are strings").into();
    let metadata = [("encoding".to_owned(), "json/plain".into())].into();
    Payloads { payloads: vec![Payload { metadata, data, ..Payload::default() }] }
}

/// None if there is no such value.
pub fn decode<T: DeserializeOwned>(payloads: Option<&Payloads>) -> Option<T> {
    serde_json::from_slice(&payloads?.payloads.first()?.data).ok()
}

pub fn encode_error(error: &AttemptError) -> Failure {
    let kind = match error {
        AttemptError::Failed(_) => FAILED,
        AttemptError::Lost(_) => LOST,
        AttemptError::Final(_) => FINAL,
    };
    let info = ApplicationFailureInfo { r#type: kind.to_owned(), ..Default::default() };
    let failure_info = Some(FailureInfo::ApplicationFailureInfo(info));
    Failure { message: error.to_string(), failure_info, ..Failure::default() }
}

pub(crate) fn decode_error(failure: Failure) -> AttemptError {
    match failure.failure_info {
        Some(FailureInfo::ApplicationFailureInfo(info)) if info.r#type == LOST => {
            AttemptError::Lost(failure.message)
        }
        Some(FailureInfo::ApplicationFailureInfo(info)) if info.r#type == FINAL => {
            AttemptError::Final(failure.message)
        }
        _ => AttemptError::Failed(failure.message),
    }
}

pub fn duration(ms: u64) -> Option<prost_types::Duration> {
    let (seconds, nanos) = ((ms / 1000) as i64, (ms % 1000) as i32 * 1_000_000);
    Some(prost_types::Duration { seconds, nanos })
}

pub(crate) fn milliseconds(seconds: i64, nanos: i32) -> u64 {
    let ms = seconds.saturating_mul(1000).saturating_add(i64::from(nanos / 1_000_000));
    ms.try_into().unwrap_or(0)
}
