//! Addresses of the protocols other than etcd's. A protocol without an address is off.
//!
//! An entry `NAME=host:port` is a named listener, for the clients in another network.

use super::listen_url;
use super::listeners::transport;
use super::{Listen, Settings};
use std::collections::BTreeMap;

/// Most named listeners of one protocol. Group 0 stores 64 addresses for each member.
const NAMED_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 32;

/// A protocol other than etcd's. Its settings are `NAME` and `advertise-NAME`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The name of its face.
    pub name: &'static str,
    /// The port in examples.
    pub usual_port: u16,
}

/// What one source of settings says about a protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaceSettings {
    pub protocol: Protocol,
    /// `host:port`s at which to serve its clients.
    pub listen: Option<String>,
    /// `host:port` at which clients on other machines reach this member.
    pub advertised: Option<String>,
}

impl Settings {
    /// Sets the one of a protocol's two settings that has this name.
    pub fn set_address(&mut self, protocol: Protocol, name: &str, address: String) {
        let unsaid = FaceSettings { protocol, listen: None, advertised: None };
        let face = self.faces.entry(protocol.name).or_insert(unsaid);
        let setting = if name == protocol.name { &mut face.listen } else { &mut face.advertised };
        *setting = Some(address);
    }
}

impl Protocol {
    /// The protocol that a setting belongs to.
    #[must_use]
    pub fn of_setting(protocols: &[Protocol], name: &str) -> Option<Protocol> {
        names(protocols).find(|(known, _)| known == name).map(|(_, protocol)| protocol)
    }
}

/// The names of all settings of these protocols.
pub(super) fn names(protocols: &[Protocol]) -> impl Iterator<Item = (String, Protocol)> {
    let both =
        |one: &Protocol| [(one.name.to_owned(), *one), (format!("advertise-{}", one.name), *one)];
    protocols.iter().flat_map(both)
}

type Faces = BTreeMap<&'static str, FaceSettings>;

/// See [`Settings::or`].
pub(super) fn or(mut higher: Faces, lower: Faces) -> Faces {
    for (name, lower) in lower {
        let face = higher.entry(name).or_insert_with(|| lower.clone());
        face.listen = face.listen.take().or(lower.listen);
        face.advertised = face.advertised.take().or(lower.advertised);
    }
    higher
}

/// The addresses of one protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaceListen {
    /// The name of the protocol.
    pub face: &'static str,
    /// Not empty.
    pub listen: Vec<Listen>,
    /// `host:port` for clients on other machines; `None`: the address that is served.
    pub advertised: Option<String>,
    pub named: Vec<NamedListen>,
}

/// A listener whose clients are sent to the other members' listeners of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedListen {
    pub name: String,
    pub listen: Listen,
    /// `host:port` for its clients; `None`: the address that is served.
    pub advertised: Option<String>,
}

pub(super) fn read(settings: &Settings, has_certificate: bool) -> Result<Vec<FaceListen>, String> {
    let host = settings.name.as_deref().unwrap_or("this-host");
    let mut served = Vec::new();
    for FaceSettings { protocol, listen, advertised } in settings.faces.values() {
        let face = protocol.name;
        match listen {
            Some(listen) => {
                let reader = FaceReader { protocol: *protocol, has_certificate, host };
                served.push(reader.read(listen, advertised.as_deref())?);
            }
            None if advertised.is_some() => {
                return Err(format!("advertise-{face} needs {face}: set a listen address"));
            }
            None => {}
        }
    }
    Ok(served)
}

struct FaceReader<'a> {
    protocol: Protocol,
    has_certificate: bool,
    /// For examples.
    host: &'a str,
}

impl FaceReader<'_> {
    fn read(&self, listen: &str, advertised: Option<&str>) -> Result<FaceListen, String> {
        let face = self.protocol.name;
        let (unnamed, places) = split_names(face, listen)?;
        let setting = format!("advertise-{face}");
        let told = advertised.map(|list| split_names(&setting, list)).transpose()?;
        let (told, mut named_told) = told.unwrap_or_default();
        let unnamed =
            unnamed.ok_or_else(|| format!("{face} needs an address without a name too"))?;
        let listen = self.listens(&unnamed)?;
        let advertised = self.advertised(&listen[0], "", told.as_deref())?;
        let mut named = Vec::new();
        for (name, place) in places {
            let listen = self.listens(place)?.remove(0);
            let advertised =
                self.advertised(&listen, &format!("…,{name}="), named_told.remove(name))?;
            named.push(NamedListen { name: name.to_owned(), listen, advertised });
        }
        match named_told.keys().next() {
            Some(name) => Err(format!("{setting} names {name}, but {face} has no such listener")),
            None => Ok(FaceListen { face, listen, advertised, named }),
        }
    }

    fn listens(&self, list: &str) -> Result<Vec<Listen>, String> {
        let Protocol { name: face, usual_port } = self.protocol;
        let listen = |place: listen_url::Place| {
            let (transport, _) = transport(face, place.scheme, self.has_certificate)?;
            Ok(Listen { transport, address: place.address })
        };
        listen_url::places_like(face, list, usual_port)?.into_iter().map(listen).collect()
    }

    /// `prefix` stands before the address in an example.
    fn advertised(
        &self,
        listen: &Listen,
        prefix: &str,
        given: Option<&str>,
    ) -> Result<Option<String>, String> {
        let Protocol { name: face, usual_port } = self.protocol;
        if let Some(given) = given {
            let place = listen_url::place_like(&format!("advertise-{face}"), given, usual_port)?;
            return Ok(Some(place.address));
        }
        // Clients connect to the addresses that members announce, so these cannot be wildcards.
        match ["0.0.0.0:", "[::]:"].iter().find_map(|any| listen.address.strip_prefix(any)) {
            None => Ok(None),
            Some(port) => Err(format!(
                "{face} listens on every address, and clients of other machines must be told one: \
                 use, for example, --advertise-{face} {prefix}{}:{port}",
                self.host
            )),
        }
    }
}

