//! What `pg_describe_object` says about the objects that `pg_depend` names.

use sql_types::error::Error;
use sql_types::value::data_type::oid;

use super::ObjectNames;
use super::access::{PG_NAMESPACE, PG_POLICY};
use super::builtins::{PG_CAST, PG_EXTENSION, PG_OPCLASS, PG_OPERATOR, PG_OPFAMILY, families};
use super::collations::PG_COLLATION;
use super::dependencies::{PG_PROC, PG_TRIGGER};
use super::relations::PG_CLASS;
use super::user_types::PG_TYPE;
use crate::bind::builtins;
use crate::catalog::definition::constraint_oid;
use crate::catalog::{RelationKind, extensions, index_methods, operator_classes, system};

const PG_ATTRDEF: u32 = 2604;
const PG_CONSTRAINT: u32 = 2606;
const PG_REWRITE: u32 = 2618;

impl ObjectNames<'_> {
    /// `class` is the catalog that lists the object. `None` if it does not exist.
    pub(crate) fn described(
        self,
        class: u32,
        object: u32,
        column: u32,
    ) -> Result<Option<String>, Error> {
        let named = |noun: &str, kind| Some(format!("{noun} {}", self.shown(object, kind)?));
        Ok(match class {
            0 => None,
            PG_CLASS => self.relation(object, column as usize),
            PG_TYPE => named("type", oid::REGTYPE),
            PG_PROC => named("function", oid::REGPROCEDURE),
            PG_OPERATOR => named("operator", oid::REGOPERATOR),
            PG_COLLATION => named("collation", oid::REGCOLLATION),
            PG_NAMESPACE => {
                self.catalog.schemas.get(&object).map(|it| format!("schema {}", it.name))
            }
            PG_EXTENSION => extensions::installed(self.catalog)
                .find(|extension| extension.oid == object)
                .map(|extension| format!("extension {}", extension.name)),
            PG_CAST => self.cast(object),
            PG_OPCLASS | PG_OPFAMILY => self.operator_group(class, object),
            PG_ATTRDEF | PG_CONSTRAINT | PG_REWRITE | PG_TRIGGER | PG_POLICY => {
                self.part_of_relation(class, object).or_else(|| self.domain_check(object))
            }
            _ => return Err(Error::unsupported("pg_describe_object of this kind of object")),
        })
    }

    fn relation(self, object: u32, column: usize) -> Option<String> {
        let (name, relation) = (self.shown(object, oid::REGCLASS)?, self.catalog.relation(object));
        let noun = match relation.map(|relation| relation.kind) {
            Some(RelationKind::Table) => "table",
            Some(RelationKind::View) => "view",
            Some(RelationKind::MaterializedView) => "materialized view",
            Some(RelationKind::Sequence) => "sequence",
            Some(RelationKind::Composite) => "composite type",
            None if self.catalog.index(object).is_some() => "index",
            None if system::is_table(object) => "table",
            None => "view",
        };
        Some(match column.checked_sub(1) {
            Some(at) => format!("column {} of {noun} {name}", relation?.columns.get(at)?.name),
            None => format!("{noun} {name}"),
        })
    }

    fn cast(self, object: u32) -> Option<String> {
        let builtin = builtins::casts().iter().find(|cast| cast.oid == object);
        let of_range = || Some([object, sql_types::value::range::multirange_of(object)?]);
        let types = builtin.map(|it| [it.cast.source, it.cast.target]).or_else(of_range)?;
        let [source, target] = types.map(|kind| self.catalog.type_name(kind, self.search_path));
        Some(format!("cast from {source} to {target}"))
    }

    fn operator_group(self, class: u32, object: u32) -> Option<String> {
        let (noun, method, name) = match class {
            PG_OPCLASS => {
                let found = operator_classes::all().iter().find(|class| class.oid == object)?;
                ("class", found.method, found.name)
            }
            _ => {
                let (_, method, name, _) = families(self.catalog).find(|it| it.0 == object)?;
                ("family", method, name)
            }
        };
        let method = index_methods::installed(self.catalog).find(|known| known.oid == method)?;
        let name = self.catalog.shown_class(name, self.search_path);
        Some(format!("operator {noun} {name} for access method {}", method.name))
    }

    fn part_of_relation(self, class: u32, object: u32) -> Option<String> {
        self.catalog.relations.values().find_map(|table| {
            let on = |noun: &str, name: &str| {
                Some(format!("{noun} {name} on {}", self.relation(table.oid, 0)?))
            };
            let mut triggers = table.triggers.iter();
            match class {
                PG_ATTRDEF => {
                    let mut places = 0..table.columns.len();
                    let at =
                        places.find(|at| super::relations::default_oid(table, *at) == object)?;
                    Some(format!("default value for {}", self.relation(table.oid, at + 1)?))
                }
                PG_REWRITE if super::dependencies::rule_oid(table) == object => {
                    on("rule", "_RETURN")
                }
                PG_TRIGGER => on("trigger", &triggers.find(|it| it.oid == object)?.name),
                PG_POLICY => {
                    let mut policies = table.row_security.policies.iter();
                    on("policy", &policies.find(|it| it.oid == object)?.name)
                }
                PG_CONSTRAINT => {
                    let keys = table.indexes.iter().map(|it| (constraint_oid(it), &it.name));
                    let others = table.constraints.iter().map(|it| (it.oid, &it.name));
                    let triggers = triggers.filter_map(|it| Some((it.constraint?.oid, &it.name)));
                    on(
                        "constraint",
                        keys.chain(others).chain(triggers).find(|it| it.0 == object)?.1,
                    )
                }
                _ => None,
            }
        })
    }

    fn domain_check(self, object: u32) -> Option<String> {
        let mut checks = self.catalog.domains.values().flat_map(|domain| &domain.checks);
        checks.find(|check| check.oid == object).map(|check| format!("constraint {}", check.name))
    }
}
