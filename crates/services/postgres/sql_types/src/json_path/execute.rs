//! Execution of paths: step by step, as PostgreSQL does it.
//!
//! In lax mode, arrays are opened where a step wants what is in them, and what does not fit is left
//! out. In strict mode it is an error. Errors within a filter make its condition unknown.

use super::compare::{Item, Moment, holds};
use super::{Method, Node, Operator, Path, Start, Step, template};
use crate::error::{Error, SqlState, state};
use crate::matcher::{Matcher, Options, matcher_with};
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::numeric::Numeric;
use crate::value::time_zone::Zone;
use crate::work::json_footprint;
use crate::work::{Result, Stop};
use std::rc::Rc;

const MEMBER_NOT_FOUND: SqlState = SqlState("2203A");
const ARRAY_NOT_FOUND: SqlState = SqlState("22039");
const OBJECT_NOT_FOUND: SqlState = SqlState("2203C");
const NUMBER_NOT_FOUND: SqlState = SqlState("2203B");
const INVALID_SUBSCRIPT: SqlState = SqlState("22033");
const NON_NUMERIC: SqlState = SqlState("22036");
const NOT_SINGLE: SqlState = SqlState("22038");
const INVALID_DATETIME: SqlState = SqlState("22031");

/// Why a path ends early.
pub enum Halt {
    /// Filters and silent calls leave it out.
    Error(Error),
    /// The whole statement ends.
    Final(Stop),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

type Outcome<T = bool> = std::result::Result<T, Halt>;

/// Of one value or two, and the time zone; `None` if it is unknown whether it holds.
type Predicate<'p, 'a> = dyn Fn(Option<&Zone>, &Item<'a>, Option<&Item<'a>>) -> Known + 'p;
type Known = std::result::Result<Option<bool>, Error>;

fn error<T>(code: SqlState, message: impl Into<String>) -> Outcome<T> {
    Err(Halt::Error(Error::new(code, message)))
}

/// For the pattern of `like_regex`.
pub(super) fn matcher_of(pattern: &str, flags: &str) -> Result<Rc<Matcher>, Error> {
    let options = Options {
        ignore_case: flags.contains('i'),
        stops_at_newline: !flags.contains('s'),
        multiline: flags.contains('m'),
        expanded: false,
        literal: flags.contains('q'),
    };
    matcher_with(pattern, options)
}

/// Everything that a path needs besides the document.
pub struct Call<'a> {
    pub path: &'a Path,
    pub document: &'a Json,
    pub variables: Option<&'a Json>,
    /// The names of the variables that are dates or times.
    pub times: &'a [Datum],
    /// The session's, for functions that may use it.
    pub zone: Option<&'a Zone>,
    /// Is told of each step.
    pub charge: &'a mut dyn FnMut(usize) -> Result<()>,
}

impl<'a> Call<'a> {
    /// All values that the path finds.
    pub fn all(self) -> Outcome<Vec<Json>> {
        self.all_with_type().map(|(found, _)| found)
    }

    /// The same, with the SQL type of the first one if JSON writes it otherwise than SQL does.
    pub fn all_with_type(self) -> Outcome<(Vec<Json>, Option<u32>)> {
        let mut found = Vec::new();
        let (path, mut execution) = (self.path, Execution::new(self));
        execution.node(&path.root, None, Some(&mut found))?;
        let kind = match found.first() {
            Some(Item::Moment(moment)) => moment.rewritten_type(),
            _ => None,
        };
        Ok((execution.copies_of(found)?, kind))
    }

    /// All values that the path finds before there is an error, if any.
    pub fn all_until_error(self) -> Outcome<Vec<Json>> {
        let mut found = Vec::new();
        let (path, mut execution) = (self.path, Execution::new(self));
        match execution.node(&path.root, None, Some(&mut found)) {
            Ok(_) | Err(Halt::Error(_)) => execution.copies_of(found),
            Err(halt) => Err(halt),
        }
    }

