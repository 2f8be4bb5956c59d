//! `pg_snapshot` and `txid_snapshot`: which transactions had ended at some moment.
//!
//! A value is kept as its text, `xmin:xmax:xip,…`.

use bytes::Buf;

use crate::value::datum::Datum;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionSnapshot {
    /// All transactions with smaller ids had ended.
    pub xmin: i64,
    /// None from this id on had ended.
    pub xmax: i64,
    /// The ids between those two that were in progress, ascending and distinct.
    pub in_progress: Vec<i64>,
}

impl TransactionSnapshot {
    /// The snapshot in a value of either type.
    pub fn of(value: &Datum) -> Self {
        Self::parse(value.as_text()).unwrap_or_default()
    }

    pub fn to_value(&self) -> Datum {
        let in_progress = Vec::from_iter(self.in_progress.iter().map(i64::to_string));
        Datum::text(format!("{}:{}:{}", self.xmin, self.xmax, in_progress.join(",")))
    }

    /// Whether the transaction with this id had ended.
    pub fn has_ended(&self, id: i64) -> bool {
        id < self.xmax && self.in_progress.binary_search(&id).is_err()
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |digits: &str| digits.trim_start().parse::<i64>().ok();
        let (xmin, rest) = text.split_once(':')?;
        let (xmax, list) = rest.split_once(':')?;
        let in_progress = list.split_terminator(',').map(number).collect::<Option<_>>()?;
        Self::checked(number(xmin)?, number(xmax)?, in_progress)
    }

    pub(super) fn read_binary(mut bytes: &[u8]) -> Option<Self> {
        let count = bytes.try_get_u32().ok()?;
        let mut number = || bytes.try_get_i64().ok();
        let (xmin, xmax) = (number()?, number()?);
        let in_progress = (0..count).map(|_| number()).collect::<Option<_>>()?;
        Self::checked(xmin, xmax, in_progress).filter(|_| bytes.is_empty())
    }

    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.in_progress.len() as u32).to_be_bytes());
        let numbers = [&self.xmin, &self.xmax].into_iter().chain(&self.in_progress);
        out.extend(numbers.flat_map(|number| number.to_be_bytes()));
    }

    fn checked(xmin: i64, xmax: i64, mut in_progress: Vec<i64>) -> Option<Self> {
        in_progress.dedup();
        let is_valid = (1..=xmax).contains(&xmin)
            && in_progress.is_sorted()
            && in_progress.iter().all(|id| (xmin..xmax).contains(id));
        is_valid.then_some(Self { xmin, xmax, in_progress })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_form_holds_a_count_and_the_ids() {
        let (snapshot, mut bytes) = (TransactionSnapshot::parse("3:9:4,8").unwrap(), Vec::new());
        snapshot.write_binary(&mut bytes);
        assert_eq!((bytes.len(), bytes[3], bytes[11], bytes[35]), (36, 2, 3, 8));
        assert_eq!(TransactionSnapshot::read_binary(&bytes), Some(snapshot));
        assert_eq!(TransactionSnapshot::read_binary(&bytes[..35]), None);
        bytes[35] = 9;
        assert_eq!(TransactionSnapshot::read_binary(&bytes), None);
    }
}
