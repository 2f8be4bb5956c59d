//! Promotion: a standby takes the place of the cluster that writes the archive.
//!
//! ```text
//! after a disaster:  ───────────────────────────────────────────▶ Sealed
//! planned:           ─▶ Requested ─ writes stop, a last cut ─▶ HandedOver
//!                           └─────▶ Canceled
//! ```
//! Each stage is a manifest, which competes with those of the coordinator and of other promotions
//! for the next number. So the store orders them, and only its writers can promote.
//!
//! Invariant: no manifest follows a *seal*, which is one of the two final stages. Not here: the old
//! cluster's part (`coordinator::handover`), and the standby's (`standby`).

use crate::layout::MANIFESTS;
use crate::manifest::encode;
use crate::{Archive, Error, Manifest};
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};

/// Numbers that one call tries while other writers are faster.
const ATTEMPTS: u128 = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// See [`crate::Standby::id`].
    pub standby: u64,
    /// The manifest that began it.
    pub since: u64,
    pub stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Requested,
    /// With the reason. The cluster accepts writes again.
    Canceled(String),
    /// The last cut has all that the cluster has acknowledged.
    HandedOver,
    /// Writes after the last cut are lost.
    Sealed,
}

impl Manifest {
    /// The promotion with which the archive has ended.
    #[must_use]
    pub fn seal(&self) -> Option<&Promotion> {
        self.promotion.as_ref().filter(|it| matches!(it.stage, Stage::HandedOver | Stage::Sealed))
    }

    /// The planned promotion that is under way.
    #[must_use]
    pub fn request(&self) -> Option<&Promotion> {
        self.promotion.as_ref().filter(|it| it.stage == Stage::Requested)
    }
}

/// These calls return the newest manifest, and can be repeated. `salt` must be random.
impl Archive {
    /// Seals the archive, also during a planned promotion. Fails if another standby was faster.
    pub async fn promote(&self, standby: u64, salt: u128) -> Result<Manifest, Error> {
        let seal = |head: &Manifest| {
            Some(Promotion { standby, since: head.number + 1, stage: Stage::Sealed })
        };
        won_by(standby, self.append(salt, &seal).await?)
    }

    /// Asks the cluster to stop its writes and to seal the archive. Fails if another standby was
    /// faster.
    pub async fn request_handover(&self, standby: u64, salt: u128) -> Result<Manifest, Error> {
        let request = |head: &Manifest| {
            let new = Promotion { standby, since: head.number + 1, stage: Stage::Requested };
            head.request().is_none().then_some(new)
        };
        won_by(standby, self.append(salt, &request).await?)
    }

    /// Moves a planned promotion to its next stage, unless it has ended.
    pub async fn end_handover(
        &self,
        request: &Promotion,
        stage: Stage,
        salt: u128,
    ) -> Result<Manifest, Error> {
        let ended = Promotion { stage, ..*request };
        self.append(salt, &|head| (head.request() == Some(request)).then(|| ended.clone())).await
    }

    async fn append(
        &self,
        salt: u128,
        next: &(dyn Fn(&Manifest) -> Option<Promotion> + Sync),
    ) -> Result<Manifest, Error> {
        let mut head = self.head().await?;
        if head.last_cut.is_none() {
            return Err(Error::NoSuchPoint("the archive has no restorable cut yet".to_owned()));
        }
        // The cluster and its standbys may lack the first key of the caller's file.
        let header = self.header(&MANIFESTS.name(head.number)).await?;
        let writer = self.writing_like(&header.unwrap_or_default());
        for attempt in 0..ATTEMPTS {
            let promotion @ Some(_) = next(&head).filter(|_| head.seal().is_none()) else {
                return Ok(head);
            };
            let (number, spans, cuts) = (head.number + 1, Vec::new(), Vec::new());
            let (own, name) =
                (Manifest { number, spans, cuts, promotion, ..head }, MANIFESTS.name(number));
            if planted(Bug::SealOmitted) && own.seal().is_some() {
                return Ok(own);
            }
            let content = writer.seal(&name, salt.wrapping_add(attempt), &encode(&own, &[]));
            match self.create_or_read(&name, content).await? {
                Some(faster) => head = faster,
                None => return Ok(own),
            }
        }
        Err(Error::Unavailable(
            "the cluster writes its archive faster than it can be sealed".into(),
        ))
    }
}

fn won_by(standby: u64, head: Manifest) -> Result<Manifest, Error> {
    let other = head.promotion.as_ref().filter(|it| it.standby != standby);
    let Some(other) = other else { return Ok(head) };
    let verb = if head.seal().is_some() { "was" } else { "is being" };
    Err(Error::Failed(format!("another standby, {:016x}, {verb} promoted", other.standby)))
}
