//! XDELEX and XACKDEL: deletions that mind what the consumer groups still hold of an entry.

use super::groups::{Group, groups, pending, put_group, remove_pending};
use super::{Id, delete_entries, returned_entries, stream};
use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::Free;
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, refuse};
use crate::state::State;
use crate::value::Structure;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("xackdel", -6, Free, Refused, acknowledge_and_delete).event("xdel").docs(
        "stream",
        "8.2.0",
        "Marks entries as processed, and deletes them",
    ),
    command("xdelex", -5, Free, Refused, delete).event("xdel").docs(
        "stream",
        "8.2.0",
        "Deletes entries, with a choice about those that groups hold",
    ),
];

/// The answers for one id.
const MISSING: Answer = Answer::Integer(-1);
const DELETED: Answer = Answer::Integer(1);
const HELD: Answer = Answer::Integer(2);

/// What a deletion does about the groups that refer to an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum References {
    /// The entry stays pending.
    #[default]
    Kept,
    Deleted,
    /// The entry stays until all groups have read and acknowledged it.
    Respected,
}

impl References {
    /// Takes the next argument if it is such an option.
    pub(super) fn take(arguments: &mut Arguments<'_>) -> Option<References> {
        let named =
            [("KEEPREF", Self::Kept), ("DELREF", Self::Deleted), ("ACKED", Self::Respected)];
        named.into_iter().find(|(word, _)| arguments.takes(word)).map(|(_, named)| named)
    }

    /// Prepares for the deletion of an entry. Returns whether it may go.
    pub(super) fn release(
        self,
        state: &mut State<'_>,
        (stream, groups): (&Structure, &mut [Group]),
        id: Id,
    ) -> Result<bool> {
        for group in groups {
            let is_held = match self {
                References::Kept => break,
                References::Deleted => acknowledge(state, stream, group, id).map(|_| false)?,
                References::Respected => {
                    group.last < id
                        || pending(state, group, id)?.is_some()
                        || returned_entries::has(state, group, id)?
                }
            };
            if is_held {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns whether the entry was pending.
fn acknowledge(
    state: &mut State<'_>,
    stream: &Structure,
    group: &mut Group,
    id: Id,
) -> Result<bool> {
    let Some(entry) = pending(state, group, id)? else { return Ok(false) };
    remove_pending(state, group, &entry)?;
    put_group(state, stream, group);
    Ok(true)
}

fn read_options(options: &[Bytes]) -> Result<(References, &[Bytes])> {
    let (mut arguments, mut references, mut ids) = (Arguments::all(options), None, None);
    while !arguments.is_empty() {
        if references.is_none()
            && let Some(given) = References::take(&mut arguments)
        {
            references = Some(given);
        } else if arguments.rest().len() > 1 && arguments.takes("IDS") {
            let Ok(count @ 1..) = usize::try_from(arguments.integer().unwrap_or(0)) else {
                return refuse("ERR Number of IDs must be a positive integer");
            };
            if count > arguments.rest().len() {
                return refuse("ERR The `numids` parameter must match the number of arguments");
            }
            ids = Some(arguments.several(count)?);
        } else {
            return refuse(SYNTAX);
        }
    }
    let Some(ids) = ids else { return refuse("ERR IDS option is required") };
    Ok((references.unwrap_or_default(), ids))
}

fn delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    delete_for(state, &call[1], None, &call[2..])
}

fn acknowledge_and_delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    delete_for(state, &call[1], Some(&call[2]), &call[3..])
}

/// With a group, only its pending entries count, and they are acknowledged first.
fn delete_for(
    state: &mut State<'_>,
    key: &Bytes,
    group: Option<&Bytes>,
    options: &[Bytes],
) -> Result<Answer> {
    let found = stream(state, key)?;
    let (references, ids) = read_options(options)?;
    let missing = Answer::List(vec![MISSING; ids.len()]);
    let Some(stream) = found else { return Ok(missing) };
    let mut groups = groups(state, &stream)?;
    let own = group.map(|name| groups.iter().position(|group| group.name == name));
    if own == Some(None) {
        return Ok(missing);
    }
    let (mut answers, mut released) = (Vec::new(), Vec::new());
    for id in ids.iter().map(|id| Id::read(id, 0)).collect::<Result<Vec<_>>>()? {
        if let Some(own) = own.flatten()
            && !acknowledge(state, &stream, &mut groups[own], id)?
        {
            answers.push(MISSING);
        } else if references.release(state, (&stream, &mut groups), id)? {
            released.push((answers.len(), id));
            answers.push(DELETED);
        } else {
            answers.push(HELD);
        }
    }
    let were_there = delete_entries(state, key, stream, released.iter().map(|(_, id)| *id))?;
    for ((at, _), was_there) in released.into_iter().zip(were_there) {
        if !was_there && group.is_none() {
            answers[at] = MISSING;
        }
    }
    Ok(Answer::List(answers))
}
