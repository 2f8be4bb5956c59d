//! `quorate user` and `quorate auth`: who may log in, and whether clients have to.

use admin::accounts::Accounts;

use super::{Failure, at_cluster, say};
use crate::arguments::{AuthOptions, AuthTask, UserOptions, UserTask};
use crate::password_input;

pub(super) fn run(options: UserOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        let accounts = async || Accounts::of(cluster).await;
        match options.task {
            UserTask::Add { name, no_password, if_not_exists } => {
                let (name, password) = match name.split_once(':') {
                    _ if no_password => (name.as_str(), None),
                    None | Some((_, "")) => {
                        let name = name.trim_end_matches(':');
                        (name, Some(password_input::new_for(name)?))
                    }
                    Some((name, password)) => (name, Some(password.to_owned())),
                };
                match accounts().await?.add_user(name, password).await {
                    Ok(()) => say(format!("added user {name}")),
                    Err(error) if if_not_exists && error.is_duplicate() => {
                        say(format!("user {name} exists already"));
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            UserTask::Delete { name } => {
                accounts().await?.delete_user(&name).await?;
                say(format!("deleted user {name}"));
            }
            UserTask::List => accounts().await?.users().await?.iter().for_each(say),
            UserTask::Show { name } => match accounts().await?.roles_of(&name).await?.as_slice() {
                [] => say(format!("{name} has no role")),
                roles => say(format!("roles of {name}: {}", roles.join(", "))),
            },
            UserTask::Passwd { name } => {
                let password = password_input::new_for(&name)?;
                accounts().await?.set_password(&name, password).await?;
                say(format!("{name} has a new password"));
            }
            UserTask::GrantRole { name, role } => {
                accounts().await?.grant_role(&name, &role).await?;
                say(format!("{name} has the role {role}"));
            }
            UserTask::RevokeRole { name, role } => {
                accounts().await?.revoke_role(&name, &role).await?;
                say(format!("{name} no longer has the role {role}"));
            }
        }
        Ok(())
    })
}

/// Prints whether authentication is on afterwards.
pub(super) fn auth(options: &AuthOptions) -> Result<(), Failure> {
    let is_on = at_cluster(&options.contact, async |cluster| {
        Ok(match options.task {
            AuthTask::Enable => Accounts::of(cluster).await?.enable().await.map(|()| true)?,
            AuthTask::Disable => Accounts::of(cluster).await?.disable().await.map(|()| false)?,
            AuthTask::Status => Accounts::is_enabled(cluster).await?,
        })
    })?;
    say(if is_on { "authentication is on" } else { "authentication is off" });
    Ok(())
}
