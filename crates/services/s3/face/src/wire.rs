//! The encodings of S3's requests and replies. Nothing here waits or knows the node.

pub(crate) mod checksums;
pub(crate) mod chunked_body;
pub(crate) mod dates;
pub(crate) mod head;
pub(crate) mod signature;
pub(crate) mod xml;
