//! Rewrites the tree of a definition so that it says what the binder has found.
//!
//! Here: the traversal, and the names of columns, functions, types and collations. Elsewhere: FROM
//! and select lists (`sources`), constants (`constants`) and operators (`operators`).

use sql_syntax::tree::{Call, Callee, CastForm, Expr, ExprKind, Ident, Name, Span, Step, TypeName};
use sql_syntax::visit::NodeMut;
use sql_types::value::data_type::{DataType, builtin, element_of, oid};
use sql_types::value::text_form::Style;

use super::bodies::Written;
use super::namesakes::Namesakes;
use super::notes::{Named, Notes, Role, Value, is_concrete};
use super::{Definition, Site};
use crate::catalog::extensions::of_type;
use crate::catalog::precedence::is_own_function;
use crate::catalog::{Catalog, PG_CATALOG, Relation, Routine, TEMPORARY_SCHEMA};
use crate::functions::{OWN_SCHEMA, extension_of, named};

/// Who reads the text.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    /// Any later session, which finds functions by their names and arguments.
    Catalog,
    /// Any later session, which is told the function of each call.
    Bound,
    Session {
        search_path: &'a [String],
        style: &'a Style,
    },
}

pub(super) struct Rewriter<'a> {
    pub(super) definition: &'a Definition<'a>,
    pub(super) notes: &'a Notes,
    pub(super) catalog: &'a Catalog,
    pub(super) reader: Reader<'a>,
    pub(super) path: &'a [String],
    /// How many queries lie around the node. Outside of all, an expression gets the form in which
    /// PostgreSQL shows it; within, it changes only where its meaning needs that.
    pub(super) queries: usize,
    /// The names that WITH clauses have given so far.
    pub(super) common_tables: Vec<String>,
    pub(super) namesakes: Namesakes,
    /// The tables that the statements around the node write.
    pub(super) written: Vec<Written<'a>>,
}

impl<'a> Rewriter<'a> {
    pub(super) fn new(
        definition: &'a Definition<'a>,
        catalog: &'a Catalog,
        reader: Reader<'a>,
    ) -> Self {
        let path = match reader {
            Reader::Catalog | Reader::Bound => &[],
            Reader::Session { search_path, .. } => search_path,
        };
        let (notes, (common_tables, namesakes, written)) = (&definition.notes, Default::default());
        Self {
            definition,
            notes,
            catalog,
            reader,
            path,
            queries: 0,
            common_tables,
            namesakes,
            written,
        }
    }

    pub(super) fn root(&mut self, expr: &mut Expr) {
        self.expression(expr);
        if let Site::Default(data_type) = self.definition.site {
            self.type_null(expr, data_type.oid);
        }
    }

    pub(super) fn node(&mut self, node: NodeMut<'_>) {
        match node {
            NodeMut::Expr(expr) => self.expression(expr),
            NodeMut::Type(name) => self.type_name(name),
            NodeMut::Select(select) => self.select(select),
            NodeMut::From(item) => {
                self.source(item);
                self.alias_namesake(item);
            }
            NodeMut::Query(query) => {
                let named = query.with.iter().flat_map(|with| &with.queries);
                self.common_tables.extend(named.map(|one| one.name.value.clone()));
                self.queries += 1;
                self.statement(query);
                self.queries -= 1;
            }
            NodeMut::Target(_) => {}
        }
    }

    pub(super) fn children(&mut self, node: NodeMut<'_>) {
        node.children(&mut |child| self.node(child));
    }

    /// A node that replaces another one takes its position, and with that its notes.
    fn expression(&mut self, expr: &mut Expr) {
        if self.constant(expr) || self.argument(expr) {
            return;
        }
        self.children(NodeMut::Expr(expr));
        self.follow_namesake(expr);
        let value = self.notes.value(expr);
        match &mut expr.kind {
            ExprKind::Column(name) | ExprKind::Star(Some(name)) => self.column(name),
            ExprKind::Indirection { steps, .. } => steps.iter_mut().for_each(|it| self.field(it)),
            ExprKind::Cast { form, .. } => *form = CastForm::Operator,
            ExprKind::Collate { collation, .. } => self.collation(collation),
            ExprKind::Call(call) => match self.notes.named(call.name.span(), Role::Name) {
                Some(Named::Routine { oid, arguments }) => self.routine(call, *oid, *arguments),
                Some(Named::Constructor(oid)) => {
                    call.name = self.type_of(*oid).map_or(call.name.clone(), |found| found.name);
                    call.callee = Callee::Builtin;
                }
                _ => self.builtin_call(call, value),
            },
            _ => {}
        }
        self.operators(expr);
    }

