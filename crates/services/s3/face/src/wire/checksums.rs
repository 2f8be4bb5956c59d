//! Checksums in headers, trailers and XML.

use super::head::Head;
use crate::refusal::{Refusal, Result, refuse};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use s3_files::checksum::{Algorithm, Checksum};

pub(crate) const COMPOSITE: &str = "COMPOSITE";
pub(crate) const FULL_OBJECT: &str = "FULL_OBJECT";

pub(crate) fn header_name(algorithm: Algorithm) -> String {
    format!("x-amz-checksum-{}", algorithm.name().to_ascii_lowercase())
}

pub(crate) fn element_name(algorithm: Algorithm) -> String {
    format!("Checksum{}", algorithm.name())
}

pub(crate) fn of_header_name(name: &str) -> Option<Algorithm> {
    named(name.strip_prefix("x-amz-checksum-")?).ok()
}

/// Whether a header carries a checksum, even of an algorithm that is not built.
pub(crate) fn is_header_of_any(name: &str) -> bool {
    let rest = name.strip_prefix("x-amz-checksum-");
    rest.is_some_and(|rest| !["algorithm", "mode", "type"].contains(&rest))
}

pub(crate) fn named(name: &str) -> Result<Algorithm> {
    let found = Algorithm::ALL.into_iter().find(|one| one.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| Refusal::unbuilt(&format!("the checksum {name}")))
}

pub(crate) fn type_name(is_composite: bool) -> &'static str {
    if is_composite { COMPOSITE } else { FULL_OBJECT }
}

/// Base64, and the number of parts of a composite checksum.
pub(crate) fn text(checksum: &Checksum) -> String {
    let value = BASE64_STANDARD.encode(&checksum.value);
    if checksum.parts == 0 { value } else { format!("{value}-{}", checksum.parts) }
}

pub(crate) fn parse(algorithm: Algorithm, text: &str) -> Result<Checksum> {
    let (value, parts) = text.split_once('-').unwrap_or((text, "0"));
    let value = BASE64_STANDARD.decode(value).ok().filter(|sum| sum.len() == algorithm.length());
    let Some((value, parts)) = value.zip(parts.parse().ok()) else {
        return refuse("BadDigest", format!("\"{text:.100}\" is no {}", algorithm.name()));
    };
    Ok(Checksum { parts, ..Checksum::new(algorithm, value) })
}

/// The one checksum that `text_of` has a text for, if any.
pub(crate) fn one_of<'a>(
    text_of: impl Fn(Algorithm) -> Option<&'a str>,
) -> Result<Option<Checksum>> {
    let mut all = Algorithm::ALL.into_iter().filter_map(|one| Some((one, text_of(one)?)));
    match (all.next(), all.next()) {
        (first, None) => first.map(|(algorithm, text)| parse(algorithm, text)).transpose(),
        _ => refuse("InvalidRequest", "there can be only one checksum"),
    }
}

pub(crate) fn in_headers(head: &Head) -> Result<Option<Checksum>> {
    one_of(|algorithm| head.header(&header_name(algorithm)))
}

pub(crate) fn content_md5(head: &Head) -> Result<Option<Vec<u8>>> {
    let decode = |text: &str| {
        let md5 = BASE64_STANDARD.decode(text).ok().filter(|md5| md5.len() == 16);
        let invalid = || Refusal::new("InvalidDigest", "Content-MD5 is no MD5 in Base64");
        md5.ok_or_else(|| invalid().with("Content-MD5", text))
    };
    head.header("content-md5").map(decode).transpose()
}
