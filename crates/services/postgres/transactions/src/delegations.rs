//! Delegations: the leader of the locks lets a member give the locks of a scope by itself, as
//! NFSv4 does with files (RFC 7530, section 10.2).
//!
//! A member that is the only user of a scope gets all of its locks. Several members can get the
//! shared locks of a scope in which no exclusive one is wanted. Before the leader gives a lock that
//! a delegate may have given too, it recalls the delegation, and the delegate hands over the locks
//! that its sessions hold.
//!
//! Invariant: the leader knows of each delegation that a member depends on, unless it has given
//! that member up. Grants and recalls have serial numbers, so a grant that arrives after its recall
//! is ignored. Not here: the calls, and when a member is given up (`table_tasks`).

use std::collections::{BTreeMap, BTreeSet};

use clocks::{NodeId, Term};

use crate::lock_names::{Scope, WantedLock};

/// A use of a scope prevents delegations to others until so many rounds of reports have begun.
const QUIET_ROUNDS: u64 = 3;
/// Scopes of one member. Dropped tables stay among them, so beyond this they are all recalled.
const SCOPES_MAX: usize = 10_000;

/// Which locks of a scope a member gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    Shared,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delegation {
    /// All scopes, since no other member uses any.
    Everything,
    One(Scope, Extent),
}

/// Delegations for a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    pub serial: u64,
    pub delegations: Vec<Delegation>,
}

/// Ends delegations of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recall {
    pub serial: u64,
    /// `None`: all of them.
    pub scopes: Option<BTreeSet<Scope>>,
}

/// Whether the leader can give the locks that a member asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It can. With them go these delegations.
    Open(Option<Grant>),
    /// Recalls have to end first. Those for these members are not under way yet.
    Blocked(Vec<NodeId>),
}

/// What the leader knows. Belongs to one leadership.
#[derive(Debug, Default)]
pub struct Delegations {
    members: BTreeMap<NodeId, Delegate>,
    uses: BTreeMap<Scope, Uses>,
    round: u64,
    serial: u64,
}

#[derive(Debug, Default)]
struct Delegate {
    standing: Standing,
    scopes: BTreeMap<Scope, Extent>,
    /// What has to be recalled, until the member has answered.
    recalls_all: bool,
    recalled: BTreeSet<Scope>,
    is_called: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    /// It has the scopes that are listed.
    #[default]
    Listed,
    Everything,
    /// It may have any delegation, of an earlier leader for one.
    Unknown,
    /// The same, but it does not answer, and others do not wait for it.
    Absent,
}

/// The last rounds in which a scope was used.
#[derive(Debug, Default)]
struct Uses {
    members: BTreeMap<NodeId, u64>,
    exclusive: Option<u64>,
}

/// What a member knows.
#[derive(Debug, Default)]
pub struct OwnDelegations {
    has_everything: bool,
    scopes: BTreeMap<Scope, Extent>,
    last_recall: (Term, u64),
}

impl Recall {
    /// Whether this lock has to be handed over.
    #[must_use]
    pub fn covers(&self, key: &[u8]) -> bool {
        let is_named = |scope| self.scopes.as_ref().is_none_or(|scopes| scopes.contains(&scope));
        Scope::of(key).is_some_and(is_named)
    }
}

impl Delegations {
    /// An earlier leader may have delegated anything to these members.
    pub fn new(members: impl IntoIterator<Item = NodeId>) -> Delegations {
        let unknown = |id| (id, Delegate { standing: Standing::Unknown, ..Delegate::default() });
        Delegations { members: members.into_iter().map(unknown).collect(), ..Self::default() }
    }

    /// For a keeper that follows so many others of the same member, perhaps in the same term.
    #[must_use]
    pub fn after_keepers(self, count: u32) -> Delegations {
        Delegations { serial: u64::from(count) << 32, ..self }
    }

