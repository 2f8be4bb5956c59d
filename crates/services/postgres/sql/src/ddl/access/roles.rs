//! CREATE, ALTER and DROP ROLE, and memberships.
//!
//! A role that can log in is a user of the cluster. Invariant: no SQL role, not even a superuser,
//! takes over a user that has roles of the cluster, since that could open other services.
//!
//! Under the rule of PostgreSQL 15, CREATEROLE manages all roles but superusers. Under that of 17,
//! it manages those whose admin option it has, and gets that option for the roles that it creates.

use sql_syntax::definition::{
    Membership, MembershipOptions, RoleChange, RoleName, RoleOptions, Secret,
};
use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::text_form::input;

use super::{audit, existing_role, known_roles, name_of, role_uses};
use crate::access::{
    AccountChange, Attributes, DATABASE_OWNER, MembershipTerms, Password, Principal, Role, Roles,
    missing_role,
};
use crate::context::Context;
use crate::ddl::{has_level_7, require_level_7, require_level_8, skipping};
use crate::outcome::{Result, refuse};

pub(super) const INVALID_GRANT: SqlState = SqlState("0LP01");

/// The options of a creator's membership in a new role.
const ONLY_ADMIN: MembershipOptions =
    MembershipOptions { admin: Some(true), inherit: Some(false), set: Some(false) };

/// Above the numbers of relations and of their row types.
const FIRST_OID: u32 = 0x3000_0000;

pub(super) fn run(context: &mut Context, change: &RoleChange) -> Result<()> {
    match change {
        RoleChange::Create { name, options } => create(context, name, options),
        RoleChange::Alter { role, options } => alter(context, role, options),
        RoleChange::Rename { role, to } => rename(context, role, to),
        RoleChange::Drop { roles, if_exists } => {
            require(context, manages_roles, "permission denied to drop role")?;
            roles.iter().try_for_each(|role| drop(context, role, *if_exists))
        }
        RoleChange::Comment { role, comment } => {
            let Some(name) = known_roles(context, std::slice::from_ref(role))?.pop() else {
                return Ok(());
            };
            require_to_alter(context, &name, |_| false)?;
            change_role(context, &name, |role| role.comment.clone_from(comment))
        }
        RoleChange::Membership(membership) => change_membership(context, membership),
    }
}

fn is_superuser(principal: &Principal) -> bool {
    principal.attributes.superuser
}

fn manages_roles(principal: &Principal) -> bool {
    principal.attributes.superuser || principal.attributes.create_role
}

fn require(context: &mut Context, test: impl Fn(&Principal) -> bool, message: &str) -> Result<()> {
    match context.holds_for_all(test)? {
        true => Ok(()),
        false => refuse(state::INSUFFICIENT_PRIVILEGE, message),
    }
}

/// Requires a role that manages this one, or one for which `is_exempt` holds.
fn require_to_alter(
    context: &mut Context,
    name: &str,
    is_exempt: impl Fn(&Principal) -> bool,
) -> Result<()> {
    refuse_reserved(name)?;
    let roles = context.roles()?;
    if roles.principal(name).attributes.superuser {
        return require(context, is_superuser, "must be superuser to alter superusers");
    }
    if !context.needs_admin_option()? {
        return require(context, |one| manages_roles(one) || is_exempt(one), "permission denied");
    }
    let manages = |one: &Principal| manages_roles(one) && one.is_admin_of(name, &roles);
    if context.holds_for_all(|one| manages(one) || is_exempt(one))? {
        return Ok(());
    }
    let detail = format!(
        "Only roles with the CREATEROLE attribute and the ADMIN option on role \"{name}\" may \
         alter this role."
    );
    let error = Error::new(state::INSUFFICIENT_PRIVILEGE, "permission denied to alter role");
    Err(error.detail(detail).into())
}

