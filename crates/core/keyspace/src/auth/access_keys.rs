//! Access keys: what S3's clients sign requests with.
//!
//! A signature is checked with the secret itself, so a password's hash cannot serve. A key belongs
//! to one user, has that user's rights, and is deleted with the user.

use crate::command::TokenSecret;
use bytes::{BufMut, Bytes, BytesMut};
use std::fmt::Write;
use store::DecodeError;
use store::codec::{get_string, get_u64, put_bytes};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKey {
    pub user: String,
    /// Random bytes, chosen by the proposing member.
    pub secret: TokenSecret,
    /// Milliseconds since 1970.
    pub created_ms: u64,
}

impl AccessKey {
    /// The secret as clients know it: 40 hexadecimal digits, as long as Amazon's secrets.
    #[must_use]
    pub fn secret_text(&self) -> String {
        self.secret.0[..20].iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_bytes(&mut out, self.user.as_bytes());
        out.put_slice(&self.secret.0);
        out.put_u64(self.created_ms);
        out.freeze()
    }

    pub(crate) fn decode(mut input: Bytes) -> Result<AccessKey, DecodeError> {
        let (user, secret) = (get_string(&mut input)?, TokenSecret::decode(&mut input)?);
        let key = AccessKey { user, secret, created_ms: get_u64(&mut input)? };
        if input.is_empty() { Ok(key) } else { Err(DecodeError("bytes follow a record's end")) }
    }
}
