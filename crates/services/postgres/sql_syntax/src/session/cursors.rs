//! DECLARE, FETCH, MOVE and CLOSE.

use super::{SessionStatement, name_unless, take_before_name};
use crate::tree::{Ident, Query};
use crate::{Parser, Result};

/// All cursors are insensitive, so that option is dropped.
#[derive(Clone, Debug)]
pub struct Declare {
    pub name: Ident,
    pub is_binary: bool,
    /// NO SCROLL.
    pub forward_only: bool,
    /// WITH HOLD.
    pub is_held: bool,
    pub query: Box<Query>,
}

/// Where FETCH and MOVE go.
#[derive(Clone, Copy, Debug)]
pub enum Motion {
    /// To each of so many rows; `None` for all that are left.
    Forward(Option<u64>),
    Backward(Option<u64>),
    /// To one row, counted from the first one, or backwards from behind the last one.
    Absolute(i64),
    /// To one row, counted from the current one.
    Relative(i64),
}

pub(super) fn declare(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let name = parser.ident()?;
    let (mut is_binary, mut forward_only) = (false, false);
    loop {
        match parser.expect_any(&[
            "cursor",
            "binary",
            "no",
            "scroll",
            "asensitive",
            "insensitive",
        ])? {
            "cursor" => break,
            "binary" => is_binary = true,
            "no" => forward_only = parser.expect("scroll").map(|()| true)?,
            _ => {}
        }
    }
    let hold = parser.take_any(&["with", "without"]);
    if hold.is_some() {
        parser.expect("hold")?;
    }
    parser.expect("for")?;
    let (is_held, query) = (hold == Some("with"), Box::new(parser.query()?));
    Ok(SessionStatement::Declare(Declare { name, is_binary, forward_only, is_held, query }))
}

pub(super) fn fetch(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    const DIRECTIONS: [&str; 8] =
        ["next", "prior", "first", "last", "absolute", "relative", "forward", "backward"];
    let moves = parser.advance().word() == "move";
    let motion = match take_before_name(parser, &DIRECTIONS) {
        Some("next") => Motion::Forward(Some(1)),
        Some("prior") => Motion::Backward(Some(1)),
        Some("first") => Motion::Absolute(1),
        Some("last") => Motion::Absolute(-1),
        Some("absolute") => Motion::Absolute(parser.integer()?),
        Some("relative") => Motion::Relative(parser.integer()?),
        direction => {
            let count = match parser.at_number() {
                true => Some(parser.integer()?),
                false => (!parser.take("all")).then_some(1),
            };
            let is_backward =
                (direction == Some("backward")) != count.is_some_and(i64::is_negative);
            let count = count.map(i64::unsigned_abs);
            if is_backward { Motion::Backward(count) } else { Motion::Forward(count) }
        }
    };
    parser.take_any(&["from", "in"]);
    Ok(SessionStatement::Fetch { cursor: parser.ident()?, motion, moves })
}

pub(super) fn close(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    name_unless(parser, "all").map(SessionStatement::Close)
}
