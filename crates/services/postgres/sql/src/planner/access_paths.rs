//! Access paths: the ways in which indexes can find the rows that meet some conditions.
//!
//! Not here: what they cost, and which one is taken (`scans`).

use sql_types::value::data_type::oid;
use sql_types::value::key_encoding::keeps_order;

use super::derived::derived_from;
use super::rewrites::{branches_of, is_identical};
use crate::bind::Dependence;
use crate::catalog::{Index, Relation};
use crate::inverted::Elements;
use crate::plan::indexed::{EntryKey, is_implied, is_same};
use crate::plan::{
    Access, Comparison, ElementSearch, Expr, Guard, KeyBound, KeyPart, KeyRange, Nearest, Pattern,
    Quantifier, SortKey, Subquery, SubqueryKind,
};

/// Conditions with OR or with a subquery that each get paths of their own.
const SPLIT_CONDITIONS: usize = 6;

pub(super) struct Path {
    pub(super) access: Access,
    /// It finds all rows only if these hold.
    pub(super) guards: Vec<Guard>,
    /// Places of the conditions that it serves.
    pub(super) used: Vec<usize>,
}

/// An index that queries may use.
pub(super) struct Usable {
    /// Among the table's indexes.
    position: usize,
    pub(super) keys: Vec<EntryKey>,
    predicate: Vec<Expr>,
}

/// Conditions with their places.
type Numbered<'a> = Vec<(usize, &'a Expr)>;

/// How many lists a range takes. Their values multiply, so the second may cost more than it saves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lists {
    First,
    All,
}

/// One for each index of the table.
pub(super) fn usable_indexes(table: &Relation) -> Vec<Option<Usable>> {
    let usable = |(position, index): (usize, &Index)| {
        let indexed = index.indexed(table).filter(|one| one.dependence != Dependence::Session)?;
        index.is_searchable().then(|| Usable {
            position,
            keys: index.entry_keys(table),
            predicate: indexed.predicate.clone(),
        })
    };
    table.stored_indexes().enumerate().map(usable).collect()
}

/// Also has a path for each B-tree that no condition restricts, since it may give an order.
pub(super) fn paths(
    table: &Relation,
    indexes: &[Option<Usable>],
    conditions: &[Expr],
) -> Vec<Path> {
    let mut numbered: Numbered<'_> = conditions.iter().map(Expr::stated).enumerate().collect();
    let derived = derived_with_places(&numbered);
    numbered.extend(derived.iter().map(|(place, one)| (*place, one)));
    let indexes: Vec<&Usable> = indexes.iter().flatten().collect();
    let mut all = Vec::new();
    for index in &indexes {
        let Some(path) = index.path(table, &numbered, Lists::All) else { continue };
        if index_with_several_lists(&path.access).is_some() {
            all.extend(index.path(table, &numbered, Lists::First));
        }
        all.push(path);
    }
    intersect(table, &mut all);
    for (place, condition) in &numbered {
        if let Expr::Call(call) = condition
            && call.function.name == Access::BLOCK_SELECTS
            && let Some((key, values)) = call.arguments.split_last()
            && *key == Expr::Column(table.columns.len())
        {
            all.push(Path {
                access: Access::Blocks(values.to_vec()),
                guards: Vec::new(),
                used: vec![*place],
            });
        }
    }
    // Scans that return the row's key have it behind the columns.
    if let Some((place, keys)) = values_for(table.columns.len(), conditions) {
        all.push(Path { access: Access::Keys(keys), guards: Vec::new(), used: vec![place] });
    }
    let is_split = |(_, one): &&(usize, &Expr)| matches!(one, Expr::Or(_) | Expr::Subquery(_));
    for &(place, condition) in numbered.iter().filter(is_split).take(SPLIT_CONDITIONS) {
        let among = among_rows(condition);
        let branches = match (condition, &among) {
            (Expr::Or(any), _) => branches_of(any),
            (_, Some(among)) => vec![vec![among]],
            _ => continue,
        };
        all.extend(split_paths(table, &indexes, &numbered, place, &branches));
    }
    all
}

/// Each has the place of the condition that it is derived from.
fn derived_with_places(conditions: &[(usize, &Expr)]) -> Vec<(usize, Expr)> {
    let derived = |&(place, one): &(usize, &Expr)| {
        derived_from(one).into_iter().map(move |derived| (place, derived))
    };
    conditions.iter().flat_map(derived).collect()
}