    /// Must come before the member gets any of these locks.
    pub fn admit(&mut self, member: NodeId, locks: &[WantedLock]) -> Admission {
        let mut needs: BTreeMap<Scope, bool> = BTreeMap::new();
        for WantedLock { key, mode } in locks {
            if let Some(scope) = Scope::of(key) {
                *needs.entry(scope).or_default() |= mode.is_exclusive();
            }
        }
        if needs.is_empty() {
            return Admission::Open(None);
        }
        needs.iter().for_each(|(scope, is_exclusive)| self.note_use(member, *scope, *is_exclusive));
        let (mut is_blocked, mut to_call) = (false, Vec::new());
        for (id, delegate) in &mut self.members {
            if delegate.is_in_the_way(*id == member, &needs) {
                is_blocked = true;
                to_call.extend((!std::mem::replace(&mut delegate.is_called, true)).then_some(*id));
            }
        }
        match is_blocked {
            true => Admission::Blocked(to_call),
            false => Admission::Open(self.grant(member, &needs)),
        }
    }

    /// A session of the member holds or wants a lock at the leader. Must be repeated in each round.
    pub fn note_use(&mut self, member: NodeId, scope: Scope, is_exclusive: bool) {
        let uses = self.uses.entry(scope).or_default();
        uses.members.insert(member, self.round);
        uses.exclusive = is_exclusive.then_some(self.round).or(uses.exclusive);
    }

    fn grant(&mut self, member: NodeId, needs: &BTreeMap<Scope, bool>) -> Option<Grant> {
        let others = || self.members.iter().filter(|(id, _)| **id != member).map(|(_, one)| one);
        let is_alone_in = |uses: &Uses| uses.members.keys().all(|user| *user == member);
        let delegations: Vec<Delegation> = if others().all(|other| other.scopes.is_empty())
            && self.uses.values().all(is_alone_in)
        {
            vec![Delegation::Everything]
        } else {
            let of_scope = |scope: &Scope| {
                let uses = &self.uses[scope];
                let is_free = others().all(|other| !other.scopes.contains_key(scope));
                let all = (is_free && is_alone_in(uses)).then_some(Extent::All);
                let extent = all.or(uses.exclusive.is_none().then_some(Extent::Shared));
                extent.map(|extent| Delegation::One(*scope, extent))
            };
            needs.keys().filter_map(of_scope).collect()
        };
        if delegations.is_empty() {
            return None;
        }
        let delegate = self.members.entry(member).or_default();
        for delegation in &delegations {
            match *delegation {
                Delegation::Everything => delegate.standing = Standing::Everything,
                Delegation::One(scope, extent) => widen(&mut delegate.scopes, scope, extent),
            }
        }
        if delegate.scopes.len() > SCOPES_MAX {
            delegate.standing = Standing::Unknown;
        }
        self.serial += 1;
        Some(Grant { serial: self.serial, delegations })
    }

    /// What to recall from a member that an admission or a round has named. `None`: nothing, and it
    /// will be named again if that changes.
    pub fn next_recall(&mut self, member: NodeId) -> Option<Recall> {
        let delegate = self.members.get_mut(&member)?;
        delegate.is_called = delegate.recalls_all || !delegate.recalled.is_empty();
        let scopes = (!delegate.recalls_all).then(|| delegate.recalled.clone());
        self.serial += 1;
        delegate.is_called.then_some(Recall { serial: self.serial, scopes })
    }

    /// The member has answered the recall, and the keeper knows the locks that it has handed over.
    pub fn on_handed_over(&mut self, member: NodeId, recall: &Recall) {
        let Some(delegate) = self.members.get_mut(&member) else { return };
        match &recall.scopes {
            None => *delegate = Delegate { is_called: delegate.is_called, ..Delegate::default() },
            Some(scopes) => {
                delegate.scopes.retain(|scope, _| !scopes.contains(scope));
                delegate.recalled.retain(|scope| !scopes.contains(scope));
            }
        }
    }

    /// Others go on without the locks that this member may still give.
    pub fn give_up(&mut self, member: NodeId) {
        let delegate = self.members.entry(member).or_default();
        let is_called = delegate.is_called;
        *delegate = Delegate { standing: Standing::Absent, is_called, ..Delegate::default() };
    }

    #[must_use]
    pub fn is_absent(&self, member: NodeId) -> bool {
        self.members.get(&member).is_some_and(|delegate| delegate.standing == Standing::Absent)
    }

