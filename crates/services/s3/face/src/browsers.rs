//! Browsers: which pages may call this port, what they may read (CORS), and what a stored page may
//! do.
//!
//! With authentication on, a page needs a signature or a public file like any other client. So a
//! bucket without CORS rules allows all origins. Invariant: with authentication off, only the pages
//! of `web-origins` pass, whatever a bucket's rules say.

use crate::front_end::Connection;
use crate::limits::{PREFLIGHT_HEADERS_MAX, PREFLIGHT_SECONDS};
use crate::outgoing::Reply;
use crate::refusal::{Result, refuse};
use crate::virtual_host::Addressing;
use crate::wire::cors_rules::METHODS;
use crate::wire::head::Head;
use hyper::{StatusCode, Uri};
use node::{Access, Surroundings, foreign_page_objection};
use s3_files::{Bucket, Code, Cors, CorsRule, Failure, Reader};

const ASKED_METHOD: &str = "access-control-request-method";
const ASKED_HEADERS: &str = "access-control-request-headers";

/// Refuses foreign pages while authentication is off.
pub(crate) fn admit(connection: &Connection, head: &Head, addressing: &Addressing) -> Result<()> {
    if is_welcome(connection, head) {
        return Ok(());
    }
    let foreign = "without authentication, only the pages of web-origins may call this server";
    let site = head.header("sec-fetch-site");
    if site.is_some_and(|site| !["none", "same-origin"].contains(&site)) {
        return refuse("AccessDenied", foreign);
    }
    // A browser elsewhere can be misled like one here.
    let is_browser = site.is_some()
        || head.headers.contains_key("origin")
        || head.header("user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"));
    let is_local = is_browser || connection.from.ip().is_loopback();
    let advertised = match addressing {
        Addressing::Host(host) => Some(format!("http://{host}")),
        _ => connection.shared.advertised.clone(),
    };
    let around = Surroundings { is_local, is_guarded: false, advertised: advertised.as_slice() };
    let objection = foreign_page_objection(&head.headers, &head.uri, &around);
    objection.map_or(Ok(()), |objection| refuse("AccessDenied", objection))
}

/// Whether any page may call, or this one is among `web-origins`.
pub(crate) fn is_welcome(connection: &Connection, head: &Head) -> bool {
    let web = &connection.shared.web;
    connection.node.is_guarded() || page_of(head).is_some_and(|page| web.names_origin(&page))
}

/// Images, media and links send no `Origin`. A page can withhold its `Referer`, but not forge it.
fn page_of(head: &Head) -> Option<String> {
    head.owned_header("origin").or_else(|| {
        let referrer: Uri = head.header("referer")?.parse().ok()?;
        Some(format!("{}://{}", referrer.scheme_str()?, referrer.authority()?))
    })
}

/// A request with an `Origin`.
pub(crate) struct CrossOrigin {
    bucket: String,
    origin: String,
    method: String,
}

impl CrossOrigin {
    pub(crate) fn of(head: &Head) -> Option<CrossOrigin> {
        let method = head.header(ASKED_METHOD).unwrap_or(head.method.as_str()).to_owned();
        Some(CrossOrigin {
            bucket: head.bucket.clone(),
            origin: head.owned_header("origin")?,
            method,
        })
    }

    /// Lets the page read the reply, if a rule allows it. This takes no read barrier: the call has
    /// had one, unless it was refused.
    pub(crate) async fn share(self, connection: &Connection, reply: Reply) -> Reply {
        let bucket = self.bucket.clone();
        let found = connection.store.read_here(move |names| rules_of(names, &bucket)).await;
        match found.ok().and_then(|cors| self.rule(cors.flatten(), &[])) {
            Some(rule) => self.allow(reply, &rule),
            None => reply,
        }
    }

    fn rule(&self, cors: Option<Cors>, headers: &[String]) -> Option<CorsRule> {
        cors.unwrap_or_else(open_rules).rule_for(&self.origin, &self.method, headers)
    }

    fn allow(&self, reply: Reply, rule: &CorsRule) -> Reply {
        let reply = match rule.origins.iter().any(|origin| origin == "*") {
            true => reply.with("access-control-allow-origin", "*"),
            false => reply
                .with("access-control-allow-origin", &self.origin)
                .with("access-control-allow-credentials", "true"),
        };
        let exposed = Some(rule.exposed_headers.join(", ")).filter(|list| !list.is_empty());
        reply
            .with("access-control-allow-methods", rule.methods.join(", "))
            .optional("access-control-expose-headers", exposed)
            .optional("access-control-max-age", rule.max_age_seconds.map(|age| age.to_string()))
    }
}

