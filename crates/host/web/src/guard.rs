//! Guard: keeps foreign web pages out, and tells browsers what the console's pages may do.

use crate::front_end::Visit;
use crate::refusal::Refusal;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};
use node::{Access, Surroundings, foreign_page_objection};

/// Pages run only this node's scripts, talk only to this node, and turn no text into markup.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'";

/// The headers of every response.
const HEADERS: [(HeaderName, &str); 6] = [
    (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
];

/// The pages that may use a route.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pages {
    Own,
    /// Also those of `web-origins`; and all while authentication is on, since a ticket decides.
    OfApplications,
}

/// Checks what holds for all routes.
pub(crate) fn admit(visit: &Visit, head: &Parts, pages: Pages) -> Result<(), Refusal> {
    let Parts { headers, uri, .. } = head;
    let is_guarded = visit.node.is_guarded();
    // Authentication may have been turned off since the handshake.
    if visit.is_waived && !is_guarded {
        let sentence = "while authentication is off, this port needs a client certificate";
        return Err(Refusal::Forbidden(sentence.to_owned()));
    }
    let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok());
    let is_named = origin.is_some_and(|origin| visit.port.config.names_origin(origin));
    if pages == Pages::OfApplications && (is_guarded || is_named) {
        return Ok(());
    }
    let mut advertised = visit.node.identity().client_urls.clone();
    advertised.extend(visit.port.advertised.clone());
    let Some(sentence) = objection(headers, uri, is_guarded, &advertised) else { return Ok(()) };
    let is_unnamed = pages == Pages::OfApplications && origin.is_some();
    let advice = if is_unnamed { "; web-origins can name this one" } else { "" };
    Err(Refusal::Forbidden(format!("{sentence}{advice}")))
}

pub(crate) fn add_headers(headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

fn objection(
    headers: &HeaderMap,
    uri: &Uri,
    is_guarded: bool,
    advertised: &[String],
) -> Option<&'static str> {
    // Browsers run on other machines too, so the rule for local clients holds for all.
    let rules = |is_guarded| {
        let around = Surroundings { is_local: true, is_guarded, advertised };
        foreign_page_objection(headers, uri, &around)
    };
    // A foreign page sends no `Origin` with an image or a link. It may link to the console itself.
    let site = headers.get("sec-fetch-site");
    let is_foreign = site.is_some_and(|site| site != "same-origin" && site != "none");
    if is_foreign && uri.path() != "/" {
        return Some("pages of other origins may not call this server");
    }
    let unknown_host = "without authentication, browsers must name this machine by its address, \
                        by localhost, or as advertise-web says";
    rules(true).or_else(|| rules(is_guarded).map(|_| unknown_host))
}
