//! Session Calls: what a node asks the others about their sessions. Behind a load balancer, an
//! operator's query or a cancel request reaches any node.
//!
//! Sessions hold many row locks, so these are collected in a second round, and only those that
//! another session waits for. The asking node checks permissions.

use crate::front_end::Shared;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use sql::{Activity, ClusterActivity, Encryption, TlsDetails};
use sql_transactions::{LockName, SessionLock, locks_overlap};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use tasks::Host;
use tasks::join::all;

/// The first byte of these calls. Those about locks have lower ones.
pub(crate) const KIND: u8 = 32;
/// How long a node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How often a node is asked to end its sessions.
const END_ATTEMPTS: usize = 10;
const STATES: [&str; 4] =
    ["idle", "active", "idle in transaction", "idle in transaction (aborted)"];

type Reading<T> = Result<T, DecodeError>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionCall {
    /// All sessions, what they wait for, and their locks of tables and advisory locks.
    Show,
    /// Who holds these locks.
    Holders(BTreeSet<Bytes>),
    /// A client's cancel request.
    Cancel { process_id: i32, secret: Bytes },
    /// `pg_cancel_backend` or `pg_terminate_backend`, for the session with this number.
    Stop { number: u64, ends_session: bool },
    /// Ends all sessions, for a repair of the tables.
    EndAll,
}

/// What the sessions of all nodes do, and who waits for whom.
pub(crate) async fn collect(host: &dyn Host, shared: &Shared) -> ClusterActivity {
    let mut activity = run(shared, &SessionCall::Show);
    let mut heard = Vec::new();
    for ((id, name), answer) in call_each(host, others(host), &SessionCall::Show).await {
        match answer {
            Some(answer) => {
                activity.sessions.extend(answer.sessions);
                activity.locks.extend(answer.locks);
                heard.push((id, name));
            }
            None => activity.silent_nodes.push(name),
        }
    }
    let wanted = activity.locks.iter().filter(|lock| !lock.is_granted && !is_listed(&lock.key));
    let wanted: BTreeSet<Bytes> = wanted.map(|lock| lock.key.clone()).collect();
    if !wanted.is_empty() {
        let call = SessionCall::Holders(wanted);
        let answers =
            call_each(host, heard, &call).await.into_iter().filter_map(|(_, answer)| answer);
        activity.locks.extend(answers.chain([run(shared, &call)]).flat_map(|answer| answer.locks));
    }
    activity.sessions.sort_by_key(|session| session.process_id);
    activity
}

/// Passes a request on, for the node that has its session.
pub(crate) async fn pass_on(host: &dyn Host, call: &SessionCall) {
    call_each(host, others(host), call).await;
}

/// Ends the sessions of all nodes. Fails with the name of a node that does not answer.
pub(crate) async fn end_all(host: &dyn Host, shared: &Shared) -> Result<(), String> {
    run(shared, &SessionCall::EndAll);
    let mut silent = others(host);
    for _ in 0..END_ATTEMPTS {
        let answers = call_each(host, silent, &SessionCall::EndAll).await.into_iter();
        silent = answers.filter(|(_, answer)| answer.is_none()).map(|(node, _)| node).collect();
        if silent.is_empty() {
            break;
        }
        host.pause(TIMEOUT).await;
    }
    silent.pop().map_or(Ok(()), |(_, name)| Err(name))
}

/// Answers a call of another node. `None`: it is not understood.
pub(crate) fn answer(shared: &Shared, content: Bytes) -> Option<Bytes> {
    SessionCall::decode(content).ok().map(|call| encode_answer(&run(shared, &call)))
}

