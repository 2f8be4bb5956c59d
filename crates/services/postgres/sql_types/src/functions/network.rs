//! Functions over network addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::error::state;
use crate::functions::{Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::network::Network;
use crate::work::Result;

pub static FUNCTIONS: &[Function] = &[
    function("host", &[INET], TEXT, |_, a, _| of(a, |network| Datum::text(network.host()))),
    function("text", &[INET], TEXT, |_, a, _| of(a, |network| Datum::text(network.text(true)))),
    function("abbrev", &[INET], TEXT, |_, a, _| of(a, |network| Datum::text(network.text(false)))),
    function("abbrev", &[CIDR], TEXT, |_, a, _| of(a, |network| Datum::text(abbreviated(network)))),
    function("family", &[INET], INT4, |_, a, _| {
        of(a, |network| Datum::Int(if network.address.is_ipv4() { 4 } else { 6 }))
    }),
    function("masklen", &[INET], INT4, |_, a, _| {
        of(a, |network| Datum::Int(network.prefix.into()))
    }),
    function("network", &[INET], CIDR, |_, a, _| of(a, |network| network.network().to_datum())),
    function("broadcast", &[INET], INET, |_, a, _| of(a, |network| network.broadcast().to_datum())),
    function("netmask", &[INET], INET, |_, a, _| of(a, |network| network.mask(false).to_datum())),
    function("hostmask", &[INET], INET, |_, a, _| of(a, |network| network.mask(true).to_datum())),
    function("inet_same_family", &[INET, INET], BOOL, |_, a, _| {
        compare(a, |one, other| one.address.is_ipv4() == other.address.is_ipv4())
    }),
    function("set_masklen", &[INET, INT4], INET, |_, a, _| with_prefix(a)),
    function("set_masklen", &[CIDR, INT4], CIDR, |_, a, _| {
        let changed = with_prefix(a)?;
        of(&[changed], |network| network.network().to_datum())
    }),
    function("inet_merge", &[INET, INET], CIDR, |_, a, _| merged(a)),
    function("~", &[INET], INET, |_, a, _| bitwise(a, "NOT", |bits, _| !bits)),
    function("&", &[INET, INET], INET, |_, a, _| bitwise(a, "AND", |one, other| one & other)),
    function("|", &[INET, INET], INET, |_, a, _| bitwise(a, "OR", |one, other| one | other)),
    function("+", &[INET, INT8], INET, |_, a, _| moved(&a[0], a[1].as_int(), true)),
    function("+", &[INT8, INET], INET, |_, a, _| moved(&a[1], a[0].as_int(), true)),
    function("-", &[INET, INT8], INET, |_, a, _| moved(&a[0], a[1].as_int(), false)),
    function("-", &[INET, INET], INT8, |_, a, _| distance(a)),
    function("macaddr8_set7bit", &[MACADDR8], MACADDR8, |_, a, _| {
        let Datum::Bytes(bytes) = &a[0] else { return Ok(Datum::Null) };
        let mut changed = bytes.to_vec();
        if let Some(first) = changed.first_mut() {
            *first |= 2;
        }
        Ok(Datum::Bytes(changed.into()))
    }),
    function("<<", &[INET, INET], BOOL, |_, a, _| {
        compare(a, |one, other| other.contains(one) && other.prefix < one.prefix)
    }),
    function("<<=", &[INET, INET], BOOL, |_, a, _| compare(a, |one, other| other.contains(one))),
    function(">>", &[INET, INET], BOOL, |_, a, _| {
        compare(a, |one, other| one.contains(other) && one.prefix < other.prefix)
    }),
    function(">>=", &[INET, INET], BOOL, |_, a, _| compare(a, Network::contains)),
    function("&&", &[INET, INET], BOOL, |_, a, _| {
        compare(a, |one, other| one.contains(other) || other.contains(one))
    }),
    function("~", &[MACADDR], MACADDR, |_, a, _| Ok(each_byte(a, |byte, _| !byte))),
    function("&", &[MACADDR, MACADDR], MACADDR, |_, a, _| Ok(each_byte(a, |x, y| x & y))),
    function("|", &[MACADDR, MACADDR], MACADDR, |_, a, _| Ok(each_byte(a, |x, y| x | y))),
    function("trunc", &[MACADDR], MACADDR, |_, a, _| Ok(manufacturer(&a[0]))),
    function("~", &[MACADDR8], MACADDR8, |_, a, _| Ok(each_byte(a, |byte, _| !byte))),
    function("&", &[MACADDR8, MACADDR8], MACADDR8, |_, a, _| Ok(each_byte(a, |x, y| x & y))),
    function("|", &[MACADDR8, MACADDR8], MACADDR8, |_, a, _| Ok(each_byte(a, |x, y| x | y))),
    function("trunc", &[MACADDR8], MACADDR8, |_, a, _| Ok(manufacturer(&a[0]))),
];

/// A network without the parts that lie behind its prefix, such as `10.1/16`.
fn abbreviated(network: Network) -> String {
    let prefix = usize::from(network.prefix);
    let address = match network.address {
        IpAddr::V4(address) => {
            let octets = address.octets().map(|octet| octet.to_string());
            octets[..prefix.div_ceil(8).max(1)].join(".")
        }
        IpAddr::V6(_) if prefix == 0 => "::".to_owned(),
        IpAddr::V6(address) => {
            let groups = &address.segments()[..prefix.div_ceil(16).max(2)];
            let hex = |part: &[u16]| {
                part.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":")
            };
            let zeros = |at: usize| groups[at..].iter().take_while(|group| **group == 0).count();
            let longest = (0..groups.len()).rev().max_by_key(|at| zeros(*at)).unwrap_or(0);
            match zeros(longest) {
                0 => hex(groups),
                count => {
                    format!("{}::{}", hex(&groups[..longest]), hex(&groups[longest + count..]))
                }
            }
        }
    };
    format!("{address}/{prefix}")
}

