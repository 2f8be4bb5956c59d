//! INFO within a script. The script may run at any member, so it gets what holds for all of them.

use crate::REDIS_VERSION;
use crate::answer::Answer;
use crate::arguments::is_word;
use crate::budgets::usage::memory_section;
use crate::failure::Result;
use crate::limits::DATABASES;
use crate::state::State;
use crate::value::DatabaseRecord;
use bytes::Bytes;

pub(super) fn report(state: &State<'_>, asked: &[Bytes]) -> Result<Answer> {
    let version = env!("CARGO_PKG_VERSION");
    let server = format!(
        "redis_version:{REDIS_VERSION}\r\nquorate_version:{version}\r\nredis_mode:standalone\r\n"
    );
    let (keyspace, memory) = (keyspace(state)?, memory_section(state)?);
    let sections = [
        ("Server", &*server),
        ("Memory", &*memory),
        ("Persistence", "loading:0\r\naof_enabled:1\r\n"),
        ("Replication", "role:master\r\nconnected_slaves:0\r\n"),
        ("Cluster", "cluster_enabled:0\r\n"),
        ("Keyspace", &*keyspace),
    ];
    let is_asked = |title: &str| {
        let asks = |word: &Bytes| {
            [title, "all", "everything", "default"].iter().any(|one| is_word(word, one))
        };
        asked.is_empty() || asked.iter().any(asks)
    };
    let shown = sections.into_iter().filter(|(title, _)| is_asked(title));
    let shown: Vec<String> = shown.map(|(title, lines)| format!("# {title}\r\n{lines}")).collect();
    Ok(Answer::Text(shown.join("\r\n").into()))
}

fn keyspace(state: &State<'_>) -> Result<String> {
    let mut lines = String::new();
    let sees_all = !state.is_confined && state.scope.is_none();
    for index in (0..DATABASES).filter(|index| sees_all || *index == state.index) {
        let DatabaseRecord { keys, expiring, .. } = state.database_at(index)?;
        if keys > 0 {
            lines += &format!("db{index}:keys={keys},expires={expiring},avg_ttl=0\r\n");
        }
    }
    Ok(lines)
}
