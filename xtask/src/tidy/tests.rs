//! Every rule finds its planted violation, and only that one.
//!
//! Each test builds a small tree on disk and runs the whole of tidy over it, so that a rule that
//! is written but not called fails too.

use std::path::PathBuf;

use super::source_tree::SourceTree;
use super::{check, exceptions, sql_modules};

const PATTERN_FILE: &str = "crates/clocks/src/pattern.rs";
const CODE_LINK: &str = "[code](../../crates/clocks/src/pattern.rs)";
const TEST_LINK: &str = "[test](../../crates/clocks/src/pattern.rs \"shown\")";

/// A directory that goes away with the test.
struct Fixture {
    root: PathBuf,
}

impl Fixture {
    /// A tree that breaks no rule.
    fn new(name: &str) -> Fixture {
        let root = std::env::temp_dir().join(format!("quorate-tidy-{}-{name}", std::process::id()));
        let fixture = Fixture { root };
        fixture.write_manifest("clocks", "core", "");
        fixture.write(
            "crates/clocks/src/lib.rs",
            "//! Clocks.\n#![no_std]\nmod pattern;\npub mod public;\n",
        );
        fixture.write("crates/clocks/src/public.rs", "//! Public.\n");
        fixture.write_manifest("core/store", "core", "");
        fixture.write("crates/core/store/src/lib.rs", "//! Store: HashMap is only named here.\n");
        fixture.write_manifest("proof/checkers", "checker", "");
        fixture.write(
            "crates/proof/checkers/src/lib.rs",
            "//! Checkers.\nuse std::collections::HashMap;\n",
        );
        fixture.write_pattern_index();
        fixture
    }

    /// `folder` lies below `crates`; `rest` is TOML.
    fn write_manifest(&self, folder: &str, layer: &str, rest: &str) {
        let name = folder.trim_end_matches("/face").rsplit('/').next().expect("a name");
        let package = format!("[package]\nname = {name:?}\nmetadata.quorate.layer = {layer:?}\n");
        let manifest = format!("{package}[lints]\nworkspace = true\n{rest}\n");
        self.write(&format!("crates/{folder}/Cargo.toml"), &manifest);
    }

    fn write_pattern_index(&self) {
        let mut first_line = "//! ".to_owned();
        let mut rows = "| Pattern | Purpose | File | Tests |\n|---|---|---|---|\n".to_owned();
        let mut comments = String::new();
        for pattern in super::pattern_index::REQUIRED {
            first_line.push_str(&format!("{pattern}, "));
            rows.push_str(&format!("| {pattern} | It helps. | {CODE_LINK} | {TEST_LINK} |\n"));
            comments.push_str(&format!("# {pattern}: see\n"));
        }
        // One line that names them all is longer than a line may be: the fixture lists it.
        self.write(PATTERN_FILE, &format!("{first_line}\nfn shown() {{}}\n"));
        self.write("docs/learn/patterns.md", &format!("{rows}\n```sh\n{comments}```\n"));
        self.link_from_readme(&[]);
    }

    /// The README leads to the pattern index and to these targets.
    fn link_from_readme(&self, targets: &[&str]) {
        let links = targets.iter().map(|target| format!("[more]({target})\n"));
        let links = links.collect::<Vec<_>>().concat();
        self.write("README.md", &format!("# Read me\n[patterns](docs/learn/patterns.md)\n{links}"));
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.root.join(path);
        std::fs::create_dir_all(path.parent().expect("a file has a directory")).expect("mkdir");
        std::fs::write(path, text).expect("write");
    }

    fn remove(&self, path: &str) {
        std::fs::remove_file(self.root.join(path)).expect("remove");
    }

    /// `rule path` of everything found, the fixture's own long line left out.
    fn violations(&self) -> Vec<String> {
        let tree = SourceTree::load(&self.root).expect("the fixture is readable");
        let found = check(&tree).into_iter();
        let found = found.filter(|v| (v.rule, v.path.as_str()) != OWN_LONG_LINE);
        found.map(|v| format!("{} {}", v.rule, v.path)).collect()
    }

    fn expect(&self, expected: &[&str]) {
        assert_eq!(self.violations(), expected);
    }
}

