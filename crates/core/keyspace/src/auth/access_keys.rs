//! Access keys: what S3's clients sign requests with.
//!
//! A signature is checked with the secret itself, so a password's hash cannot serve. A key belongs
//! to one user, has that user's rights, and is deleted with the user.

use crate::command::TokenSecret;
use bytes::{BufMut, Bytes, BytesMut};
use std::fmt::{self, Write};
use store::DecodeError;
use store::codec::{get_string, get_u64, put_bytes};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKey {
    pub user: String,
    pub secret: KeySecret,
    /// Milliseconds since 1970.
    pub created_ms: u64,
}

/// `Debug` does not print it.
#[derive(Clone, PartialEq, Eq)]
pub enum KeySecret {
    /// Random bytes, chosen by the proposing member.
    Generated(TokenSecret),
    /// The text that clients know from another server.
    Imported(String),
}

impl fmt::Debug for KeySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeySecret(..)")
    }
}

impl AccessKey {
    /// The secret as clients know it. A generated one has 40 hexadecimal digits, as long as
    /// Amazon's secrets.
    #[must_use]
    pub fn secret_text(&self) -> String {
        match &self.secret {
            KeySecret::Generated(bytes) => {
                bytes.0[..20].iter().fold(String::new(), |mut text, byte| {
                    let _ = write!(text, "{byte:02x}");
                    text
                })
            }
            KeySecret::Imported(text) => text.clone(),
        }
    }

    /// The feature level from which members can read it.
    pub(crate) fn feature_level(&self) -> u32 {
        match self.secret {
            KeySecret::Generated(_) => 5,
            KeySecret::Imported(_) => 6,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let (generated, imported) = match &self.secret {
            KeySecret::Generated(bytes) => (bytes.0, None),
            KeySecret::Imported(text) => ([0; 32], Some(text)),
        };
        let mut out = BytesMut::new();
        put_bytes(&mut out, self.user.as_bytes());
        out.put_slice(&generated);
        out.put_u64(self.created_ms);
        if let Some(text) = imported {
            put_bytes(&mut out, text.as_bytes());
        }
        out.freeze()
    }

    pub(crate) fn decode(mut input: Bytes) -> Result<AccessKey, DecodeError> {
        let (user, generated) = (get_string(&mut input)?, TokenSecret::decode(&mut input)?);
        let created_ms = get_u64(&mut input)?;
        let secret = match input.is_empty() {
            true => KeySecret::Generated(generated),
            false => KeySecret::Imported(get_string(&mut input)?),
        };
        let key = AccessKey { user, secret, created_ms };
        if input.is_empty() { Ok(key) } else { Err(DecodeError("bytes follow a record's end")) }
    }
}
