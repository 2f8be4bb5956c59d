//! Required text: what each match of a regular expression contains, so that an index of trigrams
//! can search for it (Cox, "Regular Expression Matching with a Trigram Index", 2012).
//!
//! Invariant: it may tell too little, and never too much. Only runs of plain letters count.

use super::Options;
use super::translation::{Bounds, Piece, translate};

/// What a text contains.
#[derive(Debug, PartialEq, Eq)]
pub enum Required {
    Text(String),
    /// Without parts, any text will do.
    All(Vec<Required>),
    Any(Vec<Required>),
}

/// If the pattern ignores case, a run ends at each letter that `is_usable` rejects. Nothing is
/// required by a pattern that PostgreSQL does not read.
pub fn required_text(pattern: &str, ignore_case: bool, is_usable: fn(char) -> bool) -> Required {
    let options = Options { ignore_case, ..Options::default() };
    let Some(translation) = translate(pattern, options, Bounds::Unrolled) else {
        return Required::All(Vec::new());
    };
    let ignores_case = translation.ignores_case;
    let usable = |piece| match piece {
        Piece::Letter(letter) if ignores_case && !is_usable(letter) => Piece::Other,
        piece => piece,
    };
    group(&mut translation.pieces.into_iter().map(usable).peekable())
}

/// Reads up to the end of a group. The translation limits their depth.
fn group(pieces: &mut std::iter::Peekable<impl Iterator<Item = Piece>>) -> Required {
    let (mut branches, mut parts, mut run) = (Vec::new(), Vec::new(), String::new());
    loop {
        let piece = pieces.next().unwrap_or(Piece::Close);
        let inner = (piece == Piece::Open).then(|| group(pieces));
        let is_optional = piece != Piece::Close && pieces.next_if_eq(&Piece::Optional).is_some();
        let is_repeated = piece != Piece::Close && pieces.next_if_eq(&Piece::Repeated).is_some();
        if let (Piece::Letter(letter), false) = (piece, is_optional) {
            run.push(letter);
            if !is_repeated {
                continue;
            }
        }
        parts.extend((!run.is_empty()).then(|| Required::Text(std::mem::take(&mut run))));
        parts.extend(inner.filter(|_| !is_optional));
        if matches!(piece, Piece::Bar | Piece::Close) {
            branches.push(Required::All(std::mem::take(&mut parts)));
        }
        if piece == Piece::Close {
            return Required::Any(branches);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(required: &Required) -> String {
        let joined = |all: &[Required], sign| all.iter().map(shown).collect::<Vec<_>>().join(sign);
        match required {
            Required::Text(text) => text.clone(),
            Required::All(all) => joined(all, " "),
            Required::Any(any) if any.len() == 1 => joined(any, ""),
            Required::Any(any) => format!("({})", joined(any, "|")),
        }
    }

    #[test]
    fn only_letters_that_each_match_has_are_required() {
        for (pattern, expected) in [
            (r"^abc.*d\.e$", "abc d.e"),
            ("abc?de+fg{0,2}h", "ab de f h"),
            ("ab(cd|ef)(gh)*(ij)+k", "ab (cd|ef) ij k"),
            ("ab|", "(ab|)"),
            (r"a[]|)]b\dc(?!de)f\yg", "a b c f g"),
            ("ab(?#note)?c", "a c"),
            ("(?x) a b # c", "ab"),
            ("(?i)mask", "ma k"),
            ("mask", "mask"),
            (r"\p{Lu}abc", ""),
        ] {
            let required = required_text(pattern, false, |letter| letter != 's');
            assert_eq!(shown(&required), expected, "{pattern}");
        }
    }
}
