//! Signatures of requests: AWS Signature Version 4 in a header, a URL or a form, and version 2 in a
//! URL or a form, which boto3 still makes by default.
//!
//! Reading a signature needs no secret. It yields the key's id, and the texts that the key may have
//! signed: clients disagree on how to escape a path.

use super::dates;
use super::form;
use super::head::{Head, decode, escape, escape_path};
use crate::limits::{PRESIGNED_SECONDS_MAX, SKEW_SECONDS};
use crate::operations::is_subresource;
use crate::refusal::{Refusal, Result, refuse};
use crate::request_fields::has_effect;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::Method;
use ring::digest::{SHA256, digest};
use ring::hmac;
use s3_files::checksum::hex;
use std::collections::BTreeSet;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

const V4_PARAMETERS: [&str; 6] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-SignedHeaders",
    "X-Amz-Signature",
];
const V2_PARAMETERS: [&str; 3] = ["AWSAccessKeyId", "Expires", "Signature"];

/// The fields of a form that make up its signature, in either version.
pub(crate) const FORM_FIELDS: [&str; 7] = [
    "policy",
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-signature",
    "awsaccesskeyid",
    "signature",
];

/// What a request says about its signer.
pub(crate) struct Claim {
    pub(crate) key_id: String,
    signature: Vec<u8>,
    /// Never empty.
    texts: Vec<Vec<u8>>,
    /// Version 4: the date, and the scope of the key.
    scope: Option<(String, String)>,
    /// An `x-amz-` header that has an effect, and that the signature does not cover.
    unsigned: Option<String>,
}

/// Checks the signatures of a chunked body, each of which covers the one before.
pub(crate) struct ChunkSigner {
    key: hmac::Key,
    /// The lines with date and scope.
    scope: String,
    previous: String,
}

/// The fields of a signature of version 4.
struct Fields<'a> {
    credential: &'a str,
    signed_headers: &'a str,
    signature: &'a str,
    date: &'a str,
    payload: &'a str,
}

impl Claim {
    /// Reads the signature and checks its date. Its parameters leave the query.
    pub(crate) fn take(head: &mut Head, now_seconds: u64) -> Result<Option<Claim>> {
        let has = |parameter| head.query.contains_key(parameter);
        match (head.header("authorization"), has("X-Amz-Signature"), has("Signature")) {
            (None, false, false) => Ok(None),
            (Some(header), false, false) => of_header(head, header, now_seconds).map(Some),
            (None, true, false) => {
                let claim = of_url(head, now_seconds)?;
                head.hoist(&V4_PARAMETERS).map(|()| Some(claim))
            }
            (None, false, true) => of_older_url(head, now_seconds).map(Some),
            _ => refuse("InvalidArgument", "a request can have only one signature"),
        }
    }

    /// Reads the signature of a form, which covers its policy. That has the date.
    pub(crate) fn of_form(fields: &form::Fields) -> Result<Option<Claim>> {
        let field = |name: &str| {
            let lacking = || Refusal::new("InvalidArgument", format!("the form lacks {name}"));
            fields.get(name).map(String::as_str).ok_or_else(lacking)
        };
        let (key_id, signature, scope) = if let Ok(credential) = field("x-amz-credential") {
            let (key_id, scope) = credential.split_once('/').unwrap_or_default();
            if field("x-amz-algorithm")? != ALGORITHM || !scope.ends_with("/s3/aws4_request") {
                return Err(malformed(&format!("it needs {ALGORITHM} and a credential for s3")));
            }
            let scope = Some((field("x-amz-date")?.to_owned(), scope.to_owned()));
            (key_id, from_hex(field("x-amz-signature")?), scope)
        } else if let Ok(key_id) = field("awsaccesskeyid") {
            (key_id, BASE64_STANDARD.decode(field("signature")?).ok(), None)
        } else {
            return Ok(None);
        };
        let (key_id, texts) = (key_id.to_owned(), vec![field("policy")?.into()]);
        Ok(Some(Claim {
            key_id,
            signature: signature.unwrap_or_default(),
            texts,
            scope,
            unsigned: None,
        }))
    }

