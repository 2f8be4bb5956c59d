//! `quorate join`: adds a new member to a running cluster, over the clients' protocol.
//!
//! Each step first reads the current state, so that an interrupted join continues when it is
//! repeated. Not here: starting the new member.

use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, ConnectError};
use clients::first_answering::first_answering;
use clients::member_client::CallError;
use etcd_api::etcdserverpb::Member;

use crate::member_names::{is_called, names};

/// Time limit of one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// How long to repeat a step that the cluster refuses temporarily: during an election, or until the
/// previous change of members is complete.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(300);

/// The options of a join.
#[derive(Debug, Clone)]
pub struct Admission {
    /// How to connect to the members.
    pub access: ClientAccess,
    /// Members to ask, in this order (`host:port` each).
    pub from: Vec<String>,
    /// The new member's name.
    pub name: String,
    /// The URL at which other members will reach it.
    pub peer_url: String,
    /// Whether it joins as a learner.
    pub learner: bool,
    /// Name or id of the member that it replaces.
    pub replace: Option<String>,
}

/// What the new member needs to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admitted {
    pub id: u64,
    /// Whether it is a learner.
    pub learner: bool,
    /// `NAME=URL` of the members to ask and of itself, separated by commas.
    pub initial_cluster: String,
    /// A sentence for the user if the member in `replace` does not exist.
    pub note: Option<String>,
}

