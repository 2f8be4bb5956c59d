//! Conditions with PostgreSQL's answers find the planted bugs of values.
//!
//! `cargo xtask deep oracle` puts generated ones into a file, and passes `conditions=PATH`. Its
//! parts end with NUL: the schema, and then each condition behind its answer, `t` or `f`.

use mutants::{Assertions, Bug, plant};

use crate::memory_host::MemoryHost;

const SAMPLES: &str = "select\0f'{a}'::text[] in ('{b}')\0t'é' ~ '[[:alpha:]]'\0";

/// The first condition that gets the opposite answer. It runs in a new thread, since a thread keeps
/// compiled patterns.
fn first_wrong(file: &str, bug: Option<Bug>) -> Option<&str> {
    let search = || {
        let _planting = plant(bug, Assertions::On);
        let mut client = MemoryHost::default().connect();
        let mut parts = file.split_terminator('\0');
        client.measure(parts.next().expect("the file has a schema"));
        parts.find(|part| {
            let (answer, condition) = part.split_at(1);
            let opposite = if answer == "t" { "a\nf\n" } else { "a\nt\n" };
            client.query(&format!("select ({condition}) a"), "") == opposite
        })
    };
    std::thread::scope(|scope| scope.spawn(search).join().unwrap())
}

#[test]
fn conditions_find_the_planted_bugs_of_values() {
    let path =
        std::env::args().find_map(|word| word.strip_prefix("conditions=").map(str::to_owned));
    let generated = path.map(|path| std::fs::read_to_string(path).unwrap());
    let file = generated.as_deref().unwrap_or(SAMPLES);
    assert_eq!(first_wrong(file, None), None);
    for bug in Bug::OF_VALUES {
        let found = first_wrong(file, Some(bug)).unwrap_or_else(|| panic!("{bug:?} is not found"));
        println!("{bug:?}: {}", &found[1..]);
    }
}
