//! Known settings: those of PostgreSQL 15 and 17, of the extensions, and Quorate's own.
//!
//! In `known.txt`, a line `# category` precedes its settings. A setting's line has the fields of
//! [`Known`], without empty ones at the end.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_types::error::{Error, state};

const MEMORY_UNITS: [(&str, u64); 6] = [
    ("TB", 1 << 40),
    ("GB", 1 << 30),
    ("MB", 1 << 20),
    ("8kB", 8 << 10),
    ("kB", 1 << 10),
    ("B", 1),
];
const TIME_UNITS: [(&str, u64); 6] = [
    ("d", 86_400_000_000),
    ("h", 3_600_000_000),
    ("min", 60_000_000),
    ("s", 1_000_000),
    ("ms", 1_000),
    ("us", 1),
];

pub(crate) struct Known {
    pub(crate) name: &'static str,
    /// As SHOW returns it.
    pub(crate) default: &'static str,
    /// How SET checks a value: `b`ool, `i`nteger or duration, `k`ilobytes, `n`umber in its range,
    /// `e`num, `s`tring, `r`ead-only.
    pub(super) kind: &'static str,
    /// This and the next two are as in `pg_settings`.
    pub(crate) value_type: &'static str,
    pub(crate) context: &'static str,
    pub(crate) unit: &'static str,
    /// The labels of an enum or the bounds of a number, with commas between them.
    values: &'static str,
    pub(crate) category: &'static str,
}

/// By lower-case name.
pub(super) static BY_NAME: LazyLock<BTreeMap<String, Known>> = LazyLock::new(|| {
    let (mut all, mut category) = (BTreeMap::new(), "");
    for line in include_str!("known.txt").lines() {
        if let Some(heading) = line.strip_prefix("# ") {
            category = heading;
            continue;
        }
        let mut fields = line.split('|');
        let [name, default, kind, value_type, context, unit, values] =
            std::array::from_fn(|_| fields.next().unwrap_or_default());
        let known = Known { name, default, kind, value_type, context, unit, values, category };
        all.insert(name.to_ascii_lowercase(), known);
    }
    all
});

impl Known {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        BY_NAME.get(&name.to_ascii_lowercase())
    }

    /// The least and the greatest value of a number, in its unit.
    pub(crate) fn bounds(&self) -> Option<(&'static str, &'static str)> {
        self.values.split_once(',').filter(|_| matches!(self.value_type, "integer" | "real"))
    }

    pub(crate) fn labels(&self) -> Option<impl Iterator<Item = &'static str>> {
        (self.value_type == "enum").then(|| self.values.split(','))
    }

    /// A value as `pg_settings` has it: a number is in the setting's unit, and does not name it.
    pub(crate) fn in_own_unit(&self, value: &str) -> String {
        let number = self.number(value).filter(|_| !self.unit.is_empty());
        number.map_or_else(|| value.to_owned(), |number| number.to_string())
    }

    fn number(&self, value: &str) -> Option<f64> {
        let digits = value.trim().trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
        let mut number = digits.trim_end().parse::<f64>().ok().filter(|it| it.is_finite())?;
        let unit = &value.trim()[digits.len()..];
        if !unit.is_empty() {
            number *= [MEMORY_UNITS, TIME_UNITS].iter().find_map(|units| {
                let size = |name| units.iter().find(|(known, _)| *known == name);
                Some(size(unit)?.1 as f64 / size(self.unit)?.1 as f64)
            })?;
        }
        Some(if self.value_type == "integer" { number.round_ties_even() } else { number })
    }

    pub(super) fn checked_number(&self, value: &str) -> Result<String, Error> {
        let number = self.number(value).ok_or_else(|| super::invalid(self.name, value))?;
        let (least, most) = self.bounds().unwrap_or_default();
        if least.parse().is_ok_and(|least: f64| number < least)
            || most.parse().is_ok_and(|most: f64| number > most)
        {
            let range =
                format!("the valid range for parameter \"{}\" ({least} .. {most})", self.name);
            let message = format!("{number} is outside {range}");
            return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
        }
        Ok(self.with_unit(number).unwrap_or_else(|| value.trim().to_owned()))
    }

    /// A positive amount in the largest unit that divides it.
    fn with_unit(&self, number: f64) -> Option<String> {
        [MEMORY_UNITS, TIME_UNITS].iter().filter(|_| number > 0.0).find_map(|units| {
            let own = units.iter().find(|(name, _)| *name == self.unit)?.1;
            let amount = (number * own as f64).round() as u64;
            let divides = |unit: &&(&str, u64)| unit.0 != "8kB" && amount.is_multiple_of(unit.1);
            units.iter().find(divides).map(|(name, size)| format!("{}{name}", amount / size))
        })
    }

    pub(super) fn checked_label(&self, value: &str) -> Result<String, Error> {
        let label = self.values.split(',').find(|label| label.eq_ignore_ascii_case(value));
        let hint = || format!("Available values: {}.", self.values.replace(',', ", "));
        label.map(str::to_owned).ok_or_else(|| super::invalid(self.name, value).hint(hint()))
    }
}
