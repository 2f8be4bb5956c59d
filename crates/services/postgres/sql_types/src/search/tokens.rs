//! Tokens: the words, numbers, hosts and paths of a text, as PostgreSQL's default parser tells them
//! apart.
//!
//! A token is tried as the longest thing that its beginning allows, and falls back to less: `a.b`
//! may become a host or a file, or stay two words. Hyphenated words and URLs come as a whole first,
//! and then in parts. Not here: what becomes of tokens (`dictionaries`).

use std::sync::LazyLock;

use regex::Regex;

/// The numbers are PostgreSQL's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    AsciiWord = 1,
    Word,
    NumWord,
    Email,
    Url,
    Host,
    Scientific,
    Version,
    NumPart,
    Part,
    AsciiPart,
    Blank,
    Tag,
    Protocol,
    NumCompound,
    AsciiCompound,
    Compound,
    UrlPath,
    File,
    Decimal,
    SignedInt,
    UnsignedInt,
    Entity,
}

/// Names and descriptions of the kinds, in the order of their numbers.
pub const KINDS: [(&str, &str); 23] = [
    ("asciiword", "Word, all ASCII"),
    ("word", "Word, all letters"),
    ("numword", "Word, letters and digits"),
    ("email", "Email address"),
    ("url", "URL"),
    ("host", "Host"),
    ("sfloat", "Scientific notation"),
    ("version", "Version number"),
    ("hword_numpart", "Hyphenated word part, letters and digits"),
    ("hword_part", "Hyphenated word part, all letters"),
    ("hword_asciipart", "Hyphenated word part, all ASCII"),
    ("blank", "Space symbols"),
    ("tag", "XML tag"),
    ("protocol", "Protocol head"),
    ("numhword", "Hyphenated word, letters and digits"),
    ("asciihword", "Hyphenated word, all ASCII"),
    ("hword", "Hyphenated word, all letters"),
    ("url_path", "URL path"),
    ("file", "File or path name"),
    ("float", "Decimal notation"),
    ("int", "Signed integer"),
    ("uint", "Unsigned integer"),
    ("entity", "XML entity"),
];

pub const ALL_KINDS: [Kind; 23] = {
    use Kind::*;
    [
        AsciiWord,
        Word,
        NumWord,
        Email,
        Url,
        Host,
        Scientific,
        Version,
        NumPart,
        Part,
        AsciiPart,
        Blank,
        Tag,
        Protocol,
        NumCompound,
        AsciiCompound,
        Compound,
        UrlPath,
        File,
        Decimal,
        SignedInt,
        UnsignedInt,
        Entity,
    ]
};

/// The number of PostgreSQL's parser.
pub const PARSER: u32 = 3722;

/// What the next token begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Anything,
    /// A part of a compound, or the hyphen between two.
    Part,
    UrlPath,
}

/// Where a token ends, and what it is.
type Found = (usize, Kind);

pub struct Tokens<'a> {
    text: &'a str,
    at: usize,
    next: Next,
    /// Within `<script>` and `<style>` there are no words.
    is_hidden: bool,
    /// The URL that begins here was returned, and its host comes next.
    splits_url: Option<usize>,
    /// A host ends before its path.
    stops_at_path: bool,
    /// Looks for the host of an address.
    depth: usize,
    /// From here on, no comment ends.
    endless_comment: usize,
}

/// The letters that a word may have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Letters {
    Ascii,
    Any,
    WithDigits,
}

/// Where in a host name a letter is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InHost {
    /// Behind a point.
    Label,
    /// Behind the first letter of a label.
    Second,
    /// In what may be the last label.
    Domain,
    /// Behind a hyphen or underscore.
    Joined,
    /// In a label that has a digit, or is not the last one.
    Name,
    FirstOfPort,
    Port,
}

/// Where in a path a letter is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InPath {
    /// Behind a slash.
    First,
    Name,
    /// Behind a point within a name.
    Extension,
    /// Behind `~`.
    Home,
    /// Behind a point that begins a name.
    Dot,
    /// Behind a point that begins the path.
    FirstDot,
    /// Behind two points.
    Up,
}

