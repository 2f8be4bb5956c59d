//! The URLs of PostgreSQL's and Redis' clients, which may list several hosts. No error shows the
//! text, since it can hold a password.

use percent_encoding::percent_decode_str;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) scheme: String,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) hosts: Vec<Host>,
    /// Without its slash.
    pub(crate) path: String,
    pub(crate) parameters: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) port: Option<u16>,
}

impl Url {
    /// `None` if the text has no scheme.
    pub(crate) fn parse(text: &str) -> Option<Result<Url, String>> {
        let (scheme, rest) = text.split_once("://")?;
        let is_scheme = scheme.bytes().all(|byte| byte.is_ascii_alphanumeric());
        is_scheme.then(|| Url::after(scheme, rest))
    }

    fn after(scheme: &str, rest: &str) -> Result<Url, String> {
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let given = |text: &str| decoded(text).map(|text| Some(text).filter(|it| !it.is_empty()));
        let parameters = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').ok_or("a parameter has no value")?;
            Ok((decoded(name)?, decoded(value)?))
        });
        Ok(Url {
            scheme: scheme.to_owned(),
            user: given(user)?,
            password: given(password)?,
            hosts: hosts.split(',').map(host).collect::<Result<_, _>>()?,
            path: decoded(path.strip_prefix('/').unwrap_or(path))?,
            parameters: parameters.collect::<Result<_, String>>()?,
        })
    }
}

fn host(text: &str) -> Result<Host, String> {
    let (name, port) = match text.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
        Some((name, port)) => {
            let wrong = "a port is no number; write / and ? in a password as %2F and %3F";
            (name, Some(port.parse().map_err(|_| wrong)?))
        }
        None => (text, None),
    };
    Ok(Host { name: decoded(name.trim_matches(['[', ']']))?, port })
}

fn decoded(text: &str) -> Result<String, String> {
    let text = percent_decode_str(text).decode_utf8().ok().filter(|text| !text.contains('\0'));
    text.map(String::from).ok_or_else(|| "an escape is no text in UTF-8".to_owned())
}

/// `host:port`, with brackets around an IPv6 address.
pub(crate) fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_login_hosts_a_path_and_parameters() {
        let url = Url::parse("pg://a%40b:p@ss%2F@one:1,[::1]:2,[::2]/my%20db?x=1&y=%26");
        let host = |name: &str, port| Host { name: name.to_owned(), port };
        let expected = Url {
            scheme: "pg".into(),
            user: Some("a@b".into()),
            password: Some("p@ss/".into()),
            hosts: vec![host("one", Some(1)), host("::1", Some(2)), host("::2", None)],
            path: "my db".into(),
            parameters: vec![("x".into(), "1".into()), ("y".into(), "&".into())],
        };
        assert_eq!(url, Some(Ok(expected)));
        assert_eq!(Url::parse("host=a password=x://y"), None);
    }

    #[test]
    fn an_error_does_not_show_the_password() {
        let error = Url::parse("redis://ann:sec/ret@host").expect("a URL").expect_err("a slash");
        assert!(error.contains("%2F") && !error.contains("sec"), "{error}");
    }
}
