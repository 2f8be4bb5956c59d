//! Templates such as `YYYY-MM-DD`: what `to_char` writes (`time_format`) and `to_date` reads
//! (`time_reader`).

/// Longest first, where one begins with another.
const NAMES: [&str; 54] = [
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY",
    "IY", "I", "J", "MI", "MM", "MONTH", "MON", "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS",
    "SSSS", "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
];
/// Only these may have a capital at their beginning alone.
const WORDS: [&str; 4] = ["MONTH", "MON", "DAY", "DY"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::functions) enum Case {
    Upper,
    Lower,
    Capital,
}

impl Case {
    pub(in crate::functions) fn of(self, word: &str) -> String {
        match self {
            Self::Upper => word.to_uppercase(),
            Self::Lower => word.to_lowercase(),
            Self::Capital => word.to_owned(),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(in crate::functions) struct Field {
    /// In capitals.
    pub(in crate::functions) name: &'static str,
    pub(in crate::functions) case: Case,
    /// `FM`: no blanks and zeros that fill.
    pub(in crate::functions) plain: bool,
    /// `TH` or `th`: `ST`, `nd` or the like follows.
    pub(in crate::functions) ordinal: Option<Case>,
}

impl Field {
    /// Whether it stands for digits.
    pub(in crate::functions) fn is_number(&self) -> bool {
        const OTHERS: [&str; 22] = [
            "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "DAY", "DY", "FF1", "FF2", "FF3", "FF4",
            "FF5", "FF6", "FX", "MONTH", "MON", "OF", "P.M.", "PM", "RM", "TZH",
        ];
        self.name != "TZ" && !OTHERS.contains(&self.name)
    }
}

#[derive(Clone, Copy, Debug)]
pub(in crate::functions) enum Part {
    Field(Field),
    /// A blank or a sign, which other ones may stand for.
    Separator(char),
    Letter(char),
}

pub(in crate::functions) fn is_separator(letter: char) -> bool {
    letter.is_ascii_graphic() && !letter.is_ascii_alphanumeric()
}

fn named(text: &str) -> Option<(&'static str, Case)> {
    let is = |name: &str, case: Case| {
        let Some(start) = text.as_bytes().get(..name.len()) else { return false };
        start.iter().zip(name.bytes()).enumerate().all(|(at, (found, wanted))| match case {
            Case::Upper => *found == wanted,
            Case::Capital if at == 0 => *found == wanted,
            _ => *found == wanted.to_ascii_lowercase(),
        })
    };
    NAMES.into_iter().find_map(|name| match () {
        () if is(name, Case::Upper) => Some((name, Case::Upper)),
        () if is(name, Case::Lower) => Some((name, Case::Lower)),
        () if WORDS.contains(&name) && is(name, Case::Capital) => Some((name, Case::Capital)),
        () => None,
    })
}

pub(in crate::functions) fn parts(template: &str) -> Vec<Part> {
    let (mut parts, mut rest) = (Vec::new(), template);
    while !rest.is_empty() {
        let strip = |text: &'_ str, words: [&str; 2]| {
            words.iter().any(|word| text.starts_with(word)).then_some(2)
        };
        let plain = strip(rest, ["FM", "fm"]);
        rest = &rest[plain.or_else(|| strip(rest, ["TM", "tm"])).unwrap_or(0)..];
        if let Some((name, case)) = named(rest) {
            rest = &rest[name.len()..];
            let ordinal = match strip(rest, ["TH", "th"]) {
                Some(_) if rest.starts_with('T') => Some(Case::Upper),
                Some(_) => Some(Case::Lower),
                None => None,
            };
            rest = &rest[if ordinal.is_some() { 2 } else { 0 }..];
            parts.push(Part::Field(Field { name, case, plain: plain.is_some(), ordinal }));
            continue;
        }
        let mut letters = rest.chars();
        match letters.next() {
            None => break,
            Some('"') => {
                while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
                    // A backslash takes the next letter as it is.
                    let next = if letter == '\\' { letters.next() } else { None };
                    parts.push(Part::Letter(next.unwrap_or(letter)));
                }
            }
            Some('\\') if letters.as_str().starts_with('"') => {
                letters.next();
                parts.push(Part::Separator('"'));
            }
            Some(letter) if letter.is_whitespace() || is_separator(letter) => {
                parts.push(Part::Separator(letter));
            }
            Some(letter) => parts.push(Part::Letter(letter)),
        }
        rest = letters.as_str();
    }
    parts
}