/// Under the rule of PostgreSQL 17, only a role that has such an attribute may change it.
fn require_attributes(context: &mut Context, changed: [bool; 3], action: &str) -> Result<()> {
    type Test = fn(&Principal) -> bool;
    let attributes: [(&str, Test); 3] = [
        ("CREATEDB", |one| one.attributes.create_database),
        ("REPLICATION", |one| one.attributes.replication),
        ("BYPASSRLS", |one| one.attributes.bypass_row_security),
    ];
    for ((name, has), _) in attributes.into_iter().zip(changed).filter(|(_, changed)| *changed) {
        if !context.holds_for_all(|one| is_superuser(one) || has(one))? {
            let message = format!("permission denied to {action} role");
            let detail = format!("Only roles with the {name} attribute may set that attribute.");
            return Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into());
        }
    }
    Ok(())
}

/// Chooses the rule for CREATEROLE, for the whole cluster.
pub(crate) fn choose_createrole_rule(
    context: &mut Context,
    needs_admin_option: bool,
) -> Result<()> {
    context.refuse_if_read_only("quorate.set_createrole_version()")?;
    require(context, is_superuser, "must be superuser to choose the rule for CREATEROLE")?;
    require_level_8(context, "choosing the rule for CREATEROLE")?;
    context.change_directory(|directory| {
        (directory.needs_admin_option, directory.has_chosen) = (needs_admin_option, true);
    })?;
    let version = if needs_admin_option { 17 } else { 15 };
    audit::note(context, &format!("CREATEROLE FOLLOWS VERSION {version}"));
    Ok(())
}

/// For ALTER ROLE … SET. `None` stands for all roles.
pub(in crate::ddl) fn require_to_configure(
    context: &mut Context,
    role: Option<&str>,
) -> Result<()> {
    if context.holds_for_all(|one| one.permissions.is_root || one.permissions.manages_databases)? {
        return Ok(());
    }
    let Some(name) = role else {
        return require(context, is_superuser, "must be superuser to alter settings globally");
    };
    existing_role(context, &RoleName::Named(name.to_owned()))?;
    require_to_alter(context, name, |one| one.name == name)
}

/// See the module's invariant. The login counts here, whatever role it has set.
fn require_account(context: &mut Context, name: &str) -> Result<()> {
    let roles = context.roles()?;
    let mut users = context.programs.author_names().chain([context.user.as_str()]);
    if roles.account(name).is_none_or(|account| !account.has_cluster_roles)
        || users.all(|user| user == name || roles.principal(user).permissions.is_root)
    {
        return Ok(());
    }
    let message = format!("permission denied to change user \"{name}\"");
    let detail = "Only root may change a user that has roles of the cluster.";
    Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into())
}

fn refuse_reserved(name: &str) -> Result<()> {
    let error = Error::new(state::RESERVED_NAME, format!("role name \"{name}\" is reserved"));
    match name {
        "public" | "none" => Err(error.into()),
        _ if name.starts_with("pg_") => {
            Err(error.detail("Role names starting with \"pg_\" are reserved.").into())
        }
        _ => Ok(()),
    }
}

fn require_free(context: &mut Context, name: &str) -> Result<()> {
    refuse_reserved(name)?;
    if name.contains(char::is_control) {
        return refuse(
            state::INVALID_PARAMETER_VALUE,
            "a role name cannot hold control characters",
        );
    }
    if context.roles()?.exists(name) {
        return refuse(state::DUPLICATE_OBJECT, format!("role \"{name}\" already exists"));
    }
    // A deleted user, or a login without authentication, may have left objects under this name.
    if !context.holds_for_all(is_superuser)? && !role_uses::find(context, name)?.is_empty() {
        let message = format!("must be superuser to take over the objects of \"{name}\"");
        return refuse(state::INSUFFICIENT_PRIVILEGE, message);
    }
    Ok(())
}

fn refuse_in_use(context: &mut Context, name: &str, action: &str) -> Result<()> {
    let (roles, settings) = (context.roles()?, &context.settings);
    if [settings.current_user(), &settings.role, &settings.session_user, &context.user]
        .contains(&name)
    {
        return refuse(state::OBJECT_IN_USE, format!("current user cannot be {action}"));
    }
    if name == roles.bootstrap() || Roles::is_predefined(name) {
        let message = format!("role {name} is required by the database system");
        return refuse(state::DEPENDENT_OBJECTS, message);
    }
    Ok(())
}

