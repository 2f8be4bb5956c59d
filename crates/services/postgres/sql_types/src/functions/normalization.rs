//! Unicode normalization (Unicode Standard Annex 15): `normalize` and `IS NORMALIZED`.

use std::borrow::Cow;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

use crate::error::state;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::limits::VALUE_BYTES;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::{Result, check_written};

pub const FORMS: [&str; 4] = ["NFC", "NFD", "NFKC", "NFKD"];

/// Decomposition makes a text in UTF-8 at most so many times as long.
const EXPANSION: usize = 11;

pub static FUNCTIONS: &[Function] = &[
    function("normalize", &[TEXT], TEXT, |c, a, _| normalized(c, a).map(Datum::text)),
    function("normalize", &[TEXT, TEXT], TEXT, |c, a, _| normalized(c, a).map(Datum::text)),
    function("is_normalized", &[TEXT], BOOL, is_normalized),
    function("is_normalized", &[TEXT, TEXT], BOOL, is_normalized),
];

fn is_normalized(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Ok(Datum::Bool(normalized(context, arguments)? == arguments[0].as_text()))
}

fn normalized<'a>(context: &mut CallContext<'_>, arguments: &'a [Datum]) -> Result<Cow<'a, str>> {
    let (text, form) = (arguments[0].as_text(), arguments.get(1).map_or("NFC", Datum::as_text));
    context.charge(text.len() / 64)?;
    context.work.reserve_for(arguments, EXPANSION)?;
    let result = match form.to_ascii_uppercase().as_str() {
        "NFC" => ComposingNormalizerBorrowed::new_nfc().normalize(text),
        "NFKC" => ComposingNormalizerBorrowed::new_nfkc().normalize(text),
        "NFD" => DecomposingNormalizerBorrowed::new_nfd().normalize(text),
        "NFKD" => DecomposingNormalizerBorrowed::new_nfkd().normalize(text),
        _ => {
            let message = format!("invalid normalization form: {form}");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
    };
    check_written(result.len(), VALUE_BYTES)?;
    Ok(result)
}
