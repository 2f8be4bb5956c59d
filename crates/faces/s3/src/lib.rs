//! S3's protocol.
#![forbid(unsafe_code)]
