//! Ranking: how well a text meets a query, by the weights and distances of what is found.
//!
//! The formulas are PostgreSQL's, with single precision where it has that, so that its order of
//! results comes out.

use std::collections::BTreeMap;

use super::matching::{Text, found, has_weight, holds};
use super::query::{Node, Operand, Operator};
use super::vector::{LAST_POSITION, Lexeme, Position};

/// Of D, C, B and A.
pub const WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

/// What a rank is divided by: bits of the argument `normalization`.
const BY_LOG_OF_LENGTH: i64 = 1;
const BY_LENGTH: i64 = 2;
const BY_DISTANCE_OF_COVERS: i64 = 4;
const BY_LEXEMES: i64 = 8;
const BY_LOG_OF_LEXEMES: i64 = 16;
const BY_ITSELF: i64 = 32;

/// Words of a text, as far as they have positions.
fn length(lexemes: &[Lexeme<'_>]) -> f64 {
    lexemes.iter().map(|lexeme| lexeme.positions().len().max(1)).sum::<usize>() as f64
}

/// Operands that differ in their texts, sorted.
fn distinct(query: &Node) -> Vec<&Operand> {
    let mut operands = Vec::new();
    query.operands(&mut operands);
    operands.sort_by(|one, other| one.text.cmp(&other.text));
    operands.dedup_by(|one, other| one.text == other.text);
    operands
}

/// `ts_rank`: by how often and with which weight lexemes are found.
pub fn rank(weights: &[f32; 4], lexemes: &[Lexeme<'_>], query: &Node, normalization: i64) -> f32 {
    if lexemes.is_empty() {
        return 0.0;
    }
    let operands = distinct(query);
    let wants_all = matches!(query, Node::Chain(Operator::And | Operator::Phrase, _));
    let mut rank = match wants_all && operands.len() > 1 {
        true => of_pairs(weights, lexemes, &operands).unwrap_or(1e-20),
        false => of_each(weights, lexemes, &operands),
    };
    let mut divide = |by: f64| rank = (f64::from(rank) / by) as f32;
    if normalization & BY_LOG_OF_LENGTH != 0 {
        divide((length(lexemes) + 1.0).ln() / 2_f64.ln());
    }
    if normalization & BY_LENGTH != 0 {
        divide(length(lexemes));
    }
    if normalization & BY_LEXEMES != 0 {
        divide(lexemes.len() as f64);
    }
    if normalization & BY_LOG_OF_LEXEMES != 0 {
        divide((lexemes.len() as f64 + 1.0).ln() / 2_f64.ln());
    }
    if normalization & BY_ITSELF != 0 {
        rank /= rank + 1.0;
    }
    rank
}

/// For words that need not be near each other: later occurrences count less.
fn of_each(weights: &[f32; 4], lexemes: &[Lexeme<'_>], operands: &[&Operand]) -> f32 {
    /// The sum of 1/n² for all n.
    const LIMIT: f64 = 1.644_934_066_85;
    let mut rank = 0.0_f32;
    for lexeme in operands.iter().flat_map(|operand| found(lexemes, operand)) {
        let positions = positions_or(*lexeme, Position::new(0, 0));
        let (mut sum, mut best, mut place_of_best) = (0.0_f32, -1.0_f32, 0);
        for (number, position) in positions.iter().enumerate() {
            let weight = weights[usize::from(position.weight())];
            sum += weight / ((number + 1) * (number + 1)) as f32;
            if weight > best {
                (best, place_of_best) = (weight, number);
            }
        }
        let square = ((place_of_best + 1) * (place_of_best + 1)) as f32;
        rank = (f64::from(rank) + f64::from(best + sum - best / square) / LIMIT) as f32;
    }
    if operands.is_empty() { rank } else { rank / operands.len() as f32 }
}

fn positions_or(lexeme: Lexeme<'_>, other: Position) -> Vec<Position> {
    match lexeme.has_positions() {
        true => lexeme.positions().collect(),
        false => vec![other],
    }
}

/// For words that belong together: each pair counts by its distance. `None` if there is none.
fn of_pairs(weights: &[f32; 4], lexemes: &[Lexeme<'_>], operands: &[&Operand]) -> Option<f32> {
    let nowhere = Position::new(usize::from(LAST_POSITION), 0);
    let mut rank = None;
    // The positions of each operand so far, and whether they are known.
    let mut before: Vec<(Vec<Position>, bool)> = Vec::new();
    for operand in operands {
        let mut own = None;
        for lexeme in found(lexemes, operand) {
            let positions = positions_or(*lexeme, nowhere);
            for (others, are_known) in &before {
                let is_open = !are_known || !lexeme.has_positions();
                for (one, other) in pairs(&positions, others) {
                    let distance = match one.place().abs_diff(other.place()) {
                        0 if is_open => LAST_POSITION + 1,
                        0 => continue,
                        distance => distance,
                    };
                    let weight = |position: Position| weights[usize::from(position.weight())];
                    let product = weight(one) * weight(other) * closeness(distance);
                    let pair = f64::from(product).sqrt() as f32;
                    rank = Some(match rank {
                        None => pair,
                        Some(rank) => {
                            let missed = (1.0 - f64::from(rank)) * (1.0 - f64::from(pair));
                            (1.0 - missed) as f32
                        }
                    });
                }
            }
            own = Some((positions, lexeme.has_positions()));
        }
        before.extend(own);
    }
    rank
}

fn pairs(ones: &[Position], others: &[Position]) -> impl Iterator<Item = (Position, Position)> {
    ones.iter().flat_map(|one| others.iter().map(|other| (*one, *other)))
}

fn closeness(distance: u16) -> f32 {
    if distance > 100 {
        return 1e-30;
    }
    let exponent = f64::from(f32::from(distance)) / 1.5 - 2.0;
    (1.0 / (1.005 + 0.05 * exponent.exp())) as f32
}

/// A place at which words of the query are.
struct Spot<'a> {
    position: Position,
    operands: Vec<&'a Operand>,
}

/// Where the operands are in a part of the text.
#[derive(Default)]
struct Extent {
    /// By the address of the operand. A query can have thousands.
    seen: BTreeMap<*const Operand, Vec<u16>>,
}

impl Extent {
    fn add(&mut self, spot: &Spot<'_>) {
        let place = spot.position.place();
        for &operand in &spot.operands {
            self.seen.entry(operand).or_default().push(place);
        }
    }

    fn of(&self, operand: &Operand) -> Option<&Vec<u16>> {
        self.seen.get(&std::ptr::from_ref(operand))
    }
}

impl Text for Extent {
    fn has(&self, operand: &Operand) -> bool {
        self.of(operand).is_some()
    }

    fn places(&self, operand: &Operand) -> Option<Vec<u16>> {
        let mut places = self.of(operand).cloned().unwrap_or_default();
        places.sort_unstable();
        places.dedup();
        Some(places)
    }
}

fn spots<'a>(lexemes: &[Lexeme<'_>], query: &'a Node) -> Vec<Spot<'a>> {
    let mut operands = Vec::new();
    query.operands(&mut operands);
    let mut all = Vec::new();
    for operand in operands {
        for lexeme in found(lexemes, operand) {
            let positions = lexeme.positions().filter(|position| has_weight(operand, *position));
            all.extend(positions.map(|position| (position, lexeme.text, operand)));
        }
    }
    all.sort_by_key(|(position, text, _)| (position.place(), position.weight(), *text));
    let mut spots: Vec<Spot<'a>> = Vec::new();
    let mut last = None;
    for (position, text, operand) in all {
        match spots.last_mut() {
            Some(spot) if last == Some((position, text)) => spot.operands.push(operand),
            _ => spots.push(Spot { position, operands: vec![operand] }),
        }
        last = Some((position, text));
    }
    spots
}

/// The next shortest row of places that meets the query, from `start` on.
fn cover(spots: &[Spot<'_>], query: &Node, start: usize) -> Option<(usize, usize)> {
    for start in start..spots.len() {
        let mut extent = Extent::default();
        let mut meets = |&spot: &usize| {
            extent.add(&spots[spot]);
            holds(query, &extent)
        };
        let end = (start..spots.len()).find(&mut meets)?;
        let mut extent = Extent::default();
        let mut meets = |&spot: &usize| {
            extent.add(&spots[spot]);
            holds(query, &extent)
        };
        // With negations, a shorter row may be none.
        if let Some(begin) = (start..=end).rev().find(&mut meets) {
            return Some((begin, end));
        }
    }
    None
}

/// Places that are looked at: more would take long.
const SPOTS: usize = 2048;

/// `ts_rank_cd`: by how close together the words of the query are.
pub fn cover_density(
    weights: &[f32; 4],
    lexemes: &[Lexeme<'_>],
    query: &Node,
    normalization: i64,
) -> f32 {
    let mut spots = spots(lexemes, query);
    spots.truncate(SPOTS);
    let (mut rank, mut distances, mut last_middle, mut covers) = (0.0, 0.0, 0.0, 0);
    let mut start = 0;
    while let Some((begin, end)) = cover(&spots, query, start) {
        let within = &spots[begin..=end];
        let cost = |spot: &Spot<'_>| 1.0 / f64::from(weights[usize::from(spot.position.weight())]);
        let density = within.len() as f64 / within.iter().map(cost).sum::<f64>();
        let [first, last] = [begin, end].map(|spot| usize::from(spots[spot].position.place()));
        // Behind the last position, distances are not known.
        let between = (last - first).checked_sub(end - begin).unwrap_or((end - begin) / 2);
        rank += density / (1 + between) as f64;
        let middle = (first + last) as f64 / 2.0;
        if covers > 0 && middle > last_middle {
            distances += 1.0 / (middle - last_middle);
        }
        last_middle = middle;
        covers += 1;
        start = begin + 1;
    }
    if normalization & BY_LOG_OF_LENGTH != 0 && !lexemes.is_empty() {
        rank /= (length(lexemes) + 1.0).ln();
    }
    if normalization & BY_LENGTH != 0 && !lexemes.is_empty() {
        rank /= length(lexemes);
    }
    if normalization & BY_DISTANCE_OF_COVERS != 0 && distances > 0.0 {
        rank /= f64::from(covers) / distances;
    }
    if normalization & BY_LEXEMES != 0 && !lexemes.is_empty() {
        rank /= lexemes.len() as f64;
    }
    if normalization & BY_LOG_OF_LEXEMES != 0 && !lexemes.is_empty() {
        rank /= (lexemes.len() as f64 + 1.0).ln() / 2_f64.ln();
    }
    if normalization & BY_ITSELF != 0 {
        rank /= rank + 1.0;
    }
    rank as f32
}
