//! Hashes of texts, by which applications choose advisory locks. They are PostgreSQL's own.

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::partitions::hash_of_bytes;

pub(super) static FUNCTIONS: &[Function] = &[
    function("hashtext", &[TEXT], INT4, |_, a, _| {
        let hash = hash_of_bytes(a[0].as_text().as_bytes(), 0) as u32;
        Ok(Datum::Int(i64::from(hash.cast_signed())))
    }),
    function("hashtextextended", &[TEXT, INT8], INT8, |_, a, _| {
        let seed = a[1].as_int().unwrap_or(0).cast_unsigned();
        Ok(Datum::Int(hash_of_bytes(a[0].as_text().as_bytes(), seed).cast_signed()))
    }),
];
