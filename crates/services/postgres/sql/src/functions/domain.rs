//! Domains: how a value is checked that becomes one of a domain.

use sql_types::error::{Error, state};
use sql_types::functions::operator::elements;
use sql_types::limits::STORED_DEPTH;
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::bind::bind_over;
use crate::bind::definitions::at_home;
use crate::catalog::{Column, Domain, stored_text};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::Result;
use crate::plan::{Call, Expr, Signature};

/// What the conditions of a domain call the value.
pub(crate) const VALUE: &str = "value";

/// Returns its value if the domain with this number may have it. No query can call it.
static CHECK: Function =
    function("domain_check", &[oid::ANY, oid::OID], oid::ANY, |context, arguments, _| {
        let domain = u32::try_from(arguments[1].as_int().unwrap_or(0)).unwrap_or(0);
        DomainRules::of(context, domain)?.check(&arguments[0], context)?;
        Ok(arguments[0].clone())
    })
    .lenient()
    .stable();

/// A value that has the domain's base type by now, with its check.
pub(crate) fn checked(value: Expr, base: DataType, domain: u32) -> Expr {
    let domain = Expr::Constant(Datum::Int(i64::from(domain)));
    let arguments = vec![base, DataType::plain(oid::OID)];
    Expr::Call(Box::new(Call {
        function: &CHECK,
        arguments: vec![value, domain],
        signature: Signature { arguments, result: base, spreads: false },
    }))
}

/// What the values of a domain have to meet, the rules of those that it was made of first.
#[derive(Debug, Default)]
pub(crate) struct DomainRules {
    name: String,
    schema: String,
    not_null: bool,
    checks: Vec<(String, Expr)>,
    /// For the fields of a composite value, or of the elements of an array of such.
    fields: Vec<(usize, Self)>,
}

impl DomainRules {
    /// The rules of a column's domain and of those within its type. `None` if there are none.
    pub(crate) fn of_column(context: &mut Context, column: &Column) -> Result<Option<Self>> {
        Self::within(context, column, STORED_DEPTH)
    }

    fn within(context: &mut Context, column: &Column, depth: usize) -> Result<Option<Self>> {
        let mut rules = column.domain.map(|domain| Self::of(context, domain)).transpose()?;
        if let Some(oid) = relation_within(column.data_type.oid).filter(|_| depth > 0)
            && let Some(composite) = context.catalog()?.relation(oid)
        {
            context.note_resolved(oid);
            context.charge(composite.columns.len())?;
            for (position, (_, field)) in composite.live_columns().enumerate() {
                if let Some(inner) = Self::within(context, field, depth - 1)? {
                    rules.get_or_insert_default().fields.push((position, inner));
                }
            }
        }
        Ok(rules)
    }

    pub(crate) fn of(context: &mut Context, domain: u32) -> Result<Self> {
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
            for check in &domain.checks {
                let condition = stored_text::expression(&check.condition)?;
                let bind = |it: &mut Context| bind_over(it, &condition, &columns, DataType::BOOL);
                checks.push((check.name.clone(), at_home(context, domain.schema, bind)?));
            }
        }
        Ok(Self { name, schema: schema.unwrap_or_default(), not_null, checks, fields: Vec::new() })
    }

    pub(crate) fn check(&self, value: &Datum, context: &mut Context) -> Result<()> {
        for (position, rules) in &self.fields {
            for record in elements(value).iter().chain([value]) {
                if let Datum::Record(record) = record {
                    rules.check(record.values.get(*position).unwrap_or(&Datum::Null), context)?;
                }
            }
        }
        let Self { name, schema, .. } = self;
        if self.not_null && value.is_null() {
            let message = format!("domain {name} does not allow null values");
            return Err(Error::new(state::NOT_NULL_VIOLATION, message)
                .of_type(schema, name)
                .into());
        }
        for (check, condition) in &self.checks {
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
