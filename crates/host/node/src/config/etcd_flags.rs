//! Maps etcd's flags and `ETCD_*` variables to settings of this program.
//!
//! A flag with an equivalent setting is accepted. A flag that tunes a mechanism which does not
//! exist here is ignored, with a note in the log (docs/reference/etcd.md lists these). A flag is
//! refused if ignoring it would break something that the user relies on. Flags that etcd does not
//! know are left to the settings.

/// How one of etcd's flags is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// It is the setting of the same name.
    Same,
    /// It is the setting of this name.
    Named(&'static str),
    /// It is ignored, for this reason.
    Ignored(&'static str),
    /// It is refused, for this reason, unless it has one of these values.
    Refused(&'static [&'static str], &'static str),
    /// It names etcd's configuration file.
    ConfigFile,
}

/// Whether a flag takes a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// `--flag`, `--flag=true`.
    Switch,
    /// `--flag value`, `--flag=value`.
    Value,
}

use Form::{Switch, Value};
use Meaning::{ConfigFile, Ignored, Named, Refused, Same};

const LOG: &str = "snapshots are taken, and the log is cut, when there is something to cut";
const ENGINE: &str = "the storage engine is another one and needs no such tuning";
const TUNED: &str = "connections keep the limits of docs/reference/etcd.md";
const ALWAYS: &str = "it is always so";
const CHECKED: &str = "replicas are compared all the time, whatever is set";
const LEASES: &str = "leases survive a change of leader, whatever is set";
const NO_V2: &str = "there is no v2 API and no v2 store";
const TRACES: &str = "traces name the node";
const ROTATION: &str = "have logrotate do it, with copytruncate";
const NO_PROXY: &str = "there is no proxy mode";
const ONE_CERTIFICATE: &str =
    "the certificate of peer-cert-file is shown to other nodes, too: it must be valid for both";
const NO_DISCOVERY: &str = "discovery services are not asked; set initial-cluster";

