//! RDB: the format of Redis' and Valkey's snapshots, and of the payloads of DUMP.
//!
//! A value is read as a sequence of [`Item`]s, so memory does not grow with the size of a key. The
//! exception is a consumer group, which takes 40 bytes for each pending entry.
//!
//! A value is judged by its type, not by the version in front of it: no release has changed the
//! layout of an existing type. Not here: what becomes of the items (`redis_commands`, `import`).

mod checksum;
mod error;
mod file;
mod input;
mod item;
pub mod limits;
mod opaque;
mod packed;
mod payload;
mod stream;
mod value;

pub use checksum::checksum;
pub use error::{Error, Problem, shown};
pub use file::{FileReader, Key, Place, Record, opcode};
pub use input::Source;
pub use item::{Id, Item, StreamMarks, Text};
pub use payload::{FOOTER_BYTES, HASH_WITH_TTLS, Payload, put_length, put_text, seal};
pub use value::Dialect;
