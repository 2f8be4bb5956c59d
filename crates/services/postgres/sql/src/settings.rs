//! Settings: what SET changes and SHOW shows.
//!
//! Settings that tune PostgreSQL's own machinery are accepted and have no effect. Those that would
//! change results are obeyed, rejected, or accepted with a warning.

mod choices;
mod kilobytes;
mod known;
mod server;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql_types::collation::is_byte_order;
use sql_types::error::{Error, state};
use sql_types::value::date_style::DateStyle;
use sql_types::value::date_text::DateOrder;
use sql_types::value::interval_text::IntervalStyle;
use sql_types::value::text_form::Style;
use sql_types::value::time_zone::Zone;

pub use self::choices::SessionRoute;
pub(crate) use self::choices::{Isolation, PlanChoice};
use self::known::BY_NAME;
pub(crate) use self::known::Known;
pub use self::server::{PostgresVersion, Server};
use crate::SqlState;
use crate::catalog::collations::Locale;

pub(crate) const SEARCH_LANGUAGE: &str = "default_text_search_config";

pub(crate) const SIMILARITY: &str = "pg_trgm.similarity_threshold";
pub(crate) const WORD_SIMILARITY: &str = "pg_trgm.word_similarity_threshold";
pub(crate) const STRICT_WORD_SIMILARITY: &str = "pg_trgm.strict_word_similarity_threshold";

pub(crate) const HISTORY_RETENTION: &str = "quorate.history_retention";
pub(crate) const SLOT_LIMIT: &str = "max_slot_wal_keep_size";
/// Settings that use the disks of all databases. Only a superuser's ALTER DATABASE sets them.
pub(crate) const OF_DATABASES: [&str; 2] = [HISTORY_RETENTION, SLOT_LIMIT];
const PLAN_CHOICE: &str = "quorate.plan";
const REPEATABLE_READ: &str = "quorate.repeatable_read";

/// Settings that hosts ask for several times a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    Statement,
    Lock,
    IdleInTransaction,
    IdleSession,
}

/// The name of each [`Timeout`].
const TIMEOUTS: [&str; 4] = [
    "statement_timeout",
    "lock_timeout",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
];

/// Changes that clients are told about without asking.
const REPORTED: [&str; 11] = [
    "server_version",
    "server_encoding",
    "client_encoding",
    "application_name",
    "is_superuser",
    "session_authorization",
    "DateStyle",
    "IntervalStyle",
    "TimeZone",
    "integer_datetimes",
    "standard_conforming_strings",
];

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// By lower-case name: what differs from the defaults.
    changed: Arc<BTreeMap<String, String>>,
    /// What a session starts with, and RESET returns to.
    initial: Arc<BTreeMap<String, String>>,
    pub(crate) server: Server,
    pub(crate) style: Arc<Style>,
    pub(crate) search_path: Arc<[String]>,
    /// These two are not verified: see `Context::principal`.
    pub(crate) session_user: Arc<str>,
    /// That of SET ROLE, or the session user.
    pub(crate) role: Arc<str>,
    /// The owner of the innermost SECURITY DEFINER function that runs.
    definer: Option<Arc<str>>,
    /// `default_text_search_config` has its default.
    pub(crate) searches_english: bool,
    /// `session_replication_role` is `replica`: no trigger fires, and no foreign key is checked.
    pub(crate) is_replica: bool,
    pub(crate) plan_choice: PlanChoice,
    pub(crate) route: SessionRoute,
    /// What transactions begin with.
    pub(crate) default_isolation: Isolation,
    pub(crate) default_read_uncommitted: bool,
    pub(crate) default_read_only: bool,
    /// REPEATABLE READ means snapshot isolation, and not SERIALIZABLE.
    pub(crate) has_snapshot_isolation: bool,
    /// From which similarity on two texts are alike for `%`.
    pub(crate) similarity_threshold: f64,
    /// `work_mem`, in bytes.
    pub(crate) work_memory: usize,
    /// In bytes.
    pub(crate) temp_file_limit: Option<u64>,
    /// One for each of [`TIMEOUTS`].
    timeouts_millis: [u64; TIMEOUTS.len()],
}

