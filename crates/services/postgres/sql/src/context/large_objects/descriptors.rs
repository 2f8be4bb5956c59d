//! Descriptors: the large objects that a transaction has opened, each with its position.

use std::sync::Arc;

use sql_types::error::{Error, state};

use crate::limits::OPEN_LARGE_OBJECTS;
use crate::outcome::{Result, refuse};

#[derive(Clone, Copy)]
pub(crate) struct Descriptor {
    pub(crate) object: u32,
    pub(crate) position: u64,
    pub(crate) is_writable: bool,
    /// The version of the object that it must read. `None` if it follows all changes.
    pub(crate) version: Option<i64>,
}

/// By their numbers. Each run of a statement keeps a copy, to which a restart goes back.
#[derive(Clone, Default)]
pub(crate) struct Descriptors(Option<Arc<Vec<Option<Descriptor>>>>);

impl Descriptors {
    /// Whether the transaction has never opened one.
    pub(crate) fn is_unused(&self) -> bool {
        self.0.is_none()
    }

    fn all_mut(&mut self) -> &mut Vec<Option<Descriptor>> {
        Arc::make_mut(self.0.get_or_insert_default())
    }

    /// Returns the lowest free number.
    pub(crate) fn open(&mut self, descriptor: Descriptor) -> Result<usize> {
        let all = self.all_mut();
        let free = all.iter().position(Option::is_none).unwrap_or(all.len());
        if free == OPEN_LARGE_OBJECTS {
            return refuse(state::PROGRAM_LIMIT, "the transaction has too many open large objects");
        }
        all.resize(all.len().max(free + 1), None);
        all[free] = Some(descriptor);
        Ok(free)
    }

    pub(crate) fn get_mut(&mut self, number: i64) -> Result<&mut Descriptor> {
        let found = usize::try_from(number).ok().and_then(|at| self.all_mut().get_mut(at));
        found.and_then(Option::as_mut).ok_or_else(|| {
            let message = format!("invalid large-object descriptor: {number}");
            Error::new(state::UNDEFINED_OBJECT, message).into()
        })
    }

    pub(crate) fn close(&mut self, number: i64) -> Result<()> {
        self.get_mut(number)?;
        self.all_mut()[number as usize] = None;
        Ok(())
    }

    /// The transaction itself is about to change the object.
    pub(crate) fn forget_versions_of(&mut self, object: u32) {
        if !self.is_unused() {
            let own = self.all_mut().iter_mut().flatten().filter(|it| it.object == object);
            own.for_each(|descriptor| descriptor.version = None);
        }
    }

    pub(crate) fn close_all_of(&mut self, object: u32) {
        if !self.is_unused() {
            self.all_mut().iter_mut().for_each(|one| _ = one.take_if(|it| it.object == object));
        }
    }
}
