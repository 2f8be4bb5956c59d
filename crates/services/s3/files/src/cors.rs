//! The CORS rules of a bucket: which pages a browser lets call it. They grant no permission.

use crate::settings::{Setting, SettingKind};
use bytes::Bytes;
use prost::Message;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Cors {
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    #[prost(message, repeated, tag = "2")]
    pub rules: Vec<CorsRule>,
}

/// Origins and headers may have one `*`, and match in any case.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CorsRule {
    #[prost(string, repeated, tag = "1")]
    pub origins: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub methods: Vec<String>,
    /// Those that a page may send.
    #[prost(string, repeated, tag = "3")]
    pub headers: Vec<String>,
    /// Those that a page may read.
    #[prost(string, repeated, tag = "4")]
    pub exposed_headers: Vec<String>,
    #[prost(uint32, optional, tag = "5")]
    pub max_age_seconds: Option<u32>,
}

impl Setting for Cors {
    const KIND: SettingKind = SettingKind::Cors;
}

impl Cors {
    /// The first rule that allows a request with all these headers.
    #[must_use]
    pub fn rule_for(self, origin: &str, method: &str, headers: &[String]) -> Option<CorsRule> {
        let allows = |patterns: &[String], text: &str| {
            patterns.iter().any(|pattern| matches(pattern.as_bytes(), text.as_bytes()))
        };
        self.rules.into_iter().find(|rule| {
            allows(&rule.origins, origin)
                && rule.methods.iter().any(|allowed| allowed == method)
                && headers.iter().all(|header| allows(&rule.headers, header))
        })
    }
}

fn matches(pattern: &[u8], text: &[u8]) -> bool {
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else {
        return pattern.eq_ignore_ascii_case(text);
    };
    let (first, last) = (&pattern[..star], &pattern[star + 1..]);
    text.len() >= first.len() + last.len()
        && text[..first.len()].eq_ignore_ascii_case(first)
        && text[text.len() - last.len()..].eq_ignore_ascii_case(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_with_origin_method_and_all_headers_counts() {
        let texts = |list: &str| list.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let rule = |age, origins, methods, headers| CorsRule {
            origins: texts(origins),
            methods: texts(methods),
            headers: texts(headers),
            exposed_headers: Vec::new(),
            max_age_seconds: Some(age),
        };
        let rules = vec![
            rule(1, "https://*.app.example", "PUT GET", "Content-Type x-amz-*"),
            rule(2, "*", "GET", ""),
        ];
        for (origin, method, headers, age) in [
            ("https://eu.app.example", "PUT", "content-type x-amz-acl", Some(1)),
            ("https://eu.app.example", "GET", "", Some(1)),
            ("https://eu.app.example", "PUT", "content-type range", None),
            ("https://eu.app.example", "DELETE", "", None),
            ("https://app.example", "PUT", "", None),
            ("https://eu.app.example.org", "PUT", "", None),
            ("null", "GET", "", Some(2)),
        ] {
            let cors = Cors { rules: rules.clone(), ..Cors::default() };
            let found = cors.rule_for(origin, method, &texts(headers));
            assert_eq!(found.and_then(|rule| rule.max_age_seconds), age, "{method} {origin}");
        }
    }
}