    /// The type of a node's value, if the binder has seen the node.
    pub(super) fn kind(&self, expr: &Expr) -> Option<u32> {
        let constant = self.notes.constant(expr.span).map(|found| found.data_type);
        let data_type = constant.or(self.notes.value(expr).map(|found| found.data_type));
        data_type.map(|found| found.oid).filter(|kind| *kind != oid::UNKNOWN)
    }

    /// A type as the reader names it.
    pub(super) fn type_of(&self, kind: u32) -> Option<TypeName> {
        // Without quotes, it would have one bit.
        let element = element_of(kind);
        if element.unwrap_or(kind) == oid::BIT {
            let name = TypeName::new(Name::new(&["bit"]));
            return Some(TypeName { is_array: element.is_some(), ..name });
        }
        let name = self.catalog.shown_type(DataType::plain(kind), self.path);
        sql_syntax::parse_type(&name).ok().filter(|_| is_concrete(kind))
    }

    /// Puts a cast around a node.
    pub(super) fn cast(&self, expr: &mut Expr, kind: u32) {
        if let Some(to) = self.type_of(kind) {
            let value = Box::new(std::mem::replace(expr, ExprKind::Default.into()));
            expr.kind = ExprKind::Cast { value, to: Box::new(to), form: CastForm::Operator };
        }
    }

    fn type_name(&self, name: &mut TypeName) {
        let Some(Named::Type(kind)) = self.notes.named(name.span, Role::Name) else { return };
        let Some(found) = self.type_of(*kind) else { return };
        name.is_array |= found.is_array;
        name.name = match builtin(*kind).filter(|_| of_type(*kind).is_none()) {
            // The printer spells these as `character(n)` and `bit(n)`.
            Some(own) if matches!(*kind, oid::BPCHAR | oid::BIT) && !name.modifiers.is_empty() => {
                Name::new(&["pg_catalog", &own.name])
            }
            _ => found.name,
        };
    }

    fn collation(&self, name: &mut Name) {
        let Some(Named::Collation(oid)) = self.notes.named(name.span(), Role::Name) else { return };
        if let Some(found) = self.catalog.collation(*oid) {
            let is_plain = self.catalog.needs_no_schema(found, self.path);
            *name = self.qualified((!is_plain).then_some(found.schema), &found.name);
        }
    }

    pub(super) fn qualified(&self, schema: Option<u32>, name: &str) -> Name {
        let schema = schema.map(|oid| self.catalog.schema_name(oid));
        Name(schema.into_iter().chain([name]).map(Ident::new).collect())
    }