const OWN_LONG_LINE: (&str, &str) = ("line-length", PATTERN_FILE);

impl Drop for Fixture {
    fn drop(&mut self) {
        // A leftover in the temporary directory is not worth failing for.
        drop(std::fs::remove_dir_all(&self.root));
    }
}

#[test]
fn a_tree_that_breaks_no_rule_passes() {
    Fixture::new("clean").expect(&[]);
}

#[test]
fn a_folder_with_too_many_files_is_found() {
    let fixture = Fixture::new("folder");
    let add = |number| fixture.write(&format!("crates/core/store/tests/t{number}.rs"), "//! A.\n");
    (0..35).for_each(add);
    fixture.expect(&[]);
    add(35);
    fixture.expect(&["folder-size crates/core/store/tests"]);
}

#[test]
fn a_private_word_is_found_in_names_comments_and_pages() {
    let (fixture, path) = (Fixture::new("words"), "crates/clocks/src/public.rs");
    for code in ["struct MoveErrand;", "const SQL_PATIENCE: u8 = 1;", "// anew", "trait RowView {}"]
    {
        fixture.write(path, &format!("//! Public.\n{code}\n"));
        fixture.expect(&[&format!("private-word {path}")]);
    }
    let allowed = "//! On arrival it renews, indeed.\nconst STORED: &str = \"patience_ms\";\n";
    fixture.write(path, &format!("{allowed}fn led_anew() {{}}\n"));
    fixture.expect(&[]);
    fixture.write("crates/clocks/README.md", "A distant node is no obstacle.\n");
    fixture.write("crates/clocks/upkeep.txt", "");
    let found = fixture.violations().into_iter().filter(|it| it.starts_with("private-word"));
    let paths = ["crates/clocks/README.md", "crates/clocks/upkeep.txt"];
    assert_eq!(found.collect::<Vec<_>>(), paths.map(|path| format!("private-word {path}")));
}

#[test]
fn an_import_that_breaks_a_layer_rule_is_found() {
    const CRATES: [(&str, &str); 13] = [
        ("core/consensus", "core"),
        ("core/store", "core"),
        ("core/tasks", "logic"),
        ("core/keyspace", "state"),
        ("host/node", "host"),
        ("host/web", "face"),
        ("services/kafka/face", "face"),
        ("services/kafka/topics", "state"),
        ("services/kafka/coordinators", "logic"),
        ("services/s3/files", "logic"),
        ("proof/simulator", "simulation"),
        ("tools/admin", "tool"),
        ("lab/runner", "lab"),
    ];
    let fixture = Fixture::new("layers");
    let is_allowed = |folder: &str, import: &str| {
        for (other, layer) in CRATES {
            let imports = format!("[dependencies]\n{import}.workspace = true");
            fixture.write_manifest(other, layer, if other == folder { &imports } else { "" });
        }
        !fixture.violations().contains(&format!("layer crates/{folder}/Cargo.toml"))
    };
    for (folder, allowed, forbidden) in [
        ("services/kafka/face", "node coordinators topics hyper", "web files simulator admin"),
        ("services/kafka/coordinators", "topics tasks regex", "node kafka files hyper"),
        ("services/kafka/topics", "store bytes", "tokio keyspace consensus tasks node"),
        ("host/node", "tasks keyspace consensus tokio", "web topics coordinators"),
        ("core/tasks", "keyspace consensus", "topics coordinators"),
        ("core/store", "clocks", "consensus keyspace serde"),
        ("core/consensus", "clocks bytes", "store crc32c"),
        ("proof/simulator", "files coordinators checkers", "node kafka admin socket2"),
        ("tools/admin", "checkers tokio", "store topics files node"),
        ("lab/runner", "checkers", "store node tokio"),
    ] {
        allowed.split(' ').for_each(|name| assert!(is_allowed(folder, name), "{folder}: {name}"));
        forbidden
            .split(' ')
            .for_each(|name| assert!(!is_allowed(folder, name), "{folder}: {name}"));
    }
}

