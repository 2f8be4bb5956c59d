//! Types as SQL names them, and the type that several expressions have in common.

use sql_syntax::tree::{Name, TypeName};
use sql_types::error::{Error, state};
use sql_types::geometry::is_geometric;
use sql_types::search::configuration_named;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{
    DataType, array_of, builtin_by_name, category, display_name, element_of, is_textual, oid,
};
use sql_types::value::date_time::MICROS_PER_DAY;
use sql_types::value::datum::Datum;
use sql_types::value::datum::padded::loses_length;
use sql_types::value::interval_text::Range;
use sql_types::value::text_form::{self, Forms, Style};
use sql_types::value::time_zone::Zone;

use super::{Binder, Typed};
use crate::access::Privileges;
use crate::catalog::extensions::of_type;
use crate::functions::domain::{checked, has_domains};
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

/// A `char` is filled up to its length whenever it is shown.
fn with_checked_length(data_type: DataType) -> Result<DataType> {
    const LONGEST: i32 = 10_485_760;
    let (name, overhead) = match data_type.oid {
        oid::VARCHAR => ("varchar", 4),
        oid::BPCHAR => ("char", 4),
        oid::BIT => ("bit", 0),
        oid::VARBIT => ("varbit", 0),
        _ => return Ok(data_type),
    };
    let message = match data_type.modifier {
        ..0 => return Ok(data_type),
        length if length <= overhead => format!("length for type {name} must be at least 1"),
        length if length - overhead > LONGEST => {
            format!("length for type {name} cannot exceed {LONGEST}")
        }
        _ => return Ok(data_type),
    };
    refuse(state::INVALID_PARAMETER_VALUE, message)
}

/// Packs the numbers behind the name of a type. Other types ignore them.
fn modifier(kind: u32, name: &TypeName) -> Result<i32> {
    let number = |at: usize| {
        let number = name.modifiers.get(at)?.parse::<i64>().ok()?;
        Some(number.clamp(i32::MIN.into(), i32::MAX.into()) as i32)
    };
    Ok(match (kind, number(0)) {
        (oid::INTERVAL, digits) => {
            let (first, last) = name.interval_fields.map(|it| (it.first, it.last)).unzip();
            Range::new(first, last, digits.map(|digits| digits.unsigned_abs().into())).modifier()
        }
        (oid::NUMERIC, Some(precision)) => {
            let scale = number(1).unwrap_or(0).clamp(-1000, 1000);
            ((precision.clamp(0, 1000) << 16) | (scale & 0x7ff)) + 4
        }
        (oid::VARCHAR | oid::BPCHAR, Some(length)) => length.max(0).saturating_add(4),
        (oid::TIMESTAMP | oid::TIMESTAMPTZ | oid::TIME | oid::TIMETZ, Some(digits)) => {
            digits.min(6)
        }
        (oid::BIT | oid::VARBIT, Some(bits)) => bits.max(0),
        (oid::VECTOR | oid::HALFVEC, Some(dimensions)) => {
            sql_types::vector::check_modifier(kind, dimensions)?;
            dimensions
        }
        _ => -1,
    })
}