/// Adds the new member, or finds that it was added before.
///
/// Calls `tell` once if a step must be repeated, with the reason. An error is one sentence, which
/// also says whether a member was removed already.
pub async fn admit(wanted: &Admission, tell: impl FnOnce(&str)) -> Result<Admitted, String> {
    let give_up = Instant::now() + TIMEOUT;
    let (mut removal, mut tell) = (None, Some(tell));
    loop {
        let error = match try_to_admit(wanted, &mut removal).await {
            Ok(admitted) => return Ok(admitted),
            Err(Setback::Final(sentence)) => return Err(with_removal(sentence, removal)),
            Err(Setback::NotNow(sentence)) => sentence,
        };
        if Instant::now() >= give_up {
            return Err(with_removal(error, removal));
        }
        if let Some(tell) = tell.take() {
            tell(&format!("{error}; trying again for {} s", TIMEOUT.as_secs()));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Why a step failed, and whether to repeat it.
enum Setback {
    Final(String),
    NotNow(String),
}

impl Setback {
    fn of(step: &str, error: &CallError) -> Setback {
        // Errors that the cluster returns while it changes, and no longer soon after.
        const SOON: [&str; 3] = ["unhealthy cluster", "not enough started", "not capable"];
        let sentence = format!("{step}: {error}");
        match error {
            CallError::Unknown(_) => Setback::NotNow(sentence),
            CallError::Refused(why) if SOON.iter().any(|soon| why.contains(soon)) => {
                Setback::NotNow(sentence)
            }
            CallError::Refused(_) => Setback::Final(sentence),
        }
    }
}

/// What this join has done to the member that it replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Removal {
    /// The removal was requested. The next list of members shows whether it took effect.
    Asked(u64),
    Done(u64),
}

impl Removal {
    fn id(self) -> u64 {
        let (Removal::Asked(id) | Removal::Done(id)) = self;
        id
    }
}

fn with_removal(sentence: String, removal: Option<Removal>) -> String {
    match removal {
        None => sentence,
        Some(Removal::Asked(id)) => format!(
            "{sentence}; node {id:x} may have been removed: if it is not listed any more, the \
             same command without --replace continues"
        ),
        Some(Removal::Done(id)) => format!(
            "{sentence}; node {id:x} was removed: the same command without --replace continues"
        ),
    }
}

async fn try_to_admit(
    wanted: &Admission,
    removal: &mut Option<Removal>,
) -> Result<Admitted, Setback> {
    let contact = first_answering(&wanted.access, &wanted.from, CALL_TIMEOUT).await;
    let (client, _) = contact.map_err(|error| match error {
        ConnectError::Unreachable(sentence) => Setback::NotNow(sentence),
        ConnectError::Refused(sentence) => Setback::Final(sentence),
    })?;
    let listing = |error: CallError| Setback::of("the nodes cannot be listed", &error);
    let mut members = client.members_now().await.map_err(listing)?;
    loop {
        match next_step(&members, wanted, *removal).map_err(Setback::Final)? {
            Step::Start(admitted) => return Ok(admitted),
            Step::Remove(old) => {
                let removed = client.remove_member(old).await;
                match &removed {
                    Ok(_) => *removal = Some(Removal::Done(old)),
                    Err(CallError::Unknown(_)) => *removal = Some(Removal::Asked(old)),
                    // This request was refused, but an earlier one may still take effect.
                    Err(CallError::Refused(_)) => {}
                }
                let step = format!("node {old:x} cannot be removed");
                members = removed.map_err(|error| Setback::of(&step, &error))?;
            }
            Step::Add => break,
        }
    }
    *removal = removal.map(|removal| Removal::Done(removal.id()));
    let added = client.add_member(&wanted.peer_url, wanted.learner).await;
    let adding =
        |error: CallError| Setback::of(&format!("{} cannot be added", wanted.name), &error);
    let (id, members) = added.map_err(adding)?;
    Ok(admitted(id, wanted.learner, &members, wanted))
}

/// The next step.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Remove this member, then determine the next step.
    Remove(u64),
    Add,
    /// The new member was added.
    Start(Admitted),
}

/// Members speak TLS with each other or they do not, all of them.
fn check_scheme(members: &[Member], wanted: &Admission) -> Result<(), String> {
    let is_tls = |url: &str| url.starts_with("https://");
    let started = members.iter().filter(|member| !member.name.is_empty());
    let others = started.filter_map(|member| member.peer_ur_ls.first()).map(|url| is_tls(url));
    match (others.into_iter().next(), is_tls(&wanted.peer_url)) {
        (Some(true), false) => Err("the nodes speak TLS with each other: use --peer-cert-file, \
                                    --peer-key-file and --peer-trusted-ca-file, too"
            .to_owned()),
        (Some(false), true) => Err("the nodes speak without TLS with each other: leave the \
                                    --peer-… certificates out"
            .to_owned()),
        _ => Ok(()),
    }
}

/// Determines the next step. Reports all blockers in the list of members before a member is
/// removed.
fn next_step(
    members: &[Member],
    wanted: &Admission,
    removal: Option<Removal>,
) -> Result<Step, String> {
    check_scheme(members, wanted)?;
    let added = match at(members, &wanted.peer_url) {
        Some(known) if known.name.is_empty() => Some(known),
        Some(known) if !is_to_be_replaced(known, wanted) => return Err(in_use(known, wanted)),
        _ => None,
    };
    let (old, note) = match (&wanted.replace, removal) {
        (None, _) => (None, None),
        // Identify it by its id, because another member may have the same name.
        (Some(_), Some(begun)) => (Some(begun.id()), None),
        (Some(old), None) => match (find(members, old)?, added) {
            (Some(one), _) => (Some(one), None),
            (None, Some(_)) => (None, Some(removed_before(members, old))),
            (None, None) => return Err(unknown_member(members, old)),
        },
    };
    let mut others = members.iter().filter(|member| Some(member.id) != old);
    if others.any(|member| member.name == wanted.name) {
        let name = &wanted.name;
        let or = match old {
            None => format!(", or use --replace {name}"),
            Some(_) => String::new(),
        };
        return Err(format!("a node is called {name} already: choose another --name{or}"));
    }
    let added_id = added.map(|added| added.id);
    let still_there = |id: &u64| members.iter().any(|member| member.id == *id);
    Ok(match (old.filter(|id| Some(*id) != added_id && still_there(id)), added) {
        (Some(old), _) => Step::Remove(old),
        (None, Some(known)) => {
            let admitted = admitted(known.id, known.is_learner, members, wanted);
            Step::Start(Admitted { note, ..admitted })
        }
        (None, None) => Step::Add,
    })
}

fn at<'a>(members: &'a [Member], peer_url: &str) -> Option<&'a Member> {
    members.iter().find(|member| member.peer_ur_ls.iter().any(|url| url == peer_url))
}

