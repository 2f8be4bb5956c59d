//! XML: the small documents of requests as a tree, and a writer for replies.

use super::checksums;
use crate::limits::{XML_DEPTH_MAX, XML_ELEMENTS_MAX};
use crate::refusal::{Refusal, Result};
use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;
use s3_files::checksum::Checksum;
use std::fmt::{Display, Write};
use std::str::FromStr;

/// Rights belong to roles, so everything has this owner.
pub(crate) const OWNER: &str = "quorate";

/// Attributes and namespaces are left out. No entities are known but XML's own.
#[derive(Debug, Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// Reads a document whose root has this name.
    pub(crate) fn parse(body: &[u8], root: &str) -> Result<Element> {
        let found = str::from_utf8(body).ok().and_then(parse).filter(|found| found.name == root);
        found.ok_or_else(|| malformed(&format!("it is no well-formed {root}")))
    }

    /// The text of the first child with this name.
    pub(crate) fn child(&self, name: &str) -> Option<&str> {
        self.children.iter().find(|child| child.name == name).map(|child| child.text.as_str())
    }

    pub(crate) fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// As [`Element::child`], if that child has nothing but text.
    pub(crate) fn leaf(&self, name: &str) -> Result<Option<&str>> {
        match self.all(name).next() {
            Some(child) if !child.children.is_empty() => {
                Err(malformed(&format!("{name} is no text")))
            }
            child => Ok(child.map(|child| child.text.as_str())),
        }
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| text.trim().parse().map_err(|_| Refusal::invalid(name, text));
        self.leaf(name)?.map(parse).transpose()
    }

    /// Refuses text, other children than these, and a second child of those that are `single`.
    pub(crate) fn has_only(&self, single: &[&str], repeated: &[&str]) -> Result<()> {
        self.takes_only(|name| single.contains(&name) || repeated.contains(&name))?;
        if let Some(name) = single.iter().find(|name| self.all(name).nth(1).is_some()) {
            return Err(malformed(&format!("{} has {name} twice", self.name)));
        }
        match self.text.trim() {
            "" => Ok(()),
            text => Err(malformed(&format!("{} has the text \"{text:.100}\"", self.name))),
        }
    }

    /// Writes it again as the root of a reply.
    pub(crate) fn document(&self) -> String {
        Xml::document(&self.name, |xml| self.children.iter().for_each(|child| child.write(xml)))
    }

    fn write(&self, xml: &mut Xml) {
        match &self.children[..] {
            [] => xml.text(&self.name, &self.text),
            children => xml.group(&self.name, |xml| children.iter().for_each(|it| it.write(xml))),
        };
    }

    /// Refuses children that the caller would ignore.
    pub(crate) fn takes_only(&self, is_known: impl Fn(&str) -> bool) -> Result<()> {
        let unknown = self.children.iter().find(|child| !is_known(&child.name));
        unknown
            .map_or(Ok(()), |child| Err(Refusal::unbuilt(&format!("the element {}", child.name))))
    }
}

fn parse(text: &str) -> Option<Element> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let (mut open, mut elements) = (vec![Element::default()], 0);
    loop {
        match reader.read_event().ok()? {
            Event::Start(start) if open.len() <= XML_DEPTH_MAX && elements < XML_ELEMENTS_MAX => {
                elements += 1;
                open.push(Element { name: start.local_name().to_string(), ..Element::default() });
            }
            Event::End(_) => {
                let closed = open.pop()?;
                open.last_mut()?.children.push(closed);
            }
            Event::Text(text) => open.last_mut()?.text.push_str(&text),
            Event::CData(text) => open.last_mut()?.text.push_str(&text),
            Event::GeneralRef(entity) => match entity.resolve_char_ref().ok()? {
                Some(letter) => open.last_mut()?.text.push(letter),
                None => open.last_mut()?.text.push_str(resolve_xml_entity(&entity)?),
            },
            Event::Decl(_) | Event::Comment(_) => {}
            Event::Eof if open.len() == 1 && open[0].children.len() == 1 => {
                return open.pop()?.children.pop();
            }
            _ => return None,
        }
    }
}