impl Settings {
    pub(crate) fn new(user: &str) -> Self {
        let initial = BTreeMap::from([
            ("session_authorization".to_owned(), user.to_owned()),
            ("is_superuser".to_owned(), "on".to_owned()),
        ]);
        let initial = Arc::new(initial);
        let style = Arc::new(Style::default());
        let mut settings = Self {
            changed: initial.clone(),
            initial,
            server: Server::default(),
            style,
            search_path: Arc::from([]),
            session_user: Arc::default(),
            role: Arc::default(),
            definer: None,
            searches_english: true,
            is_replica: false,
            plan_choice: PlanChoice::Cheapest,
            route: SessionRoute::Auto,
            default_isolation: Isolation::default(),
            default_read_uncommitted: false,
            default_read_only: false,
            has_snapshot_isolation: false,
            similarity_threshold: 0.0,
            work_memory: 0,
            temp_file_limit: None,
            timeouts_millis: [0; TIMEOUTS.len()],
        };
        settings.refresh();
        settings
    }

    /// What the client asked for when it connected is what RESET returns to.
    pub(crate) fn keep_as_initial(&mut self) {
        self.initial = self.changed.clone();
    }

    /// Sets what an administrator has set for such sessions, unless the client said otherwise.
    pub(crate) fn begin_with(&mut self, values: BTreeMap<&str, &str>) {
        for (name, value) in values {
            if !self.changed.contains_key(name) {
                // A later version may know others.
                let _ = self.set(name, value);
            }
        }
        self.keep_as_initial();
    }

    /// The values that differ from the defaults, and those that RESET returns to.
    pub(crate) fn saved(&self) -> [&BTreeMap<String, String>; 2] {
        [&self.changed, &self.initial]
    }

    /// Takes over what another node has [saved](Self::saved).
    pub(crate) fn restore(&mut self, [changed, initial]: [BTreeMap<String, String>; 2]) {
        (self.changed, self.initial) = (Arc::new(changed), Arc::new(initial));
        self.refresh();
    }

    /// Shows the locale of the database, which no client can set.
    pub(crate) fn show_locale(&mut self, locale: &Locale) {
        for (name, value) in [("lc_collate", &locale.collate), ("lc_ctype", &locale.ctype)] {
            if let Some(value) = value {
                Arc::make_mut(&mut self.changed).insert(name.to_owned(), value.clone());
            }
        }
    }

    /// Shows the port that the client has reached, which no client can set.
    pub(crate) fn show_port(&mut self, port: u16) {
        Arc::make_mut(&mut self.changed).insert("port".to_owned(), port.to_string());
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let name = match name.bytes().any(|letter| letter.is_ascii_uppercase()) {
            true => Cow::Owned(name.to_ascii_lowercase()),
            false => Cow::Borrowed(name),
        };
        match self.changed.get(&*name) {
            Some(value) => Some(value),
            None => BY_NAME.get(&*name).map(|known| self.default_of(known)),
        }
    }

