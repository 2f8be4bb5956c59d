//! Collations: which one an expression has, by PostgreSQL's rules, and the order that follows.
//!
//! Where PostgreSQL rejects two collations that both order by bytes, they pass here, as they did
//! in earlier releases.

use std::borrow::Cow;
use std::sync::Arc;

use sql_syntax::tree::{Expr as Ast, Name};
use sql_types::collation::{NONDETERMINISTIC, is_byte_order};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, display_name, element_of, oid, relation_of_rows};
use sql_types::value::datum::Datum;
use sql_types::value::derivation::{DEFAULT, Derivation};

use super::{Binder, Fields, Typed};
use crate::access::Privileges;
use crate::catalog::collations::builtin_named;
use crate::catalog::{Relation, Routine};
use crate::context::Context;
use crate::functions::TextOrder;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, OutputColumn};
use crate::{limits, names};

impl Binder<'_> {
    /// `value COLLATE name`
    pub(super) fn collate(&mut self, value: &Ast, name: &Name) -> Result<Typed> {
        let Typed { expr, data_type } = self.expression(value)?;
        Ok(Typed { expr, data_type: self.explicit(data_type, name)? })
    }

    pub(super) fn explicit(&mut self, data_type: DataType, name: &Name) -> Result<DataType> {
        let collation = self.collation_named(&names::parts(name))?;
        self.note_collation(name, collation);
        self.with_collation(data_type, collation)
    }

    /// The type of a column, domain, index key or variable that is declared with COLLATE.
    pub(crate) fn declared(&mut self, data_type: DataType, name: &[String]) -> Result<DataType> {
        if self.context.transaction()?.feature_level() < sql_rows::limits::STAGES_LEVEL {
            warn_of_ignored_collation(self.context, name.last().map_or("", String::as_str));
            return Ok(data_type);
        }
        let collation = self.collation_named(name)?;
        Ok(self.with_collation(data_type, collation)?.of_column())
    }

    fn with_collation(&mut self, data_type: DataType, collation: u32) -> Result<DataType> {
        if !data_type.is_collatable() && self.language(collation)?.is_some() {
            return Err(not_collatable(data_type).into());
        }
        Ok(data_type.collated(Derivation::Explicit(collation)))
    }

    pub(crate) fn collation_named(&mut self, parts: &[String]) -> Result<u32> {
        if let Some(found) = builtin_named(parts) {
            return Ok(found.oid);
        }
        let catalog = self.catalog()?;
        let Some(found) = catalog.find_collation(parts, &self.context.usable_path()?) else {
            let name = parts.join(".");
            let message = format!("collation \"{name}\" for encoding \"UTF8\" does not exist");
            return refuse(state::UNDEFINED_OBJECT, message);
        };
        if found.oid >= oid::FIRST_USER && self.checks_schemas() {
            self.context.require_on_schema(Privileges::USAGE, found.schema)?;
        }
        Ok(found.oid)
    }

    /// The locale by which a collation orders, as [`TextOrder`] takes it; `None` for byte order.
    pub(crate) fn language(&mut self, collation: u32) -> Result<Option<Cow<'_, str>>> {
        if collation == DEFAULT {
            return Ok(self.context.locale.language().map(Cow::Borrowed));
        }
        if collation >= oid::FIRST_USER {
            self.catalog()?;
        }
        let Some(found) = self.context.known_catalog.collation(collation) else { return Ok(None) };
        Ok(found.locale.language().map(|locale| match found.is_nondeterministic {
            true => Cow::Owned(format!("{NONDETERMINISTIC}{locale}")),
            false => Cow::Borrowed(locale),
        }))
    }

    /// The order whose keys decide whether values of these types are equal. It is plain unless
    /// their collation, or that of a field, is nondeterministic.
    pub(crate) fn equality_of(&mut self, types: &[DataType]) -> Result<TextOrder> {
        self.equality_within(types, Vec::new())
    }

    /// The same for values, which also tell the fields of anonymous records.
    pub(super) fn equality_of_values(&mut self, values: &[Typed]) -> Result<TextOrder> {
        let records = self.fields_of_records(values)?;
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        self.equality_within(&types, records)
    }

    pub(super) fn equality_of_column(&mut self, column: &OutputColumn) -> Result<TextOrder> {
        let fields = column.fields.iter().filter(|_| column.data_type.oid == oid::RECORD);
        self.equality_within(&[column.data_type], fields.cloned().collect())
    }

    fn equality_within(&mut self, types: &[DataType], records: Vec<Fields>) -> Result<TextOrder> {
        let fields = records.iter().flat_map(|fields| fields.iter()).map(|(_, kind)| *kind);
        let mut is_nondeterministic = false;
        for kind in types.iter().copied().chain(fields) {
            let is_of_user = kind.collation.oid().is_some_and(|it| it >= oid::FIRST_USER);
            if is_of_user || has_fields(kind) {
                is_nondeterministic |= self.catalog()?.is_nondeterministic(kind);
            }
        }
        if !is_nondeterministic {
            return Ok(TextOrder::default());
        }
        let order = self.order_within(types, records, 0)?;
        Ok(if order.is_nondeterministic() { order } else { TextOrder::default() })
    }

    fn fields_of_records(&mut self, values: &[Typed]) -> Result<Vec<Fields>> {
        let mut records = Vec::new();
        for value in values.iter().filter(|value| value.data_type.oid == oid::RECORD) {
            records.extend(self.fields_of(value)?);
        }
        Ok(records)
    }

    /// The equality of each column that a foreign key refers to. It may be empty if all are plain.
    pub(crate) fn equalities_of_key(
        context: &mut Context,
        table: &Relation,
        columns: &[usize],
    ) -> Result<Vec<TextOrder>> {
        let types = || columns.iter().map(|column| table.columns[*column].data_type);
        if types().all(|kind| kind.collation.is_default()) {
            return Ok(Vec::new());
        }
        let mut binder = Binder::of_kept(context);
        types().map(|kind| binder.equality_of(&[kind])).collect()
    }

    /// For what would compare the bytes of these values.
    pub(crate) fn require_deterministic(&mut self, types: &[DataType], what: &str) -> Result<()> {
        self.equality_of(types)?.require_plain(what)
    }

    /// The order whose keys stand for the first two arguments of a search in an array. Rejects
    /// other calls that would look for a part of a text or array by its bytes.
    pub(super) fn equality_of_search(
        &mut self,
        function: &str,
        values: &[Typed],
    ) -> Result<TextOrder> {
        let types = || values.iter().map(|value| value.data_type);
        if types().all(|kind| kind.collation.is_default() && !has_fields(kind)) {
            return Ok(TextOrder::default());
        }
        let compared = || types().filter(|kind| kind.is_collatable() || has_fields(*kind));
        let what = match function {
            "~~" => "LIKE",
            "~~*" => "ILIKE",
            "any_matches" | "all_match" => "patterns",
            "~" | "~*" | "similar_to" => "regular expressions",
            _ if function.starts_with("regexp_") => "regular expressions",
            "strpos" | "replace" | "split_part" | "starts_with" | "^@" | "string_to_array"
            | "string_to_table" => "substring searches",
            "@>" | "<@" | "&&" | "array_position" | "array_positions" => {
                return self.equality_of(&compared().collect::<Vec<_>>());
            }
            "array_remove" | "array_replace" => function,
            _ => return Ok(TextOrder::default()),
        };
        self.require_deterministic(&compared().collect::<Vec<_>>(), what)?;
        Ok(TextOrder::default())
    }

    /// The keys by which DISTINCT tells rows with these columns apart; `None` for the whole rows.
    pub(super) fn distinct_keys<'c>(
        &mut self,
        columns: impl Iterator<Item = &'c OutputColumn>,
    ) -> Result<Option<Vec<Expr>>> {
        let orders = columns.map(|it| self.equality_of_column(it)).collect::<Result<Vec<_>>>()?;
        let keys = orders.iter().enumerate().map(|(at, order)| order.key(Expr::Column(at)));
        Ok((!orders.iter().all(TextOrder::is_plain)).then(|| keys.collect()))
    }

    /// The collation of what is computed from these values.
    pub(super) fn derived(&mut self, values: &[Typed]) -> Result<Derivation> {
        self.common_collation(values.iter().map(|value| value.data_type))
    }

    /// The type of a call or cast of these values. A domain keeps its own collation.
    pub(super) fn result_type(&mut self, result: DataType, values: &[Typed]) -> Result<DataType> {
        Ok(result.in_domain(None).or_collated(self.derived(values)?))
    }

    pub(super) fn common_collation(
        &mut self,
        types: impl IntoIterator<Item = DataType>,
    ) -> Result<Derivation> {
        use Derivation::{Conflict, Explicit, Implicit};
        let mut common = Derivation::Default;
        for next in types.into_iter().map(DataType::derivation) {
            common = match (common, next) {
                (Implicit(one), Implicit(other)) if self.differ(one, other)? => Conflict,
                (Explicit(one), Explicit(other)) if self.differ(one, other)? => {
                    let catalog = &self.context.known_catalog;
                    let name = |oid| catalog.collation(oid).map_or("", |found| &found.name);
                    let [one, other] = [one, other].map(name);
                    let message = format!(
                        "collation mismatch between explicit collations \"{one}\" and \"{other}\""
                    );
                    return refuse(state::COLLATION_MISMATCH, message);
                }
                _ => common.max(next),
            };
        }
        Ok(common)
    }

    /// A function compares in the collation of its arguments.
    pub(super) fn in_collation_of(
        &mut self,
        mut routine: Arc<Routine>,
        arguments: &[Typed],
    ) -> Result<Arc<Routine>> {
        let collation = self.result_type(DataType::TEXT, arguments)?.of_column().collation;
        if collation.oid().map_or(Ok(true), |oid| self.differ(oid, DEFAULT))? {
            Arc::make_mut(&mut routine).collation = collation;
        }
        Ok(routine)
    }

    fn differ(&mut self, one: u32, other: u32) -> Result<bool> {
        Ok(one != other && (self.language(one)?.is_some() || self.language(other)?.is_some()))
    }

    /// The order in which these values are compared with each other.
    pub(crate) fn order_of(&mut self, values: &[Typed]) -> Result<TextOrder> {
        let records = self.fields_of_records(values)?;
        let types: Vec<DataType> = values.iter().map(|value| value.data_type).collect();
        self.order_within(&types, records, 0)
    }

    pub(super) fn order_of_column(&mut self, column: &OutputColumn) -> Result<TextOrder> {
        self.order_within(&[column.data_type], column.fields.iter().cloned().collect(), 0)
    }

    /// `records` has the fields of those values whose types tell none.
    fn order_within(
        &mut self,
        types: &[DataType],
        mut records: Vec<Fields>,
        depth: usize,
    ) -> Result<TextOrder> {
        if types.iter().all(|kind| kind.is_collatable()) {
            let Some(collation) = self.common_collation(types.iter().copied())?.oid() else {
                let message = "could not determine which collation to use for string comparison";
                let error = Error::new(state::INDETERMINATE_COLLATION, message);
                return Err(error.hint("Choose one with a COLLATE clause.").into());
            };
            return Ok(TextOrder::of_locale(self.language(collation)?.as_deref()));
        }
        for kind in types.iter().map(|kind| element_of(kind.oid).unwrap_or(kind.oid)) {
            if relation_of_rows(kind).is_some() && depth < limits::QUERY_DEPTH {
                records.extend(self.catalog()?.row_fields(kind));
            }
        }
        let mut orders = Vec::new();
        for place in 0..records.iter().map(|fields| fields.len()).min().unwrap_or(0) {
            self.context.charge(1)?;
            let types: Vec<DataType> = records.iter().map(|fields| fields[place].1).collect();
            orders.push(self.order_within(&types, Vec::new(), depth + 1)?);
        }
        Ok(TextOrder::of_fields(orders))
    }

    /// `COLLATION FOR (value)`
    pub(super) fn collation_for(&mut self, kind: DataType) -> Result<Typed> {
        if !kind.is_collatable() {
            return Err(not_collatable(kind).into());
        }
        let (catalog, path) = (self.catalog()?, &self.context.settings.search_path);
        let collation = kind.derivation().oid().filter(|_| kind != DataType::UNKNOWN);
        let name = collation.and_then(|oid| catalog.shown_collation(oid, path));
        Ok(Typed::new(Expr::Constant(name.map_or(Datum::Null, Datum::text)), oid::TEXT))
    }
}

/// Whether it is a composite type, or an array of one.
fn has_fields(kind: DataType) -> bool {
    relation_of_rows(element_of(kind.oid).unwrap_or(kind.oid)).is_some()
}

fn not_collatable(kind: DataType) -> Error {
    let name = display_name(DataType::plain(kind.oid));
    Error::new(state::DATATYPE_MISMATCH, format!("collations are not supported by type {name}"))
}

/// Tells once in a statement that a collation or locale is not stored, unless it orders by bytes.
pub(crate) fn warn_of_ignored_collation(context: &mut Context, name: &str) {
    let builtin = builtin_named(&[name.to_owned()]);
    let is_harmless =
        is_byte_order(name) || builtin.is_some_and(|it| it.locale.language().is_none());
    let message = format!("collation \"{name}\" has no effect: text is compared by its bytes");
    if !is_harmless && context.notices.iter().all(|known| known.content.message != message) {
        let hint = "Collations need feature level 6, and a locale such as \"en_US.UTF-8\".";
        context.notice("WARNING", Error::new(state::WARNING, message).hint(hint));
    }
}
