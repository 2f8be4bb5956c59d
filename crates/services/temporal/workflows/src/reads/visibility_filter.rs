//! Filters of lists: `WorkflowType = 'Order' AND StartTime > '2026-01-01T00:00:00Z'`.
//!
//! As in SQL, a comparison with a missing attribute is unknown, and so is its negation. The same
//! holds for a value of another type. A filter takes only the runs for which it is true.

use super::filter_literals::{date_ms, number, status_named, typed};
use crate::records::Summary;
use crate::runs::run_ids::run_id;
use serde_json::Value as Json;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use structures::frame;
use temporal_api::common::v1::Payload;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

/// Deepest nesting of a filter.
const DEPTH_MAX: usize = 32;
/// Most names, values and signs of a filter. Each takes about a hundred bytes once it is read.
const WORDS_MAX: usize = 20_000;
/// What one comparison costs.
const TEST_FUEL: usize = 16;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Filter {
    All,
    And(Vec<Filter>),
    Or(Vec<Filter>),
    Not(Box<Filter>),
    Is(String, Test),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Test {
    Equal(Value),
    Less(Value),
    Greater(Value),
    BeginsWith(String),
    OneOf(Vec<Value>),
    Null,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Text(String),
    /// An attribute of the type `Text`, which is searched by its words.
    Prose(String),
    Integer(i64),
    Number(f64),
    /// Milliseconds.
    Date(i64),
    Flag(bool),
    /// An attribute with several values.
    List(Vec<Value>),
}

type Parsed<T> = Result<T, String>;

#[derive(Clone, Debug, PartialEq)]
enum Word {
    Name(String),
    Text(String),
    Sign(&'static str),
}

fn words(text: &str) -> Parsed<Vec<Word>> {
    const SIGNS: [&str; 9] = ["<=", ">=", "!=", "=", "<", ">", "(", ")", ","];
    let (mut rest, mut words) = (text.trim_start(), Vec::new());
    while let Some(first) = rest.chars().next() {
        if words.len() == WORDS_MAX {
            return Err(format!("it has more than {WORDS_MAX} names, values and signs"));
        }
        if let Some(sign) = SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
            words.push(Word::Sign(sign));
            rest = &rest[sign.len()..];
        } else if ['\'', '"', '`'].contains(&first) {
            let (text, after) = quoted(&rest[1..], first)?;
            words.push(if first == '`' { Word::Name(text) } else { Word::Text(text) });
            rest = after;
        } else {
            let is_part = |letter: char| letter.is_alphanumeric() || "_.-+:".contains(letter);
            let end = rest.find(|letter| !is_part(letter)).unwrap_or(rest.len());
            if end == 0 {
                return Err(format!("{first:?} is not expected"));
            }
            words.push(Word::Name(rest[..end].to_owned()));
            rest = &rest[end..];
        }
        rest = rest.trim_start();
    }
    Ok(words)
}

/// A text up to its quote. The quote within it is doubled or has a backslash.
fn quoted(rest: &str, quote: char) -> Parsed<(String, &str)> {
    let (mut text, mut letters) = (String::new(), rest.char_indices().peekable());
    while let Some((at, letter)) = letters.next() {
        if letter == '\\' {
            text.extend(letters.next().map(|(_, letter)| match letter {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                letter => letter,
            }));
        } else if letter != quote {
            text.push(letter);
        } else if letters.peek().is_some_and(|(_, next)| *next == quote) {
            letters.next();
            text.push(quote);
        } else {
            return Ok((text, &rest[at + quote.len_utf8()..]));
        }
    }
    Err("a quote is not closed".to_owned())
}

struct Reader {
    words: std::vec::IntoIter<Word>,
    next: Option<Word>,
    depth: usize,
}

impl Reader {
    fn take(&mut self) -> Option<Word> {
        std::mem::replace(&mut self.next, self.words.next())
    }

    fn is(&self, keyword: &str) -> bool {
        matches!(&self.next, Some(Word::Name(name)) if name.eq_ignore_ascii_case(keyword))
    }

    fn takes(&mut self, keyword: &str) -> bool {
        let is_it = self.is(keyword);
        if is_it {
            self.take();
        }
        is_it
    }

    fn expect(&mut self, sign: &str) -> Parsed<()> {
        match self.take() {
            Some(Word::Sign(found)) if found == sign => Ok(()),
            other => Err(format!("{sign:?} is expected, not {other:?}")),
        }
    }

    fn any(&mut self) -> Parsed<Filter> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err("it is nested too deeply".to_owned());
        }
        let mut parts = vec![self.every()?];
        while self.takes("or") {
            parts.push(self.every()?);
        }
        self.depth -= 1;
        Ok(if parts.len() == 1 { parts.remove(0) } else { Filter::Or(parts) })
    }

    fn every(&mut self) -> Parsed<Filter> {
        let mut parts = vec![self.one()?];
        while self.takes("and") {
            parts.push(self.one()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Filter::And(parts) })
    }

    fn one(&mut self) -> Parsed<Filter> {
        if self.takes("not") {
            self.depth += 1;
            if self.depth > DEPTH_MAX {
                return Err("it is nested too deeply".to_owned());
            }
            let inner = self.one()?;
            self.depth -= 1;
            return Ok(Filter::Not(Box::new(inner)));
        }
        match self.take() {
            Some(Word::Sign("(")) => {
                let inner = self.any()?;
                self.expect(")")?;
                Ok(inner)
            }
            Some(Word::Name(name)) => self.test(name),
            other => Err(format!("an attribute is expected, not {other:?}")),
        }
    }

    fn test(&mut self, name: String) -> Parsed<Filter> {
        let is = |test| Filter::Is(name.clone(), test);
        let not = |filter| Filter::Not(Box::new(filter));
        let but = |test| not(is(test));
        if self.takes("is") {
            let is_not = self.takes("not");
            return if self.takes("null") {
                Ok(if is_not { not(is(Test::Null)) } else { is(Test::Null) })
            } else {
                Err("NULL is expected".to_owned())
            };
        }
        let is_not = self.takes("not");
        if self.takes("in") {
            self.expect("(")?;
            let mut values = vec![self.value(&name)?];
            while self.next == Some(Word::Sign(",")) {
                self.take();
                values.push(self.value(&name)?);
            }
            self.expect(")")?;
            return Ok(if is_not { but(Test::OneOf(values)) } else { is(Test::OneOf(values)) });
        }
        if self.takes("between") {
            let least = self.value(&name)?;
            if !self.takes("and") {
                return Err("AND is expected".to_owned());
            }
            let greatest = self.value(&name)?;
            let within =
                Filter::And(vec![not(is(Test::Less(least))), not(is(Test::Greater(greatest)))]);
            return Ok(if is_not { not(within) } else { within });
        }
        if self.takes("starts_with") {
            let Value::Text(text) = self.value(&name)? else {
                return Err("a text is expected".to_owned());
            };
            let test = Test::BeginsWith(text);
            return Ok(if is_not { but(test) } else { is(test) });
        }
        let (Some(Word::Sign(sign)), false) = (self.take(), is_not) else {
            return Err(format!("a comparison is expected behind {name}"));
        };
        let value = self.value(&name)?;
        Ok(match sign {
            "=" => is(Test::Equal(value)),
            "!=" => but(Test::Equal(value)),
            "<" => is(Test::Less(value)),
            ">" => is(Test::Greater(value)),
            "<=" => but(Test::Greater(value)),
            ">=" => but(Test::Less(value)),
            other => return Err(format!("{other:?} is no comparison")),
        })
    }

    fn value(&mut self, attribute: &str) -> Parsed<Value> {
        typed(attribute, self.literal()?)
    }

    fn literal(&mut self) -> Parsed<Value> {
        match self.take() {
            Some(Word::Text(text)) => Ok(Value::Text(text)),
            Some(Word::Name(text)) if text.eq_ignore_ascii_case("true") => Ok(Value::Flag(true)),
            Some(Word::Name(text)) if text.eq_ignore_ascii_case("false") => Ok(Value::Flag(false)),
            Some(Word::Name(text)) => number(&text).ok_or_else(|| format!("{text} is no value")),
            other => Err(format!("a value is expected, not {other:?}")),
        }
    }
}

