//! Addresses of the protocols other than etcd's. A protocol without an address is off.

use super::listen_url;
use super::listeners::transport;
use super::{Listen, Settings};
use std::collections::BTreeMap;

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
}

pub(super) fn read(settings: &Settings, has_certificate: bool) -> Result<Vec<FaceListen>, String> {
    let mut served = Vec::new();
    for FaceSettings { protocol, listen: places, advertised } in settings.faces.values() {
        let Protocol { name: face, usual_port } = *protocol;
        let Some(places) = places else {
            if advertised.is_some() {
                return Err(format!("advertise-{face} needs {face}: set a listen address"));
            }
            continue;
        };
        let listen = |place: listen_url::Place| {
            let (transport, _) = transport(face, place.scheme, has_certificate)?;
            Ok::<_, String>(Listen { transport, address: place.address })
        };
        let listen = listen_url::places_like(face, places, usual_port)?.into_iter().map(listen);
        let listen = listen.collect::<Result<Vec<_>, _>>()?;
        let advertised = match advertised {
            Some(address) => Some(
                listen_url::place_like(&format!("advertise-{face}"), address, usual_port)?.address,
            ),
            None => None,
        };
        let is_any = |listen: &Listen| {
            ["0.0.0.0:", "[::]:"].iter().any(|any| listen.address.starts_with(any))
        };
        if advertised.is_none() && listen.first().is_some_and(is_any) {
            // Clients connect to the addresses that members announce, so these cannot be wildcards.
            let port = listen[0].address.rsplit_once(':').map_or("0", |(_, port)| port);
            return Err(format!(
                "{face} listens on every address, and clients of other machines must be told one: \
                 use, for example, --advertise-{face} {}:{port}",
                settings.name.as_deref().unwrap_or("this-host")
            ));
        }
        served.push(FaceListen { face, listen, advertised });
    }
    Ok(served)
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
    fn clients_are_never_sent_to_every_address() {
        let refused = read(&settings(Some("0.0.0.0:9093"), None), false).expect_err("no address");
        assert!(refused.contains("--advertise-kafka n1:9093"), "{refused}");
        assert!(read(&settings(None, Some("n1:9092")), false).is_err());
        let both = settings(Some("0.0.0.0:9092,10.0.0.1:9093"), None);
        assert!(read(&both, false).is_err(), "clients are told the first");
    }
}
