//! The policy of a presigned POST: what its signer lets a form upload.
//!
//! Invariant: a form passes only if every condition holds, and each of its fields has one.

use super::dates;
use super::form::Fields;
use super::signature::FORM_FIELDS;
use crate::refusal::{Refusal, Result, refuse};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// Checks a form, and returns the lengths that its file may have.
pub(crate) fn check(
    fields: &Fields,
    bucket: &str,
    now_seconds: u64,
) -> Result<RangeInclusive<u64>> {
    // A signature covers the policy, so only a node without authentication gets a form without one.
    let Some(encoded) = fields.get("policy") else { return Ok(0..=u64::MAX) };
    let json = BASE64_STANDARD.decode(encoded.split_ascii_whitespace().collect::<String>());
    let policy = json.ok().and_then(|json| serde_json::from_slice::<Value>(&json).ok());
    let policy = policy.ok_or_else(|| invalid("it is no JSON in Base64"))?;
    let end = policy["expiration"].as_str().and_then(dates::parse_iso);
    let end = end.ok_or_else(|| invalid("it needs an expiration like 2030-01-31T12:00:00Z"))?;
    let conditions =
        policy["conditions"].as_array().ok_or_else(|| invalid("it lacks conditions"))?;
    if now_seconds >= end {
        return refuse("AccessDenied", "the form's policy has expired");
    }
    let mut form = Checked { fields, bucket, covered: BTreeSet::new(), lengths: 0..=u64::MAX };
    conditions.iter().try_for_each(|condition| form.apply(condition))?;
    let is_exempt = |name: &str| FORM_FIELDS.contains(&name) || name.starts_with("x-ignore-");
    let mut names = fields.keys().map(String::as_str).chain(["bucket"]);
    match names.find(|name| !is_exempt(name) && !form.covered.contains(*name)) {
        Some(name) => refuse("AccessDenied", format!("the policy has no condition on {name:.100}")),
        None => Ok(form.lengths),
    }
}

/// A form, and what the conditions so far have said.
struct Checked<'a> {
    fields: &'a Fields,
    bucket: &'a str,
    covered: BTreeSet<String>,
    lengths: RangeInclusive<u64>,
}

impl Checked<'_> {
    fn apply(&mut self, condition: &Value) -> Result<()> {
        let unreadable = || invalid(&format!("{:.100} is no condition", condition.to_string()));
        if let Some(pairs) = condition.as_object().filter(|pairs| !pairs.is_empty()) {
            return pairs.iter().try_for_each(|(name, wanted)| {
                let wanted = text(wanted).ok_or_else(unreadable)?;
                self.require(name, condition, |value| value == wanted)
            });
        }
        let Some([Value::String(operator), first, second]) =
            condition.as_array().map(Vec::as_slice)
        else {
            return Err(unreadable());
        };
        let (first, second) = text(first).zip(text(second)).ok_or_else(unreadable)?;
        match (operator.to_ascii_lowercase().as_str(), first.strip_prefix('$')) {
            ("eq", Some(name)) => self.require(name, condition, |value| value == second),
            // Browsers take the last type of a list.
            ("starts-with", Some(name)) if name.eq_ignore_ascii_case("content-type") => {
                let fits = |one: &str| one.trim_start().starts_with(&second);
                self.require(name, condition, |value| value.split(',').all(fits))
            }
            ("starts-with", Some(name)) => {
                self.require(name, condition, |value| value.starts_with(&second))
            }
            ("content-length-range", None) => {
                let ends = first.parse::<u64>().ok().zip(second.parse::<u64>().ok());
                let (least, most) = ends.ok_or_else(unreadable)?;
                self.lengths = least.max(*self.lengths.start())..=most.min(*self.lengths.end());
                Ok(())
            }
            _ => Err(unreadable()),
        }
    }

    /// An absent field counts as empty. The bucket is that of the URL, whatever a field says.
    fn require(
        &mut self,
        name: &str,
        condition: &Value,
        holds: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let name = name.to_ascii_lowercase();
        let field = self.fields.get(&name).map_or("", String::as_str);
        if !holds(if name == "bucket" { self.bucket } else { field }) {
            let text = format!("the form fails the condition {:.200}", condition.to_string());
            return refuse("AccessDenied", text);
        }
        self.covered.insert(name);
        Ok(())
    }
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

fn invalid(why: &str) -> Refusal {
    Refusal::new("InvalidPolicyDocument", format!("the form's policy cannot be read: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    type Outcome = std::result::Result<RangeInclusive<u64>, &'static str>;

    fn judge(more: Value, fields: &[(&str, &str)], bucket: &str, now_seconds: u64) -> Outcome {
        let conditions = json!([{ "bucket": "web" }, ["starts-with", "$Key", "up/"], more]);
        let policy = json!({ "expiration": "1970-01-01T00:01:00.000Z", "conditions": conditions });
        let encoded = BASE64_STANDARD.encode(policy.to_string());
        let all =
            [("policy", encoded.as_str()), ("key", "up/a")].into_iter().chain(fields.to_vec());
        let fields = all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        check(&fields, bucket, now_seconds).map_err(|refusal| refusal.code)
    }

    #[test]
    fn a_form_needs_every_condition_and_a_condition_for_every_field() {
        let sizes = || json!(["content-length-range", 1, "9"]);
        let images = || json!(["starts-with", "$Content-Type", "image/"]);
        assert_eq!(judge(sizes(), &[("x-ignore-a", "b")], "web", 59), Ok(1..=9));
        assert!(judge(images(), &[("content-type", "image/png")], "web", 0).is_ok());
        for denied in [
            judge(sizes(), &[], "web", 60),
            judge(sizes(), &[("bucket", "web")], "other", 0),
            judge(sizes(), &[("key", "other/a")], "web", 0),
            judge(sizes(), &[("acl", "public-read")], "web", 0),
            judge(images(), &[("content-type", "image/png, text/html")], "web", 0),
            judge(images(), &[], "web", 0),
            judge(json!({ "acl": "private" }), &[("acl", "public-read")], "web", 0),
        ] {
            assert_eq!(denied, Err("AccessDenied"));
        }
        for wrong in
            [json!({}), json!(["like", "$key", "a"]), json!(["content-length-range", -1, 9])]
        {
            assert_eq!(judge(wrong, &[], "web", 0), Err("InvalidPolicyDocument"));
        }
    }
}
