//! Reads the body of PutBucketLifecycleConfiguration.
//!
//! Invariant: no part of a filter is skipped, since a rule would then delete more than it says.
//! Actions on noncurrent versions and delete markers are accepted: no bucket has any.

use super::xml::{Element, malformed};
use super::{dates, tags};
use crate::limits::{FILE_TAGS_MAX, LIFECYCLE_RULES_MAX, RULE_ID_CHARS_MAX};
use crate::refusal::{Refusal, Result, refuse};
use s3_files::{Lifecycle, LifecycleRule};
use std::collections::BTreeSet;

const ACTIONS: [&str; 3] =
    ["Expiration", "AbortIncompleteMultipartUpload", "NoncurrentVersionExpiration"];
const CONDITIONS: [&str; 3] = ["Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan"];

pub(crate) fn parse(body: &[u8], day_ms: u64) -> Result<Lifecycle> {
    let mut root = Element::parse(body, "LifecycleConfiguration")?;
    root.has_only(&[], &["Rule"])?;
    if !(1..=LIFECYCLE_RULES_MAX).contains(&root.children.len()) {
        return Err(malformed(&format!("it must have 1 to {LIFECYCLE_RULES_MAX} rules")));
    }
    let (mut rules, mut ids) = (Vec::new(), BTreeSet::new());
    for (element, number) in root.children.iter_mut().zip(1..) {
        element.children.retain(|child| child.name != "ID" || !child.text.is_empty());
        if element.child("ID").is_none() {
            let (name, text) = ("ID".to_owned(), format!("unnamed-{number}"));
            element.children.insert(0, Element { name, text, children: Vec::new() });
        }
        let id = element.child("ID").unwrap_or_default();
        let named = |refusal: Refusal| {
            Refusal::new(refusal.code, format!("rule \"{id:.100}\": {}", refusal.text))
        };
        if id.chars().count() > RULE_ID_CHARS_MAX || !ids.insert(id.to_owned()) {
            let text =
                format!("its ID must be unique, with at most {RULE_ID_CHARS_MAX} characters");
            return Err(named(Refusal::new("InvalidArgument", text)));
        }
        rules.extend(rule(element, id, day_ms).map_err(named)?);
    }
    Ok(Lifecycle { document: root.document().into(), rules, day_ms })
}

/// `None` if it is disabled.
fn rule(element: &Element, id: &str, day_ms: u64) -> Result<Option<LifecycleRule>> {
    if element.children.iter().any(|child| child.name.ends_with("Transition")) {
        return Err(Refusal::unbuilt("transitions to other storage classes"));
    }
    element.has_only(&[&["ID", "Status", "Prefix", "Filter"], &ACTIONS[..]].concat(), &[])?;
    let is_enabled = match element.leaf("Status")?.map(str::trim) {
        Some("Enabled") => true,
        Some("Disabled") => false,
        _ => return Err(malformed("Status must be Enabled or Disabled")),
    };
    let mut rule = LifecycleRule { id: id.to_owned(), ..filter(element)? };
    let [expiration, abort, noncurrent] = ACTIONS.map(|name| element.all(name).next());
    if expiration.or(abort).or(noncurrent).is_none() {
        return refuse("InvalidRequest", "it needs an action");
    }
    if let Some(expiration) = expiration {
        expiration.has_only(&["Days", "Date", "ExpiredObjectDeleteMarker"], &[])?;
        rule.days = days(expiration, "Days")?;
        rule.date_ms = expiration.leaf("Date")?.map(|text| midnight(text, day_ms)).transpose()?;
        if expiration.children.is_empty() || rule.days.is_some() && rule.date_ms.is_some() {
            return Err(malformed("Expiration needs either Days or Date"));
        }
    }
    if let Some(abort) = abort {
        abort.has_only(&["DaysAfterInitiation"], &[])?;
        let found = days(abort, "DaysAfterInitiation")?;
        rule.upload_days = Some(found.ok_or_else(|| malformed("it lacks DaysAfterInitiation"))?);
        if !rule.tags.is_empty() || rule.longer_than.or(rule.shorter_than).is_some() {
            return refuse("InvalidRequest", "uploads cannot be chosen by tags or size");
        }
    }
    Ok(is_enabled.then_some(rule))
}