pub(super) fn index_with_several_lists(access: &Access) -> Option<usize> {
    let Access::Index { index, ranges } = access else { return None };
    let [range] = &ranges[..] else { return None };
    let lists = range.parts.iter().filter(|part| matches!(part, KeyPart::Any(_)));
    (lists.count() > 1).then_some(*index)
}

/// Makes one path of those through inverted indexes, whose entries all have the order of the rows.
fn intersect(table: &Relation, paths: &mut Vec<Path>) {
    let is_inverted = |path: &mut Path| {
        let Access::Inverted(searches) = &path.access else { return false };
        path.guards.is_empty() && !table.stored_index(searches[0].index).has_cells()
    };
    let (mut searches, mut used) = (Vec::new(), Vec::new());
    for path in paths.extract_if(.., is_inverted) {
        // Two indexes over one column have the same to say.
        if let Access::Inverted(own) = path.access
            && !path.used.iter().all(|place| used.contains(place))
        {
            searches.extend(own);
            used.extend(path.used);
        }
    }
    if !searches.is_empty() {
        paths.push(Path { access: Access::Inverted(searches), guards: Vec::new(), used });
    }
}

/// The values that a column has to have, and the place of the condition that says so.
pub(super) fn values_for(column: usize, conditions: &[Expr]) -> Option<(usize, KeyPart)> {
    // Columns need no guards, which are for constants in expressions.
    let (column, guards) = (Expr::Column(column), &mut Vec::new());
    let mut stated = conditions.iter().map(Expr::stated).enumerate();
    let single = stated.clone().find_map(|(at, one)| Some((at, equal_to(one, &column, guards)?)));
    single.map(|(place, value)| (place, KeyPart::Equal(value))).or_else(|| {
        stated.find_map(|(place, one)| {
            let array = any_of(among_rows(one).as_ref().unwrap_or(one), &column, guards)?;
            Some((place, KeyPart::Any(array)))
        })
    })
}

/// The paths that serve each branch of the condition at `place`: with ranges of one index, or as a
/// union of several.
fn split_paths(
    table: &Relation,
    indexes: &[&Usable],
    conditions: &Numbered<'_>,
    place: usize,
    branches: &[Vec<&Expr>],
) -> Vec<Path> {
    let mut of_branches: Vec<Vec<Option<Path>>> = Vec::new();
    for branch in branches {
        let mut all: Numbered<'_> = branch.iter().map(|one| (place, *one)).collect();
        let derived = derived_with_places(&all);
        all.extend(derived.iter().map(|(place, one)| (*place, one)).chain(conditions.clone()));
        let serving = |index: &&Usable| {
            index.path(table, &all, Lists::All).filter(|one| one.used.contains(&place))
        };
        let paths: Vec<Option<Path>> = indexes.iter().map(serving).collect();
        if paths.iter().all(Option::is_none) {
            return Vec::new();
        }
        of_branches.push(paths);
    }
    let mut all = Vec::new();
    for (number, index) in indexes.iter().enumerate() {
        let paths: Option<Vec<&Path>> = of_branches.iter().map(|of| of[number].as_ref()).collect();
        let Some(paths) = paths.filter(|_| !table.stored_index(index.position).is_inverted())
        else {
            continue;
        };
        let ranges = paths.iter().flat_map(|path| match &path.access {
            Access::Index { ranges, .. } => ranges.clone(),
            _ => Vec::new(),
        });
        all.push(combined(
            Access::Index { index: index.position, ranges: ranges.collect() },
            &paths,
        ));
    }
    // Of equal ones, the first index is taken.
    let best = of_branches.iter().filter_map(|paths| {
        paths.iter().flatten().rev().max_by_key(|path| worth(table, &path.access))
    });
    let best: Vec<&Path> = best.collect();
    let index_of = |path: &Path| match path.access {
        Access::Index { index, .. } => Some(index),
        _ => None,
    };
    if best.iter().any(|path| index_of(path).is_none() || index_of(path) != index_of(best[0])) {
        let accesses = best.iter().map(|path| path.access.clone()).collect();
        all.push(combined(Access::Union(accesses), &best));
    }
    all
}

fn combined(access: Access, paths: &[&Path]) -> Path {
    let guards = paths.iter().flat_map(|path| path.guards.clone()).collect();
    let mut used = paths.first().map(|path| path.used.clone()).unwrap_or_default();
    used.retain(|place| paths.iter().all(|path| path.used.contains(place)));
    Path { access, guards, used }
}