    /// The table of the site, with the names that it has in the catalog.
    pub(super) fn table(&self) -> Option<&'a Relation> {
        let (Site::Row(table, _) | Site::Trigger(table) | Site::Policy(table)) =
            self.definition.site
        else {
            return None;
        };
        // A new definition may belong to a table that is not in the catalog yet.
        let known = self.catalog.relation(table.oid).filter(|_| self.definition.stored.is_some());
        Some(known.map_or(table, |known| known))
    }

    fn column(&self, name: &mut Name) {
        self.column_beside_write(name);
        let span = name.0.last().map_or(Span::NONE, |last| last.span);
        let own = self.table().zip(self.notes.named(span, Role::Name));
        let Some((table, Named::Column(place))) = own else {
            // The binder ignores a schema here, and its name may change.
            name.0.drain(..name.0.len().saturating_sub(2));
            return;
        };
        let column = |position: usize| table.columns.get(position).map(|one| one.name.as_str());
        let parts = match (self.definition.site, *place) {
            (Site::Trigger(old), Some(place)) => match place.checked_sub(old.columns.len()) {
                None => [Some("old"), column(place)],
                Some(position) => [Some("new"), column(position)],
            },
            (Site::Trigger(_), None) => return,
            (_, None) => [Some(table.name.as_str()), None],
            (_, Some(place)) => [(self.queries > 0).then_some(&*table.name), column(place)],
        };
        name.0 = parts.into_iter().flatten().map(Ident::new).collect();
    }

    fn field(&self, step: &mut Step) {
        if let Step::Field(name) = step
            && let Some(Named::Field { relation, position }) =
                self.notes.named(name.span, Role::Name)
            && let Some(column) =
                self.catalog.relation(*relation).and_then(|it| it.columns.get(*position))
        {
            name.value.clone_from(&column.name);
        }
    }

    fn routine(&self, call: &mut Call, oid: u32, arguments: usize) {
        let Some(routine) = self.catalog.routines.get(&oid) else { return };
        let schema = self.catalog.schema_name(routine.schema);
        let needs_schema = self.catalog.needs_schema(schema, &routine.name, arguments, self.path);
        call.name = self.qualified(needs_schema.then_some(routine.schema), &routine.name);
        call.callee = Callee::Routine(oid);
        let is_overload = |other: &Routine| {
            (other.schema, &other.name) == (routine.schema, &routine.name) && other.oid != oid
        };
        // The types of the arguments choose among functions of one name.
        let is_overloaded = !matches!(self.reader, Reader::Bound)
            && (self.catalog.routines.values().any(|other| is_overload(other))
                || named(&routine.name).iter().any(|it| extension_of(it).is_some()));
        for (position, argument) in call.arguments.iter_mut().enumerate() {
            let parameter = match &argument.name {
                Some(name) => routine.inputs().find(|one| one.name == name.value),
                None => routine.inputs().nth(position),
            };
            let Some(parameter) = parameter.filter(|one| !one.is_variadic) else { continue };
            self.pass(&mut argument.value, parameter.declared_type().declared_oid(), is_overloaded);
        }
    }

    fn pass(&self, argument: &mut Expr, wanted: u32, is_overloaded: bool) {
        let is_bare = matches!(argument.kind, ExprKind::Literal(_))
            && self.notes.value(argument).is_some_and(|it| it.data_type.oid == oid::UNKNOWN);
        let domain = self.notes.value(argument).and_then(|it| it.data_type.domain());
        let kind = domain.filter(|_| is_overloaded).or(self.kind(argument));
        // PostgreSQL shows a varchar as the text that a function gets.
        let is_varchar = self.queries == 0 && wanted == oid::TEXT && kind == Some(oid::VARCHAR);
        if is_varchar || (is_overloaded && (is_bare || kind.is_some_and(|kind| kind != wanted))) {
            self.cast(argument, wanted);
        }
    }

    fn builtin_call(&self, call: &mut Call, value: Option<&Value>) {
        let name = call.name.last().to_owned();
        let found = value.and_then(|it| it.call.as_ref()).filter(|(it, _)| it.name == name);
        // No user has a function in Quorate's schema, and temporary ones have no lasting OIDs.
        let schema = call.name.0.iter().nth_back(1).map_or("", |schema| &schema.value);
        let is_certain = schema == OWN_SCHEMA
            || (call.name.builtin().is_some() && is_own_function(&name, call.arguments.len()));
        if value.is_some() && schema != OWN_SCHEMA && !schema.starts_with(TEMPORARY_SCHEMA) {
            call.callee = Callee::Builtin;
        }
        let is_overloaded = !is_certain
            && !matches!(self.reader, Reader::Bound)
            && self.catalog.routines.values().any(|routine| routine.name == name);
        let extension = found.and_then(|(function, _)| extension_of(function));
        if let Some(extension) = extension.and_then(|name| self.catalog.extension_named(name)) {
            call.name = self.qualified(self.hidden(extension.schema), &name);
        } else if call.name.builtin().is_some() && is_own_function(&name, call.arguments.len()) {
            call.name = Name::new(&[&name]);
        }
        let is_plain = !call.variadic && call.arguments.iter().all(|one| one.name.is_none());
        let parameters = found.filter(|_| is_plain).into_iter().flat_map(|(_, types)| types);
        for (argument, wanted) in call.arguments.iter_mut().zip(parameters) {
            self.pass(&mut argument.value, wanted.oid, is_overloaded);
        }
    }

    /// The schema, unless the reader searches it.
    pub(super) fn hidden(&self, schema: u32) -> Option<u32> {
        let is_searched = self.path.iter().any(|name| name == self.catalog.schema_name(schema));
        (!is_searched && schema != PG_CATALOG).then_some(schema)
    }
}
