//! Uses: the objects that stored definitions need, as the binder finds them.
//!
//! Drops and `pg_depend` ask here, so they agree with what a definition does. A definition is bound
//! only if its text holds a name of the object in question.

use std::collections::BTreeSet;

use sql_types::value::data_type::{DataType, element_of, oid};

use super::notes::{Constant, Named};
use super::{Definition, Site};
use crate::access::Securable;
use crate::catalog::extensions::of_type;
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, ConstraintKind, Domain, Relation, Routine};
use crate::context::Context;
use crate::functions::extension_of;
use crate::outcome::Result;

/// What a definition can need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    Relation(u32),
    /// By its relation and its position.
    Column(u32, usize),
    /// A key that a GROUP BY or ON CONFLICT depends on, by its table and its constraint.
    Key(u32, u32),
    /// Never an array.
    Type(u32),
    Routine(u32),
    Collation(u32),
    SearchConfiguration(u32),
    Extension(u32),
}

/// Which part of a relation, domain or function a definition is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    View,
    PartitionKey,
    /// The default of the column at this position, or what computes it.
    Default(usize),
    Check(u32),
    Index(u32),
    Trigger(u32),
    Policy(u32),
    DomainDefault,
    DomainCheck(u32),
    /// The defaults of a function's parameters, and a body in standard SQL.
    Routine,
}

/// One text in the catalog.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a> {
    /// The relation, domain or function.
    pub(crate) owner: u32,
    pub(crate) part: Part,
    pub(crate) text: &'a str,
    site: Site<'a>,
    schema: u32,
}

impl<'a> Stored<'a> {
    pub(crate) fn all(catalog: &'a Catalog) -> impl Iterator<Item = Self> {
        Self::naming(catalog, BTreeSet::from([None]))
    }

    /// All that may name an object in one of these schemas: see [`Catalog::naming`].
    fn naming(catalog: &'a Catalog, schemas: BTreeSet<Option<u32>>) -> impl Iterator<Item = Self> {
        let relations = catalog.naming(schemas).into_iter().flat_map(|one| Self::of_relation(one));
        let domains = catalog.domains.values().flat_map(|one| Self::of_domain(one));
        relations
            .chain(domains)
            .chain(catalog.routines.values().flat_map(|it| Self::of_routine(it)))
    }

    fn of_owner(catalog: &'a Catalog, owner: u32) -> Vec<Self> {
        let of_relation = catalog.relation(owner).map(|one| Self::of_relation(one));
        let of_domain = || catalog.domains.get(&owner).map(|one| Self::of_domain(one));
        let of_routine = || catalog.routines.get(&owner).map(|one| Self::of_routine(one));
        of_relation.or_else(of_domain).or_else(of_routine).unwrap_or_default()
    }

    fn of_relation(relation: &'a Relation) -> Vec<Self> {
        let (owner, schema, mut all) = (relation.oid, relation.schema, Vec::new());
        let mut add = |part, site, text: Option<&'a String>| {
            all.extend(text.map(|text| Self { owner, part, text, site, schema }));
        };
        let row = Site::Row(relation, DataType::plain(oid::ANY));
        add(Part::View, Site::View, relation.query.as_ref());
        for key in relation.partitioning.iter().flat_map(|partitioning| &partitioning.keys) {
            add(Part::PartitionKey, row, key.expression.as_ref());
        }
        for (position, column) in relation.live_columns() {
            let site = match column.generated {
                true => Site::Row(relation, column.data_type),
                false => Site::Default(column.data_type),
            };
            add(Part::Default(position), site, column.default.as_ref());
        }
        for constraint in &relation.constraints {
            if let ConstraintKind::Check(check) = &constraint.kind {
                add(Part::Check(constraint.oid), row, Some(&check.condition));
            }
        }
        for index in &relation.indexes {
            let texts = index.keys.iter().map(|key| &key.expression).chain([&index.predicate]);
            texts.for_each(|text| add(Part::Index(index.oid), row, text.as_ref()));
        }
        for trigger in &relation.triggers {
            add(Part::Trigger(trigger.oid), Site::Trigger(relation), trigger.condition.as_ref());
        }
        for policy in &relation.row_security.policies {
            for text in [&policy.using, &policy.check] {
                add(Part::Policy(policy.oid), Site::Policy(relation), text.as_ref());
            }
        }
        all
    }

    fn of_domain(domain: &'a Domain) -> Vec<Self> {
        let (owner, schema, base) = (domain.oid, domain.schema, domain.base);
        let default =
            domain.default.iter().map(|it| (Part::DomainDefault, Site::Default(base), it));
        let checks = domain.checks.iter();
        let checks =
            checks.map(|it| (Part::DomainCheck(it.oid), Site::Domain(base), &it.condition));
        let all = default.chain(checks);
        all.map(|(part, site, text)| Self { owner, part, text, site, schema }).collect()
    }

    fn of_routine(routine: &'a Routine) -> Vec<Self> {
        let (owner, schema, parameters) = (routine.oid, routine.schema, routine.parameters.iter());
        let defaults = parameters
            .filter_map(|one| Some((Site::Default(one.data_type), one.default.as_ref()?)));
        let body = routine.standard_body.iter().map(|body| (Site::Body(routine), &body.text));
        let stored =
            |(site, text): (_, &'a String)| Self { owner, part: Part::Routine, text, site, schema };
        defaults.chain(body).map(stored).collect()
    }

    /// Nothing, if an earlier release has let the definition lose one of its objects.
    pub(crate) fn uses(&self, context: &mut Context) -> Result<BTreeSet<Object>> {
        let definition = Definition::read(context, self.site, self.schema, self.text)?;
        Ok(definition.map(|it| it.uses(&context.known_catalog)).unwrap_or_default())
    }

    fn is_in(&self, catalog: &Catalog) -> bool {
        let is_same = |other: &Stored| (other.part, other.text) == (self.part, self.text);
        Stored::of_owner(catalog, self.owner).iter().any(is_same)
    }
}