#[test]
fn a_forbidden_library_is_found_however_it_is_written() {
    let fixture = Fixture::new("allowlist");
    fixture.write("crates/core/store/src/lib.rs", "//! Store.\nuse {serde, regex, log, rand};\n");
    let dependencies = "[dependencies]\nserde = \"1\"\nbytes = { package = \"rand\" }\n\
                        [dev-dependencies]\nregex = \"1\"\n\
                        [target.'cfg(unix)'.dependencies]\nlog = \"1\"";
    fixture.write_manifest("core/store", "core", dependencies);
    fixture.expect(&["layer crates/core/store/Cargo.toml"; 3]);
}

#[test]
fn a_manifest_without_layer_and_lints_is_found() {
    let fixture = Fixture::new("row");
    fixture.write("crates/extra/Cargo.toml", "[dependencies]\n");
    fixture.expect(&["layer crates/extra/Cargo.toml", "lints crates/extra/Cargo.toml"]);
}

#[test]
fn an_unused_dependency_is_found() {
    let fixture = Fixture::new("dead-dependency");
    fixture.write_manifest("core/store", "core", "[dependencies]\nbytes = \"1\"");
    fixture.expect(&["dead-dependency crates/core/store/Cargo.toml"]);
}

#[test]
fn a_test_that_its_manifest_turns_off_is_found() {
    let fixture = Fixture::new("skipped");
    fixture.write_manifest("core/store", "core", "[lib]\ntest = false\ndoctest = false");
    fixture.write("crates/core/store/src/lib.rs", "//! Store.\n//! ```text\n//! ```\n");
    fixture.expect(&[]);
    for test in ["#[test]\nfn holds() {}", "/// ```\n/// ```"] {
        fixture.write("crates/core/store/src/lib.rs", &format!("//! Store.\n{test}\n"));
        fixture.expect(&["skipped-test crates/core/store/Cargo.toml"]);
    }
}

#[test]
fn a_package_that_would_ship_unoptimised_is_found() {
    let fixture = Fixture::new("profiles");
    let release = "[profile.release.package]\naxum.opt-level = 0\n";
    fixture.write("Cargo.toml", release);
    fixture.expect(&["unoptimised-package Cargo.toml"]);
    fixture.write("Cargo.toml", &format!("{release}[profile.dist.package]\naxum.opt-level = 3\n"));
    fixture.expect(&[]);
}

#[test]
fn a_package_that_would_slow_the_first_build_is_found() {
    let fixture = Fixture::new("dev-profile");
    fixture.write("Cargo.toml", "[profile.dev.package]\nsha2.opt-level = 3\nsql.opt-level = 1\n");
    fixture.expect(&["optimised-package Cargo.toml"]);
}

#[test]
fn an_alert_that_names_a_missing_page_is_found() {
    let fixture = Fixture::new("pointer");
    fixture.write("packaging/alerts.yaml", "See docs/learn/patterns.md.\nSee docs/gone.md#disk.\n");
    fixture.expect(&["document-reference packaging/alerts.yaml"]);
}

#[test]
fn the_harness_is_found_in_commands_that_are_no_tests() {
    let fixture = Fixture::new("harness");
    fixture.write("crates/quorate/src/main.rs", "//! Main.\nmod chaos;\nmod status;\n");
    for path in ["src/chaos.rs", "src/status.rs", "tests/status.rs"] {
        fixture.write(&format!("crates/quorate/{path}"), "//! A file.\nuse harness::chaos;\n");
    }
    fixture.expect(&["harness-import crates/quorate/src/status.rs"]);
}

#[test]
fn an_import_against_the_order_of_sql_modules_is_found() {
    let fixture = Fixture::new("module-order");
    let path = |name: &str| format!("{}{name}.rs", sql_modules::FOLDER);
    let write = |name: &str, code: &str| fixture.write(&path(name), &format!("//! A.\n{code}\n"));
    write("lib", "mod lazy;\nmod names;\nmod parser;\nmod step;\nmod unplaced;");
    write("lazy", "#[cfg(test)]\nmod tests {\n    use crate::session;\n}");
    write("names", "use crate::{lazy, session};");
    write("parser", "fn parse() -> crate::ddl::Change {}");
    write("step", "// Its exception is not used.");
    write("unplaced", "use crate::names;");
    let mut found = fixture.violations();
    found.retain(|violation| violation.starts_with("module-order"));
    found.sort();
    let expected = ["names", "parser", "step", "unplaced"];
    assert_eq!(found, expected.map(|name| format!("module-order {}", path(name))));
}

