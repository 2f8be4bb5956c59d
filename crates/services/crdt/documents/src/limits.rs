//! All limits of this crate.

use std::time::Duration;

/// What a member accepts of insertions into one document. The sides of a cut may each add so much.
pub const DOCUMENT_BYTES_MAX: usize = 8 << 20;
/// A full document takes deletions up to so many times its limit.
pub(crate) const DELETIONS_FACTOR: usize = 4;
/// A message of a client: an update, and the name of its document.
pub const MESSAGE_BYTES_MAX: usize = DOCUMENT_BYTES_MAX + 1024;
pub const NAME_BYTES_MAX: usize = 256;
/// A name with the session that Hocuspocus may add to it.
pub(crate) const ROUTE_BYTES_MAX: usize = 2 * NAME_BYTES_MAX;
pub(crate) const TICKET_BYTES_MAX: usize = 4 << 10;
/// A state vector, which has some bytes for each client that has ever edited.
pub(crate) const VECTOR_BYTES_MAX: usize = 1 << 20;

pub(crate) const CONNECTION_DOCUMENTS_MAX: usize = 64;
/// A connection is closed if more waits to be sent, beside the message that comes now.
pub(crate) const UNSENT_BYTES_MAX: usize = 16 << 20;
/// A connection is not read while so much of it waits in rooms.
pub(crate) const WAITING_BYTES_MAX: usize = 4 << 20;
/// What a queued message counts beside its content.
pub(crate) const MESSAGE_OVERHEAD_BYTES: usize = 256;
/// A connection without an open document is closed after this.
pub(crate) const TICKET_WITHIN: Duration = Duration::from_secs(15);
/// Clients reconnect after 30 seconds without a message, and browsers hide pings from them.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// How often tickets are checked again, since users and rights may have changed.
pub(crate) const RECHECK: Duration = Duration::from_secs(5);

/// The cursor and name of one client.
pub(crate) const AWARENESS_BYTES_MAX: usize = 4 << 10;
/// States of one connection in a document, and of all clients of one member.
pub(crate) const SEAT_STATES_MAX: usize = 8;
pub(crate) const MEMBER_STATES_MAX: usize = 400;
/// States that a room knows, with those of other members and of clients that have left.
pub(crate) const ROOM_STATES_MAX: usize = 4000;
/// Clients renew their state twice in this time.
pub(crate) const AWARENESS_LIFE: Duration = Duration::from_secs(30);
/// Pause after a member has written the states of a document.
pub(crate) const PRESENCE_PAUSE: Duration = Duration::from_millis(200);

/// Updates that are saved together, or read together for clients.
pub(crate) const BATCH_UPDATES_MAX: usize = 1000;
/// Whole documents that a member holds in memory at a time.
pub(crate) const LOADS_MAX: usize = 4;
/// Different state vectors that one job answers.
pub(crate) const VECTORS_AT_ONCE: usize = 4;
/// If more state vectors wait, one job answers them all, with what any of their clients lacks.
pub(crate) const REQUESTS_APART_MAX: usize = 8 * VECTORS_AT_ONCE;
/// Unreadable updates that a room remembers.
pub(crate) const UNREADABLE_MAX: usize = 1000;
/// A room without clients waits so long before it compacts and closes.
pub(crate) const LINGER: Duration = Duration::from_secs(2);

/// Sizes that the simulator and tests lower.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    pub document_bytes: usize,
    /// A longer update is cut into several fields.
    pub field_bytes: usize,
    /// A member compacts after it has saved so many updates, or an eighth of a full document.
    pub compacted_after: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { document_bytes: DOCUMENT_BYTES_MAX, field_bytes: 1 << 20, compacted_after: 256 }
    }
}

const _: () = assert!(MEMBER_STATES_MAX * (AWARENESS_BYTES_MAX + 32) < 2 << 20, "one value");
const _: () = assert!(MEMBER_STATES_MAX < ROOM_STATES_MAX);
