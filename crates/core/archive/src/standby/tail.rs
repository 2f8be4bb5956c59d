//! Tail: finds the newest manifest by asking for the next number, which is cheaper than a listing.

use crate::downloads::Fetched;
use crate::layout::MANIFESTS;
use crate::{Archive, Error, Manifest};
use std::sync::Arc;

/// A reader that is further behind lists the archive.
const MANIFESTS_IN_TURN: usize = 8;
/// After so many polls it lists the archive anyway, since the store may have lost the end.
const POLLS_PER_LISTING: u32 = 40;

#[derive(Default)]
pub(super) struct Tail {
    head: Option<Arc<Manifest>>,
    polls: u32,
    /// What the last poll has downloaded.
    pub(super) fetched: Fetched,
}

impl Tail {
    /// The newest manifest, or `None` if the caller has to list the archive.
    pub(super) async fn poll(&mut self, archive: &Archive) -> Result<Option<Arc<Manifest>>, Error> {
        self.fetched.clear();
        self.polls += 1;
        let head = self.head.take().filter(|_| self.polls < POLLS_PER_LISTING);
        let Some(mut head) = head else { return Ok(None) };
        while self.fetched.len() < MANIFESTS_IN_TURN {
            let (next, attached): (Manifest, _) = match archive
                .read_value(&MANIFESTS.name(head.number + 1))
                .await
            {
                Err(Error::Missing { .. }) => return Ok(Some(Arc::clone(self.head.insert(head)))),
                read => read?,
            };
            let mut ends = head.streams.iter().map(|(group, it)| (*group, it.end)).collect();
            if !crate::verify::continues(&mut ends, &next) {
                break;
            }
            head = Arc::new(next.clone());
            self.fetched.insert(next.number, (next, attached));
        }
        Ok(None)
    }

    pub(super) fn continue_after(&mut self, head: &Arc<Manifest>) {
        (self.head, self.polls) = (Some(Arc::clone(head)), 0);
    }
}
