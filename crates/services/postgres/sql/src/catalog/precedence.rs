//! Precedence: the built-in functions that a call without a schema means, even if a user has
//! created a function with the same name and number of arguments. In a client's statement, one that
//! takes exactly the arguments' types still wins over a built-in one that needs a cast.
//!
//! Invariant: the list never grows. A further entry would change what stored calls mean, so the
//! function of a user comes before every other built-in function.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// Each line has a name and its numbers of arguments. `2+` stands for two or more.
static COUNTS: LazyLock<BTreeMap<&str, Vec<RangeInclusive<usize>>>> = LazyLock::new(|| {
    let lines = include_str!("precedence.txt").lines();
    lines.map(|line| read(line).expect("each line has a name and numbers")).collect()
});

fn read(line: &str) -> Option<(&str, Vec<RangeInclusive<usize>>)> {
    let (name, counts) = line.split_once(' ')?;
    let range = |count: &str| match count.strip_suffix('+') {
        Some(least) => Some(least.parse().ok()?..=usize::MAX),
        None => count.parse().ok().map(|count| count..=count),
    };
    Some((name, counts.split(' ').map(range).collect::<Option<_>>()?))
}

/// Whether a call without a schema means a function that is part of the server.
pub(crate) fn is_own_function(name: &str, arguments: usize) -> bool {
    COUNTS.get(name).is_some_and(|counts| counts.iter().any(|count| count.contains(&arguments)))
}
