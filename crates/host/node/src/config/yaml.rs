//! Parses the part of YAML that settings need: names with texts, lists or nested names, and the
//! line of each.
//!
//! Not here: the meaning of the names (`etcd_file`).

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};

/// Deepest nesting.
const DEPTH_MAX: usize = 8;

/// An error and its line.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fault {
    /// Counted from 1.
    pub(super) line: usize,
    /// Without the line.
    pub(super) sentence: String,
}

/// A name and its value.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// Counted from 1.
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) value: Value,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// No value, or `null`.
    Empty,
    Text(String),
    List(Vec<String>),
    Section(Vec<Entry>),
}

/// The names in a file, in their order; all are distinct.
pub(super) fn entries(text: &str) -> Result<Vec<Entry>, Fault> {
    let mut reader = Reader { parser: Parser::new_from_str(text) };
    while let Some((event, line)) = reader.next()? {
        match event {
            Event::StreamStart | Event::DocumentStart(_) => {}
            Event::MappingStart(..) => {
                let entries = reader.section(0)?;
                return reader.end().map(|()| entries);
            }
            Event::StreamEnd | Event::DocumentEnd => break,
            event => match reader.value(event, line, 0)? {
                Value::Empty => {}
                _ => return Err(fault(line, "settings should look like name: value")),
            },
        }
    }
    Ok(Vec::new())
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Option<(Event<'a>, usize)>, Fault> {
        let next: Option<(Event<'a>, Span)> =
            self.parser.next_event().transpose().map_err(|error| {
                fault(error.marker().line(), &format!("no YAML: {}", error.info()))
            })?;
        Ok(next.map(|(event, span)| (event, span.start.line())))
    }

    /// The next event within a list or a section. The parser itself reports one that does not end.
    fn inner(&mut self) -> Result<(Event<'a>, usize), Fault> {
        self.next()?.ok_or_else(|| fault(1, "no YAML: it ends too soon"))
    }

    fn section(&mut self, depth: usize) -> Result<Vec<Entry>, Fault> {
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let (event, line) = self.inner()?;
            let name = match event {
                Event::MappingEnd => return Ok(entries),
                Event::Scalar(name, ..) => name.into_owned(),
                _ => return Err(fault(line, "a name should be a single word")),
            };
            if entries.iter().any(|entry| entry.name == name) {
                return Err(fault(line, &format!("{name} is set twice")));
            }
            let (event, at) = self.inner()?;
            let value = self.value(event, at, depth + 1)?;
            entries.push(Entry { line, name, value });
        }
    }

    fn value(&mut self, event: Event<'a>, line: usize, depth: usize) -> Result<Value, Fault> {
        match event {
            Event::Scalar(text, ScalarStyle::Plain, ..)
                if matches!(&*text, "" | "~" | "null" | "Null" | "NULL") =>
            {
                Ok(Value::Empty)
            }
            Event::Scalar(text, ..) => Ok(Value::Text(text.into_owned())),
            Event::SequenceStart(..) => self.list().map(Value::List),
            Event::MappingStart(..) if depth < DEPTH_MAX => self.section(depth).map(Value::Section),
            Event::MappingStart(..) => Err(fault(line, "there are too many names within names")),
            _ => Err(fault(line, "aliases (*name) are not understood: write the value out")),
        }
    }

    fn list(&mut self) -> Result<Vec<String>, Fault> {
        let mut items = Vec::new();
        loop {
            match self.inner()? {
                (Event::SequenceEnd, _) => return Ok(items),
                (Event::Scalar(text, ..), _) => items.push(text.into_owned()),
                (_, line) => return Err(fault(line, "an item of a list should be a single value")),
            }
        }
    }

    /// Reads to the end of the file, because the rest may be malformed.
    fn end(&mut self) -> Result<(), Fault> {
        while let Some((event, line)) = self.next()? {
            if !matches!(event, Event::DocumentEnd | Event::StreamEnd) {
                return Err(fault(line, "a second document (---) is not understood"));
            }
        }
        Ok(())
    }
}

fn fault(line: usize, sentence: &str) -> Fault {
    Fault { line: line.max(1), sentence: sentence.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Value {
        Value::Text(text.to_owned())
    }

    #[test]
    fn names_have_texts_lists_and_names_under_them() {
        let file = "---\n# it begins\nname: 'n 1'\ndata-dir:\nlist: [a, \"b\"]\n\
                    security:\n  auto: true # yes\n  names:\n  - c\nurl: http://a:1\n";
        let entries = entries(file).expect("sound");
        let found: Vec<_> = entries.iter().map(|entry| (entry.line, &*entry.name)).collect();
        assert_eq!(
            found,
            [(3, "name"), (4, "data-dir"), (5, "list"), (6, "security"), (10, "url")]
        );
        assert_eq!(entries[0].value, text("n 1"));
        assert_eq!(entries[1].value, Value::Empty);
        assert_eq!(entries[2].value, Value::List(vec!["a".to_owned(), "b".to_owned()]));
        let Value::Section(security) = &entries[3].value else { panic!("{:?}", entries[3]) };
        assert_eq!((security[0].line, &security[0].value), (7, &text("true")));
        assert_eq!(security[1].value, Value::List(vec!["c".to_owned()]));
        assert_eq!(entries[4].value, text("http://a:1"));
    }

    #[test]
    fn a_file_without_settings_says_nothing() {
        for file in ["", "# only a remark\n", "---\n", "{}"] {
            assert_eq!(entries(file), Ok(Vec::new()), "{file:?}");
        }
    }

    #[test]
    fn what_is_wrong_is_told_with_its_line() {
        for (file, line, word) in [
            ("name: a\nname: b\n", 2, "twice"),
            ("name: a\n\tb: c\n", 2, "no YAML"),
            ("name: a\nlist: [a, b\n", 3, "no YAML"),
            ("- a\n- b\n", 1, "name: value"),
            ("just words\n", 1, "name: value"),
            ("a: &x b\nc: *x\n", 2, "aliases"),
            ("a: b\n---\nc: d\n", 2, "second document"),
            ("a: [[b]]\n", 1, "single value"),
        ] {
            let fault = entries(file).expect_err(file);
            assert!(fault.sentence.contains(word), "{file:?}: {fault:?}");
            assert!(fault.line.abs_diff(line) <= 1, "{file:?}: {fault:?}");
        }
        let deep = "{a: ".repeat(200) + &"}".repeat(200);
        assert!(entries(&deep).is_err());
    }
}
