//! What `int4in`, `int4out`, `int4send` and their like do for any type. No call finds them by name.

use sql_types::limits::TEXT_BYTES;
use sql_types::value::binary_form;
use sql_types::value::cast::names_object;
use sql_types::value::data_type::oid::{ANY, BYTEA, CSTRING};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::{input, to_text_within};

use super::{Function, function};

pub(crate) struct TypeForms {
    pub(crate) input: Function,
    pub(crate) output: Function,
    pub(crate) send: Function,
}

const INPUT: Function = function("type input", &[CSTRING], ANY, |c, a, s| {
    if names_object(s.result.oid) {
        c.catalog()?;
    }
    Ok(input(a[0].as_text(), s.result, &c.forms())?)
});

const OUTPUT: Function = function("type output", &[ANY], CSTRING, |c, a, s| {
    if names_object(s.arguments[0].oid) {
        c.catalog()?;
    }
    Ok(Datum::text(to_text_within(&a[0], s.arguments[0], &c.forms(), TEXT_BYTES)?))
});

const SEND: Function = function("type send", &[ANY], BYTEA, |c, a, s| {
    let mut bytes = Vec::new();
    binary_form::write(&a[0], s.arguments[0], &c.forms(), &mut bytes);
    Ok(Datum::Bytes(bytes.into()))
});

pub(crate) static IMMUTABLE: TypeForms = TypeForms { input: INPUT, output: OUTPUT, send: SEND };

/// For the types whose forms depend on settings or on the catalog.
pub(crate) static STABLE: TypeForms =
    TypeForms { input: INPUT.stable(), output: OUTPUT.stable(), send: SEND.stable() };
