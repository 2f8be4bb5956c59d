//! The digests by which clients name scripts: SHA-1, as Redis has it. They protect nothing.

use bytes::Bytes;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// The digest in lower-case hexadecimal digits.
pub(crate) fn hexadecimal_digest(text: &[u8]) -> Bytes {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, text);
    let digits = digest.as_ref().iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| DIGITS[usize::from(digit)]).collect::<Vec<u8>>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_those_of_redis() {
        assert_eq!(hexadecimal_digest(b"a"), "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8");
    }
}
