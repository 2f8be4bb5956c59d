//! Network addresses: inet and cidr, as bytes that sort as PostgreSQL sorts addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::data_type::{DataType, display_name, oid};
use super::datum::Datum;
use crate::error::{Error, state};

/// An address and how many of its bits name the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    pub address: IpAddr,
    pub prefix: u8,
}

impl Network {
    pub fn width(self) -> u8 {
        if self.address.is_ipv4() { 32 } else { 128 }
    }

    /// Without a prefix, the address is a single host.
    fn parse(text: &str, is_cidr: bool) -> Option<Self> {
        let (address, prefix) = match text.trim().split_once('/') {
            Some((address, prefix)) if prefix.bytes().all(|byte| byte.is_ascii_digit()) => {
                (address, Some(prefix.parse::<u8>().ok()?))
            }
            Some(_) => return None,
            None => (text.trim(), None),
        };
        if let Ok(address) = address.parse::<IpAddr>() {
            let network = Self { address, prefix: 0 };
            let prefix = prefix.unwrap_or(network.width());
            return (prefix <= network.width()).then_some(Self { prefix, ..network });
        }
        // `10.1/16`, and for networks `10.1` alone.
        if prefix.is_none() && !is_cidr {
            return None;
        }
        let mut bytes = [0_u8; 4];
        let mut count = 0;
        for word in address.split('.') {
            *bytes.get_mut(usize::from(count))? = word.parse().ok()?;
            count += 1;
        }
        let class = match bytes[0] {
            0..=127 => 8,
            128..=191 => 16,
            _ => 24,
        };
        let prefix = prefix.unwrap_or_else(|| class.max(8 * count));
        (prefix <= 32).then_some(Self { address: Ipv4Addr::from(bytes).into(), prefix })
    }

    /// The address with these bits behind the prefix.
    fn with_host(self, ones: bool) -> IpAddr {
        match self.address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.checked_shr(self.prefix.into()).unwrap_or(0);
                let bits = address.to_bits();
                Ipv4Addr::from_bits(if ones { bits | mask } else { bits & !mask }).into()
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.checked_shr(self.prefix.into()).unwrap_or(0);
                let bits = address.to_bits();
                Ipv6Addr::from_bits(if ones { bits | mask } else { bits & !mask }).into()
            }
        }
    }

    pub fn network(self) -> Self {
        Self { address: self.with_host(false), ..self }
    }

    pub fn broadcast(self) -> Self {
        Self { address: self.with_host(true), ..self }
    }

    /// The bits of the network are ones, or those behind them.
    pub fn mask(self, of_host: bool) -> Self {
        let ones: IpAddr = match self.address {
            IpAddr::V4(_) => Ipv4Addr::from_bits(u32::MAX).into(),
            IpAddr::V6(_) => Ipv6Addr::from_bits(u128::MAX).into(),
        };
        let zeros: IpAddr = match self.address {
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let base = Self { address: if of_host { zeros } else { ones }, prefix: self.prefix };
        Self { address: base.with_host(of_host), prefix: self.width() }
    }

    /// Whether all addresses of `other` belong to this network.
    pub fn contains(self, other: Self) -> bool {
        self.address.is_ipv4() == other.address.is_ipv4()
            && self.prefix <= other.prefix
            && Self { prefix: self.prefix, ..other }.network().address == self.network().address
    }

    /// The family and the network come first, so that bytes sort as addresses.
    pub fn to_datum(self) -> Datum {
        let mut bytes = vec![if self.address.is_ipv4() { 4 } else { 6 }];
        put_address(self.with_host(false), &mut bytes);
        bytes.push(self.prefix);
        put_address(self.address, &mut bytes);
        Datum::Bytes(bytes.into())
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let length = match bytes.first()? {
            4 => 4,
            _ => 16,
        };
        let prefix = *bytes.get(1 + length)?;
        Some(Self { address: address_of(bytes.get(2 + length..)?)?, prefix })
    }

    /// The address alone. An IPv4-compatible one ends in dotted form, as in `::1.2.3.4`.
    pub fn host(self) -> String {
        match self.address {
            IpAddr::V6(address) if let Ok(low @ 0x1_0000..) = u32::try_from(address.to_bits()) => {
                format!("::{}", Ipv4Addr::from_bits(low))
            }
            address => address.to_string(),
        }
    }

    pub fn text(self, is_cidr: bool) -> String {
        match self.prefix == self.width() && !is_cidr {
            true => self.host(),
            false => format!("{}/{}", self.host(), self.prefix),
        }
    }
}

fn put_address(address: IpAddr, out: &mut Vec<u8>) {
    match address {
        IpAddr::V4(address) => out.extend_from_slice(&address.octets()),
        IpAddr::V6(address) => out.extend_from_slice(&address.octets()),
    }
}

