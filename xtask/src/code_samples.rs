//! The fenced blocks of the manual, and how each is run.
//!
//! The words after the opening fence say it. A block without known words is an error, so that no
//! sample is forgotten. CONTRIBUTING.md lists them. Not here: running the samples
//! (`suites::page_samples`).

/// The pages whose `console` blocks are one session, in this order.
pub(crate) const SESSION_PAGES: [&str; 2] = ["README.md", "docs/operate/backup.md"];

/// How a block is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Not at all: output, a table, a picture, or a fragment.
    Shown,
    Shell,
    /// With authentication on.
    ShellWithLogin,
    /// One command that runs until it is stopped.
    Server,
    /// It takes minutes, and other suites run the same. Only its syntax and options are checked.
    Long,
    Sql,
    Python,
    /// Commands with their output.
    Console,
}

const KINDS: [(&str, Kind); 8] = [
    ("text", Kind::Shown),
    ("sh", Kind::Shell),
    ("sh login", Kind::ShellWithLogin),
    ("sh server", Kind::Server),
    ("sh long", Kind::Long),
    ("sql", Kind::Sql),
    ("python", Kind::Python),
    ("console", Kind::Console),
];

/// A fenced block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sample {
    /// Of the opening fence, counted from 1.
    pub(crate) line: usize,
    pub(crate) kind: Kind,
    pub(crate) text: String,
}

/// A block that does not say how it is run, or does not end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unmarked {
    pub(crate) line: usize,
    pub(crate) message: String,
}

/// Whether this path, relative to the workspace, is a page of the manual.
pub(crate) fn is_page(path: &str) -> bool {
    path == "README.md" || (path.starts_with("docs/") && path.ends_with(".md"))
}

/// All blocks of a page, in order.
pub(crate) fn of_page(path: &str, page: &str) -> Vec<Result<Sample, Unmarked>> {
    let (mut lines, mut samples) = (page.lines().zip(1..), Vec::new());
    while let Some((opening, line)) = lines.next() {
        let bare = opening.trim_start();
        let Some(fence) = ["```", "~~~"].into_iter().find(|fence| bare.starts_with(fence)) else {
            continue;
        };
        let indent = &opening[..opening.len() - bare.len()];
        let (mut text, mut is_closed) = (String::new(), false);
        for (inner, _) in lines.by_ref() {
            is_closed = inner.trim() == fence;
            if is_closed {
                break;
            }
            text.extend([inner.strip_prefix(indent).unwrap_or(inner), "\n"]);
        }
        let words = bare[fence.len()..].trim();
        let kind = if is_closed { kind(path, words) } else { Err("it does not end".to_owned()) };
        let sample = kind.map(|kind| Sample { line, kind, text });
        samples.push(sample.map_err(|message| Unmarked { line, message }));
    }
    samples
}

fn kind(path: &str, words: &str) -> Result<Kind, String> {
    match KINDS.iter().find(|(known, _)| *known == words) {
        Some((_, Kind::Console)) if !SESSION_PAGES.contains(&path) => {
            Err(format!("console blocks are run only in {}", SESSION_PAGES.join(" and ")))
        }
        Some((_, kind)) => Ok(*kind),
        None if words.ends_with(" fragment") => Ok(Kind::Shown),
        None => Err(format!(
            "say after the fence how the block is run: {}, or LANGUAGE fragment",
            KINDS.map(|(words, _)| words).join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_run_or_says_that_it_is_not() {
        let page = "- a list\n  ```sh\n  one\n    two\n  ```\n```go fragment\n```\n~~~text\n~~~\n\
                    ```\n```\n```go\n```\n```console\n```\n```sql\n";
        let found = of_page("docs/use/postgresql.md", page);
        let first = Sample { line: 2, kind: Kind::Shell, text: "one\n  two\n".to_owned() };
        assert_eq!(found[0], Ok(first));
        let kinds = found[1..].iter().map(|one| one.as_ref().ok().map(|sample| sample.kind));
        let shown = Some(Kind::Shown);
        assert_eq!(kinds.collect::<Vec<_>>(), [shown, shown, None, None, None, None]);
    }
}
