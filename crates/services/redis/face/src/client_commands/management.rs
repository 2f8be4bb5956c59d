//! CLIENT LIST, KILL and UNBLOCK, which reach the clients of all nodes.
//!
//! The node that is asked checks the rights. Each node reads the options, and acts on its clients.

use crate::clients::Client;
use crate::connection::Connection;
use crate::front_end::Shared;
use crate::own_commands::{error, text};
use crate::peer_calls::{Question, ask_all};
use bytes::Bytes;
use redis_commands::Answer;

impl Connection {
    /// Other clients' names and addresses are for those who may use everything.
    pub(crate) fn may_manage(&self) -> Result<(), String> {
        self.session.login.check(&self.node, None, (true, true))
    }

    /// The items of the lists with which all nodes answer.
    async fn manage(&self, question: Question, words: &[Bytes]) -> Result<Vec<Answer>, String> {
        self.may_manage()?;
        let answers = ask_all(&self.node, &self.shared, question, words).await?;
        let items = answers.into_iter().flat_map(|(_, answer)| match answer {
            Answer::List(items) => items,
            _ => Vec::new(),
        });
        Ok(items.collect())
    }

    pub(super) async fn list_clients(&self, options: &[Bytes]) -> Result<Answer, String> {
        self.show("client|list");
        let listed = self.manage(Question::ListClients, options).await?;
        let lines = listed.as_chunks::<2>().0.iter().filter_map(|pair| match pair {
            [Answer::Integer(id), Answer::Text(line)] => Some((*id, &line[..])),
            _ => None,
        });
        let mut lines: Vec<(i64, &[u8])> = lines.collect();
        lines.sort_unstable();
        Ok(text(lines.into_iter().map(|(_, line)| line).collect::<Vec<_>>().concat()))
    }

    pub(super) async fn kill_clients(&mut self, options: &[Bytes]) -> Result<Answer, String> {
        let mut words = vec![Bytes::from(self.session.id.to_string())];
        match options {
            [address] => {
                words.extend(["addr".into(), address.clone(), "skipme".into(), "no".into()])
            }
            options => words.extend_from_slice(options),
        }
        let killed = self.manage(Question::KillClients, &words).await?;
        for id in &killed {
            let Answer::Integer(id) = id else { continue };
            self.audit_change(&format!("CLIENT KILL id={id}"), &Answer::OK);
            // This client still gets its answer.
            self.session.is_leaving |= id.cast_unsigned() == self.session.id;
        }
        Ok(match (options, killed.len()) {
            ([_], 0) => error("ERR No such client"),
            ([_], _) => Answer::OK,
            (_, count) => Answer::count(count),
        })
    }

    pub(super) async fn unblock(&self, arguments: &[Bytes]) -> Result<Answer, String> {
        Ok(Answer::count(self.manage(Question::Unblock, arguments).await?.len()))
    }
}

/// Answers [`Question::ListClients`] with the id and the line of each client.
pub(crate) fn list_here(shared: &Shared, options: &[Bytes]) -> Answer {
    let chosen = match options {
        [] => Filter::default(),
        [option, kind] if option.eq_ignore_ascii_case(b"type") => match Kind::parse(kind) {
            Some(kind) => Filter { kind: Some(kind), ..Filter::default() },
            None => {
                let kind = String::from_utf8_lossy(kind);
                return error(format!("ERR Unknown client type '{kind}'"));
            }
        },
        [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
            match ids.iter().map(number).collect::<Option<Vec<_>>>() {
                Some(ids) => Filter { ids, ..Filter::default() },
                None => return error("ERR Invalid client ID"),
            }
        }
        _ => return error("ERR syntax error"),
    };
    let found = shared.clients.list().into_iter().filter(|client| chosen.fits(client));
    Answer::List(
        found.flat_map(|client| [id_of(&client), text(client.describe() + "\n")]).collect(),
    )
}

/// Answers [`Question::KillClients`] with the ids of the clients that end.
pub(crate) fn kill_here(shared: &Shared, words: &[Bytes]) -> Option<Answer> {
    let (asker, options) = words.split_first()?;
    let (asker, mut killed) = (number(asker)?, Vec::new());
    let filter = match Filter::parse(options) {
        Ok(filter) => filter,
        Err(why) => return Some(error(why)),
    };
    for client in shared.clients.list().iter().filter(|client| filter.fits(client)) {
        if client.id != asker {
            client.killed.notify_one();
        } else if filter.skips_own {
            continue;
        }
        killed.push(id_of(client));
    }
    Some(Answer::List(killed))
}

