//! The styles of `DateStyle`, in which dates and times are shown.

use super::date_text::{DAYS, DateOrder, MONTHS};
use super::date_time::{
    INFINITE_DATE, MICROS_PER_DAY, civil_from_days, write_date as write_iso_date, write_offset,
    write_time, write_timestamp as write_iso_timestamp,
};
use super::time_zone::Zone;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateStyle {
    #[default]
    Iso,
    Sql,
    Postgres,
    German,
}

/// The date with its signs, and whether it is before Christ.
fn date(days: i64, style: DateStyle, order: DateOrder) -> (String, bool) {
    let (year, month, day) = civil_from_days(days);
    let (year, before) = if year > 0 { (year, false) } else { (1 - year, true) };
    let (sign, day_first) = match style {
        DateStyle::German => ('.', true),
        DateStyle::Sql => ('/', order == DateOrder::Dmy),
        _ => ('-', order == DateOrder::Dmy),
    };
    let (first, second) = if day_first { (day, month) } else { (month, day) };
    (format!("{first:02}{sign}{second:02}{sign}{year:04}"), before)
}

pub(crate) fn write_date(days: i64, style: DateStyle, order: DateOrder, out: &mut Vec<u8>) {
    if style == DateStyle::Iso || days.abs() >= INFINITE_DATE {
        return write_iso_date(days, out);
    }
    let (text, before) = date(days, style, order);
    out.extend_from_slice(text.as_bytes());
    out.extend_from_slice(if before { b" BC" } else { b"" });
}

/// A timestamp in UTC is shown with the time of its zone.
pub(crate) fn write_timestamp(
    micros: i64,
    zone: Option<&Zone>,
    style: DateStyle,
    order: DateOrder,
    out: &mut Vec<u8>,
) {
    if style == DateStyle::Iso || matches!(micros, i64::MAX | i64::MIN) {
        return write_iso_timestamp(micros, zone.map(|zone| zone.offset_at(micros)), out);
    }
    let local = zone.map_or(micros, |zone| zone.to_local(micros));
    let (days, time) = (local.div_euclid(MICROS_PER_DAY), local.rem_euclid(MICROS_PER_DAY));
    let (mut text, before) = date(days, style, order);
    let mut clock = Vec::new();
    write_time(time, &mut clock);
    let clock = String::from_utf8_lossy(&clock).into_owned();
    if style == DateStyle::Postgres {
        let (year, month, day) = civil_from_days(days);
        let year = if before { 1 - year } else { year };
        // 2000-01-01 was a Saturday.
        let weekday = &DAYS[(days + 6).rem_euclid(7) as usize][..3];
        let month = &MONTHS[month as usize - 1][..3];
        let date = match order {
            DateOrder::Dmy => format!("{day:02} {month}"),
            _ => format!("{month} {day:02}"),
        };
        text = format!("{weekday} {date} {clock} {year:04}");
    } else {
        text.push_str(&format!(" {clock}"));
    }
    out.extend_from_slice(text.as_bytes());
    if let Some(zone) = zone {
        let name = zone.abbreviation_at(micros);
        if name.starts_with(['+', '-']) {
            if style == DateStyle::Postgres {
                out.push(b' ');
            }
            write_offset(zone.offset_at(micros), out);
        } else {
            out.extend_from_slice(format!(" {name}").as_bytes());
        }
    }
    out.extend_from_slice(if before { b" BC" } else { b"" });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_style_has_its_order() {
        let berlin = Zone::named("Europe/Berlin").unwrap();
        let shown = |zone, style, order| {
            let mut out = Vec::new();
            write_timestamp(MICROS_PER_DAY / 2, zone, style, order, &mut out);
            String::from_utf8(out).unwrap()
        };
        let (mdy, dmy) = (DateOrder::Mdy, DateOrder::Dmy);
        assert_eq!(shown(Some(&berlin), DateStyle::Postgres, mdy), "Sat Jan 01 13:00:00 2000 CET");
        assert_eq!(shown(None, DateStyle::Sql, dmy), "01/01/2000 12:00:00");
        assert_eq!(shown(None, DateStyle::German, mdy), "01.01.2000 12:00:00");
    }
}
