//! Reads queries: in the form of tsquery, and as people write them in a search field.

use super::document::words;
use super::mapping::Mapping;
use super::query::{Node, Operand, Operator, to_datum};
use super::vector::{LAST_POSITION, LEXEME_BYTES, read_weight};
use super::words::{WordReader, is_operator};
use crate::error::{Error, state};
use crate::value::datum::Datum;

/// Parentheses and negations within each other; the query itself allows fewer.
const NESTING: usize = 120;

/// Hyphens in a row that count in a search field.
const NEGATIONS: usize = 10;

/// What becomes of the words of a query.
#[derive(Clone, Copy)]
pub enum Lexemes<'a> {
    /// They are lexemes already.
    AsWritten,
    /// A dictionary makes lexemes of them. Several that come from one word are connected.
    Of(Mapping<'a>, Operator),
}

impl Lexemes<'_> {
    fn of(self, text: &str, weights: u8, is_prefix: bool) -> Result<Node, Error> {
        let operand = |text: String| {
            if text.len() > LEXEME_BYTES {
                let message = format!("word is too long in tsquery: \"{text}\"");
                return Err(Error::new(state::PROGRAM_LIMIT, message));
            }
            Ok(Node::Lexeme(Operand { text, weights, is_prefix }))
        };
        let Self::Of(mapping, operator) = self else { return operand(text.to_owned()) };
        let mut query: Option<Node> = None;
        let mut last = 0;
        for word in words(text, mapping) {
            let node = operand(word.lexeme)?;
            query = Some(match query {
                None => node,
                Some(before) => {
                    let distance = u16::try_from(word.place - last).unwrap_or(LAST_POSITION);
                    Node::joined(operator, before, distance, node)
                }
            });
            last = word.place;
        }
        Ok(query.unwrap_or(Node::StopWord))
    }
}

/// The text form of the type.
pub fn read_text(text: &str) -> Result<Datum, Error> {
    to_datum(parse(text, Lexemes::AsWritten)?.as_ref())
}

/// `None` if nothing is left to be searched for.
pub fn parse(text: &str, lexemes: Lexemes<'_>) -> Result<Option<Node>, Error> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    let reader = WordReader::of_query(text, false);
    let mut parser = Parser { reader, lexemes, text };
    let query = parser.chain(Operator::Or, 0)?;
    if !parser.rest().is_empty() {
        return Err(parser.reader.refused());
    }
    Ok(query.without_stop_words())
}

/// All words of a text, connected by one operator.
pub fn parse_plain(
    text: &str,
    mapping: Mapping<'_>,
    operator: Operator,
) -> Result<Option<Node>, Error> {
    Ok(Lexemes::Of(mapping, operator).of(text, 0, false)?.without_stop_words())
}

struct Parser<'a> {
    reader: WordReader<'a>,
    lexemes: Lexemes<'a>,
    text: &'a str,
}

impl<'a> Parser<'a> {
    /// What is left, from the next letter on.
    fn rest(&mut self) -> &'a str {
        self.reader.rest = self.reader.rest.trim_start();
        self.reader.rest
    }

    fn takes(&mut self, letter: char) -> bool {
        let rest = self.rest();
        self.reader.rest = rest.strip_prefix(letter).unwrap_or(rest);
        rest.starts_with(letter)
    }

    /// Operands that are connected by one operator, each of which binds more.
    fn chain(&mut self, operator: Operator, depth: usize) -> Result<Node, Error> {
        let mut query = self.side(operator, depth)?;
        while let Some(distance) = self.connects(operator)? {
            let right = self.side(operator, depth)?;
            query = Node::joined(operator, query, distance, right);
        }
        Ok(query)
    }

    fn side(&mut self, operator: Operator, depth: usize) -> Result<Node, Error> {
        match operator {
            Operator::Or => self.chain(Operator::And, depth),
            Operator::And => self.chain(Operator::Phrase, depth),
            Operator::Phrase => self.operand(depth),
        }
    }

    /// Reads an operator, and the distance that it asks for.
    fn connects(&mut self, operator: Operator) -> Result<Option<u16>, Error> {
        let is_there = match operator {
            Operator::Or => self.takes('|'),
            Operator::And => self.takes('&'),
            Operator::Phrase => return self.phrase(),
        };
        Ok(is_there.then_some(0))
    }

    /// `<->` or `<3>`
    fn phrase(&mut self) -> Result<Option<u16>, Error> {
        let Some((distance, rest)) = self.rest().strip_prefix('<').and_then(|rest| {
            let (distance, rest) = rest.split_once('>')?;
            let is_number = !distance.is_empty() && distance.bytes().all(|b| b.is_ascii_digit());
            (distance == "-" || is_number).then_some((distance, rest))
        }) else {
            return Ok(None);
        };
        self.reader.rest = rest;
        let distance = if distance == "-" { Ok(1) } else { distance.parse::<u16>() };
        match distance {
            Ok(distance) if distance <= LAST_POSITION + 1 => Ok(Some(distance)),
            _ => {
                let message = format!(
                    "distance in phrase operator must be an integer value between zero and {} \
                     inclusive",
                    LAST_POSITION + 1
                );
                Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
            }
        }
    }

    fn operand(&mut self, depth: usize) -> Result<Node, Error> {
        if depth > NESTING {
            return Err(Error::new(state::TOO_COMPLEX, "the tsquery is nested too deeply"));
        }
        if self.takes('!') {
            return Ok(Node::Not(Box::new(self.operand(depth + 1)?)));
        }
        if self.takes('(') {
            let inner = self.chain(Operator::Or, depth + 1)?;
            return if self.takes(')') { Ok(inner) } else { Err(self.reader.refused()) };
        }
        if self.rest().starts_with(':') {
            return Err(self.reader.refused());
        }
        let Some(word) = self.reader.next()? else {
            let message = format!("no operand in tsquery: \"{}\"", self.text);
            return Err(Error::new(state::SYNTAX_ERROR, message));
        };
        let (mut weights, mut is_prefix) = (0, false);
        if let Some(mut rest) = self.reader.rest.strip_prefix(':') {
            while let Some(letter) = rest.chars().next() {
                match read_weight(letter) {
                    Some(weight) => weights |= 1 << weight,
                    None if letter == '*' => is_prefix = true,
                    None => break,
                }
                rest = &rest[letter.len_utf8()..];
            }
            self.reader.rest = rest;
        }
        self.lexemes.of(&word.text, weights, is_prefix)
    }
}