fn change_role(context: &mut Context, name: &str, change: impl FnOnce(&mut Role)) -> Result<()> {
    let mut role = context.roles()?.role(name);
    let before = role.clone();
    change(&mut role);
    context.change_directory(|directory| {
        if role != before {
            directory.roles.insert(name.to_owned(), role);
        }
    })
}

fn create(context: &mut Context, name: &str, options: &RoleOptions) -> Result<()> {
    let needs_admin_option = context.needs_admin_option()?;
    let for_superusers = [
        (options.superuser, "must be superuser to create superusers"),
        (options.replication, "must be superuser to create replication users"),
        (options.bypass_row_security, "must be superuser to create bypassrls users"),
    ];
    for (option, message) in &for_superusers[..if needs_admin_option { 1 } else { 3 }] {
        if *option == Some(true) {
            require(context, is_superuser, message)?;
        }
    }
    require(context, manages_roles, "permission denied to create role")?;
    if needs_admin_option {
        let given = [options.create_database, options.replication, options.bypass_row_security];
        require_attributes(context, given.map(|option| option == Some(true)), "create")?;
    }
    require_free(context, name)?;
    let role = context.roles()?.role(name);
    context.change_directory(|directory| {
        directory.created += 1;
        let (oid, attributes) = (FIRST_OID + directory.created, Attributes::default());
        directory.roles.insert(name.to_owned(), Role { oid, is_created: true, attributes, ..role });
    })?;
    if needs_admin_option && !is_superuser(&*context.principal()?) {
        reward_creator(context, name)?;
    }
    apply(context, name, options)
}

/// Gives the current role the admin option of a new one, and what `createrole_self_grant` asks for.
fn reward_creator(context: &mut Context, name: &str) -> Result<()> {
    let creator = context.principal()?.name.clone();
    change_role(context, &creator, |role| _ = role.administers.insert(name.to_owned()))?;
    let wanted = context.settings.get("createrole_self_grant").unwrap_or_default().to_lowercase();
    let [inherit, set] = ["inherit", "set"].map(|option| Some(wanted.contains(option)));
    if [inherit, set] == [Some(false); 2] {
        return Ok(());
    }
    add_member(context, name, &creator, MembershipOptions { admin: None, inherit, set })
}

fn alter(context: &mut Context, role: &RoleName, options: &RoleOptions) -> Result<()> {
    let name = existing_role(context, role)?;
    let needs_admin_option = context.needs_admin_option()?;
    let is_guarded = context.roles()?.role(&name).attributes.replication
        || options.replication.or(options.bypass_row_security).is_some();
    if options.superuser.is_some() || is_guarded && !needs_admin_option {
        let message = "must be superuser to change superuser, replication or bypassrls roles";
        require(context, is_superuser, message)?;
    }
    let only_password = RoleOptions { password: options.password.clone(), ..Default::default() };
    let is_own_password = |one: &Principal| one.name == name && *options == only_password;
    require_to_alter(context, &name, is_own_password)?;
    if needs_admin_option {
        let given = [options.create_database, options.replication, options.bypass_row_security];
        require_attributes(context, given.map(|option| option.is_some()), "alter")?;
    }
    if !context.holds_for_all(is_superuser)? {
        require_account(context, &name)?;
    }
    apply(context, &name, options)
}

