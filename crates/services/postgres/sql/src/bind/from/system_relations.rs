//! System relations in FROM: those of `pg_catalog`, and the views of extensions.

use std::sync::Arc;

use sql_syntax::tree::{Call, Name};
use sql_types::error::state;
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;

use super::{Source, derived, own};
use crate::access::Principal;
use crate::bind::Binder;
use crate::bind::scope::ScopeColumn;
use crate::catalog::extensions::STATEMENTS;
use crate::catalog::system::{self, SystemRelation};
use crate::context::large_objects::{self, view_behind};
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Node};

impl Binder<'_> {
    /// A relation of a user hides the view of an extension.
    pub(in crate::bind) fn system_relation(
        &mut self,
        parts: &[&str],
    ) -> Result<Option<&'static SystemRelation>> {
        let version = self.context.version();
        if let Some(view) = parts.last().and_then(|name| system::of_extension(name, version)) {
            let found = self.catalog()?.find_relation(parts, &self.context.usable_path()?);
            return Ok((found == Some(view.oid)).then_some(view));
        }
        Ok(match parts {
            [name] | ["pg_catalog", name] | [_, "pg_catalog", name] => system::named(name, version),
            [.., "information_schema", name] => system::of_standard(name),
            _ => None,
        })
    }

    /// The name with its schema, if the search path leads it to `information_schema`.
    pub(in crate::bind) fn standard_name<'a>(&mut self, parts: &[&'a str]) -> Result<Vec<&'a str>> {
        if let [name] = parts
            && let Some(relation) = system::of_standard(name)
            && self.catalog()?.find_relation(parts, &self.context.usable_path()?)
                == Some(relation.oid)
        {
            return Ok(vec!["information_schema", name]);
        }
        Ok(parts.to_vec())
    }

    /// The view that has the rows of a call.
    pub(in crate::bind) fn snapshot_behind(&mut self, call: &Call) -> Result<Option<Name>> {
        let function = call.name.last();
        let parts = match (system::behind(function), &call.arguments[..]) {
            (Some(relation), []) => vec!["pg_catalog", relation],
            // Its argument says whether the caller needs the texts.
            (None, [_])
                if function == STATEMENTS && self.system_relation(&[function])?.is_some() =>
            {
                vec![function]
            }
            _ => return Ok(None),
        };
        let is_hidden = self.routines_named(call, call.arguments.len())?.is_some();
        Ok((!is_hidden).then(|| Name::new(&parts)))
    }

    pub(in crate::bind) fn system_source(
        &mut self,
        relation: &'static SystemRelation,
        table: &str,
    ) -> Result<Source> {
        if let Some(query) = view_behind(&relation.name, &*self.catalog()?) {
            return self.large_objects_source(relation, &query, table);
        }
        if relation.name == system::DEAD_LETTERS && (self.is_kept || self.views > 0) {
            let message = format!(
                "a view cannot read {}: it would do so with the permissions of the user who reads \
                 or refreshes it",
                relation.name
            );
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        let column = |(position, (name, data_type)): (usize, &(String, DataType))| {
            let origin = (relation.oid, i16::try_from(position + 1).unwrap_or(0));
            ScopeColumn::new(Some(table), name.clone(), data_type.in_byte_order(), origin)
        };
        let columns = relation.columns.iter().enumerate().map(column).collect();
        let scan = Node::SystemScan { relation, key: None };
        // The author of a view or policy could have root pass the verifiers to a function.
        let is_stored = self.is_kept || self.views > 0;
        Ok(Source::new(if is_stored { without_verifiers(scan, relation) } else { scan }, columns))
    }

    /// All roles may list the objects. Their pages need the right to read everything.
    fn large_objects_source(
        &mut self,
        relation: &SystemRelation,
        query: &str,
        table: &str,
    ) -> Result<Source> {
        // The author of a view or policy must not get the pages with the rights of its user.
        let current = self.context.principal()?;
        let reads_all = |role: &Principal| role.administers() || role.permissions.reads;
        let may_read = reads_all(&current) && self.views == 0 && !self.is_kept;
        if relation.oid == large_objects::CLASS && !may_read {
            let message = format!("permission denied for table {}", relation.name);
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        let query = sql_syntax::parse_query(query)?;
        let owner = self.context.roles()?.bootstrap();
        let owner = Some(self.context.roles.principal(owner));
        let outer = std::mem::replace(&mut self.context.roles.is_server, true);
        let bound = self.as_role(owner, |binder| binder.view_query(&query));
        self.context.roles.is_server = outer;
        let mut source = derived(bound?, Some(table.to_owned()));
        own(&mut source.columns, relation.oid);
        Ok(source)
    }
}

fn without_verifiers(scan: Node, relation: &SystemRelation) -> Node {
    let hidden = match relation.name.as_str() {
        "pg_authid" => "rolpassword",
        "pg_shadow" => "passwd",
        _ => return scan,
    };
    let value = |(position, (name, _)): (usize, &(String, DataType))| match name == hidden {
        true => Expr::Constant(Datum::Null),
        false => Expr::Column(position),
    };
    let values = relation.columns.iter().enumerate().map(value).collect();
    Node::Project { input: Arc::new(scan), values }
}