/// Returns the list of the entries without a name, if there are any, and the others by name.
fn split_names<'a>(
    setting: &str,
    list: &'a str,
) -> Result<(Option<String>, BTreeMap<&'a str, &'a str>), String> {
    let (mut unnamed, mut named) = (Vec::new(), BTreeMap::new());
    for entry in list.split(',') {
        let Some((name, address)) = entry.trim().split_once('=') else {
            unnamed.push(entry);
            continue;
        };
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_plain) {
            return Err(format!(
                "{setting} has the name {name:?}: use up to {NAME_BYTES_MAX} letters, digits and \
                 dashes"
            ));
        }
        if named.insert(name, address).is_some() {
            return Err(format!("{setting} names {name} twice"));
        }
    }
    if named.len() > NAMED_MAX {
        return Err(format!("{setting} has {} names; at most {NAMED_MAX}", named.len()));
    }
    Ok(((!unnamed.is_empty()).then(|| unnamed.join(",")), named))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KAFKA: Protocol = Protocol { name: "kafka", usual_port: 9092 };

    fn settings(kafka: Option<&str>, advertised: Option<&str>) -> Settings {
        let (listen, advertised) = (kafka.map(str::to_owned), advertised.map(str::to_owned));
        let faces = [(KAFKA.name, FaceSettings { protocol: KAFKA, listen, advertised })].into();
        Settings { name: Some("n1".to_owned()), faces, ..Settings::default() }
    }

    #[test]
    fn each_address_comes_from_the_first_source_that_has_it() {
        let file =
            Settings::from_file("kafka = 'a:1'\nadvertise-kafka = 'a:2'", "q.toml", &[KAFKA]);
        let variables = [("QUORATE_KAFKA".to_owned(), "b:1".to_owned())];
        let environment = Settings::from_environment(variables.clone(), &[KAFKA]).expect("sound");
        let both = environment.or(file.expect("sound"));
        assert_eq!(both.faces, settings(Some("b:1"), Some("a:2")).faces);
        assert!(Settings::from_environment(variables, &[]).is_err(), "no such protocol");
        assert!(Settings::from_toml("kafka = 'a:1'", "q.toml").is_err(), "no such protocol");
    }

    #[test]
    fn a_protocol_is_served_where_a_setting_says() {
        assert_eq!(read(&settings(None, None), false), Ok(vec![]));
        let served = read(&settings(Some("127.0.0.1:9092"), None), false).expect("served");
        assert_eq!((served[0].face, served[0].advertised.as_deref()), ("kafka", None));
        let served = read(&settings(Some("0.0.0.0:9092"), Some("n1.example:9092")), false);
        let served = served.expect("served");
        assert_eq!(served[0].advertised.as_deref(), Some("n1.example:9092"));
    }

    #[test]
    fn a_named_listener_has_its_own_advertised_address() {
        let listen = Some("10.0.0.1:9092, outside=0.0.0.0:9094");
        let served = read(&settings(listen, Some("outside=example.com:1")), false).expect("served");
        let FaceListen { listen: unnamed, advertised, named, .. } = &served[0];
        assert_eq!((unnamed.len(), advertised), (1, &None));
        assert_eq!((&*named[0].name, &*named[0].listen.address), ("outside", "0.0.0.0:9094"));
        assert_eq!(named[0].advertised.as_deref(), Some("example.com:1"));
        for (listen, advertised, words) in [
            (listen, None, "--advertise-kafka …,outside=n1:9094"),
            (listen, Some("outside=a:1,inside=b:1"), "names inside"),
            (Some("outside=a:1"), None, "without a name"),
            (Some("a:1,x=a:2,x=a:3"), None, "twice"),
            (Some("a:1,x@y=a:2"), None, "has the name"),
        ] {
            let refused = read(&settings(listen, advertised), false).expect_err(words);
            assert!(refused.contains(words), "{refused}");
        }
    }

    #[test]
    fn clients_are_never_sent_to_every_address() {
        let refused = read(&settings(Some("0.0.0.0:9093"), None), false).expect_err("no address");
        assert!(refused.contains("--advertise-kafka n1:9093"), "{refused}");
        assert!(read(&settings(None, Some("n1:9092")), false).is_err());
        let both = settings(Some("0.0.0.0:9092,10.0.0.1:9093"), None);
        assert!(read(&both, false).is_err(), "clients are told the first");
    }
}
