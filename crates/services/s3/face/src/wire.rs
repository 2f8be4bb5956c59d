//! The encodings of S3's requests and replies. Nothing here waits or knows the node.

pub(crate) mod acl;
pub(crate) mod bucket_policy;
pub(crate) mod checksums;
pub(crate) mod chunked_body;
pub(crate) mod cors_rules;
pub(crate) mod dates;
pub(crate) mod form;
pub(crate) mod form_policy;
pub(crate) mod head;
pub(crate) mod lifecycle_rules;
pub(crate) mod signature;
pub(crate) mod tags;
pub(crate) mod xml;
