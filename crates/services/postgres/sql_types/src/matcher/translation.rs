//! Translation of PostgreSQL's advanced regular expressions (its manual, section 9.7.3) into the
//! syntax of the `regex` crates, in one pass without recursion.
//!
//! Character classes are those of glibc's UTF-8 locales. A step returns `None` for a pattern that
//! PostgreSQL rejects; `rust_dialect` reads those.

use mutants::{Bug, planted};

use super::{Length, Options, cases};

/// The greatest number in `{m,n}`, as in PostgreSQL.
const MOST_REPETITIONS: u32 = 255;

/// An empty lookahead. `fancy_regex` builds no automaton across it.
const BARRIER: &str = "(?=)";

/// Constraints as PostgreSQL and as the `regex` crates spell them.
const CONSTRAINTS: [(&str, &str); 10] = [
    ("^", "^"),
    ("$", "$"),
    (r"\A", r"\A"),
    (r"\Z", r"\z"),
    (r"\m", r"\<"),
    (r"\M", r"\>"),
    (r"\y", r"\b"),
    (r"\Y", r"\B"),
    ("[[:<:]]", r"\<"),
    ("[[:>:]]", r"\>"),
];

/// A pattern for the `regex` crates, and how to run it.
#[derive(Default)]
pub(super) struct Translation {
    pub pattern: String,
    /// Capturing groups. An engine may drop one that cannot match.
    pub groups: usize,
    /// Which match to choose, if that may not be the first one that an engine finds.
    pub length: Option<Length>,
    /// It has lookaround or back references.
    pub backtracks: bool,
    /// By an option, or by a flag in the pattern.
    pub ignores_case: bool,
    /// How often it names a class, such as `\w` or `[:alpha:]`.
    pub classes: usize,
    /// Its outline, for `required_text`.
    pub pieces: Vec<Piece>,
}

/// A part of a pattern's outline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Piece {
    Letter(char),
    Open,
    Close,
    Bar,
    /// A match need not contain the letter or group before.
    Optional,
    /// A match contains it at least once.
    Repeated,
    Other,
}

/// How `{m,n}` is compiled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Bounds {
    /// As copies of the atom. Each copy of a Unicode class takes tens of kilobytes.
    Unrolled,
    /// As a loop of the backtracking engine. Each class is compiled once, by itself.
    Counted,
}

pub(super) fn translate(pattern: &str, options: Options, bounds: Bounds) -> Option<Translation> {
    let (rest, options) = embedded_options(pattern, options)?;
    let mut out = Translation { pattern: options.inline_flags(), ..Translation::default() };
    out.ignores_case = options.ignore_case;
    out.backtracks = bounds == Bounds::Counted && !options.literal;
    let open = vec![Group::default()];
    let mut translator =
        Translator { rest, options, bounds, out, open, last_length: None, is_ambiguous: false };
    if options.literal {
        rest.chars().for_each(|letter| translator.put_alone(&Member::Letter(letter)));
        return Some(translator.out);
    }
    translator.run()
}

/// Reads `***=`, `***:` and `(?ix)` at the start.
fn embedded_options(pattern: &str, mut options: Options) -> Option<(&str, Options)> {
    if options.literal {
        return Some((pattern, options));
    }
    if let Some(rest) = pattern.strip_prefix("***=") {
        return Some((rest, options.with('q')?));
    }
    let mut rest = pattern.strip_prefix("***:").unwrap_or(pattern);
    if let Some(inner) = rest.strip_prefix("(?").filter(|it| it.starts_with(char::is_alphabetic)) {
        let (flags, after) = inner.split_once(')')?;
        (rest, options) = (after, flags.chars().try_fold(options, Options::with)?);
    }
    Some((rest, options))
}

#[derive(Default)]
struct Group {
    /// Where it begins in the translation.
    start: usize,
    number: Option<usize>,
    is_lookaround: bool,
    within_lookaround: bool,
    /// That of its first quantifier. Alternatives prefer the longest match.
    length: Option<Length>,
}

/// What matches one character.
enum Member {
    Letter(char),
    Class(String),
}

