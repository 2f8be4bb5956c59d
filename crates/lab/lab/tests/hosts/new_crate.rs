//! `new`, and its template. `cargo xtask deep lab` builds the crate and solves the exercise.

use std::fs;

use tempfile::tempdir;

use crate::running::lab;

#[test]
fn a_crate_gets_its_name_and_replaces_nothing() {
    let directory = tempdir().unwrap();
    let lab = |line| lab(directory.path(), line);
    lab("new my-register").is(0, "hunt my-register");
    let read = |file| fs::read_to_string(directory.path().join("my-register").join(file)).unwrap();
    assert!(read("src/main.rs").contains("name: \"my-register\""));
    assert!(read("Cargo.toml").contains("crates/lab/lab\" }"));
    lab("new my-register").is(2, "exists already");
    lab("new lab").is(2, "cannot name a protocol");
    lab("new other --source /").is(2, "--source");
}
