//! The first packet of a connection, which has no type byte.

use super::frontend::{Malformed, get_text};
use bytes::{Buf, Bytes};

const CANCEL: u32 = 80_877_102;
const TLS: u32 = 80_877_103;
const GSS_ENCRYPTION: u32 = 80_877_104;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StartupPacket {
    /// The client asks whether it may begin a TLS handshake.
    Tls,
    /// The same for encryption by Kerberos, which is not served.
    GssEncryption,
    /// Stop the statement of another connection.
    Cancel {
        process_id: i32,
        secret: Bytes,
    },
    Startup(Startup),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Startup {
    /// The 0 of version 3.0.
    pub(crate) minor_version: u16,
    pub(crate) user: String,
    pub(crate) database: String,
    /// It also sends the commands of logical replication.
    pub(crate) replicates: bool,
    /// The other parameters, in their order.
    pub(crate) settings: Vec<(String, String)>,
    /// Options of the protocol itself. None is known.
    pub(crate) protocol_options: Vec<String>,
}

impl StartupPacket {
    /// Reads what follows the length.
    pub(crate) fn decode(mut packet: Bytes) -> Result<StartupPacket, Malformed> {
        let malformed = |_| Malformed("the startup packet is too short");
        match packet.try_get_u32().map_err(malformed)? {
            CANCEL => {
                let process_id = packet.try_get_i32().map_err(malformed)?;
                Ok(StartupPacket::Cancel { process_id, secret: packet })
            }
            TLS => Ok(StartupPacket::Tls),
            GSS_ENCRYPTION => Ok(StartupPacket::GssEncryption),
            version if version >> 16 == 3 => Startup::decode(version as u16, packet),
            _ => Err(Malformed("unsupported frontend protocol: this server speaks 3.0")),
        }
    }
}

impl Startup {
    fn decode(minor_version: u16, mut packet: Bytes) -> Result<StartupPacket, Malformed> {
        let mut startup = Startup { minor_version, ..Startup::default() };
        loop {
            let name = get_text(&mut packet)?;
            if name.is_empty() {
                break;
            }
            let value = get_text(&mut packet)?;
            match name.as_str() {
                "user" => startup.user = value,
                "database" => startup.database = value,
                "replication" if value == "database" => startup.replicates = true,
                "replication" if !["false", "off", "0", "no"].contains(&value.as_str()) => {
                    return Err(Malformed(
                        "physical replication is not supported: use replication=database",
                    ));
                }
                "replication" => {}
                "options" => startup.settings.extend(command_line(&value)),
                _ if name.starts_with("_pq_.") => startup.protocol_options.push(name),
                _ => startup.settings.push((name, value)),
            }
        }
        if startup.user.is_empty() {
            return Err(Malformed("no PostgreSQL user name specified in startup packet"));
        }
        if startup.database.is_empty() {
            startup.database.clone_from(&startup.user);
        }
        Ok(StartupPacket::Startup(startup))
    }
}

/// Settings in the form `-c name=value --name=value`. A backslash keeps the character after it.
fn command_line(options: &str) -> Vec<(String, String)> {
    let (mut words, mut word, mut characters) = (Vec::new(), String::new(), options.chars());
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            _ if character.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    let settings = words.iter().map(|word| word.trim_start_matches("--").trim_start_matches("-c"));
    let settings = settings.filter_map(|setting| setting.split_once('='));
    settings.map(|(name, value)| (name.replace('-', "_"), value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(version: u32, text: &str) -> Result<StartupPacket, Malformed> {
        StartupPacket::decode([&version.to_be_bytes()[..], text.as_bytes()].concat().into())
    }

    #[test]
    fn the_user_is_the_default_database_and_options_are_settings() {
        let options = "-c geqo=off --search-path=a\\ b";
        let text = format!("user\0ann\0options\0{options}\0_pq_.x\0on\0\0");
        let Ok(StartupPacket::Startup(startup)) = packet(3 << 16 | 2, &text) else {
            panic!("it is right")
        };
        assert_eq!((startup.minor_version, startup.database.as_str()), (2, "ann"));
        let setting = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(startup.settings, [setting("geqo", "off"), setting("search_path", "a b")]);
        assert_eq!(startup.protocol_options, ["_pq_.x"]);
    }

    #[test]
    fn other_versions_and_packets_without_a_user_are_refused() {
        assert!(packet(2 << 16, "user\0ann\0\0").is_err());
        assert!(packet(3 << 16, "database\0x\0\0").is_err());
        assert!(packet(3 << 16, "user\0ann\0").is_err(), "its end is missing");
        assert!(packet(3 << 16, "user\0ann\0replication\0true\0\0").is_err());
    }
}
