//! Seeded fuzzer: no text makes the parser panic, and every query survives printing.
//!
//! One part generates queries from `grammar.txt`. The other damages the statements of the scripts
//! in `sql`, which include definitions. A run takes the arguments `texts=COUNT` and `seed=FIRST`.

use std::collections::BTreeMap;
use std::ops::Range;

use sql_syntax::keywords::{ALL, Class};
use sql_syntax::lexer::tokenize;

use crate::{assert_round_trip, queries};

/// Each line is a rule and its alternatives. The first alternative ends the recursion soonest.
const GRAMMAR: &str = include_str!("grammar.txt");

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../sql/tests/scripts");

/// What a damaged text may get, besides keywords and its own parts.
const SPLINTERS: [&str; 24] = [
    "(",
    ")",
    "[",
    "]",
    ",",
    ";",
    ".",
    "*",
    "::",
    "=",
    "-",
    "'",
    "\"",
    "$",
    "$$",
    "/*",
    "--",
    "\\",
    "e'\\",
    "u&'\\",
    "0x",
    "99999999999999999999",
    "ä",
    "\n",
];

/// A number on the command line. The test harness takes it for a filter that fits no test.
fn argument(name: &str) -> Option<u64> {
    std::env::args().find_map(|word| Some(word.strip_prefix(name)?.parse().expect("a number")))
}

fn seeds() -> Range<u64> {
    let first = argument("seed=").unwrap_or(0);
    first..first + argument("texts=").unwrap_or(1500)
}

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

type Rules = BTreeMap<&'static str, Vec<&'static str>>;

fn rules() -> Rules {
    let rule = |line: &'static str| {
        let (name, alternatives) = line.split_once(": ").unwrap();
        (name, alternatives.split(" | ").collect())
    };
    let mut rules: Rules = GRAMMAR.lines().map(rule).collect();
    let unreserved = ALL.iter().filter(|keyword| keyword.class == Class::Unreserved);
    rules.insert("unreserved", unreserved.map(|keyword| keyword.word).collect());
    rules.insert("keyword", ALL.iter().map(|keyword| keyword.word).collect());
    rules
}

fn expand(rules: &Rules, rule: &str, random: &mut Random, depth: usize, text: &mut String) {
    let alternatives = &rules[rule];
    let is_large = depth > 12 || text.len() > 200;
    for part in if is_large { alternatives[0] } else { random.pick(alternatives) }.split(' ') {
        match part.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) {
            Some(inner) => expand(rules, inner, random, depth + 1, text),
            None => text.extend([part, " "]),
        }
    }
}

/// Returns whether the text has a query.
fn check(text: &str, seed: u64) -> bool {
    let found = std::panic::catch_unwind(|| queries(text));
    let found = found.unwrap_or_else(|_| panic!("seed={seed}: {text}"));
    found.iter().for_each(|query| assert_round_trip(query, &format!("seed={seed}: {text}")));
    !found.is_empty()
}

#[test]
fn generated_queries_survive_printing() {
    let rules = rules();
    let is_valid = |seed: &u64| {
        let mut text = String::new();
        expand(&rules, "statement", &mut Random(*seed), 0, &mut text);
        check(&text, *seed)
    };
    let valid = seeds().filter(is_valid).count();
    assert!(valid >= seeds().count() / 2, "only {valid} queries are valid");
}

fn recorded_statements() -> Vec<String> {
    let paths = std::fs::read_dir(SCRIPTS).unwrap().map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> = paths.filter(|path| path.extension() == Some("sql".as_ref())).collect();
    paths.sort();
    let scripts = paths.iter().map(|path| std::fs::read_to_string(path).unwrap());
    scripts.flat_map(|script| Vec::from_iter(script.split(";\n").map(str::to_owned))).collect()
}

fn damaged(statement: &str, other: &str, random: &mut Random) -> String {
    let parts_of = |text| {
        let tokens = tokenize(text).unwrap_or_default();
        tokens.iter().map(|token| token.span.of(text)).chain([""]).collect::<Vec<&str>>()
    };
    let (mut parts, other) = (parts_of(statement), parts_of(other));
    for _ in 0..random.below(4) {
        let at = random.below(parts.len());
        match random.below(7) {
            0 => parts[at] = "",
            1 => parts[at] = random.pick(&ALL).word,
            2 => parts[at] = random.pick(&other),
            3 => parts.insert(at, random.pick(&SPLINTERS)),
            4 => parts.insert(at, random.pick(&parts)),
            5 => parts.truncate(at + 1),
            _ => drop(parts.splice(at.., other[random.below(other.len())..].iter().copied())),
        }
    }
    parts.join(if random.below(20) == 0 { "" } else { " " })
}

#[test]
fn damaged_statements_cause_no_panic() {
    let statements = recorded_statements();
    for seed in seeds() {
        let mut random = Random(seed);
        let [first, second] = [(); 2].map(|()| &statements[random.below(statements.len())]);
        check(&damaged(first, second, &mut random), seed);
    }
}