    /// Checks the signature. Returns what checks a chunked body, if the version has those.
    pub(crate) fn verify(&self, secret: &str) -> Result<Option<ChunkSigner>> {
        let key = match &self.scope {
            None => hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes()),
            Some((_, scope)) => {
                let first = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{secret}").as_bytes());
                scope.split('/').fold(first, |key, part| {
                    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref())
                })
            }
        };
        if !self.texts.iter().any(|text| hmac::verify(&key, text, &self.signature).is_ok()) {
            let provided = match self.scope {
                Some(_) => hex(&self.signature),
                None => BASE64_STANDARD.encode(&self.signature),
            };
            return Err(mismatch("the request")
                .with("AWSAccessKeyId", &self.key_id)
                .with("StringToSign", String::from_utf8_lossy(&self.texts[0]))
                .with("SignatureProvided", provided));
        }
        if let Some(header) = &self.unsigned {
            let refusal =
                Refusal::new("AccessDenied", format!("the header {header} is not signed"));
            return Err(refusal.with("HeadersNotSigned", header));
        }
        let previous = hex(&self.signature);
        let scope = self.scope.as_ref().map(|(date, scope)| format!("{date}\n{scope}"));
        Ok(scope.map(|scope| ChunkSigner { key, scope, previous }))
    }
}

impl ChunkSigner {
    pub(crate) fn verify_chunk(&mut self, sha256: &[u8], signature: &str) -> Result<()> {
        self.verify("PAYLOAD", &format!("{}\n{}", sha256_hex(b""), hex(sha256)), signature)
    }

    /// `trailers` are lines of `name:value`.
    pub(crate) fn verify_trailers(&mut self, trailers: &str, signature: &str) -> Result<()> {
        self.verify("TRAILER", &sha256_hex(trailers.as_bytes()), signature)
    }

    fn verify(&mut self, kind: &str, digests: &str, signature: &str) -> Result<()> {
        let text = format!("{ALGORITHM}-{kind}\n{}\n{}\n{digests}", self.scope, self.previous);
        let tag = from_hex(signature).unwrap_or_default();
        hmac::verify(&self.key, text.as_bytes(), &tag).map_err(|_| mismatch("the body"))?;
        self.previous = hex(&tag);
        Ok(())
    }
}

fn of_header(head: &Head, header: &str, now_seconds: u64) -> Result<Claim> {
    let Some(fields) = header.strip_prefix(ALGORITHM) else {
        return refuse("InvalidRequest", format!("sign the request with {ALGORITHM}"));
    };
    let field = |name: &str| {
        let found = fields.split(',').find_map(|field| field.trim().strip_prefix(name));
        found.ok_or_else(|| malformed(&format!("it lacks {name}")))
    };
    // Without x-amz-date, the header Date counts, in the same form.
    let of_http = |date| Some(dates::iso(dates::parse_http(date)? * 1000));
    let other = head.header("date").and_then(of_http).unwrap_or_default();
    let other = other.replace(['-', ':'], "").replace(".000", "");
    let date = head.header("x-amz-date").unwrap_or(&other);
    let Some(signed_at) = dates::parse_compact(date) else {
        return refuse("AccessDenied", "a signed request needs the header x-amz-date");
    };
    if signed_at.abs_diff(now_seconds) > SKEW_SECONDS {
        let now = dates::iso(now_seconds * 1000);
        return Err(Refusal::new("RequestTimeTooSkewed", format!("it is {now}, not {date}"))
            .with("RequestTime", date)
            .with("ServerTime", now)
            .with("MaxAllowedSkewMilliseconds", SKEW_SECONDS * 1000));
    }
    let Some(payload) = head.header("x-amz-content-sha256") else {
        return refuse("InvalidRequest", "a signed request needs the header x-amz-content-sha256");
    };
    let (credential, signed_headers) = (field("Credential=")?, field("SignedHeaders=")?);
    claim(
        head,
        &Fields { credential, signed_headers, signature: field("Signature=")?, date, payload },
    )
}