fn network(value: &Datum) -> Option<Network> {
    match value {
        Datum::Bytes(bytes) => Network::from_bytes(bytes),
        _ => None,
    }
}

fn of(arguments: &[Datum], result: impl Fn(Network) -> Datum) -> Result<Datum> {
    Ok(network(&arguments[0]).map_or(Datum::Null, result))
}

fn compare(arguments: &[Datum], holds: impl Fn(Network, Network) -> bool) -> Result<Datum> {
    let both = network(&arguments[0]).zip(network(&arguments[1]));
    Ok(both.map_or(Datum::Null, |(one, other)| Datum::Bool(holds(one, other))))
}

/// Both as numbers, if they are of one family.
fn numbers(arguments: &[Datum], sizes: &str) -> Result<Option<(Network, u128, Network, u128)>> {
    let one = network(&arguments[0]);
    let other = network(arguments.last().unwrap_or(&Datum::Null));
    let Some((one, other)) = one.zip(other) else { return Ok(None) };
    if one.address.is_ipv4() != other.address.is_ipv4() {
        return refuse(state::INVALID_PARAMETER_VALUE, sizes);
    }
    Ok(Some((one, number(one.address), other, number(other.address))))
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn with_number(network: Network, bits: u128) -> Network {
    let address = match network.address {
        IpAddr::V4(_) => Ipv4Addr::from_bits(bits as u32).into(),
        IpAddr::V6(_) => Ipv6Addr::from_bits(bits).into(),
    };
    Network { address, ..network }
}

/// Of one address, or of two.
fn bitwise(arguments: &[Datum], name: &str, compute: fn(u128, u128) -> u128) -> Result<Datum> {
    let sizes = format!("cannot {name} inet values of different sizes");
    let both = numbers(arguments, &sizes)?;
    Ok(both.map_or(Datum::Null, |(one, left, other, right)| {
        let prefix = one.prefix.max(other.prefix);
        with_number(Network { prefix, ..one }, compute(left, right)).to_datum()
    }))
}

fn moved(address: &Datum, by: Option<i64>, forward: bool) -> Result<Datum> {
    let (Some(network), Some(by)) = (network(address), by) else { return Ok(Datum::Null) };
    let bits = number(network.address);
    let distance = u128::from(by.unsigned_abs());
    let moved = match (by >= 0) == forward {
        true => bits.checked_add(distance),
        false => bits.checked_sub(distance),
    };
    let last = if network.address.is_ipv4() { u128::from(u32::MAX) } else { u128::MAX };
    match moved.filter(|bits| *bits <= last) {
        Some(bits) => Ok(with_number(network, bits).to_datum()),
        None => refuse(state::NUMERIC_OUT_OF_RANGE, "result is out of range"),
    }
}

fn distance(arguments: &[Datum]) -> Result<Datum> {
    let sizes = "cannot subtract inet values of different sizes";
    let Some((_, left, _, right)) = numbers(arguments, sizes)? else { return Ok(Datum::Null) };
    let apart = i64::try_from(left.abs_diff(right)).ok();
    match apart {
        Some(apart) => Ok(Datum::Int(if left < right { -apart } else { apart })),
        None => refuse(state::NUMERIC_OUT_OF_RANGE, "result is out of range"),
    }
}

/// The smallest network that has both.
fn merged(arguments: &[Datum]) -> Result<Datum> {
    let sizes = "cannot merge addresses from different families";
    let Some((one, left, other, right)) = numbers(arguments, sizes)? else {
        return Ok(Datum::Null);
    };
    let unused = 128 - u32::from(one.width());
    let common = (left ^ right).leading_zeros() - unused;
    let prefix = one.prefix.min(other.prefix).min(u8::try_from(common).unwrap_or(u8::MAX));
    Ok(Network { prefix, ..one }.network().to_datum())
}

fn with_prefix(arguments: &[Datum]) -> Result<Datum> {
    let Some(network) = network(&arguments[0]) else { return Ok(Datum::Null) };
    let wanted = arguments[1].as_int().unwrap_or(-1);
    let prefix = if wanted == -1 { i64::from(network.width()) } else { wanted };
    match u8::try_from(prefix) {
        Ok(prefix) if prefix <= network.width() => Ok(Network { prefix, ..network }.to_datum()),
        _ => refuse(state::INVALID_PARAMETER_VALUE, format!("invalid mask length: {prefix}")),
    }
}

/// Of one MAC address, or of two.
fn each_byte(arguments: &[Datum], compute: fn(u8, u8) -> u8) -> Datum {
    let pairs = arguments[0].as_bytes().iter().zip(arguments[arguments.len() - 1].as_bytes());
    Datum::Bytes(pairs.map(|(one, other)| compute(*one, *other)).collect())
}

/// A MAC address with only its first three bytes.
fn manufacturer(address: &Datum) -> Datum {
    let bytes = address.as_bytes().iter().enumerate();
    Datum::Bytes(bytes.map(|(at, byte)| if at < 3 { *byte } else { 0 }).collect())
}