#[test]
fn a_sample_that_does_not_say_how_it_is_run_is_found() {
    let fixture = Fixture::new("sample");
    fixture.write("docs/page.md", "```sh\nquorate status\n```\n\n```\nquorate status\n```\n");
    fixture.link_from_readme(&["docs/page.md"]);
    fixture.expect(&["code-sample docs/page.md"]);
}

#[test]
fn banned_file_names_are_found() {
    let fixture = Fixture::new("file-name");
    for name in ["utils", "common", "helpers", "types", "impls"] {
        let path = format!("crates/core/store/tests/{name}.rs");
        fixture.write(&path, "//! Things.\n");
        fixture.expect(&[&format!("file-name {path}")]);
        fixture.remove(&path);
        let path = format!("crates/core/store/tests/{name}/mod.rs");
        fixture.write(&path, "//! Things.\n");
        fixture.expect(&[&format!("file-name {path}")]);
        fixture.remove(&path);
    }
}

#[test]
fn what_the_core_may_not_use_is_found() {
    let fixture = Fixture::new("core");
    let planted = [
        "use std::collections::HashMap;",
        "use std::collections::HashSet;",
        "let now = Instant::now();",
        "let now = SystemTime::now();",
        "std::thread::spawn(|| ());",
        "let x = rand::random();",
        "use tokio::sync;",
        "async fn f() {}",
        "let x = f().await;",
        "use std::fs;",
        "use std::{collections::BTreeMap, fs};",
        "use std::time::{Duration, Instant};",
        "use std::net::TcpStream;",
        "unsafe { f() }",
        "println!();",
    ];
    for code in planted {
        fixture.write("crates/core/store/src/lib.rs", &format!("//! Store.\n{code}\n"));
        let found = fixture.violations();
        assert!(!found.is_empty(), "{code}");
        assert!(
            found.iter().all(|v| v == "banned-in-core crates/core/store/src/lib.rs"),
            "{found:?}"
        );
    }
}

#[test]
fn words_that_only_contain_a_banned_one_pass() {
    let fixture = Fixture::new("words");
    let code =
        "//! Store.\nstruct MyHashMapLike;\nfn asynchronous() { \"HashMap\" }\n// SystemTime\n";
    fixture.write("crates/core/store/src/lib.rs", code);
    fixture.expect(&[]);
}

#[test]
fn checkers_that_do_io_are_found() {
    let fixture = Fixture::new("checkers");
    fixture.write("crates/proof/checkers/src/lib.rs", "//! Checkers.\nuse std::fs::File;\n");
    fixture.expect(&["banned-in-core crates/proof/checkers/src/lib.rs"]);
}

#[test]
fn silenced_lints_skipped_tests_and_unfinished_code_are_found() {
    let fixture = Fixture::new("everywhere");
    let planted =
        ["#[allow(dead_code)]", "#![allow(x)]", "#[expect(x)]", "#[ignore]", "todo!()", "dbg!(1)"];
    for code in planted {
        fixture.write("crates/core/store/src/lib.rs", &format!("//! Store.\n{code}\n"));
        fixture.expect(&["banned-everywhere crates/core/store/src/lib.rs"]);
    }
}

#[test]
fn a_crate_that_must_be_no_std_and_is_not_is_found() {
    let fixture = Fixture::new("no-std");
    fixture.write("crates/clocks/src/lib.rs", "//! #![no_std]\nmod pattern;\nmod public;\n");
    fixture.expect(&["no-std crates/clocks/src/lib.rs"]);
}

#[test]
fn a_mark_that_nothing_sets_is_found() {
    let fixture = Fixture::new("marks");
    let list = "//! Marks.\nmarks! {\n    /// One.\n    Set,\n    /// Other.\n    SetNot,\n}\n";
    fixture.write("crates/proof/simulator/src/mark.rs", list);
    fixture.write(
        "crates/proof/simulator/src/lib.rs",
        "//! Simulator.\nmod mark;\nfn reach() { Mark::Set; Mark::SetNotAtAll; }\n",
    );
    fixture.expect(&["unset-mark crates/proof/simulator/src/mark.rs"]);
}