/// The names are without `experimental-`, a prefix that some versions of etcd require.
const FLAGS: &[(&str, Form, Meaning)] = &[
    ("name", Value, Same),
    ("data-dir", Value, Same),
    ("listen-client-urls", Value, Named("etcd")),
    ("listen-peer-urls", Value, Named("peer")),
    ("listen-client-http-urls", Value, Same),
    ("listen-metrics-urls", Value, Named("admin")),
    ("advertise-client-urls", Value, Named("advertise-etcd")),
    ("initial-advertise-peer-urls", Value, Same),
    ("initial-cluster", Value, Same),
    ("initial-cluster-token", Value, Same),
    ("initial-cluster-state", Value, Same),
    ("heartbeat-interval", Value, Named("heartbeat-ms")),
    ("election-timeout", Value, Named("election-ms")),
    ("log-level", Value, Same),
    ("quota-backend-bytes", Value, Same),
    ("auto-compaction-mode", Value, Same),
    ("auto-compaction-retention", Value, Same),
    ("max-request-bytes", Value, Same),
    ("max-txn-ops", Value, Same),
    ("auth-token", Value, Same),
    ("auth-token-ttl", Value, Same),
    ("bcrypt-cost", Value, Same),
    ("force-new-cluster", Switch, Same),
    ("cert-file", Value, Same),
    ("key-file", Value, Same),
    ("trusted-ca-file", Value, Same),
    ("client-cert-auth", Switch, Same),
    ("client-crl-file", Value, Same),
    ("client-cert-allowed-hostname", Value, Same),
    ("auto-tls", Switch, Same),
    ("peer-cert-file", Value, Same),
    ("peer-key-file", Value, Same),
    ("peer-trusted-ca-file", Value, Same),
    ("peer-client-cert-auth", Switch, Same),
    ("peer-crl-file", Value, Same),
    ("peer-cert-allowed-cn", Value, Same),
    ("peer-cert-allowed-hostname", Value, Same),
    ("peer-auto-tls", Switch, Same),
    ("peer-skip-client-san-verification", Switch, Same),
    ("self-signed-cert-validity", Value, Same),
    ("tls-min-version", Value, Same),
    ("tls-max-version", Value, Same),
    ("cipher-suites", Value, Same),
    ("client-cert-file", Value, Ignored("a node does not call its own clients' port")),
    ("client-key-file", Value, Ignored("a node does not call its own clients' port")),
    ("client-cert-allowed-cn", Value, Refused(&[], "give the users of these names a role")),
    ("peer-client-cert-file", Value, Ignored(ONE_CERTIFICATE)),
    ("peer-client-key-file", Value, Ignored(ONE_CERTIFICATE)),
    ("snapshot-count", Value, Ignored(LOG)),
    ("snapshot-catchup-entries", Value, Ignored(LOG)),
    // This name exists only in the configuration file.
    ("snapshot-catch-up-entries", Value, Ignored(LOG)),
    ("max-snapshots", Value, Ignored(LOG)),
    ("max-wals", Value, Ignored(LOG)),
    ("backend-bbolt-freelist-type", Value, Ignored(ENGINE)),
    ("backend-batch-interval", Value, Ignored(ENGINE)),
    ("backend-batch-limit", Value, Ignored(ENGINE)),
    ("bootstrap-defrag-threshold-megabytes", Value, Ignored(ENGINE)),
    ("stop-grpc-service-on-defrag", Switch, Ignored(ENGINE)),
    ("compaction-batch-limit", Value, Ignored(ENGINE)),
    ("compaction-sleep-interval", Value, Ignored(ENGINE)),
    ("txn-mode-write-with-shared-buffer", Switch, Ignored(ENGINE)),
    ("memory-mlock", Switch, Ignored(ENGINE)),
    ("max-concurrent-streams", Value, Same),
    ("grpc-keepalive-min-time", Value, Ignored(TUNED)),
    ("grpc-keepalive-interval", Value, Ignored(TUNED)),
    ("grpc-keepalive-timeout", Value, Ignored(TUNED)),
    ("raft-read-timeout", Value, Ignored(TUNED)),
    ("raft-write-timeout", Value, Ignored(TUNED)),
    ("socket-reuse-port", Switch, Ignored(TUNED)),
    ("socket-reuse-address", Switch, Ignored(ALWAYS)),
    ("watch-progress-notify-interval", Value, Same),
    ("initial-election-tick-advance", Switch, Ignored("the first election does not wait")),
    ("strict-reconfig-check", Switch, Same),
    ("pre-vote", Switch, Ignored(ALWAYS)),
    ("initial-corrupt-check", Switch, Ignored(CHECKED)),
    ("corrupt-check-time", Value, Ignored(CHECKED)),
    ("compact-hash-check-enabled", Switch, Ignored(CHECKED)),
    ("compact-hash-check-time", Value, Ignored(CHECKED)),
    ("enable-lease-checkpoint", Switch, Ignored(LEASES)),
    ("enable-lease-checkpoint-persist", Switch, Ignored(LEASES)),
    ("downgrade-check-time", Value, Ignored("there is no downgrade to look for")),
    ("max-learners", Value, Ignored("one node at a time may be a learner")),
    ("warning-apply-duration", Value, Ignored("durations are in the metrics")),
    ("warning-unary-request-duration", Value, Same),
    ("metrics", Value, Ignored("every metric is always there")),
    ("enable-pprof", Switch, Ignored("pprof is Go's; use perf")),
    ("enable-grpc-gateway", Switch, Ignored("the JSON gateway is always served")),
    ("cors", Value, Ignored("browsers of other origins are not let in")),
    ("host-whitelist", Value, Ignored("any host name is taken")),
    ("enable-v2", Switch, Ignored(NO_V2)),
    ("v2-deprecation", Value, Ignored(NO_V2)),
    // Flags of earlier versions of etcd.
    ("enable-v2v3", Value, Ignored(NO_V2)),
    ("wait-cluster-ready-timeout", Value, Ignored("a node serves once there is a leader")),
    ("debug", Switch, Ignored("set log-level")),
    ("log-package-levels", Value, Ignored("set log-level")),
    ("logger", Value, Ignored("set log-format")),
    ("log-format", Value, Same),
    ("log-outputs", Value, Same),
    ("enable-log-rotation", Switch, Ignored(ROTATION)),
    ("log-rotation-config-json", Value, Ignored(ROTATION)),
    ("enable-distributed-tracing", Switch, Same),
    ("distributed-tracing-address", Value, Same),
    ("distributed-tracing-sampling-rate", Value, Same),
    ("distributed-tracing-service-name", Value, Ignored(TRACES)),
    ("distributed-tracing-instance-id", Value, Ignored(TRACES)),
    ("feature-gates", Value, Ignored("these features are etcd's own")),
    ("discovery-fallback", Value, Ignored(NO_DISCOVERY)),
    ("discovery-proxy", Value, Ignored(NO_DISCOVERY)),
    ("discovery-srv-name", Value, Ignored(NO_DISCOVERY)),
    ("discovery-token", Value, Ignored(NO_DISCOVERY)),
    ("discovery-dial-timeout", Value, Ignored(NO_DISCOVERY)),
    ("discovery-request-timeout", Value, Ignored(NO_DISCOVERY)),
    ("discovery-keepalive-time", Value, Ignored(NO_DISCOVERY)),
    ("discovery-keepalive-timeout", Value, Ignored(NO_DISCOVERY)),
    ("discovery-insecure-transport", Switch, Ignored(NO_DISCOVERY)),
    ("discovery-insecure-skip-tls-verify", Switch, Ignored(NO_DISCOVERY)),
    ("discovery-cert", Value, Ignored(NO_DISCOVERY)),
    ("discovery-key", Value, Ignored(NO_DISCOVERY)),
    ("discovery-cacert", Value, Ignored(NO_DISCOVERY)),
    ("discovery-user", Value, Ignored(NO_DISCOVERY)),
    ("discovery-password", Value, Ignored(NO_DISCOVERY)),
    ("discovery", Value, Refused(&[], NO_DISCOVERY)),
    ("discovery-srv", Value, Refused(&[], NO_DISCOVERY)),
    ("discovery-endpoints", Value, Refused(&[], NO_DISCOVERY)),
    ("proxy", Value, Refused(&["off"], NO_PROXY)),
    ("proxy-failure-wait", Value, Ignored(NO_PROXY)),
    ("proxy-refresh-interval", Value, Ignored(NO_PROXY)),
    ("proxy-dial-timeout", Value, Ignored(NO_PROXY)),
    ("proxy-write-timeout", Value, Ignored(NO_PROXY)),
    ("proxy-read-timeout", Value, Ignored(NO_PROXY)),
    ("wal-dir", Value, Refused(&[], "the log is kept in data-dir; put that on the fast disk")),
    ("config-file", Value, ConfigFile),
    ("unsafe-no-fsync", Switch, Refused(&["false"], "nothing is acknowledged before its fsync")),
];