    /// Whether it finds anything.
    pub fn exists(self) -> Outcome {
        let path = self.path;
        if path.is_strict {
            // There must be no error at all.
            return self.all().map(|found| !found.is_empty());
        }
        Execution::new(self).node(&path.root, None, None)
    }
}

struct Execution<'a> {
    call: Call<'a>,
    is_lax: bool,
    ignores_structure: bool,
    root: Item<'a>,
    current: Item<'a>,
    /// Of the innermost array whose elements are asked for.
    array_size: usize,
}

/// What was found; `None` if it only counts whether there is something.
type Found<'f, 'a> = Option<&'f mut Vec<Item<'a>>>;

impl<'a> Execution<'a> {
    fn new(call: Call<'a>) -> Self {
        let root = Item::Json(std::borrow::Cow::Borrowed(call.document));
        let is_lax = !call.path.is_strict;
        let (ignores_structure, current) = (is_lax, root.clone());
        Self { call, is_lax, ignores_structure, root, current, array_size: 0 }
    }

    fn node(&mut self, node: &Node, at: Option<&Item<'a>>, found: Found<'_, 'a>) -> Outcome {
        (self.call.charge)(1).map_err(Halt::Final)?;
        let steps = &node.steps[..];
        let value = match &node.start {
            Start::Root => self.root.clone(),
            Start::Current => self.current.clone(),
            Start::Last => Item::owned(Json::Number(count(self.array_size).subtract(&1.into())?)),
            Start::Null => Item::owned(Json::Null),
            Start::Bool(value) => Item::owned(Json::Bool(*value)),
            Start::Number(number) => Item::owned(Json::Number(number.clone())),
            Start::Text(text) => Item::owned(Json::String(text.clone())),
            Start::Variable(name) => self.variable(name)?,
            Start::Negative(inner) | Start::Positive(inner) => {
                let negates = matches!(node.start, Start::Negative(_));
                return self.signed(inner, negates, steps, at, found);
            }
            Start::Binary(operator, left, right) if operator.is_arithmetic() => {
                Item::owned(Json::Number(self.arithmetic(*operator, left, right, at)?))
            }
            _ => {
                let holds = self.condition(node, at)?;
                Item::owned(holds.map_or(Json::Null, Json::Bool))
            }
        };
        self.follow(steps, value, found)
    }

