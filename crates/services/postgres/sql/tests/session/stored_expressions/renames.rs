//! Each kind of definition keeps its meaning after everything is renamed, overloaded and shadowed,
//! in a session with another search path, time zone and date style. What it needs cannot be
//! dropped. The statements are in `renames.sql`.

use std::collections::BTreeMap;

use super::all;
use super::random_strings::Random;
use crate::isolation::concurrency::fails;
use crate::memory_host::{Client, MemoryHost};

const SCRIPT: &str = include_str!("renames.sql");

/// Keywords, and names that need quotes. Names that a rename frees are taken again.
const NEW_NAMES: [&str; 8] =
    ["interval", "select", "Mixed Case", "value", "key", "lower", "text", "new"];

const SESSIONS: [&str; 3] = [
    "set search_path = rival; set timezone = 'America/New_York'; set datestyle = 'German, MDY'",
    "set search_path = ''; set timezone = 'Pacific/Auckland'; set datestyle = 'SQL, YMD'",
    "set search_path = public, rival; set timezone = 'UTC'",
];

/// The statements under a heading, each with the comment behind it.
fn section(heading: &str) -> Vec<(&'static str, &'static str)> {
    let lines = SCRIPT.lines().skip_while(|line| *line != heading);
    let lines = lines.take_while(|line| !line.is_empty()).filter(|line| !line.starts_with("--"));
    lines.map(|line| line.split_once("  -- ").unwrap_or((line, ""))).collect()
}

/// `names` has the present name for each first one.
fn with_names(statement: &str, names: &BTreeMap<&str, String>) -> String {
    names.iter().fold(statement.to_owned(), |text, (first, name)| {
        text.replace(&format!("'${first}'"), &format!("'{name}'"))
            .replace(&format!("${first}"), &format!("\"{name}\""))
    })
}

fn check_answers(client: &mut Client, names: &BTreeMap<&str, String>, seed: u64) {
    for (statement, code) in [section("-- ANSWERS"), section("-- CALLS")].concat() {
        let statement = with_names(statement, names);
        let answer = client.query(&format!("begin; {statement}"), "");
        all(client, &["rollback"]);
        let is_right = match code {
            "" => answer.lines().any(|line| line == "t"),
            code => answer.contains(&format!("ERROR:  {code}")),
        };
        assert!(is_right, "seed {seed}: {statement}: {answer}");
    }
}

fn check_seed(seed: u64) {
    let (mut random, mut host) = (Random(seed), MemoryHost::default());
    let statements = |heading| section(heading).into_iter().map(|it| it.0).collect::<Vec<_>>();
    let mut author = host.connect();
    // Half of the seeds begin with the definitions of the previous release.
    host.set_feature_level(8 - seed as u32 % 2);
    all(&mut author, &["create role reader"]);
    all(&mut author, &statements("-- DEFINITIONS"));
    host.set_feature_level(8);
    all(&mut author, &statements("-- BODIES"));

    let (mut renames, mut shadows) = (section("-- RENAMES"), statements("-- SHADOWS"));
    let mut drops = statements("-- DROPS");
    let mut names: BTreeMap<_, _> = renames.iter().map(|it| (it.1, it.1.to_owned())).collect();
    let mut free = Vec::from(NEW_NAMES.map(str::to_owned));
    let mut client = host.connect();
    all(&mut client, &[SESSIONS[random.below(SESSIONS.len())]]);
    while !renames.is_empty() {
        let (statement, first) = renames.swap_remove(random.below(renames.len()));
        names.insert("new", free.swap_remove(random.below(free.len())));
        all(&mut client, &[&with_names(statement, &names)]);
        let new = names.remove("new").unwrap();
        free.extend(names.insert(first, new));
        if !drops.is_empty() && random.below(3) > 0 {
            let drop = with_names(drops.swap_remove(random.below(drops.len())), &names);
            fails(&client.query(&drop, ""), "2BP01");
        }
    }
    while !shadows.is_empty() {
        let shadow = shadows.swap_remove(random.below(shadows.len()));
        all(&mut client, &[&with_names(shadow, &names)]);
    }
    for drop in drops {
        fails(&client.query(&with_names(drop, &names), ""), "2BP01");
    }
    all(&mut client, &[SESSIONS[random.below(SESSIONS.len())]]);
    check_answers(&mut client, &names, seed);
}

#[test]
fn definitions_keep_their_meaning_when_everything_is_renamed() {
    (0..2).for_each(check_seed);
}

#[test]
#[ignore = "slow"]
fn definitions_keep_their_meaning_under_other_names_and_orders() {
    (2..40).for_each(check_seed);
}