/// How the flag is handled; `None` if etcd has no flag of this name.
pub(super) fn meaning(name: &str) -> Option<Meaning> {
    find(name).map(|(_, _, meaning)| meaning)
}

fn find(name: &str) -> Option<(&'static str, Form, Meaning)> {
    let name = name.strip_prefix("experimental-").unwrap_or(name);
    FLAGS.iter().find(|(known, ..)| *known == name).copied()
}

/// A command line after etcd's flags were translated.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Translated {
    /// The arguments, without those that were ignored.
    pub arguments: Vec<String>,
    /// The ignored arguments and the reasons, for the log.
    pub notes: Vec<String>,
}

/// Translates etcd's flags into those of this program; other arguments stay as they are.
///
/// `config_file` is etcd's configuration file according to the environment; the command line may
/// name another one. If there is such a file, all other flags of etcd are ignored, as in etcd.
///
/// # Errors
/// One sentence about a flag of etcd's that is not supported.
pub fn translate(
    arguments: impl IntoIterator<Item = String>,
    mut config_file: Option<String>,
) -> Result<Translated, String> {
    let mut arguments = arguments.into_iter();
    let (mut own, mut etcds) = (Vec::new(), Vec::new());
    while let Some(argument) = arguments.next() {
        let (flag, value) = match argument.split_once('=') {
            Some((flag, value)) => (flag.to_owned(), Some(value.to_owned())),
            None => (argument.clone(), None),
        };
        // Go accepts one dash like two.
        let name = flag.strip_prefix("--").or_else(|| flag.strip_prefix('-')).unwrap_or("");
        let Some((_, form, meaning)) = find(name) else {
            let is_gos = !argument.starts_with("--") && name.len() > 1;
            let is_flag = is_gos && name.starts_with(|first: char| first.is_ascii_alphabetic());
            own.push(if is_flag { format!("-{argument}") } else { argument });
            continue;
        };
        let value = match (value, form) {
            (None, Value) => Some(arguments.next().ok_or_else(|| format!("{flag} wants a value"))?),
            (value, _) => value,
        };
        // An empty value means the default, as in etcd.
        if form == Value && value.as_deref() == Some("") && matches!(meaning, Same | Named(_)) {
            continue;
        }
        match (meaning, value) {
            (ConfigFile, Some(file)) => config_file = Some(file).filter(|file| !file.is_empty()),
            (meaning, value) => {
                // Remember the position: the subcommand must stay first, and is no argument of
                // etcd's.
                let place = own.len();
                etcds.push((place, flag, meaning, value));
            }
        }
    }
    match config_file {
        Some(file) => Ok(overruled(own, &etcds, &file)),
        None => spoken(own, etcds),
    }
}

