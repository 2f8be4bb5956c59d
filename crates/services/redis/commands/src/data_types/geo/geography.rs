//! Places on the earth: how a place becomes a score, distances, and the cells around a place.
//!
//! A score interleaves the bits of latitude and longitude (a geohash of 52 bits), so places within
//! a cell of the grid have consecutive scores.

pub(crate) const LONGITUDE_MAX: f64 = 180.0;
pub(crate) const LATITUDE_MAX: f64 = 85.051_128_78;
const EARTH_RADIUS: f64 = 6_372_797.560_856;
/// Half the earth's circumference on a map of Mercator.
const MERCATOR_MAX: f64 = 20_037_726.37;
/// Bits of each coordinate in a score.
const BITS: u32 = 26;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Place {
    pub(crate) longitude: f64,
    pub(crate) latitude: f64,
}

/// A cell of the grid with so many bits of each coordinate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    longitude: u32,
    latitude: u32,
    bits: u32,
}

/// Spreads the bits of a number to the even places.
fn spread(number: u32) -> u64 {
    let mut bits = u64::from(number);
    for (shift, mask) in [
        (16, 0x0000_ffff_0000_ffff),
        (8, 0x00ff_00ff_00ff_00ff),
        (4, 0x0f0f_0f0f_0f0f_0f0f),
        (2, 0x3333_3333_3333_3333),
        (1, 0x5555_5555_5555_5555),
    ] {
        bits = (bits | bits << shift) & mask;
    }
    bits
}

fn gather(bits: u64) -> u32 {
    let mut bits = bits & 0x5555_5555_5555_5555;
    for (shift, mask) in [
        (1, 0x3333_3333_3333_3333),
        (2, 0x0f0f_0f0f_0f0f_0f0f),
        (4, 0x00ff_00ff_00ff_00ff),
        (8, 0x0000_ffff_0000_ffff),
        (16, 0x0000_0000_ffff_ffff),
    ] {
        bits = (bits | bits >> shift) & mask;
    }
    bits as u32
}

fn cell_number(value: f64, most: f64, bits: u32) -> u32 {
    ((value + most) / (2.0 * most) * f64::from(1_u32 << bits)) as u32
}

impl Place {
    pub(crate) fn is_valid(self) -> bool {
        self.longitude.abs() <= LONGITUDE_MAX && self.latitude.abs() <= LATITUDE_MAX
    }

    pub(crate) fn score(self) -> f64 {
        Cell::around(self, BITS).number() as f64
    }

    /// The middle of the smallest cell.
    pub(crate) fn of_score(score: f64) -> Place {
        // Other members of the set may have any score.
        let is_place = (0.0..(1_u64 << (2 * BITS)) as f64).contains(&score);
        let number = if is_place { score as u64 } else { 0 };
        let (latitude, longitude) = (gather(number), gather(number >> 1));
        let [west, south, east, north] = Cell { longitude, latitude, bits: BITS }.bounds();
        Place {
            longitude: f64::midpoint(west, east).clamp(-LONGITUDE_MAX, LONGITUDE_MAX),
            latitude: f64::midpoint(south, north).clamp(-LATITUDE_MAX, LATITUDE_MAX),
        }
    }

    /// The usual text of a place. Unlike scores, it covers the poles.
    pub(crate) fn text(self) -> String {
        const ALPHABET: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let latitude = cell_number(self.latitude, 90.0, BITS);
        let longitude = cell_number(self.longitude, LONGITUDE_MAX, BITS);
        let number = spread(latitude) | spread(longitude) << 1;
        // There are 52 bits, and the last letter has none of them.
        let letters = (1..=10).map(|place| number >> (52 - place * 5) & 0x1f).chain([0]);
        letters.map(|letter| char::from(ALPHABET[letter as usize])).collect()
    }

    /// Metres along the surface, by the haversine formula.
    pub(crate) fn distance(self, other: Place) -> f64 {
        let half = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if half == 0.0 {
            return latitude_distance(self.latitude, other.latitude);
        }
        let (one, two) = (self.latitude.to_radians(), other.latitude.to_radians());
        let height = ((two - one) / 2.0).sin();
        let sum = height * height + one.cos() * two.cos() * half * half;
        2.0 * EARTH_RADIUS * sum.sqrt().asin()
    }
}

fn latitude_distance(one: f64, other: f64) -> f64 {
    EARTH_RADIUS * (other.to_radians() - one.to_radians()).abs()
}

/// What a search covers, in metres.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

impl Shape {
    /// The distance from the centre, if the place is within the shape.
    pub(crate) fn distance(self, centre: Place, place: Place) -> Option<f64> {
        let distance = || centre.distance(place);
        match self {
            Shape::Circle { radius } => Some(distance()).filter(|distance| *distance <= radius),
            Shape::Box { width, height } => {
                let beside = Place { longitude: centre.longitude, latitude: place.latitude };
                let is_within = latitude_distance(place.latitude, centre.latitude) <= height / 2.0
                    && place.distance(beside) <= width / 2.0;
                is_within.then(distance)
            }
        }
    }

    fn radius(self) -> f64 {
        match self {
            Shape::Circle { radius } => radius,
            Shape::Box { width, height } => (width / 2.0).hypot(height / 2.0),
        }
    }

