//! Comparison: makes the plan of a repair from the states of the fenced groups.
//!
//! A revived group is *torn* if the others know a transaction or a move that it may have lost.
//! Timestamps order all transactions, so the state at the last timestamp that each torn group has
//! completely is consistent. It can be restored if, for each row, a group still has that version.

use super::cuts::Databases;
use super::plan::{Assignment, Plan};
use super::{RepairOptions, TornTransactions};
use crate::DatabaseCatalog;
use crate::recovery::ABANDONED;
use crate::sharding::shard_moves::leap;
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Bug, planted};
use sql_rows::{LostTail, Place, Reader, ShardTable, Span, Timestamp};
use sql_transactions::{Route, Routes};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::Engine;
use store::StoreFailure;

/// The lost end of a log has added less to a clock than so many leaps.
const LEAPS_SKIPPED: u64 = 1 << 8;

/// What one group says about some rows.
struct Claim {
    group: GroupId,
    /// When they have arrived or left.
    since: Timestamp,
    /// `None`: they are here.
    to: Option<GroupId>,
    /// From when on the group has their versions. `None`: it may have removed its copy.
    history: Option<Timestamp>,
}

/// Rows that no group's table divides.
struct Piece {
    span: Span,
    /// The latest first. The first group always has one.
    claims: Vec<Claim>,
    /// One group owns the rows, the routes lead there, and no move is under way.
    is_settled: bool,
}

/// `groups` begins with the first group. `earlier` is a plan whose report was not delivered, or
/// that another loss has interrupted.
pub(super) fn plan(
    engine: &Arc<dyn Engine>,
    groups: &[GroupId],
    (options, catalog): (&RepairOptions, Option<DatabaseCatalog>),
    earlier: Option<Plan>,
) -> Result<Plan, StoreFailure> {
    let groups = &super::open(engine, groups)?[..];
    let earlier = earlier.unwrap_or_default();
    let (first, first_reader) = &groups[0];
    let mut pieces = pieces(groups)?;
    pieces.retain(|piece| piece.claims[0].to.is_none_or(|to| !options.lost.contains(&to)));
    let tails = tails(groups, &pieces)?;
    let leap = leap(groups.iter().map(|(_, reader)| reader.feature_level()).max().unwrap_or(0));
    let lacks_move = |tail: &LostTail| {
        !planted(Bug::LostMoveIgnored) && pieces.iter().any(|piece| piece.has_moved_in(tail, leap))
    };
    let torn: Vec<_> = tails.iter().filter(|tail| tail.is_torn || lacks_move(tail)).collect();
    let begun = earlier.until.filter(|_| !earlier.is_applied);
    let needed = torn.iter().map(|tail| tail.complete_until).chain(begun).min();
    let rolls_back = options.torn != TornTransactions::Keep || begun.is_some();
    // A rollback that was interrupted has left its databases between two states.
    let mut databases = match catalog.filter(|_| rolls_back && begun.is_none()) {
        Some(catalog) => Databases::read(catalog, Reader::open(engine, *first)?, groups, &torn)?,
        None => Databases::default(),
    };
    let own_pieces = own_pieces(&mut databases, &pieces);
    let common: Vec<&Piece> =
        pieces.iter().filter(|piece| !own_pieces.contains_key(&piece.span)).collect();
    let until = needed.filter(|_| rolls_back).and_then(|needed| last_restorable(&common, needed));
    let until_of = |piece: &Piece| until.and(own_pieces.get(&piece.span).copied().unwrap_or(until));
    let assignments: Vec<_> =
        pieces.iter().filter_map(|piece| piece.assign(until_of(piece))).collect();

    let mut findings = earlier.findings;
    let lost = assignments.iter().filter(|one| one.is_lost);
    findings.lost_rows.extend(lost.map(|one| one.span.clone()));
    let lacks_rows = until.is_none() && pieces.iter().any(|one| one.claims[0].history.is_none());
    findings.is_torn |= needed.is_some() != until.is_some() || lacks_rows;
    findings.has_lost_moves |= lacks_rows || tails.iter().any(lacks_move);

    let mut used = vec![*first];
    used.extend(first_reader.groups());
    for (group, reader) in groups {
        let has_joined =
            reader.horizon() > Timestamp(0) || assignments.iter().any(|one| one.owner == *group);
        used.extend((has_joined && !used.contains(group)).then_some(*group));
    }
    findings.has_old_sequences |=
        used.len() > 1 && (until.is_some() || tails.iter().any(|tail| tail.group == *first));
    let clock = groups.iter().map(|(_, reader)| reader.clock()).fold(earlier.at, Timestamp::max);
    let fences = groups.iter().filter_map(|(group, reader)| Some((*group, reader.fence()?.id)));
    let definitions_until =
        torn.iter().find(|tail| tail.group == *first).map(|it| it.complete_until);
    Ok(Plan {
        at: Timestamp(clock.0 + LEAPS_SKIPPED * leap),
        fences: fences.collect(),
        groups: used,
        until,
        definitions_until,
        cuts: until.map(|common| databases.cuts(definitions_until, common)).unwrap_or_default(),
        assignments,
        is_applied: false,
        findings,
    })
}

