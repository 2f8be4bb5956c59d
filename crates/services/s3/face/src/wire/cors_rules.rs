//! Reads the body of PutBucketCors.

use super::xml::{Element, malformed};
use crate::limits::{CORS_BYTES_MAX, CORS_RULES_MAX};
use crate::refusal::{Result, refuse};
use s3_files::{Cors, CorsRule};

pub(crate) const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

pub(crate) fn parse(body: &[u8]) -> Result<Cors> {
    let root = Element::parse(body, "CORSConfiguration")?;
    root.has_only(&[], &["CORSRule"])?;
    if body.len() > CORS_BYTES_MAX || !(1..=CORS_RULES_MAX).contains(&root.children.len()) {
        let why = format!("it must have 1 to {CORS_RULES_MAX} rules in {CORS_BYTES_MAX} bytes");
        return Err(malformed(&why));
    }
    let rules = root.children.iter().map(rule).collect::<Result<_>>()?;
    Ok(Cors { document: root.document().into(), rules })
}

fn rule(rule: &Element) -> Result<CorsRule> {
    let lists = ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"];
    rule.has_only(&["ID", "MaxAgeSeconds"], &lists)?;
    let texts = |name| rule.all(name).map(|one| one.text.trim().to_owned()).collect::<Vec<_>>();
    let [origins, methods, headers, exposed_headers] = lists.map(texts);
    if origins.is_empty() || methods.is_empty() {
        return Err(malformed("a rule needs an AllowedOrigin and an AllowedMethod"));
    }
    if let Some(method) = methods.iter().find(|method| !METHODS.contains(&method.as_str())) {
        return refuse("InvalidRequest", format!("a rule cannot allow the method {method:.100}"));
    }
    let mut patterns = origins.iter().chain(&headers);
    if let Some(pattern) = patterns.find(|pattern| pattern.matches('*').count() > 1) {
        return refuse("InvalidRequest", format!("\"{pattern:.100}\" has more than one wildcard"));
    }
    let max_age_seconds = rule.number("MaxAgeSeconds")?;
    Ok(CorsRule { origins, methods, headers, exposed_headers, max_age_seconds })
}