    /// A path may find a large part of the document any number of times.
    fn copies_of(&mut self, found: Vec<Item<'a>>) -> Outcome<Vec<Json>> {
        let copy = |item: Item<'a>| {
            item.json().map_or(Ok(()), |json| self.charge_for(json))?;
            Ok(item.into_json())
        };
        found.into_iter().map(copy).collect()
    }

    fn charge_for(&mut self, copied: &Json) -> Outcome<()> {
        (self.call.charge)(json_footprint(copied) >> 10).map_err(Halt::Final)
    }

    fn variable(&self, name: &str) -> Outcome<Item<'a>> {
        let Some(variables) = self.call.variables else { return Ok(Item::owned(Json::Null)) };
        match variables.get(name) {
            Some(Json::String(text)) if self.call.times.iter().any(|it| it.as_text() == name) => {
                let unsupported = || Error::unsupported(format!("The time {text} in a JSON path"));
                let moment = template::read_usual(text).map(Item::Moment);
                moment.ok_or_else(|| Halt::Final(unsupported().into()))
            }
            Some(value) => Ok(Item::Json(std::borrow::Cow::Borrowed(value))),
            None => {
                let message = format!("could not find jsonpath variable \"{name}\"");
                Err(Halt::Final(Error::new(state::UNDEFINED_OBJECT, message).into()))
            }
        }
    }

    /// Takes further steps from a value, or adds it to what was found.
    fn follow(&mut self, steps: &[Step], value: Item<'a>, found: Found<'_, 'a>) -> Outcome {
        match steps {
            [] => {
                (self.call.charge)(1).map_err(Halt::Final)?;
                if let Some(found) = found {
                    if let Item::Json(std::borrow::Cow::Owned(json)) = &value {
                        self.charge_for(json)?;
                    }
                    found.push(value);
                }
                Ok(true)
            }
            steps => self.step(steps, value, found, self.is_lax),
        }
    }

    fn step(
        &mut self,
        steps: &[Step],
        value: Item<'a>,
        found: Found<'_, 'a>,
        opens_array: bool,
    ) -> Outcome {
        (self.call.charge)(1).map_err(Halt::Final)?;
        let Some((step, rest)) = steps.split_first() else { return Ok(true) };
        // Steps over single values are taken for each element.
        let wants_single = match step {
            Step::Key(_) | Step::AnyKey | Step::Filter(_) | Step::DateTime(_) => true,
            Step::Method(method) => !matches!(method, Method::Type | Method::Size),
            _ => false,
        };
        if wants_single && opens_array && value.elements().is_some() {
            return self.elements(steps, &value, found, false);
        }
        match step {
            Step::Key(name) => match value.json() {
                Some(Json::Object(_)) => match value.part(|json| json.get(name)) {
                    Some(member) => self.follow(rest, member, found),
                    None => {
                        let message = format!("JSON object does not contain key \"{name}\"");
                        self.missing(MEMBER_NOT_FOUND, &message)
                    }
                },
                _ => self.missing(
                    MEMBER_NOT_FOUND,
                    "jsonpath member accessor can only be applied to an object",
                ),
            },
            Step::AnyKey => match value.json() {
                Some(Json::Object(_)) => self.elements(rest, &value, found, self.is_lax),
                _ => self.missing(
                    OBJECT_NOT_FOUND,
                    "jsonpath wildcard member accessor can only be applied to an object",
                ),
            },
            Step::AnyElement if value.elements().is_some() => {
                self.elements(rest, &value, found, self.is_lax)
            }
            Step::AnyElement if self.is_lax => self.follow(rest, value, found),
            Step::AnyElement => self.missing(
                ARRAY_NOT_FOUND,
                "jsonpath wildcard array accessor can only be applied to an array",
            ),
            Step::Elements(wanted) => self.subscripts(wanted, rest, &value, found),
            Step::AnyDepth(first, last) => self.any_depth((*first, *last), rest, value, found),
            Step::Filter(condition) => {
                let before = std::mem::replace(&mut self.current, value.clone());
                let holds = self.condition(condition, Some(&value));
                self.current = before;
                match holds? {
                    Some(true) => self.follow(rest, value, found),
                    _ => Ok(false),
                }
            }
            Step::Method(method) => self.method(*method, rest, value, found),
            Step::DateTime(template) => {
                let moment = self.date_time(template.as_deref(), &value)?;
                self.follow(rest, Item::Moment(moment), found)
            }
        }
    }

    /// Nothing was found: an error in strict mode.
    fn missing(&self, code: SqlState, message: &str) -> Outcome {
        if self.ignores_structure { Ok(false) } else { error(code, message) }
    }

    /// Takes steps from each element of an array, or each value of an object.
    fn elements(
        &mut self,
        steps: &[Step],
        value: &Item<'a>,
        mut found: Found<'_, 'a>,
        opens_arrays: bool,
    ) -> Outcome {
        let mut is_any = false;
        for position in 0..children(value) {
            let Some(child) = value.part(|json| child(json, position)) else { continue };
            let is_found = match steps {
                [] => self.follow(steps, child, found.as_deref_mut()),
                steps => self.step(steps, child, found.as_deref_mut(), opens_arrays),
            }?;
            is_any |= is_found;
            if is_found && found.is_none() {
                return Ok(true);
            }
        }
        Ok(is_any)
    }

    fn subscripts(
        &mut self,
        wanted: &[(Node, Option<Node>)],
        rest: &[Step],
        value: &Item<'a>,
        mut found: Found<'_, 'a>,
    ) -> Outcome {
        let elements = value.elements().map(<[Json]>::len);
        if elements.is_none() && !self.is_lax {
            let message = "jsonpath array accessor can only be applied to an array";
            return self.missing(ARRAY_NOT_FOUND, message);
        }
        let size = elements.unwrap_or(1);
        let before = std::mem::replace(&mut self.array_size, size);
        let mut is_any = false;
        for (from, to) in wanted {
            let first = self.index(from, value)?;
            let last = to.as_ref().map_or(Ok(first), |to| self.index(to, value))?;
            let end = i64::try_from(size).unwrap_or(i64::MAX);
            if !self.ignores_structure && (first < 0 || first > last || last >= end) {
                return error(INVALID_SUBSCRIPT, "jsonpath array subscript is out of bounds");
            }
            for position in first.max(0)..=last.min(end - 1) {
                let position = usize::try_from(position).unwrap_or(usize::MAX);
                let element = match elements {
                    Some(_) => value.part(|json| child(json, position)),
                    None => Some(value.clone()),
                };
                let Some(element) = element else { continue };
                let is_found = self.follow(rest, element, found.as_deref_mut())?;
                is_any |= is_found;
                if is_found && found.is_none() {
                    self.array_size = before;
                    return Ok(true);
                }
            }
        }
        self.array_size = before;
        Ok(is_any)
    }

    fn index(&mut self, node: &Node, at: &Item<'a>) -> Outcome<i64> {
        let mut found = Vec::new();
        self.node(node, Some(at), Some(&mut found))?;
        let [Item::Json(json)] = &found[..] else {
            return error(
                INVALID_SUBSCRIPT,
                "jsonpath array subscript is not a single numeric value",
            );
        };
        let Json::Number(number) = &**json else {
            return error(
                INVALID_SUBSCRIPT,
                "jsonpath array subscript is not a single numeric value",
            );
        };
        let index = number.truncate(0)?.to_integer();
        match index.filter(|index| i32::try_from(*index).is_ok()) {
            Some(index) => Ok(index),
            None => error(INVALID_SUBSCRIPT, "jsonpath array subscript is out of integer range"),
        }
    }

    fn any_depth(
        &mut self,
        levels: (Option<u32>, Option<u32>),
        rest: &[Step],
        value: Item<'a>,
        mut found: Found<'_, 'a>,
    ) -> Outcome {
        let mut is_any = false;
        if levels.0 == Some(0) {
            let before = std::mem::replace(&mut self.ignores_structure, true);
            let is_found = self.follow(rest, value.clone(), found.as_deref_mut());
            self.ignores_structure = before;
            is_any = is_found?;
            if is_any && found.is_none() {
                return Ok(true);
            }
        }
        Ok(self.below(1, levels, rest, &value, found)? || is_any)
    }

    /// Takes steps from all values within one, at certain levels.
    fn below(
        &mut self,
        level: u32,
        levels: (Option<u32>, Option<u32>),
        rest: &[Step],
        value: &Item<'a>,
        mut found: Found<'_, 'a>,
    ) -> Outcome {
        let (first, last) = (levels.0.unwrap_or(u32::MAX), levels.1.unwrap_or(u32::MAX));
        let mut is_any = false;
        if level > last {
            return Ok(false);
        }
        for position in 0..children(value) {
            let Some(child) = value.part(|json| child(json, position)) else { continue };
            let is_leaf = !matches!(child.json(), Some(Json::Array(_) | Json::Object(_)));
            let only_leaves = first == u32::MAX && last == u32::MAX;
            if level >= first || (only_leaves && is_leaf) {
                let before = std::mem::replace(&mut self.ignores_structure, true);
                let is_found = self.follow(rest, child.clone(), found.as_deref_mut());
                self.ignores_structure = before;
                is_any |= is_found?;
            }
            if level < last && !is_leaf && !(is_any && found.is_none()) {
                is_any |= self.below(level + 1, levels, rest, &child, found.as_deref_mut())?;
            }
            if is_any && found.is_none() {
                return Ok(true);
            }
        }
        Ok(is_any)
    }

    fn method(
        &mut self,
        method: Method,
        rest: &[Step],
        value: Item<'a>,
        found: Found<'_, 'a>,
    ) -> Outcome {
        let name = method.name();
        let result = match method {
            Method::Type => Json::String(value.type_name().to_owned()),
            Method::Size => match value.elements() {
                Some(elements) => Json::Number(count(elements.len())),
                None if self.is_lax => Json::Number(1.into()),
                None => {
                    let message =
                        format!("jsonpath item method .{name}() can only be applied to an array");
                    return self.missing(ARRAY_NOT_FOUND, &message);
                }
            },
            Method::KeyValue => return self.key_values(rest, &value, found),
            Method::Double => Json::Number(to_double(&value)?),
            Method::Ceiling | Method::Floor | Method::Abs => {
                let Some(Json::Number(number)) = value.json() else {
                    let message = format!(
                        "jsonpath item method .{name}() can only be applied to a numeric value"
                    );
                    return error(NON_NUMERIC, message);
                };
                Json::Number(match method {
                    Method::Ceiling => number.ceil()?,
                    Method::Floor => number.floor()?,
                    _ if number.is_negative() => number.negate(),
                    _ => number.clone(),
                })
            }
        };
        self.follow(rest, Item::owned(result), found)
    }

    /// An object for each member, whose `id` tells the object that it belongs to.
    fn key_values(&mut self, rest: &[Step], value: &Item<'a>, mut found: Found<'_, 'a>) -> Outcome {
        let Some(Json::Object(members)) = value.json() else {
            let message = "jsonpath item method .keyvalue() can only be applied to an object";
            return error(OBJECT_NOT_FOUND, message);
        };
        let mut is_any = false;
        let id = self.root.json().and_then(|root| value.json().and_then(|json| place(root, json)));
        for (key, member) in members.clone() {
            let pair = vec![
                ("key".to_owned(), Json::String(key)),
                ("value".to_owned(), member),
                ("id".to_owned(), Json::Number(count(id.unwrap_or(0)))),
            ];
            let is_found =
                self.follow(rest, Item::owned(Json::object(pair)), found.as_deref_mut())?;
            is_any |= is_found;
            if is_found && found.is_none() {
                return Ok(true);
            }
        }
        Ok(is_any)
    }

    fn date_time(&self, template: Option<&str>, value: &Item<'a>) -> Outcome<Moment> {
        let Some(Json::String(text)) = value.json() else {
            let message = "jsonpath item method .datetime() can only be applied to a string";
            return error(INVALID_DATETIME, message);
        };
        if let Some(template) = template {
            return Ok(template::read(text, template)?);
        }
        let message = format!("datetime format is not recognized: \"{text}\"");
        let hint = "Use a datetime template argument to specify the input data format.";
        let unknown = || Error::new(INVALID_DATETIME, message).hint(hint);
        Ok(template::read_usual(text).ok_or_else(unknown)?)
    }

    /// The values of an operand, with arrays opened in lax mode.
    fn operand(
        &mut self,
        node: &Node,
        at: Option<&Item<'a>>,
        opens: bool,
    ) -> Outcome<Vec<Item<'a>>> {
        let mut found = Vec::new();
        self.node(node, at, Some(&mut found))?;
        if !(opens && self.is_lax) {
            return Ok(found);
        }
        let mut opened = Vec::with_capacity(found.len());
        for item in found {
            match item.elements().map(<[Json]>::len) {
                Some(size) => {
                    opened.extend((0..size).filter_map(|at| item.part(|json| child(json, at))));
                }
                None => opened.push(item),
            }
        }
        Ok(opened)
    }

    fn arithmetic(
        &mut self,
        operator: Operator,
        left: &Node,
        right: &Node,
        at: Option<&Item<'a>>,
    ) -> Outcome<Numeric> {
        let (left, right) = (self.operand(left, at, true)?, self.operand(right, at, true)?);
        let single = |side: &str, items: &[Item<'a>]| match items {
            [item] if matches!(item.json(), Some(Json::Number(_))) => {
                Ok(if let Some(Json::Number(number)) = item.json() {
                    number.clone()
                } else {
                    0.into()
                })
            }
            _ => {
                let symbol = operator.symbol();
                let message = format!(
                    "{side} operand of jsonpath operator {symbol} is not a single numeric value"
                );
                error(NOT_SINGLE, message)
            }
        };
        let (left, right) = (single("left", &left)?, single("right", &right)?);
        Ok(match operator {
            Operator::Add => left.add(&right),
            Operator::Subtract => left.subtract(&right),
            Operator::Multiply => left.multiply(&right),
            Operator::Divide => left.divide(&right),
            _ => left.remainder(&right),
        }?)
    }

    fn signed(
        &mut self,
        inner: &Node,
        negates: bool,
        steps: &[Step],
        at: Option<&Item<'a>>,
        mut found: Found<'_, 'a>,
    ) -> Outcome {
        let mut is_any = false;
        for item in self.operand(inner, at, true)? {
            let Some(Json::Number(number)) = item.json() else {
                if found.is_none() && steps.is_empty() {
                    continue;
                }
                let sign = if negates { '-' } else { '+' };
                let message =
                    format!("operand of unary jsonpath operator {sign} is not a numeric value");
                return error(NUMBER_NOT_FOUND, message);
            };
            let number = if negates { number.negate() } else { number.clone() };
            let item = Item::owned(Json::Number(number));
            is_any |= self.follow(steps, item, found.as_deref_mut())?;
            if is_any && found.is_none() {
                break;
            }
        }
        Ok(is_any)
    }

    /// Whether a condition holds; `None` if that is unknown.
    fn condition(&mut self, node: &Node, at: Option<&Item<'a>>) -> Outcome<Option<bool>> {
        (self.call.charge)(1).map_err(Halt::Final)?;
        Ok(match &node.start {
            Start::Binary(Operator::And, left, right) => match self.condition(left, at)? {
                Some(false) => Some(false),
                left => match self.condition(right, at)? {
                    Some(true) => left,
                    right => right,
                },
            },
            Start::Binary(Operator::Or, left, right) => match self.condition(left, at)? {
                Some(true) => Some(true),
                left => match self.condition(right, at)? {
                    Some(false) => left,
                    right => right,
                },
            },
            Start::Not(inner) => self.condition(inner, at)?.map(|holds| !holds),
            Start::IsUnknown(inner) => Some(self.condition(inner, at)?.is_none()),
            Start::Exists(inner) => {
                let mut all = Vec::new();
                let found = if self.is_lax { None } else { Some(&mut all) };
                known(self.node(inner, at, found))?.map(|is_any| is_any || !all.is_empty())
            }
            Start::LikeRegex { value, pattern, flags } => {
                self.any_like(value, &*matcher_of(pattern, flags)?, at)?
            }
            Start::Binary(Operator::StartsWith, left, right) => {
                self.any_pair(left, Some((right, false)), at, &|_, whole, initial| match (
                    whole.json(),
                    initial.and_then(Item::json),
                ) {
                    (Some(Json::String(whole)), Some(Json::String(initial))) => {
                        Ok(Some(whole.starts_with(initial.as_str())))
                    }
                    _ => Ok(None),
                })?
            }
            Start::Binary(operator, left, right) => {
                self.any_pair(left, Some((right, true)), at, &|zone, left, right| match right {
                    Some(right) => holds(*operator, left, right, zone),
                    None => Ok(None),
                })?
            }
            _ => None,
        })
    }

    /// Whether any value is a string with a match. In strict mode, all are looked at.
    fn any_like(
        &mut self,
        value: &Node,
        matcher: &Matcher,
        at: Option<&Item<'a>>,
    ) -> Outcome<Option<bool>> {
        let Some(items) = known(self.operand(value, at, true))? else { return Ok(None) };
        let (mut is_found, mut is_unknown) = (false, false);
        for item in &items {
            (self.call.charge)(1).map_err(Halt::Final)?;
            match item.json() {
                Some(Json::String(text)) if !is_found => {
                    is_found = matcher.is_match(text, self.call.charge).map_err(Halt::Final)?;
                }
                Some(Json::String(_)) => {}
                _ => is_unknown = true,
            }
        }
        Ok((!is_unknown || is_found && self.is_lax).then_some(is_found))
    }

    /// Whether a predicate holds for any pair of values. In strict mode, all are looked at.
    fn any_pair(
        &mut self,
        left: &Node,
        right: Option<(&Node, bool)>,
        at: Option<&Item<'a>>,
        predicate: &Predicate<'_, 'a>,
    ) -> Outcome<Option<bool>> {
        let Some(left) = known(self.operand(left, at, true))? else { return Ok(None) };
        let right = match right {
            None => vec![None],
            Some((node, opens)) => match known(self.operand(node, at, opens))? {
                Some(items) => items.into_iter().map(Some).collect(),
                None => return Ok(None),
            },
        };
        let (mut is_found, mut is_unknown) = (false, false);
        for left in &left {
            (self.call.charge)(1 + right.len()).map_err(Halt::Final)?;
            for right in &right {
                let holds = predicate(self.call.zone, left, right.as_ref());
                // What needs a time zone is refused altogether.
                match holds.map_err(|error| Halt::Final(error.into()))? {
                    None if !self.is_lax => return Ok(None),
                    None => is_unknown = true,
                    Some(true) if self.is_lax => return Ok(Some(true)),
                    Some(holds) => is_found |= holds,
                }
            }
        }
        Ok(if is_found { Some(true) } else { (!is_unknown).then_some(false) })
    }
}