impl Binder<'_> {
    /// The type that a name stands for. If that is a domain, its base type and its number.
    pub(crate) fn type_with_domain(&mut self, name: &TypeName) -> Result<(DataType, Option<u32>)> {
        if name.is_of_column {
            return self.type_of_column(&name.name);
        }
        let (element, domain) = self.element_type(name)?;
        if !name.is_array {
            return Ok((element, domain));
        }
        if domain.is_some() && element_of(element.oid).is_some() {
            return Err(Error::unsupported("An array of a domain over an array").into());
        }
        let array = element_of(element.oid).map(|_| element.oid).or_else(|| array_of(element.oid));
        let array = array.ok_or_else(|| Error::unsupported(format!("The type {name}")))?;
        let array = DataType::new(array, element.modifier).collated(element.collation);
        Ok((array, domain.and_then(array_of)))
    }

    /// `table.column%TYPE`
    fn type_of_column(&mut self, name: &Name) -> Result<(DataType, Option<u32>)> {
        let parts = names::parts(name);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let Some((column, table @ [_, ..])) = parts.split_last() else {
            let message = format!("improper %TYPE reference (too few dotted names): {name}");
            return refuse(state::SYNTAX_ERROR, message);
        };
        let catalog = self.context.catalog()?;
        let found = catalog.find_relation(table, &self.context.settings.search_path);
        let Some(table) = found.and_then(|oid| catalog.relation(oid)) else {
            let message = format!("relation \"{}\" does not exist", table.join("."));
            return refuse(state::UNDEFINED_TABLE, message);
        };
        self.context.require_on_schema(Privileges::USAGE, table.schema)?;
        let column = &table.columns[super::column_of(table, column)?];
        Ok((column.data_type, column.domain))
    }

    /// What an OID stands for, which may be that of a domain or of an array of one.
    pub(crate) fn type_of_oid(&self, kind: u32) -> DataType {
        let element = element_of(kind);
        let domain = self.context.known_catalog.domains.get(&element.unwrap_or(kind));
        let Some(base) = domain.filter(|it| !it.is_range()).map(|it| it.base) else {
            return DataType::plain(kind);
        };
        let oid = element.and(array_of(base.oid)).unwrap_or(base.oid);
        DataType { oid, ..base }.in_domain(Some(kind))
    }

    /// Adds the checks for a value that enters a domain, or a row type whose fields have domains.
    pub(super) fn entering(&mut self, value: Expr, to: DataType) -> Result<Expr> {
        let is_row = to.domain().is_none() && relation_within(to.oid).is_some();
        let is_checked =
            to.domain().is_some() || (is_row && has_domains(&*self.catalog()?, to.oid));
        Ok(if is_checked { checked(value, to) } else { value })
    }

    /// As [`Self::type_with_domain`], without the brackets behind the name.
    fn element_type(&mut self, name: &TypeName) -> Result<(DataType, Option<u32>)> {
        let found = match name.name.builtin().and_then(builtin_by_name) {
            Some(found) if of_type(found).is_none() && !is_geometric(found) => Some(found),
            _ => self.catalog()?.find_type(&name.name.parts(), &self.context.settings.search_path),
        };
        let Some(kind) = found else {
            if matches!(name.name.builtin(), Some("line" | "lseg" | "path" | "polygon")) {
                return Err(Error::unsupported(format!("The type {}", name.name.last())).into());
            }
            let message = format!("type \"{}\" does not exist", name.name.parts().join("."));
            return refuse(state::UNDEFINED_OBJECT, message);
        };
        if matches!(kind, oid::ANYENUM | oid::ANYNONARRAY) {
            return Err(Error::unsupported(format!("The type {}", name.name.last())).into());
        }
        // The search path has only schemas that the role may use. Stored text was checked once.
        if name.name.0.len() > 1 && kind >= oid::FIRST_USER && self.checks_schemas() {
            let schema = self.catalog()?.securable_of_type(kind).and_then(|found| found.schema);
            schema.map_or(Ok(()), |it| self.context.require_on_schema(Privileges::USAGE, it))?;
        }
        self.note_type(name, kind);
        let found = self.type_of_oid(kind);
        if found.domain().is_some() {
            return Ok((found.in_domain(None), found.domain()));
        }
        Ok((with_checked_length(DataType::new(kind, modifier(kind, name)?))?, None))
    }

    /// Turns an expression into another type. Literals are read now, and parameters of unknown type
    /// get this one.
    pub(crate) fn coerce(&mut self, typed: Typed, to: DataType, how: Strictness) -> Result<Expr> {
        self.note_row(&typed.expr, to);
        let from = typed.data_type;
        if from.oid == oid::UNKNOWN && to.oid != oid::UNKNOWN {
            match typed.expr {
                Expr::Constant(Datum::Null) => return Ok(Expr::Constant(Datum::Null)),
                Expr::Constant(Datum::Text(text)) => return self.read_literal(&text, to, how),
                Expr::Parameter(position) => {
                    let known = &mut self.parameters[position];
                    if known.oid == oid::UNKNOWN {
                        *known = DataType::plain(to.oid);
                    }
                    let typed = Typed { expr: Expr::Parameter(position), data_type: *known };
                    return self.coerce(typed, to, how);
                }
                _ => {}
            }
        }
        let same = from.oid == to.oid && (to.modifier == -1 || to.modifier == from.modifier);
        if same && !loses_length(from, to) || matches!(to.oid, oid::ANY | oid::UNKNOWN) {
            return Ok(typed.expr);
        }
        if let Some(row) = self.as_inherited_row(&typed, to) {
            return Ok(row.expr);
        }
        // A whole row fits any type with such fields, as in releases up to 0.6.0.
        let from =
            if super::scope::is_row(&typed.expr) { DataType::plain(oid::RECORD) } else { from };
        let allowed = strictness(from.oid, to.oid).filter(|&allowed| allowed <= how);
        if allowed.is_none() && from.oid != oid::UNKNOWN {
            let (from, to) = (self.context.type_name(from), self.context.type_name(to));
            let message = format!("cannot cast type {from} to {to}");
            return refuse(state::CANNOT_COERCE, message);
        }
        let only_text = is_textual(from.oid) && is_textual(to.oid) && to.modifier == -1;
        if only_text
            && !matches!(to.oid, oid::CHAR | oid::NAME | oid::JSON)
            && from.oid != oid::JSON
            // These casts move blanks into the value, or drop them.
            && to.oid != oid::BPCHAR
            && (from.oid != oid::BPCHAR || from.modifier >= 0)
        {
            return Ok(typed.expr);
        }
        let from = if from.oid == oid::UNKNOWN { DataType::TEXT } else { from };
        Ok(Expr::Cast { value: Box::new(typed.expr), from, to, how })
    }

    fn read_literal(
        &mut self,
        text: &std::sync::Arc<str>,
        to: DataType,
        how: Strictness,
    ) -> Result<Expr> {
        self.note_literal(text, to);
        if element_of(to.oid).unwrap_or(to.oid) == oid::TID || may_name_time(text, to) {
            self.context.momentary_literals += 1;
        }
        if to.oid == oid::TID
            && !self.is_kept
            && let Some(key) = self.context.key_of_tuple_id(text)?
        {
            return Ok(Expr::Constant(key));
        }
        // What a text names may change, and so may the client's time zone.
        let names_object = sql_types::value::data_type::category(to.oid) == 'E'
            || sql_types::value::cast::names_object(element_of(to.oid).unwrap_or(to.oid))
                && element_of(to.oid).unwrap_or(to.oid) != oid::OID
                && !(to.oid == oid::REGCONFIG && configuration_named(text).is_ok());
        let mut text = text;
        let now;
        if names_object {
            let catalog = self.catalog()?;
            let found = catalog.enums.get(&to.oid).filter(|_| self.is_kept || self.views > 0);
            if let Some(label) = found.and_then(|found| found.label_once_named(text)) {
                now = label.name.as_str().into();
                text = &now;
            }
        }
        let plain = match element_of(to.oid).unwrap_or(to.oid) {
            oid::VARCHAR | oid::BPCHAR | oid::BIT | oid::VARBIT if how == Strictness::Explicit => {
                DataType::plain(to.oid)
            }
            _ => to,
        };
        let value = text_form::input(text, plain, &self.context.forms())?;
        if to.oid == oid::TIMESTAMPTZ && !self.is_same_in_all_zones(text, plain, &value) {
            let value = Box::new(Expr::Constant(Datum::Text(text.clone())));
            return Ok(Expr::Cast { value, from: DataType::TEXT, to, how });
        }
        if plain != to && matches!(value, Datum::Array(_)) {
            let forms = self.context.forms();
            return Ok(Expr::Constant(sql_types::value::cast::cast(
                value, plain, to, how, &forms,
            )?));
        }
        Ok(Expr::Constant(sql_types::value::cast::fit(value, to, how)?))
    }

    /// Whether a time names its zone, and is not given as `now` or `today`.
    fn is_same_in_all_zones(&self, text: &str, kind: DataType, value: &Datum) -> bool {
        let forms = self.context.forms();
        let offset = forms.style.zone.offset_at(value.as_int().unwrap_or(0));
        let Some(zone) = Zone::fixed(if offset > 0 { -7200 } else { 7200 }) else { return false };
        let style = Style { zone, ..forms.style.clone() };
        let elsewhere = Forms { style: &style, now: forms.now - 2 * MICROS_PER_DAY, ..forms };
        text_form::input(text, kind, &elsewhere).is_ok_and(|other| other == *value)
    }

    /// The type that CASE, UNION, VALUES and the like give to all their expressions.
    pub(crate) fn common_type(types: &[DataType], what: &str) -> Result<DataType> {
        let known: Vec<DataType> =
            types.iter().copied().filter(|kind| kind.oid != oid::UNKNOWN).collect();
        let Some(&first) = known.first() else { return Ok(DataType::TEXT) };
        let mut common = first;
        for &kind in &known[1..] {
            if kind.oid == common.oid {
                if kind.modifier != common.modifier {
                    common.modifier = -1;
                }
                continue;
            }
            // Rows of different types compare field by field.
            if known.iter().all(|one| category(one.oid) == 'C') {
                return Ok(DataType::plain(oid::RECORD));
            }
            // A row without a type takes the composite type beside it.
            if let [(oid::RECORD, _), (named, 'C')] | [(named, 'C'), (oid::RECORD, _)] =
                [common, kind].map(|one| (one.oid, category(one.oid)))
            {
                common = DataType::plain(named);
                continue;
            }
            let forward = strictness(common.oid, kind.oid) == Some(Strictness::Implicit);
            let backward = strictness(kind.oid, common.oid) == Some(Strictness::Implicit);
            let preferred =
                |oid| sql_types::value::data_type::builtin(oid).is_some_and(|kind| kind.preferred);
            if category(kind.oid) != category(common.oid) || !(forward || backward) {
                let names = [common, kind].map(|kind| display_name(DataType::plain(kind.oid)));
                let message =
                    format!("{what} types {} and {} cannot be matched", names[0], names[1]);
                return refuse(state::DATATYPE_MISMATCH, message);
            }
            common = match (forward, backward) {
                // The first type stays. That shows in the values only if it has blanks.
                (true, true)
                    if preferred(common.oid) || [common.oid, kind.oid].contains(&oid::BPCHAR) =>
                {
                    DataType::plain(common.oid)
                }
                (true, _) => DataType::plain(kind.oid),
                _ => DataType::plain(common.oid),
            };
        }
        let is_shared = types.iter().all(|kind| kind.domain() == first.domain());
        Ok(common.in_domain(first.domain().filter(|_| is_shared)))
    }

    /// Gives all expressions one type, and returns it.
    pub(crate) fn unify(
        &mut self,
        values: Vec<Typed>,
        what: &str,
    ) -> Result<(Vec<Expr>, DataType)> {
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        let mut common = Self::common_type(&types, what)?.collated(self.derived(&values)?);
        // A literal beside a `varchar(3)` may be longer, and one beside a `numeric(5, 2)` is not
        // rounded.
        let is_literal = |value: &Typed| {
            value.data_type.oid == oid::UNKNOWN && value.expr != Expr::Constant(Datum::Null)
        };
        if values.iter().any(is_literal) {
            common.modifier = -1;
        }
        let values =
            values.into_iter().map(|value| self.coerce(value, common, Strictness::Implicit));
        Ok((values.collect::<Result<_>>()?, common))
    }
}

/// Undoes the implicit cast that gives a `char(n)` its blanks, for a use that ignores them. An
/// index on the value then still serves a comparison.
pub(super) fn without_padding(expr: Expr) -> Expr {
    match expr {
        Expr::Cast { value, from, to, how: Strictness::Implicit } if loses_length(from, to) => {
            *value
        }
        other => other,
    }
}

/// Whether a literal may stand for a time that is relative to the moment at which it is read.
fn may_name_time(text: &str, to: DataType) -> bool {
    let is_relative = |word: &str| {
        ["now", "today", "tomorrow", "yesterday"].iter().any(|one| word.eq_ignore_ascii_case(one))
    };
    // A time with a zone and without a date takes today's offset.
    element_of(to.oid).unwrap_or(to.oid) == oid::TIMETZ
        || !is_textual(to.oid)
            && to.oid != oid::JSONB
            && text.split(|letter: char| !letter.is_ascii_alphabetic()).any(is_relative)
}
