//! Clauses: what a search in an inverted index asks for, in conjunctive normal form.

use super::Element;

/// Clauses that alternatives multiply to. With more, each alternative keeps only some of its own.
const MULTIPLIED_CLAUSES: usize = 16;
/// Ranges in one clause; more are no help.
const CLAUSE_RANGES: usize = 200;

/// Elements from the first to the last one. Most ranges have one.
pub(crate) type Range = (Element, Element);

/// What is known of the rows that meet a condition. The default tells nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clauses {
    /// Each of the rows has an element of each clause. So there is none if a clause is empty.
    pub(crate) all: Vec<Vec<Range>>,
    /// Each row with such elements meets the condition.
    pub(crate) is_exact: bool,
}

impl Clauses {
    pub(super) fn any_of(elements: Vec<u64>) -> Self {
        Self { all: vec![ranges(elements).collect()], is_exact: false }
    }

    pub(super) fn all_of(elements: Vec<u64>) -> Self {
        Self { all: ranges(elements).map(|range| vec![range]).collect(), is_exact: false }
    }

    pub(super) fn and(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut both = Self { all: Vec::new(), is_exact: true };
        for part in parts {
            both.all.extend(part.all);
            both.is_exact &= part.is_exact;
        }
        both
    }

    /// `(a & b) | c` is `(a | c) & (b | c)`.
    pub(super) fn or(alternatives: impl IntoIterator<Item = Self>) -> Self {
        let mut alternatives: Vec<Self> = alternatives.into_iter().collect();
        if alternatives.len() == 1 {
            return alternatives.remove(0);
        }
        if alternatives.iter().any(|one| one.all.is_empty()) {
            return Self::default();
        }
        let product = |most: usize| {
            let lengths = alternatives.iter().map(|one| one.all.len().min(most));
            lengths.fold(1, usize::saturating_mul)
        };
        let mut kept = (2..=MULTIPLIED_CLAUSES).rev();
        let kept = kept.find(|most| product(*most) <= MULTIPLIED_CLAUSES).unwrap_or(1);
        let mut either = Self { all: vec![Vec::new()], is_exact: true };
        for Self { mut all, is_exact } in alternatives {
            either.is_exact &= is_exact && all.len() <= kept;
            // Short clauses have fewer rows.
            all.sort_by_key(Vec::len);
            all.truncate(kept);
            let joined = |known: &Vec<Range>| {
                Vec::from_iter(all.iter().map(|own| [&known[..], own].concat()))
            };
            either.all = either.all.iter().flat_map(joined).collect();
            if either.all.iter().any(|clause| clause.len() > CLAUSE_RANGES) {
                return Self::default();
            }
        }
        for clause in &mut either.all {
            clause.sort_unstable();
            clause.dedup();
        }
        either
    }

    /// The same clauses for a condition that asks for more.
    pub(super) fn inexact(self) -> Self {
        Self { is_exact: false, ..self }
    }
}

/// One for each different hash.
pub(super) fn ranges(hashes: Vec<u64>) -> impl Iterator<Item = Range> {
    super::of_hashes(hashes).into_iter().map(|element| (element.clone(), element))
}