/// Letters and marks outside ASCII, and digits of other scripts.
static WORD_LETTER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^\w$").expect("the pattern is valid"));

fn is_word_letter(letter: char) -> bool {
    WORD_LETTER.is_match(letter.encode_utf8(&mut [0; 4]))
}

fn is_alpha(letter: char) -> bool {
    if letter.is_ascii() {
        return letter.is_ascii_alphabetic();
    }
    letter.is_alphabetic() || (letter.is_numeric() && is_word_letter(letter))
}

fn is_alnum(letter: char) -> bool {
    letter.is_ascii_digit() || is_alpha(letter)
}

/// A mark that belongs to the letter before it.
fn is_mark(letter: char) -> bool {
    !letter.is_ascii() && !is_alpha(letter) && is_word_letter(letter)
}

fn is_url_letter(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte)
}

impl<'a> Tokens<'a> {
    pub fn new(text: &'a str) -> Self {
        Self {
            text,
            at: 0,
            next: Next::Anything,
            is_hidden: false,
            splits_url: None,
            stops_at_path: false,
            depth: 0,
            endless_comment: usize::MAX,
        }
    }

    fn letter(&self, at: usize) -> Option<char> {
        match self.byte(at)? {
            byte if byte.is_ascii() => Some(char::from(byte)),
            _ => self.text[at..].chars().next(),
        }
    }

    fn byte(&self, at: usize) -> Option<u8> {
        self.text.as_bytes().get(at).copied()
    }

    fn is_digit(&self, at: usize) -> bool {
        self.byte(at).is_some_and(|byte| byte.is_ascii_digit())
    }

    /// The end of the digits that begin here.
    fn digits(&self, at: usize) -> usize {
        let rest = &self.text.as_bytes()[at.min(self.text.len())..];
        at + rest.iter().take_while(|byte| byte.is_ascii_digit()).count()
    }

    fn anything(&mut self, start: usize) -> Found {
        let Some(letter) = self.letter(start) else { return (start, Kind::Blank) };
        let after = start + letter.len_utf8();
        let found = match letter {
            '<' => self.tag(start),
            _ if self.is_hidden => None,
            '+' | '-' => self.signed_number(start),
            '&' => self.entity(after),
            '~' => self.path(InPath::Home, after),
            '/' => self.path(InPath::First, after),
            '.' => self.path(InPath::FirstDot, after),
            letter if letter.is_ascii_alphabetic() => Some(self.ascii_word(after)),
            letter if is_alpha(letter) => Some(self.word(after)),
            letter if letter.is_ascii_digit() => Some(self.number(after)),
            _ => None,
        };
        found.unwrap_or_else(|| (self.blank(after), Kind::Blank))
    }

    /// What lies between words ends where a number, entity, path or tag may begin.
    fn blank(&self, mut at: usize) -> usize {
        while let Some(letter) = self.letter(at) {
            let ends = letter == '<'
                || (!self.is_hidden
                    && (matches!(letter, '-' | '+' | '&' | '/') || is_alnum(letter)));
            if ends {
                break;
            }
            at += letter.len_utf8();
        }
        at
    }

    fn ascii_word(&mut self, mut at: usize) -> Found {
        while self.byte(at).is_some_and(|byte| byte.is_ascii_alphabetic()) {
            at += 1;
        }
        let next = at + 1;
        let found = match self.letter(at) {
            Some('.') => {
                self.host(InHost::Label, next).or_else(|| self.path(InPath::Extension, next))
            }
            Some('-') => {
                self.host(InHost::Joined, next).or_else(|| self.compound(at, Letters::Ascii))
            }
            Some('_') => self.host(InHost::Joined, next),
            Some('@') => self.email(next),
            Some(':') if self.text[next..].starts_with("//") => Some((next + 2, Kind::Protocol)),
            Some('/') => self.path(InPath::First, next),
            Some(letter) if letter.is_ascii_digit() => {
                Some(self.host(InHost::Name, next).unwrap_or_else(|| self.num_word(next)))
            }
            Some(letter) if is_alpha(letter) || is_mark(letter) => {
                Some(self.word(at + letter.len_utf8()))
            }
            _ => None,
        };
        found.unwrap_or((at, Kind::AsciiWord))
    }

