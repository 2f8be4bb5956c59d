//! What programs have done to prepared statements and portals during the client's statement.
//!
//! No rollback takes these changes back. But a statement that starts over has to find the names as
//! they were, or its PREPARE would fail the second time and its FETCH would skip rows.

use super::named_statements::NamedStatement;
use super::portal::Portal;
use crate::context::Context;

pub(crate) enum ProgramChange {
    Prepared(String),
    Deallocated(String, NamedStatement),
    Declared(String),
    /// With the place that the cursor had before.
    Moved(String, usize),
    Closed(String, Box<Portal>),
}

impl Context {
    /// The client's own statements make such a change only after their last wait.
    pub(crate) fn note_program_change(&mut self, change: ProgramChange) {
        if self.programs.is_running() {
            self.program_changes.push(change);
        }
    }

    /// Takes back all but the first so many.
    pub(crate) fn undo_program_changes(&mut self, kept: usize) {
        if self.program_changes.len() <= kept {
            return;
        }
        for change in self.program_changes.split_off(kept).into_iter().rev() {
            match change {
                ProgramChange::Prepared(name) => _ = self.statements.close(&name),
                ProgramChange::Deallocated(name, statement) => {
                    self.statements.insert(&name, statement);
                }
                ProgramChange::Declared(name) => _ = self.portals.remove(&name),
                ProgramChange::Moved(name, place) => {
                    let cursor = self.portals.get_mut(&name).and_then(|it| it.cursor.as_mut());
                    cursor.into_iter().for_each(|cursor| cursor.return_to(place));
                }
                ProgramChange::Closed(name, portal) => _ = self.portals.insert(name, portal),
            }
        }
        self.list_portals();
    }
}
