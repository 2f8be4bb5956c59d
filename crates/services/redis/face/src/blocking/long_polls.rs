//! Long polls: commands that may block, so that their duration says nothing about the node.

/// By the names under which they are counted.
pub const LONG_POLLS: &[&str] = &[
    "blmove",
    "blmpop",
    "blpop",
    "brpop",
    "brpoplpush",
    "bzmpop",
    "bzpopmax",
    "bzpopmin",
    "wait",
    "waitaof",
    "xread",
    "xreadgroup",
];