struct Translator<'a> {
    rest: &'a str,
    options: Options,
    bounds: Bounds,
    out: Translation,
    /// The first one is the whole pattern.
    open: Vec<Group>,
    last_length: Option<Length>,
    /// Without alternatives, repeated groups and mixed quantifiers, the first match is right.
    is_ambiguous: bool,
}

impl Translator<'_> {
    fn run(mut self) -> Option<Translation> {
        self.skip_comments();
        while !self.rest.is_empty() {
            self.piece()?;
            self.skip_comments();
        }
        let [whole] = &self.open[..] else { return None };
        Some(Translation { length: whole.length.filter(|_| self.is_ambiguous), ..self.out })
    }

    fn piece(&mut self) -> Option<()> {
        if let Some((_, constraint)) = CONSTRAINTS.iter().find(|(written, _)| self.eat(written)) {
            self.out.pattern.push_str(constraint);
            self.out.pieces.push(Piece::Other);
            return Some(());
        }
        if self.at_quantifier() {
            return None;
        }
        let (start, mut piece) = (self.out.pattern.len(), Piece::Other);
        match self.letter()? {
            '(' => return self.open_group(),
            ')' => return self.close_group(),
            '|' => {
                self.open.last_mut()?.length = Some(Length::Longest);
                self.is_ambiguous = true;
                self.out.pattern.push('|');
                self.out.pieces.push(Piece::Bar);
                return Some(());
            }
            '.' => self.out.pattern.push('.'),
            '[' => self.bracket()?,
            '\\' if self.at_back_reference() => self.back_reference()?,
            letter => {
                let member = if letter == '\\' { self.escape()? } else { Member::Letter(letter) };
                self.put_alone(&member);
                if let Member::Letter(letter) = member {
                    piece = Piece::Letter(letter);
                }
            }
        }
        self.out.pieces.push(piece);
        self.quantifier(start, None)
    }

    fn open_group(&mut self) -> Option<()> {
        if self.open.len() > crate::limits::REGEX_DEPTH {
            return None;
        }
        let lookaround = ["?=", "?!", "?<=", "?<!"].into_iter().find(|sign| self.eat(sign));
        let is_lookaround = lookaround.is_some();
        let within_lookaround = is_lookaround || self.open.last()?.within_lookaround;
        let captures = !is_lookaround && !self.eat("?:") && !within_lookaround;
        self.out.groups += usize::from(captures);
        self.out.backtracks |= is_lookaround;
        self.out.pieces.push(Piece::Open);
        let (start, number) = (self.out.pattern.len(), captures.then_some(self.out.groups));
        self.open.push(Group { start, number, is_lookaround, within_lookaround, length: None });
        self.out.pattern.extend(["(", lookaround.unwrap_or(if captures { "" } else { "?:" })]);
        Some(())
    }

    fn close_group(&mut self) -> Option<()> {
        let group = self.open.pop().filter(|_| !self.open.is_empty())?;
        self.out.pattern.push(')');
        self.out.pieces.push(Piece::Close);
        if group.is_lookaround {
            self.out.pieces.push(Piece::Optional);
            return Some(());
        }
        self.skip_comments();
        self.is_ambiguous |= self.at_quantifier();
        self.quantifier(group.start, group.length)
    }

    /// A brace without a digit behind it is an ordinary character.
    fn at_quantifier(&self) -> bool {
        matches!(self.rest.as_bytes(), [b'*' | b'+' | b'?', ..] | [b'{', b'0'..=b'9', ..])
    }

    /// Reads the quantifier, if any, of the atom that begins at `start` and prefers `length`.
    fn quantifier(&mut self, start: usize, mut length: Option<Length>) -> Option<()> {
        self.skip_comments();
        if self.at_quantifier() {
            let written = self.rest;
            if self.letter()? == '{' {
                self.bound(start)?;
            }
            let written = &written[..written.len() - self.rest.len()];
            self.out.pattern.push_str(written);
            let may_lack = written.starts_with(['*', '?']) || written.starts_with("{0");
            self.out.pieces.push(if may_lack { Piece::Optional } else { Piece::Repeated });
            let is_lazy = self.eat("?");
            // `{m}` has no preference of its own.
            if written.len() == 1 || written.contains(',') {
                let own = if is_lazy { Length::Shortest } else { Length::Longest };
                self.is_ambiguous |= self.last_length.replace(own).is_some_and(|last| last != own);
                self.out.pattern.extend(is_lazy.then_some('?'));
                length = Some(own);
            }
        }
        if self.bounds == Bounds::Counted {
            self.out.pattern.push_str(BARRIER);
        }
        let group = self.open.last_mut()?;
        group.length = group.length.or(length);
        Some(())
    }

    fn bound(&mut self, start: usize) -> Option<()> {
        let least = self.number(10, 1..=9)?;
        let has_most = self.eat(",") && !self.rest.starts_with('}');
        let most = if has_most { self.number(10, 1..=9)? } else { least };
        if self.bounds == Bounds::Counted {
            self.out.pattern.insert_str(start, "(?:");
            self.out.pattern.extend([BARRIER, ")"]);
        }
        (self.eat("}") && least <= most && most <= MOST_REPETITIONS).then_some(())
    }

    /// Several digits are an octal code, unless so many groups have begun.
    fn at_back_reference(&self) -> bool {
        let digits = &self.rest[..self.rest.bytes().take_while(u8::is_ascii_digit).count()];
        !digits.starts_with('0')
            && digits.parse().is_ok_and(|number: usize| number <= self.out.groups.max(9))
    }

    fn back_reference(&mut self) -> Option<()> {
        let number = self.number(10, 1..=9)? as usize;
        let forbids = |group: &Group| group.is_lookaround || group.number == Some(number);
        self.out.backtracks = true;
        let any_case = if self.options.ignore_case { "i" } else { "" };
        self.out.pattern.push_str(&format!(r"(?{any_case}:\{number})"));
        (number <= self.out.groups && !self.open.iter().any(forbids)).then_some(())
    }

    fn bracket(&mut self) -> Option<()> {
        let is_negated = self.eat("^");
        self.out.pattern.push_str(match (is_negated, self.options.stops_at_newline) {
            (false, _) => "[",
            (true, false) => "[^",
            (true, true) => r"[^\n",
        });
        let at_range = |rest: &str| rest.starts_with('-') && !rest.starts_with("-]");
        // The first member may be `]` or `-`.
        loop {
            let first = self.member()?;
            if at_range(self.rest) {
                self.eat("-");
                let (Member::Letter(low), Member::Letter(high)) = (first, self.member()?) else {
                    return None;
                };
                if low > high || at_range(self.rest) {
                    return None;
                }
                self.put_range(low, high);
            } else {
                self.put(&first);
            }
            if self.eat("]") {
                self.out.pattern.push(']');
                return Some(());
            }
        }
    }

    fn member(&mut self) -> Option<Member> {
        if self.eat("[:") {
            let (name, rest) = self.rest.split_once(":]")?;
            self.rest = rest;
            if planted(Bug::ClassesOnlyAscii) {
                return Some(Member::Class(format!("[:{name}:]")));
            }
            let has_any_case = self.options.ignore_case && matches!(name, "upper" | "lower");
            return Some(Member::Class(class(if has_any_case { "alpha" } else { name })?.into()));
        }
        for (open, close) in [("[.", ".]"), ("[=", "=]")] {
            if self.eat(open) {
                return self.letter().filter(|_| self.eat(close)).map(Member::Letter);
            }
        }
        if self.eat("\\") { self.escape() } else { self.letter().map(Member::Letter) }
    }

    /// Reads a character or class behind a backslash.
    fn escape(&mut self) -> Option<Member> {
        if let [first @ b'0'..=b'7', ..] = self.rest.as_bytes() {
            let digits = if *first == b'0' { 1 } else { 2 }..=if *first < b'4' { 3 } else { 2 };
            return char::from_u32(self.number(8, digits)?).map(Member::Letter);
        }
        let letter = self.letter()?;
        let shorthand = |name| {
            let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
            Some(Member::Class(format!("[{negation}{}]", class(name)?)))
        };
        Some(Member::Letter(match letter {
            'd' | 'D' => return shorthand("digit"),
            's' | 'S' => return shorthand("space"),
            'w' | 'W' => return shorthand("word"),
            'a' => '\x07',
            'b' => '\x08',
            'B' => '\\',
            'c' => char::from_u32(u32::from(self.letter()?) & 0x1f)?,
            'e' => '\x1b',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'u' => char::from_u32(self.number(16, 4..=4)?)?,
            'U' => char::from_u32(self.number(16, 8..=8)?)?,
            'x' => char::from_u32(self.number(16, 1..=255)?)?,
            _ if letter.is_ascii_alphanumeric() => return None,
            _ => letter,
        }))
    }

    /// Writes a member outside brackets.
    fn put_alone(&mut self, member: &Member) {
        let has_cases = matches!(*member, Member::Letter(letter)
            if self.options.ignore_case && cases::of_letter(letter) != [letter; 2]);
        self.out.pattern.extend(has_cases.then_some('['));
        self.put(member);
        self.out.pattern.extend(has_cases.then_some(']'));
    }

    fn put(&mut self, member: &Member) {
        match *member {
            Member::Class(ref class) => {
                self.out.pattern.push_str(class);
                self.out.classes += 1;
            }
            Member::Letter(letter) if self.options.ignore_case => {
                let [small, capital] = cases::of_letter(letter);
                self.put_letter(small);
                self.out.pattern.extend((capital != small).then_some(capital));
            }
            Member::Letter(letter) => self.put_letter(letter),
        }
    }

    fn put_range(&mut self, low: char, high: char) {
        self.put_letter(low);
        self.out.pattern.push('-');
        self.put_letter(high);
        if self.options.ignore_case {
            self.out.pattern.extend(cases::of_range(low..=high));
        }
    }

    fn put_letter(&mut self, letter: char) {
        match letter.is_ascii_punctuation() {
            true => self.out.pattern.push_str(&format!(r"\x{:02x}", u32::from(letter))),
            false => self.out.pattern.push(letter),
        }
    }

    fn skip_comments(&mut self) {
        loop {
            if self.options.expanded {
                self.rest = self.rest.trim_start_matches(crate::whitespace::is_locale_space);
            }
            let end = if self.eat("(?#") {
                ')'
            } else if self.options.expanded && self.eat("#") {
                '\n'
            } else {
                return;
            };
            self.rest = self.rest.split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn number(&mut self, radix: u32, digits: std::ops::RangeInclusive<usize>) -> Option<u32> {
        let letters = self.rest.chars().take(*digits.end());
        let (number, rest) =
            self.rest.split_at(letters.take_while(|it| it.is_digit(radix)).count());
        self.rest = rest;
        u32::from_str_radix(number, radix).ok().filter(|_| digits.contains(&number.len()))
    }

    fn letter(&mut self) -> Option<char> {
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        Some(letter)
    }

    fn eat(&mut self, sign: &str) -> bool {
        self.rest.strip_prefix(sign).inspect(|rest| self.rest = rest).is_some()
    }
}

/// The members of a class, to stand between brackets.
fn class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alnum" => r"\p{Alphabetic}\d",
        "alpha" => r"\p{Alphabetic}[^\D0-9]",
        "ascii" => r"\x00-\x7f",
        "blank" => r" \t",
        "cntrl" => r"\p{Cc}",
        "digit" => "0-9",
        "graph" => r"[^\p{Cc}\p{Cn}\s]\u00a0\u2007\u202f",
        "lower" => r"\p{Lowercase}",
        "print" => r"[^\p{Cc}\p{Cn}\u2028\u2029]",
        "punct" => r"[^\p{Cc}\p{Cn}\s\p{Alphabetic}\d]\u00a0\u2007\u202f",
        "space" => r"[^\S\u0085\u00a0\u2007\u202f]",
        "upper" => r"\p{Uppercase}\p{Lt}",
        "word" => r"\p{Alphabetic}\d_",
        "xdigit" => "0-9A-Fa-f",
        _ => return None,
    })
}