/// An argument of etcd's: the number of our own arguments before it, its original text, its meaning
/// and its value.
type EtcdArgument = (usize, String, Meaning, Option<String>);

/// Drops etcd's flags, because its configuration file overrides them.
fn overruled(mut own: Vec<String>, etcds: &[EtcdArgument], file: &str) -> Translated {
    let flags: Vec<&str> = etcds.iter().map(|(_, flag, ..)| flag.as_str()).collect();
    let note = format!("{}: as with etcd, what {file} says counts instead", flags.join(", "));
    let notes = if flags.is_empty() { Vec::new() } else { vec![note] };
    own.push(format!("--config-file={file}"));
    Translated { arguments: own, notes }
}

fn spoken(own: Vec<String>, etcds: Vec<EtcdArgument>) -> Result<Translated, String> {
    let mut translated = Translated::default();
    let mut own = own.into_iter().enumerate().peekable();
    for (place, flag, meaning, value) in etcds {
        while let Some((_, argument)) = own.next_if(|(at, _)| *at < place) {
            translated.arguments.push(argument);
        }
        let name = flag.trim_start_matches('-');
        let name = match meaning {
            Same => name.strip_prefix("experimental-").unwrap_or(name),
            Named(own) => own,
            Ignored(_) | Refused(..) | ConfigFile => {
                let value = value.as_deref().unwrap_or("true");
                translated.notes.extend(without_meaning(&flag, meaning, value)?);
                continue;
            }
        };
        translated.arguments.push(match value {
            // Use `=`, because the value may begin with a dash.
            Some(value) => format!("--{name}={value}"),
            None => format!("--{name}"),
        });
    }
    translated.arguments.extend(own.map(|(_, argument)| argument));
    Ok(translated)
}