impl Filter {
    /// Reads a filter, and what its runs are to be counted by.
    pub(crate) fn parse(text: &str) -> Parsed<(Filter, Option<String>)> {
        let mut words = words(text)?.into_iter();
        let next = words.next();
        let mut reader = Reader { words, next, depth: 0 };
        let is_empty = reader.next.is_none() || reader.is("group") || reader.is("order");
        let filter = if is_empty { Filter::All } else { reader.any()? };
        let mut group = None;
        if reader.takes("group") {
            reader.takes("by");
            match reader.take() {
                Some(Word::Name(name)) => group = Some(name),
                other => return Err(format!("an attribute is expected, not {other:?}")),
            }
        }
        match reader.take() {
            None => Ok((filter, group)),
            Some(Word::Name(name)) if name.eq_ignore_ascii_case("order") => {
                Err("ORDER BY is not supported: the latest come first".to_owned())
            }
            Some(other) => Err(format!("{other:?} is not expected")),
        }
    }

    pub(crate) fn takes(&self, run: u64, summary: &Summary) -> bool {
        self.truth(run, summary) == Some(true)
    }

    /// `None` is unknown.
    fn truth(&self, run: u64, summary: &Summary) -> Option<bool> {
        let truth = |part: &Filter| part.truth(run, summary);
        match self {
            Filter::All => Some(true),
            Filter::And(parts) => decided_by(false, parts.iter().map(truth)),
            Filter::Or(parts) => decided_by(true, parts.iter().map(truth)),
            Filter::Not(part) => Some(!truth(part)?),
            // The frame drops the result of a request that it has ended.
            Filter::Is(name, _) if frame::charge(TEST_FUEL + name.len()).is_err() => None,
            Filter::Is(name, Test::Null) => Some(attribute(run, summary, name).is_none()),
            Filter::Is(name, test) => fits(&attribute(run, summary, name)?, test),
        }
    }