    fn word(&mut self, mut at: usize) -> Found {
        while let Some(letter) = self.letter(at) {
            match letter {
                letter if letter.is_ascii_digit() => return self.num_word(at + 1),
                letter if is_alpha(letter) || is_mark(letter) => at += letter.len_utf8(),
                '-' => return self.compound(at, Letters::Any).unwrap_or((at, Kind::Word)),
                _ => break,
            }
        }
        (at, Kind::Word)
    }

    fn num_word(&mut self, mut at: usize) -> Found {
        while let Some(letter) = self.letter(at).filter(|&one| is_alnum(one) || is_mark(one)) {
            at += letter.len_utf8();
        }
        let found = match self.byte(at) {
            Some(b'@') => self.email(at + 1),
            Some(b'/') => self.path(InPath::First, at + 1),
            Some(b'.') => self.path(InPath::Extension, at + 1),
            Some(b'-') => self.compound(at, Letters::WithDigits),
            _ => None,
        };
        found.unwrap_or((at, Kind::NumWord))
    }

    /// Reads the rest of a word, whose letters so far are known.
    fn letters(&self, mut at: usize, mut known: Letters) -> (usize, Letters) {
        while let Some(letter) = self.letter(at) {
            known = match letter {
                letter if letter.is_ascii_digit() => Letters::WithDigits,
                letter if letter.is_ascii_alphabetic() => known,
                letter if is_alpha(letter) || is_mark(letter) => known.max(Letters::Any),
                _ => break,
            };
            at += letter.len_utf8();
        }
        (at, known)
    }

    /// Digits that a letter follows are a word.
    fn is_word_behind_digits(&self, at: usize) -> bool {
        let letter = self.letter(self.digits(at));
        letter.is_some_and(|letter| is_alpha(letter) || is_mark(letter))
    }

    /// Words that are joined by hyphens, the first of which is at `at`.
    fn compound(&self, mut at: usize, mut known: Letters) -> Option<Found> {
        let mut is_one = false;
        while self.byte(at) == Some(b'-')
            && let Some(letter) = self.letter(at + 1)
            && (is_alpha(letter) || (letter.is_ascii_digit() && self.is_word_behind_digits(at + 1)))
        {
            (at, known) = self.letters(at + 1, known);
            is_one = true;
        }
        let kind = match known {
            Letters::Ascii => Kind::AsciiCompound,
            Letters::Any => Kind::Compound,
            Letters::WithDigits => Kind::NumCompound,
        };
        is_one.then_some((at, kind))
    }

    fn part(&mut self, start: usize) -> Found {
        let Some(letter) = self.letter(start) else { return (start, Kind::Blank) };
        let is_word =
            is_alpha(letter) || (letter.is_ascii_digit() && self.is_word_behind_digits(start));
        if is_word {
            self.next = Next::Part;
            let (end, letters) = self.letters(start, Letters::Ascii);
            return match letters {
                Letters::Ascii => (end, Kind::AsciiPart),
                Letters::Any => (end, Kind::Part),
                Letters::WithDigits => (end, Kind::NumPart),
            };
        }
        let joins = |letter: char| is_alnum(letter) || is_mark(letter);
        if letter == '-' && self.letter(start + 1).is_some_and(joins) {
            self.next = Next::Part;
            return (start + 1, Kind::Blank);
        }
        self.anything(start)
    }

