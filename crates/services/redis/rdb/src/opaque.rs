//! Passes over data that has no items: that of modules, and the arrays of Redis 8.8. So one run
//! can name every key that cannot be read.

use crate::error::{Problem, Result};
use crate::input::Input;

/// Reads the id of a module's type: nine letters of six bits, and ten bits of version.
pub(crate) fn module_name(input: &mut Input<'_>) -> Result<String> {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let id = input.length()?;
    Ok((0..9).map(|place| char::from(LETTERS[(id >> (58 - 6 * place)) as usize & 63])).collect())
}

pub(crate) fn module_type(input: &mut Input<'_>) -> Result<String> {
    Ok(format!("it has the module type {}", module_name(input)?))
}

/// Each part that a module writes has a tag.
pub(crate) fn skip_module_data(input: &mut Input<'_>) -> Result<()> {
    loop {
        match input.length()? {
            0 => return Ok(()),
            1 | 2 => _ = input.length()?,
            3 => input.skip(4)?,
            4 => input.skip(8)?,
            5 => _ = input.text()?,
            _ => return Err(Problem::Damaged("a module's data has an unknown tag")),
        }
    }
}

/// What modules have attached to the next key (Redis 8.6).
pub(crate) fn skip_key_metadata(input: &mut Input<'_>) -> Result<()> {
    for _ in 0..input.length()? {
        input.skip(4)?;
        skip_module_data(input)?;
    }
    Ok(())
}

pub(crate) fn skip_array(input: &mut Input<'_>) -> Result<()> {
    let (count, has_cursor) = (input.length()?, input.length()? != 0);
    if has_cursor {
        input.length()?;
    }
    for _ in 0..count {
        let _index = input.length()?;
        match input.length()? {
            0 | 3 => _ = input.text()?,
            1 | 2 => input.skip(8)?,
            _ => return Err(Problem::Damaged("an element of an array has an unknown tag")),
        }
    }
    Ok(())
}
