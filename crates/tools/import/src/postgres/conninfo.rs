//! Connection strings as libpq reads them ("Connection Strings" and "The Password File" in
//! PostgreSQL's manual). A parameter is obeyed or refused.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use clients::client_access::ClientAccess;

use crate::limits::CONNECT_TIME;
use crate::transport::{self, Trust, variable};
use crate::url::Url;

/// Each with the variable that gives it to `pg_dump`.
const PARAMETERS: [(&str, &str); 11] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("dbname", "PGDATABASE"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("application_name", "PGAPPNAME"),
];

type Parameters = BTreeMap<String, String>;

/// As an import sees it: the old server is PostgreSQL, and the new one is Quorate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Old,
    New,
}

#[derive(Clone)]
pub(super) struct Conninfo {
    pub(super) side: Side,
    /// What messages call the server.
    pub(super) title: &'static str,
    /// Any of them will do. A host that begins with a slash is the folder of a socket.
    pub(super) hosts: Vec<(String, u16)>,
    pub(super) tls: Tls,
    pub(super) connect_time: Duration,
    parameters: Parameters,
}

#[derive(Clone)]
pub(super) enum Tls {
    Off,
    Preferred(ClientAccess),
    Required(ClientAccess),
}

impl Conninfo {
    pub(super) fn parse(text: &str, side: Side) -> Result<Conninfo, String> {
        let mut parameters = Url::parse(text).map_or_else(|| keywords(text), |url| of_url(url?))?;
        parameters.retain(|_, value| !value.is_empty());
        let names = PARAMETERS.map(|(name, _)| name);
        if let Some(name) = parameters.keys().find(|name| !names.contains(&name.as_str())) {
            return Err(format!("the parameter {name} is unsupported: use {}", names.join(", ")));
        }
        let mut default = |name: &str, value: &str| {
            parameters.entry(name.to_owned()).or_insert_with(|| value.to_owned()).clone()
        };
        let (user, ports) = (default("user", "postgres"), default("port", "5432"));
        default("dbname", &user);
        default("application_name", "quorate import");
        let hosts = hosts(parameters.get("host").ok_or("name a host")?, &ports)?;
        let password = variable(if side == Side::Old { "PGPASSWORD" } else { "QUORATE_PASSWORD" });
        if let Some(password) = password {
            parameters.entry("password".to_owned()).or_insert(password);
        }
        let connect_time = match parameters.get("connect_timeout").map(|it| it.parse::<u16>()) {
            None | Some(Ok(0)) => CONNECT_TIME,
            Some(Ok(seconds)) => Duration::from_secs(seconds.into()),
            Some(Err(_)) => return Err("connect_timeout is a number of seconds".to_owned()),
        };
        Ok(Conninfo {
            title: if side == Side::Old { "the old server" } else { "Quorate" },
            side,
            hosts,
            tls: tls(&parameters)?,
            connect_time,
            parameters,
        })
    }

    /// Another database of the same server. A password file need not list it.
    pub(super) fn with_database(&self, name: &str) -> Conninfo {
        let passwords = self.hosts.iter().map(|(host, port)| self.password(host, *port));
        let password = passwords.max_by_key(String::len).unwrap_or_default();
        let mut other = self.clone();
        other.parameters.insert("password".to_owned(), password);
        other.parameters.insert("dbname".to_owned(), name.to_owned());
        other
    }

    /// For the parameters that have a default.
    pub(super) fn titled(self, title: &'static str) -> Conninfo {
        Conninfo { title, ..self }
    }

    /// In libpq's form, with the password, for another server that connects to this one.
    pub(super) fn keywords(&self) -> String {
        let mut parameters = self.parameters.clone();
        parameters.remove("application_name");
        let password = self.hosts.first().map(|(host, port)| self.password(host, *port));
        parameters
            .extend(password.filter(|it| !it.is_empty()).map(|it| ("password".to_owned(), it)));
        let escaped = |value: &str| value.replace('\\', "\\\\").replace('\'', "\\'");
        let pairs = parameters.iter().map(|(name, value)| format!("{name}='{}'", escaped(value)));
        pairs.collect::<Vec<_>>().join(" ")
    }

    pub(super) fn get(&self, name: &str) -> &str {
        &self.parameters[name]
    }

    pub(super) fn password(&self, host: &str, port: u16) -> String {
        let from_file = || {
            let path = variable("PGPASSFILE").or_else(|| Some(variable("HOME")? + "/.pgpass"))?;
            let is_private = std::fs::metadata(&path).ok()?.permissions().mode() & 0o077 == 0;
            let host = if host.starts_with('/') { "localhost" } else { host };
            let wanted = [host, &port.to_string(), self.get("dbname"), self.get("user")];
            listed_password(&std::fs::read_to_string(path).ok().filter(|_| is_private)?, wanted)
        };
        self.parameters.get("password").cloned().or_else(from_file).unwrap_or_default()
    }

    /// The variables that make libpq connect alike. `None` stands for one that must not be set.
    pub(super) fn environment(&self) -> impl Iterator<Item = (&'static str, Option<&String>)> {
        let given = PARAMETERS.map(|(name, variable)| (variable, self.parameters.get(name)));
        given.into_iter().chain([("PGHOSTADDR", None), ("PGSERVICE", None)])
    }
}