/// How few rows an access finds, as far as its form tells.
pub(super) fn worth(table: &Relation, access: &Access) -> usize {
    match access {
        Access::Index { index, .. } if access.is_one_row(table) => {
            1000 + usize::from(table.stored_index(*index).primary)
        }
        Access::Index { ranges, .. } => {
            let of_range =
                |range: &KeyRange| 10 * range.parts.len() + 2 * range.bounds.len().min(2);
            ranges.iter().map(of_range).min().unwrap_or(0)
        }
        Access::Keys(KeyPart::Equal(_)) => 1002,
        Access::Keys(_) => 10,
        Access::Inverted(all) if table.stored_index(all[0].index).has_cells() => 8 * all.len(),
        Access::Inverted(_) => 8,
        _ => 0,
    }
}

/// `value in (select …)` as `value = any (array(select …))`. Both share the query's rows.
fn among_rows(condition: &Expr) -> Option<Expr> {
    let Expr::Subquery(subquery) = condition else { return None };
    let SubqueryKind::Quantified { comparison, quantifier, values } = &subquery.kind else {
        return None;
    };
    let [value] = &values[..] else { return None };
    let rows = Subquery { kind: SubqueryKind::Array(oid::ANY), ..(**subquery).clone() };
    let (value, array) = (Box::new(value.clone()), Box::new(Expr::Subquery(Box::new(rows))));
    let (comparison, quantifier) = (*comparison, *quantifier);
    (!subquery.correlated).then_some(Expr::Quantified { comparison, quantifier, value, array })
}

impl Usable {
    fn path(&self, table: &Relation, conditions: &Numbered<'_>, lists: Lists) -> Option<Path> {
        let mut path = Path { access: Access::All, guards: Vec::new(), used: Vec::new() };
        for wanted in &self.predicate {
            let proves = |one: &Expr, guards: &mut Vec<Guard>| {
                is_implied(wanted, [one], guards).then_some(())
            };
            path.find(conditions, proves)?;
        }
        let index = table.stored_index(self.position);
        path.access = match index.is_inverted() {
            true => self.inverted(table, conditions, &mut path)?,
            false => {
                // Nothing follows a unique key.
                let keys = if index.unique { &self.keys[..index.keys.len()] } else { &self.keys };
                let ranges = vec![key_range(keys, conditions, lists, &mut path)];
                Access::Index { index: self.position, ranges }
            }
        };
        Some(path)
    }

    /// All rows in an order, if that is the distance of one of its points from another point.
    pub(super) fn nearest(
        &self,
        table: &Relation,
        conditions: &[Expr],
        order: &SortKey,
        entries_max: usize,
    ) -> Option<Path> {
        let (index, Expr::Call(call)) = (table.stored_index(self.position), &order.value) else {
            return None;
        };
        let is_distance = call.function.name == "<->" && call.function.arguments == [oid::POINT; 2];
        if !is_distance
            || order.descending
            || order.nulls_first
            || !index.has_cells()
            || !index.has_all(table, conditions)
        {
            return None;
        }
        let [left, right] = &call.arguments[..] else { return None };
        let (own, value) = if right.is_fixed() { (left, right) } else { (right, left) };
        let key = self.keys[..index.keys.len()].iter().position(|key| key.value == *own)?;
        let search = Nearest { index: self.position, key, value: value.clone(), entries_max };
        value.is_fixed().then(|| Path {
            access: Access::Nearest(search),
            guards: Vec::new(),
            used: Vec::new(),
        })
    }

    fn inverted(
        &self,
        table: &Relation,
        conditions: &Numbered<'_>,
        path: &mut Path,
    ) -> Option<Access> {
        let keys = table.stored_index(self.position).keys.iter().zip(&self.keys);
        let mut searches = Vec::new();
        for (place, (stored, key)) in keys.enumerate() {
            let (elements, kind) = (
                Elements::of(stored, key.data_type),
                table.stored_index(self.position).key_kind(place),
            );
            let serves = |one: &Expr, guards: &mut Vec<Guard>| {
                let list = (kind.is_none() && matches!(elements, Elements::Whole))
                    .then(|| any_of(one, &key.value, guards));
                let list = list.flatten().map(|array| (ElementSearch::ANY, array));
                let (operator, value) = list.or_else(|| searched(one, &key.value, guards))?;
                let search = ElementSearch {
                    index: self.position,
                    key: place,
                    operator,
                    value,
                    conjunct: None,
                };
                let serves =
                    kind.map_or_else(|| elements.serves(operator), |kind| kind.serves(operator));
                (operator == ElementSearch::ANY || serves).then_some(search)
            };
            searches.extend(conditions.iter().filter_map(|one| path.find(&[*one], serves)));
        }
        (!searches.is_empty()).then_some(Access::Inverted(searches))
    }
}