fn of_url(head: &Head, now_seconds: u64) -> Result<Claim> {
    let wrong = |text: String| Refusal::new("AuthorizationQueryParametersError", text);
    let [algorithm, credential, date, expires, signed_headers, signature] = V4_PARAMETERS
        .map(|name| head.parameter(name).ok_or_else(|| wrong(format!("{name} is missing"))));
    let (date, lifetime) = (date?, expires?.parse::<u64>().ok());
    let signed_at = dates::parse_compact(date).filter(|_| algorithm == Ok(ALGORITHM));
    let signed_at = signed_at.ok_or_else(|| wrong("the algorithm or the date is wrong".into()))?;
    let Some(lifetime) = lifetime.filter(|seconds| *seconds <= PRESIGNED_SECONDS_MAX) else {
        return refuse(
            "AccessDenied",
            format!("X-Amz-Expires must be 1 to {PRESIGNED_SECONDS_MAX}"),
        );
    };
    if signed_at > now_seconds + SKEW_SECONDS || now_seconds >= signed_at + lifetime {
        let text = "the presigned URL has expired, or is not valid yet";
        return Err(Refusal::new("AccessDenied", text)
            .with("X-Amz-Expires", lifetime)
            .with("Expires", dates::iso((signed_at + lifetime) * 1000))
            .with("ServerTime", dates::iso(now_seconds * 1000)));
    }
    let payload = head.header("x-amz-content-sha256").or(head.parameter("X-Amz-Content-Sha256"));
    let (credential, signed_headers, signature) = (credential?, signed_headers?, signature?);
    let payload = payload.unwrap_or("UNSIGNED-PAYLOAD");
    claim(head, &Fields { credential, signed_headers, signature, date, payload })
}

fn claim(head: &Head, fields: &Fields<'_>) -> Result<Claim> {
    let (key_id, scope) = fields.credential.split_once('/').unwrap_or_default();
    // Any region passes.
    let [day, _, "s3", "aws4_request"] = scope.split('/').collect::<Vec<_>>()[..] else {
        return Err(malformed("its credential should be KEY/DAY/REGION/s3/aws4_request"));
    };
    let signed: Vec<&str> = fields.signed_headers.split(';').collect();
    let distinct: BTreeSet<&str> = signed.iter().copied().collect();
    if fields.date.get(..8) != Some(day)
        || !distinct.contains("host")
        || distinct.len() < signed.len()
    {
        return Err(malformed("it must name the day of its date, the host, and no header twice"));
    }
    // Each spelling of a name would add the whole header to the text again.
    if fields.signed_headers.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Err(malformed("it must name its headers in lower case"));
    }
    let pairs = head.query.iter().filter(|(name, _)| *name != "X-Amz-Signature");
    let mut pairs: Vec<_> = pairs.map(|(name, value)| (escape(name), escape(value))).collect();
    pairs.sort();
    let query: Vec<_> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let mut rest = format!("\n{}\n", query.join("&")).into_bytes();
    signed.iter().for_each(|name| put_header(&mut rest, head, name));
    rest.extend(format!("\n{}\n{}", fields.signed_headers, fields.payload).bytes());
    let paths =
        BTreeSet::from([escape_path(&decode(head.uri.path())?), head.uri.path().to_owned()]);
    let text = |path: String| {
        let request = [format!("{}\n{path}", head.method).as_bytes(), &rest].concat();
        format!("{ALGORITHM}\n{}\n{scope}\n{}", fields.date, sha256_hex(&request)).into_bytes()
    };
    Ok(Claim {
        key_id: key_id.to_owned(),
        signature: from_hex(fields.signature).unwrap_or_default(),
        texts: paths.into_iter().map(text).collect(),
        scope: Some((fields.date.to_owned(), scope.to_owned())),
        unsigned: amazon_headers(head)
            .into_iter()
            .find(|name| !distinct.contains(name) && has_effect(&head.method, name))
            .map(str::to_owned),
    })
}