    /// Forgets old uses. Returns the absent members, which are called again unless they have left.
    pub fn begin_round(&mut self, has_left: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        self.round += 1;
        let round = self.round;
        let is_recent = |used: &u64| used + QUIET_ROUNDS > round;
        self.uses.retain(|_, uses| {
            uses.members.retain(|_, used| is_recent(used));
            uses.exclusive = uses.exclusive.filter(is_recent);
            !uses.members.is_empty()
        });
        let is_due = |one: &Delegate| one.standing == Standing::Absent && !one.is_called;
        self.members.retain(|id, delegate| !is_due(delegate) || !has_left(*id));
        let due = self.members.iter_mut().filter(|(_, delegate)| is_due(delegate));
        due.map(|(id, delegate)| {
            (delegate.recalls_all, delegate.is_called) = (true, true);
            *id
        })
        .collect()
    }
}

impl Delegate {
    /// Notes what has to be recalled for these needs, and returns whether there is something.
    fn is_in_the_way(&mut self, is_asker: bool, needs: &BTreeMap<Scope, bool>) -> bool {
        match (self.standing, is_asker) {
            (Standing::Absent, false) => return false,
            (Standing::Absent | Standing::Unknown, _) | (Standing::Everything, false) => {
                self.recalls_all = true;
            }
            (Standing::Everything, true) => {}
            (Standing::Listed, _) => {
                let conflicts =
                    |(scope, is_exclusive): &(&Scope, &bool)| match self.scopes.get(scope) {
                        Some(Extent::All) => !is_asker,
                        Some(Extent::Shared) => **is_exclusive,
                        None => false,
                    };
                self.recalled.extend(needs.iter().filter(conflicts).map(|(scope, _)| *scope));
            }
        }
        self.recalls_all || needs.keys().any(|scope| self.recalled.contains(scope))
    }
}

fn widen(scopes: &mut BTreeMap<Scope, Extent>, scope: Scope, extent: Extent) {
    let known = scopes.entry(scope).or_insert(extent);
    *known = extent.max(*known);
}

impl OwnDelegations {
    /// Whether this member gives the lock by itself.
    #[must_use]
    pub fn covers(&self, key: &[u8], is_exclusive: bool) -> bool {
        let needed = if is_exclusive { Extent::All } else { Extent::Shared };
        Scope::of(key).is_some_and(|scope| {
            self.has_everything || self.scopes.get(&scope).is_some_and(|extent| *extent >= needed)
        })
    }

    /// Whether it gives the locks of all scopes.
    #[must_use]
    pub fn cover_everything(&self) -> bool {
        self.has_everything
    }

    /// Takes over a grant of the leader of this term, unless a later recall has come first.
    pub fn accept(&mut self, term: Term, grant: &Grant) {
        if (term, grant.serial) < self.last_recall {
            return;
        }
        for delegation in &grant.delegations {
            match *delegation {
                Delegation::Everything => self.has_everything = true,
                Delegation::One(scope, extent) => widen(&mut self.scopes, scope, extent),
            }
        }
    }

