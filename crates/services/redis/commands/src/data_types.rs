//! The commands of Redis' data types, and those that several types share.

pub(crate) mod first_pops;
pub(crate) mod geo;
pub(crate) mod hashes;
pub(crate) mod lists;
pub(crate) mod random_elements;
pub(crate) mod sets;
pub(crate) mod sorted_sets;
pub(crate) mod streams;
pub(crate) mod strings;
