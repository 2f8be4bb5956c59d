//! Double Metaphone (Lawrence Philips, 2000): two codes for a name, for its most likely
//! pronunciation and for that of the language that it may come from. `Smith` is `SM0` and `XMT`.
//!
//! Each function below lists the rules of a letter, and the first one that fits applies.

use super::Letters;

const CODE_LETTERS: usize = 4;
const VOWELS: &str = "AEIOUY";
const GERMANIC: &str = "VAN |VON |SCH";

/// The primary sound, the alternative one, and how many letters make them.
type Sounds = (&'static str, &'static str, usize);

fn both(sound: &'static str, letters: usize) -> Sounds {
    (sound, sound, letters)
}

pub(super) fn codes(text: &str) -> [String; 2] {
    let mut word = Letters::new(text);
    let is_slavic = word.bytes.iter().any(|letter| b"WK".contains(letter))
        || word.bytes.array_windows().any(|pair| pair == b"CZ");
    let mut codes = [String::new(), String::new()];
    while word.at < word.bytes.len() && codes.iter().any(|code| code.len() < CODE_LETTERS) {
        let (primary, alternative, letters) = sounds(&word, is_slavic);
        codes[0].push_str(primary);
        codes[1].push_str(alternative);
        word.at += letters;
    }
    codes.iter_mut().for_each(|code| code.truncate(CODE_LETTERS));
    codes
}

/// One letter, or two if the next is among these.
fn with_any(word: &Letters, next: &str) -> usize {
    1 + usize::from(word.is(1, next))
}

fn sounds(word: &Letters, is_slavic: bool) -> Sounds {
    let (is_first, is_last) = (word.at == 0, word.following() == 0);
    match word.get(0) {
        _ if is_first && word.has(0, "GN|KN|PN|WR|PS") => both("", 1),
        _ if is_first && word.is(0, VOWELS) => both("A", 1),
        b'B' => both("P", with_any(word, "B")),
        b'C' if word.is(1, "H") => of_ch(word),
        b'C' => of_c(word),
        b'D' if word.has(1, "GI|GE|GY") => both("J", 3),
        b'D' if word.is(1, "G") => both("TK", 2),
        b'D' => both("T", with_any(word, "TD")),
        b'F' => both("F", with_any(word, "F")),
        b'G' if word.is(1, "H") => both(of_gh(word), 2),
        b'G' => of_g(word, is_slavic),
        b'H' if (is_first || word.is(-1, VOWELS)) && word.is(1, VOWELS) => both("H", 2),
        b'J' => of_j(word, is_slavic),
        b'K' => both("K", with_any(word, "K")),
        b'L' if is_spanish_ll(word) => ("L", "", 2),
        b'L' => both("L", with_any(word, "L")),
        b'M' if word.has(-1, "UMB") && (word.following() == 1 || word.has(2, "ER")) => both("M", 2),
        b'M' => both("M", with_any(word, "M")),
        b'N' => both("N", with_any(word, "N")),
        b'P' if word.is(1, "H") => both("F", 2),
        b'P' => both("P", with_any(word, "PB")),
        b'Q' => both("K", with_any(word, "Q")),
        b'R' if is_last && !is_slavic && word.has(-2, "IE") && !word.has(-4, "ME|MA") => {
            ("", "R", 1)
        }
        b'R' => both("R", with_any(word, "R")),
        b'S' => of_s(word, is_slavic),
        b'T' if word.has(0, "TION|TIA|TCH") => both("X", 3),
        b'T' if word.has(0, "TH|TTH") && (word.has(2, "OM|AM") || word.begins_with(GERMANIC)) => {
            both("T", 2)
        }
        b'T' if word.has(0, "TH|TTH") => ("0", "T", 2),
        b'T' => both("T", with_any(word, "TD")),
        b'V' => both("F", with_any(word, "V")),
        b'W' => of_w(word),
        b'X' if is_first => both("S", 1),
        b'X' if is_last && word.has(-2, "AU|OU") => both("", 1),
        b'X' => both("KS", with_any(word, "CX")),
        b'Z' if word.is(1, "H") => both("J", 2),
        b'Z' if word.has(1, "ZO|ZI|ZA") || (is_slavic && !is_first && !word.is(-1, "T")) => {
            ("S", "TS", with_any(word, "Z"))
        }
        b'Z' => both("S", with_any(word, "Z")),
        // PostgreSQL takes these bytes for the letters Ç and Ñ of Latin-1, in any encoding.
        0xc7 => both("S", 1),
        0xd1 => both("N", 1),
        _ => both("", 1),
    }
}

fn of_ch(word: &Letters) -> Sounds {
    let is_first = word.at == 0;
    let is_germanic_ach = word.at > 1
        && !word.is(-2, VOWELS)
        && word.is(-1, "A")
        && (!word.is(2, "IE") || word.has(-2, "BACHER|MACHER"));
    let is_greek = is_first && word.has(2, "ARAC|ARIS|OR|YM|IA|EM") && !word.has(0, "CHORE");
    let is_hard = word.begins_with(GERMANIC)
        || word.has(-2, "ORCHES|ARCHIT|ORCHID")
        || word.is(2, "TS")
        || ((is_first || word.is(-1, "AOUE")) && word.is(2, "LRNMBHFVW "));
    match () {
        () if is_germanic_ach || word.has(2, "IA") => both("K", 2),
        () if !is_first && word.has(2, "AE") => ("K", "X", 2),
        () if is_greek || is_hard || word.begins_with("MC") => both("K", 2),
        () if is_first => both("X", 2),
        () => ("X", "K", 2),
    }
}