/// A rule without actions. The older form has its prefix outside a `Filter`.
fn filter(rule: &Element) -> Result<LifecycleRule> {
    let older = rule.leaf("Prefix")?.unwrap_or_default().to_owned();
    let Some(filter) = rule.all("Filter").next() else {
        return Ok(LifecycleRule { prefix: older, ..LifecycleRule::default() });
    };
    filter.has_only(&[&CONDITIONS[..], &["Tag", "And"]].concat(), &[])?;
    if filter.children.len() + usize::from(!older.is_empty()) > 1 {
        return Err(malformed("several conditions must be within And"));
    }
    let all = filter.all("And").next().unwrap_or(filter);
    all.has_only(&CONDITIONS, &["Tag"])?;
    let rule = LifecycleRule {
        prefix: all.leaf("Prefix")?.map_or(older, str::to_owned),
        tags: tags::among_children(all, FILE_TAGS_MAX)?,
        longer_than: all.number("ObjectSizeGreaterThan")?,
        shorter_than: all.number("ObjectSizeLessThan")?,
        ..LifecycleRule::default()
    };
    if rule.shorter_than.is_some_and(|most| most <= rule.longer_than.unwrap_or(0)) {
        return refuse("InvalidArgument", "no object is below its ObjectSizeLessThan");
    }
    Ok(rule)
}

fn days(parent: &Element, name: &str) -> Result<Option<u32>> {
    match parent.number(name)? {
        Some(0) => Err(Refusal::invalid(name, "0")),
        days => Ok(days),
    }
}

fn midnight(text: &str, day_ms: u64) -> Result<u64> {
    let date_ms = dates::parse_iso(text.trim()).map(|seconds| seconds * 1000);
    date_ms.filter(|date_ms| date_ms.is_multiple_of(day_ms)).ok_or_else(|| {
        Refusal::new("InvalidArgument", format!("Date must be midnight in UTC, not {text:.100}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ON: &str = "<Status>Enabled</Status>";
    const DAY: &str = "<Expiration><Days>1</Days></Expiration>";
    const TAG: &str = "<Tag><Key>k</Key><Value>v</Value></Tag>";

    fn read(rule: &str) -> Result<Lifecycle> {
        let body = format!("<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>");
        parse(body.as_bytes(), 86_400_000)
    }

    #[test]
    fn every_part_of_a_rule_is_read_and_its_document_reads_the_same() {
        let sizes = "<ObjectSizeGreaterThan>1</ObjectSizeGreaterThan>";
        let filter = format!("<Filter><And><Prefix>a </Prefix>{TAG}{sizes}</And></Filter>");
        let date = "<Expiration><Date>1970-01-03T00:00:00.000Z</Date></Expiration>";
        let lifecycle = read(&format!("{ON}{filter}{date}")).expect("it is sound");
        let [rule] = &lifecycle.rules[..] else { panic!("{lifecycle:?}") };
        assert_eq!((&*rule.id, &*rule.prefix, rule.tags.len()), ("unnamed-1", "a ", 1));
        assert_eq!((rule.longer_than, rule.date_ms), (Some(1), Some(172_800_000)));
        assert_eq!(parse(&lifecycle.document, lifecycle.day_ms).as_ref(), Ok(&lifecycle));
        let disabled = read(&format!("<Status>Disabled</Status><Filter/>{DAY}"));
        assert_eq!(disabled.map(|lifecycle| lifecycle.rules), Ok(Vec::new()));
    }

    #[test]
    fn a_rule_that_could_be_misread_is_refused_by_name() {
        let abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>\
                     </AbortIncompleteMultipartUpload>";
        for rest in [
            format!("<Filter>tmp/</Filter>{DAY}"),
            format!("<Filter><prefix>a</prefix></Filter>{DAY}"),
            format!("<Filter><Prefix><Value>a</Value></Prefix></Filter>{DAY}"),
            format!("<Filter><Prefix/>{TAG}</Filter>{DAY}"),
            format!("<Filter><And><Prefix/><Prefix>a</Prefix></And></Filter>{DAY}"),
            format!("<Filter/><Filter>{TAG}</Filter>{DAY}"),
            format!("<Prefix>a</Prefix><Filter><Prefix/></Filter>{DAY}"),
            format!("<Filter>{TAG}</Filter>{abort}"),
            format!("{DAY}<Transition><Days>1</Days></Transition>"),
            DAY.replace('1', "0"),
            DAY.replace('1', "-1"),
            DAY.replace("Days", "Date").replace('1', "2030-01-01T01:00:00Z"),
            String::new(),
        ] {
            let refusal = read(&format!("<ID>mine</ID>{ON}{rest}")).expect_err(&rest);
            assert!(refusal.text.starts_with("rule \"mine\": "), "{refusal:?}");
        }
    }
}
