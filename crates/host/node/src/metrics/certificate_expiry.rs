//! When the certificates expire that the ports show. These are the ones in use, so a renewed file
//! that cannot be used does not count.

use crate::NodeHandle;
use crate::clients::tls::Purpose;
use crate::metrics::metric_family::MetricFamily;
use certificates::der::{Element, element, expect, tag};

/// Tags of the two forms of a time (X.680).
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

impl NodeHandle {
    pub(super) fn render_certificates(&self, text: &mut String) {
        let name = "quorate_certificate_expiry_timestamp_seconds";
        let help = "When the first certificate of the port's own chain expires.";
        let mut gauge = MetricFamily::gauge(text, name, help);
        for rotation in &self.shared.certificates {
            let port = match rotation.port().purpose {
                Purpose::Clients => "clients",
                Purpose::Members => "members",
            };
            if let Some(end) = rotation.in_use().chain.iter().filter_map(|it| not_after(it)).min() {
                gauge.sample(&[("port", port)], end as f64);
            }
        }
    }
}

/// The end of a certificate's validity, in seconds since the epoch (RFC 5280, section 4.1.2.5).
fn not_after(mut certificate: &[u8]) -> Option<i64> {
    let mut certificate = expect(&mut certificate, tag::SEQUENCE)?;
    let mut to_be_signed = expect(&mut certificate, tag::SEQUENCE)?;
    if to_be_signed.first() == Some(&tag::CONTEXT_0) {
        element(&mut to_be_signed)?;
    }
    for _serial_algorithm_issuer in 0..3 {
        element(&mut to_be_signed)?;
    }
    let mut validity = expect(&mut to_be_signed, tag::SEQUENCE)?;
    let _not_before = element(&mut validity)?;
    seconds(element(&mut validity)?)
}

/// The forms are `YYMMDDHHMMSSZ` and `YYYYMMDDHHMMSSZ`.
fn seconds(time: Element<'_>) -> Option<i64> {
    let digits = time.content.strip_suffix(b"Z")?;
    let pair = |pair: &[u8]| str::from_utf8(pair).ok()?.parse::<u8>().ok().map(i64::from);
    let pairs: Vec<i64> = digits.chunks(2).map(pair).collect::<Option<_>>()?;
    let (year, rest) = match (time.tag, &pairs[..]) {
        (UTC_TIME, [year @ ..50, rest @ ..]) => (2000 + year, rest),
        (UTC_TIME, [year, rest @ ..]) => (1900 + year, rest),
        (GENERALIZED_TIME, [century, year, rest @ ..]) => (100 * century + year, rest),
        _ => return None,
    };
    let &[month, day, hour, minute, second] = rest else { return None };
    Some(((days(year, month, day) * 24 + hour) * 60 + minute) * 60 + second)
}

/// Days since 1970. Years are counted from March, so that a leap day is the last of its year.
fn days(year: i64, month: i64, day: i64) -> i64 {
    const DAYS_BEFORE_1970: i64 = 719_468;
    let (year, month) = if month <= 2 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year / 4 - year / 100 + year / 400;
    365 * year + leap_days + (153 * month + 2) / 5 + (day - 1) - DAYS_BEFORE_1970
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};
    use std::time::Duration;

    /// From 2050 on, a time has the longer form.
    #[test]
    fn the_end_is_read_in_both_forms_and_never_from_a_part() {
        let key = KeyPair::generate().expect("a key");
        for (year, month, day) in [(1999, 12, 31), (2028, 2, 29), (2049, 3, 1), (2100, 3, 1)] {
            let mut params = CertificateParams::default();
            params.not_after = date_time_ymd(year, month, day) + Duration::from_secs(45_296);
            let certificate = params.self_signed(&key).expect("a certificate");
            let whole = certificate.der().as_ref();
            assert_eq!(not_after(whole), Some(params.not_after.unix_timestamp()), "{year}");
            assert!((0..whole.len()).all(|length| not_after(&whole[..length]).is_none()));
        }
    }
}
