//! LCS: the longest common subsequence of two strings.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer};
use crate::command::Access::Read;
use crate::command::Merging::Reads;
use crate::command::{Command, command};
use crate::data_types::strings::pieces::Text;
use crate::failure::{Result, refuse};
use crate::key_places::Keys;
use crate::limits::{CELLS_PER_BYTE, COMPARED_CELLS_MAX};
use crate::state::State;
use bytes::Bytes;
use structures::frame;

pub(crate) const COMMANDS: &[Command] = &[command("lcs", -3, Read, Reads, longest_common)
    .keys(Keys::FIRST_TWO)
    .docs("string", "7.0.0", "Finds what two strings have in common")];

#[derive(Default)]
struct Options {
    only_length: bool,
    tells_places: bool,
    least: u64,
    tells_lengths: bool,
}

impl Options {
    fn read(mut arguments: Arguments<'_>) -> Result<Options> {
        let mut options = Options::default();
        while !arguments.is_empty() {
            if arguments.takes("LEN") {
                options.only_length = true;
            } else if arguments.takes("IDX") {
                options.tells_places = true;
            } else if arguments.takes("WITHMATCHLEN") {
                options.tells_lengths = true;
            } else if arguments.takes("MINMATCHLEN") {
                options.least = u64::try_from(integer(arguments.next()?)?).unwrap_or(0);
            } else {
                return refuse(crate::failure::SYNTAX);
            }
        }
        if options.only_length && options.tells_places {
            return refuse("ERR If you want both the length and indexes, please just use IDX.");
        }
        Ok(options)
    }
}

/// Lengths of the longest common subsequences of all beginnings of two texts.
struct Lengths {
    cells: Vec<u32>,
    width: usize,
}

impl Lengths {
    fn of(one: &[u8], other: &[u8]) -> Lengths {
        let width = other.len() + 1;
        let mut cells = vec![0; (one.len() + 1) * width];
        for (row, byte) in one.iter().enumerate() {
            for (column, with) in other.iter().enumerate() {
                let at = (row + 1) * width + column + 1;
                cells[at] = match byte == with {
                    true => cells[at - width - 1] + 1,
                    false => cells[at - 1].max(cells[at - width]),
                };
            }
        }
        Lengths { cells, width }
    }

    fn at(&self, row: usize, column: usize) -> u32 {
        self.cells[row * self.width + column]
    }
}

/// A common part, by its places in both texts.
struct Part {
    one: usize,
    other: usize,
    length: usize,
}

/// The common text, and its parts from the last to the first.
fn trace(one: &[u8], other: &[u8], lengths: &Lengths) -> (Vec<u8>, Vec<Part>) {
    let (mut row, mut column) = (one.len(), other.len());
    let (mut text, mut parts) = (Vec::new(), Vec::<Part>::new());
    while row > 0 && column > 0 {
        if one[row - 1] == other[column - 1] {
            (row, column) = (row - 1, column - 1);
            text.push(one[row]);
            match parts.last_mut() {
                Some(part) if part.one == row + 1 && part.other == column + 1 => {
                    (part.one, part.other, part.length) = (row, column, part.length + 1);
                }
                _ => parts.push(Part { one: row, other: column, length: 1 }),
            }
        } else if lengths.at(row - 1, column) > lengths.at(row, column - 1) {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    text.reverse();
    (text, parts)
}

fn longest_common(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let options = Options::read(Arguments::all(&call[3..]))?;
    let text = |key: &Bytes| match state.find(key)?.map(|record| Text::of(record.value)) {
        None => Ok(Bytes::new()),
        Some(Some(text)) => text.read(state),
        Some(None) => refuse("ERR The specified keys must contain string values"),
    };
    let (one, other) = (text(&call[1])?, text(&call[2])?);
    let cells = (one.len() + 1).saturating_mul(other.len() + 1);
    if cells > COMPARED_CELLS_MAX {
        return refuse("ERR Insufficient memory, the strings are too long for LCS");
    }
    frame::charge(cells / CELLS_PER_BYTE)?;
    frame::reserve(cells * size_of::<u32>())?;
    let lengths = Lengths::of(&one, &other);
    let length = Answer::Integer(lengths.at(one.len(), other.len()).into());
    if options.only_length {
        return Ok(length);
    }
    let (common, parts) = trace(&one, &other, &lengths);
    if !options.tells_places {
        return Ok(Answer::Text(common.into()));
    }
    let range = |from: usize, length: usize| {
        Answer::List(vec![Answer::count(from), Answer::count(from + length - 1)])
    };
    let parts = parts.into_iter().filter(|part| part.length as u64 >= options.least);
    let parts = parts.map(|Part { one, other, length }| {
        let mut shown = vec![range(one, length), range(other, length)];
        shown.extend(options.tells_lengths.then(|| Answer::count(length)));
        Answer::List(shown)
    });
    let matches = Answer::List(parts.collect());
    Ok(Answer::Map(vec![
        Answer::Text("matches".into()),
        matches,
        Answer::Text("len".into()),
        length,
    ]))
}
