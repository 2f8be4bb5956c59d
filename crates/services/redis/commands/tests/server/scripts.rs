//! Golden scripts: the answers are those of a Redis server.
//!
//! Each command in `tests/scripts` follows `> `, and its answer is on the lines below it, as
//! `redis-cli -3` shows it. `tests/scripts/record.sh` makes them.

use super::{Answer, Bytes, Call, Program, Server, float_text};
use std::fmt::Write;
use std::path::Path;

/// Words are separated by blanks, except between quotes.
pub(crate) fn words(line: &str) -> Vec<Bytes> {
    let (mut words, mut is_quoted) = (vec![Vec::new()], false);
    let mut bytes = line.bytes();
    while let Some(byte) = bytes.next() {
        let word = words.last_mut().unwrap();
        match byte {
            b'"' => is_quoted = !is_quoted,
            b' ' if !is_quoted => words.push(Vec::new()),
            b'\\' if is_quoted => match bytes.next().unwrap() {
                b'n' => word.push(b'\n'),
                b'x' => {
                    let digits = [bytes.next().unwrap(), bytes.next().unwrap()];
                    let digits = String::from_utf8(digits.into()).unwrap();
                    word.push(u8::from_str_radix(&digits, 16).unwrap());
                }
                byte => word.push(byte),
            },
            byte => word.push(byte),
        }
    }
    words.into_iter().map(Bytes::from).collect()
}

fn quoted(text: &[u8]) -> String {
    let mut shown = String::from("\"");
    for &byte in text {
        match byte {
            b'"' | b'\\' => shown.extend(['\\', char::from(byte)]),
            b'\n' => shown.push_str("\\n"),
            b' '..=b'~' => shown.push(char::from(byte)),
            byte => write!(shown, "\\x{byte:02x}").unwrap(),
        }
    }
    shown + "\""
}

/// Shows an answer; each line after the first begins with `indent` blanks.
pub(crate) fn show(answer: &Answer, indent: usize) -> String {
    let list = |items: &[Answer], sign: char| {
        let digits = items.len().to_string().len();
        let lines = items.iter().zip(1..).map(|(item, number)| {
            format!("{number:>digits$}{sign} {}", show(item, indent + digits + 2))
        });
        lines.collect::<Vec<_>>().join(&format!("\n{}", " ".repeat(indent)))
    };
    match answer {
        Answer::Moved(_) => unreachable!("only groups with ranges answer so"),
        Answer::Status(text) => String::from_utf8_lossy(text).into_owned(),
        Answer::Text(text) => quoted(text),
        Answer::Error(text) => format!("(error) {text}"),
        Answer::Integer(number) => format!("(integer) {number}"),
        Answer::Double(number) => format!("(double) {}", float_text(*number)),
        Answer::Decimal(text) => format!("(double) {}", String::from_utf8_lossy(text)),
        Answer::Null | Answer::NullList => "(nil)".to_owned(),
        Answer::List(items) | Answer::Pairs(items) if items.is_empty() => {
            "(empty array)".to_owned()
        }
        Answer::Set(items) if items.is_empty() => "(empty set)".to_owned(),
        Answer::Map(items) if items.is_empty() => "(empty hash)".to_owned(),
        Answer::List(items) => list(items, ')'),
        Answer::Set(items) => list(items, '~'),
        Answer::Pairs(items) => {
            let pairs: Vec<Answer> =
                items.as_chunks::<2>().0.iter().map(|pair| Answer::List(pair.to_vec())).collect();
            list(&pairs, ')')
        }
        Answer::Map(items) | Answer::Table(items) => {
            let digits = (items.len() / 2).to_string().len();
            let within = indent + digits + 2;
            let pairs = items.as_chunks::<2>().0.iter().zip(1..).map(|(pair, number)| {
                let (key, value) = (show(&pair[0], 0), show(&pair[1], within));
                // Values of several parts begin on a line of their own.
                let is_long = value.starts_with("1) ") || value.starts_with("1# ");
                let space =
                    if is_long { format!("\n{}", " ".repeat(within)) } else { String::new() };
                format!("{number:>digits$}# {key} => {space}{value}")
            });
            pairs.collect::<Vec<_>>().join(&format!("\n{}", " ".repeat(indent)))
        }
    }
}

/// Sets and maps have no order.
pub(crate) fn sorted(answer: &str) -> String {
    let unordered = |line: &str| {
        let rest = line.trim_start().trim_start_matches(|letter: char| letter.is_ascii_digit());
        rest.starts_with(['~', '#']).then(|| rest.to_owned())
    };
    match answer.lines().map(unordered).collect::<Option<Vec<String>>>() {
        Some(mut lines) => {
            lines.sort();
            lines.join("\n")
        }
        None => answer.to_owned(),
    }
}

/// The names and lines of all scripts.
pub(crate) fn scripts() -> Vec<(String, String)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut paths: Vec<_> =
        std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    assert!(!paths.is_empty());
    let read = |path: &std::path::PathBuf| {
        let script = std::fs::read_to_string(path).unwrap();
        let lines = script.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
        let script = String::from("\n") + &lines.collect::<Vec<_>>().join("\n");
        (path.file_name().unwrap().to_string_lossy().into_owned(), script)
    };
    paths.iter().map(read).collect()
}

/// The commands of a script with their answers.
pub(crate) fn blocks(script: &str) -> impl Iterator<Item = (&str, &str)> {
    let blocks = script.split("\n> ").filter(|block| !block.is_empty());
    blocks.map(|block| block.split_once('\n').unwrap_or((block, "")))
}

#[test]
fn scripts_are_answered_as_by_redis() {
    let mut differences = String::new();
    for (name, script) in scripts() {
        let mut server = Server::new();
        for (command, wanted) in blocks(&script) {
            let call = Call { database: 0, arguments: words(command) };
            let program = Program { wall_ms: 1_000_000, watched: vec![], calls: vec![call] };
            let answer = server.answer(&program);
            let (answer, wanted) = (sorted(&show(&answer, 0)), sorted(wanted.trim_end()));
            if answer != wanted {
                writeln!(differences, "{name}: {command}\n  wanted {wanted}\n  got    {answer}")
                    .unwrap();
            }
        }
    }
    assert!(differences.is_empty(), "{differences}");
}
