//! Access Control List: who has granted which privileges on an object to whom.
//!
//! Roles are stored by name, since users of the cluster are roles without having a number.

use std::collections::BTreeMap;
use std::ops::{BitAnd, BitOr, Sub};

use serde::{Deserialize, Serialize};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use super::{DATABASE_OWNER, PUBLIC_ROLE};

/// A set of privileges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Privileges(u16);

/// Letter and name of each privilege, by its bit.
const NAMES: [(char, &str); 13] = [
    ('a', "INSERT"),
    ('r', "SELECT"),
    ('w', "UPDATE"),
    ('d', "DELETE"),
    ('D', "TRUNCATE"),
    ('x', "REFERENCES"),
    ('t', "TRIGGER"),
    ('X', "EXECUTE"),
    ('U', "USAGE"),
    ('C', "CREATE"),
    ('T', "TEMPORARY"),
    ('c', "CONNECT"),
    ('m', "MAINTAIN"),
];

impl Privileges {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const INSERT: Self = Self(1);
    pub(crate) const SELECT: Self = Self(1 << 1);
    pub(crate) const UPDATE: Self = Self(1 << 2);
    pub(crate) const DELETE: Self = Self(1 << 3);
    pub(crate) const TRUNCATE: Self = Self(1 << 4);
    pub(crate) const REFERENCES: Self = Self(1 << 5);
    pub(crate) const TRIGGER: Self = Self(1 << 6);
    pub(crate) const EXECUTE: Self = Self(1 << 7);
    pub(crate) const USAGE: Self = Self(1 << 8);
    pub(crate) const CREATE: Self = Self(1 << 9);
    pub(crate) const TEMPORARY: Self = Self(1 << 10);
    pub(crate) const CONNECT: Self = Self(1 << 11);
    /// Stored from feature level 7. An owner has it without an item.
    pub(crate) const MAINTAIN: Self = Self(1 << 12);

    pub(crate) fn named(name: &str) -> Option<Self> {
        let bit = NAMES.iter().position(|(_, known)| known.eq_ignore_ascii_case(name));
        let short = name.eq_ignore_ascii_case("temp").then_some(Self::TEMPORARY);
        bit.map(|bit| Self(1 << bit)).or(short)
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub(crate) fn has_any(self, wanted: Self) -> bool {
        !(self & wanted).is_empty()
    }

    /// Its single privileges.
    pub(crate) fn each(self) -> impl Iterator<Item = Self> {
        (0..NAMES.len()).map(|bit| Self(1 << bit)).filter(move |one| self.has_any(*one))
    }

    /// Of its first privilege.
    pub(crate) fn name(self) -> &'static str {
        NAMES.get(self.0.trailing_zeros() as usize).map_or("", |(_, name)| name)
    }
}

