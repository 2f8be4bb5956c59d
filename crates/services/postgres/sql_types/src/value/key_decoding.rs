//! Key decoding: the values of a key, for the types whose keys keep all of a value.
//!
//! The others lose something: a numeric its scale, a float the sign of zero, an interval its units.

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

    /// Takes one column from the beginning of a key. `None` if the key is damaged.
    pub fn decode(self, key: &mut &[u8], descending: bool) -> Option<Datum> {
        if *key.split_off_first()? != VALUE {
            return Some(Datum::Null);
        }
        let mask = if descending { u8::MAX } else { 0 };
        Some(match self {
            Self::Bool => Datum::Bool(key.split_off_first()? ^ mask != 0),
            Self::Int => {
                let bytes: [u8; 8] = key.split_off(..8)?.try_into().ok()?;
                let bits = u64::from_be_bytes(bytes.map(|byte| byte ^ mask));
                Datum::Int((bits ^ (1 << 63)).cast_signed())
            }
            Self::Text => Datum::text(str::from_utf8(&unescaped(key, mask)?).ok()?),
            Self::Bytes => Datum::Bytes(unescaped(key, mask)?.into()),
        })
    }
}

fn unescaped(key: &mut &[u8], mask: u8) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(key.len());
    loop {
        let byte = key.split_off_first()? ^ mask;
        if byte == 0 && key.split_off_first()? ^ mask == 0 {
            return Some(bytes);
        }
        bytes.push(byte);
    }
}

#[cfg(test)]
mod tests {
    use super::super::key_encoding::encode;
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
            values.iter().for_each(|(_, value)| encode(value, descending, nulls_first, &mut key));
            let decoded = |mut rest: &[u8]| -> Option<Vec<Datum>> {
                values.iter().map(|(form, _)| form.decode(&mut rest, descending)).collect()
            };
            assert_eq!(decoded(&key), Some(values.iter().map(|(_, one)| one.clone()).collect()));
            assert!((0..key.len()).all(|end| decoded(&key[..end]).is_none()));
        }
    }
}