fn apply(context: &mut Context, name: &str, options: &RoleOptions) -> Result<()> {
    let roles = context.roles()?;
    let mut new = roles.role(name).attributes;
    for (attribute, given) in [
        (&mut new.superuser, options.superuser),
        (&mut new.no_inherit, options.inherit.map(|inherits| !inherits)),
        (&mut new.create_role, options.create_role),
        (&mut new.create_database, options.create_database),
        (&mut new.login, options.login),
        (&mut new.replication, options.replication),
        (&mut new.bypass_row_security, options.bypass_row_security),
    ] {
        *attribute = given.unwrap_or(*attribute);
    }
    if let Some(limit) = options.connection_limit {
        new.connection_limit = u32::try_from(limit).ok();
    }
    if let Some(time) = &options.valid_until {
        new.valid_until =
            input(time, DataType::plain(oid::TIMESTAMPTZ), &context.forms())?.as_int();
    }
    if roles.account(name).is_none() && (options.login == Some(true) || options.password.is_some())
    {
        context.change_account(AccountChange::Create { name: name.to_owned() })?;
    }
    if let Some(Secret(text)) = &options.password {
        require_account(context, name)?;
        let password = Password(text.clone());
        password.check()?;
        let password = (!text.is_empty()).then_some(password);
        context.change_account(AccountChange::SetPassword { name: name.to_owned(), password })?;
    }
    change_role(context, name, |role| role.attributes = new)?;
    for membership in &options.memberships {
        let mut named = membership.roles.iter().chain(&membership.members);
        named.try_for_each(|role| existing_role(context, role).map(|_| ()))?;
        change_membership(context, membership)?;
    }
    Ok(())
}

fn rename(context: &mut Context, role: &RoleName, to: &str) -> Result<()> {
    let name = existing_role(context, role)?;
    refuse_in_use(context, &name, "renamed")?;
    require_to_alter(context, &name, |_| false)?;
    require_free(context, to)?;
    if let Some(account) = context.roles()?.account(&name) {
        if account.has_cluster_roles {
            return Err(Error::unsupported("Renaming a user that has roles of the cluster").into());
        }
        context.change_account(AccountChange::Rename { name: name.clone(), to: to.to_owned() })?;
    }
    role_uses::rename(context, &name, to)?;
    context.change_directory(|directory| {
        let renamed = directory.roles.remove(&name).map(|role| (to.to_owned(), role));
        directory.roles.extend(renamed);
        directory.roles.values_mut().for_each(|role| role.follow_role(&name, Some(to)));
        directory.databases.values_mut().for_each(|one| one.access.replace_role(&name, to));
    })
}

fn drop(context: &mut Context, role: &RoleName, if_exists: bool) -> Result<()> {
    let name = name_of(context, role)?;
    if if_exists && !context.roles()?.exists(&name) {
        skipping(context, state::SUCCESS, missing_role(&name).message.clone() + ", skipping");
        return Ok(());
    }
    existing_role(context, role)?;
    refuse_in_use(context, &name, "dropped")?;
    require_to_alter(context, &name, |_| false)?;
    require_account(context, &name)?;
    let uses = role_uses::find(context, &name)?;
    if !uses.is_empty() {
        let message =
            format!("role \"{name}\" cannot be dropped because some objects depend on it");
        return Err(Error::new(state::DEPENDENT_OBJECTS, message).detail(uses.join("\n")).into());
    }
    role_uses::move_settings(context, &name, None)?;
    if context.roles()?.account(&name).is_some() {
        context.change_account(AccountChange::Drop { name: name.clone() })?;
    }
    context.change_directory(|directory| {
        directory.roles.remove(&name);
        directory.roles.values_mut().for_each(|role| role.follow_role(&name, None));
    })
}

