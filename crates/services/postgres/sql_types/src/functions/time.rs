//! Functions and operators over dates, times and intervals.

pub mod date;
pub mod time_arithmetic;
pub(super) mod time_format;
pub(super) mod time_parts;
pub(super) mod time_reader;
pub(super) mod time_template;