/// The note, or the refusal, for a flag or variable without an equivalent setting.
pub(super) fn without_meaning(
    origin: &str,
    meaning: Meaning,
    value: &str,
) -> Result<Option<String>, String> {
    match meaning {
        Ignored(reason) => Ok(Some(format!("{origin} is ignored: {reason}"))),
        Refused(harmless, _) if value.is_empty() || harmless.contains(&value) => Ok(None),
        Refused(_, reason) => Err(format!("{origin} is not possible: {reason}")),
        Same | Named(_) | ConfigFile => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> impl Iterator<Item = String> {
        line.split_whitespace().map(str::to_owned)
    }

    #[test]
    fn flags_are_put_into_our_words_in_every_form_that_go_takes() {
        let line = "--name n1 -data-dir=/d --listen-client-urls http://a:1 --client-cert-auth \
                    --auto-tls=false --heartbeat-interval=50 --cache-mib 8";
        let translated = translate(words(line), None).expect("sound");
        let expected = "--name=n1 --data-dir=/d --etcd=http://a:1 --client-cert-auth \
                        --auto-tls=false --heartbeat-ms=50 --cache-mib 8";
        assert_eq!(translated.arguments, words(expected).collect::<Vec<_>>());
        assert!(translated.notes.is_empty());
    }

    #[test]
    fn one_dash_is_as_good_as_two_for_our_own_flags_too() {
        let line = "start -version -cache-mib=8 -V --reserve-mib -5 -";
        let translated = translate(words(line), None).expect("sound");
        let expected = "start --version --cache-mib=8 -V --reserve-mib -5 -";
        assert_eq!(translated.arguments, words(expected).collect::<Vec<_>>());
    }

    #[test]
    fn an_empty_value_is_none() {
        let line = "start --data-dir= --listen-client-http-urls= --trusted-ca-file= --auto-tls=";
        let translated = translate(words(line), None).expect("sound");
        assert_eq!(translated.arguments, ["start", "--auto-tls="], "a switch has no empty value");
    }

    #[test]
    fn what_is_ignored_takes_its_value_along_and_is_told() {
        let line = "--snapshot-count 10000 --enable-pprof --logger=zap --pre-vote=false \
                    --experimental-initial-corrupt-check=true --name n1 --wal-dir= --proxy off";
        let translated = translate(words(line), None).expect("sound");
        assert_eq!(translated.arguments, ["--name=n1"]);
        assert_eq!(translated.notes.len(), 5, "{:?}", translated.notes);
        assert!(translated.notes[0].starts_with("--snapshot-count is ignored: "));
    }

    #[test]
    fn what_would_break_a_promise_is_refused() {
        for (line, word) in [
            ("--unsafe-no-fsync", "sync"),
            ("--wal-dir /fast", "data-dir"),
            ("--proxy=on", "proxy"),
            ("--discovery https://d/x", "initial-cluster"),
        ] {
            let sentence = translate(words(line), None).expect_err(line);
            assert!(sentence.contains(word) && !sentence.contains('\n'), "{line}: {sentence}");
        }
        let sentence = translate(words("--name"), None).expect_err("nothing follows");
        assert_eq!(sentence, "--name wants a value");
    }

    #[test]
    fn with_etcds_file_no_other_flag_of_etcds_counts() {
        let line = "start --name n1 --cache-mib 8 --config-file /e.yml --unsafe-no-fsync --json";
        let translated = translate(words(line), None).expect("the file counts");
        let expected = "start --cache-mib 8 --json --config-file=/e.yml";
        assert_eq!(translated.arguments, words(expected).collect::<Vec<_>>());
        assert_eq!(translated.notes.len(), 1, "{:?}", translated.notes);
        assert!(translated.notes[0].starts_with("--name, --unsafe-no-fsync: "));
        let named = translate(words("start --name n1"), Some("/e.yml".to_owned()));
        assert_eq!(named.expect("sound").arguments, ["start", "--config-file=/e.yml"]);
        let unset = translate(words("start --name n1 --config-file="), None).expect("sound");
        assert_eq!(unset.arguments, ["start", "--name=n1"]);
    }

    #[test]
    fn every_flag_that_has_a_setting_has_one() {
        for (name, _, meaning) in FLAGS {
            let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
            let read = crate::Settings::from_environment([(variable, "1".to_owned())], &[]);
            let unknown = read.as_ref().is_err_and(|error| error.contains("unknown setting"));
            assert!(!unknown, "{name}, {meaning:?}: {read:?}");
        }
    }

    #[test]
    fn no_flag_is_listed_twice() {
        let mut names: Vec<&str> = FLAGS.iter().map(|(name, ..)| *name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
