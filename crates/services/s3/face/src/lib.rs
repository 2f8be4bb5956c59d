//! S3's protocol.
//!
//! `dispatch` finds a request's row in `operations`, which says what the call may carry and which
//! right it needs. `browsers` judges the page that calls, and `login` the signature. A service then
//! asks `s3_file_tasks`. Bodies stream through `incoming` and `outgoing`, so no file is ever in
//! memory as a whole.
//!
//! Invariant: an `x-amz-` header, or a parameter that S3 gives a meaning, is obeyed or refused.
//!
//! Not here: the rules for names (`s3_files`), and other protocols.
#![forbid(unsafe_code)]

mod audit;
mod backup_rules;
mod browsers;
mod bucket_service;
mod call;
mod console;
mod dispatch;
mod download_body;
mod download_service;
mod file_metrics;
mod form_service;
mod front_end;
mod health;
mod incoming;
mod limits;
mod listing_service;
mod login;
mod object_service;
mod operations;
mod outgoing;
mod refusal;
mod service;
mod setting_service;
mod unset_settings;
mod upload_service;
mod virtual_host;
mod wire;

pub use service::{LONG_CALLS, PROTOCOLS, service, without_face};
