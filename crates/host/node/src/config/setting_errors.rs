//! Turns the errors of the TOML decoder into sentences that name the setting and what to write.

use super::{Protocol, Settings};
use serde::de::{Deserializer, Error, Visitor};
use std::fmt;
use toml::de::DeTable;
use toml::{Table, Value};

const UNKNOWN: &str = "unknown field `";

/// For an error at this byte of a file.
pub(super) fn in_file(
    text: &str,
    at: usize,
    error: &toml::de::Error,
    protocols: &[Protocol],
) -> String {
    let table = DeTable::parse(text).map(toml::Spanned::into_inner).unwrap_or_default();
    let setting = table.iter().find(|(_, value)| value.span().contains(&at));
    match (setting, expectation(error.message())) {
        (Some((name, value)), Some(expected)) => {
            let written = text.get(value.span()).and_then(|value| value.lines().next());
            format!("{} is {}; it should be {expected}", name.get_ref(), written.unwrap_or(""))
        }
        _ => sentence_for(error, protocols),
    }
}

/// For an error whose caller names the value. Leaves out the decoder's list of all settings, some
/// of which are hidden.
pub(super) fn sentence(error: &toml::de::Error) -> String {
    sentence_for(error, &[])
}

fn sentence_for(error: &toml::de::Error, protocols: &[Protocol]) -> String {
    let said = error.message().replace('\n', " ");
    if let Some(expected) = expectation(&said) {
        return format!("it should be {expected}");
    }
    let Some((name, _)) = said.strip_prefix(UNKNOWN).and_then(|rest| rest.split_once("`, ")) else {
        return said;
    };
    let meant = name.trim_start_matches('-').to_ascii_lowercase().replace('_', "-");
    match is_setting(&meant) || Protocol::of_setting(protocols, &meant).is_some() {
        true => format!("unknown setting `{name}`; write `{meant}`"),
        false => format!("unknown setting `{name}`; quorate start --help lists those there are"),
    }
}

/// What a value of the wrong type should be.
fn expectation(message: &str) -> Option<&'static str> {
    let (_, expected) = message.strip_prefix("invalid ")?.rsplit_once(", expected ")?;
    Some(match expected.trim() {
        "a boolean" => "true or false",
        "u64" | "usize" => "a whole number from 0 on, without quotes",
        "u32" => "a whole number from 0 to 4294967295, without quotes",
        "i64" => "a whole number, without quotes",
        TEXT_OR_NUMBER => TEXT_OR_NUMBER,
        _ => "a text in quotes",
    })
}

fn is_setting(name: &str) -> bool {
    let single: Table = [(name.to_owned(), Value::Boolean(true))].into_iter().collect();
    !single.try_into::<Settings>().is_err_and(|error| error.message().starts_with(UNKNOWN))
}

const TEXT_OR_NUMBER: &str = "a whole number, or a duration in quotes";

/// Reads a setting that is a number in some cases and a text in others.
pub(super) fn text_or_number<'de, D: Deserializer<'de>>(
    value: D,
) -> Result<Option<String>, D::Error> {
    value.deserialize_any(TextOrNumber).map(Some)
}

struct TextOrNumber;

impl Visitor<'_> for TextOrNumber {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(TEXT_OR_NUMBER)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Retention;
    use std::time::Duration;

    fn refusal(line: &str) -> String {
        let protocols = [Protocol { name: "kafka", usual_port: 9092 }];
        let read = Settings::from_file(&format!("rack = 'a'\n{line}\n"), "q.toml", &protocols);
        let refusal = read.and_then(Settings::resolve).expect_err("it is wrong");
        refusal.trim_start_matches("q.toml, line 2: ").to_owned()
    }

    #[test]
    fn a_value_of_the_wrong_type_is_named_with_its_setting() {
        let number = "it should be a whole number from 0 on, without quotes";
        assert_eq!(refusal("cache-mib = '8'"), format!("cache-mib is '8'; {number}"));
        assert_eq!(refusal("election-ms = -1"), format!("election-ms is -1; {number}"));
        assert_eq!(refusal("auto-tls = 1"), "auto-tls is 1; it should be true or false");
        assert_eq!(refusal("kafka = 9092"), "kafka is 9092; it should be a text in quotes");
        assert_eq!(refusal("data-dir = ['a']"), "data-dir is ['a']; it should be a text in quotes");
        let retention = refusal("auto-compaction-retention = 0.5");
        assert_eq!(
            retention,
            format!("auto-compaction-retention is 0.5; it should be {TEXT_OR_NUMBER}")
        );
    }

    #[test]
    fn another_spelling_of_a_setting_gets_a_hint() {
        assert_eq!(refusal("data_dir = 'a'"), "unknown setting `data_dir`; write `data-dir`");
        assert_eq!(refusal("CACHE_MIB = 8"), "unknown setting `CACHE_MIB`; write `cache-mib`");
        assert!(refusal("advertise_kafka = 'a'").ends_with("write `advertise-kafka`"));
        assert!(refusal("data_directory = 'a'").ends_with("--help lists those there are"));
    }

    #[test]
    fn the_example_of_an_address_has_the_port_of_its_protocol() {
        let ports = [
            ("advertise-etcd", 2379),
            ("peer", 2380),
            ("initial-advertise-peer-urls", 2380),
            ("admin", 2381),
            ("kafka", 9092),
        ];
        for (setting, port) in ports {
            let said = format!("{setting} is \":9\"; it should look like 127.0.0.1:{port}");
            assert_eq!(refusal(&format!("{setting} = ':9'")), said);
        }
        assert!(refusal("kafka = 'a:1'\nadvertise-kafka = 'a'").ends_with(":9092"));
    }

    #[test]
    fn a_retention_may_be_a_number() {
        let read = Settings::from_toml("auto-compaction-retention = 1", "q.toml");
        let retention = read.and_then(Settings::resolve).expect("it is sound").retention;
        assert_eq!(retention, Some(Retention::Period(Duration::from_secs(3600))));
    }
}