fn run(shared: &Shared, call: &SessionCall) -> ClusterActivity {
    let mut answer = ClusterActivity::default();
    match call {
        SessionCall::Show => {
            answer.sessions = shared.sessions.activity();
            answer.locks = shared.locks.show(&shared.tables, |key| is_listed(key));
        }
        SessionCall::Holders(keys) => {
            let is_meant = |held: &Bytes| keys.iter().any(|key| locks_overlap(key, held));
            let mut holders = BTreeSet::new();
            // A holder is shown under the name that is waited for.
            for lock in shared.locks.show(&shared.tables, is_meant) {
                let wanted = keys
                    .iter()
                    .enumerate()
                    .filter(|(_, key)| lock.is_granted && locks_overlap(key, &lock.key));
                for (place, key) in wanted {
                    if holders.insert((place, lock.session, lock.is_exclusive)) {
                        answer.locks.push(SessionLock { key: key.clone(), ..lock });
                    }
                }
            }
        }
        SessionCall::EndAll => {
            shared.sessions.end_all();
            shared.tables.forget_homes();
        }
        SessionCall::Cancel { process_id, secret } => {
            _ = shared.sessions.cancel(*process_id, secret)
        }
        SessionCall::Stop { number, ends_session } => {
            _ = shared.sessions.stop(*number, *ends_session)
        }
    }
    answer
}

fn is_listed(key: &[u8]) -> bool {
    matches!(
        LockName::of(key),
        LockName::Advisory(_) | LockName::Table(_) | LockName::Writers(_) | LockName::Referrers(_)
    )
}

/// With their names.
fn others(host: &dyn Host) -> Vec<(NodeId, String)> {
    let members = host.cluster().and_then(|core| core.members()).unwrap_or_default();
    let others = members.into_iter().filter(|member| member.id != host.member());
    others.map(|member| (member.id, member.name)).collect()
}

async fn call_each(
    host: &dyn Host,
    members: Vec<(NodeId, String)>,
    call: &SessionCall,
) -> Vec<((NodeId, String), Option<ClusterActivity>)> {
    let content = call.encode();
    let calls = members.into_iter().map(|member| {
        let called = host.within(TIMEOUT, host.call(member.0, content.clone()));
        let read = |answer| decode_answer(answer).ok();
        async move { (member, called.await.flatten().and_then(read)) }
    });
    all(calls.collect::<Vec<_>>()).await
}

fn get_list<T, C: FromIterator<T>>(
    input: &mut Bytes,
    read: fn(&mut Bytes) -> Reading<T>,
) -> Reading<C> {
    (0..get_u32(input)?).map(|_| read(input)).collect()
}

impl SessionCall {
    fn decode(mut bytes: Bytes) -> Reading<SessionCall> {
        let input = &mut bytes;
        match (get_u8(input)?, get_u8(input)?) {
            (KIND, 0) => Ok(SessionCall::Show),
            (KIND, 1) => Ok(SessionCall::Holders(get_list(input, get_bytes)?)),
            (KIND, 2) => {
                let process_id = get_u32(input)?.cast_signed();
                Ok(SessionCall::Cancel { process_id, secret: get_bytes(input)? })
            }
            (KIND, 3) => {
                let number = get_u64(input)?;
                Ok(SessionCall::Stop { number, ends_session: get_flags(input, 1)? == 1 })
            }
            (KIND, 4) => Ok(SessionCall::EndAll),
            _ => Err(DecodeError("the call is unknown")),
        }
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::from(&[KIND][..]);
        match self {
            SessionCall::Show => out.put_u8(0),
            SessionCall::EndAll => out.put_u8(4),
            SessionCall::Holders(keys) => {
                out.put_u8(1);
                put_count(&mut out, keys.len());
                keys.iter().for_each(|key| put_bytes(&mut out, key));
            }
            SessionCall::Cancel { process_id, secret } => {
                out.put_u8(2);
                out.put_i32(*process_id);
                put_bytes(&mut out, secret);
            }
            SessionCall::Stop { number, ends_session } => {
                out.put_u8(3);
                out.put_u64(*number);
                out.put_u8((*ends_session).into());
            }
        }
        out.freeze()
    }
}