impl BitOr for Privileges {
    type Output = Self;
    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Privileges {
    type Output = Self;
    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Self;
    fn sub(self, other: Self) -> Self {
        self & Self(!other.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ObjectKind {
    /// Views too.
    Table,
    Column,
    Sequence,
    Function,
    Schema,
    Type,
    Database,
    LargeObject,
}

impl ObjectKind {
    /// What ALL PRIVILEGES means in PostgreSQL 15.
    pub(crate) fn all(self) -> Privileges {
        use Privileges as P;
        match self {
            Self::Table => Self::Column.all() | P::DELETE | P::TRUNCATE | P::TRIGGER,
            Self::Column => P::INSERT | P::SELECT | P::UPDATE | P::REFERENCES,
            Self::Sequence => P::SELECT | P::UPDATE | P::USAGE,
            Self::LargeObject => P::SELECT | P::UPDATE,
            Self::Function => P::EXECUTE,
            Self::Schema => P::USAGE | P::CREATE,
            Self::Type => P::USAGE,
            Self::Database => P::CREATE | P::TEMPORARY | P::CONNECT,
        }
    }

    /// What it means in PostgreSQL 17.
    pub(crate) fn grantable(self) -> Privileges {
        if self == Self::Table { self.all() | Privileges::MAINTAIN } else { self.all() }
    }

    /// What all roles have on a new object.
    pub(crate) fn public(self) -> Privileges {
        match self {
            Self::Function | Self::Type => self.all(),
            Self::Database => Privileges::TEMPORARY | Privileges::CONNECT,
            Self::Table | Self::Column | Self::Sequence | Self::Schema | Self::LargeObject => {
                Privileges::NONE
            }
        }
    }

    /// What the cluster's permission to read a database gives.
    pub(crate) fn reading(self) -> Privileges {
        match self {
            Self::Table | Self::Column | Self::Sequence | Self::LargeObject => Privileges::SELECT,
            Self::Schema => Privileges::USAGE,
            Self::Function | Self::Type | Self::Database => self.public(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AclItem {
    pub(crate) grantee: String,
    pub(crate) grantor: String,
    pub(crate) privileges: Privileges,
    /// Those that the grantee may pass on.
    pub(crate) grantable: Privileges,
}

impl AclItem {
    pub(crate) fn new(grantee: &str, grantor: &str, privileges: Privileges) -> Self {
        let (grantee, grantor) = (grantee.to_owned(), grantor.to_owned());
        Self { grantee, grantor, privileges, grantable: Privileges::NONE }
    }

    /// The text of an `aclitem`: `ann=r*w/bob`.
    pub(crate) fn text(&self) -> String {
        let shown = |name: &str| match name.chars().all(is_plain_letter) {
            true => name.to_owned(),
            false => format!("\"{}\"", name.replace('"', "\"\"")),
        };
        let mut letters = String::new();
        for one in self.privileges.each() {
            letters.push(NAMES[one.0.trailing_zeros() as usize].0);
            letters.extend(self.grantable.has_any(one).then_some('*'));
        }
        format!("{}={letters}/{}", shown(&self.grantee), shown(&self.grantor))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (grantee, rest) = take_name(text);
        let (letters, rest) = rest.strip_prefix('=')?.split_once('/')?;
        let mut item = Self::new(&grantee, &take_name(rest).0, Privileges::NONE);
        let mut last = Privileges::NONE;
        for letter in letters.chars() {
            if letter == '*' {
                item.grantable = item.grantable | last;
            } else {
                last = Privileges(1 << NAMES.iter().position(|(known, _)| *known == letter)?);
                item.privileges = item.privileges | last;
            }
        }
        Some(item)
    }

    fn has_roles_of(&self, other: &Self) -> bool {
        self.grantee == other.grantee && self.grantor == other.grantor
    }
}

fn is_plain_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Splits a role's name, which may be quoted, from what follows it.
fn take_name(text: &str) -> (String, &str) {
    let mut is_quoted = false;
    let end = text.find(|letter| {
        is_quoted ^= letter == '"';
        !is_quoted && letter != '"' && !is_plain_letter(letter)
    });
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    let inner = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    (inner.unwrap_or(name).replace("\"\"", "\""), rest)
}

/// Invariant: no item is empty, and no two have the same grantee and grantor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Acl(Vec<AclItem>);

impl Acl {
    /// What an object has before the first GRANT or REVOKE.
    pub(crate) fn initial(kind: ObjectKind, owner: &str) -> Self {
        let mut acl = Self::default();
        if kind != ObjectKind::Column {
            acl.grant(AclItem::new(PUBLIC_ROLE, owner, kind.public()));
            acl.grant(AclItem::new(owner, owner, kind.all()));
        }
        acl
    }

    pub(crate) fn items(&self) -> &[AclItem] {
        &self.0
    }

    /// Whether both have the same items, in any order.
    pub(crate) fn has_items_of(&self, other: &Self) -> bool {
        self.0.len() == other.0.len() && self.0.iter().all(|item| other.0.contains(item))
    }

    pub(crate) fn grant(&mut self, added: AclItem) {
        match self.0.iter_mut().find(|item| item.has_roles_of(&added)) {
            Some(item) => {
                item.privileges = item.privileges | added.privileges;
                item.grantable = item.grantable | added.grantable;
            }
            None if added.privileges.is_empty() => {}
            None => self.0.push(added),
        }
    }

    /// With `cascade`, it also revokes what the grantee has passed on.
    pub(crate) fn revoke(
        &mut self,
        removed: &AclItem,
        owner: &str,
        cascade: bool,
    ) -> Result<(), Error> {
        for item in self.0.iter_mut().filter(|item| item.has_roles_of(removed)) {
            item.privileges = item.privileges - removed.privileges;
            item.grantable = item.grantable - removed.privileges - removed.grantable;
        }
        self.0.retain(|item| !item.privileges.is_empty());
        let grants_on = self.0.iter().any(|item| item.grantor == removed.grantee);
        if grants_on && self.remove_unfounded(owner, &Self::default()) && !cascade {
            return Err(Error::new(state::DEPENDENT_OBJECTS, "dependent privileges exist")
                .hint("Use CASCADE to revoke them too."));
        }
        Ok(())
    }

    /// Removes what no chain of grant options leads to from the owner, also through the ACL
    /// `above`. Returns whether there was any.
    fn remove_unfounded(&mut self, owner: &str, above: &Self) -> bool {
        let mut options = BTreeMap::from([(owner.to_owned(), Privileges(u16::MAX))]);
        let mut has_grown = true;
        while std::mem::take(&mut has_grown) {
            for item in self.0.iter().chain(&above.0).filter(|item| !item.grantable.is_empty()) {
                let founded = options.get(&item.grantor).copied().unwrap_or_default();
                let known = options.entry(item.grantee.clone()).or_default();
                let all = *known | (founded & item.grantable);
                has_grown |= std::mem::replace(known, all) != all;
            }
        }
        let before = self.clone();
        for item in &mut self.0 {
            let founded = options.get(&item.grantor).copied().unwrap_or_default();
            item.privileges = item.privileges & founded;
            item.grantable = item.grantable & founded;
        }
        self.0.retain(|item| !item.privileges.is_empty());
        *self != before
    }

    pub(crate) fn replace_role(&mut self, old: &str, new: &str) {
        for mut item in std::mem::take(&mut self.0) {
            let names = [&mut item.grantee, &mut item.grantor].into_iter();
            names.filter(|name| *name == old).for_each(|name| new.clone_into(name));
            self.grant(item);
        }
    }

    pub(crate) fn remove_grantee(&mut self, role: &str) {
        self.0.retain(|item| item.grantee != role);
    }

    pub(crate) fn roles(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|item| [item.grantee.as_str(), item.grantor.as_str()])
    }
}

/// The owner of an object, and what was granted on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Access {
    /// `None` if the object was created below [`super::ACCESS_LEVEL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
    /// `None` stands for [`Acl::initial`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acl: Option<Acl>,
    /// By the position of the column.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) columns: BTreeMap<usize, Acl>,
}

impl Access {
    pub(crate) fn owned_by(owner: &str) -> Self {
        Self { owner: Some(owner.to_owned()), ..Self::default() }
    }

    /// What the schema `public` begins with.
    pub(crate) fn of_public_schema() -> Self {
        let mut acl = Acl::initial(ObjectKind::Schema, DATABASE_OWNER);
        acl.grant(AclItem::new(PUBLIC_ROLE, DATABASE_OWNER, Privileges::USAGE));
        Self { acl: Some(acl), ..Self::owned_by(DATABASE_OWNER) }
    }

    pub(crate) fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn owner(&self) -> &str {
        self.owner.as_deref().unwrap_or(DATABASE_OWNER)
    }

    /// The new owner takes the old one's place in all grants.
    pub(crate) fn set_owner(&mut self, new: &str) {
        let old = self.owner().to_owned();
        self.replace_role(&old, new);
    }

    pub(crate) fn replace_role(&mut self, old: &str, new: &str) {
        if self.owner() == old {
            self.owner = Some(new.to_owned());
        }
        let all = self.acl.iter_mut().chain(self.columns.values_mut());
        all.for_each(|acl| acl.replace_role(old, new));
    }

    /// Revokes all privileges of a role, and what it has passed on.
    pub(crate) fn remove_grantee(&mut self, role: &str) {
        if self.owner() != role {
            let all = self.acl.iter_mut().chain(self.columns.values_mut());
            all.for_each(|acl| acl.remove_grantee(role));
            self.remove_unfounded();
        }
    }

    /// Removes the grants whose grantor has lost its grant option.
    pub(crate) fn remove_unfounded(&mut self) {
        let (owner, none) = (self.owner().to_owned(), Acl::default());
        if let Some(acl) = &mut self.acl {
            acl.remove_unfounded(&owner, &none);
        }
        self.columns.retain(|_, acl| {
            acl.remove_unfounded(&owner, self.acl.as_ref().unwrap_or(&none));
            !acl.0.is_empty()
        });
    }

    /// All roles that it names, some of them several times.
    pub(crate) fn roles(&self) -> impl Iterator<Item = &str> {
        let granted = self.acl.iter().chain(self.columns.values()).flat_map(Acl::roles);
        self.owner.as_deref().into_iter().chain(granted)
    }
}

/// ALTER DEFAULT PRIVILEGES: what the objects of one kind get that a role creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DefaultPrivileges {
    pub(crate) oid: u32,
    pub(crate) role: String,
    /// Those of a schema are added to those for the whole database.
    pub(crate) schema: Option<u32>,
    pub(crate) kind: ObjectKind,
    pub(crate) acl: Acl,
}

/// As the catalogs and `acldefault` show it.
pub(crate) fn acl_value(acl: Option<&Acl>) -> Datum {
    let texts = |acl: &Acl| acl.items().iter().map(|item| Datum::text(item.text())).collect();
    acl.map_or(Datum::Null, |acl| Datum::array(oid::ACLITEM, texts(acl)))
}
