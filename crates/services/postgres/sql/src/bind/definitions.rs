//! Stored definitions: the SQL of views, policies, defaults, checks, generated columns, indexes,
//! domains, trigger conditions, partition keys and function bodies in standard SQL.
//!
//! All take one path. The binder notes what each name, constant and `*` means (`notes`). The tree
//! is rewritten to say that under a given catalog and search path (`rewrite`), and printed. So
//! stored text names every schema, a rename prints it under the new catalog (`ddl::renames`), and a
//! client sees the shortest names that work for it (`shown`).
//!
//! Invariant: stored text means the same under every search path, time zone and date style, and
//! whatever is created later. Names identify all objects but functions, which have overloads; so
//! the text also lists the function of each call (`catalog::stored_text::callees`). What it names
//! cannot be dropped without it (`uses`).
//!
//! Text of earlier releases may lack schemas, so all stored text is bound under [`home_path`]. It
//! gets its list of functions before the first overload is created (`ddl::renames`).

mod bodies;
mod constants;
mod namesakes;
mod notes;
mod operators;
mod previous_release;
mod rewrite;
mod shown;
mod sources;
mod uses;
mod views;

use std::sync::Arc;

use sql_syntax::tree::{self as ast, ExprKind};
use sql_syntax::visit::{Node, NodeMut};
use sql_syntax::{Parentheses, Printer};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, oid};

pub(crate) use self::bodies::stored_body;
use self::notes::Named;
pub(super) use self::notes::Notes;
use self::rewrite::{Reader, Rewriter};
pub(crate) use self::shown::Shown;
pub(crate) use self::uses::{Object, Part, Stored, User, users_of};
pub(crate) use self::views::{relations_of_view, views_of, views_of_column};
use super::scope::Scope;
use super::{Binder, Typed};
use crate::catalog::{Catalog, Relation, Routine, stored_text};
use crate::context::Context;
use crate::functions::domain::VALUE;
use crate::outcome::{Fail, Result};
use crate::plan::Expr;
use crate::write::named_columns;

/// The feature level from which stored text lists the functions of its calls.
pub(crate) const CALLEES_LEVEL: u32 = 8;