fn of_older_url(head: &mut Head, now_seconds: u64) -> Result<Claim> {
    let [key_id, expires, signature] =
        V2_PARAMETERS.map(|name| head.parameter(name).unwrap_or_default().to_owned());
    let allowed = now_seconds + 1..=now_seconds + PRESIGNED_SECONDS_MAX + SKEW_SECONDS;
    if !expires.parse::<u64>().is_ok_and(|expires| allowed.contains(&expires)) {
        let text = "the presigned URL has expired, or lasts over seven days";
        let now = dates::iso(now_seconds * 1000);
        return Err(Refusal::new("AccessDenied", text).with("ServerTime", now));
    }
    if head.name.is_empty() && head.method == Method::GET {
        // Version 2 does not sign a listing's prefix, so the URL would list the whole bucket.
        return refuse("AccessDenied", "a presigned listing needs a signature of version 4");
    }
    // Version 2 does not list the headers that it signs. A proxy may have added these.
    let mut added: BTreeSet<_> = amazon_headers(head).into_iter().map(str::to_owned).collect();
    added.retain(|name| !has_effect(&head.method, name) && !head.query.contains_key(name));
    head.hoist(&V2_PARAMETERS)?;
    let [md5, kind] =
        ["content-md5", "content-type"].map(|name| head.header(name).unwrap_or_default());
    let start = |left_out: &BTreeSet<String>| {
        let mut start = format!("{}\n{md5}\n{kind}\n{expires}\n", head.method).into_bytes();
        let names = amazon_headers(head).into_iter().filter(|name| !left_out.contains(*name));
        names.for_each(|name| put_header(&mut start, head, name));
        start
    };
    let starts = BTreeSet::from([start(&BTreeSet::new()), start(&added)]);
    // Otherwise the holder of a URL could add `?acl` to it. No client signs `attributes`.
    let is_signed =
        |name: &str| is_subresource(name) && name != "attributes" || name.starts_with("response-");
    let mut query = String::new();
    for (name, value) in head.query.iter().filter(|(name, _)| is_signed(name)) {
        let (before, between) =
            (if query.is_empty() { '?' } else { '&' }, ["=", ""][usize::from(value.is_empty())]);
        query.push_str(&format!("{before}{name}{between}{value}"));
    }
    // Version 2 does not sign the host, so the path that it signs always has the bucket.
    let bucket = if head.is_virtual_hosted { format!("/{}", head.bucket) } else { String::new() };
    let mut paths = vec![format!("{bucket}{}", head.uri.path())];
    paths.extend(head.name.is_empty().then(|| format!("/{}/", escape(&head.bucket))));
    let texts = paths.iter().flat_map(|path| {
        starts.iter().map(|start| [start, path.as_bytes(), query.as_bytes()].concat())
    });
    let signature = BASE64_STANDARD.decode(signature.replace(' ', "+")).unwrap_or_default();
    Ok(Claim { key_id, signature, texts: texts.collect(), scope: None, unsigned: None })
}

fn amazon_headers(head: &Head) -> BTreeSet<&str> {
    head.headers
        .keys()
        .map(|name| name.as_str())
        .filter(|name| name.starts_with("x-amz-"))
        .collect()
}

/// A header as it is signed: its values joined by commas, with single spaces.
fn put_header(out: &mut Vec<u8>, head: &Head, name: &str) {
    let single_spaced = |value: &[u8]| {
        let words = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        words.collect::<Vec<_>>().join(&b' ')
    };
    let values = head.headers.get_all(name).iter().map(|value| single_spaced(value.as_bytes()));
    out.extend([name.as_bytes(), b":", &values.collect::<Vec<_>>().join(&b','), b"\n"].concat());
}

fn sha256_hex(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}

fn malformed(why: &str) -> Refusal {
    Refusal::new("AuthorizationHeaderMalformed", format!("the signature is malformed: {why}"))
}

fn mismatch(what: &str) -> Refusal {
    Refusal::new("SignatureDoesNotMatch", format!("{what} was not signed with this key's secret"))
}
