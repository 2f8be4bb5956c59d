//! Items of a path, and how two of them compare.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::Operator;
use crate::error::{Error, state};
use crate::value::data_type::oid;
use crate::value::date_time::{MICROS_PER_DAY, write_date, write_timestamp};
use crate::value::json::Json;
use crate::value::time_zone::Zone;
use crate::value::zoned_time::ZonedTime;

/// What a step finds: a part of the document, or a value that was made.
#[derive(Clone, Debug)]
pub(super) enum Item<'a> {
    Json(Cow<'a, Json>),
    Moment(Moment),
}

/// What `datetime()` makes of a text. Seconds east of Greenwich come with a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    Date(i64),
    Time(i64),
    ZonedTime(ZonedTime),
    Timestamp(i64),
    /// In UTC.
    ZonedTimestamp(i64, i64),
}

impl<'a> Item<'a> {
    pub(super) fn owned(json: Json) -> Self {
        Self::Json(Cow::Owned(json))
    }

    pub(super) fn json(&self) -> Option<&Json> {
        if let Self::Json(json) = self { Some(json) } else { None }
    }

    pub(super) fn elements(&self) -> Option<&[Json]> {
        if let Some(Json::Array(values)) = self.json() { Some(values) } else { None }
    }

    /// A part of it, which is borrowed from the document if the whole is.
    pub(super) fn part(&self, find: impl FnOnce(&Json) -> Option<&Json>) -> Option<Self> {
        match self {
            Self::Json(Cow::Borrowed(json)) => {
                find(json).map(|found| Self::Json(Cow::Borrowed(found)))
            }
            Self::Json(Cow::Owned(json)) => find(json).cloned().map(Self::owned),
            Self::Moment(_) => None,
        }
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Json(json) => json.type_name(),
            Self::Moment(Moment::Date(_)) => "date",
            Self::Moment(Moment::Time(_)) => "time without time zone",
            Self::Moment(Moment::ZonedTime(_)) => "time with time zone",
            Self::Moment(Moment::Timestamp(_)) => "timestamp without time zone",
            Self::Moment(Moment::ZonedTimestamp(..)) => "timestamp with time zone",
        }
    }

    pub(super) fn into_json(self) -> Json {
        match self {
            Self::Json(json) => json.into_owned(),
            Self::Moment(moment) => Json::String(moment.shown()),
        }
    }
}

impl Moment {
    /// The SQL type, if JSON writes this kind of value otherwise than SQL does.
    pub(super) fn rewritten_type(self) -> Option<u32> {
        match self {
            Self::Time(_) => None,
            Self::Date(_) => Some(oid::DATE),
            Self::ZonedTime(_) => Some(oid::TIMETZ),
            Self::Timestamp(_) => Some(oid::TIMESTAMP),
            Self::ZonedTimestamp(..) => Some(oid::TIMESTAMPTZ),
        }
    }

    fn shown(self) -> String {
        let mut out = Vec::new();
        match self {
            Self::Date(days) => write_date(days, &mut out),
            Self::Time(micros) => crate::value::date_time::write_time(micros, &mut out),
            Self::ZonedTime(time) => time.write(&mut out),
            Self::Timestamp(micros) => write_timestamp(micros, None, &mut out),
            Self::ZonedTimestamp(micros, offset) => write_timestamp(micros, Some(offset), &mut out),
        }
        let text = String::from_utf8_lossy(&out).into_owned();
        // Zones show their minutes here, and a `T` comes before the time.
        let text = text.replacen(' ', "T", 1);
        let zone = text
            .rfind(['+', '-'])
            .filter(|_| matches!(self, Self::ZonedTime(_) | Self::ZonedTimestamp(..)));
        match zone {
            Some(at) if text.len() == at + 3 => text + ":00",
            _ => text,
        }
    }

    /// `zone` is the session's, if it may be used.
    fn compare(self, other: Self, zone: Option<&Zone>) -> Result<Option<Ordering>, Error> {
        let needs_zone = |from: &str, to: &str| {
            let message =
                format!("cannot convert value from {from} to {to} without time zone usage");
            Error::new(state::FEATURE_NOT_SUPPORTED, message)
                .hint("Use *_tz() function for time zone support.")
        };
        let at_midnight = |days: i64| days * MICROS_PER_DAY;
        let to_utc = |local: i64, from: &str| {
            let zone = zone.ok_or_else(|| needs_zone(from, "timestamptz"))?;
            Ok::<_, Error>(zone.to_utc(local))
        };
        Ok(match (self, other) {
            (Self::Date(one), Self::Date(other))
            | (Self::Time(one), Self::Time(other))
            | (Self::Timestamp(one), Self::Timestamp(other)) => Some(one.cmp(&other)),
            (Self::Date(one), Self::Timestamp(other)) => Some(at_midnight(one).cmp(&other)),
            (Self::Date(one), Self::ZonedTimestamp(other, _)) => {
                Some(to_utc(at_midnight(one), "date")?.cmp(&other))
            }
            (Self::Timestamp(one), Self::ZonedTimestamp(other, _)) => {
                Some(to_utc(one, "timestamp")?.cmp(&other))
            }
            (Self::ZonedTimestamp(one, _), Self::ZonedTimestamp(other, _)) => Some(one.cmp(&other)),
            (Self::ZonedTime(one), Self::ZonedTime(other)) => {
                Some(one.packed().cmp(&other.packed()))
            }
            (Self::Time(micros), Self::ZonedTime(other)) => {
                let zone = zone.ok_or_else(|| needs_zone("time", "timetz"))?;
                let own = ZonedTime { micros, offset: zone.offset_at(0) };
                Some(own.packed().cmp(&other.packed()))
            }
            (Self::Timestamp(_) | Self::ZonedTimestamp(..), Self::Date(_))
            | (Self::ZonedTimestamp(..), Self::Timestamp(_))
            | (Self::ZonedTime(_), Self::Time(_)) => {
                other.compare(self, zone)?.map(Ordering::reverse)
            }
            _ => None,
        })
    }
}

/// Whether a comparison holds; `None` if the items cannot be compared.
pub(super) fn holds(
    operator: Operator,
    left: &Item<'_>,
    right: &Item<'_>,
    zone: Option<&Zone>,
) -> Result<Option<bool>, Error> {
    let ordering = match (left, right) {
        (Item::Moment(left), Item::Moment(right)) => left.compare(*right, zone)?,
        (Item::Json(left), Item::Json(right)) => match (&**left, &**right) {
            (Json::Null, Json::Null) => Some(Ordering::Equal),
            (Json::Null, _) | (_, Json::Null) => {
                return Ok(Some(operator == Operator::NotEqual));
            }
            (Json::Bool(left), Json::Bool(right)) => Some(left.cmp(right)),
            (Json::Number(left), Json::Number(right)) => Some(left.cmp(right)),
            (Json::String(left), Json::String(right)) => Some(left.cmp(right)),
            _ => None,
        },
        (Item::Json(json), _) | (_, Item::Json(json)) if **json == Json::Null => {
            return Ok(Some(operator == Operator::NotEqual));
        }
        _ => None,
    };
    Ok(ordering.map(|ordering| match operator {
        Operator::Equal => ordering.is_eq(),
        Operator::NotEqual => ordering.is_ne(),
        Operator::Less => ordering.is_lt(),
        Operator::LessOrEqual => ordering.is_le(),
        Operator::Greater => ordering.is_gt(),
        _ => ordering.is_ge(),
    }))
}