/// Keeps the databases whose homes have their rows as of their own cuts. Returns the pieces that
/// have only such rows, with those cuts.
fn own_pieces(databases: &mut Databases, pieces: &[Piece]) -> BTreeMap<Span, Option<Timestamp>> {
    let mut own_pieces = BTreeMap::new();
    for own in std::mem::take(&mut databases.whole) {
        let spans = own.rows.spans();
        let met = || pieces.iter().filter(|piece| spans.iter().any(|span| span.meets(&piece.span)));
        let has_versions = |piece: &Piece| {
            let last = &piece.claims[0];
            (last.group, last.to) == (own.home, None)
                && own.until.is_none_or(|until| {
                    last.since <= until && piece.source_at(until) == Some(own.home)
                })
        };
        if !met().all(has_versions) {
            databases.others.push(own.rows);
            continue;
        }
        let is_inside = |piece: &&Piece| {
            spans.iter().any(|span| span.start <= piece.span.start && piece.span.end <= span.end)
        };
        own_pieces.extend(met().filter(is_inside).map(|piece| (piece.span.clone(), own.until)));
        databases.whole.push(own);
    }
    own_pieces
}

/// The last timestamp up to `needed` whose versions exist of all rows.
///
/// A new group has none from before it came into use. Its rows may still have a copy from before
/// they went there.
fn last_restorable(pieces: &[&Piece], needed: Timestamp) -> Option<Timestamp> {
    let mut until = needed;
    while let Some(piece) = pieces.iter().find(|piece| piece.source_at(until).is_none()) {
        let moves = piece.claims.iter().map(|claim| claim.since).filter(|since| *since <= until);
        until = Timestamp(moves.max()?.0.checked_sub(1)?);
    }
    Some(until)
}

/// What the revived groups may lack.
///
/// The clock of a group that had no rows yet says nothing. Its losses begin with the first rows
/// that went there, or with the first decision that another group waits for. Rows that have come
/// back have brought their commits.
fn tails(groups: &[(GroupId, Reader)], pieces: &[Piece]) -> Result<Vec<LostTail>, StoreFailure> {
    let (_, first) = &groups[0];
    let has_begun = |tail: &LostTail| {
        let mut own = groups[1..].iter().filter(|(group, _)| *group == tail.group);
        own.all(|(_, reader)| reader.horizon() > Timestamp(0))
    };
    let (mut tails, unused): (Vec<_>, Vec<_>) =
        sql_rows::lost_tails(groups)?.into_iter().partition(has_begun);
    // A revived group may have forgotten that it has sent rows.
    let forgotten = tails.iter().map(|tail| tail.complete_until).min();
    let mut held = Vec::new();
    for (_, reader) in groups {
        held.extend(reader.held()?);
    }
    for tail in unused {
        let since = if first.groups().contains(&tail.group) {
            let claims = pieces.iter().flat_map(|piece| &piece.claims);
            let sent = claims.filter(|claim| claim.to == Some(tail.group)).map(|claim| claim.since);
            let undecided = held.iter().filter(|(holder, _)| holder.decided_in == tail.group);
            let traces = sent.chain(undecided.map(|(_, prepared)| *prepared));
            traces.map(|at| Timestamp(at.0 - 1)).chain(forgotten).min()
        } else {
            first.fence().filter(|fence| fence.is_revived).map(|_| first.clock())
        };
        tails.extend(since.map(|complete_until| LostTail { complete_until, ..tail }));
    }
    Ok(tails)
}

