//! Environment variables that stand for the options of client commands. Flags win over them.
//!
//! `QUORATE_ENDPOINTS` comes before etcdctl's `ETCDCTL_ENDPOINTS`. etcdctl's other variables count
//! only with that one, since they belong to its cluster. Not here: the settings of a node.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory};

use crate::arguments::Arguments;

/// Options that have a variable. Those of one group come from one source.
const GROUPS: [&[&str]; 5] =
    [&["endpoints"], &["cacert"], &["cert", "key"], &["user"], &["password"]];

/// Options that say where the cluster is, in place of `--endpoints`.
const OTHER_ADDRESSES: [&str; 2] = ["kafka", "temporal"];

/// Adds the options that variables give. Also returns a note if they are etcdctl's.
pub fn add(
    mut arguments: Vec<OsString>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> (Vec<OsString>, Option<String>) {
    let all = Arguments::command();
    let Ok(matches) = all.clone().try_get_matches_from(&arguments) else {
        return (arguments, None);
    };
    let Some(command) = ClientCommand::of(&all, &matches) else { return (arguments, None) };
    let read = |prefix: &str, id: &str| {
        variable(&format!("{prefix}_{}", id.to_uppercase())).filter(|value| !value.is_empty())
    };
    let etcdctls = read("ETCDCTL", "endpoints")
        .filter(|_| command.is_open("endpoints") && read("QUORATE", "endpoints").is_none());
    let value = |id: &str| {
        read("QUORATE", id).or_else(|| read("ETCDCTL", id).filter(|_| etcdctls.is_some()))
    };
    let user =
        command.given.get_one::<String>("user").map(OsString::from).or_else(|| value("user"));
    let has_login = user.is_some_and(|user| user.as_encoded_bytes().contains(&b':'));
    let open = GROUPS.into_iter().filter(|ids| ids.iter().all(|id| command.is_open(id))).flatten();
    for id in open.filter(|id| **id != "password" || !has_login) {
        let Some(mut value) = value(id) else { continue };
        if *id == "user" && command.is_given("password") {
            value = value.to_string_lossy().split(':').next().unwrap_or_default().into();
        }
        let mut option = OsString::from(format!("--{id}="));
        option.push(value);
        arguments.insert(command.options_begin, option);
    }
    let note = etcdctls.map(|all| format!("asking {}, from ETCDCTL_ENDPOINTS", all.display()));
    (arguments, note)
}

/// A command that connects to a cluster, as it was typed.
struct ClientCommand<'a> {
    /// The command or subcommand that has the options for access.
    definition: &'a Command,
    given: &'a ArgMatches,
    /// Where its options can stand among the arguments.
    options_begin: usize,
}

impl<'a> ClientCommand<'a> {
    fn of(mut definition: &'a Command, mut given: &'a ArgMatches) -> Option<ClientCommand<'a>> {
        let mut options_begin = 1;
        while !has(definition, "user") {
            let (name, below) = given.subcommand()?;
            (definition, given) = (definition.find_subcommand(name)?, below);
            options_begin += 1;
        }
        let command = ClientCommand { definition, given, options_begin };
        // No variable may aim faults at a cluster.
        (definition.get_name() != "chaos" || command.is_given("endpoints")).then_some(command)
    }

    /// Whether a variable may set this option.
    fn is_open(&self, id: &str) -> bool {
        let is_placed = id == "endpoints" && OTHER_ADDRESSES.iter().any(|id| self.is_given(id));
        has(self.definition, id) && !self.is_given(id) && !is_placed
    }

    fn is_given(&self, id: &str) -> bool {
        let mut levels =
            std::iter::successors(Some(self.given), |level| Some(level.subcommand()?.1));
        levels.any(|level| {
            level.ids().any(|known| known == id)
                && level.value_source(id) == Some(ValueSource::CommandLine)
        })
    }
}