    pub(crate) fn default_of(&self, known: &Known) -> &'static str {
        self.server.setting(known.name).unwrap_or(known.default)
    }

    /// The name as it is shown.
    pub(crate) fn canonical(name: &str) -> String {
        let found = BY_NAME.get(&name.to_ascii_lowercase());
        found.map_or_else(|| name.to_owned(), |known| known.name.to_owned())
    }

    /// All settings with their values, sorted by name.
    pub(crate) fn all(&self) -> Vec<(String, String)> {
        let mut all: BTreeMap<String, (String, String)> = BY_NAME
            .iter()
            .map(|(key, known)| {
                (key.clone(), (known.name.to_owned(), self.default_of(known).to_owned()))
            })
            .collect();
        for (key, value) in self.changed.iter() {
            all.entry(key.clone()).or_insert_with(|| (key.clone(), String::new())).1 =
                value.clone();
        }
        all.into_values().collect()
    }

    /// The changed settings that the binder may read, as one text. It leaves out only those that
    /// differ between the sessions of an application, and that statements read as they run.
    pub(crate) fn for_binding(&self) -> String {
        let is_unread = |name: &str| {
            let is_custom = name.contains('.') && !BY_NAME.contains_key(name);
            is_custom || TIMEOUTS.contains(&name) || ["application_name", "port"].contains(&name)
        };
        let read = self.changed.iter().filter(|(name, _)| !is_unread(name));
        read.flat_map(|(name, value)| [name, "\0", value, "\0"]).collect()
    }

    /// Whether nothing was set since one became the copy of the other.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.changed, &other.changed)
    }

    pub(crate) fn reported_names() -> [&'static str; 11] {
        REPORTED
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let key = name.to_ascii_lowercase();
        let value = match BY_NAME.get(&key) {
            Some(known) => {
                let value = checked(known, value, self.get(name).unwrap_or_default())?;
                refuse_unbuilt(known, &value)?;
                value
            }
            None if key == "is_superuser" => {
                let message = "parameter \"is_superuser\" cannot be changed";
                return Err(Error::new(SqlState("55P02"), message));
            }
            None if key.contains('.') || self.initial.contains_key(&key) => value.to_owned(),
            None => return Err(unknown(name)),
        };
        self.reset_role_with(&key);
        Arc::make_mut(&mut self.changed).insert(key, value);
        self.refresh();
        Ok(())
    }

    pub(crate) fn reset(&mut self, name: &str) -> Result<(), Error> {
        let key = name.to_ascii_lowercase();
        if self.get(name).is_none() && !key.contains('.') {
            return Err(unknown(name));
        }
        self.reset_role_with(&key);
        match self.initial.get(&key) {
            Some(value) => Arc::make_mut(&mut self.changed).insert(key, value.clone()),
            None => Arc::make_mut(&mut self.changed).remove(&key),
        };
        self.refresh();
        Ok(())
    }

    /// What RESET returns to.
    pub(crate) fn reset_value(&self, name: &str) -> &str {
        let key = name.to_ascii_lowercase();
        let default = BY_NAME.get(&key).map_or("", |known| self.default_of(known));
        self.initial.get(&key).map_or(default, String::as_str)
    }

    /// Another session user has no role set.
    fn reset_role_with(&mut self, changed: &str) {
        if changed == "session_authorization" {
            Arc::make_mut(&mut self.changed).remove("role");
        }
    }

    /// The session user and its role stay.
    pub(crate) fn reset_all(&mut self) {
        let before = std::mem::replace(&mut self.changed, self.initial.clone());
        for name in ["session_authorization", "role", "is_superuser"] {
            if let Some(value) = before.get(name).filter(|it| self.initial.get(name) != Some(it)) {
                Arc::make_mut(&mut self.changed).insert(name.to_owned(), value.clone());
            }
        }
        self.refresh();
    }

    pub(crate) fn current_user(&self) -> &str {
        self.definer.as_ref().unwrap_or(&self.role)
    }

    pub(crate) fn has_definer(&self) -> bool {
        self.definer.is_some()
    }

    pub(crate) fn replace_definer(&mut self, definer: Option<Arc<str>>) -> Option<Arc<str>> {
        let outer = std::mem::replace(&mut self.definer, definer);
        self.refresh_path();
        outer
    }

    /// Only clients read this setting.
    pub(crate) fn show_superuser(&mut self, is_superuser: bool) {
        let value = if is_superuser { "on" } else { "off" };
        Arc::make_mut(&mut self.changed).insert("is_superuser".to_owned(), value.to_owned());
    }

    fn refresh_path(&mut self) {
        let path = self.get("search_path").unwrap_or_default().split(',');
        let path = path.map(|part| part.trim().trim_matches('"'));
        let path = path.map(|part| if part == "$user" { self.current_user() } else { part });
        self.search_path = path.filter(|part| !part.is_empty()).map(str::to_owned).collect();
    }

    /// The same settings, for what is stored in the default language.
    pub(crate) fn in_english(&self) -> Self {
        let mut settings = self.clone();
        Arc::make_mut(&mut settings.changed).remove(SEARCH_LANGUAGE);
        Self { searches_english: true, ..settings }
    }

    pub(crate) fn timeout(&self, timeout: Timeout) -> Option<Duration> {
        let millis = self.timeouts_millis[timeout as usize];
        (millis > 0).then(|| Duration::from_millis(millis))
    }

    /// Whether `client_min_messages` lets a notice of this severity pass.
    pub(crate) fn sends(&self, severity: &str) -> bool {
        const LEVELS: [&str; 5] = ["debug", "log", "notice", "warning", "error"];
        let level = |name: &str| {
            let name = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
            LEVELS.iter().position(|known| known.eq_ignore_ascii_case(name))
        };
        let least = match self.get("client_min_messages").unwrap_or_default() {
            "fatal" | "panic" => level("error"),
            name => level(name).or(level("notice")),
        };
        // INFO has no level, and is always sent.
        level(severity).is_none_or(|own| Some(own) >= least)
    }

    fn parsed_millis(&self, name: &str) -> u64 {
        self.get(name).and_then(read_duration).unwrap_or(0)
    }

    fn refresh(&mut self) {
        self.timeouts_millis = TIMEOUTS.map(|name| self.parsed_millis(name));
        let value = |name| self.get(name).unwrap_or_default();
        let digits = value("extra_float_digits").parse::<i32>();
        let style = Style {
            zone: Zone::named(value("TimeZone")).unwrap_or_else(Zone::utc),
            bytea_escape: value("bytea_output") == "escape",
            rounded_floats: digits.is_ok_and(|digits| digits < 1),
            interval_style: match value("IntervalStyle") {
                "iso_8601" => IntervalStyle::Iso,
                "sql_standard" => IntervalStyle::Standard,
                "postgres_verbose" => IntervalStyle::Verbose,
                _ => IntervalStyle::Postgres,
            },
            date_style: match value("DateStyle").split(',').next() {
                Some("SQL") => DateStyle::Sql,
                Some("Postgres") => DateStyle::Postgres,
                Some("German") => DateStyle::German,
                _ => DateStyle::Iso,
            },
            date_order: match value("DateStyle").rsplit(' ').next() {
                Some("DMY") => DateOrder::Dmy,
                Some("YMD") => DateOrder::Ymd,
                _ => DateOrder::Mdy,
            },
        };
        let user: Arc<str> = value("session_authorization").into();
        let role = if value("role") == "none" { user.clone() } else { value("role").into() };
        let is_replica = value("session_replication_role") == "replica";
        let plan_choice = PlanChoice::named(value(PLAN_CHOICE)).unwrap_or(PlanChoice::Cheapest);
        let isolation = Isolation::named(self.get("default_transaction_isolation"));
        let is_read_uncommitted = value("default_transaction_isolation") == "read uncommitted";
        let is_read_only = value("default_transaction_read_only") == "on";
        let [work_memory, temp_file_limit] =
            ["work_mem", "temp_file_limit"].map(|name| kilobytes::bytes(value(name)));
        let similarity_threshold = value(SIMILARITY).trim().parse().unwrap_or(0.0);
        let has_snapshot_isolation = value(REPEATABLE_READ) == "snapshot";
        let route = SessionRoute::named(value("quorate.route"));
        self.searches_english = value(SEARCH_LANGUAGE) == "pg_catalog.english";
        self.route = route;
        self.has_snapshot_isolation = has_snapshot_isolation;
        (self.default_isolation, self.default_read_only) = (isolation, is_read_only);
        self.default_read_uncommitted = is_read_uncommitted;
        self.is_replica = is_replica;
        self.similarity_threshold = similarity_threshold;
        self.work_memory = work_memory.unwrap_or(0) as usize;
        self.temp_file_limit = temp_file_limit;
        self.plan_choice = plan_choice;
        self.style = Arc::new(style);
        (self.session_user, self.role) = (user, role);
        self.refresh_path();
    }
}

