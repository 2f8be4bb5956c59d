//! The walker of stored texts is checked against the tree, on generated documents.

use std::sync::Arc;

use mutants::{Assertions, Bug, plant};
use sql_types::error::Error;
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;
use sql_types::value::jsonb::{JsonRef, Jsonb};
use sql_types::value::numeric::Numeric;
use sql_types::value::row_encoding::{decode_row, encode_row, is_old};

const STRINGS: [&str; 12] =
    ["", "a", "b", "1", "ab", "é", "\"", "\\", "\\\"", "\"}, ]", "a\n\u{1}", "\": \"a"];
const NUMBERS: [&str; 8] = ["0", "1", "1.0", "-1", "10", "9.50", "1e30", "-1e60"];

/// The value of a row that holds this text as jsonb, whose tag is 9.
fn stored(text: &str) -> Jsonb {
    let mut row = encode_row(&[Datum::text(text)]).to_vec();
    row[0] = 9;
    let Some(Datum::Json(json)) = decode_row(&row).unwrap().pop() else { panic!("{text}") };
    json
}

struct Generator(u64);

impl Generator {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    fn string(&mut self) -> String {
        STRINGS[self.below(STRINGS.len())].to_owned()
    }

    fn document(&mut self, depth: usize) -> Json {
        let count = if self.below(8) == 0 { 24 } else { self.below(4) };
        match self.below(if depth == 0 { 5 } else { 11 }) {
            0 => Json::Null,
            1 => Json::Bool(self.below(2) == 0),
            2 => Json::Number(Numeric::parse(NUMBERS[self.below(NUMBERS.len())]).unwrap().unwrap()),
            3 | 4 => Json::String(self.string()),
            5..=7 => Json::Array((0..count).map(|_| self.document(depth - 1)).collect()),
            _ => Json::object(
                (0..count).map(|_| (self.string(), self.document(depth - 1))).collect(),
            ),
        }
    }

    /// Leaves out some parts, and changes a few.
    fn similar(&mut self, json: &Json) -> Json {
        if self.below(12) == 0 {
            return self.document(1);
        }
        let dropped = self.below(json.count() + 2);
        match json {
            Json::Array(values) => {
                let kept = values.iter().enumerate().filter(|(at, _)| *at != dropped);
                Json::Array(kept.map(|(_, value)| self.similar(value)).collect())
            }
            Json::Object(members) => {
                let kept = members.iter().enumerate().filter(|(at, _)| *at != dropped);
                Json::Object(kept.map(|(_, (key, one))| (key.clone(), self.similar(one))).collect())
            }
            scalar => scalar.clone(),
        }
    }
}

/// All that operators tell of a document. `make` gives each of them a value without a tree.
fn answers(make: &dyn Fn(&Json) -> Jsonb, json: &Json, other: &Json) -> Vec<String> {
    let shown = |found: Option<JsonRef>| {
        let found = found.map(|one| (one.text().into_owned(), one.to_text(), one.count()));
        format!("{found:?}")
    };
    let mut all = vec![shown(Some(make(json).root())), make(json).root().type_name().to_owned()];
    for key in STRINGS {
        all.push(shown(make(json).root().get(key)));
        all.push(shown(make(json).root().at_path(&["1", key].map(Datum::text))));
        all.push(make(json).root().has_key(key).to_string());
    }
    all.extend((-4..4).map(|position| shown(make(json).root().index(position))));
    for (one, other) in [(json, other), (other, json)] {
        let contains = make(one).contains(&make(other), &mut |_| Ok::<(), Error>(()));
        all.push(format!("{:?} {:?}", contains.ok(), make(one).cmp(&make(other))));
    }
    all.push(is_old(&Datum::Json(make(json))).to_string());
    all
}

fn first_difference() -> Option<String> {
    (0..150).find_map(|seed| {
        let mut generator = Generator(seed);
        let json = generator.document(3);
        let other = generator.similar(&json);
        let by_tree = answers(&|json| Jsonb::Tree(Arc::new(json.clone())), &json, &other);
        let by_text = answers(&|json| stored(&json.to_string()), &json, &other);
        let differing = by_tree.iter().zip(&by_text).find(|(tree, text)| tree != text)?;
        Some(format!("{json} and {other}: {differing:?}"))
    })
}

#[test]
fn the_walker_answers_as_the_tree_does() {
    assert_eq!(first_difference(), None);
}

#[test]
fn a_walker_that_ends_a_string_at_an_escaped_quote_is_caught() {
    let _planting = plant(Some(Bug::EscapedQuoteEndsString), Assertions::On);
    assert!(first_difference().is_some());
}

#[test]
fn damaged_texts_cause_no_panic() {
    for seed in 0..100 {
        let mut generator = Generator(seed);
        let json = generator.document(2);
        let mut letters: Vec<char> = json.to_string().chars().collect();
        let place = generator.below(letters.len());
        letters[place] = ['"', '\\', '[', '}', ',', ':', 'é', ' '][generator.below(8)];
        letters.truncate(place + 1 + generator.below(letters.len()));
        let text: String = letters.into_iter().collect();
        answers(&|_| stored(&text), &json, &json);
        let is_refused = stored(&text).tree().is_err();
        assert_eq!(is_refused, Json::parse(&text).is_err());
    }
}

#[test]
fn only_a_text_that_is_walked_often_gets_its_tree() {
    let json = stored("[1, 2]");
    assert!((0..32).all(|_| matches!(json.root(), JsonRef::Text(_))));
    assert!((0..2).all(|_| matches!(json.root(), JsonRef::Tree(_))));
}
