//! Domains: how a value is checked that becomes one of a domain.

use std::collections::BTreeSet;

use sql_types::error::{Error, state};
use sql_types::functions::operator::elements;
use sql_types::limits::STORED_DEPTH;
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::bind::definitions::at_home;
use crate::bind::{Binder, bind_over};
use crate::catalog::{Catalog, Column, Domain, stored_text};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::Result;
use crate::plan::{Call, Expr, Signature};

/// What the conditions of a domain call the value.
pub(crate) const VALUE: &str = "value";

/// Returns its value if that meets all rules of the type with this OID. No query can call it.
static CHECK: Function =
    function("domain_check", &[oid::ANY, oid::OID], oid::ANY, check).lenient().stable();
/// The same for all rows of a function.
static CHECK_SET: Function =
    function("domain_check", &[oid::ANY, oid::OID], oid::ANY, check).lenient().stable().set();

fn check(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let kind = u32::try_from(arguments[1].as_int().unwrap_or(0)).unwrap_or(0);
    DomainRules::of(context, kind)?.check(&arguments[0], context)?;
    Ok(arguments[0].clone())
}

/// A value that has its base type by now, with the checks of its domain and of those of its fields.
pub(crate) fn checked(value: Expr, to: DataType) -> Expr {
    let kind = Expr::Constant(Datum::Int(i64::from(to.declared_oid())));
    let arguments = vec![to, DataType::plain(oid::OID)];
    Expr::Call(Box::new(Call {
        function: if value.returns_set() { &CHECK_SET } else { &CHECK },
        arguments: vec![value, kind],
        signature: Signature { arguments, result: to, spreads: false },
    }))
}

/// Whether a value of the type can violate a domain: its own, or that of an element or a field.
pub(crate) fn has_rules(catalog: &Catalog, kind: DataType) -> bool {
    let domain = kind.element_domain().or(kind.domain());
    let mut chain = domain.into_iter().flat_map(|domain| catalog.domain_chain(domain));
    chain.any(|one| one.not_null || !one.checks.is_empty() || one.base.element_domain().is_some())
        || has_domains(catalog, kind.oid)
}

/// Whether a row type, or an array of one, has a domain among its fields or theirs.
pub(crate) fn has_domains(catalog: &Catalog, kind: u32) -> bool {
    let (mut open, mut seen) = (vec![kind], BTreeSet::new());
    while let Some(kind) = open.pop() {
        let relation = relation_within(kind).filter(|oid| seen.insert(*oid));
        let relation = relation.and_then(|oid| catalog.relation(oid));
        for (_, field) in relation.iter().flat_map(|relation| relation.live_columns()) {
            if field.domain.is_some() {
                return true;
            }
            open.push(field.data_type.oid);
        }
    }
    false
}

/// What the values of a domain have to meet, the rules of those that it was made of first.
#[derive(Debug, Default)]
pub(crate) struct DomainRules {
    name: String,
    schema: String,
    not_null: bool,
    /// The conditions are those of an array's elements.
    is_of_elements: bool,
    checks: Vec<(String, Expr)>,
    /// For the fields of a composite value, or of the elements of an array of such.
    fields: Vec<(usize, Self)>,
    /// For a domain that is made of an array of another one.
    elements: Option<Box<Self>>,
}

impl DomainRules {
    /// The rules of a column's domain and of those within its type. `None` if there are none.
    pub(crate) fn of_column(context: &mut Context, column: &Column) -> Result<Option<Self>> {
        Self::within(context, column.declared_type(), STORED_DEPTH)
    }

    /// The same for a domain, a row type, or an array of either.
    pub(crate) fn of(context: &mut Context, kind: u32) -> Result<Self> {
        context.catalog()?;
        let data_type = Binder::new(context, Vec::new()).type_of_oid(kind);
        Ok(Self::within(context, data_type, STORED_DEPTH)?.unwrap_or_default())
    }