    fn number(&mut self, at: usize) -> Found {
        let at = self.digits(at);
        let next = at + 1;
        let found = match self.letter(at) {
            Some('.') => self.host(InHost::Label, next).or_else(|| self.decimal_or_version(next)),
            Some('-' | '_') => self.host(InHost::Joined, next),
            Some('@') => self.email(next),
            Some('/') => self.path(InPath::First, next),
            Some('e' | 'E') if self.exponent(next).is_some() => self.exponent(next),
            Some(letter) if letter.is_ascii_alphabetic() => {
                Some(self.host(InHost::Name, next).unwrap_or_else(|| self.num_word(next)))
            }
            Some(letter) if is_alpha(letter) || is_mark(letter) => {
                Some(self.num_word(at + letter.len_utf8()))
            }
            _ => None,
        };
        found.unwrap_or((at, Kind::UnsignedInt))
    }

    fn exponent(&self, at: usize) -> Option<Found> {
        let first = if matches!(self.byte(at), Some(b'+' | b'-')) { at + 1 } else { at };
        self.is_digit(first).then(|| (self.digits(first), Kind::Scientific))
    }

    /// What follows the first point.
    fn decimal_or_version(&self, at: usize) -> Option<Found> {
        if !self.is_digit(at) {
            return None;
        }
        let mut end = self.digits(at);
        if matches!(self.byte(end), Some(b'e' | b'E'))
            && let Some(found) = self.exponent(end + 1)
        {
            return Some(found);
        }
        let mut kind = Kind::Decimal;
        while self.byte(end) == Some(b'.') && self.is_digit(end + 1) {
            (end, kind) = (self.digits(end + 1), Kind::Version);
        }
        Some((end, kind))
    }

    fn signed_number(&self, start: usize) -> Option<Found> {
        if !self.is_digit(start + 1) {
            return None;
        }
        let mut at = self.digits(start + 1);
        let mut kind = Kind::SignedInt;
        if self.byte(at) == Some(b'.') && self.is_digit(at + 1) {
            (at, kind) = (self.digits(at + 1), Kind::Decimal);
            // A version has no sign.
            if self.byte(at) == Some(b'.') && self.is_digit(at + 1) {
                return Some((start + 1, Kind::Blank));
            }
        }
        let has_exponent = matches!(self.byte(at), Some(b'e' | b'E'));
        let exponent = has_exponent.then(|| self.exponent(at + 1)).flatten();
        Some(exponent.unwrap_or((at, kind)))
    }

    /// A host, perhaps with a port, or the URL or address that it belongs to.
    fn host(&mut self, mut state: InHost, mut at: usize) -> Option<Found> {
        use InHost::{Domain, FirstOfPort, Joined, Label, Name, Port, Second};
        // Where it ends if nothing better follows.
        let mut known = None;
        loop {
            let byte = self.byte(at);
            let is_letter = byte.is_some_and(|byte| byte.is_ascii_alphabetic());
            if matches!(state, Domain | Port) && !is_letter && !self.is_digit(at) {
                known = Some(at);
            }
            state = match (state, byte) {
                (Label, _) if is_letter => Second,
                (Second | Domain, _) if is_letter => Domain,
                (Name | Joined, _) if is_letter => Name,
                (FirstOfPort | Port, _) if self.is_digit(at) => Port,
                (Label | Second | Domain | Name | Joined, _) if self.is_digit(at) => Name,
                (Domain, Some(b':')) => FirstOfPort,
                (Second | Domain | Name, Some(b'-' | b'_')) => Joined,
                (Second | Domain | Name, Some(b'.')) => Label,
                (Second | Domain | Name, Some(b'@')) => match self.email(at + 1) {
                    None => break,
                    found => return found,
                },
                (Domain | Port, Some(b'/')) if !self.stops_at_path => {
                    let end = self.url_path(at + 1);
                    if end > at + 1 {
                        return Some((end, Kind::Url));
                    }
                    break;
                }
                _ => break,
            };
            at += 1;
        }
        let end = known?;
        if end < self.text.len() && std::mem::take(&mut self.stops_at_path) {
            self.next = Next::UrlPath;
        }
        Some((end, Kind::Host))
    }