impl Path {
    /// The same with its ranges merged. `None` unless it has several values for some keys.
    pub(super) fn merged(&self) -> Option<Self> {
        let Access::Index { index, ranges } = &self.access else { return None };
        let parts = &ranges.first()?.parts;
        let has_several = parts.iter().any(|part| matches!(part, KeyPart::Any(_)))
            || ranges.iter().any(|range| range.parts != *parts);
        if !has_several || ranges.iter().any(|range| range.parts.len() != parts.len()) {
            return None;
        }
        let ranges = ranges.iter().map(|range| KeyRange { is_merged: true, ..range.clone() });
        let access = Access::Index { index: *index, ranges: ranges.collect() };
        Some(Self { access, guards: self.guards.clone(), used: self.used.clone() })
    }

    /// Tells each search for words which conjunct of the scan's condition it stands for.
    pub(super) fn note_conjuncts(&mut self, indexes: &[Option<Usable>], conjuncts: &[Expr]) {
        let Access::Inverted(searches) = &mut self.access else { return };
        for search in searches {
            let Some(index) = &indexes[search.index] else { continue };
            let says_the_same = |conjunct: &Expr| {
                let mut guards = Vec::new();
                let said = searched(conjunct, &index.keys[search.key].value, &mut guards);
                said.is_some_and(|(operator, value)| {
                    operator == search.operator && is_identical(&value, &search.value)
                }) && guards.iter().all(|guard| self.guards.contains(guard))
            };
            search.conjunct = conjuncts.iter().position(says_the_same);
        }
    }

    /// Uses the first condition that serves.
    fn find<T>(
        &mut self,
        conditions: &[(usize, &Expr)],
        serves: impl Fn(&Expr, &mut Vec<Guard>) -> Option<T>,
    ) -> Option<T> {
        conditions.iter().find_map(|(place, condition)| {
            let mut guards = Vec::new();
            let found = serves(condition, &mut guards)?;
            self.guards.extend(guards);
            self.used.push(*place);
            Some(found)
        })
    }
}

fn key_range(
    keys: &[EntryKey],
    conditions: &Numbered<'_>,
    lists: Lists,
    path: &mut Path,
) -> KeyRange {
    let mut range = KeyRange::default();
    for key in keys {
        let takes_list =
            lists == Lists::All || !range.parts.iter().any(|part| matches!(part, KeyPart::Any(_)));
        let part =
            path.find(conditions, |one, guards| single_part(one, key, guards)).or_else(|| {
                path.find(conditions, |one, guards| {
                    let (value, order) = key.value.split_key();
                    let array = any_of(one, value, guards).filter(|_| takes_list)?;
                    // Rows that are arrays would make one of more dimensions.
                    let fits = (keeps_order(key.data_type) && order.is_plain())
                        || !matches!(array, Expr::Subquery(_));
                    fits.then(|| KeyPart::Any(order.key(array)))
                })
            });
        let Some(part) = part else {
            let bound = |one| path.find(&[one], |one, guards| bound(one, key, guards));
            range.bounds = conditions.iter().copied().filter_map(bound).collect();
            break;
        };
        range.parts.push(part);
    }
    range
}

fn single_part(condition: &Expr, key: &EntryKey, guards: &mut Vec<Guard>) -> Option<KeyPart> {
    let truth = |value: Expr| Some(KeyPart::Equal(value));
    // Equal texts have equal sort keys.
    let (own, order) = key.value.split_key();
    match condition {
        // A record of NULLs is NULL too, and has another key.
        Expr::IsNull(value) if keeps_order(key.data_type) && is_same(value, own, guards) => {
            Some(KeyPart::Null)
        }
        Expr::Not(value) if **value == key.value => truth(Expr::FALSE),
        value if *value == key.value => truth(Expr::TRUE),
        _ => equal_to(condition, &key.value, guards)
            .or_else(|| Some(order.key(equal_to(condition, own, guards)?)))
            .map(KeyPart::Equal),
    }
}