fn has(command: &Command, id: &str) -> bool {
    command.get_arguments().any(|option| option.get_id() == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(line: &str, variables: &[(&str, &str)]) -> (String, bool) {
        let arguments = format!("quorate {line}").split(' ').map(OsString::from).collect();
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into())
        };
        let (arguments, note) = add(arguments, variable);
        Arguments::command().try_get_matches_from(&arguments).expect("they are understood");
        (arguments[1..].join(" ".as_ref()).display().to_string(), note.is_some())
    }

    #[test]
    fn flags_win_over_own_variables_and_those_over_etcdctls() {
        let etcdctls = [("ETCDCTL_ENDPOINTS", "e:1"), ("ETCDCTL_USER", "eve:x")];
        let taken = "get --user=eve:x --endpoints=e:1 key".to_owned();
        assert_eq!(added("get key", &etcdctls), (taken, true));
        let both = [etcdctls[0], etcdctls[1], ("QUORATE_ENDPOINTS", "q:1")];
        assert_eq!(added("topics describe t", &both).0, "topics --endpoints=q:1 describe t");
        let password = [("QUORATE_PASSWORD", "x")];
        assert_eq!(added("status --user ann", &password).0, "status --password=x --user ann");
        assert_eq!(added("status --user ann:y", &password).0, "status --user ann:y");
        for line in ["topics describe t --endpoints f:1", "chaos", "dev", "start"] {
            assert_eq!(added(line, &both), (line.to_owned(), false));
        }
    }

    #[test]
    fn a_password_comes_from_the_flag_or_with_its_user() {
        let login = [("QUORATE_USER", "ann:x"), ("QUORATE_PASSWORD", "y")];
        assert_eq!(added("status", &login).0, "status --user=ann:x");
        assert_eq!(added("status --password z", &login).0, "status --user=ann --password z");
        assert_eq!(added("join --from f:1", &login).0, "join --user=ann:x --from f:1");
        let attached = "chaos --user=ann:x --endpoints f:1";
        assert_eq!(added("chaos --endpoints f:1", &login).0, attached);
        assert_eq!(added("chaos", &login).0, "chaos");
    }

    #[test]
    fn an_address_of_another_protocol_wins_too() {
        let etcdctls = [("ETCDCTL_ENDPOINTS", "e:1"), ("ETCDCTL_USER", "eve:x")];
        for line in ["workflows --temporal t:1", "topics delete t --kafka k:1"] {
            assert_eq!(added(line, &etcdctls), (line.to_owned(), false));
        }
    }

    /// Commands that run nodes, read files, or get their cluster in another way.
    const NO_CLIENTS: [&str; 21] = [
        "export postgres",
        "import postgres",
        "import redis",
        "init",
        "start",
        "join",
        "dev",
        "server start-dev",
        "restore",
        "snapshot status",
        "archive keygen",
        "archive verify",
        "archive expire",
        "standby status",
        "promote",
        "sim",
        "chaos",
        "failover",
        "lab",
        "document-jobs",
        "completions",
    ];

    /// A command that can be typed.
    struct Line {
        /// Its name, with those of the commands above it.
        words: String,
        /// With the arguments that it needs.
        whole: String,
    }

    fn all_lines(command: &Command, words: &str, lines: &mut Vec<Line>) {
        for below in command.get_subcommands() {
            let words = format!("{words} {}", below.get_name()).trim_start().to_owned();
            all_lines(below, &words, lines);
            if below.is_subcommand_required_set() {
                continue;
            }
            let mut whole = words.clone();
            let is_needed = |option: &&clap::Arg| {
                option.is_required_set()
                    || ["revision", "partitions", "to_offset", "hosts"]
                        .contains(&option.get_id().as_str())
            };
            for option in below.get_arguments().filter(is_needed) {
                let flag = option.get_long().map(|long| format!("--{long}=")).unwrap_or_default();
                let values = option.get_possible_values();
                let value = values.first().map_or("1", |value| value.get_name());
                whole = format!("{whole} {flag}{value}");
            }
            lines.push(Line { words, whole });
        }
    }

    #[test]
    #[ignore = "processes"]
    fn every_client_command_takes_the_same_options_and_variables() {
        let mut lines = Vec::new();
        all_lines(&Arguments::command(), "", &mut lines);
        let ids = GROUPS.concat();
        let flags: String = ids.iter().map(|id| format!(" --{id}=flag")).collect();
        for prefix in ["QUORATE", "ETCDCTL"] {
            let names = ids.iter().map(|id| format!("{prefix}_{}", id.to_uppercase()));
            let names: Vec<String> = names.collect();
            let variables: Vec<_> = names.iter().map(|name| (name.as_str(), "variable")).collect();
            for Line { words, whole } in &lines {
                let (taken, has_note) = added(whole, &variables);
                if NO_CLIENTS.contains(&words.as_str()) {
                    assert!(!has_note && (taken == *whole || words == "join"), "{taken}");
                    continue;
                }
                assert_eq!(taken.matches("=variable").count(), ids.len(), "{taken}");
                assert_eq!(has_note, prefix == "ETCDCTL", "{taken}");
                let with_flags = format!("{whole}{flags}");
                assert_eq!(added(&with_flags, &variables), (with_flags.clone(), false));
            }
        }
        assert!(lines.iter().any(|line| line.words == "role grant"), "subcommands are walked");
    }
}
