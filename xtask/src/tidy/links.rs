//! The links of a Markdown file into the tree, and the anchors that its headings offer.

/// A relative link outside fenced blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link<'a> {
    /// Counted from 1.
    pub(super) line: usize,
    /// As it is written, without a title.
    pub(super) target: &'a str,
    /// The file or folder, relative to the workspace.
    pub(crate) path: String,
    pub(super) anchor: Option<&'a str>,
    /// What follows the target in quotes.
    pub(super) title: Option<&'a str>,
}

/// The links of the file at `page`, in their order.
pub(crate) fn of_page<'a>(page: &str, text: &'a str) -> Vec<Link<'a>> {
    prose(text).flat_map(|(line, text)| of_line(page, line, text)).collect()
}

/// The links in a part of line `line` of the file at `page`.
pub(super) fn of_line<'a>(page: &str, line: usize, text: &'a str) -> Vec<Link<'a>> {
    let link = |rest: &'a str| {
        let (written, _) = rest.split_once(')')?;
        let (target, title) = divided(written, " \"");
        if target.is_empty() || target.contains("://") || target.starts_with("mailto:") {
            return None;
        }
        let (file, anchor) = divided(target, "#");
        let path = if file.is_empty() { page.to_owned() } else { resolve(page, file) };
        let title = title.map(|title| title.trim_end_matches('"'));
        Some(Link { line, target, path, anchor, title })
    };
    text.split("](").skip(1).filter_map(link).collect()
}

/// The lines outside fenced blocks, each with its number.
pub(super) fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_fenced = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        is_fenced ^= line.trim_start().starts_with("```");
        !is_fenced
    })
}

/// Whether a heading of this Markdown text has that anchor, by GitHub's rules.
pub(super) fn has_anchor(text: &str, anchor: &str) -> bool {
    prose(text).filter(|(_, line)| line.starts_with('#')).any(|(_, heading)| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let is_kept = |sign: &char| sign.is_alphanumeric() || matches!(sign, '-' | '_');
        words.chars().filter(is_kept).eq(anchor.chars())
    })
}

fn divided<'a>(text: &'a str, separator: &str) -> (&'a str, Option<&'a str>) {
    text.split_once(separator).map_or((text, None), |(first, rest)| (first, Some(rest)))
}

fn resolve(page: &str, file: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts.join("/")
}