/// Answers [`Question::Unblock`] with the id of the client, if it was waiting here.
pub(crate) fn unblock_here(shared: &Shared, arguments: &[Bytes]) -> Answer {
    let ends_with_error = match arguments.get(1).map(|how| how.to_ascii_lowercase()).as_deref() {
        None | Some(b"timeout") => false,
        Some(b"error") => true,
        _ => return error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
    };
    let Some(id) = arguments.first().filter(|id| number(id).is_some()) else {
        return error("ERR value is not an integer or out of range");
    };
    let Some(client) = shared.clients.named(id) else { return Answer::List(Vec::new()) };
    let mut shown = client.shown();
    if !std::mem::take(&mut shown.is_waiting) {
        return Answer::List(Vec::new());
    }
    shown.unblocked_with_error = Some(ends_with_error);
    client.unblocked.notify_one();
    Answer::List(vec![id_of(&client)])
}

fn id_of(client: &Client) -> Answer {
    Answer::Integer(client.id.cast_signed())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Normal,
    Subscriber,
    /// Of replication, which has no clients here.
    Member,
}

impl Kind {
    fn parse(text: &[u8]) -> Option<Kind> {
        match &*text.to_ascii_lowercase() {
            b"normal" => Some(Kind::Normal),
            b"pubsub" => Some(Kind::Subscriber),
            b"master" | b"replica" | b"slave" => Some(Kind::Member),
            _ => None,
        }
    }
}

/// Which clients are meant: those that fit all of these.
#[derive(Default)]
struct Filter {
    ids: Vec<u64>,
    peer: Option<Bytes>,
    local: Option<Bytes>,
    kind: Option<Kind>,
    user: Option<Bytes>,
    least_age: Option<u64>,
    skips_own: bool,
}

impl Filter {
    fn parse(options: &[Bytes]) -> Result<Filter, String> {
        let mut filter = Filter { skips_own: true, ..Filter::default() };
        if !options.len().is_multiple_of(2) {
            return Err("ERR syntax error".to_owned());
        }
        for pair in options.as_chunks::<2>().0 {
            let value = &pair[1];
            match &*pair[0].to_ascii_lowercase() {
                b"id" => match number(value).filter(|id| *id > 0) {
                    Some(id) => filter.ids = vec![id],
                    None => return Err("ERR client-id should be greater than 0".to_owned()),
                },
                b"addr" => filter.peer = Some(value.clone()),
                b"laddr" => filter.local = Some(value.clone()),
                b"user" => filter.user = Some(value.clone()),
                b"maxage" => match number(value) {
                    Some(age) => filter.least_age = Some(age),
                    None => return Err("ERR syntax error".to_owned()),
                },
                b"type" => match Kind::parse(value) {
                    Some(kind) => filter.kind = Some(kind),
                    None => {
                        let kind = String::from_utf8_lossy(value);
                        return Err(format!("ERR Unknown client type '{kind}'"));
                    }
                },
                b"skipme" => match &*value.to_ascii_lowercase() {
                    b"yes" => filter.skips_own = true,
                    b"no" => filter.skips_own = false,
                    _ => return Err("ERR syntax error".to_owned()),
                },
                _ => return Err("ERR syntax error".to_owned()),
            }
        }
        Ok(filter)
    }

    fn fits(&self, client: &Client) -> bool {
        let shown = client.shown();
        let kind = if shown.is_subscribed() { Kind::Subscriber } else { Kind::Normal };
        let is = |wanted: &Option<Bytes>, address| {
            wanted.as_ref().is_none_or(|wanted| is_address(address, wanted))
        };
        (self.ids.is_empty() || self.ids.contains(&client.id))
            && is(&self.peer, client.peer)
            && is(&self.local, client.local)
            && self.kind.is_none_or(|wanted| wanted == kind)
            && self.user.as_ref().is_none_or(|user| **user == *shown.user.as_bytes())
            && self.least_age.is_none_or(|least| client.since.elapsed().as_secs() >= least)
    }
}

fn is_address(address: Option<std::net::SocketAddr>, wanted: &[u8]) -> bool {
    address.is_some_and(|address| address.to_string().as_bytes() == wanted)
}

fn number(text: &Bytes) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}