    pub fn give_back(&mut self, term: Term, recall: &Recall) {
        self.last_recall = self.last_recall.max((term, recall.serial));
        match &recall.scopes {
            None => (self.has_everything, self.scopes) = (false, BTreeMap::new()),
            Some(scopes) => self.scopes.retain(|scope, _| !scopes.contains(scope)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock_names::{LockMode, LockName};
    use Admission::{Blocked, Open};
    use LockMode::{Exclusive, Shared};

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn admit(leader: &mut Delegations, member: NodeId, table: u32, mode: LockMode) -> Admission {
        leader.admit(member, &[WantedLock { key: LockName::Writers(table).key(), mode }])
    }

    fn granted(admission: Admission) -> Vec<Delegation> {
        let Open(grant) = admission else { panic!("{admission:?}") };
        grant.map(|grant| grant.delegations).unwrap_or_default()
    }

    fn one(table: u32, extent: Extent) -> [Delegation; 1] {
        [Delegation::One(Scope::Table(table), extent)]
    }

    fn recall(leader: &mut Delegations, member: NodeId) -> Recall {
        let recall = leader.next_recall(member).expect("it was named");
        leader.on_handed_over(member, &recall);
        assert_eq!(leader.next_recall(member), None);
        recall
    }

    fn rest(leader: &mut Delegations) {
        (0..QUIET_ROUNDS).for_each(|_| assert_eq!(leader.begin_round(|_| false), []));
    }

    #[test]
    fn the_only_user_gets_everything_until_another_one_asks() {
        let mut leader = Delegations::new([A, B]);
        assert_eq!(admit(&mut leader, A, 20, Exclusive), Blocked(vec![A, B]));
        assert_eq!(admit(&mut leader, A, 20, Exclusive), Blocked(Vec::new()));
        assert_eq!((recall(&mut leader, A).scopes, recall(&mut leader, B).scopes), (None, None));
        assert_eq!(granted(admit(&mut leader, A, 20, Exclusive)), [Delegation::Everything]);
        assert_eq!(admit(&mut leader, B, 21, Exclusive), Blocked(vec![A]));
        assert_eq!(recall(&mut leader, A).scopes, None);
        assert_eq!(granted(admit(&mut leader, B, 21, Exclusive)), one(21, Extent::All));
        assert_eq!(granted(admit(&mut leader, A, 20, Exclusive)), one(20, Extent::All));

        assert_eq!(admit(&mut leader, B, 20, Exclusive), Blocked(vec![A]));
        assert_eq!(recall(&mut leader, A).scopes, Some([Scope::Table(20)].into()));
        assert_eq!(granted(admit(&mut leader, B, 20, Exclusive)), []);
        rest(&mut leader);
        assert_eq!(granted(admit(&mut leader, B, 20, Exclusive)), [Delegation::Everything]);
    }

    #[test]
    fn shared_locks_are_delegated_to_all_until_one_wants_the_lock_alone() {
        let mut leader = Delegations::default();
        leader.note_use(B, Scope::Table(20), false);
        for member in [A, B] {
            assert_eq!(granted(admit(&mut leader, member, 20, Shared)), one(20, Extent::Shared));
        }
        rest(&mut leader);
        assert_eq!(admit(&mut leader, A, 20, Exclusive), Blocked(vec![A, B]));
        assert_eq!(admit(&mut leader, B, 20, Shared), Blocked(Vec::new()));
        [A, B].into_iter().for_each(|member| _ = recall(&mut leader, member));
        assert_eq!(granted(admit(&mut leader, B, 20, Shared)), []);
    }

    #[test]
    fn an_absent_member_blocks_only_itself_and_is_called_until_it_leaves() {
        let mut leader = Delegations::new([B]);
        leader.give_up(B);
        assert_eq!(granted(admit(&mut leader, A, 20, Exclusive)), [Delegation::Everything]);
        assert_eq!(leader.begin_round(|_| false), [B]);
        assert_eq!(granted(admit(&mut leader, A, 20, Exclusive)), [Delegation::Everything]);
        assert_eq!(admit(&mut leader, B, 21, Shared), Blocked(vec![A]));
        leader.give_up(B);
        assert_eq!(leader.next_recall(B), None);
        assert_eq!((leader.begin_round(|id| id == B), leader.is_absent(B)), (Vec::new(), false));
    }

    #[test]
    fn a_member_with_too_many_scopes_gives_all_back() {
        let mut leader = Delegations::default();
        leader.note_use(B, Scope::Rows(1), true);
        for table in (0..).take(SCOPES_MAX + 1) {
            assert_eq!(granted(admit(&mut leader, A, table, Shared)), one(table, Extent::All));
        }
        assert_eq!(admit(&mut leader, A, 0, Shared), Blocked(vec![A]));
        assert_eq!(recall(&mut leader, A).scopes, None);
    }

    #[test]
    fn a_grant_that_arrives_after_its_recall_is_ignored() {
        let (mut own, key) = (OwnDelegations::default(), LockName::Writers(20).key());
        let grant = |serial, extent| Grant { serial, delegations: one(20, extent).into() };
        own.give_back(Term(2), &Recall { serial: 5, scopes: None });
        own.accept(Term(2), &grant(4, Extent::All));
        own.accept(Term(1), &grant(9, Extent::All));
        assert!(!own.covers(&key, false));
        own.accept(Term(2), &grant(6, Extent::Shared));
        assert!(own.covers(&key, false) && !own.covers(&key, true));
        own.accept(Term(3), &Grant { serial: 1, delegations: vec![Delegation::Everything] });
        assert!(own.covers(&key, true) && !own.covers(&LockName::Table(20).key(), false));
    }
}
