//! The tables of large objects, and the statements that the server runs on them.

use std::sync::{Arc, LazyLock};

use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Row};

use crate::bind;
use crate::catalog::{Catalog, PG_CATALOG, Relation};
use crate::command::Command;
use crate::context::{Context, Run, StatementKind, require_level};
use crate::ddl;
use crate::outcome::Result;
use crate::plpgsql::run_for_rows;

/// The feature level from which a database can have these tables.
const LARGE_OBJECTS_LEVEL: u32 = 8;

pub(crate) const OBJECTS: &str = "quorate_large_objects";

/// Roles are stored by name, as in all descriptors. An ACL is NULL until the first GRANT.
const TABLES: &str = "
    create table pg_catalog.quorate_large_objects (
        oid oid primary key, owner text collate \"C\" not null, acl text[], comment text);
    create index on pg_catalog.quorate_large_objects (oid) where comment is not null;
    create table pg_catalog.quorate_large_object_pages (
        loid oid, pageno int4, data bytea not null, primary key (loid, pageno))";

/// Each takes the number of an object first.
#[derive(Clone, Copy)]
pub(super) enum Statement {
    Find,
    /// It also gives the object a new version.
    Lock,
    Create,
    SetAccess,
    SetComment,
    Remove,
    Comments,
    Pages,
    LastPage,
    PutPages,
    RemovePages,
}

/// In the order of [`Statement`]. `OBJECTS` and `PAGES` stand for the tables.
const TEXTS: [&str; 11] = [
    "select oid, owner, acl, xmin from OBJECTS where oid = $1",
    "update OBJECTS set owner = owner where oid = $1 returning oid, owner, acl",
    "insert into OBJECTS values ($1, $2) on conflict do nothing returning oid",
    "update OBJECTS set owner = $2, acl = $3 where oid = $1",
    "update OBJECTS set comment = $2 where oid = $1",
    "delete from OBJECTS where oid = $1",
    "select oid, comment from OBJECTS where oid between $1 and $2 and comment is not null",
    "select pageno, data from PAGES where loid = $1 and pageno between $2 and $3",
    "select pageno, data from PAGES where loid = $1 order by loid desc, pageno desc limit 1",
    "insert into PAGES select $1, * from unnest($2::int4[], $3::bytea[])
         on conflict (loid, pageno) do update set data = excluded.data",
    "delete from PAGES where loid = $1 and pageno >= $2",
];

static COMMANDS: LazyLock<Vec<Command>> = LazyLock::new(|| parsed(&TEXTS.join(";")));

fn with_tables(text: &str) -> String {
    let text = text.replace("OBJECTS", &format!("pg_catalog.{OBJECTS}"));
    text.replace("PAGES", "pg_catalog.quorate_large_object_pages")
}

fn parsed(text: &str) -> Vec<Command> {
    let statements = sql_syntax::parse(&with_tables(text)).expect("the server's statements parse");
    statements.into_iter().map(Command::from).collect()
}

impl Statement {
    /// Runs it as a statement of a volatile function, which can wait for locks.
    pub(super) fn run(self, context: &mut Context, parameters: &[Datum]) -> Result<Vec<Row>> {
        let kind = StatementKind::of(&COMMANDS[self as usize]);
        context.inner_statement(kind, |context| self.read_within_query(context, parameters))
    }

    /// Runs it in the snapshot of the statement around it.
    pub(super) fn read_within_query(
        self,
        context: &mut Context,
        parameters: &[Datum],
    ) -> Result<Vec<Row>> {
        context.as_server(|context| {
            let plan = bind::plan(context, &COMMANDS[self as usize], &[DataType::plain(oid::OID)])?;
            let run = Run { parameters: Arc::from(parameters), ..Run::default() };
            run_for_rows(&plan, run, context)
        })
    }
}

pub(super) fn has_tables(context: &mut Context) -> Result<bool> {
    Ok(context.catalog()?.relation_in(PG_CATALOG, OBJECTS).is_some())
}

pub(super) fn create_tables(context: &mut Context) -> Result<()> {
    require_level(context, LARGE_OBJECTS_LEVEL, "a large object")?;
    context.inner_statement(StatementKind::Write, |context| {
        // Another transaction may have come first.
        if has_tables(context)? {
            return Ok(());
        }
        let create = |context: &mut Context| {
            parsed(TABLES).iter().try_for_each(|command| match command {
                Command::Definition(definition) => ddl::run(context, definition).map(drop),
                _ => unreachable!("these are definitions"),
            })
        };
        context.as_server(|context| context.nested(Run::default(), create))
    })
}

/// No other relation of a catalog lies in `pg_catalog`.
pub(crate) fn is_own_table(relation: &Relation) -> bool {
    relation.schema == PG_CATALOG
}

/// The query that has the rows of a system relation, if the database has large objects.
pub(crate) fn view_behind(relation: &str, catalog: &Catalog) -> Option<String> {
    let query = match relation {
        "pg_largeobject" => "select loid, pageno, data from PAGES",
        "pg_largeobject_metadata" => {
            "select oid, pg_catalog.to_regrole(pg_catalog.quote_ident(owner))::oid as lomowner,
                 acl::aclitem[] as lomacl from OBJECTS"
        }
        _ => return None,
    };
    catalog.relation_in(PG_CATALOG, OBJECTS).map(|_| with_tables(query))
}