    /// The first attribute in the filter that is wanted.
    pub(crate) fn find_name(&self, is_wanted: &impl Fn(&str) -> bool) -> Option<&str> {
        match self {
            Filter::All => None,
            Filter::And(parts) | Filter::Or(parts) => {
                parts.iter().find_map(|part| part.find_name(is_wanted))
            }
            Filter::Not(part) => part.find_name(is_wanted),
            Filter::Is(name, _) => is_wanted(name).then_some(name),
        }
    }

    /// The first attribute that is compared with a literal of another type. `example` gives a value
    /// of an attribute's type, if that is known.
    pub(crate) fn find_mistyped(&self, example: &impl Fn(&str) -> Option<Value>) -> Option<&str> {
        let (name, literals) = match self {
            Filter::All | Filter::Is(_, Test::Null | Test::BeginsWith(_)) => return None,
            Filter::And(parts) | Filter::Or(parts) => {
                return parts.iter().find_map(|part| part.find_mistyped(example));
            }
            Filter::Not(part) => return part.find_mistyped(example),
            Filter::Is(name, Test::OneOf(all)) => (name, &all[..]),
            Filter::Is(name, Test::Equal(one) | Test::Less(one) | Test::Greater(one)) => {
                (name, std::slice::from_ref(one))
            }
        };
        let example = example(name)?;
        literals.iter().any(|literal| compared(&example, literal).is_none()).then_some(name)
    }

    /// The attributes whose absence can give the filter this result.
    pub(crate) fn absences(&self, result: bool) -> Vec<&str> {
        match self {
            Filter::And(parts) | Filter::Or(parts) => {
                parts.iter().flat_map(|part| part.absences(result)).collect()
            }
            Filter::Not(part) => part.absences(!result),
            Filter::Is(name, Test::Null) if result => vec![name],
            _ => Vec::new(),
        }
    }
}

