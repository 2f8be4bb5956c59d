//! Large objects: files within a database, which transactions read and write at any offset.
//!
//! Two ordinary tables in `pg_catalog` hold them, so they are locked, sharded, copied and dropped
//! as all rows are. The first object of a database creates these tables. The server runs its own
//! statements on them, and checks the privileges of each object itself. No client can name them.
//!
//! Invariant: a writer of an object's pages holds the lock of its row in the table of objects. So
//! no page outlives its object. Not here: the SQL functions (`functions::large_objects`).

pub(crate) mod descriptors;
pub(crate) mod owners;
pub(crate) mod pages;
mod statements;

use sql_types::error::{Error, state};
use sql_types::value::data_type::oid;
use sql_types::value::datum::{Datum, Row};

pub(crate) use self::statements::{OBJECTS, is_own_table, view_behind};
use self::statements::{Statement, create_tables, has_tables};
use crate::access::{Access, Acl, AclItem, ObjectKind, Privileges, Securable};
use crate::context::Context;
use crate::outcome::{Result, refuse};

/// The number of `pg_largeobject`, which is the class of an object in `pg_description`.
pub(crate) const CLASS: u32 = 2613;

/// New objects draw one of so many numbers, from this one on. A counter would be a hot row, and
/// would meet the numbers of a restored dump. All of them fit into a signed integer.
const NUMBERS: u32 = 1 << 30;
/// Draws of a number, after which nearly all must be taken.
const DRAWS_MAX: usize = 1000;

/// A row of the table of objects.
pub(crate) struct LargeObject {
    pub(crate) oid: u32,
    /// The number, as messages name it.
    name: String,
    pub(crate) access: Access,
    /// Each writer changes it. Only [`Purpose::Read`] finds it.
    pub(crate) version: Option<i64>,
}

/// What the caller is about to do with an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Read,
    /// The object is locked.
    Write,
}

impl LargeObject {
    pub(crate) fn find(context: &mut Context, oid: u32, purpose: Purpose) -> Result<Self> {
        let statement = if purpose == Purpose::Write { Statement::Lock } else { Statement::Find };
        let found = match has_tables(context)? {
            true => statement.run(context, &[number(oid)])?.pop(),
            false => None,
        };
        if purpose == Purpose::Write {
            context.transaction.large_objects.forget_versions_of(oid);
        }
        match found {
            Some(row) => Self::of_row(&row),
            None => refuse(state::UNDEFINED_OBJECT, format!("large object {oid} does not exist")),
        }
    }

    /// Makes an empty object of the current role. It draws a number if `wanted` is 0.
    pub(crate) fn create(context: &mut Context, wanted: u32) -> Result<u32> {
        if !has_tables(context)? {
            create_tables(context)?;
        }
        let owner = Datum::text(&context.principal()?.name);
        for _ in 0..DRAWS_MAX {
            let oid = match wanted {
                0 => NUMBERS + (context.random() * f64::from(NUMBERS)) as u32,
                wanted => wanted,
            };
            if !Statement::Create.run(context, &[number(oid), owner.clone()])?.is_empty() {
                return Ok(oid);
            } else if wanted != 0 {
                let message = "duplicate key value violates unique constraint \
                               \"pg_largeobject_metadata_oid_index\"";
                let detail = format!("Key (oid)=({oid}) already exists.");
                return Err(Error::new(state::UNIQUE_VIOLATION, message).detail(detail).into());
            }
        }
        refuse(state::PROGRAM_LIMIT, "the database has too many large objects")
    }

    /// The row begins with the number, the owner and the ACL.
    fn of_row(row: &[Datum]) -> Result<Self> {
        let damaged = || Error::new(state::IO_ERROR, "the row of a large object is corrupt");
        let [oid, owner, items, ..] = row else { return Err(damaged().into()) };
        let oid = oid.as_int().and_then(|oid| u32::try_from(oid).ok()).ok_or_else(damaged)?;
        let mut access = Access::owned_by(owner.as_text());
        if let Datum::Array(items) = items {
            let acl = access.acl.insert(Acl::default());
            for item in &items.values {
                acl.grant(AclItem::parse(item.as_text()).ok_or_else(damaged)?);
            }
        }
        let version = row.get(3).and_then(Datum::as_int);
        Ok(Self { oid, name: oid.to_string(), access, version })
    }

    pub(crate) fn securable(&self) -> Securable<'_> {
        let Self { oid, ref name, ref access, .. } = *self;
        let (kind, noun) = (ObjectKind::LargeObject, "large object");
        Securable { oid, kind, noun, name, schema: None, access }
    }

    /// Finds an object on which the current role has the privilege for the purpose.
    pub(crate) fn permitted(context: &mut Context, oid: u32, purpose: Purpose) -> Result<Self> {
        // Its privileges are rows, so they would be those of the past.
        if context.past_wall_ms().is_some() && !context.invoker()?.attributes.superuser {
            let message = "only a superuser can read a large object with AS OF SYSTEM TIME";
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        let object = Self::find(context, oid, purpose)?;
        let wanted =
            if purpose == Purpose::Write { Privileges::UPDATE } else { Privileges::SELECT };
        context.require(wanted, object.securable()).map(|()| object)
    }

    /// Finds and locks an object that the current role may alter and remove.
    pub(crate) fn owned(context: &mut Context, oid: u32) -> Result<Self> {
        let object = Self::find(context, oid, Purpose::Write)?;
        context.require_owner(object.securable()).map(|()| object)
    }

    pub(crate) fn set_access(&self, context: &mut Context, access: &Access) -> Result<()> {
        let items = |acl: &Acl| {
            Datum::array(oid::TEXT, acl.items().iter().map(|it| Datum::text(it.text())).collect())
        };
        let acl = access.acl.as_ref().map_or(Datum::Null, items);
        let values = [number(self.oid), Datum::text(access.owner()), acl];
        Statement::SetAccess.run(context, &values).map(drop)
    }

    pub(crate) fn set_comment(&self, context: &mut Context, text: Option<&str>) -> Result<()> {
        let values = [number(self.oid), text.map_or(Datum::Null, Datum::text)];
        Statement::SetComment.run(context, &values).map(drop)
    }

    pub(crate) fn remove(&self, context: &mut Context) -> Result<()> {
        Statement::Remove.run(context, &[number(self.oid)])?;
        Statement::RemovePages.run(context, &[number(self.oid), Datum::Int(0)]).map(drop)
    }
}

/// The number and the comment of each object that has one, or only of this object.
pub(crate) fn comments(context: &mut Context, only: Option<u32>) -> Result<Vec<Row>> {
    if !has_tables(context)? {
        return Ok(Vec::new());
    }
    let range = [only.unwrap_or(0), only.unwrap_or(u32::MAX)].map(number);
    Statement::Comments.read_within_query(context, &range)
}

fn number(oid: u32) -> Datum {
    Datum::Int(oid.into())
}