#[test]
fn a_planted_bug_in_what_ships_is_found() {
    let fixture = Fixture::new("planted");
    fixture.write("crates/core/mutants/src/lib.rs", "//! Mutants.\n");
    let by_default = "[features]\nplanted = []\ndefault = [\"planted\"]";
    fixture.write_manifest("core/mutants", "core", by_default);
    fixture
        .write("crates/core/store/src/lib.rs", "//! Store.\nmod command;\nuse mutants::planted;\n");
    let asked_for = "[dependencies]\nmutants = { features = [\"planted\"] }";
    fixture.write_manifest("core/store", "core", asked_for);
    fixture.write("crates/core/store/src/command.rs", "//! Command.\nuse mutants::{Bug, plant};\n");
    fixture.expect(&[
        "planted-bugs crates/core/mutants/Cargo.toml",
        "planted-bugs crates/core/store/Cargo.toml",
        "planted-bugs crates/core/store/src/command.rs",
    ]);
}

#[test]
fn a_file_without_a_module_doc_is_found() {
    let fixture = Fixture::new("module-doc");
    fixture.write("crates/core/store/src/lib.rs", "use clocks::Term;\n");
    fixture.expect(&["module-doc crates/core/store/src/lib.rs"]);
}

#[test]
fn a_dead_file_is_found() {
    let fixture = Fixture::new("dead-file");
    fixture.write("crates/core/store/src/lib.rs", "//! Store.\nmod live;\n// mod dead;\n");
    fixture.write("crates/core/store/src/live.rs", "//! Live.\npub(crate) mod inner;\n");
    fixture.write("crates/core/store/src/live/inner.rs", "//! Inner.\n");
    fixture.write("crates/core/store/src/dead.rs", "//! Dead.\n");
    fixture.expect(&["dead-file crates/core/store/src/dead.rs"]);
}

#[test]
fn lengths_are_limits_not_targets() {
    let fixture = Fixture::new("lengths");
    let path = "crates/core/store/src/lib.rs";
    let file = |lines: usize| format!("//! Store.\n{}", "// line\n".repeat(lines - 1));
    let function = |lines: usize| {
        format!(
            "//! Store.\nimpl S {{\n    pub(crate) const fn f<T>(\n    ) {{\n{}    }}\n}}\n",
            "        x();\n".repeat(lines - 3)
        )
    };
    let line = |columns: usize| format!("//! Store.\n//{}\n", "é".repeat(columns - 2));
    let cases = [
        (file(800), vec![]),
        (file(801), vec!["file-length crates/core/store/src/lib.rs"]),
        (function(70), vec![]),
        (function(71), vec!["function-length crates/core/store/src/lib.rs"]),
        (line(100), vec![]),
        (line(101), vec!["line-length crates/core/store/src/lib.rs"]),
        (format!("//! |{}|\n", "x".repeat(100)), vec![]),
    ];
    for (text, expected) in cases {
        fixture.write(path, &text);
        fixture.expect(&expected);
    }
}

#[test]
fn a_declaration_without_a_body_is_not_a_long_function() {
    let fixture = Fixture::new("declaration");
    let body = "    // reason\n".repeat(80);
    let text = format!("//! Store.\ntrait T {{\n    fn f(\n        &self,\n    );\n{body}}}\n");
    fixture.write("crates/core/store/src/lib.rs", &text);
    fixture.expect(&[]);
}

#[test]
fn a_pattern_without_a_file_a_test_a_command_or_its_name_is_found() {
    let fixture = Fixture::new("patterns");
    let index = "docs/learn/patterns.md";
    let tree = SourceTree::load(&fixture.root).expect("the fixture is readable");
    let page = tree.get(index).expect("the index is there").text.clone();
    let row = |file: &str, test: &str| format!("| heartbeat | It helps. | {file} | {test} |\n");
    let planted = [
        String::new(),
        row("none", TEST_LINK),
        row("[about something else](../../crates/clocks/src/public.rs)", TEST_LINK),
        row(CODE_LINK, "by hand"),
    ];
    for replacement in planted {
        fixture.write(index, &page.replace(&row(CODE_LINK, TEST_LINK), &replacement));
        fixture.expect(&["pattern-index docs/learn/patterns.md"]);
    }
    fixture.write(index, &page.replace("# heartbeat: see", "# see"));
    fixture.expect(&["pattern-index docs/learn/patterns.md"]);
    fixture.write(index, &page.replace("```sh", "```sh fragment"));
    assert_eq!(fixture.violations().len(), super::pattern_index::REQUIRED.len());
    fixture.remove(index);
    fixture.expect(&["document-reference README.md", "pattern-index docs/learn/patterns.md"]);
}