/// SQL's OR if `decisive` is true, and its AND otherwise.
fn decided_by(decisive: bool, parts: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(!decisive);
    for part in parts {
        if part == Some(decisive) {
            return part;
        }
        result = result.and(part);
    }
    result
}

pub(crate) fn attribute(run: u64, summary: &Summary, name: &str) -> Option<Value> {
    let text = |text: &str| Some(Value::Text(text.to_owned()));
    let date = |ms: u64| (ms != 0).then_some(Value::Date(ms as i64));
    // The summary of an open run is not rewritten for each event.
    let once_closed = |number: f64| (summary.closed_ms != 0).then_some(Value::Number(number));
    match name {
        "WorkflowId" => text(&summary.workflow),
        "RunId" => text(&run_id(summary.created_ms, run)),
        "WorkflowType" => text(&summary.workflow_type),
        "TaskQueue" => text(&summary.queue),
        "ExecutionStatus" => {
            let found = Status::try_from(summary.status).unwrap_or_default();
            Some(status_named(found.as_str_name()))
        }
        "StartTime" => date(summary.created_ms),
        "ExecutionTime" => date(summary.begins_ms.max(summary.created_ms)),
        "CloseTime" => date(summary.closed_ms),
        "HistoryLength" => once_closed(summary.history_length as f64),
        "HistorySizeBytes" => once_closed(summary.history_bytes as f64),
        "ExecutionDuration" => {
            let ms = summary.closed_ms.saturating_sub(summary.begins_ms.max(summary.created_ms));
            once_closed(ms as f64 * 1_000_000.0)
        }
        "ParentRunId" => {
            summary.parent.as_ref().and_then(|it| text(&run_id(it.created_ms, it.run)))
        }
        "RootRunId" => match &summary.root {
            Some(root) => text(&run_id(root.created_ms, root.run)),
            None => attribute(run, summary, "RunId"),
        },
        "ParentWorkflowId" => summary.parent.as_ref().and_then(|parent| text(&parent.workflow)),
        "RootWorkflowId" => match &summary.root {
            Some(root) => text(&root.workflow),
            None => text(&summary.workflow),
        },
        _ => {
            let fields = &summary.search_attributes.as_ref()?.indexed_fields;
            fields.get(name).and_then(of_payload)
        }
    }
}

/// The value of a search attribute, which SDKs send as JSON.
fn of_payload(payload: &Payload) -> Option<Value> {
    let kind = payload.metadata.get("type").map(|kind| &kind[..]).unwrap_or_default();
    frame::charge(payload.data.len()).ok()?;
    of_json(serde_json::from_slice(&payload.data).ok()?, kind)
}

fn of_json(json: Json, kind: &[u8]) -> Option<Value> {
    match json {
        Json::Bool(flag) => Some(Value::Flag(flag)),
        Json::Number(number) => {
            number.as_i64().map(Value::Integer).or_else(|| number.as_f64().map(Value::Number))
        }
        Json::String(text) if kind == b"Datetime" => date_ms(&Value::Text(text)).map(Value::Date),
        Json::String(text) if kind == b"Text" => Some(Value::Prose(text)),
        Json::String(text) => Some(Value::Text(text)),
        // Older SDKs send every value as a list, and remove one by an empty list.
        Json::Array(all) => {
            let all: Vec<_> = all.into_iter().filter_map(|one| of_json(one, kind)).collect();
            (!all.is_empty()).then_some(Value::List(all))
        }
        Json::Null | Json::Object(_) => None,
    }
}

