//! Runs the golden scripts. Each line is a command for a member.
//!
//! A prefix names the member (`n1:` if none). `refused` means that the command was answered with an
//! error.

use crate::support::Core;
use clocks::NodeId;
use cluster::{
    ClusterError, Command, ListedMember, Member, MembershipCommand, MembershipRefusal, Outcome,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;

type Answer = Result<String, Box<dyn Error>>;

fn run_all(pattern: &str) {
    let directory = format!("{}/testscripts/{pattern}", env!("CARGO_MANIFEST_DIR"));
    let mut paths: Vec<_> = std::fs::read_dir(directory)
        .expect("the pattern has scripts")
        .map(|entry| entry.expect("the directory is readable").path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty());
    for path in paths {
        goldenscript::run(&mut World::default(), &path).expect("the script is readable");
    }
}

#[test]
fn member_table() {
    run_all("member_table");
}

#[test]
fn consistent_core() {
    run_all("consistent_core");
}

#[derive(Default)]
struct World {
    members: BTreeMap<String, Core>,
}

impl goldenscript::Runner for World {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &Self::Command, context: &goldenscript::Context) -> Answer {
        let name = context.prefix.clone().unwrap_or_else(|| "n1".to_owned());
        let mut words = Words(command.consume_args());
        if command.name == "send" {
            let from = words.0.take_key("from").ok_or("from=?")?;
            let from = self.members.remove(from).ok_or("no member has that name")?;
            let mut to = Core::new();
            let chunks = (0..).zip(to.install(&from));
            let line =
                |(number, (bytes, fate))| format!("chunk {number}, {bytes} bytes: {fate:?}\n");
            self.members.insert(name, to);
            return Ok(chunks.map(line).collect());
        }
        let core = self.members.entry(name).or_insert_with(Core::new);
        let answer = match command.name.as_str() {
            "member" => enter(core, &Command::RegisterMember(words.member()?)),
            "found" | "add" | "promote" | "remove" | "update" => {
                enter(core, &Command::Membership(words.membership(&command.name)?))
            }
            "object" => {
                let refusal = MembershipRefusal::Unhealthy;
                enter(core, &Command::Membership(MembershipCommand::Refuse { refusal }))
            }
            "raise" => enter(core, &Command::RaiseFeatureLevel { level: words.number()? }),
            "table" => table(core)?,
            "status" => status(core)?,
            "crash" => {
                *core = core.restarted();
                String::new()
            }
            other => return Err(format!("no command {other}").into()),
        };
        words.0.reject_next()?;
        Ok(answer)
    }
}

fn enter(core: &mut Core, command: &Command) -> String {
    match core.enter(command) {
        Ok(Outcome::Members(members)) => {
            let ids: Vec<String> =
                members.iter().map(|listed| listed.member.id.to_string()).collect();
            format!("members {}\n", ids.join(" "))
        }
        Ok(other) => format!("{other:?}\n"),
        Err(ClusterError::Membership(refusal)) => format!("refused: {refusal:?}\n"),
        Err(error) => format!("refused: {error:?}\n"),
    }
}

fn status(core: &Core) -> Answer {
    let reader = core.reader();
    let mut out = format!(
        "applied={} feature_level={} chain_hash={:016x}\n",
        reader.applied().index,
        reader.feature_level(),
        reader.chain_hash(),
    );
    for session in reader.sessions()? {
        writeln!(out, "session {}.{}", session.member, session.incarnation)?;
    }
    for member in reader.members()? {
        let Member { id, name, directory_id, feature_level, .. } = member;
        writeln!(out, "member {id} {name} directory={directory_id} speaks={feature_level}")?;
    }
    Ok(out)
}

fn table(core: &Core) -> Answer {
    let reader = core.reader();
    let Some(table) = reader.member_table()? else { return Ok("not founded\n".to_owned()) };
    let mut out = format!("changed at {}\n", table.changed_at);
    for ListedMember { member, learner } in reader.listed_members()? {
        let Member { id, name, peer_addresses, .. } = member;
        let role = if learner { "learner" } else { "voter" };
        let started = if table.started.contains(&id) { "started" } else { "never started" };
        writeln!(out, "{id} {name:?} {role} at {peer_addresses:?}, {started}")?;
    }
    for id in table.removed {
        assert!(reader.is_removed_member(id)?);
        writeln!(out, "{id} was removed")?;
    }
    Ok(out)
}

/// The arguments of a command.
struct Words<'a>(goldenscript::ArgumentConsumer<'a>);

impl Words<'_> {
    fn number<N: std::str::FromStr<Err: Error + 'static>>(&mut self) -> Result<N, Box<dyn Error>> {
        Ok(self.0.next_pos().ok_or("a number is missing")?.parse()?)
    }

    fn named<N>(&mut self, key: &str) -> Result<N, Box<dyn Error>>
    where
        N: std::str::FromStr<Err: Error + 'static> + Default,
    {
        self.0.take_key(key).map_or(Ok(N::default()), |word| Ok(word.parse()?))
    }

    fn member(&mut self) -> Result<Member, Box<dyn Error>> {
        Ok(Member {
            id: NodeId(self.number()?),
            name: self.named("name")?,
            directory_id: self.named("directory")?,
            feature_level: self.named("speaks")?,
            ..Member::default()
        })
    }

    /// `found ID...`, `add ID at=ADDRESS [learner]`, `promote ID`, `remove ID`, `update ID at=...`
    fn membership(&mut self, what: &str) -> Result<MembershipCommand, Box<dyn Error>> {
        let peer_addresses = vec![self.0.take_key("at").unwrap_or("nowhere").to_owned()];
        let id = NodeId(self.number()?);
        let rest: Vec<String> =
            std::iter::from_fn(|| self.0.next_pos().map(str::to_owned)).collect();
        Ok(match what {
            "found" => {
                let rest: Result<Vec<u64>, _> = rest.iter().map(|id| id.parse()).collect();
                let founder = |id: u64| {
                    let peer_addresses = vec![format!("founder{id}")];
                    Member { id: NodeId(id), peer_addresses, ..Member::default() }
                };
                let founders = [id.0].into_iter().chain(rest?).map(founder).collect();
                MembershipCommand::Found { founders }
            }
            "add" => {
                let learner = rest.iter().any(|flag| flag == "learner");
                MembershipCommand::Add { id, peer_addresses, learner }
            }
            "promote" => MembershipCommand::Promote { id },
            "remove" => MembershipCommand::Remove { id },
            _ => MembershipCommand::Update { id, peer_addresses },
        })
    }
}