pub(crate) fn malformed(why: &str) -> Refusal {
    Refusal::new("MalformedXML", format!("the body cannot be read: {why}"))
}

/// Writes the elements of a reply.
pub(crate) struct Xml(String);

impl Xml {
    pub(crate) fn document(root: &str, fill: impl FnOnce(&mut Xml)) -> String {
        // Clients do not expect errors in a namespace.
        let space = if root == "Error" {
            ""
        } else {
            r#" xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#
        };
        let mut xml = Xml(format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root}{space}>"));
        fill(&mut xml);
        let _ = write!(xml.0, "</{root}>");
        xml.0
    }

    pub(crate) fn group(&mut self, name: &str, fill: impl FnOnce(&mut Xml)) -> &mut Xml {
        let _ = write!(self.0, "<{name}>");
        fill(self);
        let _ = write!(self.0, "</{name}>");
        self
    }

    /// A group with an `xsi:type`.
    pub(crate) fn typed_group(&mut self, name: &str, kind: &str, fill: impl FnOnce(&mut Xml)) {
        let space = "http://www.w3.org/2001/XMLSchema-instance";
        let _ = write!(self.0, r#"<{name} xmlns:xsi="{space}" xsi:type="{kind}">"#);
        fill(self);
        let _ = write!(self.0, "</{name}>");
    }

    pub(crate) fn text(&mut self, name: &str, value: impl Display) -> &mut Xml {
        self.group(name, |xml| {
            for letter in value.to_string().chars() {
                match letter {
                    '<' => xml.0.push_str("&lt;"),
                    '>' => xml.0.push_str("&gt;"),
                    '&' => xml.0.push_str("&amp;"),
                    '"' => xml.0.push_str("&quot;"),
                    '\0'..' ' => drop(write!(xml.0, "&#{};", u32::from(letter))),
                    letter => xml.0.push(letter),
                }
            }
        })
    }

    pub(crate) fn optional(&mut self, name: &str, value: Option<impl Display>) -> &mut Xml {
        match value {
            Some(value) => self.text(name, value),
            None => self,
        }
    }

    pub(crate) fn etag(&mut self, etag: &str) -> &mut Xml {
        self.text("ETag", format_args!("\"{etag}\""))
    }

    pub(crate) fn checksum(&mut self, checksum: Option<&Checksum>) -> &mut Xml {
        let Some(checksum) = checksum else { return self };
        self.text(&checksums::element_name(checksum.algorithm()), checksums::text(checksum))
    }

    pub(crate) fn checksum_type(&mut self, checksum: Option<&Checksum>) -> &mut Xml {
        self.optional("ChecksumType", checksum.map(|sum| checksums::type_name(sum.parts > 0)))
    }

    pub(crate) fn owner(&mut self, name: &str) -> &mut Xml {
        self.group(name, |xml| _ = xml.text("ID", OWNER).text("DisplayName", OWNER))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_survives_writing_and_reading() {
        let name = " a<b>&\"c\"\r\n\u{1}é ";
        let text = Xml::document("Delete", |xml| _ = xml.text("Key", name));
        let read = Element::parse(text.as_bytes(), "Delete").expect("it is well-formed");
        assert_eq!(read.child("Key"), Some(name));
    }

    #[test]
    fn documents_beyond_the_limits_are_refused() {
        let deep = "<a>".repeat(XML_DEPTH_MAX + 1) + &"</a>".repeat(XML_DEPTH_MAX + 1);
        let wide = format!("<a>{}</a>", "<b/>".repeat(XML_ELEMENTS_MAX));
        for text in [&deep, &wide, "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>", "<a>", "<a/><a/>"] {
            assert!(Element::parse(text.as_bytes(), "a").is_err(), "{text:.40}");
        }
    }
}
