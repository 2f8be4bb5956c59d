//! Authentication: a user proves a password by SCRAM-SHA-256, or was named by a TLS certificate.
//! While authentication is off, every login succeeds.
//!
//! Users, passwords and roles are those of etcd's calls. Not here: the exchange itself
//! ([`ScramExchange`]).

use bytes::{Buf, Bytes};
use node::{ChannelBinding, Mechanism, NodeHandle, ScramError, ScramExchange};

const SCRAM: &str = "SCRAM-SHA-256";
const SCRAM_PLUS: &str = "SCRAM-SHA-256-PLUS";

/// The mechanisms for a connection with this channel binding, the preferred one first.
pub(crate) fn mechanisms(end_point: Option<&[u8]>) -> &'static [&'static str] {
    if end_point.is_some() { &[SCRAM_PLUS, SCRAM] } else { &[SCRAM] }
}

/// The exchange after the server's first message.
pub(crate) struct Exchange(ScramExchange);

/// The exchange has failed: what the client did wrong, unless it is the password.
pub(crate) struct Failed(pub(crate) Option<&'static str>);

const MALFORMED: Failed = Failed(Some("malformed SCRAM message"));

impl Exchange {
    /// Reads the client's choice of a mechanism with its first message. Returns the answer.
    pub(crate) fn begin(
        node: &NodeHandle,
        user: &str,
        end_point: Option<&[u8]>,
        mut chosen: Bytes,
    ) -> Result<(Exchange, String), Failed> {
        let end = chosen.iter().position(|byte| *byte == 0).ok_or(MALFORMED)?;
        let binding = match (str::from_utf8(&chosen.split_to(end)), end_point) {
            (Ok(SCRAM), None) => ChannelBinding::NotOffered,
            (Ok(SCRAM), Some(_)) => ChannelBinding::Declined,
            (Ok(SCRAM_PLUS), Some(end_point)) => ChannelBinding::Chosen(end_point),
            _ => return Err(Failed(Some("the client selected an invalid SASL mechanism"))),
        };
        chosen.advance(1);
        let length = chosen.try_get_i32().map_err(|_| MALFORMED)?;
        if usize::try_from(length) != Ok(chosen.len()) {
            return Err(MALFORMED);
        }
        // The user is the one of the startup packet; clients send any name here.
        let begun =
            ScramExchange::begin_bound(node, Some(user), Mechanism::Sha256, binding, &chosen);
        begun.map(|(exchange, answer)| (Exchange(exchange), answer)).map_err(Failed::from)
    }

    /// Checks the client's last message. Returns the server's own proof, and the revision of the
    /// accounts.
    pub(crate) fn finish(self, last: &[u8]) -> Result<(String, u64), Failed> {
        let proof = self.0.finish(last)?;
        Ok((proof.answer, proof.revision))
    }
}

impl From<ScramError> for Failed {
    fn from(error: ScramError) -> Failed {
        match error {
            ScramError::Malformed | ScramError::NoRandomNumbers => MALFORMED,
            ScramError::ChannelBinding => Failed(Some("SCRAM channel binding negotiation error")),
            ScramError::Refused => Failed(None),
        }
    }
}