/// Answers `OPTIONS`. It needs no signature, and does not reveal whether a bucket exists.
pub(crate) async fn preflight(connection: &Connection, head: &Head) -> Result<Reply> {
    let Some(asked) = CrossOrigin::of(head).filter(|_| head.headers.contains_key(ASKED_METHOD))
    else {
        return refuse("BadRequest", "OPTIONS needs Origin and Access-Control-Request-Method");
    };
    let lists = head.headers.get_all(ASKED_HEADERS).iter();
    let names = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    let names = names.map(|name| String::from_utf8_lossy(name).trim().to_ascii_lowercase());
    let headers: Vec<String> = names.filter(|name| !name.is_empty()).collect();
    if headers.len() > PREFLIGHT_HEADERS_MAX {
        return refuse("BadRequest", format!("ask for at most {PREFLIGHT_HEADERS_MAX} headers"));
    }
    let bucket = head.bucket.clone();
    let cors = connection.store.read_all(move |names| rules_of(names, &bucket)).await?;
    let Some(rule) = asked.rule(cors.flatten(), &headers) else {
        let CrossOrigin { origin, method, .. } = asked;
        let text =
            format!("no CORS rule allows {method:.20} from {origin:.100} with these headers");
        return refuse("AccessForbidden", text);
    };
    let allowed = Some(headers.join(", ")).filter(|list| !list.is_empty());
    Ok(asked.allow(Reply::empty(), &rule).optional("access-control-allow-headers", allowed))
}

fn rules_of(names: &Reader, bucket: &str) -> std::result::Result<Option<Cors>, Failure> {
    match Bucket::allows_name(bucket).then(|| names.bucket(bucket)) {
        None => Ok(None),
        Some(Err(Failure::Refused(refusal))) if refusal.code() == Code::NoSuchBucket => Ok(None),
        Some(found) => names.setting(&found?),
    }
}

/// Of a bucket that has none. They allow no cookies.
fn open_rules() -> Cors {
    let rule = CorsRule {
        origins: vec!["*".to_owned()],
        methods: METHODS.map(str::to_owned).into(),
        headers: vec!["*".to_owned()],
        exposed_headers: vec!["ETag".to_owned(), "*".to_owned()],
        max_age_seconds: Some(PREFLIGHT_SECONDS),
    };
    Cors { rules: vec![rule], ..Cors::default() }
}

/// Adds what every reply tells a browser: a stored page runs no script, and has no origin.
///
/// A browser's player fetches its file a second time, which a sandbox would forbid.
pub(crate) fn confine(reply: Reply) -> Reply {
    let reply =
        reply.with("vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method");
    // The browser keeps the policy of the reply that it has.
    if reply.0.status() == StatusCode::NOT_MODIFIED {
        return reply;
    }
    let policy = match reply.0.headers().get("content-type").and_then(|kind| kind.to_str().ok()) {
        Some(kind) if is_media(kind) => "script-src 'none'; object-src 'none'; form-action 'none'",
        _ => "sandbox",
    };
    reply.with("content-security-policy", policy).with("x-content-type-options", "nosniff")
}

/// Browsers take the last type of a list, and render any type that ends in `+xml`.
fn is_media(content_type: &str) -> bool {
    let mut unquoted = content_type.split('"').step_by(2);
    let is_one = !unquoted.any(|text| text.contains(',')) && !content_type.contains('\\');
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let is_playable =
        ["audio/", "video/", "application/ogg"].iter().any(|it| essence.starts_with(it));
    is_one && is_playable && !essence.contains('+')
}

#[cfg(test)]
mod tests {
    use super::is_media;

    #[test]
    fn only_audio_and_video_leave_the_sandbox() {
        for media in ["audio/mpeg", "Video/WebM; codecs=\"vp8, opus\"", "application/ogg"] {
            assert!(is_media(media), "{media}");
        }
        let lists = ["audio/wav, text/html", "audio/wav; a=\"\\\"\", text/html"];
        for other in ["text/html", "image/svg+xml", "video/a+xml", ""].into_iter().chain(lists) {
            assert!(!is_media(other), "{other}");
        }
    }
}
