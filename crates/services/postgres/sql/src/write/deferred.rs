//! Deferred: the checks and triggers that wait for COMMIT, or for SET CONSTRAINTS IMMEDIATE.
//!
//! Invariant: a rollback to a savepoint opens the checks again that were made since, because it may
//! take back what they have found. A savepoint copies no checks.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_transactions::spill::TempSpace;
use sql_types::error::state;

use super::after::TransitionTables;
use super::event::{Event, Subject};
use super::prefetch::prefetch_spans;
use super::{Queue, Window, end_statement};
use crate::catalog::Relation;
use crate::context::Context;
use crate::lazy::LazyMap;
use crate::limits;
use crate::outcome::{Result, refuse};

/// By table and constraint: the first check that is yet to be made, and its position. So are all
/// later ones of the constraint.
type OpenChecks = BTreeMap<(u32, u32), (usize, Event)>;

#[derive(Default)]
pub(crate) struct Deferred {
    /// Also those that were made.
    checks: Queue<Event>,
    open: Option<Arc<OpenChecks>>,
    /// What SET CONSTRAINTS said, by constraint; 0 stands for all.
    modes: LazyMap<u32, bool>,
}

/// How far the checks of a transaction were.
#[derive(Clone, Default)]
pub(crate) struct DeferredMark {
    checks: usize,
    open: Option<Arc<OpenChecks>>,
    modes: LazyMap<u32, bool>,
}

/// Runs what was left for COMMIT. After an error or a wait, the caller must roll back.
pub(crate) fn check_deferred(context: &mut Context) -> Result<()> {
    run(Deferred::all, context)
}

/// Runs what SET CONSTRAINTS no longer leaves for COMMIT.
pub(crate) fn check_immediate(context: &mut Context) -> Result<()> {
    run(Deferred::immediate, context)
}

/// Triggers may defer further events, which run in the next round.
fn run(due: fn(&Deferred) -> OpenChecks, context: &mut Context) -> Result<()> {
    for _ in 0..limits::CASCADES {
        let open = due(&context.transaction.deferred);
        if open.is_empty() {
            return Ok(());
        }
        context.transaction.deferred.close(&open);
        let mut events = context.transaction.deferred.each(&open);
        let mut window = Window::new(true, context);
        while let Some(event) = window.next(|_| events.next().transpose(), announce, context)? {
            context.charge(1)?;
            event.run(&TransitionTables::new(), context)?;
        }
        end_statement(context)?;
    }
    refuse(state::TOO_COMPLEX, "deferred triggers cascade too far")
}

fn announce(events: &[Event], context: &Context) {
    let mut spans = Vec::new();
    for event in events {
        if let Event::Reference(check) = event {
            check.add_reads(context, &mut spans);
        }
    }
    prefetch_spans(spans, context);
}

fn place(event: &Event) -> (u32, u32) {
    let Subject { table, constraint, .. } = event.subject();
    (table, constraint)
}

impl Deferred {
    /// Whether the transaction has deferred anything, open or not.
    pub(super) fn is_used(&self) -> bool {
        !self.checks.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.as_ref().is_none_or(|open| open.is_empty())
    }

    /// A column keeps its type while open checks hold its values, or are compared with them.
    pub(crate) fn refuse_if_pending(&self, table: &Relation, column: usize) -> Result<()> {
        let mut open = self.open.iter().flat_map(|open| open.values());
        if open.any(|(_, one)| matches!(one, Event::Reference(it) if it.concerns(table, column))) {
            let name = &table.name;
            let message =
                format!("cannot ALTER TABLE \"{name}\" because it has pending trigger events");
            return refuse(state::OBJECT_IN_USE, message);
        }
        Ok(())
    }

    pub(super) fn push(&mut self, check: Event) {
        let open = self.open.get_or_insert_default();
        if !open.contains_key(&place(&check)) {
            Arc::make_mut(open).insert(place(&check), (self.checks.len(), check.clone()));
        }
        self.checks.push(check);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.checks.is_full()
    }

    pub(crate) fn spill_if_full(&mut self, space: &TempSpace) -> Result<()> {
        self.checks.spill_if_full(space)
    }

    fn all(&self) -> OpenChecks {
        self.open.as_deref().cloned().unwrap_or_default()
    }

    /// Checks of constraints that SET CONSTRAINTS has made immediate.
    fn immediate(&self) -> OpenChecks {
        let mut checks = self.all();
        checks.retain(|_, (_, check)| !self.has(check.subject()));
        checks
    }

    /// In the order in which they were queued.
    fn each<'a>(&self, open: &'a OpenChecks) -> impl Iterator<Item = Result<Event>> + use<'a> {
        let first = open.values().map(|(first, _)| *first).min().unwrap_or(self.checks.len());
        let is_open = |check: &Event, position: usize| {
            open.get(&place(check)).is_some_and(|(first, _)| *first <= position)
        };
        self.checks.copies(first).zip(first..).filter_map(move |(check, position)| {
            check.map(|check| is_open(&check, position).then_some(check)).transpose()
        })
    }

    fn close(&mut self, made: &OpenChecks) {
        if let Some(open) = &mut self.open {
            Arc::make_mut(open).retain(|subject, _| !made.contains_key(subject));
        }
    }

    /// Whether a constraint waits until COMMIT.
    pub(super) fn has(&self, Subject { constraint, deferral, .. }: Subject) -> bool {
        let said = self.modes.get(&constraint).or(self.modes.get(&0));
        deferral.deferrable && said.copied().unwrap_or(deferral.deferred)
    }

    pub(crate) fn set_all(&mut self, deferred: bool) {
        self.modes.clear();
        self.modes.insert(0, deferred);
    }

    pub(crate) fn set(&mut self, constraint: u32, deferred: bool) {
        self.modes.insert(constraint, deferred);
    }

    pub(crate) fn mark(&self) -> DeferredMark {
        DeferredMark {
            checks: self.checks.len(),
            open: self.open.clone(),
            modes: self.modes.clone(),
        }
    }

    pub(crate) fn go_back_to(&mut self, mark: &DeferredMark) {
        self.checks.truncate(mark.checks);
        (self.open, self.modes) = (mark.open.clone(), mark.modes.clone());
    }
}
