//! Key decoding: the values of a key, for the types whose keys keep all of a value.
//!
//! The others lose something: a numeric its scale, a float the sign of zero, an interval its units.

use std::borrow::Cow;

use super::data_type::{category, is_integer, oid};
use super::datum::Datum;
use super::key_encoding::VALUE;

/// How the values of a type lie in a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyForm {
    Bool,
    Int,
    Text,
    Bytes,
}

impl KeyForm {
    /// `None` if a key does not tell the value.
    pub fn of(data_type: u32) -> Option<Self> {
        match data_type {
            oid::BOOL => Some(Self::Bool),
            oid::DATE | oid::TIME | oid::TIMESTAMP | oid::TIMESTAMPTZ => Some(Self::Int),
            oid::TEXT | oid::VARCHAR | oid::BPCHAR => Some(Self::Text),
            oid::UUID | oid::BYTEA => Some(Self::Bytes),
            other => (is_integer(other) || category(other) == 'E').then_some(Self::Int),
        }
    }

    /// Whether a value has this form. Those that equal it are then the same.
    pub fn has(self, value: &Datum) -> bool {
        matches!(
            (self, value),
            (Self::Bool, Datum::Bool(_))
                | (Self::Int, Datum::Int(_))
                | (Self::Text, Datum::Text(_))
                | (Self::Bytes, Datum::Bytes(_))
        )
    }

    /// Takes one column from the beginning of a key, and replaces `value` by it. `None` if the key
    /// is damaged.
    pub fn decode(self, key: &mut &[u8], descending: bool, value: &mut Datum) -> Option<()> {
        let mask = if descending { u8::MAX } else { 0 };
        *value = match self {
            _ if *key.split_off_first()? != VALUE => Datum::Null,
            Self::Bool => Datum::Bool(key.split_off_first()? ^ mask != 0),
            Self::Int => {
                let bytes: [u8; 8] = key.split_off(..8)?.try_into().ok()?;
                let bits = u64::from_be_bytes(bytes.map(|byte| byte ^ mask));
                Datum::Int((bits ^ (1 << 63)).cast_signed())
            }
            Self::Text => return value.set_text(&unescaped(key, mask)?),
            Self::Bytes => Datum::Bytes(unescaped(key, mask)?[..].into()),
        };
        Some(())
    }
}

fn unescaped<'a>(key: &mut &'a [u8], mask: u8) -> Option<Cow<'a, [u8]>> {
    if mask == 0
        && let (plain, [0, 0, rest @ ..]) = key.split_at(key.iter().position(|byte| *byte == 0)?)
    {
        *key = rest;
        return Some(Cow::Borrowed(plain));
    }
    let mut bytes = Vec::with_capacity(key.len());
    loop {
        let byte = key.split_off_first()? ^ mask;
        if byte == 0 && key.split_off_first()? ^ mask == 0 {
            return Some(Cow::Owned(bytes));
        }
        bytes.push(byte);
    }
}

#[cfg(test)]
mod tests {
    use super::super::key_encoding::KeyFormat;
    use super::*;

    #[test]
    fn a_key_gives_its_values_back() {
        let values = [
            (KeyForm::Int, Datum::Int(i64::MIN)),
            (KeyForm::Text, Datum::text("é\0\0a")),
            (KeyForm::Text, Datum::Null),
            (KeyForm::Text, Datum::text("")),
            (KeyForm::Bool, Datum::Bool(true)),
            (KeyForm::Bytes, Datum::Bytes([0, 255, 0][..].into())),
            (KeyForm::Bool, Datum::Bool(false)),
            (KeyForm::Int, Datum::Int(-7)),
        ];
        for (descending, nulls_first) in [(false, false), (false, true), (true, false)] {
            let mut key = Vec::new();
            for (_, value) in &values {
                KeyFormat::Canonical.encode(value, descending, nulls_first, &mut key);
            }
            let decoded = |mut rest: &[u8]| -> Option<Vec<Datum>> {
                let mut value = Datum::Null;
                let next = |(form, _): &(KeyForm, _)| {
                    form.decode(&mut rest, descending, &mut value).map(|()| value.clone())
                };
                values.iter().map(next).collect()
            };
            assert_eq!(decoded(&key), Some(values.iter().map(|(_, one)| one.clone()).collect()));
            assert!((0..key.len()).all(|end| decoded(&key[..end]).is_none()));
        }
    }
}
