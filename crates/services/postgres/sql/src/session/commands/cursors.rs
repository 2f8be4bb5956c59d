//! Cursors by name. DECLARE makes a portal, and OPEN a cursor of the transaction
//! (`plpgsql::cursors`). Clients and programs can read and close both.

use std::sync::Arc;

use sql_syntax::session::{Declare, Motion};
use sql_types::error::{Error, state};

use super::inner_plan;
use crate::command::Command;
use crate::context::Context;
use crate::context::cursor_position::Position;
use crate::execute::{self, Rows, Running, Tag};
use crate::limits;
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::plpgsql::cursors::OpenCursor;
use crate::session::formats::Formats;
use crate::session::missing;
use crate::session::plan_cache::PlanCache;
use crate::session::portal::{Portal, no_rows};
use crate::session::prepared::Prepared;
use crate::session::program_changes::ProgramChange;

pub(super) fn declare(
    declare: &Declare,
    text: &Arc<str>,
    plans: &mut PlanCache,
    context: &mut Context,
) -> Result<()> {
    let (name, held) = (folded(&declare.name), declare.is_held);
    if context.has_cursor(&name) {
        return refuse(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists"));
    }
    if context.portals.len() >= limits::PORTALS {
        return refuse(state::PROGRAM_LIMIT, "the session has too many open portals");
    }
    let (mut query, types) = (declare.query.clone(), context.statement.run.parameter_types());
    query.is_cursor = true;
    let statement = Prepared::new(Command::Query(query), types, text.clone());
    let plan = inner_plan(&statement, plans, context)?;
    context.statement.run.require_parameters(&plan)?;
    let mut portal = Portal::new(statement, Arc::default(), Formats::default());
    (portal.is_declared, portal.held, portal.since) = (true, held, context.now);
    (portal.is_binary, portal.forward_only) = (declare.is_binary, declare.forward_only);
    portal.keyed_tables.clone_from(&plan.keyed_tables);
    context.statement.run.is_cursor = !held;
    let running = execute::start(&plan, context)?;
    portal.open(running, std::mem::take(&mut context.statement.run));
    let settled = if held { portal.settle(context) } else { Ok(()) };
    if context.programs.is_running() {
        // The program's next statement does not detach it, as one of the client does.
        settled.and_then(|()| portal.detach(context))?;
    } else {
        // A run that lacks locks is undone, which a portal would outlast.
        context.locker().end_run(settled)?;
    }
    context.portals.insert(name.clone(), Box::new(portal));
    context.note_program_change(ProgramChange::Declared(name));
    context.list_portals();
    Ok(())
}

impl Context {
    pub(crate) fn has_cursor(&self, name: &str) -> bool {
        self.portals.contains_key(name) || self.transaction.cursors.contains_key(name)
    }

    /// FETCH or MOVE.
    pub(super) fn fetch(&mut self, name: &str, motion: Motion, moves: bool) -> Result<Running> {
        let cursor = self.cursor_for(name, motion)?;
        let (rows, columns) = (cursor.go(motion), cursor.columns.clone());
        Ok(match moves {
            true => Running::Complete(format!("MOVE {}", rows.len())),
            false => Running::Rows { columns, rows: Rows::Ready(rows), tag: Tag::Fetch },
        })
    }

    /// A cursor that is about to move, with the rows that the move needs.
    pub(crate) fn cursor_for(&mut self, name: &str, motion: Motion) -> Result<&mut OpenCursor> {
        let read = self.with_portal(name, |portal, context| -> Result<usize> {
            context.has_moved_held_cursor |= portal.kept;
            if !portal.is_begun() {
                return Err(Error::unsupported("A function's FETCH from a new portal").into());
            }
            portal.read_for(motion, context)?;
            let cursor = portal.cursor.as_ref().ok_or_else(|| no_rows(name))?;
            if portal.forward_only && cursor.goes_back(motion) {
                let message = "cursor can only scan forward";
                return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message)
                    .hint("Declare it with SCROLL option to enable backward scan.")
                    .into());
            }
            Ok(cursor.place())
        });
        let cursor = match read.transpose()? {
            Some(place) => {
                self.note_program_change(ProgramChange::Moved(name.to_owned(), place));
                self.portals.get_mut(name).and_then(|portal| portal.cursor.as_mut())
            }
            None => self.opened_cursor_for(name, motion)?,
        };
        cursor.ok_or_else(|| missing(state::INVALID_CURSOR_NAME, "cursor", name))
    }

    /// For WHERE CURRENT OF.
    pub(crate) fn cursor_position(&self, name: &str) -> Result<Position> {
        let Some(portal) = self.portals.get(name) else {
            let opened = self.transaction.cursors.get(name);
            return opened
                .ok_or_else(|| missing(state::INVALID_CURSOR_NAME, "cursor", name))?
                .position();
        };
        if !portal.is_declared {
            return Err(Error::unsupported("WHERE CURRENT OF a portal of the protocol").into());
        }
        if portal.kept {
            let message = format!("cursor \"{name}\" is held from a previous transaction");
            return refuse(Position::INVALID, message);
        }
        let unread = || Ok(Position::of(&portal.keyed_tables, None));
        portal.cursor.as_ref().map_or_else(unread, OpenCursor::position)
    }

    pub(crate) fn close_cursor(&mut self, name: &str) -> Result<()> {
        if let Some((name, portal)) = self.portals.remove_entry(name) {
            self.note_program_change(ProgramChange::Closed(name, portal));
            self.list_portals();
        } else if self.transaction.cursors.remove(name).is_none() {
            return Err(missing(state::INVALID_CURSOR_NAME, "cursor", name));
        }
        Ok(())
    }

    pub(super) fn close_all_cursors(&mut self) {
        for (name, portal) in std::mem::take(&mut self.portals) {
            self.note_program_change(ProgramChange::Closed(name, portal));
        }
        self.transaction.cursors.clear();
        self.list_portals();
    }

    /// Has `pg_cursors` show the portals as they are now.
    pub(in crate::session) fn list_portals(&mut self) {
        let named = self.portals.iter().filter(|(name, _)| !name.is_empty());
        self.statement.portals =
            named.map(|(name, portal)| (name.clone(), portal.declaration())).collect();
    }

    /// Lends a portal, which has no name meanwhile. `None` if there is none.
    pub(in crate::session) fn with_portal<T>(
        &mut self,
        name: &str,
        work: impl FnOnce(&mut Portal, &mut Self) -> T,
    ) -> Option<T> {
        let (name, mut portal) = self.portals.remove_entry(name)?;
        let result = work(&mut portal, self);
        self.portals.insert(name, portal);
        Some(result)
    }
}