fn bound(condition: &Expr, key: &EntryKey, guards: &mut Vec<Guard>) -> Option<KeyBound> {
    match condition {
        Expr::Not(inner) => {
            let own = key.value.split_key().0;
            let is_null = matches!(&**inner, Expr::IsNull(value) if is_same(value, own, guards));
            is_null.then_some(KeyBound::NotNull)
        }
        Expr::Call(call) => {
            let kind = match call.function.name {
                "~~" => Pattern::Like,
                "~" => Pattern::Regex,
                "similar_to" => Pattern::Similar,
                "^@" | "starts_with" => Pattern::Prefix,
                _ => return None,
            };
            let [text, pattern] = &call.arguments[..] else { return None };
            let serves = matches!(key.data_type, oid::TEXT | oid::VARCHAR | oid::BPCHAR)
                && matches!(call.function.arguments, [oid::TEXT | oid::BPCHAR, oid::TEXT])
                && pattern.is_fixed()
                && is_text_or_plain(text, &key.value, guards);
            serves.then(|| KeyBound::Begins(kind, pattern.clone()))
        }
        _ => match compared(condition, &key.value, guards)? {
            (Comparison::Equal | Comparison::NotEqual, _) => None,
            (comparison, value) => Some(KeyBound::Compare(comparison, value)),
        },
    }
}

/// The operator between a key and a value that does not depend on the row.
fn searched(condition: &Expr, key: &Expr, guards: &mut Vec<Guard>) -> Option<(&'static str, Expr)> {
    if let Some(value) = equal_to(condition, key, guards) {
        return Some(("=", value));
    }
    let Expr::Call(call) = condition else { return None };
    let (name, left, right) = match (call.function.name, &call.arguments[..]) {
        ("any_matches", [Expr::Constant(operator), left, right]) => match operator.as_text() {
            "~~" | "~~*" | "LIKE" | "ILIKE" => ("~~ any", left, right),
            "~" => ("~ any", left, right),
            "~*" => ("~* any", left, right),
            _ => return None,
        },
        ("@@@", [left, right]) => ("@@", left, right),
        (name, [left, right]) => (name, left, right),
        _ => return None,
    };
    let (operator, value) = match name {
        // The value may stand first.
        "<@" if is_text_or_plain(right, key, guards) => ("@>", left),
        "<%" if is_text_or_plain(right, key, guards) => ("%>", left),
        "<<%" if is_text_or_plain(right, key, guards) => ("%>>", left),
        "@>" if is_text_or_plain(right, key, guards) => ("<@", left),
        "@@" | "%" | "&&" | "-|-" | "~=" if is_text_or_plain(right, key, guards) => (name, left),
        _ if is_text_or_plain(left, key, guards) => (name, right),
        _ => return None,
    };
    value.is_fixed().then(|| (operator, value.clone()))
}

/// Whether this is the key, or its value as text if it has a limited length.
fn is_text_or_plain(expr: &Expr, key: &Expr, guards: &mut Vec<Guard>) -> bool {
    match expr {
        Expr::Cast { value, from, to, .. } if from.oid == oid::VARCHAR && to.oid == oid::TEXT => {
            is_same(value, key, guards) || is_same(expr, key, guards)
        }
        expr => is_same(expr, key, guards),
    }
}

/// What a key is compared with, if that does not depend on the row.
pub(super) fn compared(
    condition: &Expr,
    key: &Expr,
    guards: &mut Vec<Guard>,
) -> Option<(Comparison, Expr)> {
    let Expr::Compare { comparison, left, right } = condition else { return None };
    if is_same(left, key, guards) && right.is_fixed() {
        return Some((*comparison, (**right).clone()));
    }
    if is_same(right, key, guards) && left.is_fixed() {
        return Some((comparison.mirrored(), (**left).clone()));
    }
    None
}

fn equal_to(condition: &Expr, key: &Expr, guards: &mut Vec<Guard>) -> Option<Expr> {
    if !matches!(condition, Expr::Compare { comparison: Comparison::Equal, .. }) {
        return None;
    }
    compared(condition, key, guards).map(|(_, value)| value)
}

/// The array of which a key has to be an element.
pub(super) fn any_of(condition: &Expr, key: &Expr, guards: &mut Vec<Guard>) -> Option<Expr> {
    let Expr::Quantified { comparison, quantifier, value, array } = condition else { return None };
    let serves = (*comparison, *quantifier) == (Comparison::Equal, Quantifier::Any)
        && is_same(value, key, guards)
        && array.is_fixed();
    serves.then(|| (**array).clone())
}
