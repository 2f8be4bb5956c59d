//! Options of `ts_headline`: `StartSel = <b>, MaxWords = 20`.

use crate::error::{Error, state};

#[derive(Debug)]
pub struct Options {
    pub(super) start: String,
    pub(super) stop: String,
    pub(super) delimiter: String,
    pub(super) min_words: usize,
    pub(super) max_words: usize,
    pub(super) short_word: usize,
    pub(super) max_fragments: usize,
    pub(super) highlight_all: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            start: "<b>".to_owned(),
            stop: "</b>".to_owned(),
            delimiter: " ... ".to_owned(),
            min_words: 15,
            max_words: 35,
            short_word: 3,
            max_fragments: 0,
            highlight_all: false,
        }
    }
}

impl Options {
    /// Words between the first and the last one of the query.
    pub(super) fn longest_cover(&self) -> usize {
        let words = self.max_words.saturating_mul(10).max(100);
        words.saturating_mul(self.max_fragments.max(1))
    }

    pub fn parse(text: &str) -> Result<Self, Error> {
        let refused = |message: String| Error::new(state::INVALID_PARAMETER_VALUE, message);
        let mut options = Self::default();
        let (mut short_word, mut min_words, mut max_fragments) = (3, 15, 0);
        let mut max_words = 35;
        for (name, value) in pairs(text)? {
            let number = || {
                value.trim().parse::<i32>().map_err(|_| {
                    let message = format!("invalid input syntax for type integer: \"{value}\"");
                    Error::new(state::INVALID_TEXT, message)
                })
            };
            match name.to_lowercase().as_str() {
                "maxwords" => max_words = number()?,
                "minwords" => min_words = number()?,
                "shortword" => short_word = number()?,
                "maxfragments" => max_fragments = number()?,
                "startsel" => options.start = value,
                "stopsel" => options.stop = value,
                "fragmentdelimiter" => options.delimiter = value,
                "highlightall" => {
                    let value = value.to_lowercase();
                    let is_on = ["1", "on", "true", "t", "y", "yes"].contains(&value.as_str());
                    options.highlight_all = is_on;
                }
                _ => return Err(refused(format!("unrecognized headline parameter: \"{name}\""))),
            }
        }
        if !options.highlight_all {
            let rules = [
                (min_words < max_words, "MinWords should be less than MaxWords"),
                (min_words > 0, "MinWords should be positive"),
                (short_word >= 0, "ShortWord should be >= 0"),
                (max_fragments >= 0, "MaxFragments should be >= 0"),
            ];
            if let Some((_, message)) = rules.iter().find(|(is_met, _)| !is_met) {
                return Err(refused((*message).to_owned()));
            }
        }
        let size = |number: i32| usize::try_from(number).unwrap_or(0);
        (options.min_words, options.max_words) = (size(min_words), size(max_words));
        (options.short_word, options.max_fragments) = (size(short_word), size(max_fragments));
        Ok(options)
    }
}

/// `name = value`, with commas between them. Values may stand in quotes.
fn pairs(text: &str) -> Result<Vec<(String, String)>, Error> {
    let refused =
        || Error::new(state::SYNTAX_ERROR, format!("invalid parameter list format: \"{text}\""));
    let between = |letter: char| letter.is_whitespace() || letter == ',';
    let (mut found, mut rest) = (Vec::new(), text.trim_start_matches(between));
    while !rest.is_empty() {
        let (name, value) = rest.split_once('=').ok_or_else(refused)?;
        let (name, value) = (name.trim(), value.trim_start());
        if name.is_empty() || name.contains(between) {
            return Err(refused());
        }
        let name = name.trim_matches('"').to_owned();
        let value = match value.chars().next() {
            Some(quote @ ('\'' | '"')) => {
                let (value, after) = quoted(&value[1..], quote).ok_or_else(refused)?;
                rest = after;
                value
            }
            _ => {
                let end = value.find(between).unwrap_or(value.len());
                rest = &value[end..];
                value[..end].to_owned()
            }
        };
        found.push((name, value));
        rest = rest.trim_start_matches(between);
    }
    Ok(found)
}

/// The text up to the quote that ends it; doubled ones belong to it.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut value, mut rest) = (String::new(), text);
    loop {
        let (part, after) = rest.split_once(quote)?;
        value.push_str(part);
        match after.strip_prefix(quote) {
            Some(after) => rest = after,
            None => return Some((value, after)),
        }
        value.push(quote);
    }
}
