//! Settings of the web port, beside its address.

use super::Settings;
use axum::http::Uri;
use std::net::IpAddr;

/// In `web-origins`: all pages that come from the browser's own machine.
const LOOPBACK: &str = "loopback";

/// How the web port is served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WebConfig {
    /// Whether browsers need no client certificate while authentication is on.
    pub skips_client_certificates: bool,
    /// The URL of Temporal's own web UI, without a final slash.
    pub temporal_ui: Option<String>,
    /// The only part that is served, if the other one is not.
    only: Option<WebPart>,
    /// In lower case.
    origins: Vec<String>,
}

/// What the web port can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebPart {
    Console,
    Documents,
}

impl WebConfig {
    pub(super) fn of(settings: &Settings) -> Result<WebConfig, String> {
        Ok(WebConfig {
            skips_client_certificates: settings.web_skip_client_cert.unwrap_or(false),
            temporal_ui: settings.temporal_ui.as_deref().map(link).transpose()?,
            only: settings.web_serves.as_deref().map(only_part).transpose()?.flatten(),
            origins: origins(settings.web_origins.as_deref().unwrap_or_default())?,
        })
    }

    #[must_use]
    pub fn serves(&self, part: WebPart) -> bool {
        self.only.is_none_or(|only| only == part)
    }

    /// Whether `web-origins` names the value of an `Origin` header.
    #[must_use]
    pub fn names_origin(&self, origin: &str) -> bool {
        let is_loopback = |host: &str| {
            let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
            host == "localhost" || address.is_ok_and(|address| address.is_loopback())
        };
        let Some(page) = web_address(origin) else { return false };
        self.origins.iter().any(|named| match named.as_str() {
            LOOPBACK => page.host().is_some_and(is_loopback),
            named => named.eq_ignore_ascii_case(origin),
        })
    }
}

fn only_part(list: &str) -> Result<Option<WebPart>, String> {
    let mut names: Vec<&str> = list.split(',').map(str::trim).collect();
    names.sort_unstable();
    match names[..] {
        ["console"] => Ok(Some(WebPart::Console)),
        ["documents"] => Ok(Some(WebPart::Documents)),
        ["console", "documents"] => Ok(None),
        _ => Err(format!("web-serves is {list:?}; it should be console, documents, or both")),
    }
}

fn origins(list: &str) -> Result<Vec<String>, String> {
    let origin = |named: &str| {
        let origin = named.trim_end_matches('/').to_ascii_lowercase();
        let is_bare = |page: Uri| page.path_and_query().is_none_or(|rest| rest == "/");
        if origin == LOOPBACK || web_address(&origin).is_some_and(is_bare) && !origin.contains('*')
        {
            return Ok(origin);
        }
        Err(format!(
            "web-origins has {named:?}; each should look like https://app.example, or be {LOOPBACK}"
        ))
    };
    list.split(',').map(str::trim).filter(|named| !named.is_empty()).map(origin).collect()
}

fn web_address(url: &str) -> Option<Uri> {
    url.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")))
}

/// Pages link to it, so other schemes such as `javascript:` must not pass.
fn link(url: &str) -> Result<String, String> {
    if web_address(url).is_some() {
        return Ok(url.trim_end_matches('/').to_owned());
    }
    Err(format!("temporal-ui is {url:?}; it should look like http://127.0.0.1:8080"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_origins_are_known() {
        let origins = origins("https://App.example/, loopback").expect("they are sound");
        let config = WebConfig { origins, ..WebConfig::default() };
        for own in ["https://app.example", "http://localhost:8000", "http://[::1]:1"] {
            assert!(config.names_origin(own), "{own}");
        }
        let similar = ["http://app.example", "https://app.example:1", "http://localhost.example"];
        for foreign in similar.into_iter().chain(["loopback", "null", ""]) {
            assert!(!config.names_origin(foreign), "{foreign}");
        }
        for list in ["app.example", "https://app.example/editor", "*", "https://*.example"] {
            assert!(super::origins(list).expect_err(list).starts_with("web-origins has"));
        }
    }

    #[test]
    fn the_port_serves_one_part_or_both() {
        assert_eq!(only_part("documents"), Ok(Some(WebPart::Documents)));
        assert_eq!(only_part("documents, console"), Ok(None));
        assert!(only_part("").is_err() && only_part("console,files").is_err());
    }

    #[test]
    fn only_web_addresses_become_links() {
        assert_eq!(
            link("https://ui.example/temporal/").as_deref(),
            Ok("https://ui.example/temporal")
        );
        for url in ["javascript:alert(1)", "ui.example:8080", "", "http://"] {
            assert!(link(url).expect_err(url).starts_with("temporal-ui is"), "{url}");
        }
    }
}
