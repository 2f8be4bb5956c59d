//! The judge of documents: all members show the same text. It has each saved word once, unless an
//! editor has deleted it, and no word whose deletion was saved.
//!
//! What a member has saved counts only if it is still one at the end: with `w=1`, it may take edits
//! along when it is replaced.

use super::super::judge::{Checked, require};
use super::room_host;
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use crdt_documents::DocumentId;
use crdt_documents::fields::Contents;
use crdt_documents::wire::EMPTY_UPDATE;
use redis_commands::{Answer, Call};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::Engine;
use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, IdSet, Transact, Update};

pub(super) const STAYS: &str = "a saved edit stays";

#[derive(Default)]
pub(super) struct WordJudge(BTreeMap<DocumentId, Words>);

#[derive(Default)]
pub(super) struct Words {
    pub(super) inserted: BTreeSet<String>,
    /// Whether that was saved or not.
    pub(super) deleted: BTreeSet<String>,
    saved: BTreeMap<NodeId, Edits>,
}

/// Words, without the blanks behind them.
#[derive(Clone, Default)]
pub(super) struct Edits {
    pub(super) insertions: Vec<String>,
    pub(super) deletions: Vec<String>,
}

impl WordJudge {
    pub(super) fn of(&mut self, document: &DocumentId) -> &mut Words {
        self.0.entry(document.clone()).or_default()
    }

    pub(super) fn pass_to(&mut self, members: &[NodeId]) {
        for words in self.0.values_mut() {
            for edits in std::mem::take(&mut words.saved).into_values() {
                members.iter().for_each(|member| words.on_saved(*member, edits.clone()));
            }
        }
    }

    pub(super) fn check(&self, copies: &BTreeMap<NodeId, Arc<dyn Engine>>) -> Checked {
        self.0.iter().try_for_each(|(document, words)| {
            let mut texts = copies.values().map(|engine| Updates::stored(engine, document).text());
            let Some(text) = texts.next() else { return Ok(()) };
            let other = texts.find(|other| *other != text);
            require(other.is_none(), "all copies of a document become equal", || {
                format!("{document:?} is {text:?} and {other:?}")
            })?;
            let engine = copies.values().next().expect("it has a text");
            let stored = Updates::stored(engine, document).merged();
            words.check(&text, &String::from_utf8_lossy(&stored), |member| {
                copies.contains_key(&member)
            })
        })
    }
}

impl Words {
    pub(super) fn on_saved(&mut self, member: NodeId, mut edits: Edits) {
        let saved = self.saved.entry(member).or_default();
        saved.insertions.append(&mut edits.insertions);
        saved.deletions.append(&mut edits.deletions);
    }

    /// `stored` also has the words that wait for an update which its editor has never sent. `yrs`
    /// may show such a word to an editor, which then writes beside it.
    fn check(&self, text: &str, stored: &str, is_member: impl Fn(NodeId) -> bool) -> Checked {
        let mut shown = BTreeSet::new();
        for word in text.split_whitespace() {
            let is_sound = self.inserted.contains(word) && shown.insert(word);
            require(is_sound, "a document has each word once", || format!("{word:?} in {text:?}"))?;
        }
        for (member, saved) in self.saved.iter().filter(|(member, _)| is_member(**member)) {
            let is_lost = |word: &&String| {
                !stored.contains(&format!("{word} ")) && !self.deleted.contains(*word)
            };
            let lost = saved.insertions.iter().find(is_lost);
            require(lost.is_none(), STAYS, || {
                format!("member {member} has saved {lost:?}, which {text:?} lacks")
            })?;
            let back = saved.deletions.iter().find(|word| shown.contains(&***word));
            require(back.is_none(), STAYS, || {
                format!("member {member} has saved the deletion of {back:?}, which {text:?} has")
            })?;
        }
        Ok(())
    }
}

/// Updates in any order. What they add up to is found without the jobs of rooms.
#[derive(Default)]
pub(super) struct Updates(pub(super) Vec<Bytes>);

impl Updates {
    /// Those of a document at a member.
    pub(super) fn stored(engine: &Arc<dyn Engine>, document: &DocumentId) -> Updates {
        let arguments = vec!["hgetall".into(), document.key()];
        let call = Call { database: document.database, arguments };
        let Ok(Answer::Map(answers)) = room_host::read(engine, Monotonic::default(), call) else {
            return Updates::default();
        };
        let field = |pair: &[Answer]| match pair {
            [Answer::Text(name), Answer::Text(value)] => (name.clone(), value.clone()),
            other => unreachable!("a field is {other:?}"),
        };
        let stored = Contents::of(answers.chunks(2).map(field)).updates;
        Updates(stored.into_iter().map(|one| one.update).collect())
    }

    /// Replaces them by one, and returns it.
    pub(super) fn merged(&mut self) -> Bytes {
        while self.0.len() > 1 {
            let merge =
                |some: &[Bytes]| yrs::merge_updates_v1(some).expect("they are sound").into();
            self.0 = self.0.chunks(8).map(merge).collect();
        }
        self.0.first().cloned().unwrap_or(EMPTY_UPDATE)
    }

    pub(super) fn text(&mut self) -> String {
        let copy = Doc::with_client_id(0);
        apply(&copy, &self.merged());
        text_of(&copy)
    }

    /// The characters that they insert, and those that they delete.
    pub(super) fn ids(&mut self) -> [IdSet; 2] {
        let merged = Update::decode_v1(&self.merged()).expect("they are sound");
        [merged.insertions(true), merged.delete_set().clone()]
    }
}

pub(super) fn apply(copy: &Doc, update: &[u8]) {
    let update = Update::decode_v1(update).expect("editors make sound updates");
    copy.transact_mut().apply_update(update).expect("editors make sound updates");
}

pub(super) fn text_of(copy: &Doc) -> String {
    copy.get_or_insert_text("text").get_string(&copy.transact())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_foreign_and_returned_words_are_found() {
        let all = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let (inserted, deleted) = (all("a b c d").into_iter().collect(), ["b".into()].into());
        let mut words = Words { inserted, deleted, ..Words::default() };
        words.on_saved(NodeId(1), Edits { insertions: all("a b"), deletions: all("b") });
        words.on_saved(NodeId(2), Edits { insertions: all("d"), deletions: Vec::new() });
        let holds = |text| words.check(text, text, |member| member == NodeId(1)).is_ok();
        assert_eq!(["a ", "c a d "].map(holds), [true; 2]);
        assert_eq!(["c ", "a a ", "a e ", "a b "].map(holds), [false; 4]);
    }
}
