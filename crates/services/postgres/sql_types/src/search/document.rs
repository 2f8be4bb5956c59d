//! Documents: which lexemes the words of a text become, and where.

use super::mapping::Mapping;
use super::tokens::Tokens;
use super::vector::{Builder, LEXEME_BYTES, POSITIONS, Position};

/// A word of a text that is searched for.
pub struct Occurrence {
    pub lexeme: String,
    /// Stop words count, and the parts of a compound too. The first word has number 1.
    pub place: usize,
}

/// The words of a text that are no stop words. Too long ones are left out.
pub struct Words<'a> {
    tokens: Tokens<'a>,
    mapping: Mapping<'a>,
    /// The number of the last word, which may be a stop word.
    place: usize,
}

pub fn words<'a>(text: &'a str, mapping: Mapping<'a>) -> Words<'a> {
    Words { tokens: Tokens::new(text), mapping, place: 0 }
}

impl Iterator for Words<'_> {
    type Item = Occurrence;

    fn next(&mut self) -> Option<Occurrence> {
        loop {
            let (kind, token) = self.tokens.next()?;
            let Some(rule) = self.mapping.rule(kind).filter(|_| token.len() <= LEXEME_BYTES) else {
                continue;
            };
            self.place += 1;
            if let Some(lexeme) = rule.lexeme(token) {
                return Some(Occurrence { lexeme, place: self.place });
            }
        }
    }
}

/// Collects the words of several texts in one vector.
#[derive(Default)]
pub struct Document {
    pub builder: Builder,
    place: usize,
}

impl Document {
    /// Adds a text whose first word follows the last one before. Returns whether it had words.
    pub fn add(&mut self, text: &str, mapping: Mapping<'_>) -> bool {
        let mut words = words(text, mapping);
        let mut is_any = false;
        for word in words.by_ref() {
            is_any = true;
            // Of a common word, only the first positions are kept.
            if self.builder.positions_of(&word.lexeme) < POSITIONS - 1 {
                let position = Position::new(self.place + word.place, 0);
                self.builder.add(&word.lexeme, [position]);
            }
        }
        self.place += words.place;
        is_any
    }

    /// Words before are no neighbours of those that follow.
    pub fn separate(&mut self) {
        self.place += 1;
    }
}