fn change_membership(context: &mut Context, membership: &Membership) -> Result<()> {
    let members = known_roles(context, &membership.members)?;
    for role in known_roles(context, &membership.roles)? {
        let roles = context.roles()?;
        let is_plain = !roles.principal(&role).attributes.superuser;
        let manages_all = !context.needs_admin_option()?;
        let may = |one: &Principal| {
            is_superuser(one)
                || (is_plain
                    && (manages_all && manages_roles(one) || one.is_admin_of(&role, &roles)))
        };
        if !context.holds_for_all(may)? {
            let message = match is_plain {
                true => format!("must have admin option on role \"{role}\""),
                false => "must be superuser to alter superusers".to_owned(),
            };
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        if !context.holds_for_all(|one| one.was_made_admin_of(&role, &roles))? {
            require_account(context, &role)?;
        }
        for member in &members {
            match membership.revokes {
                true => remove_member(context, &role, member, membership.options)?,
                false => add_member(context, &role, member, membership.options)?,
            }
        }
    }
    Ok(())
}

/// A superuser's grant changes the options of a creator's admin option, as it has the same grantor.
fn make_membership(context: &mut Context, role: &str, member: &str) -> Result<()> {
    let stored = context.roles()?.role(member);
    if !stored.administers.contains(role)
        || stored.member_of.contains_key(role)
        || !context.holds_for_all(is_superuser)?
    {
        return Ok(());
    }
    let mut changed = with_membership(context, role, member, ONLY_ADMIN)?;
    changed.administers.remove(role);
    change_role(context, member, |member| *member = changed)
}

fn add_member(
    context: &mut Context,
    role: &str,
    member: &str,
    options: MembershipOptions,
) -> Result<()> {
    let roles = context.roles()?;
    refuse_reserved(member)?;
    if role == DATABASE_OWNER {
        return refuse(INVALID_GRANT, format!("role \"{role}\" cannot have explicit members"));
    }
    if roles.reached(role, |_, _| true).contains(member) {
        return refuse(INVALID_GRANT, format!("role \"{role}\" is a member of role \"{member}\""));
    }
    // A dump restores a creator's admin option so. Later grants of the member itself lie beside it.
    if options == ONLY_ADMIN
        && !roles.role(member).member_of.contains_key(role)
        && context.needs_admin_option()?
        && context.holds_for_all(is_superuser)?
    {
        super::enroll(context, &[role.to_owned()])?;
        return change_role(context, member, |it| _ = it.administers.insert(role.to_owned()));
    }
    make_membership(context, role, member)?;
    let changed = with_membership(context, role, member, options)?;
    if changed == roles.role(member) {
        let message = format!("role \"{member}\" is already a member of role \"{role}\"");
        skipping(context, state::SUCCESS, message);
        return Ok(());
    }
    super::enroll(context, &[role.to_owned()])?;
    change_role(context, member, |member| *member = changed)
}

fn remove_member(
    context: &mut Context,
    role: &str,
    member: &str,
    options: MembershipOptions,
) -> Result<()> {
    refuse_reserved(member)?;
    make_membership(context, role, member)?;
    let before = context.roles()?.role(member);
    // In PostgreSQL, a superuser counts as the grantor of a creator's admin option.
    let ends_creation = before.administers.contains(role)
        && options.inherit.or(options.set).is_none()
        && context.holds_for_all(is_superuser)?;
    if ends_creation {
        change_role(context, member, |member| _ = member.administers.remove(role))?;
    }
    if !before.member_of.contains_key(role) {
        if ends_creation {
            return Ok(());
        }
        let message = format!("role \"{member}\" is not a member of role \"{role}\"");
        context.notice("WARNING", Error::new(state::WARNING, message));
        return Ok(());
    }
    if options == MembershipOptions::default() {
        return change_role(context, member, |member| member.move_membership(role, None));
    }
    let changed = with_membership(context, role, member, options)?;
    change_role(context, member, |member| *member = changed)
}

/// The member with a membership in the role. Options that are not named stay as they are.
fn with_membership(
    context: &mut Context,
    role: &str,
    member: &str,
    options: MembershipOptions,
) -> Result<Role> {
    let mut changed = context.roles()?.role(member);
    let is_admin = changed.member_of.entry(role.to_owned()).or_default();
    *is_admin = options.admin.unwrap_or(*is_admin);
    if options.inherit == Some(false) || options.set == Some(false) {
        require_level_7(context, "a membership without INHERIT or SET")?;
    }
    let before = changed.terms.remove(role).unwrap_or_default();
    let terms = MembershipTerms {
        inherits: options.inherit.or(before.inherits),
        forbids_set: options.set.map_or(before.forbids_set, |allows| !allows),
    };
    if terms != MembershipTerms::default() && has_level_7(context)? {
        changed.terms.insert(role.to_owned(), terms);
    }
    Ok(changed)
}