/// A part of the catalog that needs an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) owner: u32,
    pub(crate) part: Part,
    pub(crate) object: Object,
}

/// All that needs one of these objects, and that a change has left in `changed` so far. The context
/// knows the catalog before that change.
pub(crate) fn users_of(
    context: &mut Context,
    changed: &Catalog,
    objects: &[Object],
) -> Result<Vec<User>> {
    let catalog = context.known_catalog.clone();
    let names: Option<BTreeSet<&str>> = objects.iter().map(|it| it.name(&catalog)).collect();
    let may_use = |stored: &Stored| {
        let is_own_column =
            |it: &Object| matches!(it, Object::Column(of, _) if *of == stored.owner);
        names.as_ref().is_none_or(|names| names.iter().any(|it| may_hold_name(stored.text, it)))
            || (matches!(stored.part, Part::Policy(_)) && objects.iter().any(is_own_column))
            || objects.iter().any(|object| object.may_be_field(stored.text, &catalog))
    };
    let mut users = Vec::new();
    let schemas = objects.iter().map(|object| object.schema(&catalog)).collect();
    for stored in
        Stored::naming(&catalog, schemas).filter(may_use).filter(|stored| stored.is_in(changed))
    {
        let (uses, Stored { owner, part, .. }) = (stored.uses(context)?, stored);
        let object = objects.iter().copied().find(|object| uses.contains(object));
        if users.last().is_none_or(|last: &User| (last.owner, last.part) != (owner, part)) {
            users.extend(object.map(|object| User { owner, part, object }));
        }
    }
    Ok(users)
}

impl Object {
    /// A name that the text of each user has. Operators have none of their extension.
    fn name(self, catalog: &Catalog) -> Option<&str> {
        self.securable(catalog).map(|found| found.name)
    }

    /// A schema that the text of each user names or lies in. A field of a value has none.
    fn schema(self, catalog: &Catalog) -> Option<u32> {
        let found = self.securable(catalog)?;
        let is_field = matches!(self, Self::Column(..)) && catalog.is_used_as_type(found.oid);
        found.schema.filter(|_| !is_field)
    }

    fn securable(self, catalog: &Catalog) -> Option<Securable<'_>> {
        match self {
            Self::Column(oid, _) | Self::Key(oid, _) => catalog.securable(oid),
            Self::Relation(oid)
            | Self::Routine(oid)
            | Self::Collation(oid)
            | Self::SearchConfiguration(oid) => catalog.securable(oid),
            Self::Type(kind) => catalog.securable_of_type(kind),
            Self::Extension(_) => None,
        }
    }

    /// `(value).field` does not name the relation whose column that is.
    fn may_be_field(self, text: &str, catalog: &Catalog) -> bool {
        let Self::Column(relation, position) = self else { return false };
        let column = catalog.relation(relation).and_then(|one| one.columns.get(position));
        text.contains(").") && column.is_some_and(|column| may_hold_name(text, &column.name))
    }

    fn of_type(kind: u32) -> Option<Self> {
        let kind = element_of(kind).unwrap_or(kind);
        (kind >= oid::FIRST_USER || of_type(kind).is_some()).then_some(Self::Type(kind))
    }

    /// What a constant such as `'orders'::regclass` names.
    fn named_by(constant: &Constant) -> Option<Self> {
        let number = u32::try_from(constant.value.as_int()?).ok()?;
        match constant.data_type.oid {
            oid::REGTYPE => Self::of_type(number),
            _ if number < oid::FIRST_USER => None,
            oid::REGCONFIG => Some(Self::SearchConfiguration(number)),
            oid::REGCLASS => Some(Self::Relation(number)),
            oid::REGPROC | oid::REGPROCEDURE => Some(Self::Routine(number)),
            _ => None,
        }
    }
}

impl Definition<'_> {
    pub(crate) fn uses(&self, catalog: &Catalog) -> BTreeSet<Object> {
        let notes = &self.notes;
        let named = notes.names.values().filter_map(|named| match named {
            Named::Source(it) => it.relation.filter(|_| !it.is_function).map(Object::Relation),
            Named::Target { relation, .. } => Some(Object::Relation(*relation)),
            Named::Type(kind) | Named::Constructor(kind) => Object::of_type(*kind),
            Named::Routine { oid, .. } => Some(Object::Routine(*oid)),
            Named::Collation(oid) => (*oid >= oid::FIRST_USER).then_some(Object::Collation(*oid)),
            Named::Field { relation, position } => Some(Object::Column(*relation, *position)),
            Named::Column(_) | Named::Star(_) | Named::Fields(..) | Named::OfTable { .. } => None,
            Named::Argument { field, .. } => field.map(|(of, at)| Object::Column(of, at)),
        });
        let constants = notes.constants().flat_map(|constant| {
            Object::of_type(constant.data_type.oid).into_iter().chain(Object::named_by(constant))
        });
        let columns = notes.columns.iter().filter(|(oid, _)| *oid >= oid::FIRST_USER);
        let columns = columns.filter_map(|(oid, number)| {
            Some(Object::Column(*oid, usize::try_from(number - 1).ok()?))
        });
        let keys = notes.keys.iter().map(|(table, key)| Object::Key(*table, *key));
        let extensions = notes.functions().filter_map(|function| {
            Some(Object::Extension(catalog.extension_named(extension_of(function)?)?.oid))
        });
        named.chain(constants).chain(columns).chain(keys).chain(extensions).collect()
    }
}