    fn url_path(&self, at: usize) -> usize {
        let rest = &self.text.as_bytes()[at.min(self.text.len())..];
        at + rest.iter().take_while(|&&byte| is_url_letter(byte)).count()
    }

    /// `at` is behind the `@`.
    fn email(&mut self, at: usize) -> Option<Found> {
        /// The host of an address has no address within it.
        const MOST: usize = 3;
        if std::mem::take(&mut self.stops_at_path) || self.depth >= MOST {
            return None;
        }
        let mut rest =
            Self { at, stops_at_path: true, depth: self.depth + 1, ..Self::new(self.text) };
        match rest.next() {
            Some((Kind::Host, host)) => Some((at + host.len(), Kind::Email)),
            _ => None,
        }
    }

    fn path(&self, mut state: InPath, mut at: usize) -> Option<Found> {
        use InPath::{Dot, Extension, First, FirstDot, Home, Name, Up};
        let mut known = None;
        loop {
            let byte = self.byte(at);
            let is_plain = byte.is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            state = match (state, byte) {
                (Name, Some(b'-')) => Name,
                (First | Name | Extension | Home | Dot, _) if is_plain => Name,
                (Name, _) => {
                    known = Some(at);
                    match byte {
                        Some(b'.') => Extension,
                        Some(b'/') => First,
                        _ => break,
                    }
                }
                (First, Some(b'.')) => Dot,
                (First, Some(b'~')) => Home,
                (Dot | FirstDot, Some(b'.')) => Up,
                (Home | Dot | FirstDot, Some(b'/')) => First,
                (Up, Some(b'/')) => {
                    known = Some(at);
                    First
                }
                (Up, _) if self.letter(at).is_none_or(char::is_whitespace) => {
                    known = Some(at);
                    break;
                }
                _ => break,
            };
            at += 1;
        }
        known.map(|end| (end, Kind::File))
    }

    /// `&amp;` and `&#38;`, without the `&`.
    fn entity(&self, at: usize) -> Option<Found> {
        let rest = &self.text[at..];
        let name = match rest.strip_prefix('#') {
            Some(number) => {
                let (digits, radix) = match number.strip_prefix(['x', 'X']) {
                    Some(digits) => (digits, 16),
                    None => (number, 10),
                };
                let end = digits.find(|letter: char| !letter.is_digit(radix))?;
                if end == 0 {
                    return None;
                }
                &digits[end..]
            }
            None => {
                let begins = |letter: char| letter.is_ascii_alphabetic() || ":_".contains(letter);
                let inner = |letter: char| is_alnum(letter) || ":_.-".contains(letter);
                let name = rest.strip_prefix(begins)?;
                &name[name.find(|letter| !inner(letter))?..]
            }
        };
        let end = self.text.len() - name.strip_prefix(';')?.len();
        Some((end, Kind::Entity))
    }

    fn tag(&mut self, start: usize) -> Option<Found> {
        let rest = &self.text[start + 1..];
        if rest.starts_with("!--") {
            return self.comment(start + 4);
        }
        let begins = |letter: char| letter.is_ascii_alphabetic() || ":_".contains(letter);
        if rest.starts_with(['!', '?']) {
            let is_one = ["!D", "!d", "?x"].iter().any(|begin| rest.starts_with(begin));
            return is_one.then(|| self.attributes(start + 3)).flatten();
        }
        let name = match rest.strip_prefix('/') {
            Some(name) => name.strip_prefix(|letter: char| letter.is_ascii_alphabetic())?,
            None => rest.strip_prefix(begins)?,
        };
        let mut at = self.text.len() - name.len();
        loop {
            let letter = self.letter(at)?;
            match letter {
                '/' => return (self.byte(at + 1) == Some(b'>')).then_some((at + 2, Kind::Tag)),
                '>' => {
                    self.note_tag(start, at);
                    return Some((at + 1, Kind::Tag));
                }
                letter if letter.is_whitespace() => {
                    self.note_tag(start, at);
                    return self.attributes(at + letter.len_utf8());
                }
                letter if is_alnum(letter) || ":_.-".contains(letter) => at += letter.len_utf8(),
                _ => return None,
            }
        }
    }

