//! Interval: months, days and microseconds, which do not convert into one another exactly.
//!
//! Not here: reading them, and most styles (`interval_text`).

use std::cmp::Ordering;

use super::date_time::{MICROS_PER_DAY, MICROS_PER_SECOND, write_fraction};

#[derive(Clone, Copy, Debug, Default)]
pub struct Interval {
    pub months: i32,
    pub days: i32,
    pub micros: i64,
}

const MICROS_PER_HOUR: i64 = 3600 * MICROS_PER_SECOND;

impl Interval {
    pub fn from_micros(micros: i64) -> Self {
        Self { months: 0, days: 0, micros }
    }

    pub fn plus(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            days: self.days.checked_add(other.days)?,
            micros: self.micros.checked_add(other.micros)?,
        })
    }

    pub fn negate(self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_neg()?,
            days: self.days.checked_neg()?,
            micros: self.micros.checked_neg()?,
        })
    }

    pub fn multiply(self, factor: f64) -> Option<Self> {
        self.scaled(|part| part * factor)
    }

    pub fn divide(self, divisor: f64) -> Option<Self> {
        self.scaled(|part| part / divisor)
    }

    /// What is left of months becomes days of 30 a month, and what is left of days becomes time.
    fn scaled(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        let whole = |value: f64| (value.abs() < 2_147_483_648.0).then_some(value as i32);
        let rounded = |value: f64| (value * 1e6).round_ties_even() / 1e6;
        const SECONDS: f64 = 86_400.0;
        let (exact_months, exact_days) = (scale(self.months.into()), scale(self.days.into()));
        let (months, mut days) = (whole(exact_months)?, whole(exact_days)?);
        let more_days = rounded((exact_months - f64::from(months)) * 30.0);
        let rest = exact_days - f64::from(days) + more_days - more_days.trunc();
        let mut seconds = rounded(rest * SECONDS);
        if seconds.abs() >= SECONDS {
            days = days.checked_add((seconds / SECONDS) as i32)?;
            seconds %= SECONDS;
        }
        days = days.checked_add(more_days as i32)?;
        let micros = (scale(self.micros as f64) + seconds * 1e6).round_ties_even();
        let fits = (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&micros);
        fits.then_some(Self { months, days, micros: micros as i64 })
    }

    /// How it compares: a month counts as 30 days.
    pub fn length(&self) -> i128 {
        let days = i128::from(self.months) * 30 + i128::from(self.days);
        days * i128::from(MICROS_PER_DAY) + i128::from(self.micros)
    }

    /// As ISO 8601 has it: `P1Y2M-3DT4H5M6.7S`.
    pub(crate) fn write_iso(&self, out: &mut Vec<u8>) {
        let mut date = String::from("P");
        for (amount, unit) in [(self.months / 12, 'Y'), (self.months % 12, 'M'), (self.days, 'D')] {
            if amount != 0 {
                date.push_str(&format!("{amount}{unit}"));
            }
        }
        out.extend_from_slice(date.as_bytes());
        if self.micros == 0 {
            out.extend_from_slice(if date == "P" { b"T0S" } else { b"" });
            return;
        }
        out.push(b'T');
        let minutes = self.micros / MICROS_PER_SECOND / 60;
        for (amount, unit) in [(minutes / 60, 'H'), (minutes % 60, 'M')] {
            if amount != 0 {
                out.extend_from_slice(format!("{amount}{unit}").as_bytes());
            }
        }
        let micros = self.micros % (60 * MICROS_PER_SECOND);
        if micros != 0 {
            let sign = if micros < 0 { "-" } else { "" };
            let whole = micros.abs() / MICROS_PER_SECOND;
            out.extend_from_slice(format!("{sign}{whole}").as_bytes());
            write_fraction(micros.abs() % MICROS_PER_SECOND, out);
            out.push(b'S');
        }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let mut parts = Vec::new();
        // After a negative part, a positive one shows its sign.
        let mut negative_before = false;
        let mut part = |amount: i32, name: &str| {
            if amount != 0 {
                let sign = if negative_before && amount > 0 { "+" } else { "" };
                let plural = if amount == 1 { "" } else { "s" };
                parts.push(format!("{sign}{amount} {name}{plural}"));
                negative_before = amount < 0;
            }
        };
        part(self.months / 12, "year");
        part(self.months % 12, "mon");
        part(self.days, "day");
        if self.micros != 0 || parts.is_empty() {
            let sign = match self.micros {
                micros if micros < 0 => "-",
                _ if negative_before => "+",
                _ => "",
            };
            let (micros, hour) = (self.micros.unsigned_abs(), MICROS_PER_HOUR.unsigned_abs());
            let (hours, rest) = (micros / hour, (micros % hour).cast_signed());
            let seconds = rest / MICROS_PER_SECOND;
            let clock = format!("{sign}{hours:02}:{:02}:{:02}", seconds / 60, seconds % 60);
            let mut clock = clock.into_bytes();
            write_fraction(rest % MICROS_PER_SECOND, &mut clock);
            parts.push(String::from_utf8_lossy(&clock).into_owned());
        }
        out.extend_from_slice(parts.join(" ").as_bytes());
    }
}

impl PartialEq for Interval {
    fn eq(&self, other: &Self) -> bool {
        self.length() == other.length()
    }
}

impl Eq for Interval {}

impl PartialOrd for Interval {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Interval {
    fn cmp(&self, other: &Self) -> Ordering {
        self.length().cmp(&other.length())
    }
}
