//! Functions for notifications.

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_notify", &[TEXT, TEXT], VOID, |c, a, _| {
        let text = |value: &Datum| match value {
            Datum::Text(text) => text.to_string(),
            _ => String::new(),
        };
        c.notify(&text(&a[0]), &text(&a[1]))?;
        Ok(Datum::text(""))
    })
    .volatile()
    .lenient(),
    function("pg_listening_channels", &[], TEXT, |c, _, _| {
        Ok(Datum::array(TEXT, c.notifications.channels().map(Datum::text).collect()))
    })
    .stable()
    .set(),
    // Notifications do not wait for slow listeners.
    function("pg_notification_queue_usage", &[], FLOAT8, |_, _, _| Ok(Datum::Float(0.0)))
        .volatile(),
];
