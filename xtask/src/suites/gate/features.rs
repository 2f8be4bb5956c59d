//! Checks that tests build the product's libraries with the product's features, and that all
//! commands share that build.
//!
//! Cargo unifies features over the workspace. So the product could rely on a feature that only a
//! test turns on, and fail to compile alone. Comparing two lists is cheaper than a third build.

use std::collections::BTreeSet;

use crate::suites::Context;
use crate::suites::shell::output;

/// The features that only tests turn on, by package. The product must not use them.
const OF_TESTS: [(&str, &str); 12] = [
    ("memchr", "use_std"),
    ("prost-reflect", "miette text-format"),
    ("quorate-mutants", "planted"),
    ("rand", "default"),
    (
        "regex",
        "default unicode unicode-age unicode-bool unicode-gencat unicode-script unicode-segment",
    ),
    ("regex-automata", "default dfa"),
    ("regex-syntax", "default"),
    ("scopeguard", "default use_std"),
    ("serde", "alloc"),
    ("tokio", "rt-multi-thread"),
    ("tonic", "router"),
    ("zerocopy", "derive zerocopy-derive"),
];

pub(super) fn check_product(context: &Context) -> Result<(), String> {
    let product = tree(context, "--package quorate --edges normal")?;
    let tests = tree(context, "--workspace --edges normal,dev")?;
    match unknown_features(&product, &tests).join(", ") {
        unknown if unknown.is_empty() => Ok(()),
        unknown => Err(format!("only tests turn on {unknown}: see {}", file!())),
    }
}

/// A library with fewer features than in the tests would be built again, with all above it.
pub(super) fn check_shared(context: &Context) -> Result<(), String> {
    let tests = tree(context, "--workspace --edges normal,build,dev")?;
    for choice in ["--edges normal,build", "--package unify --edges normal,build,dev"] {
        let chosen = tree(context, choice)?;
        if let Some((package, feature)) = added_features(&chosen, &tests).first() {
            return Err(format!("xtask/unify/Cargo.toml must turn on {package}/{feature}"));
        }
    }
    Ok(())
}

/// Returns lines such as `tokio v1.54.1|net,rt|`.
fn tree(context: &Context, choice: &str) -> Result<String, String> {
    let mut cargo = context.cargo(&["tree", "--locked", "--quiet", "--prefix", "none"]);
    output(cargo.args(["--format", "{p}|{f}|"]).args(choice.split(' ')))
}

/// The features that `tests` adds to the packages of `chosen`, each with its package's name.
fn added_features<'a>(chosen: &'a str, tests: &'a str) -> Vec<(&'a str, &'a str)> {
    let chosen = features(chosen);
    let packages: BTreeSet<_> = chosen.iter().map(|(package, _)| *package).collect();
    let added = features(tests).into_iter().filter(|pair| !chosen.contains(pair));
    let added =
        added.filter(|(package, feature)| packages.contains(package) && !feature.is_empty());
    added.map(|(package, feature)| (package.split(' ').next().unwrap_or(""), feature)).collect()
}

fn unknown_features(product: &str, tests: &str) -> Vec<String> {
    let named = added_features(product, tests).into_iter();
    let is_known = |(name, feature): &(&str, &str)| {
        OF_TESTS.iter().any(|(of, known)| of == name && known.split(' ').any(|it| it == *feature))
    };
    named.filter(|it| !is_known(it)).map(|(name, feature)| format!("{name}/{feature}")).collect()
}

/// A package without features has one with an empty name.
fn features(tree: &str) -> BTreeSet<(&str, &str)> {
    let lines = tree.lines().filter_map(|line| line.rsplit_once('|')?.0.split_once('|'));
    lines.flat_map(|(package, list)| list.split(',').map(move |one| (package, one))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_that_only_tests_have_is_found() {
        let product = "tokio v1|rt|\nbytes v1||\n";
        let tests = "tokio v1|fs,rt,rt-multi-thread| (*)\nbytes v1|serde|\nproptest v1|std|\n";
        assert_eq!(unknown_features(product, tests), ["bytes/serde", "tokio/fs"]);
    }
}
