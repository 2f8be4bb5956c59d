//! Builds the manual as a site with search, by mdBook.
//!
//! The pages keep their paths, so their links need no change. The files that they link to are
//! copied beside them. Each folder of `docs/` is a part of the book, in the order of the manual's
//! first page.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::suites::Context;
use crate::suites::shell::{from_conda_forge, run_to_end};
use crate::tidy::links;
use crate::tidy::source_tree::SourceTree;

const MDBOOK: &str = "mdbook=0.5.2";
/// The default preprocessors would rename each README.md, and break the links to it.
const SETTINGS: &str = "[book]\ntitle = \"Quorate\"\n\n\
                        [build]\ncreate-missing = false\nuse-default-preprocessors = false\n";
const FIRST_PAGES: [&str; 2] = ["README.md", "docs/README.md"];
/// The last part takes all other pages.
const PARTS: [(&str, &str); 7] = [
    ("Start", "docs/start/"),
    ("Use", "docs/use/"),
    ("Migrate", "docs/migrate/"),
    ("Operate", "docs/operate/"),
    ("Reference", "docs/reference/"),
    ("Learn", "docs/learn/"),
    ("Internals", ""),
];

/// Returns the site's first page.
pub(crate) fn build(context: &Context) -> Result<PathBuf, String> {
    let folder = context.target.join("book");
    gather(&context.root, &folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mdbook = from_conda_forge(&context.target.join("ci"), MDBOOK, "mdbook")?;
    run_to_end(Command::new(mdbook).arg("build").arg(&folder))?;
    Ok(folder.join("book/index.html"))
}

fn gather(root: &Path, folder: &Path) -> io::Result<()> {
    let (tree, sources) = (SourceTree::load(root)?, folder.join("src"));
    if folder.exists() {
        std::fs::remove_dir_all(folder)?;
    }
    let linked = linked_files(&tree);
    for path in &linked {
        let (original, copy) = (root.join(path), sources.join(path));
        if original.is_dir() {
            copy_folder(&original, &copy)?;
        } else {
            std::fs::create_dir_all(copy.parent().unwrap_or(&sources))?;
            std::fs::copy(original, copy)?;
        }
    }
    std::fs::write(sources.join("SUMMARY.md"), summary(&tree, &linked))?;
    std::fs::write(folder.join("book.toml"), SETTINGS)
}

/// Copies the files directly in a folder, and adds a page that lists them.
fn copy_folder(original: &Path, copy: &Path) -> io::Result<()> {
    std::fs::create_dir_all(copy)?;
    let mut links = BTreeSet::new();
    for entry in std::fs::read_dir(original)? {
        let name = entry?.file_name().display().to_string();
        if original.join(&name).is_file() && !name.ends_with(".md") {
            std::fs::copy(original.join(&name), copy.join(&name))?;
            links.insert(format!("<li><a href=\"{name}\">{name}</a></li>"));
        }
    }
    let list = String::from_iter(links);
    std::fs::write(copy.join("index.html"), format!("<!doctype html><ul>{list}</ul>"))
}

/// All that links lead to from the first pages, in the order of a breadth-first search.
fn linked_files(tree: &SourceTree) -> Vec<String> {
    let mut found: Vec<String> = FIRST_PAGES.iter().rev().map(|page| (*page).to_owned()).collect();
    let mut known: BTreeSet<String> = found.iter().cloned().collect();
    let mut read = 0;
    while let Some(path) = found.get(read).cloned() {
        read += 1;
        if let Some(page) = tree.get(&path).filter(|_| path.ends_with(".md")) {
            let paths = links::of_page(&path, &page.text).into_iter().map(|link| link.path);
            found.extend(paths.filter(|path| known.insert(path.clone())));
        }
    }
    found
}

fn summary(tree: &SourceTree, linked: &[String]) -> String {
    let entry = |path: &str| {
        let title = tree.get(path).and_then(|page| page.text.lines().next()?.strip_prefix("# "));
        format!("[{}]({path})", title.unwrap_or(path))
    };
    let mut text = FIRST_PAGES.map(entry).join("\n") + "\n";
    let pages = linked.iter().map(String::as_str);
    let mut pages: Vec<&str> =
        pages.filter(|path| path.ends_with(".md") && !FIRST_PAGES.contains(path)).collect();
    for (title, folder) in PARTS {
        let _ = write!(text, "\n# {title}\n\n");
        for page in pages.extract_if(.., |path| path.starts_with(folder)) {
            let _ = writeln!(text, "- {}", entry(page));
        }
    }
    text
}
