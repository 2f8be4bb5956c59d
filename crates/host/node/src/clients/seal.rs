//! Seals: text that only members can make, and that every member can check.
//!
//! The members share a secret through the log, which changes each time authentication is turned on.
//! Sealed text is an HMAC-SHA-256 and the content, in URL-safe base64. The content is not hidden.
//! Invariant: text that was sealed for one purpose opens for no other.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keyspace::command::TokenSecret;
use ring::hmac;

/// The length of a seal.
pub const SEAL_BYTES: usize = 32;

/// What sealed text is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seal {
    /// A token of etcd's protocol.
    SimpleToken,
    /// A login at the web port.
    ConsoleToken,
    /// The right to read or edit one shared document.
    DocumentTicket,
}

/// Sealed text that has passed the check.
#[derive(Debug, PartialEq, Eq)]
pub struct Opened {
    /// Identifies the content.
    pub seal: [u8; SEAL_BYTES],
    pub content: Vec<u8>,
}

impl Seal {
    /// Seals the content for this purpose.
    #[must_use]
    pub fn close(self, secret: &TokenSecret, content: &[u8]) -> String {
        let seal = hmac::sign(&key(secret), &[self.purpose(), content].concat());
        URL_SAFE_NO_PAD.encode([seal.as_ref(), content].concat())
    }

    /// `None` unless the text was sealed with this secret and for this purpose.
    #[must_use]
    pub fn open(self, secret: &TokenSecret, text: &str) -> Option<Opened> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (seal, content) = bytes.split_first_chunk::<SEAL_BYTES>()?;
        hmac::verify(&key(secret), &[self.purpose(), content].concat(), seal).ok()?;
        Some(Opened { seal: *seal, content: content.to_vec() })
    }

    /// Precedes the content in the HMAC, so none may begin with another.
    fn purpose(self) -> &'static [u8] {
        match self {
            Seal::SimpleToken => b"quorate simple token 1",
            Seal::ConsoleToken => b"quorate console token 1",
            Seal::DocumentTicket => b"quorate document ticket 1",
        }
    }
}

fn key(secret: &TokenSecret) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &secret.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seal_opens_only_for_its_purpose_and_with_its_secret() {
        let secret = TokenSecret([7; 32]);
        let text = Seal::ConsoleToken.close(&secret, b"ann");
        assert_eq!(Seal::ConsoleToken.open(&secret, &text).expect("it opens").content, b"ann");
        assert_eq!(Seal::SimpleToken.open(&secret, &text), None);
        assert_eq!(Seal::ConsoleToken.open(&TokenSecret([8; 32]), &text), None);
        assert_eq!(Seal::ConsoleToken.open(&secret, &text[..20]), None);
    }
}
