//! Hashes of values, for hash tables in memory. They are never stored.
//!
//! Invariant: equal values have equal hashes. Numbers of all kinds compare with each other, so each
//! one is hashed as the nearest float. Numbers that differ only beyond its 53 bits therefore
//! collide, and a table has to bear that. Not here: collations, whose sort keys are values too.

use std::hash::{Hash, Hasher};

use super::Datum;
use crate::value::key_encoding::KeyFormat;

/// No number is hashed with these bits, which are those of a NaN with a payload.
const NULL: u64 = u64::MAX;

impl Hash for Datum {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Null => state.write_u64(NULL),
            Self::Bool(value) => state.write_u64(u64::from(*value)),
            Self::Int(_) | Self::Float(_) | Self::Numeric(_) => {
                state.write_u64(canonical_bits(self.as_float()));
            }
            Self::Text(_) | Self::Padded(_) => self.as_text().as_bytes().hash(state),
            Self::Folded(folded) => folded.small.as_bytes().hash(state),
            Self::Bytes(bytes) => bytes.hash(state),
            Self::Interval(interval) => interval.length().hash(state),
            Self::Json(_) => {
                let mut key = Vec::new();
                KeyFormat::Canonical.encode(self, false, false, &mut key);
                key.hash(state);
            }
            Self::Array(array) => (&array.values, &array.dimensions).hash(state),
            Self::Record(record) => record.values.hash(state),
        }
    }
}

/// Both zeros are equal, and so are all NaNs.
fn canonical_bits(value: f64) -> u64 {
    match value {
        _ if value.is_nan() => f64::NAN.to_bits(),
        0.0 => 0,
        _ => value.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::value::data_type::oid;
    use crate::value::datum::{Array, Record};
    use crate::value::folded::Folded;
    use crate::value::interval::Interval;
    use crate::value::json::Json;
    use crate::value::jsonb::Jsonb;
    use crate::value::numeric::Numeric;

    fn hash(value: &Datum) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
    }

    fn numeric(text: &str) -> Datum {
        Datum::numeric(Numeric::parse(text).unwrap().unwrap())
    }

    /// Values of one type, also within arrays and records. `classes` of them are different.
    fn check(mut values: Vec<Datum>, classes: usize) {
        let mut different = values.clone();
        different.sort();
        different.dedup();
        assert_eq!(different.len(), classes, "{different:?}");
        values.push(Datum::Null);
        let array = |one: &Datum| Datum::array(oid::UNKNOWN, vec![Datum::Null, one.clone()]);
        let record = |one: &Datum| {
            Datum::Record(Arc::new(Record { fields: [].into(), values: vec![one.clone()] }))
        };
        let nested: [Vec<Datum>; 2] =
            [values.iter().map(array).collect(), values.iter().map(record).collect()];
        for values in nested.iter().chain([&values]) {
            for (one, other) in values.iter().flat_map(|one| values.iter().map(move |it| (one, it)))
            {
                assert_eq!(hash(one) == hash(other), one == other, "{one:?} {other:?}");
            }
        }
    }

    #[test]
    fn numbers_of_all_kinds_have_equal_hashes_if_they_are_equal() {
        let zeros = "0".repeat(90);
        let texts = format!(
            "0 -0.0 0.{zeros} 1 1.00 1.{zeros} 0.1 0.1{zeros} -1 1e30 NaN Infinity -Infinity"
        );
        let floats = [0.0, -0.0, 1.0, 0.1, 1e30, f64::NAN, -f64::NAN, f64::INFINITY];
        let numerics = texts.split(' ').map(numeric);
        check(
            numerics.chain(floats.map(Datum::Float)).chain([0, 1, -1].map(Datum::Int)).collect(),
            8,
        );
    }

    #[test]
    fn other_values_have_equal_hashes_if_they_are_equal() {
        check(["", "a", "A", "ä", "Ä", "a "].map(|it| Datum::Folded(Folded::new(it))).into(), 4);
        check(["", "a", "A", "a "].map(Datum::text).into(), 4);
        check([&[][..], &[0], &[0, 0]].map(|bytes| Datum::Bytes(bytes.into())).into(), 3);
        check([false, true].map(Datum::Bool).into(), 2);
        let interval = |(months, days, micros)| Datum::Interval(Interval { months, days, micros });
        let day = 86_400_000_000;
        check(
            [(1, 0, 0), (0, 30, 0), (0, 29, day), (0, 1, -day), (0, 0, 0)].map(interval).into(),
            2,
        );
        let array = |dimensions: &[(i32, i32)]| {
            let (dimensions, values) = (dimensions.into(), vec![Datum::Int(1), Datum::Int(2)]);
            Datum::Array(Arc::new(Array { element: oid::INT4, dimensions, values }))
        };
        check(vec![array(&[(2, 1)]), array(&[(2, 0)]), array(&[(1, 1), (2, 1)])], 3);
    }

    #[test]
    fn documents_have_equal_hashes_in_both_forms() {
        let texts =
            r#"0 -0.0 1 1.0 10 1e1 "1" "\u0031" [1.50] [1.5] {"a":1,"b":2.0} {"b":2,"a":1}"#;
        let forms = texts.split(' ').flat_map(|text| {
            let tree = Jsonb::Tree(Arc::new(Json::parse(text).unwrap()));
            [Jsonb::stored(&tree.text()), tree]
        });
        check(forms.map(Datum::Json).collect(), 6);
    }

    proptest! {
        #[test]
        fn a_numeric_has_the_hash_of_the_float_with_its_text(
            digits in any::<i64>(), shift in 0..60_u32, scale in 0..30_u32,
        ) {
            let number = Numeric::from_parts((digits >> shift).into(), scale).unwrap();
            let float = Datum::Float(number.to_string().parse().unwrap());
            prop_assert_eq!(hash(&Datum::numeric(number)), hash(&float));
            prop_assert_eq!(hash(&Datum::Int(digits)), hash(&numeric(&format!("{digits}.00"))));
        }
    }
}
