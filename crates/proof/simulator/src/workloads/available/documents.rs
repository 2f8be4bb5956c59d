//! Shared documents: editors with `yrs` speak Hocuspocus' protocol to the shipped rooms.
//!
//! Editors go offline, change their members and send updates late. After some seconds each closes
//! its document for good and begins the next one, so that no copy makes up for what a member loses.
//! Each insertion is a word that occurs once (`word_judge`).
//!
//! Not here: tickets, sockets and child processes. Tests with real processes have them.

mod editor;
mod room_host;
mod word_judge;

use super::judge::{Checked, require};
use crate::cluster::world::World;
use clocks::NodeId;
use crdt_documents::limits::Sizes;
use determinism::Seed;
use editor::Editor;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Engine;
use word_judge::{Updates, WordJudge};

const EDITORS: u64 = 5;

#[derive(Default)]
struct Editors {
    /// An editor is taken out during its step.
    all: Vec<Option<Editor>>,
    sizes: Sizes,
    judge: WordJudge,
}

fn editors(world: &mut World) -> &mut Editors {
    world.workloads.of()
}

pub(super) fn begin(world: &mut World, seed: Seed) {
    let rng = &mut seed.stream("documents", 0);
    let (field_bytes, compacted_after) = (rng.pick(&[100, 1 << 20]), rng.pick(&[2, 5, 12]));
    editors(world).sizes = Sizes { field_bytes, compacted_after, ..Sizes::default() };
    for number in 0..EDITORS {
        let index = editors(world).all.len();
        editors(world).all.push(Some(Editor::new(index, seed.stream("editor", number))));
        editor::plan_step(world, index, 0);
    }
}

/// The members of a restored cluster answer for all that was saved.
pub(super) fn on_restored(world: &mut World, members: &[NodeId]) {
    editors(world).judge.pass_to(members);
}

/// All editors have saved their edits, and show what the members have of the last document.
pub(super) fn check_settled(world: &mut World) -> Checked {
    let copies = super::member::copies(world);
    if !can_be_judged(world, &copies) {
        return Ok(());
    }
    for editor in editors(world).all.iter_mut().flatten() {
        for (member, engine) in &copies {
            let (mut stored, is_saved) =
                (Updates::stored(engine, &editor.document), editor.is_saved());
            let is_equal = is_saved && stored.ids() == editor.known.ids();
            require(is_equal, "all copies of a document become equal", || {
                let (shown, stored) = (editor.known.text(), stored.text());
                format!("{shown:?} (saved: {is_saved}), and {stored:?} at member {member}")
            })?;
        }
    }
    Ok(())
}

pub(super) fn check_final(
    world: &mut World,
    copies: &BTreeMap<NodeId, Arc<dyn Engine>>,
) -> Checked {
    if can_be_judged(world, copies) { editors(world).judge.check(copies) } else { Ok(()) }
}

/// A comparison with a member that is gone may have brought only a part of a compaction.
fn can_be_judged(world: &mut World, copies: &BTreeMap<NodeId, Arc<dyn Engine>>) -> bool {
    let is_whole = |engine: &Arc<dyn Engine>| {
        crdt_merging::inspection::is_whole(&*engine.snapshot()).expect("memory does not fail")
    };
    !super::judge(world).has_lost_changes && copies.values().all(is_whole)
}