/// Whether `known` is the member to replace, so that the new one may take over its address. A
/// member without a name never started: an earlier attempt of this join added it.
fn is_to_be_replaced(known: &Member, wanted: &Admission) -> bool {
    let has_started = !known.name.is_empty();
    has_started && wanted.replace.as_ref().is_some_and(|old| is_called(known, old))
}

/// The id of the member to remove, if it exists. Fails if the name is ambiguous.
fn find(members: &[Member], name_or_id: &str) -> Result<Option<u64>, String> {
    let mut called = members.iter().filter(|member| is_called(member, name_or_id));
    match (called.next(), called.next()) {
        (Some(_), Some(_)) => {
            Err(format!("more than one node is called {name_or_id}: use --replace with an id"))
        }
        (one, _) => Ok(one.map(|one| one.id)),
    }
}

fn unknown_member(members: &[Member], name_or_id: &str) -> String {
    format!(
        "no node is called {name_or_id}: the nodes are {}; if it was removed before, or this \
         one joins in addition, leave --replace out",
        names(members)
    )
}

fn removed_before(members: &[Member], name_or_id: &str) -> String {
    format!(
        "no node was removed: none is called {name_or_id}, which an earlier attempt may have \
         removed; the nodes are {}",
        names(members)
    )
}

fn in_use(known: &Member, wanted: &Admission) -> String {
    format!(
        "{} is the address of {} ({:x}), which has started before, with another data directory: \
         use --replace {:x} if that directory is lost",
        wanted.peer_url, known.name, known.id, known.id
    )
}

