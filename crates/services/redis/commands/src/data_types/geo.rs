//! Commands on places, which are members of sorted sets.

pub(crate) mod geography;

use crate::answer::Answer;
use crate::arguments::{Arguments, is_word};
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::data_types::geo::geography::{Place, Shape};
use crate::data_types::sorted_sets::algebra::put_all;
use crate::data_types::sorted_sets::condition_before_scores;
use crate::data_types::sorted_sets::scores::order_of;
use crate::data_types::sorted_sets::{
    add as add_scores, place as order_place, score_in, scored, sorted_set,
};
use crate::failure::{Failure, Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::keys::sort::store_option;
use crate::numbers;
use crate::records::tombstones;
use crate::state::State;
use bytes::Bytes;
use structures::frame;

pub(crate) const COMMANDS: &[Command] = &[
    command("geoadd", -5, Write, Writes, add)
        .plain()
        .ordered_by(condition_before_scores)
        .event("zadd")
        .docs("geo", "3.2.0", "Adds places to a sorted set"),
    command("geodist", -4, Read, Reads, distance).docs(
        "geo",
        "3.2.0",
        "Tells how far apart two places are",
    ),
    command("geohash", -2, Read, Reads, texts).docs("geo", "3.2.0", "Tells the geohash of places"),
    command("geopos", -2, Read, Reads, positions).docs(
        "geo",
        "3.2.0",
        "Tells the coordinates of places",
    ),
    command("georadius", -6, Write, Reads, radius)
        .keys(Keys::FirstAnd(target))
        .reads_only_if(|call| store_option(call).is_none())
        .ordered_by(store_option)
        .event("georadiusstore")
        .docs("geo", "3.2.0", "Finds places around coordinates"),
    command("georadius_ro", -6, Read, Reads, radius_reading).docs(
        "geo",
        "3.2.10",
        "Finds places around coordinates, and stores nothing",
    ),
    command("georadiusbymember", -5, Write, Reads, radius_by_member)
        .keys(Keys::FirstAnd(target))
        .reads_only_if(|call| store_option(call).is_none())
        .ordered_by(store_option)
        .event("georadiusstore")
        .docs("geo", "3.2.0", "Finds places around a member"),
    command("georadiusbymember_ro", -5, Read, Reads, radius_by_member_reading).docs(
        "geo",
        "3.2.10",
        "Finds places around a member, and stores nothing",
    ),
    command("geosearch", -7, Read, Reads, search).docs(
        "geo",
        "6.2.0",
        "Finds places within a circle or box",
    ),
    command("geosearchstore", -8, Write, Refused, store_search)
        .keys(Keys::FIRST_TWO)
        .event("geosearchstore")
        .docs("geo", "6.2.0", "Stores the places within a circle or box"),
];

fn number(text: &[u8], why: &str) -> Result<f64> {
    numbers::float(text).ok_or_else(|| Failure::Refused(format!("ERR {why}")))
}

fn place(longitude: &[u8], latitude: &[u8]) -> Result<Place> {
    const NO_FLOAT: &str = "value is not a valid float";
    let place =
        Place { longitude: number(longitude, NO_FLOAT)?, latitude: number(latitude, NO_FLOAT)? };
    if place.is_valid() {
        return Ok(place);
    }
    let Place { longitude, latitude } = place;
    refuse(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"))
}

fn add(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let is_option = |word: &&Bytes| ["NX", "XX", "CH"].iter().any(|option| is_word(word, option));
    let options = call[2..].iter().take_while(is_option).count();
    let (options, places) = call[2..].split_at(options);
    let has = |wanted| options.iter().any(|option| is_word(option, wanted));
    if places.is_empty() || !places.len().is_multiple_of(3) || has("NX") && has("XX") {
        return refuse(SYNTAX);
    }
    let mut scores = vec![call[0].clone(), call[1].clone()];
    scores.extend_from_slice(options);
    for one in places.as_chunks::<3>().0 {
        let score = place(&one[0], &one[1])?.score();
        scores.extend([Bytes::from(format!("{score}")), one[2].clone()]);
    }
    add_scores(state, &scores)
}

fn find(state: &State<'_>, key: &[u8], member: &[u8]) -> Result<Option<Place>> {
    let Some(set) = sorted_set(state, key)? else { return Ok(None) };
    Ok(score_in(state, &set, member)?.map(Place::of_score))
}

fn coordinates(place: Place) -> Answer {
    let text = |number: f64| {
        let text = degrees_text(number);
        Answer::Decimal(text.trim_end_matches('0').trim_end_matches('.').to_owned().into())
    };
    Answer::List(vec![text(place.longitude), text(place.latitude)])
}

/// The text of `{number:.17}`, which needs slow arithmetic of long numbers for so many digits.
fn degrees_text(number: f64) -> String {
    const SCALE: u64 = 10_u64.pow(17);
    if !(1e-9..=180.0).contains(&number.abs()) {
        return format!("{number:.17}");
    }
    // The number is `mantissa / 2^shift`.
    let bits = number.abs().to_bits();
    let (mantissa, shift) = ((bits & ((1 << 52) - 1)) | (1 << 52), 1075 - (bits >> 52));
    let scaled = u128::from(mantissa) * u128::from(SCALE);
    // A tie goes to the even digit.
    let rounding = (1_u128 << (shift - 1)) - 1 + ((scaled >> shift) & 1);
    let digits = ((scaled + rounding) >> shift) as u64;
    let sign = if number < 0.0 { "-" } else { "" };
    format!("{sign}{}.{:017}", digits / SCALE, digits % SCALE)
}

fn positions(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted_set(state, &call[1])?;
    let places = call[2..]
        .iter()
        .map(|member| Ok(find(state, &call[1], member)?.map_or(Answer::NullList, coordinates)));
    Ok(Answer::List(places.collect::<Result<_>>()?))
}

fn texts(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted_set(state, &call[1])?;
    let texts = call[2..].iter().map(|member| {
        Ok(Answer::optional(find(state, &call[1], member)?.map(|place| place.text().into())))
    });
    Ok(Answer::List(texts.collect::<Result<_>>()?))
}

/// Metres in a unit.
fn unit(text: &[u8]) -> Result<f64> {
    match &*text.to_ascii_lowercase() {
        b"m" => Ok(1.0),
        b"km" => Ok(1000.0),
        b"ft" => Ok(0.3048),
        b"mi" => Ok(1609.34),
        _ => refuse("ERR unsupported unit provided. please use M, KM, FT, MI"),
    }
}

fn distance_text(distance: f64) -> Answer {
    Answer::Text(format!("{distance:.4}").into())
}

fn distance(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let metres = match call {
        [_, _, _, _] => 1.0,
        [_, _, _, _, name] => unit(name)?,
        _ => return refuse(SYNTAX),
    };
    let (one, other) = (find(state, &call[1], &call[2])?, find(state, &call[1], &call[3])?);
    let distance = one.zip(other).map(|(one, other)| one.distance(other) / metres);
    Ok(distance.map_or(Answer::Null, distance_text))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    None,
    Nearest,
    Farthest,
}

struct Search<'a> {
    centre: Option<Place>,
    shape: Option<Shape>,
    metres: f64,
    order: Order,
    count: usize,
    takes_any: bool,
    has_distance: bool,
    has_score: bool,
    has_place: bool,
    target: Option<&'a Bytes>,
    stores_distance: bool,
}

/// What is found: its member, score and distance in the unit of the search.
type Found = (Bytes, f64, f64);

/// Which of the commands reads its arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Old { may_store: bool },
    Search,
    Store,
}

