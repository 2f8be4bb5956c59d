//! `lquery`: a pattern for a whole path, such as `Top.*{1,2}.!sport|art@`.
//!
//! Matching keeps the set of positions that the items so far can end at. It never backtracks, and
//! takes one step for each pair of an item and a label.

use std::fmt;

use super::{LabelPattern, Scanner, check_count};
use crate::error::{Error, state};
use crate::limits::LTREE_LABELS;
use crate::work::{Result, Work};

pub(super) struct PathQuery<'a>(Vec<Item<'a>>);

struct Item<'a> {
    /// None for `*`.
    alternatives: Vec<LabelPattern<'a>>,
    is_negated: bool,
    /// The least and the greatest number of labels, if they are written.
    repetitions: Option<(usize, usize)>,
}

impl<'a> PathQuery<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, Error> {
        check_count("lquery items", text.split('.').count())?;
        let mut scanner = Scanner::new("lquery", text);
        let mut items = vec![Item::parse(&mut scanner)?];
        while scanner.take('.') {
            items.push(Item::parse(&mut scanner)?);
        }
        scanner.end()?;
        Ok(Self(items))
    }

    pub(super) fn matches(&self, labels: &[&str], work: &mut Work) -> Result<bool> {
        let mut ends = vec![0];
        for item in &self.0 {
            let plain = if item.alternatives.is_empty() { (0, LTREE_LABELS) } else { (1, 1) };
            let (least, most) = item.repetitions.unwrap_or(plain);
            work.charge(1 + labels.len() / 16)?;
            // The item accepts all labels from the current start up to `accepted`.
            let mut accepted = 0;
            for start in std::mem::take(&mut ends) {
                accepted = start.max(accepted);
                while accepted < labels.len().min(start + most) {
                    work.charge(item.alternatives.len())?;
                    if !item.accepts(labels[accepted]) {
                        break;
                    }
                    accepted += 1;
                }
                let first = ends.last().map_or(0, |last| last + 1).max(start + least);
                ends.extend(first..=accepted);
            }
        }
        Ok(ends.last() == Some(&labels.len()))
    }
}

impl<'a> Item<'a> {
    fn parse(scanner: &mut Scanner<'a>) -> Result<Self, Error> {
        let (mut alternatives, is_negated) = (Vec::new(), scanner.take('!'));
        if is_negated || !scanner.take('*') {
            while alternatives.is_empty() || scanner.take('|') {
                alternatives.push(scanner.pattern()?);
            }
        }
        let repetitions = if scanner.take('{') { Some(repetitions(scanner)?) } else { None };
        Ok(Self { alternatives, is_negated, repetitions })
    }

    fn accepts(&self, label: &str) -> bool {
        self.alternatives.is_empty()
            || self.alternatives.iter().any(|pattern| pattern.matches(label)) != self.is_negated
    }
}

/// Reads the rest of `{n}`, `{n,}`, `{,m}` or `{n,m}`.
fn repetitions(scanner: &mut Scanner<'_>) -> Result<(usize, usize), Error> {
    let least = limit(scanner, "Low")?;
    let most = match scanner.take(',') {
        true => limit(scanner, "High")?.unwrap_or(LTREE_LABELS),
        false => least.ok_or_else(|| scanner.unexpected())?,
    };
    let least = least.unwrap_or(0);
    if least > most {
        let at = scanner.position() - most.to_string().len();
        return Err(Error::new(state::SYNTAX_ERROR, "lquery syntax error").detail(format!(
            "Low limit ({least}) is greater than high limit ({most}), at character {at}."
        )));
    }
    if scanner.take('}') { Ok((least, most)) } else { Err(scanner.unexpected()) }
}

fn limit(scanner: &mut Scanner<'_>, which: &str) -> Result<Option<usize>, Error> {
    let digits = scanner.take_while(|digit| digit.is_ascii_digit());
    let number = digits.parse().ok().filter(|number| *number <= LTREE_LABELS);
    if number.is_some() || digits.is_empty() {
        return Ok(number);
    }
    let at = scanner.position() - digits.len();
    Err(Error::new(state::PROGRAM_LIMIT, "lquery syntax error").detail(format!(
        "{which} limit ({digits}) exceeds the maximum allowed ({LTREE_LABELS}), at character {at}."
    )))
}

impl fmt::Display for PathQuery<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0.iter().map(Item::to_string).collect::<Vec<_>>().join("."))
    }
}

impl fmt::Display for Item<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let patterns: Vec<String> = self.alternatives.iter().map(ToString::to_string).collect();
        out.write_str(if self.is_negated { "!" } else { "" })?;
        out.write_str(if patterns.is_empty() { "*" } else { "" })?;
        out.write_str(&patterns.join("|"))?;
        match self.repetitions {
            None => Ok(()),
            Some((0, LTREE_LABELS)) => out.write_str(if patterns.is_empty() { "" } else { "{,}" }),
            Some((least, most)) if least == most => write!(out, "{{{least}}}"),
            Some((0, most)) => write!(out, "{{,{most}}}"),
            Some((least, LTREE_LABELS)) => write!(out, "{{{least},}}"),
            Some((least, most)) => write!(out, "{{{least},{most}}}"),
        }
    }
}