/// The bytes of a checked [`SLOT_LIMIT`], whose unit is the megabyte.
pub(crate) fn read_slot_limit(value: &str) -> Option<u64> {
    value
        .trim()
        .parse::<u64>()
        .map_or_else(|_| kilobytes::bytes(value), |it| it.checked_mul(1 << 20))
}

/// The error for one of [`OF_DATABASES`] in a session or for a role.
pub(crate) fn only_of_databases(name: &str) -> Error {
    let message = format!("parameter \"{name}\" can be set only by ALTER DATABASE");
    Error::new(state::FEATURE_NOT_SUPPORTED, message)
}

/// The warning for a value that is kept and shown, but changes nothing.
pub(crate) fn without_effect(name: &str, value: &str) -> Option<Error> {
    let reason = match name.to_ascii_lowercase().as_str() {
        "lc_monetary" | "lc_numeric" | "lc_time" if !is_byte_order(value) => {
            "numbers and dates are written as in the locale \"C\""
        }
        "transaction_timeout" if read_duration(value) != Some(0) => "use statement_timeout",
        "exit_on_error" if ["on", "true"].contains(&value) => "errors do not end a session",
        _ => return None,
    };
    Some(Error::new(state::WARNING, format!("parameter \"{name}\" has no effect: {reason}")))
}

