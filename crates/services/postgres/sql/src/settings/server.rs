//! What a session is told about its server.

/// The major version of PostgreSQL whose catalogs clients find. All SQL works with either.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PostgresVersion {
    /// `pg_dump` 15 refuses newer servers.
    #[default]
    V15,
    V17,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Server {
    pub version: PostgresVersion,
    pub has_tls: bool,
}

impl PostgresVersion {
    pub fn of_major(major: u32) -> Option<Self> {
        match major {
            15 => Some(Self::V15),
            17 => Some(Self::V17),
            _ => None,
        }
    }

    /// `server_version`.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::V15 => "15.18",
            Self::V17 => "17.10",
        }
    }

    /// `server_version_num`.
    fn number(self) -> &'static str {
        match self {
            Self::V15 => "150018",
            Self::V17 => "170010",
        }
    }
}

impl Server {
    /// The value of a setting that describes the server.
    pub(super) fn setting(self, name: &str) -> Option<&'static str> {
        match name {
            "server_version" => Some(self.version.text()),
            "server_version_num" => Some(self.version.number()),
            "ssl" => Some(if self.has_tls { "on" } else { "off" }),
            _ => None,
        }
    }
}
