//! citext: a text that equals others with the same letters in any case.

use std::cmp::Ordering;
use std::sync::Arc;

/// Compares and sorts by its small letters, and is shown as it was written.
#[derive(Clone, Debug)]
pub struct Folded {
    pub text: Arc<str>,
    pub small: Arc<str>,
}

impl Folded {
    pub fn new(text: &str) -> Self {
        let text = Arc::from(text);
        let small: String = str::to_lowercase(&text);
        let small = if *text == *small { text.clone() } else { Arc::from(small) };
        Self { text, small }
    }
}

impl Ord for Folded {
    fn cmp(&self, other: &Self) -> Ordering {
        self.small.as_bytes().cmp(other.small.as_bytes())
    }
}

impl PartialOrd for Folded {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Folded {
    fn eq(&self, other: &Self) -> bool {
        self.small == other.small
    }
}

impl Eq for Folded {}