fn admitted(id: u64, learner: bool, members: &[Member], wanted: &Admission) -> Admitted {
    let others = members.iter().filter(|member| member.id != id && !member.name.is_empty());
    let mut list: Vec<String> = others
        .filter_map(|member| Some(format!("{}={}", member.name, member.peer_ur_ls.first()?)))
        .collect();
    list.push(format!("{}={}", wanted.name, wanted.peer_url));
    Admitted { id, learner, initial_cluster: list.join(","), note: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str, peer_url: &str) -> Member {
        let peer_ur_ls = vec![peer_url.to_owned()];
        Member { id, name: name.to_owned(), peer_ur_ls, ..Member::default() }
    }

    fn wanted(replace: Option<&str>) -> Admission {
        Admission {
            access: ClientAccess::default(),
            from: Vec::new(),
            name: "n4".to_owned(),
            peer_url: "http://d:1".to_owned(),
            learner: false,
            replace: replace.map(str::to_owned),
        }
    }

    fn started(step: Result<Step, String>) -> Admitted {
        let Ok(Step::Start(admitted)) = step else { panic!("it may start, not {step:?}") };
        admitted
    }

    #[test]
    fn a_member_that_was_added_and_never_started_continues_where_it_stopped() {
        let [n1, n2] = [member(1, "n1", "http://a:1"), member(2, "n2", "http://b:1")];
        let members = [n1, member(4, "", "http://d:1"), n2];
        let admitted = started(next_step(&members, &wanted(None), None));
        assert_eq!((admitted.id, admitted.note), (4, None));
        assert_eq!(admitted.initial_cluster, "n1=http://a:1,n2=http://b:1,n4=http://d:1");
        // The member to replace is removed first.
        let replacing = wanted(Some("n2"));
        for begun in [None, Some(Removal::Asked(2))] {
            assert_eq!(next_step(&members, &replacing, begun), Ok(Step::Remove(2)));
        }
        for begun in [Removal::Asked(2), Removal::Done(2)] {
            let admitted = started(next_step(&members[..2], &replacing, Some(begun)));
            assert_eq!((admitted.id, admitted.note), (4, None));
            assert_eq!(admitted.initial_cluster, "n1=http://a:1,n4=http://d:1");
        }
        // `replace` names the new member itself.
        assert_eq!(started(next_step(&members, &wanted(Some("4")), None)).note, None);
    }

    #[test]
    fn nothing_is_changed_for_a_node_that_lacks_the_members_certificates() {
        let members = [member(1, "n1", "https://a:1"), member(2, "n2", "https://b:1")];
        for replace in [None, Some("n2")] {
            let refused = next_step(&members, &wanted(replace), None).expect_err("without TLS");
            assert!(refused.contains("--peer-cert-file"), "{refused}");
        }
    }

    #[test]
    fn a_replace_without_a_match_is_reported() {
        let members = [member(1, "n1", "http://a:1"), member(4, "", "http://d:1")];
        let note = started(next_step(&members, &wanted(Some("n2")), None)).note.expect("told");
        assert!(note.starts_with("no node was removed: none is called n2"), "{note}");
        next_step(&members[..1], &wanted(Some("n2")), None).expect_err("nothing begun");
    }

    /// Trap: a member that never started has an empty name.
    #[test]
    fn an_empty_name_matches_no_member() {
        let members = [member(1, "n1", "http://a:1"), member(5, "", "http://e:1")];
        next_step(&members, &wanted(Some("")), None).expect_err("another member has that name");
        assert_eq!(next_step(&members, &wanted(Some("5")), None), Ok(Step::Remove(5)));
    }

    #[test]
    fn an_address_that_is_in_use_must_be_replaced_by_name() {
        let members = [member(0xa, "n1", "http://d:1")];
        let refused = next_step(&members, &wanted(None), None).expect_err("in use");
        assert!(refused.ends_with("use --replace a if that directory is lost"), "{refused}");
        for old in ["n1", "A"] {
            assert_eq!(next_step(&members, &wanted(Some(old)), None), Ok(Step::Remove(0xa)));
        }
        next_step(&members, &wanted(Some("n2")), None).expect_err("in use by another");
    }

    #[test]
    fn no_member_is_removed_on_a_guess() {
        let members = [member(1, "twin", "http://a:1"), member(2, "twin", "http://b:1")];
        let step = |old| next_step(&members, &wanted(Some(old)), None);
        assert!(step("twin").expect_err("two").contains("use --replace with an id"));
        let none = step("n9").expect_err("none");
        assert!(none.contains("twin (1), twin (2)") && none.contains("leave --replace out"));
        assert_eq!(step("2"), Ok(Step::Remove(2)));
    }

    #[test]
    fn a_name_that_another_member_has_is_refused_before_a_member_is_removed() {
        let members = [member(1, "n1", "http://a:1"), member(4, "n4", "http://b:1")];
        let refused = next_step(&members, &wanted(Some("n1")), None).expect_err("n4 is taken");
        assert_eq!(refused, "a node is called n4 already: choose another --name");
        let refused = next_step(&members, &wanted(None), None).expect_err("n4 is taken");
        assert!(refused.ends_with("or use --replace n4"), "{refused}");
        assert_eq!(next_step(&members, &wanted(Some("n4")), None), Ok(Step::Remove(4)));
    }

    #[tokio::test]
    async fn a_waiting_user_is_told_the_reason() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let dead = free.local_addr().expect("bound").to_string();
        drop(free);
        let wanted = Admission { from: vec![dead.clone()], ..wanted(None) };
        let (tell, told) = tokio::sync::oneshot::channel();
        let told = tokio::select! {
            told = told => told.expect("while it waits"),
            end = admit(&wanted, |why| drop(tell.send(why.to_owned()))) => panic!("{end:?}"),
        };
        assert!(told.contains(&dead) && told.ends_with("trying again for 30 s"), "{told}");
    }

    #[test]
    fn a_removal_is_remembered_by_id_and_told_if_the_rest_fails() {
        let wanted = wanted(Some("n2"));
        let before = [member(1, "n1", "http://a:1"), member(2, "n2", "http://b:1")];
        // The answer was lost. The list of members shows whether the removal took effect.
        let asked = Some(Removal::Asked(2));
        assert_eq!(next_step(&before, &wanted, asked), Ok(Step::Remove(2)));
        assert_eq!(next_step(&before[..1], &wanted, asked), Ok(Step::Add));
        // A new member with the same name is not removed.
        let after = [member(1, "n1", "http://a:1"), member(7, "n2", "http://c:1")];
        assert_eq!(next_step(&after, &wanted, Some(Removal::Done(2))), Ok(Step::Add));
        let told = with_removal("no".to_owned(), Some(Removal::Done(2)));
        assert_eq!(told, "no; node 2 was removed: the same command without --replace continues");
        assert!(with_removal("no".to_owned(), asked).contains("may have been removed"));
        assert_eq!(with_removal("no".to_owned(), None), "no");
    }
}
