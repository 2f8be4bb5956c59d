//! Takes the snapshots of a backup as a node does, while clients go on, and judges the cluster that
//! a restore would make of them: its files are whole, and its leader allots no chunk that is there.

use super::file_calls::Told;
use super::file_contents::{Stored, WHOLE};
use super::{BUCKET, LIMITS};
use clocks::{GroupId, Monotonic, Term};
use prost::Message;
use s3_file_tasks::backup::{early_groups, is_whole};
use s3_file_tasks::{CHUNK_GROUPS, Error, FileStore};
use s3_files::Reader;
use s3_files::exchange::{Answer, Ask, Call, Open, Path, Purpose};
use std::collections::BTreeMap;
use std::time::Duration;
use store::{Proposable, StateView};
use structures::{Command, Request};
use tasks::{SharedHost, known_groups};

const NEW_IDS: &str = "a restored cluster repeats no id of a chunk";

/// As a clock would tell the members of the restored cluster.
const INHERITED_TERM: Term = Term(1 << 20);

/// So many writes of the restored cluster are tried.
const FIRST_WRITES: usize = 16;

pub(super) async fn back_up(
    store: &FileStore,
    host: &SharedHost,
    stall: Duration,
) -> Result<Told, Error> {
    let Some(names) = store.names_group() else { return Ok(Told::Undone) };
    let chunks = known_groups(&**host, CHUNK_GROUPS)?;
    let all: Vec<GroupId> = chunks.iter().copied().chain([names]).collect();
    let mut views = BTreeMap::new();
    for turn in [early_groups(names, &chunks), all.clone()] {
        for group in &all {
            host.barrier(*group).await?;
        }
        for group in turn {
            views.entry(group).or_insert(StateView::open(&host.engine(), group)?);
        }
        host.pause(stall).await;
    }
    host.barrier(GroupId::CONSISTENT_CORE).await?;
    host.barrier(names).await?;
    let saved = Reader::of(&views[&names])?;
    // A node begins again in these cases.
    if known_groups(&**host, CHUNK_GROUPS)? != chunks
        || !is_whole(&saved, &Reader::open(&host.engine(), names)?)?
    {
        return Ok(Told::Undone);
    }
    let chunks = chunks.into_iter().map(|group| (group, s3_chunks::Reader::of(&views[&group])));
    Ok(judge(&Stored { names: saved, chunks: chunks.collect() }, &views[&names]))
}

fn judge(saved: &Stored, names: &StateView) -> Told {
    if let Some((name, _)) = saved.files().into_iter().find(|(_, file)| saved.bytes(file).is_none())
    {
        return Told::Broken {
            invariant: WHOLE,
            detail: format!("a backup lacks blocks of {name}"),
        };
    }
    let path = Path { bucket: BUCKET.to_owned(), name: "new".to_owned() };
    let purpose = Purpose { path, ..Purpose::default() };
    let open = Open { purpose, bytes: 1, shape: LIMITS.shape, groups: vec![0], lifetime_ms: 1 };
    let body = Ask { date_ms: 0, call: Some(Call::Open(open)) }.encode_to_vec().into();
    let (request, mut decider) =
        (Request { takes_space: true, body }.to_bytes(), s3_files::decider(None));
    decider.begin(INHERITED_TERM);
    let stored = saved.chunk_ids();
    for _ in 0..FIRST_WRITES {
        let logged =
            decider.decide(names, request.clone(), Monotonic(0)).expect("memory does not fail");
        let Ok(Command::Decision(decision)) = Command::decode(logged) else {
            unreachable!("it was decided")
        };
        let content = Answer::decode(decision.answer).expect("it was encoded").content;
        if let Some(content) = content.filter(|content| stored.contains(&content.id.chunk(0))) {
            return Told::Broken {
                invariant: NEW_IDS,
                detail: format!("{} is allotted again", content.id),
            };
        }
    }
    Told::Done
}