    /// West, south, east and north of the shape around a place.
    fn bounds(self, centre: Place) -> [f64; 4] {
        let (width, height) = match self {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        };
        let up = (height / EARTH_RADIUS).to_degrees();
        // The side that is nearer to a pole spans more degrees, and a pole has all of them.
        let edge = centre.latitude.abs() + up;
        let aside = match edge < 90.0 {
            true => (width / EARTH_RADIUS / edge.to_radians().cos()).to_degrees(),
            false => 2.0 * LONGITUDE_MAX,
        };
        let Place { longitude, latitude } = centre;
        [longitude - aside, latitude - up, longitude + aside, latitude + up]
    }

    /// Cells that cover the shape around a place, the middle one first.
    pub(crate) fn cells(self, centre: Place) -> Vec<Cell> {
        let bounds = self.bounds(centre);
        let mut bits = bits_for(self.radius(), centre.latitude);
        // Larger cells are needed if the neighbours end within the shape.
        while bits > 1 && !Cell::around(centre, bits).reaches(bounds) {
            bits -= 1;
        }
        let middle = Cell::around(centre, bits);
        let [west, south, east, north] = middle.bounds();
        // The directions of the middle cell in which the shape leaves it.
        let leaves = |x: i32, y: i32| {
            bits < 2
                || !(y < 0 && south < bounds[1]
                    || y > 0 && north > bounds[3]
                    || x < 0 && west < bounds[0]
                    || x > 0 && east > bounds[2])
        };
        const AROUND: [(i32, i32); 9] =
            [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];
        let mut cells = Vec::new();
        for (x, y) in AROUND.into_iter().filter(|(x, y)| leaves(*x, *y)) {
            let cell = middle.neighbour(x, y);
            if !cells.contains(&cell) {
                cells.push(cell);
            }
        }
        cells
    }
}

/// Bits of cells that are about as large as the radius.
fn bits_for(mut radius: f64, latitude: f64) -> u32 {
    if radius <= 0.0 {
        return BITS;
    }
    let mut bits = 1_i32;
    while radius < MERCATOR_MAX {
        radius *= 2.0;
        bits += 1;
    }
    // Towards the poles, cells are narrow.
    let narrow = i32::from(latitude.abs() > 66.0) + i32::from(latitude.abs() > 80.0);
    (bits - 2 - narrow).clamp(1, BITS as i32) as u32
}

impl Cell {
    fn around(place: Place, bits: u32) -> Cell {
        let most = (1 << bits) - 1;
        Cell {
            longitude: cell_number(place.longitude, LONGITUDE_MAX, bits).min(most),
            latitude: cell_number(place.latitude, LATITUDE_MAX, bits).min(most),
            bits,
        }
    }

    fn number(self) -> u64 {
        spread(self.latitude) | spread(self.longitude) << 1
    }

    /// The least score in the cell, and the first one behind it.
    pub(crate) fn scores(self) -> (f64, f64) {
        let shift = 2 * (BITS - self.bits);
        let number = self.number();
        ((number << shift) as f64, ((number + 1) << shift) as f64)
    }

    /// West, south, east and north.
    fn bounds(self) -> [f64; 4] {
        let cells = f64::from(1_u32 << self.bits);
        let at = |number: u32, most: f64| f64::from(number) / cells * 2.0 * most - most;
        [
            at(self.longitude, LONGITUDE_MAX),
            at(self.latitude, LATITUDE_MAX),
            at(self.longitude + 1, LONGITUDE_MAX),
            at(self.latitude + 1, LATITUDE_MAX),
        ]
    }

    fn neighbour(self, x: i32, y: i32) -> Cell {
        let mask = (1 << self.bits) - 1;
        Cell {
            longitude: self.longitude.wrapping_add_signed(x) & mask,
            latitude: self.latitude.wrapping_add_signed(y) & mask,
            bits: self.bits,
        }
    }

    /// Whether the cells around this one cover these bounds.
    fn reaches(self, bounds: [f64; 4]) -> bool {
        let [west, south, east, north] = self.bounds();
        let (width, height) = (east - west, north - south);
        west - width <= bounds[0]
            && south - height <= bounds[1]
            && east + width >= bounds[2]
            && north + height >= bounds[3]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_found_in_the_cells_around_another() {
        let mut random = 1_u64;
        let mut next = |most: f64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 11) as f64 / (1_u64 << 53) as f64 * 2.0 * most - most
        };
        let mut found = 0;
        for _ in 0..200_000 {
            let centre = Place { longitude: next(180.0), latitude: next(85.0) };
            let near = 10_f64.powf(next(1.7));
            let place = Place {
                longitude: (centre.longitude + next(near)).clamp(-180.0, 180.0),
                latitude: (centre.latitude + next(near)).clamp(-85.0, 85.0),
            };
            let radius = centre.distance(place) * 1.01;
            if (centre.longitude - place.longitude).abs() > 180.0 {
                continue;
            }
            let (score, shape) = (place.score(), Shape::Circle { radius });
            let cells = shape.cells(centre);
            let is_there = cells.iter().map(|cell| cell.scores());
            let is_there = is_there.into_iter().any(|(from, to)| from <= score && score < to);
            assert!(is_there, "{centre:?} {place:?} {cells:?}");
            found += 1;
        }
        assert!(found > 150_000);
    }
}
