//! Redis commands: arguments in, changed records and an answer out.
//!
//! ```text
//! face ─Program─▶ decider (at the group's leader) ─▶ command_table ─▶ strings, hashes, lists, …
//!                                                                        └─▶ state ─▶ records
//! ```
//! Commands that only read run on any member ([`read`]). All others run at the leader, which logs
//! the records that they change. So a corrected command needs no agreement between members.
//!
//! Not here: the protocol and what belongs to one connection (`redis`), and the records in the
//! engine (`structures`).
#![forbid(unsafe_code)]

mod answer;
mod arguments;
mod available;
mod available_events;
mod available_records;
mod available_writes;
mod awaited;
mod bit_fields;
mod bitmaps;
mod changed_keys;
mod command_help;
mod command_table;
mod common_text;
mod decider;
mod declarations;
mod dumps;
mod events;
mod expiry;
mod failure;
mod first_pops;
mod geo_searches;
mod geography;
mod glob;
mod hash_deadlines;
mod hashes;
mod heads;
mod hyperloglog;
mod key_places;
mod keys;
pub mod limits;
mod lists;
mod messages;
mod numbers;
mod object;
mod pending_entries;
mod program;
mod quorum_view;
mod random_elements;
mod rdb;
mod records;
mod scan;
mod scores;
mod scripts;
mod sets;
mod settings;
mod sort;
mod sorted_set_algebra;
mod sorted_set_ranges;
mod sorted_sets;
mod state;
mod stream_groups;
mod stream_information;
mod stream_reads;
mod streams;
mod strings;
mod surroundings;
mod throttle;
mod value;
mod watched_keys;
mod xgroup;

pub use answer::Answer;
pub use available::{AvailableProgram, check_available, needs_one_order, read_available};
pub use available_events::messages_of;
pub use command_table::{Access, Command, Merging, TRACK, all, find};
pub use decider::{
    BROKEN, Clocks, Keyspace, decider, decider_with_clocks, found, keyspaces, read, stamps,
};
pub use declarations::{Declared, declared_by};
pub use events::Notices;
pub use expiry::expired_keys;
pub use glob::{fits, fits_within};
pub use key_places::{KeyPlaces, keys_in};
pub use messages::{Kind as MessageKind, Message, messages_from, next_message};
pub use numbers::float_text;
pub use program::{Call, Ending, Program, Watched};
pub use quorum_view::{ViewProgram, Viewed, check_view};
pub use scripts::Clock;
pub use settings::notices_now;
pub use surroundings::Surroundings;

/// The version of Redis whose commands these are. Clients choose their features by it.
pub const REDIS_VERSION: &str = "7.4.0";
