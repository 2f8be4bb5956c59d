//! Checks that tests build the product's libraries with the product's features.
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

pub(super) fn check(context: &Context) -> Result<(), String> {
    let tree = |choice: &[&str]| {
        let mut cargo = context.cargo(&["tree", "--locked", "--quiet", "--prefix", "none"]);
        output(cargo.args(["--format", "{p}|{f}|"]).args(choice))
    };
    let product = tree(&["--package", "quorate", "--edges", "normal"])?;
    let tests = tree(&["--workspace", "--edges", "normal,dev"])?;
    match unknown_features(&product, &tests).join(", ") {
        unknown if unknown.is_empty() => Ok(()),
        unknown => Err(format!("only tests turn on {unknown}: see {}", file!())),
    }
}

/// Both are lists of lines such as `tokio v1.54.1|net,rt|`.
fn unknown_features(product: &str, tests: &str) -> Vec<String> {
    let product = features(product);
    let packages: BTreeSet<_> = product.iter().map(|(package, _)| *package).collect();
    let added = features(tests).into_iter().filter(|pair| !product.contains(pair));
    let added =
        added.filter(|(package, feature)| packages.contains(package) && !feature.is_empty());
    let named = added.map(|(package, feature)| (package.split(' ').next().unwrap_or(""), feature));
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
