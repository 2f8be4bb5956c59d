//! Checkers: histories in, verdicts out.
//!
//! The checkers know what the system promises, not how it works inside. The simulator feeds these
//! from virtual time, the harness from real processes, and both get the same verdicts.
//!
//! | Promise | File | How it is fed |
//! |---|---|---|
//! | An operation takes effect at one moment, call to reply | [`linearizability`] | [`history`] |
//! | One order of all operations keeps each client's | [`sequential_consistency`] | [`history`] |
//! | Revisions are unique, follow time, explain reads | [`revision_order`] | [`history`] |
//! | A watcher sees every change once, in order | [`watch`] | recorded streams |
//! | Replicas agree, one leader per term, nothing committed is lost | [`agreement`] | online |
//! | What a replica acknowledged survives its crash, and so does its vote | [`acknowledgements`] | online |
//! | A member that gives a vote waits before it campaigns | [`campaign_delay`] | online |
//! | What was acknowledged is there in the end | [`durability`] | [`history`] and final reads |
//! | A numbered request is applied at most once | [`exactly_once`] | online |
//! | A lease lives as long as promised, not much longer, and ends whole | [`lease`] | online |
//! | Consecutive memberships share quorums, and stay as acknowledged | [`membership`] | online |
//! | A shard has one owner, and moves whole | [`ownership`] | online |
//! | A fenced lock loses no update | [`fencing`] | online |
//! | What is counted is counted once | [`tally`] | online |
//! | Partitions of topics lose, double and reorder nothing; transactions count whole | [`record_log`] | online and final logs |
//! | A changefeed has each change of a row once, in order | [`change_chain`] | final logs |
//! | Counters count, transfers keep the sum | [`balance`] | online |
//! | Transactions take effect one after the other, in the order of time | [`serializability`] | final histories |
//! | Replicas end equal, with every acknowledged update | [`convergence`] | final histories |
//! | No read misses a write that it depends on; session guarantees | [`causality`] | online |
//! | Users can do what their roles allow, and nothing else | [`permissions`] | online |
//! | A healed cluster works again within a bound | [`liveness`] | online |
//!
//! The invariant of every checker: it may say "undecided", it never says "fine" without having
//! checked, and it raises no alarm about a history that a correct system could have produced.
//! Each is tested on known-bad histories.
#![warn(missing_docs)]

pub mod acknowledgements;
pub mod agreement;
pub mod balance;
pub mod campaign_delay;
pub mod causality;
pub mod change_chain;
pub mod convergence;
mod dependency_cycle;
pub mod durability;
pub mod exactly_once;
mod failing_window;
pub mod fencing;
mod forward_zones;
pub mod history;
mod history_lines;
pub mod lease;
pub mod linearizability;
mod list_order;
pub mod liveness;
pub mod membership;
pub mod ownership;
pub mod permissions;
pub mod record_log;
pub mod revision_order;
pub mod sequential_consistency;
pub mod serializability;
pub mod tally;
pub mod watch;
mod wing_gong;
