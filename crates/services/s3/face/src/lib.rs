//! S3's protocol.
//!
//! `dispatch` finds a request's row in `operations`, which says what the call takes and which
//! right it needs. `browsers` judges the page that calls, and `login` the signature. A service then
//! asks `s3_file_tasks`. Bodies stream through `incoming` and `outgoing`, so no file is ever in
//! memory as a whole.
//!
//! Invariant: a header or parameter that promises something is obeyed or refused
//! (`request_fields`).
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
mod error_document;
mod file_metrics;
mod form_service;
mod front_end;
mod health;
mod incoming;
mod limits;
mod listing_service;
mod login;
mod minio_admin;
mod object_service;
mod operations;
mod outgoing;
mod refusal;
mod request_fields;
mod service;
mod setting_service;
mod unset_settings;
mod upload_service;
mod virtual_host;
mod wire;

pub use service::{LONG_CALLS, PROTOCOLS, service, without_face};
