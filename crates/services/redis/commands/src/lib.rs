//! Redis commands: arguments in, changed records and an answer out.
//!
//! ```text
//! face ─Program─▶ decider (at the group's leader) ─▶ command_table ─▶ strings, hashes, lists, …
//!                                                                        └─▶ state ─▶ records
//! ```
//! Commands that only read run on any member ([`read`]). All others run at the leader, which logs
//! the records that they change. So a corrected command needs no agreement between members.
//!
//! The same commands run in the [`ranges`] of a cluster of slots.
//!
//! Not here: the protocol and what belongs to one connection (`redis`), and the records in the
//! engine (`structures`).
#![forbid(unsafe_code)]

mod answer;
mod arguments;
mod available;
mod awaited;
mod budgets;
mod command;
mod command_help;
mod command_table;
mod data_types;
mod decider;
mod failure;
mod glob;
mod key_places;
mod keys;
pub mod limits;
mod notifications;
mod numbers;
mod program;
pub mod ranges;
mod records;
mod scan;
mod scripts;
mod settings;
mod state;
mod surroundings;
mod value;

pub use answer::Answer;
pub use available::declarations::{Conditions, Declared, declared_by};
pub use available::events::messages_of;
pub use available::quorum_view::{ViewProgram, Viewed, check_view};
pub use available::{AvailableProgram, check_available, needs_one_order, read_available};
pub use awaited::subjects::{Found, database_number, database_subject, message_subject};
pub use awaited::waiters::{Standing, Ticket, owners};
pub use budgets::key_uses::{counts_uses, used_keys};
pub use budgets::maintenance::{Maintenance, Upkept};
pub use budgets::recount::{Miscount, find_miscount};
pub use budgets::usage::{Layout, usage};
pub use budgets::{CLUSTER_PORT_BUDGET, PORT_BUDGET};
pub use command::{Access, Command, Docs, Merging};
pub use command_table::{all, find, named};
pub use decider::{
    BROKEN, Clocks, Keyspace, decider, decider_with_clocks, found, keyspaces, range_decider,
    range_decider_at, read, stamps,
};
pub use glob::{fits, fits_within};
pub use key_places::keys_in;
pub use keys::expiry::expired_keys;
pub use notifications::changed_keys::TRACK;
pub use notifications::events::Notices;
pub use notifications::messages::{Kind as MessageKind, Message, messages_from, next_message};
pub use numbers::float_text;
pub use program::pipeline::{END_OF_TRANSACTION, START_OF_PIPELINE, START_OF_TRANSACTION};
pub use program::{Call, Ending, Program, ProgramWriter, Watched};
pub use records::key_reader::KeyReader;
pub use records::prefetch::first_records;
pub use scripts::Clock;
pub use settings::{budget_set_by, notices_now, show_budget};
pub use surroundings::Surroundings;

/// The version of Redis whose commands these are. Clients choose their features by it.
pub const REDIS_VERSION: &str = "7.4.0";
