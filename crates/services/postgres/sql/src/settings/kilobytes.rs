//! Settings that are amounts of memory or disk, in PostgreSQL's units. A bare number is kilobytes.

use sql_types::error::{Error, state};

const UNITS: [(&str, i64); 5] =
    [("TB", 1 << 40), ("GB", 1 << 30), ("MB", 1 << 20), ("kB", 1 << 10), ("B", 1)];

/// The value as SHOW returns it: in the largest unit that divides it.
pub(super) fn checked(name: &str, value: &str) -> Result<String, Error> {
    let Some(kilobytes) = parse(value) else {
        let hint = r#"Valid units for this parameter are "B", "kB", "MB", "GB", and "TB"."#;
        return Err(super::invalid(name, value).hint(hint));
    };
    let (least, most) = (if name == "work_mem" { 64 } else { -1 }, i64::from(i32::MAX));
    if !(least..=most).contains(&kilobytes) {
        let range = format!("the valid range for parameter \"{name}\" ({least} .. {most})");
        let message = format!("{kilobytes} kB is outside {range}");
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
    }
    let bytes = kilobytes << 10;
    Ok(match UNITS.iter().find(|(_, size)| bytes > 0 && bytes % size == 0) {
        Some((unit, size)) => format!("{}{unit}", bytes / size),
        None => kilobytes.to_string(),
    })
}

/// Of a checked value. -1 stands for no limit.
pub(super) fn bytes(value: &str) -> Option<u64> {
    u64::try_from(parse(value)?).ok().map(|kilobytes| kilobytes << 10)
}

fn parse(text: &str) -> Option<i64> {
    let text = text.trim();
    let with_unit = UNITS.iter().find_map(|(unit, size)| Some((text.strip_suffix(unit)?, *size)));
    let (number, size) = with_unit.unwrap_or((text, 1 << 10));
    let number = number.trim_end().parse::<f64>().ok().filter(|number| number.is_finite())?;
    Some((number * size as f64 / 1024.0).round_ties_even() as i64)
}
