//! Notes: named marks, and destructive events such as `DROP TABLE`. They help to choose a cut.
//!
//! A member writes its own notes. A mark is written after its cut is published. An event is lost if
//! its member dies before the upload; the member's log still has it.

use crate::layout::{EVENTS, MARKS, Series};
use crate::manifest::encode;
use crate::points::Search;
use crate::{Archive, Error};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// Of a mark's cut, or of the beginning of an event.
    pub time_ms: u64,
    /// Empty without authentication.
    pub user: String,
    /// The name of a mark, or what happened.
    pub text: String,
    /// The cut of a mark, or the last one before an event, if it is known.
    pub cut: Option<u64>,
}

impl Archive {
    /// The newest marks, ascending.
    pub async fn marks(&self, limit: usize) -> Result<Vec<Note>, Error> {
        self.notes(MARKS, 0, limit, &|_| true).await
    }

    /// The newest events since a time, ascending.
    pub async fn events(&self, since_ms: u64, limit: usize) -> Result<Vec<Note>, Error> {
        let mut events = self.notes(EVENTS, since_ms, limit, &|_| true).await?;
        let mut search = Search::new(self).await?;
        for event in &mut events {
            event.cut = search.around_time(event.time_ms).await?.before.map(|cut| cut.number);
        }
        Ok(events)
    }

    /// The newest mark of this name.
    pub(crate) async fn mark(&self, name: &str) -> Result<Option<Note>, Error> {
        Ok(self.notes(MARKS, 0, 1, &|mark| mark.text == name).await?.pop())
    }

    /// A retry with the same random `name` writes nothing twice.
    pub(crate) async fn write_notes(
        &self,
        series: Series,
        notes: &[Note],
        name: u128,
        salt: u128,
    ) -> Result<(), Error> {
        let newest = notes.iter().map(|note| note.time_ms).max().unwrap_or(0);
        let name = series.unique_name(newest, name);
        self.create(&name, self.seal(&name, salt, &encode(&notes, &[]))).await.map(drop)
    }

    async fn notes(
        &self,
        series: Series,
        since_ms: u64,
        limit: usize,
        is_wanted: &(dyn Fn(&Note) -> bool + Sync),
    ) -> Result<Vec<Note>, Error> {
        let mut notes = Vec::new();
        'folders: for folder in self.list(series.root).await?.into_iter().rev() {
            for object in self.list(&folder.name).await?.into_iter().rev() {
                if object.number < since_ms || notes.len() >= limit {
                    break 'folders;
                }
                let (mut found, _): (Vec<Note>, _) = self.read_value(&object.name).await?;
                found.retain(|note| note.time_ms >= since_ms && is_wanted(note));
                notes.append(&mut found);
            }
        }
        notes.sort_by_key(|note| note.time_ms);
        Ok(notes.split_off(notes.len().saturating_sub(limit)))
    }
}
