//! Settings of the web port, beside its address.

use super::Settings;

/// How the web port is served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WebConfig {
    /// Whether browsers need no client certificate while authentication is on.
    pub skips_client_certificates: bool,
    /// The URL of Temporal's own web UI, without a final slash.
    pub temporal_ui: Option<String>,
}

impl WebConfig {
    pub(super) fn of(settings: &Settings) -> Result<WebConfig, String> {
        Ok(WebConfig {
            skips_client_certificates: settings.web_skip_client_cert.unwrap_or(false),
            temporal_ui: settings.temporal_ui.as_deref().map(link).transpose()?,
        })
    }
}

/// Pages link to it, so other schemes such as `javascript:` must not pass.
fn link(url: &str) -> Result<String, String> {
    let uri = url.parse::<axum::http::Uri>().ok();
    if uri.is_some_and(|uri| matches!(uri.scheme_str(), Some("http" | "https"))) {
        return Ok(url.trim_end_matches('/').to_owned());
    }
    Err(format!("temporal-ui is {url:?}; it should look like http://127.0.0.1:8080"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
