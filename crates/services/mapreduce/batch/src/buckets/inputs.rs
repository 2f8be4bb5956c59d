//! Finds the files of a bucket that a pattern names, and the members that have their bytes.
//!
//! Patterns are those of `input_files`, with the slashes in names as directories.

use std::io;

use clients::s3_connection::S3Response;
use mapreduce_jobs::location::RawPath;
use mapreduce_jobs::splits::{InputFile, ObjectVersion, Split};
use mapreduce_sorting::file_format::{self, HEAD_BYTES};

use super::{Buckets, COPIES, Listed, Object, for_good};
use crate::error::{about, permanent};
use crate::input_files::{matches, path_of};

impl Buckets {
    /// The files of a pattern, in the order of their names.
    pub(crate) fn inputs(
        &self,
        pattern: &Object,
        own: Option<Object>,
        count_max: usize,
    ) -> io::Result<Vec<InputFile>> {
        let parts: Vec<&str> = pattern.name.split('/').filter(|part| !part.is_empty()).collect();
        let fixed = pattern.name.split(['*', '?', '[']).next().unwrap_or_default();
        // As in a directory, the store is left out unless the input lies within it.
        let own = own.filter(|own| own.bucket == pattern.bucket).map(|own| own.join("").name);
        let own = own.filter(|own| !format!("{fixed}/").starts_with(own));
        let (mut files, mut has_match) = (Vec::new(), false);
        let listed = self.list(&pattern.beside(fixed.to_owned()), |listed| {
            let name: Vec<&str> = listed.object.name.split('/').collect();
            let Some(below) = rest_after(&parts, &name) else { return Ok(true) };
            has_match = true;
            if own.as_ref().is_some_and(|own| listed.object.name.starts_with(own)) {
                return Ok(true);
            }
            // A name that ends in a slash only marks a folder.
            if !listed.object.name.ends_with('/') && !below.iter().any(|part| is_hidden(part)) {
                if files.len() == count_max {
                    return Err(permanent(format!(
                        "the input has too many files, at {}",
                        listed.object
                    )));
                }
                files.push(self.describe(listed)?);
            }
            Ok(true)
        });
        listed.map_err(for_good)?;
        if has_match { Ok(files) } else { Err(permanent(format!("no file matches {pattern}"))) }
    }

    /// The members that have a copy of most of a split. None if it is not in a bucket.
    pub(crate) fn members_near(&self, Split { file, range }: &Split) -> io::Result<Vec<String>> {
        let Some((object, version)) = Object::of(path_of(&file.path)).zip(file.object.as_ref())
        else {
            return Ok(Vec::new());
        };
        if range.start == 0 {
            return Ok(version.copies.clone());
        }
        let request = object.request("HEAD").header(COPIES, 1);
        let request = request.header("range", format!("bytes={}-{}", range.start, range.end - 1));
        Ok(copies(&self.send(&request)?))
    }

    fn describe(&self, Listed { object, bytes, etag }: Listed) -> io::Result<InputFile> {
        let (path, mut compression) = (RawPath(object.to_string().into_bytes()), None);
        let mut version = ObjectVersion { etag, copies: Vec::new() };
        if bytes > 0 {
            let range = format!("bytes=0-{}", HEAD_BYTES - 1);
            let first =
                self.send(&object.request("GET").header("range", range).header(COPIES, 1))?;
            let found = file_format::compression(&path.0, &first.body);
            compression = found.map_err(|error| about(&object, &error))?;
            version.copies = copies(&first);
        }
        Ok(InputFile {
            name: path.clone(),
            path,
            bytes,
            compression,
            version: None,
            object: Some(version),
        })
    }
}

fn copies(response: &S3Response) -> Vec<String> {
    response.header(COPIES).split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

fn is_hidden(part: &str) -> bool {
    part.starts_with(['.', '_'])
}

/// If a pattern matches the beginning of a name: the parts of the name below that. The time is at
/// most the product of both lengths.
fn rest_after<'a>(pattern: &[&str], name: &'a [&'a str]) -> Option<&'a [&'a str]> {
    let letters = |text: &str| text.chars().collect::<Vec<_>>();
    // Whether the pattern so far matches the first so many parts.
    let mut reached: Vec<bool> = (0..=name.len()).map(|count| count == 0).collect();
    for wanted in pattern {
        let mut next = vec![*wanted == "**" && reached[0]];
        for (place, part) in name.iter().enumerate() {
            let is_shown = !is_hidden(part) || part.get(..1) == wanted.get(..1);
            next.push(match *wanted {
                "**" => reached[place + 1] || next[place] && is_shown,
                _ => {
                    reached[place]
                        && (part == wanted || is_shown && matches(&letters(wanted), &letters(part)))
                }
            });
        }
        reached = next;
    }
    reached.iter().rposition(|is_reached| *is_reached).map(|count| &name[count..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_files_and_the_folders_above_them() {
        let rest = |pattern: &str, name: &str| {
            let (pattern, name): (Vec<_>, Vec<_>) =
                (pattern.split('/').collect(), name.split('/').collect());
            rest_after(&pattern, &name).map(|rest| rest.join("/"))
        };
        assert_eq!(rest("logs", "logs/a/b"), Some("a/b".into()));
        assert_eq!(rest("logs", "logs2/a"), None);
        assert_eq!(rest("logs/*.gz", "logs/a.gz"), Some(String::new()));
        assert_eq!(rest("logs/*", "logs/_SUCCESS"), None);
        assert_eq!(rest("**/*.gz", "a/b/c.gz"), Some(String::new()));
        assert_eq!(rest("**/*.gz", "a/.b/c.gz"), None);
    }
}
