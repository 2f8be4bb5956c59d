//! Reads the body of PutBucketPolicy. The supported statements allow anonymous reads.
//!
//! Invariant: a policy is accepted only if all of it is obeyed. Otherwise the refusal names the
//! first statement that is not.

use crate::limits::POLICY_BYTES_MAX;
use crate::refusal::{Refusal, Result};
use bytes::Bytes;
use s3_files::Policy;
use serde_json::{Map, Value};

const ARN: &str = "arn:aws:s3:::";

type Object = Map<String, Value>;

pub(crate) fn parse(body: &[u8], bucket: &str) -> Result<Policy> {
    if body.len() > POLICY_BYTES_MAX {
        return Err(malformed(format!("a policy has at most {POLICY_BYTES_MAX} bytes")));
    }
    let root: Value = serde_json::from_slice(body)
        .map_err(|error| malformed(format!("the policy is no JSON: {error}")))?;
    if members(&root) != colons(body) {
        return Err(malformed("the policy repeats a key within an object"));
    }
    let fields = object(&root, &["Version", "Id", "Statement"])?;
    let is_known = |version: &Value| version == "2012-10-17" || version == "2008-10-17";
    if !fields.get("Version").is_none_or(is_known) {
        return Err(malformed("Version must be 2012-10-17"));
    }
    let mut policy = Policy { document: Bytes::copy_from_slice(body), ..Policy::default() };
    for (statement, number) in list(fields, "Statement")?.iter().zip(1..) {
        add_statement(&mut policy, statement, bucket).map_err(
            |Refusal { code, text, .. }| {
                let name = match statement["Sid"].as_str().filter(|name| !name.is_empty()) {
                    Some(name) => format!("\"{name:.100}\""),
                    None => number.to_string(),
                };
                Refusal::new(code, format!("statement {name}: {text}"))
            },
        )?;
    }
    Ok(policy)
}

fn add_statement(policy: &mut Policy, statement: &Value, bucket: &str) -> Result<()> {
    let known = ["Sid", "Effect", "Principal", "Action", "Resource", "Condition"];
    let fields = object(statement, &known)?;
    match statement["Effect"].as_str() {
        Some("Allow") => {}
        Some("Deny") => return Err(Refusal::unbuilt("Deny; only grants limit users")),
        _ => return Err(malformed("Effect must be Allow")),
    }
    let principal = fields.get("Principal").ok_or_else(|| malformed("it lacks Principal"))?;
    if principal != "*" && texts(object(principal, &["AWS"])?, "AWS")?.iter().any(|it| *it != "*") {
        return Err(Refusal::unbuilt("principals other than *; use quorate role grant"));
    }
    let (has_bucket, files) = resources(fields, bucket)?;
    let conditions = fields.get("Condition").map(prefix_condition).transpose()?.flatten();
    let actions: Vec<_> = texts(fields, "Action")?.into_iter().map(str::to_lowercase).collect();
    let has_get = actions.iter().any(|action| action == "s3:getobject");
    let mut applies = false;
    for (action, spelled) in actions.iter().zip(texts(fields, "Action")?) {
        match (action.as_str(), &conditions) {
            ("s3:getobject", None) => policy.files.extend(files.iter().cloned()),
            // The only version of a file is the current one.
            ("s3:getobjectversion", None) if has_get => {}
            ("s3:getbucketlocation", None) => policy.shows_location |= has_bucket,
            ("s3:listbucket", _) if !has_bucket => {}
            ("s3:listbucket", None) => policy.prefix_patterns.push("*".to_owned()),
            ("s3:listbucket", Some(Prefixes::Equal(all))) => policy.prefixes.extend(all.clone()),
            ("s3:listbucket", Some(Prefixes::Like(all))) => {
                policy.prefix_patterns.extend(all.clone());
            }
            (_, Some(_)) => return Err(Refusal::unbuilt(&format!("a condition on {spelled}"))),
            _ => {
                let mut refusal = Refusal::unbuilt(&format!("the action {spelled} in a policy"));
                refusal.text += ": only reads can be public, as with mc anonymous set download";
                return Err(refusal);
            }
        }
        applies |= if action.starts_with("s3:getobject") { !files.is_empty() } else { has_bucket };
    }
    if applies { Ok(()) } else { Err(malformed("no Action applies to its Resource")) }
}

/// Whether a statement names the bucket itself, and its patterns of files.
fn resources(statement: &Object, bucket: &str) -> Result<(bool, Vec<String>)> {
    let (mut has_bucket, mut files) = (false, Vec::new());
    for resource in texts(statement, "Resource")? {
        let rest = resource.strip_prefix(ARN).and_then(|rest| rest.strip_prefix(bucket));
        match rest.map(|rest| (rest, rest.strip_prefix('/'))) {
            Some(("", _)) => has_bucket = true,
            Some((_, Some(pattern))) => files.push(pattern.to_owned()),
            _ => return Err(malformed(format!("{resource:.100} is not in {ARN}{bucket}"))),
        }
    }
    Ok((has_bucket, files))
}

/// What a listing's prefix must be.
enum Prefixes {
    Equal(Vec<String>),
    Like(Vec<String>),
}