    fn note_tag(&mut self, start: usize, end: usize) {
        match self.text[start..end].to_ascii_lowercase().as_str() {
            "<script" | "<style" => self.is_hidden = true,
            "</script" | "</style" => self.is_hidden = false,
            _ => {}
        }
    }

    /// What follows a tag's name.
    fn attributes(&self, mut at: usize) -> Option<Found> {
        loop {
            let letter = self.letter(at)?;
            at += letter.len_utf8();
            match letter {
                '>' => return Some((at, Kind::Tag)),
                '\'' | '"' => {
                    let mut inner = self.text[at..].chars();
                    loop {
                        match inner.next()? {
                            '\\' => {
                                inner.next()?;
                            }
                            one if one == letter => break,
                            _ => {}
                        }
                    }
                    at = self.text.len() - inner.as_str().len();
                }
                letter if letter.is_ascii_alphanumeric() || letter.is_whitespace() => {}
                letter if "=-_#/:.&?%~".contains(letter) => {}
                _ => return None,
            }
        }
    }

    fn comment(&mut self, at: usize) -> Option<Found> {
        // Many beginnings without an end would take long.
        if at >= self.endless_comment {
            return None;
        }
        let end = self.text[at..].find("-->");
        if end.is_none() {
            self.endless_comment = at;
        }
        end.map(|end| (at + end + 3, Kind::Tag))
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = (Kind, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let start = self.at;
        if start >= self.text.len() {
            return None;
        }
        let (end, kind) = match std::mem::replace(&mut self.next, Next::Anything) {
            Next::Anything => self.anything(start),
            Next::Part => self.part(start),
            Next::UrlPath => (self.url_path(start + 1), Kind::UrlPath),
        };
        let is_new = self.splits_url != Some(start);
        self.at = match kind {
            Kind::Url if is_new => {
                (self.splits_url, self.stops_at_path) = (Some(start), true);
                start
            }
            Kind::NumCompound | Kind::AsciiCompound | Kind::Compound => {
                self.next = Next::Part;
                start
            }
            _ => end,
        };
        Some((kind, &self.text[start..end]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> Vec<(u8, &str)> {
        Tokens::new(text).map(|(kind, token)| (kind as u8, token)).collect()
    }

    #[test]
    fn compounds_and_urls_come_as_a_whole_and_in_parts() {
        assert_eq!(
            shown("up-to-date"),
            [(16, "up-to-date"), (11, "up"), (12, "-"), (11, "to"), (12, "-"), (11, "date")]
        );
        assert_eq!(
            shown("http://a.example.com/x?y=1 z"),
            [
                (14, "http://"),
                (5, "a.example.com/x?y=1"),
                (6, "a.example.com"),
                (18, "/x?y=1"),
                (12, " "),
                (1, "z")
            ]
        );
    }

    #[test]
    fn what_looks_longer_falls_back_to_less() {
        assert_eq!(shown("end. next"), [(1, "end"), (12, ". "), (1, "next")]);
        assert_eq!(shown("joe@example.com,"), [(4, "joe@example.com"), (12, ",")]);
        assert_eq!(shown("1.2.3 -1.5e3"), [(8, "1.2.3"), (12, " "), (7, "-1.5e3")]);
        assert_eq!(shown("<b>x</b"), [(13, "<b>"), (1, "x"), (12, "<"), (19, "/b")]);
        assert_eq!(shown("naïve2"), [(3, "naïve2")]);
    }

    /// Trap: each beginning of a comment would look for its end in all of the text.
    #[test]
    fn long_texts_take_no_square_of_their_length() {
        let comments = "<!--".repeat(100_000);
        assert!(Tokens::new(&comments).count() > 100_000);
        let path = "a/".repeat(100_000);
        assert_eq!(Tokens::new(&path).count(), 2);
    }
}
