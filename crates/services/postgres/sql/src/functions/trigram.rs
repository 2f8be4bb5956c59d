//! pg_trgm: how alike two texts are, by the groups of three characters that they share.

use std::collections::BTreeMap;

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use self::Extent::{Any, WholeWords};
use super::{Function, function};
use crate::context::Context;
use crate::inverted::word_trigrams::{Trigram, in_order, trigrams};
use crate::outcome::Result;
use crate::settings::{SIMILARITY, STRICT_WORD_SIMILARITY, WORD_SIMILARITY};

const TEXTS: &[u32] = &[TEXT, TEXT];

pub(super) static FUNCTIONS: &[Function] = &[
    function("similarity", TEXTS, FLOAT4, |_, a, _| Ok(real(similarity(a) as f32))),
    function("<->", TEXTS, FLOAT4, |_, a, _| Ok(real(1.0 - similarity(a) as f32))),
    function("%", TEXTS, BOOL, |c, a, _| {
        Ok(Datum::Bool(similarity(a) >= c.settings.similarity_threshold))
    })
    .stable(),
    function("word_similarity", TEXTS, FLOAT4, |c, a, _| Any.best(c, &a[0], &a[1]).map(real)),
    function("<%", TEXTS, BOOL, |c, a, _| Any.is_similar(c, &a[0], &a[1])).stable(),
    function("%>", TEXTS, BOOL, |c, a, _| Any.is_similar(c, &a[1], &a[0])).stable(),
    function("<<->", TEXTS, FLOAT4, |c, a, _| Any.distance(c, &a[0], &a[1])),
    function("<->>", TEXTS, FLOAT4, |c, a, _| Any.distance(c, &a[1], &a[0])),
    function("strict_word_similarity", TEXTS, FLOAT4, |c, a, _| {
        WholeWords.best(c, &a[0], &a[1]).map(real)
    }),
    function("<<%", TEXTS, BOOL, |c, a, _| WholeWords.is_similar(c, &a[0], &a[1])).stable(),
    function("%>>", TEXTS, BOOL, |c, a, _| WholeWords.is_similar(c, &a[1], &a[0])).stable(),
    function("<<<->", TEXTS, FLOAT4, |c, a, _| WholeWords.distance(c, &a[0], &a[1])),
    function("<->>>", TEXTS, FLOAT4, |c, a, _| WholeWords.distance(c, &a[1], &a[0])),
    function("show_trgm", &[TEXT], 1009, |_, a, _| {
        let found = trigrams(a[0].as_text()).into_iter();
        Ok(Datum::array(TEXT, found.map(|three| Datum::text(String::from_iter(three))).collect()))
    }),
    function("show_limit", &[], FLOAT4, |c, _, _| Ok(real(c.settings.similarity_threshold as f32)))
        .stable(),
    function("set_limit", &[FLOAT4], FLOAT4, |c, a, _| {
        let limit = (a[0].as_float() as f32).to_string();
        c.settings.set(SIMILARITY, &limit)?;
        c.changed_settings.push((SIMILARITY.to_owned(), limit, false));
        Ok(a[0].clone())
    })
    .volatile(),
];

fn real(number: f32) -> Datum {
    Datum::Float(number.into())
}

/// The part of all trigrams that both texts have.
fn similarity(pair: &[Datum]) -> f64 {
    let (left, right) = (trigrams(pair[0].as_text()), trigrams(pair[1].as_text()));
    let all = left.union(&right).count();
    if all == 0 { 0.0 } else { left.intersection(&right).count() as f64 / all as f64 }
}

/// Which runs of the trigrams of a text are compared with a word.
#[derive(Clone, Copy, PartialEq)]
enum Extent {
    Any,
    WholeWords,
}

impl Extent {
    fn distance(self, context: &mut Context, word: &Datum, text: &Datum) -> Result<Datum> {
        Ok(real(1.0 - self.best(context, word, text)?))
    }

    fn is_similar(self, context: &mut Context, word: &Datum, text: &Datum) -> Result<Datum> {
        let name = if self == Any { WORD_SIMILARITY } else { STRICT_WORD_SIMILARITY };
        let least = context.settings.get(name).and_then(|value| value.trim().parse().ok());
        Ok(Datum::Bool(f64::from(self.best(context, word, text)?) >= least.unwrap_or(0.0)))
    }

    /// The greatest similarity of a run. The search is greedy, as PostgreSQL's is: for each end,
    /// the start moves forward to its best place, and never back.
    fn best(self, context: &mut Context, word: &Datum, text: &Datum) -> Result<f32> {
        context.work.reserve_for(&[word.clone(), text.clone()], 2 * size_of::<Trigram>())?;
        let wanted = trigrams(word.as_text());
        let all: Vec<Trigram> = in_order(&text.as_text().to_lowercase()).collect();
        let (mut start, mut best, mut last_places) = (0, 0.0_f32, BTreeMap::new());
        for (end, last) in all.iter().enumerate() {
            context.charge(1)?;
            last_places.insert(last, end);
            if !(if self == Any { wanted.contains(last) } else { last[2] == ' ' }) {
                continue;
            }
            context.charge((end - start) / 4)?;
            let (mut shared, mut union, mut found) = (0_usize, wanted.len(), (0.0, start));
            for at in (start..=end).rev() {
                if last_places[&all[at]] == at {
                    *(if wanted.contains(&all[at]) { &mut shared } else { &mut union }) += 1;
                }
                let score = shared as f32 / union as f32;
                if score >= found.0 && (self == Any || all[at][1] == ' ') {
                    found = (score, at);
                }
            }
            (best, start) = (best.max(found.0), found.1);
        }
        Ok(best)
    }
}
