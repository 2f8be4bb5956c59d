//! Inspection: looks for damage in the archive, and for records of it that others have written.
//!
//! Not here: the new bases that repair it (`bases`).

use super::{Coordinator, State};
use crate::layout::DAMAGE;
use crate::limits::INSPECTIONS_PER_SEARCH;
use crate::{Damage, Error, Manifest};

impl Coordinator<'_> {
    /// Never ends.
    pub(super) async fn inspect(&self) {
        let Some(interval) = self.limits.inspection_interval else {
            return std::future::pending().await;
        };
        let (mut next, mut next_search, mut wanted) = (self.host.now(), self.host.now(), None);
        loop {
            self.host.pause(self.limits.cut_interval / 4).await;
            let (Some(head), now) = (self.head(), self.host.now()) else { continue };
            // A member that has recorded damage asks for a cut.
            let before = std::mem::replace(&mut wanted, self.archiver.state().cut_wanted);
            if now < next && before == wanted {
                continue;
            }
            next = now.after(interval);
            // The next manifest reports that the store is away.
            if self.read_records(&head.manifest).await.is_ok()
                && now >= next_search
                && self.search_for_loss(&head.manifest).await.is_ok()
            {
                next_search = now.after(interval * INSPECTIONS_PER_SEARCH);
            }
        }
    }

    async fn read_records(&self, head: &Manifest) -> Result<(), Error> {
        let archive = self.archiver.archive();
        let records = archive.list(DAMAGE).await?;
        let newest = self.head().map_or(head.number, |newest| newest.manifest.number);
        self.learn(archive.newest_record(records, newest).await?);
        Ok(())
    }

    async fn search_for_loss(&self, head: &Manifest) -> Result<(), Error> {
        let archive = self.archiver.archive();
        if self.state().unrepaired().is_none()
            && let Some(loss) = archive.find_loss(head).await?
        {
            self.learn(Some(loss.clone()));
            archive.record_damage(&loss.reason, self.host.random()).await?;
        }
        Ok(())
    }

    fn learn(&self, damage: Option<Damage>) {
        let mut state = self.state();
        let through = |damage: &Option<Damage>| damage.as_ref().map(|it| it.through);
        let last = state.head.as_ref().map(|head| head.manifest.number);
        if through(&damage) > through(&state.damage) || through(&state.damage) > last {
            state.damage = damage;
            if let Some(damage) = state.unrepaired() {
                tracing::warn!("archive: {}, so the groups get new bases", damage.reason);
                drop(state);
                // Groups without a log need no base, but a cut has to follow the damage.
                self.want_cut();
            }
        }
    }
}

impl State {
    /// The damage that the newest cut depends on.
    pub(super) fn unrepaired(&self) -> Option<&Damage> {
        let head = &self.head.as_ref()?.manifest;
        // The archive may have been replaced by a shorter one.
        let damage = self.damage.as_ref().filter(|damage| damage.through <= head.number)?;
        let has_no_cut = head.is_in_gap && head.last_cut?.manifest <= damage.through;
        (head.builds_on(damage.through) || has_no_cut).then_some(damage)
    }
}