    fn within(context: &mut Context, data_type: DataType, depth: usize) -> Result<Option<Self>> {
        let domain = data_type.element_domain().or(data_type.domain());
        let mut rules = domain.map(|domain| Self::of_domain(context, domain)).transpose()?;
        rules.iter_mut().for_each(|it| it.is_of_elements = data_type.element_domain().is_some());
        if let Some(oid) = relation_within(data_type.oid).filter(|_| depth > 0)
            && let Some(composite) = context.catalog()?.relation(oid)
        {
            context.note_resolved(oid);
            context.charge(composite.columns.len())?;
            for (position, (_, field)) in composite.live_columns().enumerate() {
                if let Some(inner) = Self::within(context, field.declared_type(), depth - 1)? {
                    rules.get_or_insert_default().fields.push((position, inner));
                }
            }
        }
        Ok(rules)
    }

    fn of_domain(context: &mut Context, domain: u32) -> Result<Self> {
        let catalog = context.catalog()?;
        let mut chain: Vec<&Domain> = catalog.domain_chain(domain).map(|one| &**one).collect();
        chain.reverse();
        let last = chain.last();
        let name = last.map(|domain| domain.name.clone()).unwrap_or_default();
        let schema = last.map(|domain| catalog.schema_name(domain.schema).to_owned());
        let (mut checks, mut not_null) = (Vec::new(), false);
        for domain in chain {
            context.note_resolved(domain.oid);
            not_null |= domain.not_null;
            // As in PostgreSQL, the value has the collation of the type that the domain is made of.
            let parent = domain.parent.and_then(|oid| catalog.domains.get(&oid));
            let collation = parent.map(|one| one.base.collation).unwrap_or_default();
            let columns = [(VALUE.to_owned(), domain.base.collated(collation))];
            let mut by_name: Vec<_> = domain.checks.iter().collect();
            by_name.sort_by_key(|check| &check.name);
            for check in by_name {
                let condition = stored_text::expression(&check.condition)?;
                let bind = |it: &mut Context| bind_over(it, &condition, &columns, DataType::BOOL);
                checks.push((check.name.clone(), at_home(context, domain.schema, bind)?));
            }
        }
        let base = catalog.domains.get(&domain).and_then(|it| it.element_domain(&catalog));
        let elements = base.map(|it| Self::of_domain(context, it)).transpose()?.map(Box::new);
        let schema = schema.unwrap_or_default();
        Ok(Self { name, schema, not_null, checks, elements, ..Self::default() })
    }

    pub(crate) fn check(&self, value: &Datum, context: &mut Context) -> Result<()> {
        for (position, rules) in &self.fields {
            for record in elements(value).iter().chain([value]) {
                if let Datum::Record(record) = record {
                    rules.check(record.values.get(*position).unwrap_or(&Datum::Null), context)?;
                }
            }
        }
        if let Some(rules) = &self.elements {
            elements(value).iter().try_for_each(|element| rules.check(element, context))?;
        }
        match self.is_of_elements {
            true => elements(value).iter().try_for_each(|it| self.check_conditions(it, context)),
            false => self.check_conditions(value, context),
        }
    }

    fn check_conditions(&self, value: &Datum, context: &mut Context) -> Result<()> {
        let Self { name, schema, .. } = self;
        if self.not_null && value.is_null() {
            let message = format!("domain {name} does not allow null values");
            return Err(Error::new(state::NOT_NULL_VIOLATION, message)
                .of_type(schema, name)
                .into());
        }
        for (check, condition) in &self.checks {
            context.refuse_if_sampling()?;
            let holds = evaluate(condition, std::slice::from_ref(value), context)?;
            if holds.as_bool() == Some(false) {
                let message =
                    format!("value for domain {name} violates check constraint \"{check}\"");
                return Err(Error::new(state::CHECK_VIOLATION, message)
                    .of_type(schema, name)
                    .of_constraint(check)
                    .into());
            }
        }
        Ok(())
    }
}