#[test]
fn a_document_that_points_at_nothing_is_found() {
    let fixture = Fixture::new("documents");
    fixture.write(
        "docs/a.md",
        "[b](b.md) and [root](../README.md#read-me), `crates/core/store/src/lib.rs`\n\
         ## Kafka's `acks`, again\n[here](#kafkas-acks-again)\n",
    );
    fixture.write("docs/b.md", "```text\n`crates/a/fence.rs`\n```\n[web](https://example.org)\n");
    fixture.link_from_readme(&["docs/", "docs/a.md"]);
    fixture.expect(&[]);
    let planted = [
        "[x](gone.md)",
        "[x](a.md#gone)",
        "```sh\n# comment\n```\n[x](#comment)",
        "[x](../crates/core/store/src/lib.rs \"gone\")",
        "`crates/gone.rs`",
        "`crates/core/store/src/lib.rs::gone`",
    ];
    for text in planted {
        fixture.write("docs/b.md", text);
        fixture.expect(&["document-reference docs/b.md"]);
    }
}

#[test]
fn a_page_that_the_readme_does_not_lead_to_is_found() {
    let fixture = Fixture::new("reachable");
    fixture.write("docs/a.md", "[b](b.md)\n");
    fixture.write("docs/b.md", "[a](a.md) [plans](plans)\n");
    fixture.write("docs/plans/c.md", "# Open\n");
    fixture.link_from_readme(&["docs/"]);
    fixture.expect(&[
        "unreachable-page docs/a.md",
        "unreachable-page docs/b.md",
        "unreachable-page docs/plans/c.md",
    ]);
    fixture.link_from_readme(&["docs/a.md"]);
    fixture.expect(&[]);
}

#[test]
fn an_exception_covers_what_it_measures_and_nothing_more() {
    let fixture = Fixture::new("exceptions");
    fixture.write("crates/core/store/src/lib.rs", &format!("//! Store.\n{}", "//\n".repeat(849)));
    let path = "crates/core/store/src/lib.rs";
    let found = || {
        let tree = SourceTree::load(&fixture.root).expect("the fixture is readable");
        check(&tree).into_iter().filter(|v| v.path == path).collect::<Vec<_>>()
    };
    assert_eq!(found().len(), 1);
    let rules = |list: &str, longest: usize| {
        let left = exceptions::apply_list(list, longest, found());
        left.iter().map(|v| v.rule).collect::<Vec<_>>()
    };
    let exception = "file-length crates/core/store/src/lib.rs - 850 # because\n";
    assert_eq!(rules(exception, 1), [""; 0]);
    assert_eq!(rules(exception, 0), ["exceptions"], "a longer list than allowed");
    assert_eq!(rules(&exception.replace("850", "849"), 1), ["file-length"], "it grew");
    assert_eq!(rules(&exception.replace("850", "851"), 1), ["exceptions"], "it shrank");
    assert_eq!(rules(&exception.replace("# because", ""), 1), ["file-length", "exceptions"]);
    let stale = "file-length crates/core/store/src/gone.rs - 850 # because\n";
    assert_eq!(rules(stale, 1), ["file-length", "exceptions"], "it covers nothing");
}

#[test]
fn an_exception_in_the_tree_is_read() {
    let fixture = Fixture::new("exceptions-file");
    fixture.write("xtask/tidy-exceptions.txt", "# comment\nfile-length gone.rs - 850 # stale\n");
    let found = fixture.violations();
    assert_eq!(found, ["exceptions xtask/tidy-exceptions.txt"; 2], "stale, and over the cap of 0");
}