impl<'a> Search<'a> {
    fn new() -> Search<'a> {
        Search {
            centre: None,
            shape: None,
            metres: 1.0,
            order: Order::None,
            count: 0,
            takes_any: false,
            has_distance: false,
            has_score: false,
            has_place: false,
            target: None,
            stores_distance: false,
        }
    }

    fn circle(&mut self, radius: &[u8], name: &[u8]) -> Result<()> {
        let (radius, metres) = (number(radius, "need numeric radius")?, unit(name)?);
        if radius < 0.0 {
            return refuse("ERR radius cannot be negative");
        }
        (self.shape, self.metres) = (Some(Shape::Circle { radius: radius * metres }), metres);
        Ok(())
    }

    fn set_box(&mut self, [width, height, name]: [&[u8]; 3]) -> Result<()> {
        let width = number(width, "need numeric width")?;
        let (height, metres) = (number(height, "need numeric height")?, unit(name)?);
        if width < 0.0 || height < 0.0 {
            return refuse("ERR height or width cannot be negative");
        }
        let (width, height) = (width * metres, height * metres);
        (self.shape, self.metres) = (Some(Shape::Box { width, height }), metres);
        Ok(())
    }

    /// Reads the options. `source` is the key of the places.
    fn read(
        mut self,
        state: &State<'_>,
        source: &[u8],
        mut arguments: Arguments<'a>,
        form: Form,
    ) -> Result<Search<'a>> {
        let is_old = matches!(form, Form::Old { .. });
        while !arguments.is_empty() {
            if arguments.takes("WITHDIST") {
                self.has_distance = true;
            } else if arguments.takes("WITHHASH") {
                self.has_score = true;
            } else if arguments.takes("WITHCOORD") {
                self.has_place = true;
            } else if arguments.takes("ANY") {
                self.takes_any = true;
            } else if arguments.takes("ASC") {
                self.order = Order::Nearest;
            } else if arguments.takes("DESC") {
                self.order = Order::Farthest;
            } else if arguments.takes("COUNT") {
                self.count = match usize::try_from(arguments.integer()?) {
                    Ok(count @ 1..) => count,
                    _ => return refuse("ERR COUNT must be > 0"),
                };
            } else if form == (Form::Old { may_store: true }) && arguments.takes("STORE") {
                (self.target, self.stores_distance) = (Some(arguments.name()?), false);
            } else if form == (Form::Old { may_store: true }) && arguments.takes("STOREDIST") {
                (self.target, self.stores_distance) = (Some(arguments.name()?), true);
            } else if form == Form::Store && arguments.takes("STOREDIST") {
                self.stores_distance = true;
            } else if !is_old && self.centre.is_none() && arguments.takes("FROMMEMBER") {
                self.centre = Some(member(state, source, arguments.next()?)?);
            } else if !is_old && self.centre.is_none() && arguments.takes("FROMLONLAT") {
                self.centre = Some(place(arguments.next()?, arguments.next()?)?);
            } else if !is_old && self.shape.is_none() && arguments.takes("BYRADIUS") {
                self.circle(arguments.next()?, arguments.next()?)?;
            } else if !is_old && self.shape.is_none() && arguments.takes("BYBOX") {
                self.set_box([arguments.next()?, arguments.next()?, arguments.next()?])?;
            } else {
                return refuse(SYNTAX);
            }
        }
        self.check(form)?;
        Ok(self)
    }

    fn check(&mut self, form: Form) -> Result<()> {
        let is_shown = self.has_distance || self.has_score || self.has_place;
        let command = if form == Form::Store { "geosearchstore" } else { "geosearch" };
        if is_shown && (self.target.is_some() || form == Form::Store) {
            let what =
                if form == Form::Store { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            return refuse(format!(
                "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            ));
        }
        if self.centre.is_none() {
            return refuse(format!(
                "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {command}"
            ));
        }
        if self.shape.is_none() {
            return refuse(format!(
                "ERR exactly one of BYRADIUS and BYBOX can be specified for {command}"
            ));
        }
        if self.takes_any && self.count == 0 {
            return refuse("ERR the ANY argument requires COUNT argument");
        }
        if self.count > 0 && !self.takes_any && self.order == Order::None {
            self.order = Order::Nearest;
        }
        Ok(())
    }

    fn find(&self, state: &State<'_>, key: &[u8]) -> Result<Vec<Found>> {
        let found = frame::traversal(|| self.search_cells(state, key))?;
        found.iter().try_for_each(|(member, ..)| frame::charge_record(member.len()))?;
        Ok(found)
    }

    fn search_cells(&self, state: &State<'_>, key: &[u8]) -> Result<Vec<Found>> {
        let (Some(centre), Some(shape)) = (self.centre, self.shape) else { return refuse(SYNTAX) };
        let Some(set) = sorted_set(state, key)? else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        for (from, to) in shape.cells(centre).into_iter().map(|cell| cell.scores()) {
            let from = order_place(state, &set, order_of(from));
            let to = order_place(state, &set, order_of(to));
            for pair in tombstones::scan(state, &set, &from, &to) {
                let (member, score) = scored(state, &pair?.0)?;
                if let Some(distance) = shape.distance(centre, Place::of_score(score)) {
                    found.push((member, score, distance / self.metres));
                    if self.takes_any && found.len() >= self.count {
                        break;
                    }
                    if self.count > 0 && found.len() / 2 > self.count {
                        self.keep_best(&mut found);
                    }
                }
            }
            if self.takes_any && found.len() >= self.count {
                break;
            }
        }
        self.keep_best(&mut found);
        Ok(found)
    }

    fn keep_best(&self, found: &mut Vec<Found>) {
        match self.order {
            Order::None => {}
            Order::Nearest => found.sort_by(|one, other| one.2.total_cmp(&other.2)),
            Order::Farthest => found.sort_by(|one, other| other.2.total_cmp(&one.2)),
        }
        if self.count > 0 {
            found.truncate(self.count);
        }
    }

    fn show(&self, (member, score, distance): Found) -> Answer {
        if !self.has_distance && !self.has_score && !self.has_place {
            return Answer::Text(member);
        }
        let mut shown = vec![Answer::Text(member)];
        shown.extend(self.has_distance.then(|| distance_text(distance)));
        shown.extend(self.has_score.then_some(Answer::Integer(score as i64)));
        shown.extend(self.has_place.then(|| coordinates(Place::of_score(score))));
        Answer::List(shown)
    }

    fn answer(&self, state: &mut State<'_>, key: &[u8]) -> Result<Answer> {
        let found = self.find(state, key)?;
        let Some(target) = self.target else {
            return Ok(Answer::List(found.into_iter().map(|one| self.show(one)).collect()));
        };
        let scored = found.into_iter().map(|(member, score, distance)| {
            (member, if self.stores_distance { distance } else { score })
        });
        put_all(state, target, &scored.collect::<Vec<_>>())
    }
}

fn member(state: &State<'_>, key: &[u8], member: &[u8]) -> Result<Place> {
    if sorted_set(state, key)?.is_none() {
        // Nothing is found from anywhere.
        return Ok(Place { longitude: 0.0, latitude: 0.0 });
    }
    match find(state, key, member)? {
        Some(place) => Ok(place),
        None => refuse("ERR could not decode requested zset member"),
    }
}

fn around_place(state: &mut State<'_>, call: &[Bytes], may_store: bool) -> Result<Answer> {
    sorted_set(state, &call[1])?;
    let mut search = Search::new();
    search.centre = Some(place(&call[2], &call[3])?);
    search.circle(&call[4], &call[5])?;
    let options = Arguments::all(&call[6..]);
    let search = search.read(state, &call[1], options, Form::Old { may_store })?;
    search.answer(state, &call[1])
}

fn radius(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    around_place(state, call, true)
}

fn radius_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    around_place(state, call, false)
}

fn around_member(state: &mut State<'_>, call: &[Bytes], may_store: bool) -> Result<Answer> {
    let mut search = Search::new();
    search.centre = Some(member(state, &call[1], &call[2])?);
    search.circle(&call[3], &call[4])?;
    let options = Arguments::all(&call[5..]);
    let search = search.read(state, &call[1], options, Form::Old { may_store })?;
    search.answer(state, &call[1])
}

fn radius_by_member(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    around_member(state, call, true)
}

fn radius_by_member_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    around_member(state, call, false)
}

fn search(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted_set(state, &call[1])?;
    let options = Arguments::all(&call[2..]);
    Search::new().read(state, &call[1], options, Form::Search)?.answer(state, &call[1])
}

fn store_search(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted_set(state, &call[2])?;
    let options = Arguments::all(&call[3..]);
    let search = Search::new().read(state, &call[2], options, Form::Store)?;
    Search { target: Some(&call[1]), ..search }.answer(state, &call[2])
}

/// The key behind the last STORE or STOREDIST.
fn target(call: &[Bytes]) -> Option<&Bytes> {
    let (mut options, mut target) = (call.get(5..)?.iter(), None);
    while options.any(|option| is_word(option, "STORE") || is_word(option, "STOREDIST")) {
        target = options.next().or(target);
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn degrees_have_the_digits_of_the_standard_library() {
        let spread = (-5000..=5000).map(|step| f64::from(step) * 0.035_999_9);
        let ties = (1..100).map(|step| f64::from(step) / f64::from(1 << 18));
        for number in spread.chain(ties).chain([1e-9, 1e-10, -180.0, 180.0]) {
            assert_eq!(degrees_text(number), format!("{number:.17}"));
        }
    }
}