/// Where a definition stands, which decides what it can name.
#[derive(Clone, Copy)]
pub(crate) enum Site<'a> {
    /// The default of a column, domain or parameter of this type.
    Default(DataType),
    /// A check, generated column, index or partition key, and its type; `any` takes all.
    Row(&'a Relation, DataType),
    /// WHEN, over `old` and `new`.
    Trigger(&'a Relation),
    /// The check of a domain with this base type.
    Domain(DataType),
    Policy(&'a Relation),
    View,
    /// BEGIN ATOMIC or RETURN.
    Body(&'a Routine),
}

enum Tree {
    Expression(ast::Expr),
    Query(ast::Query),
    Statements(Vec<ast::Query>),
}

/// A definition with the meaning of its parts.
pub(crate) struct Definition<'a> {
    site: Site<'a>,
    tree: Tree,
    /// `None` if a client has just written it.
    stored: Option<String>,
    notes: Notes,
}

/// The text to store for an expression that a client has written.
pub(crate) fn stored_expression(
    context: &mut Context,
    site: Site<'_>,
    expr: &ast::Expr,
) -> Result<String> {
    let catalog = context.catalog()?;
    Definition::bind(context, site, Tree::Expression(expr.clone()))?.stored(context, &catalog)
}

/// The text to store for the query of a view.
pub(crate) fn stored_query(context: &mut Context, query: &ast::Query) -> Result<String> {
    let catalog = context.catalog()?;
    Definition::bind(context, Site::View, Tree::Query(query.clone()))?.stored(context, &catalog)
}

/// A column's default for its new type. One whose value does not fit that type stays as it is.
pub(crate) fn retyped_default(
    context: &mut Context,
    table: &Relation,
    text: &str,
    to: DataType,
) -> Result<String> {
    let value = match stored_text::expression(text)? {
        ast::Expr { kind: ExprKind::Cast { value, .. }, .. } if is_untyped(&value) => *value,
        value => value,
    };
    let store = |context: &mut Context| stored_expression(context, Site::Default(to), &value);
    Ok(unless_wrong(at_home(context, table.schema, store))?.unwrap_or_else(|| text.to_owned()))
}

/// Whether a constant has no type but that of its cast.
fn is_untyped(value: &ast::Expr) -> bool {
    matches!(value.kind, ExprKind::Literal(ast::Literal::String(_) | ast::Literal::Null))
}

/// An index key or predicate in a form that is equal for all spellings of it.
pub(crate) fn comparable(
    context: &mut Context,
    table: &Relation,
    expr: &ast::Expr,
) -> Result<String> {
    let value = match &expr.kind {
        ExprKind::Collate { value, .. } => value,
        _ => expr,
    };
    let (catalog, site) = (context.catalog()?, Site::Row(table, DataType::plain(oid::ANY)));
    let definition = Definition::bind(context, site, Tree::Expression(value.clone()))?;
    Ok(definition.print(&definition.rewritten(&catalog, Reader::Catalog)))
}

/// The relations, types, functions and collations that a policy's condition names.
pub(crate) fn objects_of_policy(
    context: &mut Context,
    table: &Relation,
    text: &str,
) -> Result<Vec<u32>> {
    let catalog = context.catalog()?;
    let definition = Definition::bind_text(context, Site::Policy(table), table.schema, text)?;
    let securable = |object| match object {
        Object::Relation(oid)
        | Object::Routine(oid)
        | Object::Collation(oid)
        | Object::SearchConfiguration(oid) => Some(oid),
        Object::Type(kind) => catalog.securable_of_type(kind).map(|found| found.oid),
        Object::Column(..) | Object::Key(..) | Object::Extension(_) => None,
    };
    Ok(definition.uses(&catalog).into_iter().filter_map(securable).collect())
}

/// Binds a stored expression over the row of a table.
pub(crate) fn bind_stored(
    context: &mut Context,
    table: &Relation,
    text: &str,
    data_type: DataType,
) -> Result<Expr> {
    let (expr, columns) = (stored_text::expression(text)?, named_columns(table));
    at_home(context, table.schema, |it| super::bind_over(it, &expr, &columns, data_type))
}

/// As [`bind_stored`], with the type that the expression has.
pub(crate) fn typed_stored(context: &mut Context, table: &Relation, text: &str) -> Result<Typed> {
    let (expr, columns) = (stored_text::expression(text)?, named_columns(table));
    at_home(context, table.schema, |context| super::typed_over(context, &expr, &columns))
}

/// Where stored text finds a name without a schema: beside its owner, in `public`, and then on the
/// session's path.
fn home_path(context: &Context, schema: u32) -> Arc<[String]> {
    let first = ["pg_catalog", context.known_catalog.schema_name(schema), "public"];
    let further = context.settings.search_path.iter().map(String::as_str);
    first.into_iter().chain(further.filter(|name| !first.contains(name))).map(Into::into).collect()
}

/// Binds stored text of an object in this schema.
pub(crate) fn at_home<T>(
    context: &mut Context,
    schema: u32,
    bind: impl FnOnce(&mut Context) -> T,
) -> T {
    let home = home_path(context, schema);
    let own = std::mem::replace(&mut context.settings.search_path, home);
    let bound = bind(context);
    context.settings.search_path = own;
    bound
}

/// `None` for an error of the text. Those of the session's situation, such as a cancel, pass.
pub(super) fn unless_wrong<T>(result: Result<T>) -> Result<Option<T>> {
    const PASSING: [&str; 3] = ["40", "53", "57"];
    match result {
        Err(Fail::Error(error)) if !PASSING.iter().any(|one| error.code.0.starts_with(one)) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl Binder<'_> {
    /// Whether the text at hand comes from the client, and not from the catalog.
    pub(super) fn reads_new_text(&self) -> bool {
        match self.notes.level {
            Some(level) => self.is_new_definition && level == self.views,
            None => self.views == 0 && !self.is_kept,
        }
    }

    /// As [`at_home`].
    pub(crate) fn under_schema<T>(&mut self, schema: u32, bind: impl FnOnce(&mut Self) -> T) -> T {
        let home = home_path(self.context, schema);
        let own = std::mem::replace(&mut self.context.settings.search_path, home);
        let bound = bind(self);
        self.context.settings.search_path = own;
        bound
    }

    /// Binds the stored default of a column, domain or parameter in this schema.
    pub(crate) fn stored_value(&mut self, schema: u32, text: &str) -> Result<Typed> {
        let expr = stored_text::expression(text)?;
        // Its positions are those of another text.
        let level = self.notes.level.take();
        let is_kept = std::mem::replace(&mut self.is_kept, true);
        let value =
            self.under_schema(schema, |it| it.in_scope(Vec::new(), |it| it.expression(&expr)));
        (self.notes.level, self.is_kept) = (level, is_kept);
        value
    }

    fn definition(&mut self, site: Site<'_>, tree: &Tree) -> Result<()> {
        // Queries and policies are bound as the outermost view.
        self.notes.level = Some(usize::from(matches!(site, Site::View | Site::Policy(_))));
        let expr = match tree {
            Tree::Query(query) => return self.view_query(query).map(drop),
            Tree::Statements(all) => {
                return all.iter().try_for_each(|query| self.statement(query).map(drop));
            }
            Tree::Expression(expr) => expr,
        };
        let (scope, data_type) = match site {
            Site::Policy(table) => return self.policy_condition(table, expr).map(drop),
            Site::View | Site::Body(_) => (Scope::default(), DataType::plain(oid::ANY)),
            Site::Default(data_type) => (Scope::default(), data_type),
            Site::Row(table, kind) => (Scope::of_columns(None, &named_columns(table)), kind),
            Site::Domain(base) => {
                (Scope::of_columns(None, &[(VALUE.to_owned(), base)]), DataType::BOOL)
            }
            Site::Trigger(table) => {
                let columns = named_columns(table);
                let mut scope = Scope::of_columns(Some("old"), &columns);
                scope.columns.extend(Scope::of_columns(Some("new"), &columns).columns);
                (scope, DataType::BOOL)
            }
        };
        self.scopes.push(scope);
        let value = self.expression(expr)?;
        self.note_row(&value.expr, data_type);
        // Only a constant takes its type from the site.
        if value.data_type.oid == oid::UNKNOWN && data_type.oid != oid::ANY {
            self.coerce(value, data_type, Strictness::Assignment)?;
        }
        Ok(())
    }
}

impl<'a> Definition<'a> {
    /// Binds stored text whose owner is in `schema`. `None` if that is no longer possible.
    pub(crate) fn read(
        context: &mut Context,
        site: Site<'a>,
        schema: u32,
        text: &str,
    ) -> Result<Option<Self>> {
        unless_wrong(Self::bind_text(context, site, schema, text))
    }

    fn bind_text(context: &mut Context, site: Site<'a>, schema: u32, text: &str) -> Result<Self> {
        let tree = Tree::parse(site, text)?;
        let bind =
            |context: &mut Context| context.describing(|it| Self::bind_as(it, site, tree, false));
        Ok(Self { stored: Some(text.to_owned()), ..at_home(context, schema, bind)? })
    }

    fn bind(context: &mut Context, site: Site<'a>, tree: Tree) -> Result<Self> {
        Self::bind_as(context, site, tree, true)
    }

    fn bind_as(context: &mut Context, site: Site<'a>, tree: Tree, is_new: bool) -> Result<Self> {
        let bind = |context: &mut Context| -> Result<Notes> {
            let mut binder = match site {
                Site::Body(routine) => Binder::of_program(context, bodies::arguments_of(routine)),
                _ => Binder::of_kept(context),
            };
            binder.is_new_definition = is_new;
            Ok(binder.with_system_columns(|binder| binder.definition(site, &tree))?.0.notes)
        };
        // Privileges on what a query reads are checked when it runs.
        let notes = match site {
            Site::View | Site::Policy(_) | Site::Body(_) => context.describing(bind)?,
            _ => bind(context)?,
        };
        Ok(Self { site, tree, stored: None, notes })
    }

    /// The text to store, with the names that `catalog` has.
    pub(crate) fn stored(&self, context: &mut Context, catalog: &Catalog) -> Result<String> {
        let has_callees = context.transaction()?.feature_level() >= CALLEES_LEVEL;
        let tree =
            self.rewritten(catalog, if has_callees { Reader::Bound } else { Reader::Catalog });
        let mut text = self.print(&tree);
        // The casts that were added count towards the limits of the parser, too.
        let parsed = Tree::parse(self.site, &text)?;
        if has_callees {
            stored_text::append_callees(&mut text, &tree.nodes(), &parsed.nodes());
        }
        for node in tree.nodes() {
            previous_release::require_readable(context, self.site, node, &text)?;
        }
        Ok(text)
    }

    fn rewritten(&self, catalog: &Catalog, reader: Reader<'_>) -> Tree {
        let mut rewriter = Rewriter::new(self, catalog, reader);
        match &self.tree {
            Tree::Expression(expr) => {
                let mut new = expr.clone();
                rewriter.root(&mut new);
                if let Some(table) = rewriter.table().filter(|_| rewriter.namesakes.capture_row()) {
                    let text = self.print(&Tree::Expression(new));
                    rewriter.namesakes.alias = Some(sources::name_of_new(&table.name, Some(&text)));
                    new = expr.clone();
                    rewriter.root(&mut new);
                }
                Tree::Expression(new)
            }
            Tree::Query(query) => {
                let mut query = query.clone();
                rewriter.node(NodeMut::Query(&mut query));
                Tree::Query(query)
            }
            Tree::Statements(all) => {
                let mut all = all.clone();
                all.iter_mut().for_each(|query| rewriter.node(NodeMut::Query(query)));
                Tree::Statements(all)
            }
        }
    }

    fn print(&self, tree: &Tree) -> String {
        let domain_value = matches!(self.site, Site::Domain(_));
        let quoted_words = previous_release::QUOTED_WORDS;
        let printer = |parentheses| Printer { parentheses, quoted_words, domain_value };
        match tree {
            Tree::Query(query) => printer(Parentheses::Few).query(query),
            Tree::Statements(all) => {
                all.iter().map(|query| printer(Parentheses::Few).query(query) + ";\n").collect()
            }
            Tree::Expression(expr) => {
                printer(stored_text::within_limits(Parentheses::Full, expr)).unenclosed(expr)
            }
        }
    }

    /// The relations that it reads or writes.
    fn relations(&self) -> Vec<u32> {
        let relation = |named: &Named| match named {
            Named::Source(source) => source.relation.filter(|_| !source.is_function),
            Named::Target { relation, .. } => Some(*relation),
            _ => None,
        };
        self.notes.names.values().filter_map(relation).collect()
    }
}

impl Tree {
    fn parse(site: Site<'_>, text: &str) -> Result<Self> {
        Ok(match site {
            Site::View => Self::Query(stored_text::query(text)?),
            Site::Body(_) => Self::Statements(stored_text::statements(text)?.unwrap_or_default()),
            _ => Self::Expression(stored_text::expression(text)?),
        })
    }

    fn nodes(&self) -> Vec<Node<'_>> {
        match self {
            Self::Expression(expr) => vec![Node::Expr(expr)],
            Self::Query(query) => vec![Node::Query(query)],
            Self::Statements(all) => all.iter().map(Node::Query).collect(),
        }
    }
}
