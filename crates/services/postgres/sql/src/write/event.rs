//! Event: a check or trigger that waits for the end of its statement or transaction.

use super::after::TransitionTables;
use super::key_checks::KeyCheck;
use super::triggers::QueuedTrigger;
use super::{DeferredCheck, Queued, foreign_keys};
use crate::catalog::{Deferral, Index};
use crate::context::Context;
use crate::outcome::Result;

#[derive(Clone, Debug)]
pub(super) enum Event {
    Reference(DeferredCheck),
    Key(KeyCheck),
    Trigger(QueuedTrigger),
}

/// The constraint that an event belongs to.
#[derive(Clone, Copy)]
pub(super) struct Subject {
    pub(super) table: u32,
    pub(super) constraint: u32,
    pub(super) deferral: Deferral,
}

impl Event {
    pub(super) fn subject(&self) -> Subject {
        match self {
            Self::Reference(check) => check.subject(),
            Self::Key(KeyCheck { key, .. }) => {
                let Index { oid, deferrable, deferred, .. } = key.writer.index;
                Subject {
                    table: key.table,
                    constraint: oid,
                    deferral: Deferral { deferrable, deferred },
                }
            }
            Self::Trigger(trigger) => trigger.subject(),
        }
    }

    pub(super) fn run(self, tables: &TransitionTables, context: &mut Context) -> Result<()> {
        match self {
            Self::Reference(check) => context.run_checks(|it| foreign_keys::run(&check, it)),
            Self::Key(check) => context.run_checks(|it| check.enforce(it)),
            Self::Trigger(trigger) => trigger.fire(tables, context),
        }
    }
}

impl Queued for Event {
    fn bytes(&self) -> usize {
        match self {
            Self::Reference(own) => own.bytes(),
            Self::Key(own) => own.bytes(),
            Self::Trigger(own) => own.bytes(),
        }
    }

    fn is_like(&self, other: &Self) -> bool {
        match self {
            Self::Reference(own) => matches!(other, Self::Reference(other) if own.is_like(other)),
            Self::Key(own) => matches!(other, Self::Key(other) if own.is_like(other)),
            Self::Trigger(own) => matches!(other, Self::Trigger(other) if own.is_like(other)),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Reference(own) => own.encode(out),
            Self::Key(own) => own.encode(out),
            Self::Trigger(own) => own.encode(out),
        }
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        match self {
            Self::Reference(own) => own.decode(bytes).map(Self::Reference),
            Self::Key(own) => own.decode(bytes).map(Self::Key),
            Self::Trigger(own) => own.decode(bytes).map(Self::Trigger),
        }
    }
}
