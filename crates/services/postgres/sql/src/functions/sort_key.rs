//! Sort keys in expressions: the binder wraps each value that is ordered by a language in one.
//!
//! So sorts, comparisons and indexes see only bytes. No query can call these functions.

use std::sync::{Arc, LazyLock};

use sql_types::collation::{NONDETERMINISTIC, sort_key};
use sql_types::error::state;
use sql_types::functions::fields;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Array, Datum, Record};

use super::{Function, function};
use crate::bind::Fields;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{Call, Expr, Signature};

/// What making a key may take for each byte of its text. One character can expand to 18.
const MEMORY_PER_BYTE: usize = 64;
/// A unit of work stands for so many bytes of a text.
const BYTES_PER_UNIT: usize = 16;

static KEY: Function = function("sort_key", &[oid::ANY, oid::ANY], oid::ANY, |context, a, _| {
    key_of(&a[0], &a[1], context)
});

/// For nondeterministic collations. The planner takes it for any function: equal keys of this kind
/// do not prove equal values.
static CLASS_KEY: Function =
    function("class_key", &[oid::ANY, oid::ANY], oid::ANY, |context, a, _| {
        key_of(&a[0], &a[1], context)
    });

static KEYED: Function = function("keyed", &[oid::ANY, oid::ANY], oid::RECORD, |context, a, _| {
    static FIELDS: LazyLock<Fields> =
        LazyLock::new(|| fields(&[("key", oid::ANY), ("value", oid::ANY)]));
    let values = vec![key_of(&a[0], &a[1], context)?, a[0].clone()];
    Ok(Datum::Record(Arc::new(Record { fields: FIELDS.clone(), values })))
});

/// How values are ordered: NULL for their own order, a locale for texts, or an array with the
/// order of each field for records. An array has the order of its elements.
#[derive(Clone, Debug, Default)]
pub(crate) struct TextOrder(Datum);

impl TextOrder {
    pub(crate) fn of_locale(locale: Option<&str>) -> Self {
        Self(locale.map_or(Datum::Null, Datum::text))
    }

    pub(crate) fn of_fields(fields: Vec<Self>) -> Self {
        match fields.iter().all(Self::is_plain) {
            true => Self::default(),
            false => Self(Datum::array(oid::ANY, fields.into_iter().map(|one| one.0).collect())),
        }
    }

    /// Whether values need no sort keys.
    pub(crate) fn is_plain(&self) -> bool {
        self.0.is_null()
    }

    /// For an equality, and a feature that would compare bytes instead.
    pub(crate) fn require_plain(&self, what: &str) -> Result<()> {
        if self.is_plain() {
            return Ok(());
        }
        let message = format!("nondeterministic collations are not supported for {what}");
        refuse(state::FEATURE_NOT_SUPPORTED, message)
    }

    /// What is compared in the place of a value.
    pub(crate) fn key(&self, value: Expr) -> Expr {
        self.call(if self.is_nondeterministic() { &CLASS_KEY } else { &KEY }, value)
    }

    /// Whether different texts can have one key.
    pub(crate) fn is_nondeterministic(&self) -> bool {
        match &self.0 {
            Datum::Array(fields) => {
                fields.values.iter().any(|it| Self(it.clone()).is_nondeterministic())
            }
            locale => locale.as_text().starts_with(NONDETERMINISTIC),
        }
    }

    /// As [`Self::key`], with the value attached: `min` and its like must return that.
    pub(crate) fn keyed(&self, value: Expr) -> Expr {
        self.call(&KEYED, value)
    }

    /// Undoes [`Self::keyed`].
    pub(crate) fn unkeyed(&self, keyed: Expr) -> Expr {
        if self.is_plain() { keyed } else { Expr::Field(Box::new(keyed), 1) }
    }

    fn call(&self, function: &'static Function, value: Expr) -> Expr {
        if self.is_plain() {
            return value;
        }
        let any = DataType::plain(oid::ANY);
        let signature = Signature { arguments: vec![any; 2], result: any, spreads: false };
        let arguments = vec![value, Expr::Constant(self.0.clone())];
        Expr::Call(Box::new(Call { function, arguments, signature }))
    }
}

impl Expr {
    /// The value and the order from which [`TextOrder::key`] makes this expression.
    pub(crate) fn split_any_key(&self) -> (&Self, TextOrder) {
        if self.is_sort_key() { self.split_key() } else { self.split(&CLASS_KEY) }
    }

    /// The same if only equal values have equal keys.
    pub(crate) fn split_key(&self) -> (&Self, TextOrder) {
        self.split(&KEY)
    }

    /// The same for [`TextOrder::keyed`].
    pub(crate) fn split_keyed(&self) -> (&Self, TextOrder) {
        self.split(&KEYED)
    }

    pub(crate) fn is_sort_key(&self) -> bool {
        !self.split_key().1.is_plain()
    }

    /// Whether its value may change with the version of the collations.
    pub(crate) fn has_sort_key(&self) -> bool {
        self.contains(|part, _| {
            !part.split_any_key().1.is_plain() || !part.split_keyed().1.is_plain()
        })
    }

    fn split(&self, function: &Function) -> (&Self, TextOrder) {
        if let Self::Call(call) = self
            && std::ptr::eq(call.function, function)
            && let [value, Self::Constant(order)] = &call.arguments[..]
        {
            return (value, TextOrder(order.clone()));
        }
        (self, TextOrder::default())
    }
}

fn key_of(value: &Datum, order: &Datum, context: &mut Context) -> Result<Datum> {
    let text = match (value, order) {
        (Datum::Text(text), Datum::Text(_)) => text,
        (Datum::Padded(padded), Datum::Text(_)) => &padded.text,
        (Datum::Folded(folded), Datum::Text(_)) => &folded.small,
        (Datum::Array(array), _) => {
            let values = array.values.iter().map(|value| key_of(value, order, context));
            let (values, dimensions) = (values.collect::<Result<_>>()?, array.dimensions.clone());
            return Ok(Datum::Array(Arc::new(Array { element: oid::BYTEA, dimensions, values })));
        }
        (Datum::Record(record), Datum::Array(orders)) => {
            let mut keys = Record::clone(record);
            for (value, order) in keys.values.iter_mut().zip(&orders.values) {
                *value = key_of(value, order, context)?;
            }
            return Ok(Datum::Record(Arc::new(keys)));
        }
        _ => return Ok(value.clone()),
    };
    context.charge(1 + text.len() / BYTES_PER_UNIT)?;
    context.work.reserve_for(std::slice::from_ref(value), MEMORY_PER_BYTE)?;
    Ok(Datum::Bytes(sort_key(text, order.as_text())?.into()))
}
