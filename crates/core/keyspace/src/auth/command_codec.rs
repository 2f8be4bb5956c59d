//! The encoding of the commands that change users and roles (docs/internals/formats.md, Commands).

use super::AccessKey;
use super::records::{get_permission, put_permission};
use crate::command::{AuthCommand, PermissionKind, TokenSecret};
use crate::command_codec::{get_key_range, put_key_range};
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_string, get_u8, put_bytes};

/// First number of these commands.
pub(crate) const FIRST_COMMAND: u8 = 16;
/// Last number of these commands.
pub(crate) const LAST_COMMAND: u8 = 39;

const ENABLE: u8 = 16;
const DISABLE: u8 = 17;
const USER_ADD: u8 = 18;
const USER_DELETE: u8 = 19;
const USER_CHANGE_PASSWORD: u8 = 20;
const USER_GRANT_ROLE: u8 = 21;
const USER_REVOKE_ROLE: u8 = 22;
const ROLE_ADD: u8 = 23;
const ROLE_DELETE: u8 = 24;
const ROLE_GRANT_PERMISSION: u8 = 25;
const ROLE_REVOKE_PERMISSION: u8 = 26;
const USER_SET_VERIFIERS: u8 = 27;
const ROLE_GRANT_RESOURCE: u8 = 28;
const ROLE_REVOKE_RESOURCE: u8 = 29;
const ACCESS_KEY_ADD: u8 = 30;
const ACCESS_KEY_REMOVE: u8 = 31;

/// Approximate size of the command's variable part, in bytes.
pub(crate) fn weight(command: &AuthCommand) -> usize {
    match command {
        AuthCommand::Enable { .. } | AuthCommand::Disable => 32,
        AuthCommand::UserAdd { name, password, .. }
        | AuthCommand::UserChangePassword { name, password } => name.len() + password.len(),
        AuthCommand::UserDelete { name }
        | AuthCommand::RoleAdd { name }
        | AuthCommand::RoleDelete { name } => name.len(),
        AuthCommand::UserGrantRole { name, role } | AuthCommand::UserRevokeRole { name, role } => {
            name.len() + role.len()
        }
        AuthCommand::RoleGrantPermission { name, permission } => {
            name.len() + permission.keys.start().len() + permission.keys.range_end().len()
        }
        AuthCommand::RoleRevokePermission { name, keys } => {
            name.len() + keys.start().len() + keys.range_end().len()
        }
        AuthCommand::UserSetVerifiers { name, password, verifiers } => {
            name.len() + password.len() + verifiers.len()
        }
        AuthCommand::RoleGrantResource { name, resource, .. }
        | AuthCommand::RoleRevokeResource { name, resource, .. } => name.len() + resource.len(),
        AuthCommand::AccessKeyAdd { id, key } => id.len() + key.user.len() + 48,
        AuthCommand::AccessKeyRemove { id } => id.len(),
    }
}