/// The words by which an attribute of the type `Text` is found.
pub(crate) fn words_of(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// The value of a filter as the attribute's type, if it can be one.
fn compared(value: &Value, with: &Value) -> Option<Ordering> {
    // A text is converted again for each run, and for each element of a list.
    if let Value::Text(text) = with
        && !matches!(value, Value::Text(_) | Value::Prose(_))
    {
        frame::charge(text.len()).ok()?;
    }
    match (value, with) {
        (Value::Date(one), other) => Some(one.cmp(&date_ms(other)?)),
        (Value::Integer(one), Value::Integer(other)) => Some(one.cmp(other)),
        (Value::Integer(one), Value::Number(other)) => (*one as f64).partial_cmp(other),
        (Value::Number(one), Value::Integer(other)) => one.partial_cmp(&(*other as f64)),
        (Value::Number(one), Value::Number(other)) => one.partial_cmp(other),
        (Value::Integer(_) | Value::Number(_), Value::Text(other)) => {
            compared(value, &number(other)?)
        }
        (Value::Text(one) | Value::Prose(one), Value::Text(other)) => Some(one.as_str().cmp(other)),
        (Value::Flag(one), Value::Flag(other)) => Some(one.cmp(other)),
        (Value::Flag(one), Value::Text(other)) => Some(one.cmp(&other.parse().ok()?)),
        _ => None,
    }
}

fn fits(value: &Value, test: &Test) -> Option<bool> {
    let pay = |bytes: usize| frame::charge(TEST_FUEL + bytes).ok();
    match (value, test) {
        (Value::List(all), _) => decided_by(true, all.iter().map(|one| fits(one, test))),
        (Value::Prose(text), Test::Equal(Value::Text(other))) => {
            pay(text.len() + other.len())?;
            Some(text == other || !words_of(text).is_disjoint(&words_of(other)))
        }
        (_, Test::Equal(with)) => compared(value, with).map(Ordering::is_eq),
        (_, Test::Less(with)) => compared(value, with).map(Ordering::is_lt),
        (_, Test::Greater(with)) => compared(value, with).map(Ordering::is_gt),
        (_, Test::OneOf(some)) => {
            pay(some.len() * TEST_FUEL)?;
            decided_by(true, some.iter().map(|one| compared(value, one).map(Ordering::is_eq)))
        }
        (Value::Text(text) | Value::Prose(text), Test::BeginsWith(begin)) => {
            Some(text.starts_with(begin.as_str()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn summary() -> Summary {
        Summary {
            workflow: "order-7".to_owned(),
            workflow_type: "Order".to_owned(),
            status: Status::TimedOut as i32,
            created_ms: 1_700_000_000_000,
            closed_ms: 1_700_000_060_000,
            history_length: 12,
            ..Summary::default()
        }
    }

    fn takes(text: &str) -> bool {
        let (filter, _) = Filter::parse(text).expect(text);
        filter.takes(1, &summary())
    }

    #[test]
    fn a_filter_of_countless_words_is_refused() {
        let one_of = |values: usize| format!("WorkflowId IN ({}'order-7')", "'a',".repeat(values));
        assert!(takes(&one_of(9_000)));
        let refusal = Filter::parse(&one_of(10_000)).expect_err("it is too long");
        assert_eq!(refusal, "it has more than 20000 names, values and signs");
    }

    #[test]
    fn filters_take_what_they_say() {
        for text in [
            "",
            "WorkflowId = 'order-7'",
            "WorkflowId STARTS_WITH \"order\" and WorkflowType != 'Refund'",
            "ExecutionStatus = 'TimedOut'",
            "ExecutionStatus IN ('Running', 'TIMED_OUT')",
            "StartTime > '2023-11-14T00:00:00Z' AND CloseTime IS NOT NULL",
            "(WorkflowType = 'x' OR HistoryLength >= 12) AND NOT TaskQueue = 'y'",
            "HistoryLength BETWEEN 10 AND 12",
            "Missing IS NULL",
            "NOT (Missing = 1 AND WorkflowType = 'Refund')",
            "ExecutionStatus = 7",
            "ExecutionDuration = '1m' AND ExecutionDuration = '00:01:00'",
            "ExecutionDuration BETWEEN '59.5s' AND '1d' AND ExecutionDuration < '100:00:00'",
        ] {
            assert!(takes(text), "{text}");
        }
        for text in [
            "WorkflowId = 'order-8'",
            "Missing = 'x'",
            "Missing != 'x'",
            "Missing > 3",
            "NOT Missing > 3",
            "NOT (Missing = 1 OR WorkflowType = 'Refund')",
            "StartTime <= '1969-01-01T00:00:00Z'",
            "ExecutionDuration >= '1h30m'",
            "ExecutionStatus NOT IN ('TimedOut')",
            "StartTime > '2024-01-01T00:00:00Z'",
            "HistoryLength NOT BETWEEN 10 AND 12",
        ] {
            assert!(!takes(text), "{text}");
        }
    }

    #[test]
    fn attributes_are_read_as_json() {
        for (kind, json, text, is_taken) in [
            ("Keyword", r#""M\u00fcller""#, "A = 'Müller'", true),
            ("Keyword", r#""M\u00fcller""#, "A != 'Müller'", false),
            ("Keyword", r#""a\u0026b \ud83d\ude00""#, "A STARTS_WITH 'a&b 😀'", true),
            ("Keyword", r#""a\\\"\nb""#, r#"A = 'a\\"\nb'"#, true),
            ("KeywordList", r#"["a,b", "c"]"#, "A = 'a,b'", true),
            ("KeywordList", r#"["a,b", "c"]"#, "A IN ('a', 'b')", false),
            ("KeywordList", "[]", "A IS NULL", true),
            ("Int", "[7]", "A > 6.5", true),
            ("Int", "9007199254740993", "A = 9007199254740992", false),
            ("Int", "7", "A >= '1,000' OR A != 'x' OR A NOT IN ('x')", false),
            ("Datetime", r#""1960-01-01T00:00:00Z""#, "A < '1961-01-01T00:00:00Z'", true),
            ("Datetime", r#""9999-12-31T23:59:59Z""#, "A > '9998-12-31T23:59:59Z'", true),
            ("Double", "1e3", "A = 1000", true),
            ("Bool", "true", "A = 'true'", true),
            ("Text", r#""Red shoes, size 9""#, "A = 'red'", true),
            ("Text", r#""Red shoes, size 9""#, "A = 'shoe'", false),
        ] {
            let metadata = [("type".to_owned(), kind.into())].into();
            let value = Payload { metadata, data: json.into(), ..Payload::default() };
            let mut summary = summary();
            let attributes = summary.search_attributes.get_or_insert_default();
            attributes.indexed_fields.insert("A".to_owned(), value);
            let (filter, _) = Filter::parse(text).expect(text);
            assert_eq!(filter.takes(1, &summary), is_taken, "{json}: {text}");
        }
    }

    #[test]
    fn an_open_child_has_the_ids_of_its_ancestors_and_no_sizes() {
        let ancestor = |run| Some(crate::records::ParentRecord { run, ..Default::default() });
        let child = Summary { closed_ms: 0, parent: ancestor(2), root: ancestor(3), ..summary() };
        let ids = format!("ParentRunId = '{}' AND RootRunId = '{}'", run_id(0, 2), run_id(0, 3));
        for text in [&ids, "HistoryLength IS NULL AND HistorySizeBytes IS NULL"] {
            assert!(Filter::parse(text).expect(text).0.takes(1, &child), "{text}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for text in ["WorkflowId", "WorkflowId = ", "= 3", "a = 'b", "a = 1 b = 2", "a ~ 1"] {
            assert!(Filter::parse(text).is_err(), "{text}");
        }
        assert!(Filter::parse(&"(".repeat(100_000)).is_err());
        assert!(Filter::parse(&"NOT ".repeat(100_000)).is_err());
        let counted = Filter::parse("a = 1 GROUP BY ExecutionStatus").expect("right");
        assert_eq!(counted.1.as_deref(), Some("ExecutionStatus"));
    }

    proptest! {
        #[test]
        fn no_text_ends_the_process(text in "[a-z'`\"()<>=!, 0-9\\\\]{0,40}") {
            drop(Filter::parse(&text));
        }
    }
}