/// Errors make a condition unknown.
fn known<T>(outcome: Outcome<T>) -> Outcome<Option<T>> {
    match outcome {
        Ok(found) => Ok(Some(found)),
        Err(Halt::Error(_)) => Ok(None),
        Err(halt) => Err(halt),
    }
}

fn count(number: usize) -> Numeric {
    i64::try_from(number).unwrap_or(i64::MAX).into()
}

fn children(value: &Item<'_>) -> usize {
    match value.json() {
        Some(Json::Array(values)) => values.len(),
        Some(Json::Object(members)) => members.len(),
        _ => 0,
    }
}

fn child(json: &Json, position: usize) -> Option<&Json> {
    match json {
        Json::Array(values) => values.get(position),
        Json::Object(members) => members.get(position).map(|(_, value)| value),
        _ => None,
    }
}

/// How many values come before one in its document.
fn place(root: &Json, wanted: &Json) -> Option<usize> {
    fn find(json: &Json, wanted: &Json, before: &mut usize) -> bool {
        if std::ptr::eq(json, wanted) {
            return true;
        }
        *before += 1;
        let mut position = 0;
        while let Some(child) = child(json, position) {
            if find(child, wanted, before) {
                return true;
            }
            position += 1;
        }
        false
    }
    let mut before = 0;
    find(root, wanted, &mut before).then_some(before)
}

fn to_double(value: &Item<'_>) -> Outcome<Numeric> {
    let (float, message) = match value.json() {
        Some(Json::Number(number)) => (
            Some(number.to_float()),
            "numeric argument of jsonpath item method .double() is out of range for type double \
             precision",
        ),
        Some(Json::String(text)) => (
            text.trim().parse::<f64>().ok(),
            "string argument of jsonpath item method .double() is not a valid representation of a \
             double precision number",
        ),
        _ => {
            let message =
                "jsonpath item method .double() can only be applied to a string or numeric value";
            return error(NON_NUMERIC, message);
        }
    };
    let number = float.filter(|float| float.is_finite());
    let number = number.map(|float| Numeric::from_float(float, 15));
    match (number, value.json()) {
        (Some(_), Some(Json::Number(number))) => Ok(number.clone()),
        (Some(number), _) => Ok(number?),
        (None, _) => error(NON_NUMERIC, message),
    }
}
