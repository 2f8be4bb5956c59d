//! The digests by which clients name scripts: SHA-1, as Redis has it. They protect nothing.

use bytes::Bytes;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// The digest in lower-case hexadecimal digits.
pub(crate) fn hexadecimal_digest(text: &[u8]) -> Bytes {
    data_encoding::HEXLOWER.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, text).as_ref()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_those_of_redis() {
        assert_eq!(hexadecimal_digest(b"a"), "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8");
    }
}