fn of_c(word: &Letters) -> Sounds {
    let is_second_after = |letter| word.at == 1 && word.is(-1, letter);
    let is_double = word.is(1, "C") && !is_second_after("M");
    match () {
        () if word.at == 0 && word.has(0, "CAESAR") => both("S", 2),
        () if word.is(1, "Z") && !word.has(-2, "WICZ") => ("S", "X", 2),
        () if word.has(1, "CIA") => both("X", 3),
        () if is_double && word.is(2, "IEH") && !word.has(2, "HU") => {
            both(if is_second_after("A") || word.has(-1, "UCCEE|UCCES") { "KS" } else { "X" }, 3)
        }
        () if is_double || word.is(1, "KGQ") => both("K", 2),
        () if word.has(1, "IO|IE|IA") => ("S", "X", 2),
        () if word.is(1, "IEY") => both("S", 2),
        () if word.has(1, " C| Q| G") => both("K", 3),
        () if word.has(1, "CE|CI") => both("K", 1),
        () => both("K", with_any(word, "C")),
    }
}

fn of_gh(word: &Letters) -> &'static str {
    match () {
        () if word.at == 0 && word.is(2, "I") => "J",
        () if !word.is(-1, VOWELS) => "K",
        () if word.is(-2, "BHD") || word.is(-3, "BHD") || word.is(-4, "BH") => "",
        () if word.is(-1, "U") && word.is(-3, "CGLRT") => "F",
        () if word.is(-1, "I") => "",
        () => "K",
    }
}

fn of_g(word: &Letters, is_slavic: bool) -> Sounds {
    let may_be_hard = word.has(1, "ER|Y")
        && !word.begins_with("DANGER|RANGER|MANGER")
        && !word.has(-1, "E|I|RGY|OGY");
    let is_soft = word.is(1, "EIY") || word.has(-1, "AGGI|OGGI");
    match word.get(1) {
        b'N' if is_slavic => both("KN", 2),
        b'N' if word.at == 1 && word.is(-1, VOWELS) => ("KN", "N", 2),
        b'N' if word.has(2, "EY") => both("KN", 2),
        b'N' => ("N", "KN", 2),
        b'L' if word.is(2, "I") && !is_slavic => ("KL", "L", 2),
        _ if word.at == 0 && word.has(1, "Y|ES|EP|EB|EL|EY|IB|IL|IN|IE|EI|ER") => ("K", "J", 2),
        _ if may_be_hard => ("K", "J", 2),
        _ if is_soft && (word.begins_with(GERMANIC) || word.has(1, "ET")) => both("K", 2),
        _ if word.has(1, "IER ") => both("J", 2),
        _ if is_soft => ("J", "K", 2),
        _ => both("K", with_any(word, "G")),
    }
}

fn of_j(word: &Letters, is_slavic: bool) -> Sounds {
    let letters = with_any(word, "J");
    match () {
        () if word.begins_with("SAN ") || (word.at == 0 && word.has(0, "JOSE ")) => both("H", 1),
        () if word.has(0, "JOSE") => ("J", "H", 1),
        () if word.at == 0 => ("J", "A", letters),
        () if word.is(-1, VOWELS) && !is_slavic && word.is(1, "AO") => ("J", "H", letters),
        () if word.following() == 0 => ("J", "", letters),
        () if word.is(1, "LTKSNMBZ") || word.is(-1, "SKL") => both("", letters),
        () => both("J", letters),
    }
}

/// As in `cabrillo` and `gallegos`.
fn is_spanish_ll(word: &Letters) -> bool {
    let last = word.following().cast_signed();
    let has_spanish_end = word.has(last - 1, "AS|OS") || word.is(last, "AO");
    (last == 2 && word.has(-1, "ILLO|ILLA|ALLE")) || (has_spanish_end && word.has(-1, "ALLE"))
}

fn of_s(word: &Letters, is_slavic: bool) -> Sounds {
    let is_first = word.at == 0;
    match () {
        () if word.has(-1, "ISL|YSL") => both("", 1),
        () if is_first && word.has(0, "SUGAR") => ("X", "S", 1),
        () if word.has(1, "HEIM|HOEK|HOLM|HOLZ") => both("S", 2),
        () if word.is(1, "H") => both("X", 2),
        () if word.has(1, "IO|IA") => ("S", if is_slavic { "S" } else { "X" }, 3),
        () if (is_first && word.is(1, "MNLW")) || word.is(1, "Z") => {
            ("S", "X", with_any(word, "Z"))
        }
        () if word.has(1, "CHER|CHEN") => ("X", "SK", 3),
        () if word.has(1, "CHOO|CHUY|CHED|CHEM") => both("SK", 3),
        () if word.has(1, "CH") && is_first && !word.is(3, "AEIOUYW") => ("X", "S", 3),
        () if word.has(1, "CH") => both("X", 3),
        () if word.has(1, "CI|CE|CY") => both("S", 3),
        () if word.is(1, "C") => both("SK", 3),
        () if word.following() == 0 && word.has(-2, "AI|OI") => ("", "S", 1),
        () => both("S", with_any(word, "S")),
    }
}

fn of_w(word: &Letters) -> Sounds {
    let (is_first, is_polish) = (word.at == 0, word.has(0, "WICZ|WITZ"));
    let may_be_heard = (word.following() == 0 && word.is(-1, VOWELS))
        || word.has(-1, "EWSKI|EWSKY|OWSKI|OWSKY")
        || word.begins_with("SCH");
    match () {
        () if word.is(1, "R") => both("R", 2),
        () if is_first && is_polish => ("ATS", "FFX", 4),
        () if is_first && word.is(1, VOWELS) => ("A", "F", 1),
        () if is_first && word.is(1, "H") => both("A", 1),
        () if may_be_heard => ("", "F", 1),
        () if is_polish => ("TS", "FX", 4),
        () => both("", 1),
    }
}