fn of_url(url: Url) -> Result<Parameters, String> {
    if !["postgresql", "postgres"].contains(&url.scheme.as_str()) {
        return Err(format!("{}:// is unknown: use postgresql://", url.scheme));
    }
    let hosts: Vec<_> = url.hosts.iter().map(|host| host.name.as_str()).collect();
    let ports: Vec<_> =
        url.hosts.iter().map(|host| host.port.unwrap_or(5432).to_string()).collect();
    let parts = [
        ("host", hosts.join(",")),
        ("port", ports.join(",")),
        ("user", url.user.unwrap_or_default()),
        ("password", url.password.unwrap_or_default()),
        ("dbname", url.path),
    ];
    Ok(parts
        .map(|(name, value)| (name.to_owned(), value))
        .into_iter()
        .chain(url.parameters)
        .collect())
}

/// `name=value` pairs. A value may be in single quotes, and a backslash escapes a character.
fn keywords(text: &str) -> Result<Parameters, String> {
    const WRONG: &str = "use postgresql://USER@HOST:PORT/NAME, or 'host=… user=… dbname=…'";
    let (mut parameters, mut rest) = (Parameters::new(), text.trim());
    while !rest.is_empty() {
        let (name, behind) = rest.split_once('=').ok_or(WRONG)?;
        let quoted = behind.trim_start().strip_prefix('\'');
        let (mut letters, mut value) =
            (quoted.unwrap_or(behind.trim_start()).chars(), String::new());
        loop {
            match (letters.next(), quoted) {
                (Some('\\'), _) => value.extend(letters.next()),
                (Some('\''), Some(_)) | (None, None) => break,
                (None, Some(_)) => return Err("a quote is not closed".to_owned()),
                (Some(letter), None) if letter.is_whitespace() => break,
                (Some(letter), _) => value.push(letter),
            }
        }
        if name.trim().contains(char::is_whitespace) {
            return Err(WRONG.to_owned());
        }
        parameters.insert(name.trim().to_owned(), value);
        rest = letters.as_str().trim_start();
    }
    Ok(parameters)
}

fn hosts(names: &str, ports: &str) -> Result<Vec<(String, u16)>, String> {
    let ports = ports.split(',').map(str::parse).collect::<Result<Vec<u16>, _>>();
    let (ports, names) = (ports.map_err(|_| "a port is no number")?, names.split(','));
    if ports.len() > 1 && ports.len() != names.clone().count() {
        return Err("name one port, or one for each host".to_owned());
    }
    Ok(names.map(str::to_owned).zip(ports.into_iter().cycle()).collect())
}

fn tls(parameters: &Parameters) -> Result<Tls, String> {
    let get = |name: &str| parameters.get(name).map(String::as_str);
    let named =
        get("sslrootcert").map(|it| if it == "system" { Trust::System } else { Trust::File(it) });
    let access = |trust| transport::tls(&trust, get("sslcert"), get("sslkey"));
    match get("sslmode").unwrap_or("prefer") {
        "disable" => Ok(Tls::Off),
        "allow" | "prefer" => access(named.unwrap_or(Trust::Anyone)).map(Tls::Preferred),
        "require" => access(named.unwrap_or(Trust::Anyone)).map(Tls::Required),
        "verify-ca" | "verify-full" => {
            access(named.ok_or("verifying a certificate needs sslrootcert")?).map(Tls::Required)
        }
        other => Err(format!("sslmode={other} is unknown")),
    }
}

/// The first line of `host:port:database:user:password` that matches.
fn listed_password(file: &str, wanted: [&str; 4]) -> Option<String> {
    file.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let (mut fields, mut letters) = (vec![String::new()], line.chars());
        while let Some(letter) = letters.next() {
            match letter {
                ':' => fields.push(String::new()),
                '\\' => fields.last_mut()?.extend(letters.next()),
                _ => fields.last_mut()?.push(letter),
            }
        }
        let matches = fields.iter().zip(wanted).all(|(field, it)| field == "*" || field == it);
        fields.into_iter().nth(4).filter(|_| matches)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_mean_the_same() {
        let forms = [
            r"host=a,b port = 1,2 user=ann password='it\'s so' dbname=my\ shop sslmode=disable",
            "postgres://ann:it's%20so@a:1,b:2/my%20shop?sslmode=disable",
        ];
        for text in forms {
            let found = Conninfo::parse(text, Side::Old).expect("it is understood");
            assert_eq!(found.hosts, [("a".to_owned(), 1), ("b".to_owned(), 2)]);
            assert_eq!([found.get("user"), found.get("dbname")], ["ann", "my shop"]);
            assert_eq!(found.password("a", 1), "it's so");
            assert!(matches!(found.tls, Tls::Off));
        }
    }

    #[test]
    fn what_is_not_obeyed_is_refused() {
        for (text, reason) in [
            ("shop", "use postgresql://"),
            ("dbname=shop", "name a host"),
            ("host=a channel_binding=require", "channel_binding is unsupported"),
            ("host=a sslmode=verify-full", "needs sslrootcert"),
            ("host=a,b,c port=1,2", "one for each host"),
            ("host=a password=top secret dbname=shop", "use postgresql://"),
            ("host='a", "quote"),
        ] {
            let error = Conninfo::parse(text, Side::New).err().expect("it is refused");
            assert!(error.contains(reason) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn the_first_matching_line_of_the_password_file_counts() {
        let file = "#a:*:*:*:no\nb:*:*:*:other\na:1\na:*:shop:ann:x\\:y\n*:*:*:*:last";
        assert_eq!(listed_password(file, ["a", "1", "shop", "ann"]).as_deref(), Some("x:y"));
        assert_eq!(listed_password(file, ["a", "1", "shop", "bob"]).as_deref(), Some("last"));
    }
}
