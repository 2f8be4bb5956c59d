//! Cells: the entries of a GiST index on ranges, points, boxes and circles, as ordinary sorted
//! keys.
//!
//! A cell is a *class*, which bounds the size of a value, and then the place where the value
//! begins. A range of at most an hour that overlaps noon begins between eleven and noon. So a
//! search reads one span for each class in use. The place of a shape interleaves the bits of its
//! coordinates (Z-order: Morton, 1966), so a few spans cover a rectangle.
//!
//! A row has one entry for each key of the index. That of a scalar key is a hash of its value and
//! the cell of the first other key, so `room = 7 and during && …` reads only the bookings of that
//! room.
//!
//! Invariant: bounds and coordinates are rounded in a way that keeps their order, and each search
//! is inclusive. So it finds too many rows at worst. The cell of a value never changes.

use mutants::{Bug, planted};
use sql_types::geometry::{bounding_box, is_geometric};
use sql_types::value::data_type::{is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::KeyFormat;
use sql_types::value::range::{self, Range};

use super::{Element, LEAF};
use crate::catalog::{Index, Structure};

/// The feature level from which such indexes are built.
pub(crate) const CELLS_LEVEL: u32 = 8;

/// The class of points, and that of empty ranges.
pub(crate) const POINT: u8 = 0;
const EMPTY: u8 = 0;
/// The sizes of the classes from 1 to `LARGEST` grow by a factor of four. `UNIT` has those below 1.
const UNIT: i32 = 41;
const LARGEST: u8 = 140;
/// A range without a lower bound lies at its upper one.
const OPEN_BELOW: u8 = 250;
/// A range without an upper bound, or a shape without a finite size.
const ENDLESS: u8 = 251;
const NULL: u8 = 255;

/// Steps of a coordinate in one unit. Coordinates beyond 2^35 share the outermost step.
const STEPS: f64 = (1 << 28) as f64;
/// Squares that cover a rectangle, at most.
const SQUARES_MAX: u128 = 12;
/// Shapes compare with a tolerance of 1e-6, and their distances are rounded.
const MARGIN: f64 = 2e-6;
const RELATIVE_MARGIN: f64 = 1e-12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyKind {
    Scalar,
    /// Or a multirange, which counts with all that lies between its ends.
    Range,
    Shape,
}

/// What a search asks of a range or shape.
#[derive(Clone, Copy)]
pub(crate) enum Region {
    /// The ends of a range.
    Overlaps([f64; 2]),
    Contains([f64; 2]),
    /// `None` stands for the empty range.
    Within(Option<[f64; 2]>),
    /// The least x and y, and the greatest ones.
    Meets([f64; 4]),
    All,
    Nothing,
}

impl KeyKind {
    /// `None` for a type that has no cells.
    pub(crate) fn of_area(data_type: u32) -> Option<Self> {
        let Some(bound) = range::bound_type(range::range_of(data_type).unwrap_or(data_type)) else {
            return is_geometric(data_type).then_some(Self::Shape);
        };
        let numbers = [oid::NUMERIC, oid::FLOAT4, oid::FLOAT8];
        let times = [oid::DATE, oid::TIME, oid::TIMESTAMP, oid::TIMESTAMPTZ];
        (is_integer(bound) || numbers.contains(&bound) || times.contains(&bound))
            .then_some(Self::Range)
    }

    pub(crate) fn serves(self, operator: &str) -> bool {
        match self {
            Self::Scalar => operator == "=",
            Self::Range => matches!(operator, "&&" | "-|-" | "@>" | "<@" | "="),
            // Equal shapes only have the same area.
            Self::Shape => matches!(operator, "&&" | "@>" | "<@" | "~="),
        }
    }
}

impl Structure {
    /// For keys of these kinds. `None` unless one of them is a range or shape.
    pub(crate) fn of_cells(kinds: &[KeyKind]) -> Option<Self> {
        let bits = |wanted| {
            kinds.iter().rev().fold(0, |bits, kind| bits << 1 | u32::from(*kind == wanted))
        };
        let (ranges, shapes) = (bits(KeyKind::Range), bits(KeyKind::Shape));
        (kinds.len() <= u32::BITS as usize && ranges | shapes != 0)
            .then_some(Self::Cells { ranges, shapes })
    }
}

impl Index {
    /// `None` unless its entries are cells.
    pub(crate) fn key_kind(&self, position: usize) -> Option<KeyKind> {
        let Some(Structure::Cells { ranges, shapes }) = self.structure else { return None };
        Some(match [ranges, shapes].map(|bits| bits >> position & 1) {
            [1, _] => KeyKind::Range,
            [_, 1] => KeyKind::Shape,
            _ => KeyKind::Scalar,
        })
    }

    pub(crate) fn has_cells(&self) -> bool {
        self.key_kind(0).is_some()
    }

    /// The key whose cell follows the hash of each scalar one.
    pub(crate) fn first_area(&self) -> usize {
        (0..self.keys.len())
            .position(|key| self.key_kind(key) != Some(KeyKind::Scalar))
            .unwrap_or(0)
    }

    /// The element of a row for one key. `values` are those of all keys.
    pub(crate) fn cell_element(&self, position: usize, values: &[Datum]) -> Option<Element> {
        let value = Some(&values[position]).filter(|value| !value.is_null())?;
        Some(match self.key_kind(position)? {
            KeyKind::Range => cell_of_range(ends_of(value)),
            KeyKind::Shape => cell_of_shape(bounding_box(value)),
            KeyKind::Scalar => {
                let cell = self.cell_element(self.first_area(), values).unwrap_or(vec![NULL]);
                [hash_of(value), cell].concat()
            }
        })
    }
}

pub(crate) fn hash_of(scalar: &Datum) -> Element {
    LEAF.datum(scalar, KeyFormat::Canonical).0.to_be_bytes().into()
}

impl Region {
    /// For `key operator value`.
    pub(crate) fn of(kind: KeyKind, operator: &str, value: &Datum) -> Self {
        match (kind, operator) {
            _ if value.is_null() => Self::Nothing,
            (KeyKind::Shape, _) => Self::around(bounding_box(value), 0.0),
            (_, "<@" | "=") => Self::Within(ends_of(value)),
            (_, "@>") => ends_of(value).map_or(Self::All, Self::Contains),
            _ => ends_of(value).map_or(Self::Nothing, Self::Overlaps),
        }
    }

    /// The shapes up to a distance from a rectangle.
    pub(crate) fn around(corners: [f64; 4], distance: f64) -> Self {
        let extent = corners.iter().map(|number| number.abs()).sum::<f64>() + distance;
        let margin = distance + MARGIN + RELATIVE_MARGIN * extent;
        let [x, y, x2, y2] = corners;
        match margin.is_finite() && x <= x2 && y <= y2 {
            true => Self::Meets([x - margin, y - margin, x2 + margin, y2 + margin]),
            false => Self::All,
        }
    }

    /// The first and last cells of the runs that can have its values, within one class.
    pub(crate) fn runs(self, class: u8) -> Vec<super::Range> {
        let (least, most) = (f64::NEG_INFINITY, f64::INFINITY);
        let size = if class <= LARGEST { size_of_class(class) } else { most };
        let size = if planted(Bug::CellsNotWidened) { 0.0 } else { size };
        let [first, last] = match (self, class) {
            (Self::Nothing, _) | (_, NULL) => return Vec::new(),
            (Self::All, _) | (Self::Within(_), EMPTY) | (Self::Meets(_), ENDLESS) => {
                return vec![(vec![class], vec![class])];
            }
            (Self::Meets([x, y, x2, y2]), _) => {
                let size = if class == POINT { 0.0 } else { size };
                return squares(class, [x - size, y - size, x2, y2].map(step_of));
            }
            (Self::Within(None), _) | (_, EMPTY) => return Vec::new(),
            (Self::Overlaps([from, _]) | Self::Within(Some([from, _])), OPEN_BELOW) => [from, most],
            (Self::Contains([_, to]), OPEN_BELOW) => [to, most],
            (Self::Within(Some(ends)), _) => ends,
            (Self::Overlaps([_, to]), ENDLESS) => [least, to],
            (Self::Contains([from, _]), ENDLESS) => [least, from],
            (Self::Overlaps([from, to]), _) => [from - size, to],
            (Self::Contains([from, to]), _) => [to - size, from],
        };
        Vec::from_iter((first <= last).then(|| (cell_at(class, first), cell_at(class, last))))
    }
}

/// Of a range, a multirange or a single bound. `None` if it is empty.
fn ends_of(value: &Datum) -> Option<[f64; 2]> {
    // NaN is greater than all numbers.
    let number =
        |bound: &Datum| Some(bound.as_float()).filter(|it| !it.is_nan()).unwrap_or(f64::INFINITY);
    let Datum::Record(record) = value else { return Some([number(value); 2]) };
    let (first, last) = match &record.values[..] {
        [_, first @ Datum::Record(_), ..] => (first, record.values.last()?),
        _ => (value, value),
    };
    let (lower, upper) = (Range::of(first).0?.0.value, Range::of(last).0?.1.value);
    Some([
        lower.as_ref().map_or(f64::NEG_INFINITY, number),
        upper.as_ref().map_or(f64::INFINITY, number),
    ])
}

fn cell_of_range(ends: Option<[f64; 2]>) -> Element {
    match ends {
        None => vec![EMPTY],
        Some([f64::NEG_INFINITY, upper]) => cell_at(OPEN_BELOW, upper),
        Some([lower, upper]) => cell_at(class_of(upper - lower).unwrap_or(ENDLESS), lower),
    }
}

fn cell_of_shape([x, y, x2, y2]: [f64; 4]) -> Element {
    let class = match [x2 - x, y2 - y] {
        [0.0, 0.0] => Some(POINT),
        [width, height] => class_of(width).zip(class_of(height)).map(|(one, other)| one.max(other)),
    };
    class.map_or(vec![ENDLESS], |class| point_cell(class, x, y))
}

/// The least class whose size is greater.
fn class_of(size: f64) -> Option<u8> {
    let exponent = (size.abs().to_bits() >> 52) as i32 - 1023;
    let class = u8::try_from(((exponent + 2).div_euclid(2) + UNIT).max(1)).ok();
    class.filter(|class| *class <= LARGEST && size >= 0.0)
}

fn size_of_class(class: u8) -> f64 {
    f64::from_bits(((1023 + 2 * (i32::from(class) - UNIT)) as u64) << 52)
}

fn cell_at(class: u8, place: f64) -> Element {
    // Adding zero makes -0 and 0 one place.
    let bits = (place + 0.0).to_bits();
    let sorted = if bits >> 63 == 0 { bits | 1 << 63 } else { !bits };
    [&[class][..], &sorted.to_be_bytes()].concat()
}

fn step_of(coordinate: f64) -> u64 {
    ((coordinate * STEPS).floor() as i64).cast_unsigned() ^ 1 << 63
}

fn interleaved(x: u64, y: u64) -> u128 {
    let spread =
        |steps: u64| (0..64).fold(0, |all, bit| all | u128::from(steps >> bit & 1) << (2 * bit));
    spread(x) << 1 | spread(y)
}

fn z_cell(class: u8, place: u128) -> Element {
    [&[class][..], &place.to_be_bytes()].concat()
}

pub(crate) fn point_cell(class: u8, x: f64, y: f64) -> Element {
    z_cell(class, interleaved(step_of(x), step_of(y)))
}

/// The coordinates, about, of the bytes that follow the class of a shape.
pub(crate) fn point_at(bytes: &[u8]) -> Option<[f64; 2]> {
    let place = u128::from_be_bytes(*bytes.first_chunk()?);
    let steps =
        |place: u128| (0..64).fold(0, |all, bit| all | ((place >> (2 * bit) & 1) as u64) << bit);
    Some([place >> 1, place].map(|place| (steps(place) ^ 1 << 63).cast_signed() as f64 / STEPS))
}

/// Covers a rectangle of steps with the smallest squares of which few enough do.
fn squares(class: u8, [x, y, x2, y2]: [u64; 4]) -> Vec<super::Range> {
    let along = |from: u64, to: u64, bits: u32| u128::from((to >> bits) - (from >> bits)) + 1;
    let are_few =
        |bits: &u32| along(x, x2, *bits).saturating_mul(along(y, y2, *bits)) <= SQUARES_MAX;
    let bits = (0..63).find(are_few).unwrap_or(63);
    let mut runs: Vec<[u128; 2]> = Vec::new();
    for column in x >> bits..=x2 >> bits {
        let firsts = (y >> bits..=y2 >> bits).map(|row| interleaved(column << bits, row << bits));
        runs.extend(firsts.map(|first| [first, first | ((1 << (2 * bits)) - 1)]));
    }
    runs.sort_unstable();
    runs.dedup_by(|next, run| {
        let follows = run[1] + 1 == next[0];
        run[1] = if follows { next[1] } else { run[1] };
        follows
    });
    runs.into_iter().map(|[first, last]| (z_cell(class, first), z_cell(class, last))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NUMBERS: [f64; 13] = [
        f64::NEG_INFINITY,
        -1e300,
        -4e10,
        -4.0,
        -1e-9,
        -0.0,
        0.0,
        0.25,
        1.0,
        5.0,
        9e18,
        1e300,
        f64::INFINITY,
    ];

    fn intervals() -> impl Iterator<Item = [f64; 2]> + Clone {
        let all = NUMBERS.into_iter().flat_map(|from| NUMBERS.map(|to| [from, to]));
        all.filter(|[from, to]| from <= to)
    }

    fn finds(region: Region, cell: &Element) -> bool {
        let has_it = |(first, last): &super::super::Range| {
            first <= cell && (cell <= last || cell.starts_with(last))
        };
        region.runs(cell[0]).iter().any(has_it)
    }

    #[test]
    fn a_search_finds_each_range_that_it_asks_for() {
        for (own, asked) in intervals().flat_map(|own| intervals().map(move |asked| (own, asked))) {
            let is_within =
                |[from, to]: [f64; 2], [least, most]: [f64; 2]| least <= from && to <= most;
            for (holds, region) in [
                (own[0] <= asked[1] && asked[0] <= own[1], Region::Overlaps(asked)),
                (is_within(asked, own), Region::Contains(asked)),
                (is_within(own, asked), Region::Within(Some(asked))),
            ] {
                assert!(!holds || finds(region, &cell_of_range(Some(own))), "{own:?} {asked:?}");
            }
        }
    }

    #[test]
    fn a_search_finds_each_box_that_it_meets() {
        for (own, asked) in intervals().flat_map(|own| intervals().map(move |asked| (own, asked))) {
            let cell = cell_of_shape([own[0], -1.0, own[1], -1.0]);
            let region = Region::around([asked[0], -1.0, asked[1], 2.0], 0.0);
            assert!(
                own[0] > asked[1] || asked[0] > own[1] || finds(region, &cell),
                "{own:?} {asked:?}"
            );
        }
        assert_eq!(point_at(&point_cell(POINT, -2.5, 7.0)[1..]), Some([-2.5, 7.0]));
    }
}