pub(crate) fn put_command(out: &mut BytesMut, command: &AuthCommand) {
    let put_text = |out: &mut BytesMut, text: &str| put_bytes(out, text.as_bytes());
    let mut named = |kind: u8, name: &str| {
        out.put_u8(kind);
        put_text(out, name);
    };
    match command {
        AuthCommand::Enable { secret } => {
            out.put_u8(ENABLE);
            out.put_slice(&secret.0);
        }
        AuthCommand::Disable => out.put_u8(DISABLE),
        AuthCommand::AccessKeyAdd { id, key } => {
            named(ACCESS_KEY_ADD, id);
            put_bytes(out, &key.encode());
        }
        AuthCommand::AccessKeyRemove { id } => named(ACCESS_KEY_REMOVE, id),
        AuthCommand::UserAdd { name, password, no_password } => {
            named(USER_ADD, name);
            put_bytes(out, password);
            out.put_u8(u8::from(*no_password));
        }
        AuthCommand::UserDelete { name } => named(USER_DELETE, name),
        AuthCommand::UserChangePassword { name, password } => {
            named(USER_CHANGE_PASSWORD, name);
            put_bytes(out, password);
        }
        AuthCommand::UserGrantRole { name, role } => {
            named(USER_GRANT_ROLE, name);
            put_text(out, role);
        }
        AuthCommand::UserRevokeRole { name, role } => {
            named(USER_REVOKE_ROLE, name);
            put_text(out, role);
        }
        AuthCommand::RoleAdd { name } => named(ROLE_ADD, name),
        AuthCommand::RoleDelete { name } => named(ROLE_DELETE, name),
        AuthCommand::RoleGrantPermission { name, permission } => {
            named(ROLE_GRANT_PERMISSION, name);
            put_permission(out, permission);
        }
        AuthCommand::RoleRevokePermission { name, keys } => {
            named(ROLE_REVOKE_PERMISSION, name);
            put_key_range(out, keys);
        }
        AuthCommand::UserSetVerifiers { name, password, verifiers } => {
            named(USER_SET_VERIFIERS, name);
            put_bytes(out, password);
            put_bytes(out, verifiers);
        }
        AuthCommand::RoleGrantResource { name, resource, kind } => {
            named(ROLE_GRANT_RESOURCE, name);
            put_text(out, resource);
            out.put_u8(kind.code());
        }
        AuthCommand::RoleRevokeResource { name, resource, kind } => {
            named(ROLE_REVOKE_RESOURCE, name);
            put_text(out, resource);
            out.put_u8(kind.code());
        }
    }
}

/// Reads a command after its number.
pub(crate) fn get_command(kind: u8, input: &mut Bytes) -> Result<AuthCommand, DecodeError> {
    Ok(match kind {
        ENABLE => AuthCommand::Enable { secret: TokenSecret::decode(input)? },
        DISABLE => AuthCommand::Disable,
        USER_ADD => AuthCommand::UserAdd {
            name: get_string(input)?,
            password: get_bytes(input)?,
            no_password: match get_u8(input)? {
                0 => false,
                1 => true,
                _ => return Err(DecodeError("an option of a user is unknown")),
            },
        },
        USER_DELETE => AuthCommand::UserDelete { name: get_string(input)? },
        USER_CHANGE_PASSWORD => AuthCommand::UserChangePassword {
            name: get_string(input)?,
            password: get_bytes(input)?,
        },
        USER_GRANT_ROLE => {
            AuthCommand::UserGrantRole { name: get_string(input)?, role: get_string(input)? }
        }
        USER_REVOKE_ROLE => {
            AuthCommand::UserRevokeRole { name: get_string(input)?, role: get_string(input)? }
        }
        ROLE_ADD => AuthCommand::RoleAdd { name: get_string(input)? },
        ROLE_DELETE => AuthCommand::RoleDelete { name: get_string(input)? },
        ROLE_GRANT_PERMISSION => AuthCommand::RoleGrantPermission {
            name: get_string(input)?,
            permission: get_permission(input)?,
        },
        ROLE_REVOKE_PERMISSION => AuthCommand::RoleRevokePermission {
            name: get_string(input)?,
            keys: get_key_range(input)?,
        },
        USER_SET_VERIFIERS => AuthCommand::UserSetVerifiers {
            name: get_string(input)?,
            password: get_bytes(input)?,
            verifiers: get_bytes(input)?,
        },
        ROLE_GRANT_RESOURCE => AuthCommand::RoleGrantResource {
            name: get_string(input)?,
            resource: get_string(input)?,
            kind: PermissionKind::of_code(get_u8(input)?)?,
        },
        ROLE_REVOKE_RESOURCE => AuthCommand::RoleRevokeResource {
            name: get_string(input)?,
            resource: get_string(input)?,
            kind: PermissionKind::of_code(get_u8(input)?)?,
        },
        ACCESS_KEY_ADD => AuthCommand::AccessKeyAdd {
            id: get_string(input)?,
            key: AccessKey::decode(get_bytes(input)?)?,
        },
        ACCESS_KEY_REMOVE => AuthCommand::AccessKeyRemove { id: get_string(input)? },
        _ => return Err(DecodeError("its command is unknown")),
    })
}