fn address_of(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        _ => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
    }
}

pub fn read_text(text: &str, data_type: DataType) -> Result<Datum, Error> {
    let is_cidr = data_type.oid == oid::CIDR;
    let network = Network::parse(text, is_cidr)
        .ok_or_else(|| super::text_form::invalid_text(data_type, text))?;
    if is_cidr && network.network() != network {
        let message = format!("invalid cidr value: \"{text}\"");
        let detail = "Value has bits set to right of mask.";
        return Err(Error::new(state::INVALID_TEXT, message).detail(detail));
    }
    Ok(network.to_datum())
}

pub fn write_text(bytes: &[u8], data_type: DataType, out: &mut Vec<u8>) {
    let text = Network::from_bytes(bytes).map(|network| network.text(data_type.oid == oid::CIDR));
    out.extend_from_slice(text.unwrap_or_default().as_bytes());
}

/// An inet as cidr: without the bits behind its prefix.
pub(crate) fn to_network(value: &Datum) -> Datum {
    match value {
        Datum::Bytes(bytes) => {
            Network::from_bytes(bytes).map_or(Datum::Null, |network| network.network().to_datum())
        }
        _ => Datum::Null,
    }
}

/// An inet as text, which always names the prefix.
pub(crate) fn full_text(value: &Datum) -> Datum {
    match value {
        Datum::Bytes(bytes) => Network::from_bytes(bytes)
            .map_or(Datum::Null, |network| Datum::text(network.text(true))),
        _ => Datum::Null,
    }
}

/// PostgreSQL's numbers of the two families.
const BINARY_FAMILIES: [u8; 2] = [2, 3];

pub(crate) fn write_binary(bytes: &[u8], data_type: DataType, out: &mut Vec<u8>) {
    let Some(network) = Network::from_bytes(bytes) else { return };
    let is_cidr = u8::from(data_type.oid == oid::CIDR);
    let family = BINARY_FAMILIES[usize::from(network.address.is_ipv6())];
    out.extend_from_slice(&[family, network.prefix, is_cidr, network.width() / 8]);
    put_address(network.address, out);
}

pub fn read_binary(bytes: &[u8], data_type: DataType) -> Result<Datum, Error> {
    let read = || {
        let [family, prefix, _, length, address @ ..] = bytes else { return None };
        let network = Network { address: address_of(address)?, prefix: *prefix };
        let expected = BINARY_FAMILIES[usize::from(network.address.is_ipv6())];
        let is_right = *family == expected && usize::from(*length) == address.len();
        let is_network = data_type.oid != oid::CIDR || network.network() == network;
        (is_right && *prefix <= network.width() && is_network).then(|| network.to_datum())
    };
    read().ok_or_else(|| {
        let message = format!("invalid address in external \"{}\" value", display_name(data_type));
        Error::new(state::INVALID_BINARY, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const INET: DataType = DataType::plain(oid::INET);
    const CIDR: DataType = DataType::plain(oid::CIDR);

    fn round_trip(text: &str, data_type: DataType) -> String {
        let Ok(Datum::Bytes(bytes)) = read_text(text, data_type) else { panic!("{text}") };
        let mut binary = Vec::new();
        write_binary(&bytes, data_type, &mut binary);
        let Ok(Datum::Bytes(bytes)) = read_binary(&binary, data_type) else { panic!("{text}") };
        let mut out = Vec::new();
        write_text(&bytes, data_type, &mut out);
        String::from_utf8(out).expect("addresses are ASCII")
    }

    #[test]
    fn both_forms_keep_the_address() {
        for text in ["10.1.2.3", "10.1.2.3/24", "::1", "2001:db8::/32", "::ffff:1.2.3.4"] {
            assert_eq!(round_trip(text, INET), text);
        }
        assert_eq!(round_trip("10.1", CIDR), "10.1.0.0/16");
        assert_eq!(round_trip("1.2.3.4", CIDR), "1.2.3.4/32");
        assert!(read_text("10.1", INET).is_err() && read_text("10.1.2.3/33", INET).is_err());
        assert!(read_text("10.1.2.3/8", CIDR).is_err());
    }

    #[test]
    fn networks_sort_before_their_hosts() {
        let order = ["9.9.9.9", "10.0.0.0/8", "10.1.2.3/8", "10.0.0.0/16", "10.0.0.1", "::"];
        let bytes: Vec<Vec<u8>> = order
            .iter()
            .map(|text| match read_text(text, INET) {
                Ok(Datum::Bytes(bytes)) => bytes.to_vec(),
                other => panic!("{other:?}"),
            })
            .collect();
        assert!(bytes.is_sorted());
    }
}