pub(crate) fn encode_answer(answer: &ClusterActivity) -> Bytes {
    let mut out = BytesMut::new();
    put_count(&mut out, answer.sessions.len());
    for session in &answer.sessions {
        out.put_i32(session.process_id);
        out.put_u64(session.number);
        let client = session.client.map(|client| client.to_string()).unwrap_or_default();
        for text in [&*session.user, &session.database, &session.application, &client] {
            put_bytes(&mut out, text.as_bytes());
        }
        out.put_i64(session.connected_at);
        out.put_i64(session.transaction_since.unwrap_or(0));
        out.put_i64(session.statement_since.unwrap_or(0));
        out.put_i64(session.changed_at);
        put_bytes(&mut out, session.state.as_bytes());
        out.put_u8(session.waits.into());
        put_bytes(&mut out, session.text.as_bytes());
    }
    put_count(&mut out, answer.locks.len());
    for lock in &answer.locks {
        out.put_u64(lock.session);
        put_bytes(&mut out, &lock.key);
        out.put_u8(lock.is_exclusive.into());
        out.put_u8(lock.is_granted.into());
    }
    // Older versions neither send nor read this part.
    answer.sessions.iter().for_each(|session| put_encryption(&mut out, &session.encryption));
    out.freeze()
}

fn put_encryption(out: &mut BytesMut, encryption: &Encryption) {
    match encryption {
        Encryption::Unknown => out.put_u8(0),
        Encryption::Plain => out.put_u8(1),
        Encryption::Tls(tls) => {
            out.put_u8(2);
            out.put_u32(tls.bits);
            let TlsDetails { version, cipher, client_dn, client_serial, issuer_dn, .. } = &**tls;
            for text in [version, cipher, client_dn, client_serial, issuer_dn] {
                put_bytes(out, text.as_bytes());
            }
        }
    }
}

fn get_encryption(input: &mut Bytes) -> Reading<Encryption> {
    Ok(match get_u8(input)? {
        0 => Encryption::Unknown,
        1 => Encryption::Plain,
        2 => Encryption::Tls(Arc::new(TlsDetails {
            bits: get_u32(input)?,
            version: text(input)?,
            cipher: text(input)?,
            client_dn: text(input)?,
            client_serial: text(input)?,
            issuer_dn: text(input)?,
        })),
        _ => return Err(DecodeError("the encryption is unknown")),
    })
}

fn text(input: &mut Bytes) -> Reading<String> {
    Ok(String::from_utf8_lossy(&get_bytes(input)?).into_owned())
}

pub(crate) fn decode_answer(mut bytes: Bytes) -> Reading<ClusterActivity> {
    let mut sessions: Vec<Activity> = get_list(&mut bytes, get_session)?;
    let locks = get_list(&mut bytes, get_lock)?;
    if !bytes.is_empty() {
        for session in &mut sessions {
            session.encryption = get_encryption(&mut bytes)?;
        }
    }
    Ok(ClusterActivity { sessions, locks, silent_nodes: Vec::new() })
}

fn get_session(input: &mut Bytes) -> Reading<Activity> {
    let time = |input: &mut Bytes| get_u64(input).map(u64::cast_signed);
    Ok(Activity {
        process_id: get_u32(input)?.cast_signed(),
        number: get_u64(input)?,
        user: text(input)?,
        database: text(input)?,
        application: text(input)?,
        client: text(input)?.parse().ok(),
        encryption: Encryption::Unknown,
        connected_at: time(input)?,
        transaction_since: Some(time(input)?).filter(|since| *since != 0),
        statement_since: Some(time(input)?).filter(|since| *since != 0),
        changed_at: time(input)?,
        state: text(input)
            .map(|state| STATES.into_iter().find(|known| *known == state))?
            .unwrap_or("active"),
        waits: get_flags(input, 1)? == 1,
        text: text(input)?.into(),
        progress: None,
    })
}

fn get_lock(input: &mut Bytes) -> Reading<SessionLock> {
    Ok(SessionLock {
        session: get_u64(input)?,
        key: get_bytes(input)?,
        is_exclusive: get_flags(input, 1)? == 1,
        is_granted: get_flags(input, 1)? == 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_survive_the_round_trip_and_cut_ones_are_rejected() {
        let key = Bytes::from_static(b"row");
        for call in [
            SessionCall::Show,
            SessionCall::Holders([key.clone()].into()),
            SessionCall::Cancel { process_id: -7, secret: key },
            SessionCall::Stop { number: 8, ends_session: true },
        ] {
            let bytes = call.encode();
            assert!((0..bytes.len()).all(|cut| SessionCall::decode(bytes.slice(..cut)).is_err()));
            assert_eq!(SessionCall::decode(bytes), Ok(call));
        }
    }
}
