//! Closing: why a client's connection or document is closed, by what the client does next.

use crate::encoding::Malformed;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closing {
    pub reason: Reason,
    pub sentence: String,
}

/// The values are WebSocket's close codes. y-websocket retries after all but 4400 to 4499.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum Reason {
    /// Connect again, here or at another member.
    TryAgain = 1013,
    /// A message or an update cannot be read.
    Malformed = 4400,
    /// Get a new ticket.
    NoTicket = 4401,
    /// The ticket is for another document, or its user has lost the right.
    Forbidden = 4403,
    /// The database is not available, or the key is no hash.
    NoDocument = 4404,
    TooLarge = 4413,
}

impl Reason {
    pub fn because(self, sentence: impl Into<String>) -> Closing {
        Closing { reason: self, sentence: sentence.into() }
    }
}

impl Closing {
    /// For a refusal of the database, which begins with a code of Redis.
    pub(crate) fn of_database(refusal: String) -> Closing {
        match refusal.split_once(' ').unwrap_or(("", &refusal)) {
            ("WRONGTYPE", _) => Reason::NoDocument.because("the document's key is no hash"),
            (_, sentence) => Reason::TryAgain.because(sentence),
        }
    }
}

impl From<Malformed> for Closing {
    fn from(Malformed(why): Malformed) -> Closing {
        Reason::Malformed.because(format!("a message cannot be read: {why}"))
    }
}

impl From<memory::Shortage> for Closing {
    fn from(shortage: memory::Shortage) -> Closing {
        Reason::TryAgain.because(shortage.to_string())
    }
}