/// Only the defaults of these are built, and other values would give statements another meaning.
fn refuse_unbuilt(known: &Known, value: &str) -> Result<(), Error> {
    let is_fixed =
        ["array_nulls", "transform_null_equals", "timezone_abbreviations"].contains(&known.name);
    let is_option = |part: &str| ["", "set", "inherit"].contains(&&*part.trim().to_lowercase());
    if known.name == "createrole_self_grant" && !value.split(',').all(is_option) {
        return Err(invalid(known.name, value));
    }
    match is_fixed && !value.eq_ignore_ascii_case(known.default) {
        true => Err(Error::unsupported(format!("The value \"{value}\" of {}", known.name))),
        false => Ok(()),
    }
}

fn unknown(name: &str) -> Error {
    let message = format!("unrecognized configuration parameter \"{name}\"");
    Error::new(state::UNDEFINED_OBJECT, message)
}

fn invalid(name: &str, value: &str) -> Error {
    let message = format!("invalid value for parameter \"{name}\": \"{value}\"");
    Error::new(state::INVALID_PARAMETER_VALUE, message)
}

/// The value as SHOW returns it.
fn checked(known: &Known, value: &str, before: &str) -> Result<String, Error> {
    let name = known.name;
    match known.kind {
        "r" => {
            let message = format!("parameter \"{name}\" cannot be changed");
            Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
        }
        "b" => match value.to_ascii_lowercase().as_str() {
            "on" | "true" | "yes" | "1" | "t" => Ok("on".to_owned()),
            "off" | "false" | "no" | "0" | "f" => Ok("off".to_owned()),
            _ => {
                let message = format!("parameter \"{name}\" requires a Boolean value");
                Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
            }
        },
        "i" if name != "extra_float_digits" => {
            read_duration(value).ok_or_else(|| invalid(name, value))?;
            Ok(known.checked_number(value).unwrap_or_else(|_| value.to_owned()))
        }
        "k" => kilobytes::checked(name, value),
        "n" => known.checked_number(value),
        "e" => known.checked_label(value),
        _ => checked_text(name, value, before),
    }
}

