//! The optional arguments of `quorate.send`: `headers`, `partition` and `partitioner`.

use bytes::Bytes;
use outbox::{Partitioner, Partitioning, RecordHeader, RecordOptions};
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;

/// Reads these arguments, in this order. Null stands for the default.
pub(crate) fn record_options(arguments: &[Datum]) -> Result<RecordOptions, Error> {
    let headers = match arguments.first() {
        Some(Datum::Json(document)) => headers(document.tree()?)?,
        _ => Vec::new(),
    };
    let partitioning = match (arguments.get(1), arguments.get(2)) {
        (Some(Datum::Int(_)), Some(Datum::Text(_))) => {
            return Err(invalid("quorate.send() takes a partition or a partitioner, not both"));
        }
        (Some(Datum::Int(index)), _) => {
            let out_of_range = |_| invalid(format!("partition {index} is out of range"));
            Partitioning::Fixed(u32::try_from(*index).map_err(out_of_range)?)
        }
        (_, Some(Datum::Text(name))) => Partitioning::By(partitioner(name)?),
        _ => Partitioning::default(),
    };
    Ok(RecordOptions { headers, partitioning })
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(state::INVALID_PARAMETER_VALUE, message.into())
}

fn partitioner(name: &str) -> Result<Partitioner, Error> {
    Partitioner::ALL.into_iter().find(|known| known.name() == name).ok_or_else(|| {
        let known = Partitioner::ALL.map(Partitioner::name).join(", ");
        invalid(format!("partitioner \"{name}\" does not exist"))
            .hint(format!("Use one of {known}."))
    })
}

/// An object, or an array of pairs, which keeps their order and can repeat a name.
fn headers(document: &Json) -> Result<Vec<RecordHeader>, Error> {
    let malformed = || {
        invalid(
            "the headers of quorate.send() must be an object or an array of [name, value] pairs",
        )
        .hint("For example: headers => '{\"type\": \"paid\"}'.")
    };
    let pair = |element: &Json| match element {
        Json::Array(pair) => match &pair[..] {
            [Json::String(name), value] => Ok(header(name, value)),
            _ => Err(malformed()),
        },
        _ => Err(malformed()),
    };
    match document {
        Json::Object(fields) => {
            Ok(fields.iter().map(|(name, value)| header(name, value)).collect())
        }
        Json::Array(elements) => elements.iter().map(pair).collect(),
        Json::Null => Ok(Vec::new()),
        _ => Err(malformed()),
    }
}

/// The value is the text that the operator `->>` gives.
fn header(name: &str, value: &Json) -> RecordHeader {
    let value = match value {
        Json::Null => None,
        Json::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    };
    RecordHeader { name: Bytes::copy_from_slice(name.as_bytes()), value: value.map(Bytes::from) }
}
