//! Shape: refuses scripts that take long to compile. Nothing can interrupt Lua's compiler.
//!
//! It looks up each name in all functions around it, and follows all earlier branches of a function
//! for each new one.

use crate::failure::{Result, refuse};
use crate::limits::{FUNCTION_BRANCHES_MAX, FUNCTION_DEPTH_MAX};

/// Lua takes fewer.
const BLOCK_DEPTH_MAX: usize = 250;

/// Checks the functions of a script, whether it is right otherwise or not.
pub(super) fn check(code: &[u8]) -> Result<()> {
    // What is open: the branches so far of a function, or `None` for another block.
    let (mut open, mut rest) = (vec![Some(0)], code);
    while let Some(word) = next_word(&mut rest) {
        match word {
            b"function" => open.push(Some(0)),
            b"do" | b"if" | b"repeat" => open.push(None),
            b"end" | b"until" if open.len() > 1 => drop(open.pop()),
            b"and" | b"or" | b"elseif" | b"break" => {
                let branches = open.iter_mut().rev().find_map(Option::as_mut);
                let branches = branches.expect("the script itself is a function");
                *branches += 1;
                if *branches > FUNCTION_BRANCHES_MAX {
                    return refuse(format!(
                        "ERR a function of a script has at most {FUNCTION_BRANCHES_MAX} branches"
                    ));
                }
            }
            _ => continue,
        }
        if open.len() > BLOCK_DEPTH_MAX {
            return refuse("ERR a script has too many blocks within one another");
        }
        if word == b"function" && open.iter().flatten().count() > FUNCTION_DEPTH_MAX {
            return refuse(format!(
                "ERR a script has at most {FUNCTION_DEPTH_MAX} functions within one another"
            ));
        }
    }
    Ok(())
}

/// The next name, keyword or number outside of texts and comments.
fn next_word<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    loop {
        let code = *rest;
        let length = code.iter().take_while(|byte| is_part(byte)).count();
        if length > 0 {
            *rest = &code[length..];
            return Some(&code[..length]);
        }
        let skipped = match code {
            [] => return None,
            [b'-', b'-', comment @ ..] => 2 + long_text(comment).unwrap_or_else(|| line(comment)),
            [b'[', ..] => long_text(code).unwrap_or(1),
            [quote @ (b'"' | b'\''), text @ ..] => 1 + quoted(text, *quote),
            _ => 1,
        };
        *rest = &code[skipped.min(code.len())..];
    }
}

fn line(text: &[u8]) -> usize {
    text.iter().take_while(|byte| **byte != b'\n').count()
}

/// The length of a text with its quote at the end.
fn quoted(text: &[u8], quote: u8) -> usize {
    let mut at = 0;
    while let Some(byte) = text.get(at) {
        at += if *byte == b'\\' { 2 } else { 1 };
        if *byte == quote {
            break;
        }
    }
    at
}

/// The length of a text such as `[[…]]` or `[==[…]==]`, if one begins here.
fn long_text(code: &[u8]) -> Option<usize> {
    let inner = code.strip_prefix(b"[")?;
    let level = inner.iter().take_while(|byte| **byte == b'=').count();
    let text = inner[level..].strip_prefix(b"[")?;
    let end = [&b"]"[..], &inner[..level], b"]"].concat();
    let length = text.windows(end.len()).position(|part| part == end);
    Some(2 + level + length.map_or(text.len(), |length| length + end.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_right(code: &str) -> bool {
        check(code.as_bytes()).is_ok()
    }

    #[test]
    fn what_takes_long_to_compile_is_refused() {
        let branches = |word: &str, count| format!(" {word} ").repeat(count);
        assert!(is_right(&branches("or", FUNCTION_BRANCHES_MAX)));
        for word in ["or", "and", "elseif", "break"] {
            assert!(!is_right(&branches(word, FUNCTION_BRANCHES_MAX + 1)), "{word}");
        }
        let each = format!("function f() if a then {} end end ", branches("elseif", 900));
        assert!(is_right(&each.repeat(5)), "each function counts for itself");
        assert!(is_right(&"function f() end ".repeat(1000)));
        assert!(!is_right(&"function f() ".repeat(FUNCTION_DEPTH_MAX)));
    }

    #[test]
    fn texts_and_comments_are_no_code() {
        for hidden in ["-- end", "--[==[ end ]] end ]==]", "s = 'end \\' end'", "s = [[ end\n]]"] {
            let code = format!("function f() {hidden}\n").repeat(FUNCTION_DEPTH_MAX);
            assert!(!is_right(&code), "{hidden}");
            let word = hidden.replace("end", "or");
            assert!(is_right(&format!("{word}\n").repeat(2000)), "{word}");
        }
    }
}