fn pieces(groups: &[(GroupId, Reader)]) -> Result<Vec<Piece>, StoreFailure> {
    let tables = groups.iter().map(|(group, reader)| Ok((*group, reader.shards()?)));
    let tables: Vec<(GroupId, ShardTable)> = tables.collect::<Result<_, StoreFailure>>()?;
    let routes = Routes::new(&tables);
    let shards = tables.iter().flat_map(|(_, table)| table.iter().map(|shard| shard.span));
    let spans = shards.chain(routes.all().into_iter().map(|(span, _)| span));
    let borders: BTreeSet<Bytes> = spans.flat_map(|span| [span.start, span.end]).collect();
    let piece = |(start, end): (&Bytes, &Bytes)| {
        let span = Span { start: start.clone(), end: end.clone() };
        let (mut claims, mut is_moving) = (Vec::new(), false);
        for ((group, reader), (_, table)) in groups.iter().zip(&tables) {
            let original = (*group == groups[0].0).then_some(Place::Here { since: Timestamp(0) });
            let Some(place) = table.pieces(&span)[0].1.or(original) else { continue };
            is_moving |= match place {
                Place::Here { .. } => false,
                Place::Arriving { id, .. } => id != ABANDONED,
                Place::Away { has_arrived, .. } => !has_arrived,
            };
            claims.extend(Claim::of(*group, place, reader.horizon()));
        }
        claims.sort_by_key(|claim| Reverse((claim.since, claim.to.is_none())));
        let is_settled = routes.of(start) == Route::In(claims.first()?.group)
            && !is_moving
            && claims[1..].iter().all(|claim| claim.to.is_some());
        Some(Piece { span, claims, is_settled })
    };
    Ok(borders.iter().zip(borders.iter().skip(1)).filter_map(piece).collect())
}

impl Claim {
    fn of(group: GroupId, place: Place, horizon: Timestamp) -> Option<Claim> {
        let (since, to, has_copy) = match place {
            Place::Here { since } => (since, None, true),
            Place::Away { to, since, has_arrived } => {
                (since, Some(to), !has_arrived || horizon < since)
            }
            Place::Arriving { gone, .. } => gone.map(|(to, since)| (since, Some(to), false))?,
        };
        Some(Claim { group, since, to, history: has_copy.then_some(horizon) })
    }
}

impl Piece {
    /// Whether the rows may have left a revived group with a part of a commit that it has lost.
    ///
    /// Later moves overwrite the traces of earlier ones, so each move counts. The exception is one
    /// that two groups confirm, and that has followed the leap over a silent group.
    fn has_moved_in(&self, tail: &LostTail, leap: u64) -> bool {
        let is_own = |claim: &Claim| claim.group == tail.group;
        let is_unrelated = |claim: &Claim| {
            let mut others = self.claims.iter().filter(|other| other.group != claim.group);
            claim.since.0 >= tail.complete_until.0 + leap
                && (claim.to.is_some()
                    || others.any(|other| other.since == claim.since && !is_own(other)))
        };
        let is_later = |claim: &Claim| claim.since > tail.complete_until && !is_unrelated(claim);
        self.claims.iter().any(is_later)
            || self.claims[1..].iter().any(|claim| is_own(claim) && claim.to.is_none())
    }

    /// The group that has the versions of this timestamp.
    fn source_at(&self, until: Timestamp) -> Option<GroupId> {
        let has_them = |(rank, claim): &(usize, &Claim)| {
            claim.history.is_some_and(|from| from <= until)
                && (*rank == 0 || claim.to.is_none() || claim.since > until)
        };
        self.claims.iter().enumerate().find(has_them).map(|(_, claim)| claim.group)
    }

    /// A move that was under way ends with the rows in their old group.
    fn assign(&self, until: Option<Timestamp>) -> Option<Assignment> {
        let source = match until {
            Some(until) => self.source_at(until),
            None => self.claims.iter().find(|one| one.history.is_some()).map(|one| one.group),
        };
        let owner = source.unwrap_or(self.claims[0].group);
        let stays = self.is_settled && owner == self.claims[0].group;
        (!stays).then(|| Assignment { span: self.span.clone(), owner, is_lost: source.is_none() })
    }
}