fn prefix_condition(condition: &Value) -> Result<Option<Prefixes>> {
    let mut operators = object(condition, &["StringEquals", "StringLike"])?.iter();
    let Some((operator, test)) = operators.next() else { return Ok(None) };
    if operators.next().is_some() {
        return Err(Refusal::unbuilt("several conditions in a statement"));
    }
    let all = texts(object(test, &["s3:prefix"])?, "s3:prefix")?;
    let all = all.into_iter().map(str::to_owned).collect();
    Ok(Some(if operator == "StringLike" { Prefixes::Like(all) } else { Prefixes::Equal(all) }))
}

fn object<'a>(value: &'a Value, known: &[&str]) -> Result<&'a Object> {
    let fields = value.as_object();
    let fields =
        fields.ok_or_else(|| malformed(format!("{:.100} is no object", value.to_string())))?;
    match fields.keys().find(|key| !known.contains(&key.as_str())) {
        Some(key) => Err(Refusal::unbuilt(&format!("{key} in a policy"))),
        None => Ok(fields),
    }
}

/// A single value stands for a list of one. It is not empty.
fn list<'a>(fields: &'a Object, key: &str) -> Result<&'a [Value]> {
    match fields.get(key) {
        Some(Value::Array(all)) if !all.is_empty() => Ok(all),
        Some(Value::Array(_)) | None => Err(malformed(format!("it lacks {key}"))),
        Some(one) => Ok(std::slice::from_ref(one)),
    }
}

fn texts<'a>(fields: &'a Object, key: &str) -> Result<Vec<&'a str>> {
    let text = |value: &'a Value| match value.as_str() {
        Some(text) if text.contains("${") => Err(Refusal::unbuilt("variables in a policy")),
        Some(text) => Ok(text),
        None => Err(malformed(format!("{key} must be a string or a list of strings"))),
    };
    list(fields, key)?.iter().map(text).collect()
}

/// The parser keeps one of two equal keys. Then there are fewer members than [`colons`].
fn members(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.values().map(|value| 1 + members(value)).sum(),
        Value::Array(all) => all.iter().map(members).sum(),
        _ => 0,
    }
}

/// Those outside strings.
fn colons(json: &[u8]) -> usize {
    let (mut bytes, mut is_in_string, mut count) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b':' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

fn malformed(text: impl Into<String>) -> Refusal {
    Refusal::new("MalformedPolicy", text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use s3_files::PublicRead::{File, Listing, Location};
    use serde_json::json;

    fn reading() -> Value {
        let files = "arn:aws:s3:::web/public/*";
        json!({ "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": files })
    }

    fn read(statements: &[Value]) -> Result<Policy> {
        parse(json!({ "Statement": statements }).to_string().as_bytes(), "web")
    }

    #[test]
    fn a_policy_allows_only_what_it_names() {
        let listing = json!({
            "Effect": "Allow",
            "Principal": { "AWS": ["*"] },
            "Action": ["s3:ListBucket"],
            "Resource": ["arn:aws:s3:::web"],
            "Condition": { "StringEquals": { "s3:prefix": ["public/", "a*"] } },
        });
        let policy = read(&[reading(), listing]).expect("it is supported");
        for allowed in [File("public/a/b".into()), Listing("public/".into())] {
            assert!(policy.allows(&allowed), "{allowed:?}");
        }
        let listings = ["", "public", "ab"].map(|prefix| Listing(prefix.into()));
        for denied in
            [File("public".into()), File("x/public/a".into()), Location].iter().chain(&listings)
        {
            assert!(!policy.allows(denied), "{denied:?}");
        }
    }

    #[test]
    fn a_statement_that_would_not_be_obeyed_is_refused_by_name() {
        for (key, value) in [
            ("Effect", json!("Deny")),
            ("Principal", json!({ "AWS": "arn:aws:iam::1:user/ann" })),
            ("Principal", json!({ "Service": "*" })),
            ("Action", json!(["s3:GetObject", "s3:PutObject"])),
            ("Action", json!("s3:*")),
            ("Action", json!("s3:ListBucket")),
            ("NotResource", json!("arn:aws:s3:::web/public/secret")),
            ("Resource", json!("arn:aws:s3:::web2/*")),
            ("Resource", json!("arn:aws:s3:::web/${aws:username}/*")),
            ("Resource", json!([])),
            ("Condition", json!({ "IpAddress": { "aws:SourceIp": "10.0.0.0/8" } })),
            ("Condition", json!({ "StringLike": { "aws:Referer": "https://a.example/*" } })),
            ("Condition", json!({ "StringLike": { "s3:prefix": "a" } })),
        ] {
            let mut statement = reading();
            statement[key] = value;
            let unnamed = read(&[reading(), statement.clone()]).expect_err(key);
            assert!(unnamed.text.starts_with("statement 2: "), "{unnamed:?}");
            statement["Sid"] = json!("Mine");
            assert!(read(&[statement]).expect_err(key).text.starts_with("statement \"Mine\": "));
        }
    }

    #[test]
    fn repeated_keys_and_long_policies_are_refused() {
        let sound = json!({ "Id": "a\\\":", "Statement": reading() }).to_string();
        assert!(parse(sound.as_bytes(), "web").is_ok());
        let twice = sound.replace("\"Effect\"", "\"Effect\":\"Deny\",\"Effect\"");
        for wrong in [twice, sound + &" ".repeat(POLICY_BYTES_MAX)] {
            assert_eq!(parse(wrong.as_bytes(), "web").expect_err("wrong").code, "MalformedPolicy");
        }
    }
}
