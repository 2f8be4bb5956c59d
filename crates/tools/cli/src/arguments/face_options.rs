//! Options of `start` for the protocols other than etcd's: `--NAME` and `--advertise-NAME` for each
//! row of `CLIENT_PROTOCOLS`.

use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches};
use clients::client_protocols::CLIENT_PROTOCOLS;
use node::{Protocol, Settings};

/// The addresses that are given, by the names of their options.
#[derive(Debug)]
pub struct FaceOptions(Vec<(String, String)>);

impl FaceOptions {
    /// # Panics
    /// If `protocols` lacks one that has an option.
    pub fn settings(self, protocols: &[Protocol]) -> Settings {
        let mut settings = Settings::default();
        for (name, address) in self.0 {
            let protocol = Protocol::of_setting(protocols, &name);
            settings.set_address(
                protocol.expect("the binary serves all protocols"),
                &name,
                address,
            );
        }
        settings
    }
}

fn names() -> impl Iterator<Item = &'static str> {
    CLIENT_PROTOCOLS.iter().map(|protocol| protocol.name).filter(|name| *name != "etcd")
}

fn advertising(name: &str) -> String {
    format!("advertise-{name}")
}

impl Args for FaceOptions {
    fn augment_args(command: Command) -> Command {
        let option = |name: &'static str| Arg::new(name).long(name);
        command.args(names().flat_map(|name| {
            let clients = match name {
                "web" => "the console's browsers".to_owned(),
                "redis-cluster" => "Redis Cluster clients".to_owned(),
                name => format!("{}{} clients", name[..1].to_uppercase(), &name[1..]),
            };
            let named = match name == "kafka" || name.starts_with("redis") || name == "sentinel" {
                true => ", then NAME=host:port for each further network",
                false => "",
            };
            let listen = format!("Listen address for {clients}: host:port{named} [default: off]");
            let reach = format!(
                "host:port at which {clients} reach this node{named} [default: as --{name}]"
            );
            [
                option(name).value_name("LISTEN").help(listen),
                // The parser borrows its names for as long as the process runs.
                option(advertising(name).leak()).value_name("ADDRESS").help(reach),
            ]
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        FaceOptions::augment_args(command)
    }
}

impl FromArgMatches for FaceOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<FaceOptions, Error> {
        let options = names().flat_map(|name| [name.to_owned(), advertising(name)]);
        let given =
            |name: String| matches.get_one::<String>(&name).map(|text| (name, text.clone()));
        Ok(FaceOptions(options.filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.extend(FaceOptions::from_arg_matches(matches)?.0);
        Ok(())
    }
}
