//! Tags of files and buckets, in XML and in the header `x-amz-tagging`.

use super::head::{Head, decode, escape};
use super::xml::{Element, Xml, malformed};
use crate::limits::{FILE_TAGS_MAX, TAG_KEY_CHARS_MAX, TAG_VALUE_CHARS_MAX};
use crate::refusal::{Refusal, Result, refuse};
use s3_files::Tag;

pub(crate) const HEADER: &str = "x-amz-tagging";

/// The header is written like the query of a URL.
pub(crate) fn in_header(head: &Head) -> Result<Vec<Tag>> {
    let text = head.header(HEADER).unwrap_or_default().replace('+', " ");
    let tag = |pair: &str| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (key, value) = decode(key).ok().zip(decode(value).ok())?;
        Some(Tag { key, value })
    };
    let tags: Option<_> = text.split('&').filter(|pair| !pair.is_empty()).map(tag).collect();
    checked(tags.ok_or_else(|| Refusal::invalid(HEADER, &text))?, FILE_TAGS_MAX)
}

/// As [`in_header`] reads them.
pub(crate) fn text(tags: &[Tag]) -> String {
    let pair = |Tag { key, value }: &Tag| format!("{}={}", escape(key), escape(value));
    tags.iter().map(pair).collect::<Vec<_>>().join("&")
}

/// Reads a `Tagging` with at most so many tags.
pub(crate) fn in_document(body: &[u8], most: usize) -> Result<Vec<Tag>> {
    let tagging = Element::parse(body, "Tagging")?;
    tagging.has_only(&["TagSet"], &[])?;
    let set = tagging.all("TagSet").next().ok_or_else(|| malformed("it lacks its TagSet"))?;
    set.has_only(&[], &["Tag"])?;
    among_children(set, most)
}

/// The `Tag` elements of a parent.
pub(crate) fn among_children(parent: &Element, most: usize) -> Result<Vec<Tag>> {
    let tag = |tag: &Element| {
        tag.has_only(&["Key", "Value"], &[])?;
        let (key, value) = (tag.leaf("Key")?, tag.leaf("Value")?);
        Ok(Tag { key: key.unwrap_or_default().into(), value: value.unwrap_or_default().into() })
    };
    checked(parent.all("Tag").map(tag).collect::<Result<_>>()?, most)
}

pub(crate) fn document(tags: &[Tag]) -> String {
    Xml::document("Tagging", |xml| {
        xml.group("TagSet", |xml| {
            for Tag { key, value } in tags {
                xml.group("Tag", |xml| _ = xml.text("Key", key).text("Value", value));
            }
        });
    })
}

/// Sorts them by key.
fn checked(mut tags: Vec<Tag>, most: usize) -> Result<Vec<Tag>> {
    if tags.len() > most {
        return refuse("InvalidTag", format!("there can be {most} tags, not {}", tags.len()));
    }
    let fits = |Tag { key, value }: &&Tag| {
        (1..=TAG_KEY_CHARS_MAX).contains(&key.chars().count())
            && value.chars().count() <= TAG_VALUE_CHARS_MAX
            && !key.chars().chain(value.chars()).any(char::is_control)
    };
    if let Some(Tag { key, .. }) = tags.iter().find(|tag| !fits(tag)) {
        let text = format!(
            "the tag \"{key:.100}\" needs a key of 1 to {TAG_KEY_CHARS_MAX} printable characters, \
             and a value of at most {TAG_VALUE_CHARS_MAX}"
        );
        return refuse("InvalidTag", text);
    }
    tags.sort();
    if let Some(pair) = tags.windows(2).find(|pair| pair[0].key == pair[1].key) {
        return refuse("InvalidTag", format!("the tag \"{}\" is repeated", pair[0].key));
    }
    Ok(tags)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(header: &str) -> Result<Vec<Tag>> {
        let request = hyper::Request::builder().header(HEADER, header).body(()).expect("sound");
        in_header(&Head::of(request.into_parts().0)?)
    }

    #[test]
    fn tags_survive_both_encodings() {
        let tags = read("b=1+%2B%26%3C%C3%A9&a").expect("they are sound");
        let pairs: Vec<_> = tags.iter().map(|tag| (&*tag.key, &*tag.value)).collect();
        assert_eq!(pairs, [("a", ""), ("b", "1 +&<é")]);
        assert_eq!(read(&text(&tags)).as_ref(), Ok(&tags));
        assert_eq!(in_document(document(&tags).as_bytes(), 2), Ok(tags));
        assert_eq!(read(""), Ok(Vec::new()));
    }

    #[test]
    fn tags_beyond_the_limits_are_refused() {
        let many = |count: usize| (0..count).map(|key| format!("{key}=&")).collect::<String>();
        let long = |key, value| format!("{}={}", "%C3%A9".repeat(key), "v".repeat(value));
        assert!(read(&many(10)).is_ok() && read(&long(128, 256)).is_ok());
        for wrong in [many(11), long(129, 0), long(1, 257), long(0, 1), "a=1&a=2".into()] {
            assert_eq!(read(&wrong).map_err(|refusal| refusal.code), Err("InvalidTag"), "{wrong}");
        }
    }
}