fn checked_text(name: &str, value: &str, before: &str) -> Result<String, Error> {
    let lower = value.to_ascii_lowercase();
    let valid =
        match name {
            "TimeZone" => {
                // A number counts the hours east of Greenwich, unlike a name such as `UTC+3`.
                let hours = value.trim().parse::<f64>().ok().filter(|hours| hours.abs() < 24.0);
                let fixed = hours.map(|hours| (hours * 3600.0).round() as i64);
                return fixed
                    .map_or_else(|| Zone::named(value), Zone::fixed)
                    .map(|zone| zone.name().to_owned())
                    .ok_or_else(|| invalid(name, value));
            }
            "client_encoding" => {
                let plain: String = lower.chars().filter(char::is_ascii_alphanumeric).collect();
                if ["utf8", "unicode", "sqlascii"].contains(&plain.as_str()) {
                    return Ok(if plain == "sqlascii" { "SQL_ASCII" } else { "UTF8" }.to_owned());
                }
                return Err(invalid(name, value).hint("Only UTF8 is served."));
            }
            "DateStyle" => {
                return date_style(value, before).ok_or_else(|| invalid(name, value));
            }
            SEARCH_LANGUAGE => {
                // `Context::check_setting` looks for the configuration of a user.
                let found = sql_types::search::configuration_named(value);
                return Ok(found
                    .map_or_else(|_| value.to_owned(), |it| format!("pg_catalog.{}", it.name())));
            }
            "IntervalStyle" => ["postgres", "postgres_verbose", "sql_standard", "iso_8601"]
                .contains(&lower.as_str()),
            "session_replication_role" => ["origin", "replica", "local"].contains(&lower.as_str()),
            SIMILARITY | WORD_SIMILARITY | STRICT_WORD_SIMILARITY => {
                lower.trim().parse::<f64>().is_ok_and(|share| (0.0..=1.0).contains(&share))
            }
            PLAN_CHOICE => PlanChoice::named(&lower).is_some(),
            REPEATABLE_READ if !["serializable", "snapshot"].contains(&lower.as_str()) => {
                return Err(invalid(name, value).hint("Available values: serializable, snapshot."));
            }
            REPEATABLE_READ => true,
            "bytea_output" => ["hex", "escape"].contains(&lower.as_str()),
            "default_transaction_isolation" | "transaction_isolation" => {
                ["read committed", "read uncommitted", "repeatable read", "serializable"]
                    .contains(&lower.as_str())
            }
            _ => return Ok(value.to_owned()),
        };
    if valid { Ok(lower) } else { Err(invalid(name, value)) }
}

/// Style and order of dates; what is not named stays as it was.
fn date_style(value: &str, before: &str) -> Option<String> {
    let (mut style, mut order) = before.split_once(", ").unwrap_or(("ISO", "MDY"));
    let mut has_order = false;
    for word in value.split(',').map(str::trim) {
        let starts =
            |name: &str| word.len() >= name.len() && word[..name.len()].eq_ignore_ascii_case(name);
        let is = |name: &str| word.eq_ignore_ascii_case(name);
        match () {
            () if is("iso") => style = "ISO",
            () if is("sql") => style = "SQL",
            () if starts("postgres") => style = "Postgres",
            () if is("german") => {
                style = "German";
                order = if has_order { order } else { "DMY" };
            }
            () if is("ymd") => (order, has_order) = ("YMD", true),
            () if is("dmy") || starts("euro") => (order, has_order) = ("DMY", true),
            () if is("mdy") || is("us") || starts("noneuro") => (order, has_order) = ("MDY", true),
            () if is("default") => (style, order) = ("ISO", "MDY"),
            () => return None,
        }
    }
    Some(format!("{style}, {order}"))
}

/// `250`, `250ms`, `5s`, `1min`, `2h` or `1d` in milliseconds.
pub(crate) fn read_duration(text: &str) -> Option<u64> {
    let text = text.trim();
    let end = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let unit = match text[end..].trim() {
        "" | "ms" => 1,
        "s" => 1000,
        "min" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    text[..end].parse::<u64>().ok()?.checked_mul(unit)
}