/// A query as people write it: words, `or`, `-` before what is not wanted, and phrases in quotes.
/// No text is refused.
pub fn parse_web(text: &str, mapping: Mapping<'_>) -> Result<Option<Node>, Error> {
    let lexemes = Lexemes::Of(mapping, Operator::Phrase);
    let mut reader = WordReader::of_query(text, true);
    let (mut query, mut part): (Option<Node>, Option<Node>) = (None, None);
    let join = |operator, left: Option<Node>, right| match left {
        Some(left) => Node::joined(operator, left, 0, right),
        None => right,
    };
    let ignored = |letter: char| letter.is_whitespace() || is_operator(letter);
    loop {
        let mut negations = 0;
        reader.rest = reader.rest.trim_start_matches(ignored);
        while let Some(rest) = reader.rest.strip_prefix('-') {
            negations += 1;
            reader.rest = rest.trim_start_matches(ignored);
        }
        let node = match reader.rest.strip_prefix('"') {
            Some(quoted) => {
                let (phrase, rest) = quoted.split_once('"').unwrap_or((quoted, ""));
                reader.rest = rest;
                lexemes.of(phrase, 0, false)?
            }
            None => match reader.next()? {
                Some(word) => lexemes.of(&word.text, 0, false)?,
                None => break,
            },
        };
        let negations = 0..negations.min(NEGATIONS);
        let node = negations.fold(node, |node, _| Node::Not(Box::new(node)));
        part = Some(join(Operator::And, part, node));
        reader.rest = reader.rest.trim_start_matches(ignored);
        if is_or(reader.rest) {
            reader.rest = &reader.rest[2..];
            query = part.take().map(|part| join(Operator::Or, query, part));
        }
    }
    let query = match part {
        Some(part) => Some(join(Operator::Or, query, part)),
        None => query,
    };
    Ok(query.and_then(Node::without_stop_words))
}

/// Whether the text begins with the word `or`, and something follows that it connects.
fn is_or(text: &str) -> bool {
    let is_word = text.get(..2).is_some_and(|word| word.eq_ignore_ascii_case("or"));
    let mut rest = text.chars().skip(2);
    is_word
        && rest.next().is_some_and(|next| !next.is_alphanumeric() && !matches!(next, '-' | '_'))
        && rest.any(|letter| !letter.is_whitespace())
}

#[cfg(test)]
mod tests {
    use super::super::query::to_text;
    use super::*;

    fn web(text: &str) -> String {
        let english = Mapping::Builtin(crate::search::configuration_named("english").unwrap());
        to_text(&to_datum(parse_web(text, english).unwrap().as_ref()).unwrap())
    }

    #[test]
    fn search_fields_accept_everything() {
        assert_eq!(web("supernovae stars -crab"), "'supernova' & 'star' & !'crab'");
        assert_eq!(web("\"sad cat\" or \"fat rat"), "'sad' <-> 'cat' | 'fat' <-> 'rat'");
        assert_eq!(web("signal -\"segmentation fault\""), "'signal' & !( 'segment' <-> 'fault' )");
        assert_eq!(web("\"\"\" )( dummy \\ query <->"), "'dummi' <-> 'queri'");
        assert_eq!(web("or cat or"), "'cat'");
    }
}
