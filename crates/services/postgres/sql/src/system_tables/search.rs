//! Relations of full-text search: configurations, dictionaries, and the one parser.

use sql_types::search::dictionaries::{Configuration, Dictionary};
use sql_types::search::tokens::{ALL_KINDS, PARSER};
use sql_types::value::datum::Datum;

use super::{OWNER, Table, number, optional};
use crate::catalog::search::AnyConfiguration;
use crate::catalog::{Catalog, PG_CATALOG};

pub(super) const PG_TS_CONFIG: u32 = 3602;

/// PostgreSQL's numbers of what dictionaries are made from.
const SIMPLE: u32 = 3727;
const SNOWBALL: u32 = 13_150;

pub(super) fn rows(catalog: &Catalog, table: &mut Table) {
    match table.relation.name.as_str() {
        "pg_ts_config" => configurations(catalog, table),
        "pg_ts_config_map" => maps(catalog, table),
        "pg_ts_dict" => dictionaries(table),
        "pg_ts_parser" => {
            let functions = ["prsstart", "prstoken", "prsend", "prsheadline", "prslextype"];
            let functions = functions.into_iter().zip(3717..);
            let functions = functions.map(|(column, function)| (column, number(function)));
            let own = [
                ("oid", number(PARSER)),
                ("prsname", Datum::text("default")),
                ("prsnamespace", number(PG_CATALOG)),
            ];
            table.add(&own.into_iter().chain(functions).collect::<Vec<_>>());
        }
        _ => {
            for (oid, name, functions) in
                [(SIMPLE, "simple", [3725, 3726]), (SNOWBALL, "snowball", [13_148, 13_149])]
            {
                table.add(&[
                    ("oid", number(oid)),
                    ("tmplname", Datum::text(name)),
                    ("tmplnamespace", number(PG_CATALOG)),
                    ("tmplinit", number(functions[0])),
                    ("tmpllexize", number(functions[1])),
                ]);
            }
        }
    }
}

fn all(catalog: &Catalog) -> impl Iterator<Item = AnyConfiguration> {
    let of_users = catalog.search_configurations.values().cloned().map(AnyConfiguration::OfUser);
    Configuration::all().map(AnyConfiguration::Builtin).chain(of_users)
}

fn configurations(catalog: &Catalog, table: &mut Table) {
    for configuration in all(catalog) {
        let (name, schema) = match &configuration {
            AnyConfiguration::Builtin(builtin) => (builtin.name(), PG_CATALOG),
            AnyConfiguration::OfUser(own) => (own.name.as_str(), own.schema),
        };
        table.add(&[
            ("oid", number(configuration.oid())),
            ("cfgname", Datum::text(name)),
            ("cfgnamespace", number(schema)),
            ("cfgowner", number(OWNER)),
            ("cfgparser", number(PARSER)),
        ]);
    }
}

/// Which dictionaries each kind of token has.
fn maps(catalog: &Catalog, table: &mut Table) {
    for configuration in all(catalog) {
        for (kind, list) in ALL_KINDS.into_iter().zip(configuration.mapping().lists()) {
            for (dictionary, place) in list.into_iter().zip(1..) {
                table.add(&[
                    ("mapcfg", number(configuration.oid())),
                    ("maptokentype", Datum::Int(kind as i64)),
                    ("mapseqno", Datum::Int(place)),
                    ("mapdict", number(dictionary)),
                ]);
            }
        }
    }
}

fn dictionaries(table: &mut Table) {
    for dictionary in Dictionary::all() {
        let options = dictionary.language().map(|language| {
            let stop_words = format!(", stopwords = '{language}'");
            let stop_words = if dictionary.has_stop_words() { &stop_words } else { "" };
            format!("language = '{language}'{stop_words}")
        });
        let template = if options.is_some() { SNOWBALL } else { SIMPLE };
        table.add(&[
            ("oid", number(dictionary.oid())),
            ("dictname", Datum::text(dictionary.name())),
            ("dictnamespace", number(PG_CATALOG)),
            ("dictowner", number(OWNER)),
            ("dicttemplate", number(template)),
            ("dictinitoption", optional(options)),
        ]);
    }
}

/// What `obj_description` says of them.
pub(crate) fn description(oid: u32) -> Option<String> {
    let simple = "simple dictionary: just lower case and check for stopword";
    Some(match oid {
        PARSER => "default word parser".to_owned(),
        SIMPLE => simple.to_owned(),
        SNOWBALL => "snowball stemmer".to_owned(),
        _ => match (Configuration::numbered(oid), Dictionary::numbered(oid)) {
            (Some(one), _) if one.name() == "simple" => "simple configuration".to_owned(),
            (Some(one), _) => format!("configuration for {} language", one.name()),
            (None, Some(one)) => match one.language() {
                Some(language) => format!("snowball stemmer for {language} language"),
                None => simple.to_owned(),
            },
            (None, None) => return None,
        },
    })
}
